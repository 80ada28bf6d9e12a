/* attack: attacks a node as a hostile client would, for tests/e2e/security/test_abuse.py.
 *
 *     attack KIND CONNECTIONS SECONDS USER PASSWORD PORT...
 *
 * What the connections do, by KIND:
 * - silent: send nothing
 * - login: send the beginning of a login packet, and never its end
 * - guess: log in again and again, with a PASSWORD that should be wrong
 * - statements: run statements with long GTID sets, which have to be computed and waited for
 * - changes: change their own password, again and again
 * - status: ask for the status, again and again
 * - answers: ask for a large answer, and do not read it
 * - packets: send 16 MB of a packet, and never its end
 * - dumps: request dumps with a GTID set of a million ranges
 *
 * The connections go to the PORTs of 127.0.0.1 in turn. If the node closes a connection, a new one
 * is made. At the end the program prints how many connections there were, and how often an attack
 * came so far that it could do harm. If none did, the exit status is 1. */
#include "protocol/base/check.h"
#include "protocol/base/mem.h"
#include "protocol/wire/command.h"
#include "protocol/binlog/gtid.h"
#include "tests/e2e/raw_client.h"

#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <time.h>

#define UUID "3e11fa47-71ca-11e1-9e33-c80aa9429562"

constexpr int PACKET = 16000000; /* bytes; a node takes no larger packet */
constexpr int FRAGMENT = 0xffffff;

static const char *user, *password;
static char **ports;
static size_t n_ports;
static time_t end;
static _Atomic unsigned long made, struck; /* connections; attacks that could do harm */

/* True when the given time is over. If no attack could do harm by then, as on a busy machine, the
 * program waits up to PATIENCE_S longer for the first one. */
static bool is_over(void)
{
    constexpr int PATIENCE_S = 30;
    time_t now = time(nullptr);
    return now >= end && (struck || now >= end + PATIENCE_S);
}

static int dial(size_t i)
{
    int fd = raw_dial(ports[i % n_ports]);
    made += fd >= 0;
    return fd;
}

/* If the listen queue overflows, connect() can succeed although the node never gets the connection.
 * The server speaks first, so only a deadline for its greeting reveals that. */
static bool is_greeted(int fd)
{
    constexpr int GREETING_MS = 5000;
    return poll(&(struct pollfd){.fd = fd, .events = POLLIN}, 1, GREETING_MS) > 0;
}

static bool log_in(int fd, struct wire *w)
{
    return raw_log_in(
        fd, w,
        &(struct client_auth_opts){.user = user, .password = password, .trust.rule = TRUST_PINNED});
}

/* Waits until the node closes the connection, or the time is over. */
static void hold(int fd)
{
    struct pollfd p = {.fd = fd, .events = POLLRDHUP};
    while (!is_over() && !poll(&p, 1, 200)) {
    }
}

/* Puts a GTID set of `bytes` bytes: UUID:1:3:5... */
static void put_set(struct buf *b, size_t bytes)
{
    buf_str(b, UUID);
    for (unsigned long n = 1; b->len < bytes; n += 2) {
        buf_printf(b, ":%lu", n);
    }
}

static bool query(int fd, struct wire *w, const char *text, size_t n)
{
    command_put_query(w, CAPS_CLIENT, text, n);
    return raw_push(fd, w);
}

static bool set_variable(int fd, struct wire *w)
{
    struct packet p;
    struct buf sql;
    buf_init(&sql, 1 << 20);
    buf_str(&sql, "SET @a = '");
    put_set(&sql, 1000000);
    buf_u8(&sql, '\'');
    bool ok = query(fd, w, (const char *)sql.data, sql.len) && raw_pull(fd, w, &p) &&
              p.data[0] == 0;
    buf_free(&sql);
    wire_seq_reset(w);
    return ok;
}

static void statements(int fd, struct wire *w)
{
    struct buf sql;
    uint8_t bytes[65536];
    buf_init(&sql, 1 << 20);
    buf_str(&sql, "SELECT WAIT_FOR_EXECUTED_GTID_SET('" UUID ":999999999', 10)");
    for (int i = 0; i < 60; i++) {
        buf_str(&sql, ", GTID_SUBSET(@a, '')");
    }
    bool ok = set_variable(fd, w);
    while (ok && !is_over()) {
        command_put_query(w, CAPS_CLIENT, buf_cstr(&sql), sql.len);
        ok = raw_push(fd, w);
        struck++;
        struct pollfd p = {.fd = fd, .events = POLLIN};
        while (ok && !is_over() && !poll(&p, 1, 200)) {
        }
        ok = ok && !is_over() && recv(fd, bytes, sizeof bytes, 0) > 0;
        wire_seq_reset(w);
    }
    buf_free(&sql);
}

/* Does not parse the answers, so it may send a statement before the last one has ended. */
static void repeat(int fd, struct wire *w, const char *sql)
{
    uint8_t bytes[65536];
    while (!is_over() && query(fd, w, sql, strlen(sql)) && recv(fd, bytes, sizeof bytes, 0) > 0) {
        struck++;
        wire_seq_reset(w);
    }
}

static void answers(int fd, struct wire *w)
{
    struct buf sql;
    buf_init(&sql, 1 << 20);
    buf_str(&sql, "SELECT @a");
    for (int i = 0; i < 13; i++) { /* a longer answer would be refused at once */
        buf_str(&sql, ", @a");
    }
    if (set_variable(fd, w) && query(fd, w, buf_cstr(&sql), sql.len)) {
        struck++;
        hold(fd);
    }
    buf_free(&sql);
}

static uint8_t *bytes;        /* a packet without its end */
static struct buf many_gtids; /* an encoded GTID set with a million ranges */

static void make_packet(void)
{
    bytes = mem_new(PACKET);
    memset(bytes, 'x', PACKET);
    for (size_t at = 0, seq = 0; at < PACKET; at += 4 + FRAGMENT, seq++) {
        static const uint8_t header[] = {0xff, 0xff, 0xff};
        memcpy(bytes + at, header, sizeof header);
        bytes[at + 3] = (uint8_t)seq;
    }
}

static void make_gtids(void)
{
    struct gtid_set *set = gtid_set_new(FLAVOUR_MYSQL);
    struct gtid gtid = {.flavour = FLAVOUR_MYSQL, .gno = 1};
    CHECK(!uuid_parse(gtid.uuid, UUID));
    for (size_t i = 0; i < 1000000; i++, gtid.gno += 2) {
        CHECK(!gtid_set_add(set, &gtid));
    }
    buf_init(&many_gtids, 64 << 20);
    gtid_set_encode(set, &many_gtids);
    gtid_set_free(set);
}

static void packets(int fd)
{
    size_t at = 0;
    ssize_t n = 1;
    while (at < PACKET && n > 0) {
        n = send(fd, bytes + at, PACKET - at, MSG_NOSIGNAL);
        at += n > 0 ? (size_t)n : 0;
    }
    struck++;
    hold(fd);
}

static void dumps(int fd, struct wire *w)
{
    struct binlog_dump d = {.server_id = 100000 + (uint32_t)fd,
                            .pos = 4,
                            .by_gtid = true,
                            .gtids = many_gtids.data,
                            .ngtids = many_gtids.len};
    CHECK(!command_put_binlog_dump(w, &d));
    if (raw_push(fd, w)) {
        struck++;
        hold(fd);
    }
}

static void login(int fd)
{
    static uint8_t half[64000] = {0xff, 0xfa, 0, 1};
    struck += send(fd, half, sizeof half, MSG_NOSIGNAL) > 0;
}

static const char *kind;

static void *attacker(void *arg)
{
    for (size_t i = (size_t)arg; !is_over(); i += n_ports) {
        int fd = dial(i);
        struct wire *w = wire_new(1 << 20);
        bool in = fd >= 0 && is_greeted(fd) && log_in(fd, w);
        struck += !strcmp(kind, "guess") && fd >= 0;
        if (in && !strcmp(kind, "statements")) {
            statements(fd, w);
        } else if (in && !strcmp(kind, "changes")) {
            LOCAL_STR(sql) = mem_printf("ALTER USER CURRENT_USER() IDENTIFIED BY '%s'", password);
            repeat(fd, w, sql);
        } else if (in && !strcmp(kind, "status")) {
            repeat(fd, w, "SHOW STATUS LIKE 'Holdfast_leads'");
        } else if (in && !strcmp(kind, "answers")) {
            answers(fd, w);
        } else if (in && !strcmp(kind, "packets")) {
            packets(fd);
        } else if (in && !strcmp(kind, "dumps")) {
            dumps(fd, w);
        } else if (strcmp(kind, "guess")) {
            usleep(100000);
        }
        wire_free(w);
        if (fd >= 0) {
            close(fd);
        }
    }
    return nullptr;
}

/* Keeps `n` connections open in one thread. They are many more than the threads that a process can
 * have. */
static void crowd(size_t n)
{
    struct pollfd *fds = mem_array(n, sizeof *fds);
    for (size_t i = 0; i < n; i++) {
        fds[i] = (struct pollfd){.fd = -1, .events = POLLRDHUP};
    }
    while (!is_over()) {
        for (size_t i = 0; i < n && !is_over(); i++) {
            if (fds[i].fd < 0) {
                fds[i].fd = dial(i);
                if (fds[i].fd >= 0 && !strcmp(kind, "login")) {
                    login(fds[i].fd);
                }
                struck += fds[i].fd >= 0;
            }
        }
        poll(fds, n, 50);
        for (size_t i = 0; i < n; i++) {
            if (fds[i].fd >= 0 && fds[i].revents) {
                close(fds[i].fd);
                fds[i].fd = -1;
            }
        }
    }
    mem_free(fds);
}

int main(int argc, char **argv)
{
    struct rlimit files;
    if (argc < 7) {
        fprintf(stderr, "usage: attack KIND CONNECTIONS SECONDS USER PASSWORD PORT...\n");
        return 2;
    }
    kind = argv[1];
    size_t n = (size_t)strtol(argv[2], nullptr, 10);
    end = time(nullptr) + strtol(argv[3], nullptr, 10);
    user = argv[4];
    password = argv[5];
    ports = argv + 6;
    n_ports = (size_t)argc - 6;
    signal(SIGPIPE, SIG_IGN);
    getrlimit(RLIMIT_NOFILE, &files);
    files.rlim_cur = files.rlim_max;
    setrlimit(RLIMIT_NOFILE, &files);
    if (!strcmp(kind, "packets")) {
        make_packet();
    } else if (!strcmp(kind, "dumps")) {
        make_gtids();
    }
    end = time(nullptr) + strtol(argv[3], nullptr, 10);
    if (!strcmp(kind, "silent") || !strcmp(kind, "login")) {
        crowd(n);
    } else {
        pthread_t thread;
        for (size_t i = 0; i < n; i++) {
            if (pthread_create(&thread, nullptr, attacker, (void *)i)) {
                perror("thread");
                return 2;
            }
        }
        while (!is_over()) {
            usleep(100000);
        }
    }
    printf("%s: %lu connections, %lu times\n", kind, made, struck);
    fflush(stdout);
    _exit(struck == 0);
}
