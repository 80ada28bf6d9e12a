/* remote.c: chooses the kind of storage by the URL, limits the rate, and puts the URL and the key
 * in front of each error. */
#include "tools/backup/archive/remote_impl.h"

#include "protocol/base/check.h"
#include "protocol/base/mem.h"
#include "tools/common/client/clock.h"

#include <stdatomic.h>
#include <string.h>

int remote_open(const struct archive_access *access, struct remote **out, struct errmsg *em)
{
    const char *url = access->url ? access->url : "";
    bool is_s3 = strncmp(url, "s3://", 5) == 0;
    *out = nullptr;
    /* No message repeats an invalid URL: it may contain a password. */
    if (!is_s3 && strncmp(url, "file:///", 8) != 0) {
        return err_set(
            em, E_INVALID,
            "invalid archive URL; valid: s3://BUCKET/PREFIX, s3://BUCKET/PREFIX?endpoint=https://HOST:PORT, file:///DIRECTORY");
    }
    size_t n = is_s3 ? strcspn(url, "?") : strlen(url);
    while (url[n - 1] == '/' && n > 1) {
        n--;
    }
    struct remote *r = MEM_NEW(struct remote, .kind = is_s3 ? &REMOTE_S3 : &REMOTE_DIRECTORY,
                               .url = mem_printf("%.*s", (int)n, url));
    r->meter = &r->own_meter;
    int rv = r->kind->open(r, strstr(url, "//") + 2, access, em);
    if (rv) {
        remote_close(r);
        return rv;
    }
    *out = r;
    return 0;
}

void remote_close(struct remote *r)
{
    if (r) {
        downloader_stop(r->downloader);
        r->kind->close(r);
        mem_free(r->url);
        mem_free(r);
    }
}

const char *remote_url(const struct remote *r)
{
    return r->url;
}

/* ---- time ---- */

void remote_limit(struct remote *r, uint64_t rate)
{
    r->meter->rate = rate;
}

void remote_on_tick(struct remote *r, bool (*tick)(void *arg), void *arg)
{
    r->tick = tick;
    r->tick_arg = arg;
    r->ticked_at = clock_seconds();
}

uint64_t remote_moved(const struct remote *r)
{
    return r->meter->moved;
}

void remote_share_meter(struct remote *r, const struct remote *other)
{
    r->meter = other->meter;
}

bool remote_goes_on(struct remote *r)
{
    if (!r->tick || clock_seconds() - r->ticked_at < 0.9) {
        return true;
    }
    r->ticked_at = clock_seconds();
    return r->tick(r->tick_arg);
}

bool remote_sleep(struct remote *r, double seconds)
{
    double end = clock_seconds() + seconds;
    while (remote_goes_on(r)) {
        double left = end - clock_seconds();
        if (left <= 0) {
            return true;
        }
        usleep((useconds_t)((left < 0.1 ? left : 0.1) * 1e6));
    }
    return false;
}

bool remote_pace(struct remote *r, size_t n)
{
    uint64_t rate = r->meter->rate;
    r->meter->moved += n;
    if (!rate) {
        return remote_goes_on(r);
    }
    /* A pause earns no more than a tenth of a second. */
    double now = clock_seconds(), earliest = now - 0.1, before = r->meter->paid_for, after;
    do {
        after = (before > earliest ? before : earliest) + (double)n / (double)rate;
    } while (!atomic_compare_exchange_weak(&r->meter->paid_for, &before, after));
    return remote_sleep(r, after - now);
}

size_t remote_portion(const struct remote *r, size_t n)
{
    uint64_t rate = r->meter->rate, most = rate ? rate / 10 + 1 : 1 << 20;
    return n < most ? n : (size_t)most;
}

/* ---- the calls ---- */

static const char *remote_checked(const char *key)
{
    CHECK(!key[strspn(key, KEY_CHARACTERS)] && key[0] != '/' && key[0] != '.' &&
          !strstr(key, "/."));
    return key;
}

static int remote_explain(struct remote *r, int rv, const char *verb, const char *key,
                          struct errmsg *em)
{
    if (rv == E_CANCELED) {
        err_set(em, rv, "canceled");
    }
    return rv ? err_wrap(em, rv, "cannot %s %s/%s", verb, r->url, key) : 0;
}

int remote_create(struct remote *r, const char *folder, struct errmsg *em)
{
    int rv = r->kind->create ? r->kind->create(r, remote_checked(folder), em) : 0;
    return remote_explain(r, rv, "create", folder, em);
}

int remote_put(struct remote *r, const char *key, struct span bytes, struct errmsg *em)
{
    return remote_explain(r, r->kind->put(r, remote_checked(key), bytes, em), "write", key, em);
}

int remote_get(struct remote *r, const char *key, uint64_t from, size_t n, struct buf *out,
               struct errmsg *em)
{
    size_t before = out->len;
    CHECK(!r->downloader);
    int rv = r->kind->get(r, remote_checked(key), n ? from : 0, n, out, em);
    if (rv) {
        out->len = before;
    }
    return remote_explain(r, rv, "read", key, em);
}

int remote_delete(struct remote *r, const char *key, struct errmsg *em)
{
    return remote_explain(r, r->kind->remove(r, remote_checked(key), em), "delete", key, em);
}

int remote_list(struct remote *r, const char *folder, bool deep,
                void (*each)(void *arg, const char *key, uint64_t size), void *arg,
                struct errmsg *em)
{
    struct remote_listing listing = {remote_checked(folder), deep, each, arg};
    return r->downloader ? downloader_list(r, &listing, em)
                         : remote_explain(r, r->kind->list(r, &listing, em), "list", folder, em);
}
