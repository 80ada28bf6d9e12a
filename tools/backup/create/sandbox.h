/* sandbox.h: lets the vendors' programs open a backup as a user that owns nothing else.
 *
 * A backup is written by another host, and these programs were not made for hostile input. With the
 * user of the live server, a program could log in to that server through its socket, and read the
 * gate's password. */
#ifndef HOLDFAST_TOOLS_BACKUP_CREATE_SANDBOX_H
#define HOLDFAST_TOOLS_BACKUP_CREATE_SANDBOX_H

#include "tools/backup/create/private_server.h"

/* The paths of the programs that open a backup. */
struct unpack_programs {
    char extractor[PATH_MAX], server[PATH_MAX];
    char preparer[PATH_MAX]; /* "": this kind of backup needs none */
};

/* The caller zeroes this structure before sandbox_open. */
struct sandbox {
    struct owner user; /* of the programs */
    const char *dir;   /* the path by which that user reaches the data */
    const struct scratch *data;
    struct scratch mount_point;
};

/* After this call, the vendors' programs and the temporary node start in a network that has only a
 * loopback interface, if the kernel allows that. */
void sandbox_cut_network(const struct private_server_options *options);
/* Lends `data` to the sandbox's user. If that user cannot run the programs, the owner of `data`
 * takes its place, with a warning. */
bool sandbox_open(struct run *r, struct sandbox *s, const struct scratch *data,
                  const struct private_server_options *options,
                  const struct unpack_programs *programs);
/* Returns the directory to its owner. Call it when the programs have ended; it may be repeated.
 * Sets errno on failure. */
[[nodiscard]] bool sandbox_close(struct sandbox *s);

#endif
