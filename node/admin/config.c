/* config.c: parses the INI file with inih. All keys are in one table. An unknown key or an invalid
 * value is an error that names the key and says what is valid. */
#include "node/admin/config.h"

#include "build.h"
#include "protocol/admin/ports.h"
#include "protocol/admin/site.h"
#include "protocol/base/buf.h"
#include "protocol/base/mem.h"

#include <ini.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

constexpr int WORKERS_MAX = 64;     /* threads that serve clients */
constexpr int CONFIG_MAX = 1 << 20; /* maximum size of the file, bytes */

struct config_parsing {
    const char *name;
    struct config *config;
    struct errmsg *em;
    int rv;
};

[[nodiscard]] static int config_put_number(const char *value, uint64_t min, uint64_t max,
                                           uint64_t *to, struct errmsg *em)
{
    char *end;
    unsigned long long v = strtoull(value, &end, 10);
    if (value[0] < '0' || value[0] > '9' || *end || v < min || v > max) {
        return err_set(em, E_INVALID, "invalid number '%s' (%llu-%llu)", value,
                       (unsigned long long)min, (unsigned long long)max);
    }
    *to = v;
    return 0;
}

[[nodiscard]] static int set_id(struct config *c, const char *v, struct errmsg *em)
{
    return config_put_number(v, 1, UINT32_MAX, &c->id, em);
}

[[nodiscard]] static int set_site(struct config *c, const char *v, struct errmsg *em)
{
    snprintf(c->site, sizeof c->site, "%s", v);
    return site_check(v, em);
}

[[nodiscard]] static int set_workers(struct config *c, const char *v, struct errmsg *em)
{
    uint64_t n = 0;
    int rv = config_put_number(v, 1, WORKERS_MAX, &n, em);
    c->workers = (unsigned)n;
    c->has_workers = true;
    return rv;
}

unsigned config_default_workers(unsigned cores, unsigned nodes)
{
    /* one worker sends about 1 GB/s with TLS */
    constexpr int LEAST = 2;
    constexpr int MOST = 16;
    unsigned share = cores / 2 / nodes;
    return share < LEAST ? LEAST : share > MOST ? MOST : share;
}

/* Reads one "ID@HOST:PORT". */
[[nodiscard]] static int set_member(struct config *c, const char *text, struct errmsg *em)
{
    struct env_addr addr;
    const char *at = strchr(text, '@');
    char id[24];
    if (!at || (size_t)(at - text) >= sizeof id) {
        return err_set(em, E_INVALID, "'%s': expected ID@HOST:PORT", text);
    }
    if (c->n_initial == CLUSTER_MEMBERS_MAX) {
        return err_set(em, E_INVALID, "more than %d members", CLUSTER_MEMBERS_MAX);
    }
    struct formation_member *member = &c->initial[c->n_initial];
    snprintf(id, sizeof id, "%.*s", (int)(at - text), text);
    int rv = config_put_number(id, 1, UINT32_MAX, &member->id, em);
    rv = rv ? rv : env_addr_parse(at + 1, PORT_MEMBERS, &addr, em);
    if (rv) {
        return rv;
    }
    env_addr_format(&addr, member->address, sizeof member->address);
    for (size_t i = 0; i < c->n_initial; i++) {
        if (c->initial[i].id == member->id || !strcmp(c->initial[i].address, member->address)) {
            return err_set(em, E_INVALID, "'%s': its id or address is listed twice", text);
        }
    }
    c->n_initial++;
    return 0;
}

/* Reads one "HOST:PORT". */
[[nodiscard]] static int set_join_address(struct config *c, const char *text, struct errmsg *em)
{
    struct env_addr addr;
    if (c->n_join == CLUSTER_MEMBERS_MAX) {
        return err_set(em, E_INVALID, "more than %d members", CLUSTER_MEMBERS_MAX);
    }
    int rv = env_addr_parse(text, PORT_MEMBERS, &addr, em);
    if (!rv) {
        env_addr_format(&addr, c->join[c->n_join++], sizeof *c->join);
    }
    return rv;
}

/* Calls set() for each part of a list. Commas or blanks separate the parts. */
[[nodiscard]] static int set_each(struct config *c, const char *v,
                                  int (*set)(struct config *c, const char *text, struct errmsg *em),
                                  struct errmsg *em)
{
    LOCAL_STR(copy) = mem_str(v);
    char *rest = copy, *part;
    int rv = 0;
    while (!rv && (part = strsep(&rest, ", \t"))) {
        rv = part[0] ? set(c, part, em) : 0;
    }
    return rv;
}

[[nodiscard]] static int set_level(struct config *c, const char *v, struct errmsg *em)
{
    static const char *const names[] = {"error", "warn", "info", "debug"};
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        if (!strcmp(v, names[i])) {
            c->level = (enum env_level)i;
            return 0;
        }
    }
    return err_set(em, E_INVALID, "invalid level '%s'; valid levels: error, warn, info, debug", v);
}

struct config_key {
    const char *section, *key;
    int (*set)(struct config *c, const char *value, struct errmsg *em);
    bool is_list; /* `set` is called for each part of a list */
    /* If `set` is NULL: offset and size of the member of struct config that gets the value, and
     * whether the value must be an absolute path. */
    size_t at, size;
    bool is_path;
    uint16_t port; /* if it is not 0, the value is an address, and this is its default port */
};

#define MEMBER(field) \
    nullptr, false, offsetof(struct config, field), sizeof((struct config *)0)->field
#define CALL(set) set, false, 0, 0, false, 0
#define LIST(set) set, true, 0, 0, false, 0
#define TEXT(field) MEMBER(field), false, 0
#define PATH(field) MEMBER(field), true, 0
#define ADDRESS(field, port) MEMBER(field), false, port

static const struct config_key keys[] = {
    {"node", "id", CALL(set_id)},
    {"node", "data_dir", PATH(data_dir)},
    {"node", "site", CALL(set_site)},
    {"node", "workers", CALL(set_workers)},
    {"mysql", "listen", ADDRESS(mysql_listen, PORT_CLIENTS)},
    {"mysql", "advertise", ADDRESS(mysql_advertise, PORT_CLIENTS)},
    {"mysql", "socket", PATH(socket)},
    {"mysql", "ssl_ca", TEXT(mysql_ssl_ca)},
    {"mysql", "ssl_cert", TEXT(mysql_ssl_cert)},
    {"mysql", "ssl_key", TEXT(mysql_ssl_key)},
    {"raft", "listen", ADDRESS(raft_listen, PORT_MEMBERS)},
    {"raft", "advertise", TEXT(raft_advertise)},
    {"raft", "ssl_ca", TEXT(raft_ssl_ca)},
    {"raft", "ssl_cert", TEXT(raft_ssl_cert)},
    {"raft", "ssl_name", TEXT(raft_ssl_name)},
    {"raft", "ssl_key", TEXT(raft_ssl_key)},
    {"raft", "secret_file", TEXT(raft_secret_file)},
    {"raft", "initial_cluster", LIST(set_member)},
    {"raft", "join", LIST(set_join_address)},
    {"raft", "join_token_id", TEXT(join_token_id)},
    {"http", "listen", ADDRESS(http_listen, PORT_HTTP)},
    {"alarm", "command", PATH(alarm_command)},
    {"failover", "command", PATH(failover_command)},
    {"failover", "switchover_command", PATH(switchover_command)},
    {"log", "level", CALL(set_level)},
};

[[nodiscard]] static int set_text(struct config *c, const struct config_key *key, const char *value,
                                  struct errmsg *em)
{
    if (key->port) {
        return env_addr_parse(value, key->port, (struct env_addr *)(void *)((char *)c + key->at),
                              em);
    }
    if (key->is_path && value[0] != '/') {
        return err_set(em, E_INVALID, "'%s' is not an absolute path", value);
    }
    if (strlen(value) >= key->size) {
        return err_set(em, E_INVALID, "longer than %zu bytes", key->size - 1);
    }
    memcpy((char *)c + key->at, value, strlen(value) + 1);
    return 0;
}

[[nodiscard]] static int take_key(void *arg, const char *section, const char *key,
                                  const char *value)
{
    struct config_parsing *p = arg;
    if (p->rv) {
        return 1;
    }
    for (size_t i = 0; i < sizeof keys / sizeof keys[0]; i++) {
        if (!strcmp(keys[i].section, section) && !strcmp(keys[i].key, key)) {
            p->rv = keys[i].is_list ? set_each(p->config, value, keys[i].set, p->em)
                    : keys[i].set   ? keys[i].set(p->config, value, p->em)
                                    : set_text(p->config, &keys[i], value, p->em);
            if (p->rv) {
                err_wrap(p->em, p->rv, "%s: [%s] %s", p->name, section, key);
            }
            return 1;
        }
    }
    p->rv = err_set(p->em, E_INVALID, "%s: [%s] %s: unknown key; see: man holdfast.conf", p->name,
                    section, key);
    return 1;
}

void config_defaults(struct config *c)
{
    *c = (struct config){.level = ENV_INFO, .workers = 2};
    snprintf(c->data_dir, sizeof c->data_dir, "%s", HOLDFAST_DATA_DIR);
    snprintf(c->socket, sizeof c->socket, "%s", HOLDFAST_SOCKET);
    snprintf(c->raft_ssl_name, sizeof c->raft_ssl_name, "holdfast");
}

[[nodiscard]] static int check_config_complete(const char *name, struct config *c,
                                               struct errmsg *em)
{
    bool listed = false;
    c->has_mysql_listen = c->mysql_listen.host[0];
    c->has_http_listen = c->http_listen.host[0];
    if (!c->id) {
        return err_set(
            em, E_INVALID,
            "%s: [node] id is missing; set it to a number that no other member of the cluster has or had",
            name);
    }
    if (c->switchover_command[0] && !c->failover_command[0]) {
        return err_set(
            em, E_INVALID,
            "%s: [failover] switchover_command needs command, which releases the clients after a switchover",
            name);
    }
    if (c->n_initial && c->n_join) {
        return err_set(
            em, E_INVALID,
            "%s: [raft] initial_cluster and join are mutually exclusive; keep initial_cluster for a new cluster, or join for an existing one",
            name);
    }
    if (c->n_join && !c->raft_listen.port) {
        return err_set(
            em, E_INVALID,
            "%s: [raft] listen is missing; with join, it is the address at which the other members reach this node",
            name);
    }
    if (!c->n_initial && !c->n_join) {
        return err_set(
            em, E_INVALID,
            "%s: [raft] initial_cluster or join is missing; for a new cluster of one node: initial_cluster = %llu@127.0.0.1:%d",
            name, (unsigned long long)c->id, PORT_MEMBERS);
    }
    for (size_t i = 0; i < c->n_initial; i++) {
        listed = listed || c->initial[i].id == c->id;
    }
    if (!listed && !c->n_join) {
        return err_set(em, E_INVALID,
                       "%s: [raft] initial_cluster does not list this node's id %llu", name,
                       (unsigned long long)c->id);
    }
    int given = !!c->raft_ssl_ca[0] + !!c->raft_ssl_cert[0] + !!c->raft_ssl_key[0];
    if (given % 3) {
        return err_set(em, E_INVALID,
                       "%s: [raft] set all of ssl_ca, ssl_cert and ssl_key, or none of them", name);
    }
    if (!c->mysql_ssl_cert[0] != !c->mysql_ssl_key[0]) {
        return err_set(em, E_INVALID, "%s: [mysql] set both ssl_cert and ssl_key, or neither",
                       name);
    }
    return 0;
}

constexpr int CONFIG_LINE_MAX = 198; /* bytes; inih reads 200, with the newline and a NUL */

/* The library would cut a longer line, and read the rest as a key. Returns 0 if there is none. */
static int find_long_line(const char *text)
{
    for (int line = 1; *text; line++) {
        size_t length = strcspn(text, "\n");
        if (length > CONFIG_LINE_MAX) {
            return line;
        }
        text += length + (text[length] == '\n');
    }
    return 0;
}

int config_parse(const char *name, const char *text, struct config *c, struct errmsg *em)
{
    struct config_parsing p = {.name = name, .config = c, .em = em};
    const char *file = strrchr(name, '/') ? strrchr(name, '/') + 1 : name;
    snprintf(c->name, sizeof c->name, "%.*s", (int)strcspn(file, "."), file);
    int line = find_long_line(text);
    if (line) {
        return err_set(em, E_INVALID,
                       "%s: line %d is longer than %d bytes; a list can continue on indented lines",
                       name, line, CONFIG_LINE_MAX);
    }
    line = ini_parse_string(text, take_key, &p);
    if (p.rv) {
        return p.rv;
    }
    if (line) {
        return err_set(em, E_INVALID, "%s: invalid line %d: expected [section] or key = value",
                       name, line);
    }
    return check_config_complete(name, c, em);
}

int config_read(const char *path, struct config *c, struct errmsg *em)
{
    FILE *f = fopen(path, "r");
    if (!f) {
        return err_set(em, E_INVALID, "cannot open %s: %m", path);
    }
    LOCAL_BUF(b, CONFIG_MAX);
    uint8_t *to = buf_reserve(&b, CONFIG_MAX);
    b.len = to ? fread(to, 1, CONFIG_MAX, f) : 0;
    int rv = b.err ? b.err : ferror(f) ? E_IO : b.len == CONFIG_MAX ? E_TOOBIG : 0;
    fclose(f);
    rv = rv ? err_set(em, E_INVALID, "cannot read %s: %s", path, err_text(rv))
            : config_parse(path, buf_cstr(&b), c, em);
    snprintf(c->path, sizeof c->path, "%s", path);
    return rv;
}
