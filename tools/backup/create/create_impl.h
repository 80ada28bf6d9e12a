/* create_impl.h: the steps of `backup create`. create.c has their order. */
#ifndef HOLDFAST_TOOLS_BACKUP_CREATE_CREATE_IMPL_H
#define HOLDFAST_TOOLS_BACKUP_CREATE_CREATE_IMPL_H

#include "tools/backup/create/backup_records.h"
#include "tools/backup/create/create.h"
#include "tools/backup/create/private_server.h"
#include "tools/backup/create/transfer.h"

constexpr int CREATE_POLL_MS = 100;

struct creation {
    struct run *r;
    const struct create_options *options;
    struct local_server local;
    struct server server;
    struct backup_place place;
    struct backup_manifest manifest;
    uint64_t rate;         /* bytes per second; 0: no limit */
    uint64_t size;         /* of the server's tablespaces, in bytes */
    double locked_since;   /* since when a session waits for the backup lock; 0: none does */
    struct buf *obstacles; /* see create_require; NULL: a backup is to be made */
};

/* Runs one check. If c->obstacles is set, a failure is appended there as a line, and does not fail
 * the run, so that an operator learns of all obstacles at once. */
static inline void create_require(struct creation *c, void (*check)(struct creation *c))
{
    struct attempt attempt = run_attempt(c->r);
    check(c);
    if (c->obstacles && attempt.began_ok && !run_ok(c->r)) {
        buf_printf(c->obstacles, "\n%s", c->r->failure.text);
        run_recover(c->r, attempt, nullptr);
    }
}

/* ---- create_watch.c ---- */

/* Has to be called every CREATE_POLL_MS. Fails if the backup must end. */
bool create_watch(struct creation *c);
/* Runs a program, uploads its output, and sets c->manifest.stream. Appends the lines of the log
 * that report a position to `positions`, unless that is NULL. */
bool create_upload(struct creation *c, struct program_options program, struct buf *positions);

/* ---- create_settings.c ---- */

bool create_read_settings(struct creation *c); /* into the manifest */

/* ---- restorable.c ---- */

/* Refuses, by name, whatever the method of the manifest could not bring back. */
bool restorable_check(struct creation *c);

/* ---- the methods: a check changes nothing; a copy sets the stream and the GTIDs of the manifest
 * ---- */

bool create_check_tool(struct creation *c); /* create_tool.c */
bool create_with_tool(struct creation *c);
bool create_check_clone(struct creation *c); /* create_clone.c */
bool create_with_clone(struct creation *c);

#endif
