/* ack_floor: the shortest time that an acknowledgement by three nodes can take on this machine,
 * without any part of Holdfast.
 *
 *     ack_floor [ROUNDS [DIRECTORY]]       default: 4000 rounds in TMPDIR (/tmp)
 *
 * Four processes talk over loopback. The source sends 4 KiB to the leader. The leader sends them on
 * to two peers. All three write them to the same disk at the same time, each one to its own file,
 * without the page cache (O_DIRECT|O_DSYNC). The peers answer when they have written. The leader
 * answers the source when a majority has written, and again when all have. So there are three
 * parallel writes and two round trips. The program prints, as JSON and in microseconds, both
 * medians, the 99th percentile of the second answer, and the processor time of leader and peers for
 * one round. */
#include <fcntl.h>
#include <signal.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <time.h>
#include <unistd.h>

/* BLOCK: size of a block, bytes. BLOCKS: number of blocks in each file. */
constexpr int BLOCK = 4096;
constexpr int BLOCKS = 1024;
constexpr int PEERS = 2;

static alignas(BLOCK) uint8_t block[BLOCK];

static void exit_unless(int ok, const char *what)
{
    if (!ok) {
        perror(what);
        exit(1);
    }
}

static double clock_us(clockid_t clock)
{
    struct timespec t;
    clock_gettime(clock, &t);
    return (double)t.tv_sec * 1e6 + (double)t.tv_nsec / 1e3;
}

static double now_us(void)
{
    return clock_us(CLOCK_MONOTONIC);
}

static double processor_us(const clockid_t clocks[PEERS + 1])
{
    return clock_us(clocks[0]) + clock_us(clocks[1]) + clock_us(clocks[2]);
}

/* Makes both ends of a TCP connection over loopback. */
static void connect_pair(int ends[2])
{
    struct sockaddr_in a = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t n = sizeof a;
    int one = 1, listener = socket(AF_INET, SOCK_STREAM, 0);
    exit_unless(!bind(listener, (struct sockaddr *)&a, n) && !listen(listener, 1) &&
                    !getsockname(listener, (struct sockaddr *)&a, &n),
                "listen");
    ends[0] = socket(AF_INET, SOCK_STREAM, 0);
    exit_unless(!connect(ends[0], (struct sockaddr *)&a, n), "connect");
    ends[1] = accept(listener, nullptr, nullptr);
    exit_unless(ends[1] >= 0, "accept");
    close(listener);
    for (int i = 0; i < 2; i++) {
        setsockopt(ends[i], IPPROTO_TCP, TCP_NODELAY, &one, sizeof one);
    }
}

static void receive_bytes(int fd, size_t n)
{
    exit_unless(recv(fd, block, n, MSG_WAITALL) == (ssize_t)n, "receive");
}

static void send_bytes(int fd, size_t n)
{
    exit_unless(send(fd, block, n, MSG_NOSIGNAL) == (ssize_t)n, "send");
}

/* Makes a file and writes all its blocks once. So the writes that are measured change only their
 * content. */
static int open_block_file(const char *dir, int no)
{
    char path[4096];
    snprintf(path, sizeof path, "%s/ack_floor.%d.%d", dir, (int)getppid(), no);
    int fd = open(path, O_RDWR | O_CREAT | O_DIRECT | O_DSYNC, 0600);
    exit_unless(fd >= 0, path);
    unlink(path);
    for (int i = 0; i < BLOCKS; i++) {
        exit_unless(pwrite(fd, block, BLOCK, (off_t)i * BLOCK) == BLOCK, path);
    }
    return fd;
}

static void write_block(int log, int round)
{
    exit_unless(pwrite(log, block, BLOCK, (off_t)(round % BLOCKS) * BLOCK) == BLOCK, "write");
}

[[noreturn]] static void run_peer(const char *dir, int no, int leader)
{
    int log = open_block_file(dir, no);
    send_bytes(leader, 1); /* ready */
    for (int round = 0;; round++) {
        receive_bytes(leader, BLOCK);
        write_block(log, round);
        send_bytes(leader, 1);
    }
}

/* Answers the source twice: when a majority has written, and when all have. */
[[noreturn]] static void run_leader(const char *dir, int source, const int peers[PEERS])
{
    int log = open_block_file(dir, 0);
    for (int i = 0; i < PEERS; i++) {
        receive_bytes(peers[i], 1);
    }
    send_bytes(source, 1);
    for (int round = 0;; round++) {
        receive_bytes(source, BLOCK);
        send_bytes(peers[0], BLOCK);
        send_bytes(peers[1], BLOCK);
        write_block(log, round);
        int second_was_first = recv(peers[1], block, 1, MSG_DONTWAIT) == 1;
        if (!second_was_first) {
            receive_bytes(peers[0], 1);
        }
        send_bytes(source, 1);
        receive_bytes(peers[!second_was_first], 1);
        send_bytes(source, 1);
    }
}

/* The child has printed the reason. The other children end together with this process. */
static void child_ended(int)
{
    _exit(1);
}

static int compare_doubles(const void *a, const void *b)
{
    double x = *(const double *)a, y = *(const double *)b;
    return (x > y) - (x < y);
}

int main(int argc, char **argv)
{
    int rounds = argc > 1 ? (int)strtol(argv[1], nullptr, 10) : 4000;
    const char *dir = argc > 2 ? argv[2] : getenv("TMPDIR") ? getenv("TMPDIR") : "/tmp";
    int links[PEERS + 1][2]; /* the last one connects source and leader */
    exit_unless(rounds > 0, "usage: ack_floor [ROUNDS [DIRECTORY]]");
    double *majority = calloc((size_t)rounds * 2, sizeof *majority), *all = majority + rounds;
    clockid_t clocks[PEERS + 1];
    signal(SIGCHLD, child_ended);
    for (int i = 0; i <= PEERS; i++) {
        connect_pair(links[i]);
    }
    for (int i = 0; i <= PEERS; i++) {
        pid_t child = fork();
        exit_unless(child >= 0 && !clock_getcpuclockid(child, &clocks[i]), "fork");
        if (!child) {
            prctl(PR_SET_PDEATHSIG, SIGKILL);
            i == PEERS ? run_leader(dir, links[PEERS][1], (const int[]){links[0][0], links[1][0]})
                       : run_peer(dir, i + 1, links[i][1]);
        }
    }
    int source = links[PEERS][0];
    receive_bytes(source, 1);
    double processor = processor_us(clocks);
    for (int i = 0; i < rounds; i++) {
        double begun = now_us();
        send_bytes(source, BLOCK);
        receive_bytes(source, 1);
        majority[i] = now_us() - begun;
        receive_bytes(source, 1);
        all[i] = now_us() - begun;
    }
    processor = processor_us(clocks) - processor;
    qsort(majority, (size_t)rounds, sizeof *majority, compare_doubles);
    qsort(all, (size_t)rounds, sizeof *all, compare_doubles);
    printf("{\"majority\": %.0f, \"p50\": %.0f, \"p99\": %.0f, \"processor\": %.0f}\n",
           majority[rounds / 2], all[rounds / 2], all[rounds / 100 * 99], processor / rounds);
    free(majority);
    return 0;
}
