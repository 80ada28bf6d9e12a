/* tap.h: `holdfast tap`, a proxy that shows what clients and a server say to each other.
 *
 * proxy.c passes the bytes on, and gives a copy to decode.c, which turns them into lines. output.c
 * writes the lines. Nothing that the decoder or the output does can change or stop a connection. */
#ifndef HOLDFAST_TOOLS_TAP_TAP_H
#define HOLDFAST_TOOLS_TAP_TAP_H

struct tap_options {
    bool hex;
    const char *write; /* a file to which the lines are appended too; NULL: none */
};

/* Runs until SIGINT or SIGTERM. Returns an enum outcome, and has reported a failure. */
[[nodiscard]] int tap_run(const char *listen, const char *target,
                          const struct tap_options *options);

#endif
