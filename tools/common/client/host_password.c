/* host_password.c: replaces the password of a gate or a backup host.
 *
 * Happy path: store the new password together with the present one, send it to the cluster, and
 * then drop the present one from the file.
 *
 * Failure modes: the file is durable before the cluster can know its password, so a host never
 * locks itself out. An unanswered statement may take effect at any later time. So the same password
 * is sent until the cluster has confirmed it. */
#include "tools/common/client/host_password.h"

#include "protocol/admin/token.h"
#include "protocol/base/mem.h"
#include "tools/common/client/file.h"
#include "tools/common/client/input.h"
#include "tools/common/client/quote.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/random.h>

/* With the account's name, a link cannot make root send the password of another account. */
#define HEADING "# The password of %s on the nodes, since its last rotation.\n"

constexpr int FILE_MAX = 4096 + READ_AT_ONCE; /* bytes */

/* Returns NULL for any other account than that of a host. */
static char *host_password_path(const struct node *node)
{
    const char *slash = node->tls.ca ? strrchr(node->tls.ca, '/') : nullptr;
    return slash && node->user && token_is_host_account(node->user)
               ? mem_printf("%.*s/%s" HOST_PASSWORD_ENDING, (int)(slash - node->tls.ca),
                            node->tls.ca, node->user)
               : nullptr;
}

struct host_passwords host_password_read(const struct node *node)
{
    struct host_passwords stored = {.newest = ""};
    LOCAL_STR(path) = host_password_path(node);
    LOCAL_STR(heading) = path ? mem_printf(HEADING, node->user) : nullptr;
    LOCAL_SECRET(text, FILE_MAX);
    if (path && !input_read_path(path, &text) &&
        !strncmp(buf_cstr(&text), heading, strlen(heading))) {
        (void)sscanf(buf_cstr(&text) + strlen(heading), "%255[^\n]\n%255[^\n]", stored.newest,
                     stored.previous);
    }
    return stored;
}

int host_password_log_in(const struct host_passwords *stored, struct conn_opts *opts,
                         struct conn **conn, bool *refused, struct errmsg *em)
{
    const char *first = opts->password, *later[] = {stored->newest, stored->previous};
    bool has_tried_first = false;
    int rv = 0;
    for (size_t i = 0; i < sizeof later / sizeof *later && later[i][0]; i++) {
        opts->password = later[i];
        has_tried_first |= !strcmp(later[i], first);
        if (!(rv = conn_open(opts, conn, refused, em)) || !*refused) {
            break;
        }
    }
    if (stored->newest[0] && !rv) {
        return 0;
    }
    opts->password = first; /* an operator may have set that one again */
    return stored->newest[0] && (has_tried_first || !*refused) ? rv
                                                               : conn_open(opts, conn, refused, em);
}

[[nodiscard]] static int host_password_store(const struct node *node,
                                             const struct host_passwords *stored, struct errmsg *em)
{
    LOCAL_STR(path) = host_password_path(node);
    LOCAL_SECRET(text, FILE_MAX);
    buf_printf(&text, HEADING "%s\n%s\n", node->user, stored->newest, stored->previous);
    return file_replace_as_is(path, &text, 0600) ? 0
                                                 : err_errno(em, errno, "cannot write %s", path);
}

static bool host_password_is_old(struct node *node)
{
    LOCAL_RESULT(old);
    (void)node_try(node, "SHOW OLD SECRETS", &old);
    for (size_t i = 0; i < old.nrows; i++) {
        if (!strcmp(rows_text(&old, i, OLD_SECRET_Name), node->user) &&
            value_is_yes(rows_text(&old, i, OLD_SECRET_Renews_itself))) {
            return true;
        }
    }
    return false;
}

[[nodiscard]] static int host_password_begin(const struct node *node, struct host_passwords *stored,
                                             struct errmsg *em)
{
    uint8_t random[TOKEN_CLAIM_BYTES];
    if (getrandom(random, sizeof random, 0) != sizeof random) {
        return err_errno(em, errno, "cannot generate a password");
    }
    hex_write(stored->newest, random, sizeof random);
    memcpy(stored->previous, node->password, sizeof stored->previous);
    return host_password_store(node, stored, em);
}

/* The node may end this session for its old password before it has answered. The next login then
 * shows the result. */
[[nodiscard]] static int host_password_send(struct node *node, const char *password,
                                            struct errmsg *em)
{
    LOCAL_RESULT(answer);
    LOCAL_SECRET(sql, FILE_MAX);
    sql_literal(&sql, "ALTER USER CURRENT_USER() IDENTIFIED BY ", password);
    int rv = strcmp(node->password, password) ? node_try(node, buf_cstr(&sql), &answer)
                                              : OUTCOME_OK;
    err_set(em, E_PEER, "%s", node->error);
    node_close(node);
    if (!rv) {
        snprintf(node->password, sizeof node->password, "%s", password);
    }
    return !rv || (!node_open(node) && !strcmp(node->password, password)) ? 0 : E_PEER;
}

int host_password_renew(struct node *node, struct errmsg *em)
{
    LOCAL_STR(path) = host_password_path(node);
    struct host_passwords stored = host_password_read(node);
    if (!path || (!stored.previous[0] && !host_password_is_old(node))) {
        return 0;
    }
    int rv = stored.previous[0] ? 0 : host_password_begin(node, &stored, em);
    rv = rv ? rv : host_password_send(node, stored.newest, em);
    stored.previous[0] = 0;
    rv = rv ? rv : host_password_store(node, &stored, em);
    explicit_bzero(&stored, sizeof stored);
    return rv ? rv : 1;
}
