/* synthetic_source: a semi-sync MySQL source without a database, which times each ACK.
 *
 *     synthetic_source PORT PASSWORD CERTIFICATE KEY SAMPLE FILE-BYTES
 *
 * Its binlog repeats the transactions of the real file SAMPLE with new GTIDs. Every byte follows
 * from its position, so nothing is stored, and a new leader can read any part again. The server
 * answers only the queries that come before a dump, and dumps only by position.
 *
 * Each line of standard input starts a load:
 *
 *     CLIENTS RATE SECONDS
 *
 * The clients together commit RATE transactions a second, but each waits for its ACK before it
 * commits again. Either number may be 0, which means that there is no such limit.
 *
 * A transaction is timed from when it was due and had a client, not from when it was sent. So a
 * receiver that stalls is charged for every transaction that had to wait. When all of a load's
 * transactions are acknowledged, a line of JSON has the result, with times in microseconds.
 *
 * The query "CHECKSUM mysql-bin.000007" returns the CRC32 of that complete file. */
#include "protocol/base/crc.h"
#include "protocol/base/mem.h"
#include "protocol/wire/auth_server.h"
#include "tests/e2e/raw_client.h"
#include "tests/e2e/sample_binlog.h"
#include "tests/peer.h"

#include <inttypes.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <pthread.h>
#include <sys/prctl.h>
#include <time.h>

#define NS_PER_S INT64_C(1000000000)

constexpr int FILES_MAX = 100000;
constexpr int CLIENTS_MAX = 1 << 20;
constexpr int TIMED_US = 30000000; /* a slower ACK counts as this slow in the percentiles */
/* after so many bytes, a transaction asks for an ACK and is sent */
constexpr int GROUP_BYTES = 64 << 10;
constexpr int GROUP_NS = 200000;  /* at a high rate, transactions are sent in groups so far apart */
constexpr int IDLE_NS = 10000000; /* a dump looks for a new load this often */
constexpr int HEARTBEAT_NS = 500000000;

/* Transactions are counted from 0. Each file has the same ones: a multiple of the sample's. */
static struct {
    struct sample sample;
    size_t *starts; /* offsets of the sample's transactions from its first one, and their end */
    uint64_t in_sample, in_file;
    struct gtid gtid;
    uint32_t times[FILES_MAX]; /* the timestamp of all events in a file */
    struct account_secret secret;
    struct tls_ctx *tls;
    char version[EVENT_VERSION_SIZE];
} server;

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER; /* for all that follows, and for times */
static pthread_cond_t load_ended = PTHREAD_COND_INITIALIZER;
static uint64_t committed, acked; /* transactions */
static struct {
    bool is_running;
    uint64_t clients, rate; /* 0: no limit */
    uint64_t first;         /* its first transaction */
    int64_t duration, began;
    int64_t free_at[CLIENTS_MAX]; /* when each client got its last ACK */
    uint64_t acks, backlog, slowest;
    uint32_t *counts; /* of the transactions, by the microseconds until their ACK */
} load;

static int64_t now_ns(void)
{
    struct timespec t;
    clock_gettime(CLOCK_MONOTONIC, &t);
    return t.tv_sec * NS_PER_S + t.tv_nsec;
}

/* ---- the binlog ---- */

static uint64_t bytes_of(uint64_t transactions)
{
    return transactions / server.in_sample * server.starts[server.in_sample] +
           server.starts[transactions % server.in_sample];
}

static void make_previous_gtids(uint64_t file, struct buf *e)
{
    char text[128] = "";
    LOCAL_GTIDS(set) = gtid_set_new(FLAVOUR_MYSQL);
    if (file) {
        snprintf(text, sizeof text, SAMPLE_UUID ":1-%" PRIu64, file * server.in_file);
    }
    need(!gtid_set_parse(set, text, strlen(text), nullptr), "make a GTID set");
    sample_begin_event(&server.sample, EVENT_PREVIOUS_GTIDS, EVENT_FLAG_IGNORABLE, e);
    gtid_set_encode(set, e);
}

static uint64_t head_size(uint64_t file)
{
    LOCAL_BUF(e, 1024);
    make_previous_gtids(file, &e);
    return EVENT_MAGIC_SIZE + event_size(server.sample.bytes.data + EVENT_MAGIC_SIZE) + e.len +
           EVENT_CRC_SIZE;
}

static uint64_t file_of_name(const char *name)
{
    const char *dot = strrchr(name, '.');
    return dot ? strtoull(dot + 1, nullptr, 10) - 1 : 0;
}

static uint64_t transactions_before(uint64_t file, uint64_t position)
{
    uint64_t head = head_size(file), low = 0, high = server.in_file;
    while (low < high) {
        uint64_t middle = (low + high + 1) / 2;
        if (head + bytes_of(middle) <= position) {
            low = middle;
        } else {
            high = middle - 1;
        }
    }
    return file * server.in_file + low;
}

/* ---- the load; the caller has the lock ---- */

static int64_t due_at(uint64_t transaction)
{
    uint64_t n = transaction - load.first;
    int64_t at = load.began + (load.rate ? (int64_t)((double)n * NS_PER_S / (double)load.rate) : 0);
    int64_t free_at = load.clients && n >= load.clients ? load.free_at[n % load.clients] : 0;
    return at > free_at ? at : free_at;
}

static bool has_free_client(void)
{
    return !load.clients || committed < acked + load.clients;
}

/* Commits the transactions that are due. Returns when to look again. */
static int64_t commit_due(int64_t now)
{
    if (!load.is_running) {
        return now + IDLE_NS;
    }
    load.began = load.began ? load.began : now;
    int64_t end = load.began + load.duration;
    while (has_free_client() && due_at(committed) <= now && due_at(committed) < end) {
        committed++;
    }
    load.backlog = committed - acked > load.backlog ? committed - acked : load.backlog;
    need(committed / server.in_file + 1 < FILES_MAX, "make more files");
    for (uint64_t file = committed / server.in_file; !server.times[file]; file--) {
        server.times[file] = (uint32_t)time(nullptr);
    }
    bool is_over = has_free_client() && due_at(committed) >= end;
    if (is_over && acked == committed) {
        load.is_running = false;
        load.duration = now - load.began;
        pthread_cond_signal(&load_ended);
    }
    int64_t next = has_free_client() && !is_over ? due_at(committed) : now + IDLE_NS;
    return next > now + GROUP_NS ? next : now + GROUP_NS;
}

static void take_ack(const char *file, uint64_t position)
{
    int64_t now = now_ns();
    uint64_t before = transactions_before(file_of_name(file), position);
    need(before <= committed, "accept an ACK for transactions that do not exist");
    load.acks++;
    for (; acked < before; acked++) {
        uint64_t us = (uint64_t)(now - due_at(acked)) / 1000;
        load.counts[us < TIMED_US ? us : TIMED_US]++;
        load.slowest = us > load.slowest ? us : load.slowest;
        if (load.clients) {
            load.free_at[(acked - load.first) % load.clients] = now;
        }
    }
}

static unsigned percentile(double percent)
{
    unsigned us = 0;
    for (uint64_t seen = load.counts[0];
         (double)seen < (double)(acked - load.first) * percent / 100;) {
        seen += load.counts[++us];
    }
    return us;
}

static void run_load(uint64_t clients, uint64_t rate, double seconds)
{
    need((clients || rate) && clients <= CLIENTS_MAX, "run such a load");
    load.counts = mem_array(TIMED_US + 1, sizeof *load.counts);
    load.rate = rate;
    load.clients = clients;
    load.first = committed;
    load.duration = (int64_t)(seconds * NS_PER_S);
    load.began = load.acks = load.backlog = load.slowest = 0;
    load.is_running = true;
    while (load.is_running) {
        pthread_cond_wait(&load_ended, &lock);
    }
    printf("{\"commits\": %" PRIu64 ", \"bytes\": %" PRIu64
           ", \"seconds\": %.3f, \"acks\": %" PRIu64 ", \"backlog\": %" PRIu64
           ", \"p50\": %u, \"p99\": %u, \"p99.9\": %u, \"slowest\": %" PRIu64 "}\n",
           acked - load.first, bytes_of(acked) - bytes_of(load.first),
           (double)load.duration / NS_PER_S, load.acks, load.backlog, percentile(50),
           percentile(99), percentile(99.9), load.slowest);
    mem_free(load.counts);
}

/* ---- a dump ---- */

struct session {
    int fd;
    struct wire *wire;
    uint32_t caps;
    bool semi_sync;
    struct buf event;
    uint64_t file, position, next; /* `next` is the first transaction that was not sent */
    bool is_summing;               /* events are not sent, and only count for `crc` */
    uint32_t crc;
};

static const char *file_name(const struct session *s, char name[32])
{
    snprintf(name, 32, "mysql-bin.%06" PRIu64, s->file + 1);
    return name;
}

static void put_event(struct session *s, bool asks_for_ack)
{
    buf_put_u32(&s->event, 0, server.times[s->file]);
    sample_end_event(&s->event, &s->position);
    if (s->is_summing) {
        s->crc = crc32_of(s->crc, s->event.data, s->event.len);
    } else {
        stream_put_event(s->wire, s->semi_sync, asks_for_ack, s->event.data, s->event.len);
    }
}

static void put_transaction(struct session *s, bool asks_for_ack)
{
    const size_t *start = &server.starts[s->next % server.in_sample];
    struct gtid gtid = server.gtid;
    gtid.gno = s->next + 1;
    for (size_t at = start[0]; at < start[1]; at += s->event.len) {
        sample_copy_event(&server.sample, server.sample.first + at, &s->event);
        if (at == start[0]) {
            sample_set_gtid(&s->event, &gtid, s->next % server.in_file + 1);
            le_put(s->event.data + AT_COMMIT_TIME, server.times[s->file] * UINT64_C(1000000), 7);
        }
        put_event(s, asks_for_ack && s->event.data[AT_TYPE] == EVENT_XID);
    }
    s->next++;
}

static void put_head(struct session *s)
{
    s->position = EVENT_MAGIC_SIZE;
    s->next = s->file * server.in_file;
    sample_copy_event(&server.sample, EVENT_MAGIC_SIZE, &s->event);
    put_event(s, false);
    make_previous_gtids(s->file, &s->event);
    put_event(s, false);
}

static void put_rotate(struct session *s)
{
    sample_rotate_event(&server.sample, (unsigned)s->file + 2, &s->event);
    put_event(s, false);
}

/* Begins to send s->file from `position`, which is its beginning, its end, or that of a
 * transaction. */
static void enter_file(struct session *s, uint64_t position)
{
    char name[32];
    LOCAL_BUF(e, EVENT_FORMAT_MAX);
    event_build_rotate(&e, SAMPLE_SERVER_ID, CHECKSUM_CRC32, file_name(s, name), position);
    stream_put_event(s->wire, s->semi_sync, false, e.data, e.len);
    if (position <= EVENT_MAGIC_SIZE) {
        put_head(s);
        return;
    }
    const uint8_t *format = server.sample.bytes.data + EVENT_MAGIC_SIZE;
    buf_reset(&e);
    (void)event_build_format(&e, format, event_size(format),
                             EVENT_FDE_CREATED_0 | EVENT_FDE_LOG_POS_0, nullptr);
    stream_put_event(s->wire, s->semi_sync, false, e.data, e.len);
    s->next = transactions_before(s->file, position);
    s->position = head_size(s->file) + bytes_of(s->next - s->file * server.in_file);
    if (position > s->position) { /* the receiver has the ROTATE event, too */
        s->file++;
        enter_file(s, EVENT_MAGIC_SIZE);
    }
}

static uint32_t checksum_of(uint64_t file)
{
    struct session s = {.file = file,
                        .event.max = SAMPLE_MAX,
                        .is_summing = true,
                        .crc = crc32_of(0, EVENT_MAGIC, EVENT_MAGIC_SIZE)};
    need(file < FILES_MAX, "sum such a file");
    put_head(&s);
    while (s.next < (file + 1) * server.in_file) {
        put_transaction(&s, false);
    }
    put_rotate(&s);
    buf_free(&s.event);
    return s.crc;
}

/* As in MySQL, only the last transaction of a group asks for an ACK. */
static void put_group(struct session *s, uint64_t end)
{
    uint64_t limit = bytes_of(s->next) + GROUP_BYTES, file_end = (s->file + 1) * server.in_file;
    for (bool is_last = s->next >= end || s->next == file_end; !is_last;) {
        is_last = s->next + 1 == end || s->next + 1 == file_end || bytes_of(s->next + 1) >= limit;
        put_transaction(s, is_last);
    }
    if (s->next == file_end) {
        put_rotate(s);
        s->file++;
        enter_file(s, EVENT_MAGIC_SIZE);
    }
}

/* False: the connection has ended. */
static bool read_acks(struct session *s, int64_t wait_ns)
{
    struct pollfd in = {.fd = s->fd, .events = POLLIN};
    struct timespec limit = {0, wait_ns > 0 ? wait_ns : 0};
    uint8_t bytes[16384];
    if (ppoll(&in, 1, &limit, nullptr) <= 0) {
        return true;
    }
    ssize_t n = recv(s->fd, bytes, sizeof bytes, 0);
    bool is_open = n > 0 && !wire_feed(s->wire, bytes, (size_t)n, nullptr);
    struct packet p;
    struct semisync_ack ack;
    while (is_open && wire_next(s->wire, &p, nullptr) > 0 &&
           !semisync_ack_parse(&p, &ack, nullptr)) {
        pthread_mutex_lock(&lock);
        take_ack(ack.file, ack.pos);
        pthread_mutex_unlock(&lock);
    }
    return is_open;
}

static void run_dump(struct session *s, const struct binlog_dump *dump)
{
    char name[32];
    s->file = file_of_name(dump->file);
    pthread_mutex_lock(&lock);
    need(s->file <= committed / server.in_file, "serve such a dump");
    if (s->semi_sync) { /* the request acknowledges everything before its position */
        take_ack(dump->file, dump->pos);
    }
    pthread_mutex_unlock(&lock);
    if (dump->flags & DUMP_NON_BLOCK) {
        put_eof(s->wire, 0, 0);
        raw_push(s->fd, s->wire);
        return;
    }
    wire_seq_separate(s->wire, true);
    enter_file(s, dump->pos);
    for (int64_t wait = 0, sent_at = now_ns();
         raw_push(s->fd, s->wire) && read_acks(s, wait ? wait - now_ns() : 0);) {
        int64_t now = now_ns();
        pthread_mutex_lock(&lock);
        wait = commit_due(now);
        uint64_t end = committed;
        pthread_mutex_unlock(&lock);
        if (s->next < end || s->next == (s->file + 1) * server.in_file) {
            put_group(s, end);
            sent_at = now;
            wait = s->next < end ? 0 : wait;
        } else if (now - sent_at > HEARTBEAT_NS) {
            LOCAL_BUF(e, 1024);
            event_build_heartbeat(&e, SAMPLE_SERVER_ID, CHECKSUM_CRC32,
                                  dump->flags & DUMP_HEARTBEAT_V2, file_name(s, name), s->position);
            stream_put_event(s->wire, s->semi_sync, false, e.data, e.len);
            sent_at = now;
        }
    }
}

/* ---- a connection ---- */

static void put_value(struct session *s, const char *value)
{
    struct rowset rows;
    rowset_begin(&rows, s->wire, s->caps, &(struct column)COLUMN_TEXT("value", 64), 1);
    rowset_row(&rows);
    rowset_str(&rows, value);
    rowset_end(&rows);
}

static void answer_query(struct session *s, const char *sql)
{
    static const struct {
        const char *sql, *value;
    } answers[] = {{"SELECT @@GLOBAL.server_id", "99"},
                   {"SELECT @@GLOBAL.server_uuid", SAMPLE_UUID},
                   {"SELECT @@GLOBAL.gtid_mode", "ON"},
                   {"SELECT @@GLOBAL.rpl_semi_sync_source_enabled", "1"},
                   {"SELECT @master_binlog_checksum", "CRC32"},
                   {"SELECT @source_binlog_checksum", "CRC32"}};
    for (size_t i = 0; i < sizeof answers / sizeof *answers; i++) {
        if (!strcasecmp(sql, answers[i].sql)) {
            put_value(s, answers[i].value);
            return;
        }
    }
    s->semi_sync = s->semi_sync || (!strncmp(sql, "SET ", 4) && strstr(sql, "@rpl_semi_sync_"));
    if (!strncmp(sql, "SET ", 4) || !strncmp(sql, "DO ", 3)) {
        put_ok(s->wire, s->caps);
    } else if (!strncmp(sql, "CHECKSUM ", 9)) {
        LOCAL_STR(crc) = mem_printf("%" PRIu32, checksum_of(file_of_name(sql)));
        put_value(s, crc);
    } else {
        put_err(s->wire, 1193, nullptr, "the synthetic source has no answer to that");
    }
}

static int find_account(void *, const char *, struct account_secret *secret)
{
    *secret = server.secret;
    return 0;
}

static bool log_in(struct session *s)
{
    struct server_auth *auth = server_auth_new(&(struct server_auth_opts){.version = server.version,
                                                                          .tls = server.tls,
                                                                          .peer_host = "localhost",
                                                                          .lookup = find_account});
    struct packet p;
    int rv = server_auth_start(auth, s->wire);
    while (raw_push(s->fd, s->wire) && rv == SERVER_AUTH_MORE && raw_pull(s->fd, s->wire, &p)) {
        rv = server_auth_packet(auth, s->wire, &p, nullptr);
    }
    s->caps = server_auth_result(auth)->caps;
    server_auth_free(auth);
    return rv == SERVER_AUTH_DONE;
}

static void *run_session(void *arg)
{
    struct session *s = arg;
    struct packet p;
    for (bool is_open = log_in(s); is_open; is_open = is_open && raw_push(s->fd, s->wire)) {
        struct binlog_dump dump;
        const char *sql;
        size_t n;
        wire_seq_reset(s->wire);
        if (!raw_pull(s->fd, s->wire, &p) || packet_kind(&p) == COM_QUIT) {
            is_open = false;
        } else if (packet_kind(&p) == COM_QUERY && !command_query(&p, s->caps, &sql, &n, nullptr)) {
            LOCAL_STR(text) = mem_printf("%.*s", (int)n, sql);
            answer_query(s, text);
        } else if (packet_kind(&p) == COM_BINLOG_DUMP && !command_binlog_dump(&p, &dump, nullptr)) {
            run_dump(s, &dump);
            is_open = false;
        } else {
            need(packet_kind(&p) != COM_BINLOG_DUMP_GTID, "dump by GTID");
            put_ok(s->wire, s->caps);
        }
    }
    close(s->fd);
    wire_free(s->wire);
    buf_free(&s->event);
    mem_free(s);
    return nullptr;
}

static void start_thread(void *(*run)(void *arg), void *arg)
{
    pthread_t thread;
    need(!pthread_create(&thread, nullptr, run, arg) && !pthread_detach(thread), "start a thread");
}

static void *run_listener(void *port)
{
    struct sockaddr_in at = {.sin_family = AF_INET,
                             .sin_port = htons((uint16_t)strtol(port, nullptr, 10)),
                             .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    int one = 1, listener = socket(AF_INET, SOCK_STREAM, 0);
    setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &one, sizeof one);
    setsockopt(listener, IPPROTO_TCP, TCP_NODELAY, &one, sizeof one);
    need(!bind(listener, (struct sockaddr *)&at, sizeof at) && !listen(listener, 64), "listen");
    for (;;) {
        int fd = accept(listener, nullptr, nullptr);
        need(fd >= 0, "accept a connection");
        start_thread(run_session, MEM_NEW(struct session, .fd = fd, .wire = wire_new(1 << 20),
                                          .event.max = SAMPLE_MAX));
    }
    return nullptr;
}

/* ---- the start ---- */

static void take_sample(const char *path, uint64_t file_bytes)
{
    struct sample *sample = &server.sample;
    struct event_format format;
    *sample = sample_read(path);
    const uint8_t *head = sample->bytes.data + EVENT_MAGIC_SIZE;
    need(sample->end && !event_format_read(head, event_size(head), &format, nullptr),
         "read the sample");
    snprintf(server.version, sizeof server.version, "%s", format.version);
    server.starts = mem_array(sample->end / EVENT_HEADER_SIZE, sizeof *server.starts);
    for (size_t at = sample->first; at < sample->end;) {
        const uint8_t *event = sample->bytes.data + at;
        at += event_size(event);
        if (event[AT_TYPE] == EVENT_XID) {
            server.starts[++server.in_sample] = at - sample->first;
        }
    }
    server.in_file = (file_bytes / (sample->end - sample->first) + 1) * server.in_sample;
    server.times[0] = (uint32_t)time(nullptr);
    need(!gtid_parse(&server.gtid, FLAVOUR_MYSQL, SAMPLE_UUID ":1", nullptr), "read a GTID");
}

int main(int argc, char **argv)
{
    need(argc == 7, "run without the arguments PORT PASSWORD CERTIFICATE KEY SAMPLE FILE-BYTES");
    static struct buf certificate, key;
    certificate = read_file(argv[3]);
    key = read_file(argv[4]);
    server.tls = tls_server_ctx(
        &(struct tls_files){.cert = buf_cstr(&certificate), .key = buf_cstr(&key)}, nullptr);
    need(server.tls, "use the certificate");
    account_secret_set(&server.secret, argv[2], strlen(argv[2]));
    take_sample(argv[5], strtoull(argv[6], nullptr, 10));
    setvbuf(stdout, nullptr, _IOLBF, 0);
    prctl(PR_SET_TIMERSLACK, 1); /* a late timer would count against the receiver */
    start_thread(run_listener, argv[1]);
    uint64_t clients, rate;
    double seconds;
    while (scanf("%" SCNu64 " %" SCNu64 " %lf", &clients, &rate, &seconds) == 3) {
        pthread_mutex_lock(&lock);
        run_load(clients, rate, seconds);
        pthread_mutex_unlock(&lock);
    }
    _exit(0); /* exit() would free OpenSSL's state under the other threads */
}
