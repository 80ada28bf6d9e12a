/* fuzz_config: the daemon's configuration file, and addresses.
 *
 * Input: the text of the file. Properties: texts end inside their fields, and numbers are in their
 * ranges. An address that was read can be printed and read again. */
#include "node/admin/config.h"
#include "tests/fuzz/fuzz.h"

static void check_addr(const struct env_addr *a)
{
    char text[600];
    struct env_addr b;
    MUST(strnlen(a->host, sizeof a->host) < sizeof a->host);
    env_addr_format(a, text, sizeof text);
    MUST(env_addr_parse(text, 1, &b, nullptr) == 0);
    MUST(!strcmp(a->host, b.host) && a->port == b.port && a->is_path == b.is_path);
}

static bool is_terminated(const char *text, size_t size)
{
    return strnlen(text, size) < size;
}

static void check_config(const struct config *c)
{
    MUST(c->id != 0 && c->data_dir[0] && is_terminated(c->data_dir, sizeof c->data_dir));
    MUST(is_terminated(c->socket, sizeof c->socket) &&
         is_terminated(c->raft_advertise, sizeof c->raft_advertise));
    MUST(is_terminated(c->mysql_ssl_ca, sizeof c->mysql_ssl_ca) &&
         is_terminated(c->mysql_ssl_cert, sizeof c->mysql_ssl_cert) &&
         is_terminated(c->mysql_ssl_key, sizeof c->mysql_ssl_key));
    MUST(c->n_initial <= CLUSTER_MEMBERS_MAX);
    if (c->has_mysql_listen) {
        check_addr(&c->mysql_listen);
    }
    if (c->has_http_listen) {
        check_addr(&c->http_listen);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct config *config = calloc(1, sizeof *config);
    struct errmsg em = {.text = ""};
    struct env_addr addr;
    char *text = malloc(size + 1);
    MUST(config && text);
    if (size) {
        memcpy(text, data, size);
    }
    text[size] = '\0';
    config_defaults(config);
    if (config_parse("fuzz.conf", text, config, &em)) {
        MUST(em.text[0] && is_terminated(em.text, sizeof em.text));
    } else {
        check_config(config);
    }
    text[strcspn(text, "\n")] = '\0';
    if (env_addr_parse(text, 3306, &addr, &em) == 0) {
        check_addr(&addr);
    }
    free(text);
    free(config);
    return 0;
}
