/* account_hosts.c: finds the addresses from which the nodes connect to a database server. */
#include "tools/common/mysqld/account_hosts.h"

#include "protocol/base/mem.h"
#include "protocol/base/word_list.h"

#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

bool account_hosts_add(struct run *r, struct buf *hosts, const char *host)
{
    if (!host[0] || list_has_word(buf_cstr(hosts), host)) {
        return false;
    }
    buf_printf(hosts, "%s%s", hosts->len ? "," : "", host);
    return !hosts->err
               ? run_ok(r)
               : run_fail(r, ERROR_limit_exceeded,
                          "the hosts of the accounts have more than %d bytes; set account_hosts",
                          ACCOUNT_HOSTS_SIZE - 1);
}

[[nodiscard]] static bool host_resolve(const char *name, char ip[ACCOUNT_HOST_SIZE])
{
    struct addrinfo hints = {.ai_socktype = SOCK_STREAM}, *found = nullptr;
    bool is_known = !getaddrinfo(name, nullptr, &hints, &found) &&
                    !getnameinfo(found->ai_addr, found->ai_addrlen, ip, ACCOUNT_HOST_SIZE, nullptr,
                                 0, NI_NUMERICHOST);
    if (found) {
        freeaddrinfo(found);
    }
    return is_known;
}

void account_hosts_find(struct run *r, const struct server *s, struct buf *hosts)
{
    struct env_addr addr;
    char ip[ACCOUNT_HOST_SIZE];
    LOCAL_STR(patterns) = mem_str(run_setting(r, "account_hosts"));
    for (char *rest = patterns, *pattern; (pattern = strsep(&rest, ", "));) {
        account_hosts_add(r, hosts, pattern);
    }
    if (hosts->len) {
        return;
    }
    bool is_local = host_resolve(s->addr.host, ip) && env_host_is_loopback(ip);
    run_sql(r, "SHOW CLUSTER MEMBERS");
    for (size_t i = 0; i < r->rows.nrows; i++) {
        if (!env_addr_parse(rows_text(&r->rows, i, MEMBER_Address), PORT_CLIENTS, &addr, nullptr) &&
            host_resolve(addr.host, ip) && (is_local || !env_host_is_loopback(ip))) {
            account_hosts_add(r, hosts, ip);
        }
    }
}

/* A name that the server supplies must not become a pattern, or several hosts. */
static void host_copy(const char *text, char host[ACCOUNT_HOST_SIZE])
{
    size_t n = strspn(text, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.:-_");
    bool is_whole = n < ACCOUNT_HOST_SIZE && (!text[n] || text[n] == '\'');
    snprintf(host, ACCOUNT_HOST_SIZE, "%.*s", is_whole ? (int)n : 0, text);
}

void account_hosts_find_own(struct run *r, struct server *s, char host[ACCOUNT_HOST_SIZE])
{
    const char *at = strrchr(server_value(r, s, "SELECT USER()"), '@');
    host_copy(at ? at + 1 : "", host);
}

void account_hosts_choose(struct run *r, struct server *s, struct buf *hosts)
{
    char own[ACCOUNT_HOST_SIZE];
    const char *range = getenv("HOLDFAST_ACCOUNT_HOST"); /* the Helm chart sets it */
    if (range && range[0] && !run_setting(r, "account_hosts")[0]) {
        run_set(r, "account_hosts", range);
        run_read_settings(r);
    }
    account_hosts_find(r, s, hosts);
    if (!hosts->len) { /* a node with a loopback address is on this machine */
        account_hosts_find_own(r, s, own);
        account_hosts_add(r, hosts, own[0] ? own : "localhost");
    }
}

bool account_hosts_is_refusal(const char *code)
{
    /* access denied; the host may not connect; MySQL's answer for some unknown accounts; an expired
     * password; a locked account */
    return list_has_word("1045,1698,1130,1524,1862,1820,3118,4151", code);
}

/* "Access denied for user 'holdfast'@'172.17.0.1'", or "Host '172.17.0.1' is not allowed". */
void account_hosts_find_denied(const char *error, char host[ACCOUNT_HOST_SIZE])
{
    const char *account = strstr(error, "'@'"), *unknown = strstr(error, "Host '");
    host_copy(account ? account + strlen("'@'") : unknown ? unknown + strlen("Host '") : "", host);
}
