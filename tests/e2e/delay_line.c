/* delay_line: a long line between two network namespaces, for kernels without netem.
 *
 *     delay_line MICROSECONDS NAMESPACE DEVICE NAMESPACE DEVICE
 *
 * Makes a tun device in each namespace (a path such as /proc/PID/ns/net), and prints an empty line.
 * From then on, each packet that goes into one device comes out of the other after that time. TCP
 * sees a real round trip, which a proxy cannot give it. SIGUSR1 turns the delay off, or on again.
 */
#include <fcntl.h>
#include <linux/if.h>
#include <linux/if_tun.h>
#include <poll.h>
#include <sched.h>
#include <signal.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <time.h>
#include <unistd.h>

struct packet {
    struct packet *next;
    int64_t due;
    int to;
    size_t n;
    char bytes[] __attribute__((counted_by(n)));
};

static struct packet *first, **tail = &first;
static volatile sig_atomic_t is_bypassed;

static void toggle_delay(int)
{
    is_bypassed = !is_bypassed;
}

static int64_t now_ns(void)
{
    struct timespec t;
    clock_gettime(CLOCK_MONOTONIC, &t);
    return t.tv_sec * INT64_C(1000000000) + t.tv_nsec;
}

static int open_device(const char *namespace, const char *name)
{
    struct ifreq request = {.ifr_flags = IFF_TUN | IFF_NO_PI};
    snprintf(request.ifr_name, sizeof request.ifr_name, "%s", name);
    int fd = setns(open(namespace, O_RDONLY), CLONE_NEWNET)
                 ? -1
                 : open("/dev/net/tun", O_RDWR | O_NONBLOCK);
    if (fd < 0 || ioctl(fd, TUNSETIFF, &request)) {
        perror("delay_line: cannot make a tun device");
        exit(1);
    }
    return fd;
}

static void take_packets(int from, int to, int64_t delay)
{
    static char bytes[1 << 16];
    for (ssize_t n; (n = read(from, bytes, sizeof bytes)) > 0;) {
        struct packet *p = malloc(sizeof *p + (size_t)n);
        if (!p) {
            abort();
        }
        *p = (struct packet){.due = now_ns() + (is_bypassed ? 0 : delay), .to = to, .n = (size_t)n};
        memcpy(p->bytes, bytes, p->n);
        *tail = p;
        tail = &p->next;
    }
}

static void deliver_packets(void)
{
    while (first && first->due <= now_ns()) {
        struct packet *p = first;
        first = p->next;
        tail = first ? tail : &first;
        if (write(p->to, p->bytes, p->n) < 0) {
            perror("delay_line: a packet is lost");
        }
        free(p);
    }
}

int main(int argc, char **argv)
{
    if (argc != 6) {
        fputs("usage: delay_line MICROSECONDS NAMESPACE DEVICE NAMESPACE DEVICE\n", stderr);
        return 2;
    }
    int64_t delay = atoll(argv[1]) * 1000;
    struct pollfd ends[] = {{open_device(argv[2], argv[3]), POLLIN, 0},
                            {open_device(argv[4], argv[5]), POLLIN, 0}};
    signal(SIGUSR1, toggle_delay);
    puts("");
    fflush(stdout);
    for (;;) {
        int64_t wait = first ? first->due - now_ns() : 0;
        wait = wait > 0 ? wait : 0;
        struct timespec limit = {wait / 1000000000, wait % 1000000000};
        ppoll(ends, 2, first ? &limit : nullptr, nullptr);
        take_packets(ends[0].fd, ends[1].fd, delay);
        take_packets(ends[1].fd, ends[0].fd, delay);
        deliver_packets();
    }
}
