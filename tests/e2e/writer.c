/* writer.c: an application that goes on writing while the master changes.
 *
 *     writer FIRST-ID CLIENTS PAUSE-US PORT...
 *
 * Each client inserts one row after the other into hf_load.commits, as the account app. After an
 * error it connects to the next port, and sends the same row again. For each commit that has
 * returned it prints the row's id, the time in milliseconds, and its own number. */
#include "tools/client/conn.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

enum { DUPLICATE_KEY = 1062, LIMIT_MS = 2000, RETRY_US = 20000 };

static _Atomic long long next_id;
static useconds_t pause_us;
static char **ports;
static size_t n_ports;

static bool insert_row(struct conn **conn, size_t port, long long id, int client)
{
    struct conn_opts opts = {
        .addr = {.host = "127.0.0.1", .port = (uint16_t)strtoul(ports[port], NULL, 10)},
        .user = "app",
        .password = "secret",
        .tls_mode = TLS_DISABLED,
        .public_key = true,
        .connect_ms = LIMIT_MS,
        .answer_ms = LIMIT_MS};
    struct result r;
    struct errmsg em;
    char sql[128];
    bool refused;
    snprintf(sql, sizeof sql, "INSERT INTO hf_load.commits VALUES (%lld, %d, UUID())", id, client);
    result_init(&r, 4096);
    /* a duplicate key: the first try was committed, and only its answer was lost */
    bool done = (*conn || !conn_open(&opts, conn, &refused, &em)) &&
                (!conn_query(*conn, sql, &r, &em) || r.code == DUPLICATE_KEY);
    result_free(&r);
    return done;
}

static void *run_client(void *arg)
{
    struct conn *conn = NULL;
    struct timespec now;
    int client = (int)(intptr_t)arg, written = 1;
    for (size_t port = 0; written > 0; usleep(pause_us)) {
        long long id = next_id++;
        while (!insert_row(&conn, port, id, client)) {
            conn_close(conn);
            conn = NULL;
            port = (port + 1) % n_ports;
            usleep(RETRY_US);
        }
        clock_gettime(CLOCK_REALTIME, &now);
        written = printf("%lld %lld %d\n", id, now.tv_sec * 1000LL + now.tv_nsec / 1000000, client);
    }
    return NULL;
}

int main(int argc, char **argv)
{
    pthread_t thread;
    if (argc < 5) {
        fprintf(stderr, "usage: writer FIRST-ID CLIENTS PAUSE-US PORT...\n");
        return 2;
    }
    setvbuf(stdout, NULL, _IOLBF, 0);
    next_id = strtoll(argv[1], NULL, 10);
    pause_us = (useconds_t)strtoul(argv[3], NULL, 10);
    ports = argv + 4;
    n_ports = (size_t)argc - 4;
    for (intptr_t i = 1; i < strtol(argv[2], NULL, 10); i++) {
        pthread_create(&thread, NULL, run_client, (void *)i);
    }
    run_client(NULL);
    return 1;
}
