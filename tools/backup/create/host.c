/* host.c: reads and writes the backup configuration of this host. */
#include "tools/backup/create/host.h"

#include "protocol/base/mem.h"
#include "tools/backup/archive/keyring.h"
#include "tools/common/client/file.h"
#include "tools/common/client/host_password.h"
#include "tools/common/client/input.h"
#include "tools/common/client/local_clusters.h"
#include "tools/server/host/enrol.h"
#include "tools/server/host/node_list.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static const struct host_item {
    const char *name;
    enum { ITEM_FILE, ITEM_PATH, ITEM_TEXT } kind;
    size_t offset;
} ITEMS[] = {
    {"credentials", ITEM_FILE, offsetof(struct backup_host, access.credentials_file)},
    {"key", ITEM_FILE, offsetof(struct backup_host, access.key_file)},
    {"ca", ITEM_FILE, offsetof(struct backup_host, access.ca_file)},
    {"db-password", ITEM_FILE, offsetof(struct backup_host, db_password_file)},
    {"db-user", ITEM_TEXT, offsetof(struct backup_host, db_user)},
    {"server-config", ITEM_PATH, offsetof(struct backup_host, server_config)},
    {"staging-dir", ITEM_PATH, offsetof(struct backup_host, staging_dir)},
    {"command", ITEM_TEXT, offsetof(struct backup_host, command)},
    {"assume", ITEM_TEXT, offsetof(struct backup_host, assumed)},
    {"wait", ITEM_TEXT, offsetof(struct backup_host, wait)},
};
constexpr int N_ITEMS = sizeof ITEMS / sizeof *ITEMS;

static const char **host_field(struct backup_host *host, const struct host_item *item)
{
    return (void *)((char *)host + item->offset);
}

/* Links are not resolved: the user who owns one must not choose what root reads. */
static char *host_absolute(const char *path)
{
    char here[PATH_MAX];
    return path[0] == '/' || !getcwd(here, sizeof here) ? mem_str(path)
                                                        : mem_printf("%s/%s", here, path);
}

char *backup_host_path(const char *dir, const char *name)
{
    LOCAL_STR(base) = host_absolute(local_clusters_dir(dir));
    return mem_printf("%s/backup.d%s%s", base, name[0] ? "/" : "", name);
}

/* The files name commands and paths, so root ignores those that another user controls. */
[[nodiscard]] static bool host_read(const char *dir, const char *name, struct buf *text)
{
    LOCAL_STR(path) = backup_host_path(dir, name);
    struct owner owner;
    return file_read_config(path, text, &owner) && owner.uid == geteuid();
}

[[nodiscard]] static bool host_find_value(struct buf *text, const char *name, char *value,
                                          size_t size)
{
    LOCAL_STR(before) = mem_printf("\n%s = ", name);
    const char *at = strstr(buf_cstr(text), before);
    if (at) {
        at += strlen(before);
        snprintf(value, size, "%.*s", (int)strcspn(at, "\n"), at);
    }
    return at;
}

bool backup_host_load(const char *dir, struct backup_host *host)
{
    static char values[N_ITEMS][PATH_MAX];
    LOCAL_BUF(options, RUN_TEXT_MAX);
    if (!host_read(dir, "options", &options)) {
        return false;
    }
    for (size_t i = 0; i < N_ITEMS; i++) {
        const char **field = host_field(host, &ITEMS[i]);
        LOCAL_STR(path) = backup_host_path(dir, ITEMS[i].name);
        snprintf(values[i], PATH_MAX, "%s", path);
        bool exists = ITEMS[i].kind == ITEM_FILE
                          ? !access(path, F_OK)
                          : host_find_value(&options, ITEMS[i].name, values[i], PATH_MAX);
        if (exists && !*field) {
            *field = values[i];
        }
    }
    return true;
}

bool backup_host_use_account(const char *dir, struct node *node)
{
    static char user[64], list_path[PATH_MAX];
    struct node own = {.user = user,
                       .timeout = node->timeout,
                       .is_quiet = node->is_quiet,
                       .public_key = node->public_key,
                       .tls = {.has_mode = true, .mode = TLS_VERIFY_CA, .ca = list_path}};
    LOCAL_SECRET(account, RUN_TEXT_MAX);
    LOCAL_BUF(list, NODE_LIST_MAX);
    if (host_read(dir, "account", &account) &&
        host_find_value(&account, "user", user, sizeof user) &&
        host_find_value(&account, "password", own.password, sizeof own.password) &&
        host_find_value(&account, "ssl-ca", list_path, sizeof list_path) &&
        node_list_read(&own, &list)) {
        own.naddrs = node_list_addresses(buf_cstr(&list), own.addrs);
    }
    if (own.naddrs) {
        node_close(node);
        *node = own;
    }
    explicit_bzero(own.password, sizeof own.password);
    return own.naddrs;
}

void backup_host_renew_nodes(struct node *node)
{
    struct env_addr addrs[NODE_ADDRS_MAX];
    LOCAL_BUF(list, NODE_LIST_MAX);
    LOCAL_BUF(next, NODE_LIST_MAX);
    if (node_list_read(node, &list) && node_list_fetch(node, buf_cstr(&list), &next) &&
        strcmp(buf_cstr(&list), buf_cstr(&next)) != 0 &&
        node_list_addresses(buf_cstr(&next), addrs)) {
        node->naddrs = node_list_addresses(buf_cstr(&next), node->addrs);
        if (!file_replace_as_is(node->tls.ca, &next, 0600)) {
            report_warn("cannot update the list of nodes in %s: %s", node->tls.ca, strerror(errno));
        }
    }
    struct errmsg em;
    if (node->conn && host_password_renew(node, &em) < 0) {
        report_warn("this host cannot replace its password on the nodes: %s", em.text);
    }
}

void backup_host_renew_keys(const char *dir, struct node *node)
{
    LOCAL_STR(path) = backup_host_path(dir, "key");
    LOCAL_SECRET(text, RUN_TEXT_MAX);
    LOCAL_KEYRING(keys);
    LOCAL_RESULT(rows);
    struct errmsg em;
    if (keyring_load(path, &keys, &em) || node_try(node, "SHOW ARCHIVE KEYS", &rows)) {
        return;
    }
    size_t before = keys.n;
    (void)keyring_follow(&keys, rows_text(&rows, 0, ARCHIVE_KEY_Links));
    keyring_print(&keys, &text);
    if (keys.n > before && !text.err && !file_replace_as_is(path, &text, 0600)) {
        report_warn(
            "cannot add the archive's new key to %s: %s. A restore without the cluster needs it",
            path, strerror(errno));
    }
}

static bool host_write(struct run *r, const char *dir, const char *name, struct buf *content)
{
    LOCAL_STR(path) = backup_host_path(dir, name);
    run_say(r, "  write %s", path);
    return r->options.dry_run ? run_ok(r)
                              : local_file_write(r, path, content, geteuid(), getegid(), 0600);
}

bool backup_host_store(struct run *r, const char *dir, struct backup_host host)
{
    LOCAL_BUF(options, RUN_TEXT_MAX);
    buf_str(&options, "# Written by holdfast backup install.\n");
    for (const struct host_item *item = ITEMS; item < ITEMS + N_ITEMS; item++) {
        const char *value = *host_field(&host, item);
        LOCAL_SECRET(content, RUN_TEXT_MAX);
        struct owner owner;
        if (!value) {
            continue;
        }
        if (strchr(value, '\n') || strlen(value) >= PATH_MAX) {
            run_fail_usage(r, "%s: the value is too long, or has a line break", item->name);
        } else if (item->kind != ITEM_FILE) {
            LOCAL_STR(stored) = item->kind == ITEM_PATH ? host_absolute(value) : mem_str(value);
            buf_printf(&options, "%s = %s\n", item->name, stored);
        } else if (file_read_config(value, &content, &owner)) {
            host_write(r, dir, item->name, &content);
        } else {
            run_fail(r, ERROR_file_error, "cannot read %s: %s", value, strerror(errno));
        }
    }
    return host_write(r, dir, "options", &options);
}
