/* http_watchers.c: many clients of holdfast-watch in one process: 50 open status pages, each of
 * which asks every two seconds, and 20 scrapes a second of /metrics.
 *
 *     http_watchers PORT
 *
 * It runs until it is killed. If a connection breaks, or is not answered in time, it ends with 1.
 */
#include <arpa/inet.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

constexpr int PAGES = 50;
constexpr int SCRAPERS = 20;
constexpr int CLIENTS = PAGES + SCRAPERS;
constexpr int PAGE_MS = 2000;
constexpr int SCRAPE_MS = 1000;

static long now_ms(void)
{
    struct timespec t;
    clock_gettime(CLOCK_MONOTONIC, &t);
    return t.tv_sec * 1000 + t.tv_nsec / 1000000;
}

int main(int argc, char **argv)
{
    static const char page[] = "GET /status.json HTTP/1.1\r\nHost: node\r\n\r\n",
                      scrape[] = "GET /metrics HTTP/1.1\r\nHost: node\r\n\r\n";
    static char answer[1 << 20];
    struct pollfd fds[CLIENTS];
    long due[CLIENTS], begin = now_ms();
    bool waits[CLIENTS] = {false};
    struct sockaddr_in to = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    to.sin_port = htons((uint16_t)strtoul(argc > 1 ? argv[1] : "", nullptr, 10));
    for (int i = 0; i < CLIENTS; i++) {
        fds[i] = (struct pollfd){.fd = socket(AF_INET, SOCK_STREAM, 0), .events = POLLIN};
        if (connect(fds[i].fd, (struct sockaddr *)&to, sizeof to)) {
            perror("http_watchers: connect");
            return 1;
        }
        due[i] = begin + (i < PAGES ? i * PAGE_MS / PAGES : (i - PAGES) * SCRAPE_MS / SCRAPERS);
    }
    for (;;) {
        long now = now_ms(), next = now + SCRAPE_MS;
        for (int i = 0; i < CLIENTS; i++) {
            if (due[i] <= now) {
                const char *request = i < PAGES ? page : scrape;
                if (waits[i] || write(fds[i].fd, request, strlen(request)) < 0) {
                    fprintf(stderr, "http_watchers: no answer in time\n");
                    return 1;
                }
                waits[i] = true;
                /* if this process was paused, the requests that it missed are not sent
                 * afterwards */
                due[i] = now + (i < PAGES ? PAGE_MS : SCRAPE_MS);
            }
            next = due[i] < next ? due[i] : next;
        }
        poll(fds, CLIENTS, (int)(next - now));
        for (int i = 0; i < CLIENTS; i++) {
            if (fds[i].revents) {
                if (read(fds[i].fd, answer, sizeof answer) <= 0) {
                    fprintf(stderr, "http_watchers: the connection was closed\n");
                    return 1;
                }
                waits[i] = false;
            }
        }
    }
}
