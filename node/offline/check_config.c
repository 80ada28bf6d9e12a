/* check_config.c: finds errors in a configuration that would make a start fail, and changes
 * nothing.
 *
 * The secret or the certificates must be readable and usable, and the data directory and the
 * directory of the local socket must be writable. The ports are not checked, because the node may
 * be already running. */
#include "node/offline/offline.h"

#include "node/identity/data_dir.h"
#include "node/identity/member_tls.h"
#include "node/source/pem.h"

#include "protocol/wire/tls.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

[[nodiscard]] static int check_directory(const char *path, const char *key, struct errmsg *em)
{
    return access(path, W_OK | X_OK)
               ? err_set(em, E_INVALID, "%s: cannot write to the directory %s: %m", key, path)
               : 0;
}

[[nodiscard]] static int check_certificate(struct env *env, const struct config *config,
                                           struct errmsg *em)
{
    const char *const paths[PEM_FILES] = {config->mysql_ssl_ca, config->mysql_ssl_cert,
                                          config->mysql_ssl_key};
    struct buf texts[PEM_FILES];
    int rv = pem_read_now(env, paths, texts, em);
    if (!rv) {
        struct tls_files files = pem_files(texts);
        struct tls_ctx *tls = tls_server_ctx(&files, em);
        rv = tls ? 0 : err_wrap(em, E_TLS, "[mysql] %s, %s", paths[1], paths[2]);
        tls_ctx_free(tls);
    }
    pem_free(texts);
    return rv;
}

[[nodiscard]] static int check_tls(struct env *env, const struct config *config, struct errmsg *em)
{
    int rv = member_tls_check(env, config, em);
    /* If no certificate is configured, there is nothing to check: the first start makes one. */
    if (!rv && config->mysql_ssl_cert[0]) {
        rv = check_certificate(env, config, em);
    }
    return rv;
}

int check_config(struct env *env, const struct config *config, struct errmsg *em)
{
    char directory[sizeof config->data_dir];
    parent_directory(config->socket, directory, sizeof directory);
    int rv = check_tls(env, config, em);
    rv = rv ? rv : check_directory(directory, "[mysql] socket", em);
    /* The first start makes the data directory. Until then, check that its parent is writable. */
    if (access(config->data_dir, F_OK) && errno == ENOENT) {
        parent_directory(config->data_dir, directory, sizeof directory);
    } else {
        snprintf(directory, sizeof directory, "%s", config->data_dir);
    }
    return rv ? rv : check_directory(directory, "[node] data_dir", em);
}
