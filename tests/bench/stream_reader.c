/* stream_reader: replicas that only count bytes.
 *
 *     stream_reader PORT USER PASSWORD REPLICAS [gtid] [tls]
 *     stream_reader copy BYTES REPLICAS
 *     stream_reader lag PORT USER PASSWORD SOURCE-PORT COUNT
 *     stream_reader hold PORT USER PASSWORD REPLICAS [tls]
 *     stream_reader follow PORT USER PASSWORD
 *
 * Each replica is a process. All of them log in first. Then they request the binlog from its
 * beginning to its end, at the same moment, by file and position or with an empty GTID set. The
 * program prints the bytes of one replica and the MB/s of all together.
 *
 * `copy` shows what this machine can do: each replica gets as many bytes from a process that sends
 * the same block of memory again and again.
 *
 * `lag` inserts a row into the source's table bench.lag, COUNT times. It measures how long after
 * the commit has returned a replica gets the row. It prints the median, the 99th percentile and the
 * maximum in milliseconds.
 *
 * `hold` connects many replicas and reads the whole binlog. Then it prints "held", and keeps the
 * connections open until its standard input ends.
 *
 * `follow` is one replica that reads until it is killed, or fails if the stream ends. */
#include "protocol/base/mem.h"
#include "protocol/wire/command.h"
#include "tests/e2e/raw_client.h"

#include <netinet/in.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <time.h>

constexpr int REPLICAS_MAX = 64;
constexpr int BLOCK = 256 << 10;

static uint8_t block[4 * BLOCK];

static void exit_unless(bool ok, const char *what)
{
    if (!ok) {
        fprintf(stderr, "stream_reader: cannot %s\n", what);
        exit(1);
    }
}

/* The packet that is being skipped. have: bytes in `head`. left: bytes of the payload that are
 * still to come. */
struct packets {
    uint8_t head[5]; /* header, and first byte of the payload */
    size_t have, left;
};

/* Skips the packets in the next n bytes of the stream. True: the last of them ends the stream. */
static bool skip_packets(struct packets *p, const uint8_t *data, size_t n)
{
    while (n > 0) {
        if (p->left > 0) {
            size_t part = n < p->left ? n : p->left;
            p->left -= part;
            data += part;
            n -= part;
            continue;
        }
        p->head[p->have++] = *data++;
        n--;
        if (p->have == sizeof p->head) {
            size_t size = p->head[0] | (size_t)p->head[1] << 8 | (size_t)p->head[2] << 16;
            exit_unless(p->head[4] != 0xff, "read on: the server sent an error");
            if (p->head[4] == 0xfe && size < 16) {
                return true;
            }
            p->left = size - 1;
            p->have = 0;
        }
    }
    return false;
}

static uint64_t read_plain(int fd)
{
    struct packets packets = {.have = 0};
    uint64_t all = 0;
    ssize_t n;
    do {
        n = recv(fd, block, sizeof block, 0);
        exit_unless(n > 0, "read the stream to its end");
        all += (uint64_t)n;
    } while (!skip_packets(&packets, block, (size_t)n));
    return all;
}

static uint64_t read_encrypted(int fd, struct wire *w)
{
    struct packet p = {.len = 0};
    uint64_t all = 0;
    for (;;) {
        ssize_t n = recv(fd, block, sizeof block, 0);
        exit_unless(n > 0 && wire_feed(w, block, (size_t)n, nullptr) == 0, "read the stream");
        while (wire_next(w, &p, nullptr) > 0) {
            all += p.len + 4;
            if (p.data[0] == 0xfe && p.len < 16) {
                return all;
            }
        }
    }
}

static void run_statement(int fd, struct wire *w, const char *sql)
{
    struct packet p;
    command_put_query(w, CAPS_CLIENT, sql, strlen(sql));
    exit_unless(raw_push(fd, w) && raw_pull(fd, w, &p) && p.data[0] == 0, sql);
    wire_seq_reset(w);
}

static const char set_checksum[] =
    "SET @master_binlog_checksum = 'CRC32', @source_binlog_checksum = 'CRC32'";

static void run_replica(char **argv, uint32_t id, bool gtid, bool tls, int ready, int go,
                        uint64_t *bytes)
{
    static const uint8_t no_gtids[8];
    struct client_auth_opts opts = {
        .trust.rule = TRUST_PINNED, .user = argv[2], .password = argv[3]};
    struct binlog_dump d = {.server_id = id,
                            .pos = 4,
                            .flags = DUMP_NON_BLOCK,
                            .by_gtid = gtid,
                            .gtids = no_gtids,
                            .ngtids = sizeof no_gtids};
    char c = 'r';
    int fd = raw_dial(argv[1]);
    struct wire *w = wire_new(64 << 20);
    if (tls) {
        opts.tls_mode = TLS_REQUIRED;
        opts.tls = tls_client_ctx(TLS_REQUIRED, &(struct tls_files){.ca = nullptr}, nullptr);
    }
    exit_unless(fd >= 0 && raw_log_in(fd, w, &opts), "log in");
    run_statement(fd, w, set_checksum);
    exit_unless(write(ready, &c, 1) == 1 && read(go, &c, 1) == 0, "wait for the others");
    exit_unless(!command_put_binlog_dump(w, &d), "build the request");
    wire_seq_separate(w, true);
    exit_unless(raw_push(fd, w), "request the binlog");
    *bytes = tls ? read_encrypted(fd, w) : read_plain(fd);
    exit(0);
}

/* Sends `size` bytes to a process that counts them. */
static void run_copy(uint64_t size, int ready, int go, uint64_t *bytes)
{
    struct sockaddr_in at = {.sin_family = AF_INET, .sin_addr = {htonl(INADDR_LOOPBACK)}};
    socklen_t n = sizeof at;
    char port[8], c = 'r';
    int listener = socket(AF_INET, SOCK_STREAM, 0);
    exit_unless(!bind(listener, (struct sockaddr *)&at, n) && !listen(listener, 1) &&
                    !getsockname(listener, (struct sockaddr *)&at, &n),
                "listen");
    snprintf(port, sizeof port, "%u", (unsigned)ntohs(at.sin_port));
    int to = raw_dial(port), from = accept(listener, nullptr, nullptr);
    exit_unless(to >= 0 && from >= 0, "connect to itself");
    exit_unless(write(ready, &c, 1) == 1 && read(go, &c, 1) == 0, "wait for the others");
    if (fork() == 0) {
        for (uint64_t sent = 0; sent < size; sent += BLOCK) {
            exit_unless(send(to, block, BLOCK, MSG_NOSIGNAL) == BLOCK, "send");
        }
        exit(0);
    }
    close(to);
    ssize_t got;
    while ((got = recv(from, block, sizeof block, 0)) > 0) {
        *bytes += (uint64_t)got;
    }
    exit(0);
}

static double now_s(void)
{
    struct timespec t;
    clock_gettime(CLOCK_MONOTONIC, &t);
    return (double)t.tv_sec + (double)t.tv_nsec / 1e9;
}

static int compare_doubles(const void *a, const void *b)
{
    double x = *(const double *)a, y = *(const double *)b;
    return (x > y) - (x < y);
}

/* Reads the stream until this text has come. */
static void await_text(int fd, const char *text)
{
    static size_t kept; /* the text may come in two parts */
    size_t n = strlen(text);
    for (;;) {
        ssize_t got = recv(fd, block + kept, sizeof block - kept, 0);
        exit_unless(got > 0, "read the stream");
        kept += (size_t)got;
        bool there = memmem(block, kept, text, n) != nullptr;
        size_t keep = kept < n ? kept : n;
        memmove(block, block + kept - keep, keep);
        kept = keep;
        if (there) {
            return;
        }
    }
}

static int measure_lag(char **argv)
{
    constexpr int MOST = 100000;
    static double ms[MOST];
    struct client_auth_opts opts = {
        .trust.rule = TRUST_PINNED, .user = argv[3], .password = argv[4]};
    struct binlog_dump d = {.server_id = 899999, .pos = 4};
    size_t n = strtoul(argv[6], nullptr, 10);
    int replica = raw_dial(argv[2]), source = raw_dial(argv[5]);
    struct wire *w = wire_new(1 << 20), *to = wire_new(1 << 20);
    exit_unless(n > 0 && n <= MOST && replica >= 0 && source >= 0 &&
                    raw_log_in(replica, w, &opts) && raw_log_in(source, to, &opts),
                "log in");
    run_statement(replica, w, set_checksum);
    exit_unless(!command_put_binlog_dump(w, &d), "build the request");
    exit_unless(raw_push(replica, w), "request the binlog");
    for (size_t i = 0; i < n; i++) {
        char text[64], sql[128];
        snprintf(text, sizeof text, "%d-%zu-marker", (int)getpid(), i);
        snprintf(sql, sizeof sql, "INSERT INTO bench.lag VALUES ('%s')", text);
        run_statement(source, to, sql);
        double committed = now_s();
        await_text(replica, text);
        ms[i] = (now_s() - committed) * 1000;
        usleep(5000);
    }
    qsort(ms, n, sizeof *ms, compare_doubles);
    printf("median %.2f ms, 99 %% below %.2f ms, at most %.2f ms\n", ms[n / 2], ms[n * 99 / 100],
           ms[n - 1]);
    return 0;
}

static int hold_replicas(char **argv, bool tls)
{
    constexpr int QUIET_MS = 1000;
    struct client_auth_opts opts = {
        .trust.rule = TRUST_PINNED, .user = argv[3], .password = argv[4]};
    size_t n = strtoul(argv[5], nullptr, 10);
    struct pollfd *fds = mem_array(n, sizeof *fds);
    if (tls) {
        opts.tls_mode = TLS_REQUIRED;
        opts.tls = tls_client_ctx(TLS_REQUIRED, &(struct tls_files){.ca = nullptr}, nullptr);
    }
    for (size_t i = 0; i < n; i++) {
        struct binlog_dump d = {.server_id = 800000 + (uint32_t)i, .pos = 4};
        struct wire *w = wire_new(1 << 20);
        int fd = raw_dial(argv[2]);
        exit_unless(fd >= 0 && raw_log_in(fd, w, &opts), "log in");
        run_statement(fd, w, set_checksum);
        exit_unless(!command_put_binlog_dump(w, &d), "build the request");
        exit_unless(raw_push(fd, w), "request the binlog");
        fds[i] = (struct pollfd){.fd = fd, .events = POLLIN};
    }
    while (poll(fds, n, QUIET_MS) > 0) {
        for (size_t i = 0; i < n; i++) {
            exit_unless(!fds[i].revents || recv(fds[i].fd, block, sizeof block, 0) > 0, "read on");
        }
    }
    puts("held");
    fflush(stdout);
    return read(0, block, 1) < 0;
}

static int follow(char **argv)
{
    struct client_auth_opts opts = {
        .trust.rule = TRUST_PINNED, .user = argv[3], .password = argv[4]};
    int fd = raw_dial(argv[2]);
    struct wire *w = wire_new(1 << 20);
    exit_unless(fd >= 0 && raw_log_in(fd, w, &opts), "log in");
    run_statement(fd, w, set_checksum);
    exit_unless(!command_put_binlog_dump(w, &(struct binlog_dump){.server_id = 899998, .pos = 4}),
                "build the request");
    exit_unless(raw_push(fd, w), "request the binlog");
    read_plain(fd);
    return 1;
}

static bool has_word(int argc, char **argv, const char *word)
{
    for (int i = 5; i < argc; i++) {
        if (!strcmp(argv[i], word)) {
            return true;
        }
    }
    return false;
}

int main(int argc, char **argv)
{
    bool copy = argc == 4 && !strcmp(argv[1], "copy");
    if (!copy && argc < 5) {
        fprintf(stderr, "usage: stream_reader PORT USER PASSWORD REPLICAS [gtid] [tls]\n"
                        "       stream_reader copy BYTES REPLICAS\n"
                        "       stream_reader lag PORT USER PASSWORD SOURCE-PORT COUNT\n"
                        "       stream_reader hold PORT USER PASSWORD REPLICAS [tls]\n"
                        "       stream_reader follow PORT USER PASSWORD\n");
        return 2;
    }
    if (argc == 7 && !strcmp(argv[1], "lag")) {
        return measure_lag(argv);
    }
    if (argc == 5 && !strcmp(argv[1], "follow")) {
        return follow(argv);
    }
    if (argc > 5 && !strcmp(argv[1], "hold")) {
        return hold_replicas(argv, has_word(argc, argv, "tls"));
    }
    uint64_t size = strtoull(argv[2], nullptr, 10), all = 0;
    long n = strtol(argv[copy ? 3 : 4], nullptr, 10);
    int ready[2], go[2], status;
    char c;
    uint64_t *bytes = mmap(nullptr, REPLICAS_MAX * sizeof *bytes, PROT_READ | PROT_WRITE,
                           MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    exit_unless(n > 0 && n <= REPLICAS_MAX && bytes != MAP_FAILED && !pipe(ready) && !pipe(go),
                "begin");
    for (long i = 0; i < n; i++) {
        pid_t child = fork();
        exit_unless(child >= 0, "start a process");
        if (child == 0) {
            close(go[1]);
            if (copy) {
                run_copy(size, ready[1], go[0], &bytes[i]);
            }
            run_replica(argv, (uint32_t)(900000 + i), has_word(argc, argv, "gtid"),
                        has_word(argc, argv, "tls"), ready[1], go[0], &bytes[i]);
        }
    }
    close(ready[1]);
    for (long i = 0; i < n; i++) {
        exit_unless(read(ready[0], &c, 1) == 1, "connect all replicas");
    }
    double began = now_s();
    close(go[1]);
    for (long i = 0; i < n; i++) {
        exit_unless(wait(&status) > 0 && status == 0, "serve all replicas");
        all += bytes[i];
    }
    printf("%llu bytes %.0f MB/s\n", (unsigned long long)bytes[0],
           (double)all / 1e6 / (now_s() - began));
    return 0;
}
