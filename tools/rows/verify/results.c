/* results.c: reads a replica's stored results, changes them, and writes them back.
 *
 * Failure modes: the cluster refuses a write if the record has changed since it was read. The
 * change is then made again. A write that got no answer may have succeeded, so each change is
 * idempotent. */
#include "tools/rows/verify/results.h"

#include "protocol/admin/errors.h"
#include "protocol/base/crc.h"
#include "protocol/binlog/pattern.h"
#include "tools/common/client/random.h"
#include "tools/common/mysqld/missing_rows.h"
#include "tools/common/mysqld/own_server_id.h"
#include "tools/common/procedure/consent.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

constexpr int WRITE_TRIES = 8;
/* A part of a pass's scope. So a program that has other places begins again
 * instead of misreading one. */
constexpr int PLACE_FORMAT = 1;

bool results_read(struct run *r, uint32_t server_id, struct verification *v, uint64_t *now)
{
    *v = (struct verification){};
    if (run_sql(r, "SHOW VERIFICATION %" PRIu32, server_id) &&
        !verification_read_hex(rows_text(&r->rows, 0, VERIFICATION_Record), v)) {
        run_fail_version(r, "Record");
    }
    v->server_id = server_id;
    *now = strtoull(rows_text(&r->rows, 0, VERIFICATION_Now), nullptr, 10);
    return run_ok(r);
}

/* change() alters rec->stored, and returns false if there is nothing to write. */
static bool results_update(struct recording *rec, uint32_t server_id,
                           bool (*change)(struct recording *rec))
{
    struct run *r = rec->r;
    for (int tries = 1; results_read(r, server_id, &rec->stored, &rec->now); tries++) {
        LOCAL_BUF(hex, RUN_TEXT_MAX);
        struct attempt attempt = run_attempt(r);
        rec->stored.clock++;
        if (!change(rec)) {
            break;
        }
        verification_put_hex(&rec->stored, &hex);
        if (run_sql(r, "ALTER VERIFICATION '%s'", buf_cstr(&hex)) ||
            r->failure.number != ERROR_step_refused || tries == WRITE_TRIES) {
            break;
        }
        run_recover(r, attempt, nullptr);
    }
    return run_ok(r);
}

bool results_come_automatically(struct run *r)
{
    return verification_is_automatic(run_mode(r),
                                     strtoul(run_setting(r, "verify_rate"), nullptr, 10));
}

/* ---- the names of tables ---- */

struct table_name {
    char part[2][sizeof((struct differing_object *)0)->name];
};

/* Splits "`shop`.`orders`". False: the object is not a single table. */
[[nodiscard]] static bool results_split_name(const struct differing_object *o,
                                             struct table_name *name)
{
    const char *at = o->name;
    for (int i = 0; i < 2; i++) {
        char *to = name->part[i];
        if (!o->is_table || (i && *at++ != '.') || *at++ != '`') {
            return false;
        }
        while (*at && (*at != '`' || *++at == '`')) {
            *to++ = *at++;
        }
        *to = 0;
    }
    return true;
}

static bool results_is_among(const struct differing_object *o, const char *tables)
{
    struct table_name name;
    return !tables ||
           (results_split_name(o, &name) && pattern_matches(tables, name.part[0], name.part[1]));
}

void results_put_tables(const struct verification *v, struct buf *patterns)
{
    struct table_name name;
    for (size_t i = 0; i < v->objects.n; i++) {
        for (int k = 0; k < 2 && results_split_name(&v->objects.all[i], &name); k++) {
            buf_str(patterns, k ? "." : patterns->len ? "," : "");
            for (const char *c = name.part[k]; *c; c++) {
                buf_u8(patterns, (uint8_t)(strchr(".,*% ", *c) ? '?' : *c));
            }
        }
    }
}

/* ---- a pass ---- */

/* A gate reports a crash and a new data directory. Without it, any restart may have been either. */
static bool recording_survives_restart(struct recording *rec, const struct stored_pass *pass)
{
    return pass->server_started_at == server_start_time(rec->r, rec->replica) ||
           server_has_passed_gate(rec->r, rec->replica);
}

static bool recording_change_begin(struct recording *rec)
{
    rec->pass.began_at = rec->now;
    verification_begin(&rec->stored, rec->kind, &rec->pass);
    return true;
}

static bool recording_change_resume(struct recording *rec)
{
    struct stored_pass *old = &rec->stored.passes[rec->kind];
    if (!old->number || old->scope != rec->pass.scope ||
        old->is_conclusive != rec->pass.is_conclusive || !recording_survives_restart(rec, old)) {
        return recording_change_begin(rec);
    }
    old->owner = rec->pass.owner;
    return true;
}

bool recording_begin(struct recording *rec, bool may_resume)
{
    struct run *r = rec->r;
    char owner[17] = "";
    if (!run_ok(r)) {
        return false;
    }
    if (random_hex(owner, 8)) {
        return run_fail(r, ERROR_system_error, "cannot begin a pass without random numbers");
    }
    server_look_at_replication(r, rec->replica);
    rec->pass = (struct stored_pass){
        .owner = strtoull(owner, nullptr, 16) | 1,
        .scope = rec->tables ? crc32_of(PLACE_FORMAT, rec->tables, strlen(rec->tables))
                             : PLACE_FORMAT};
    rec->pass.server_started_at = server_start_time(r, rec->replica);
    rec->pass.is_conclusive = !rec->tables && !missing_rows_may_recur(r, rec->replica);
    rec->is_active = results_update(rec, rec->replica->server_id,
                                    may_resume ? recording_change_resume : recording_change_begin);
    if (rec->is_active) {
        rec->pass = rec->stored.passes[rec->kind];
    }
    return run_ok(r);
}

static bool recording_fail_invalid(struct recording *rec)
{
    rec->is_active = false;
    return run_fail(
        rec->r, ERROR_role_changed,
        "the comparison of %s has to start again, because the state of that server has changed",
        rec->replica->name);
}

bool recording_check_replica(struct recording *rec)
{
    if (rec->is_active && !recording_survives_restart(rec, &rec->pass) && run_ok(rec->r)) {
        recording_fail_invalid(rec);
    }
    return run_ok(rec->r);
}

static bool recording_change_save(struct recording *rec)
{
    struct stored_pass *stored = &rec->stored.passes[rec->kind];
    if (!stored->owner) {
        return recording_fail_invalid(rec);
    }
    if (stored->owner != rec->pass.owner) {
        report_warn("another command is verifying %s too, and only its results are recorded",
                    rec->replica->name);
        rec->is_active = false;
    }
    if (!rec->is_active || !stored->number) {
        return false;
    }
    if (strcmp(stored->place, rec->pass.place) != 0) {
        verification_note(&rec->stored, rec->kind, &rec->unsaved, false);
    }
    verification_note(&rec->stored, rec->kind, &rec->ahead, true);
    *stored = rec->pass;
    return true;
}

bool recording_save(struct recording *rec)
{
    if (!rec->is_active || results_update(rec, rec->replica->server_id, recording_change_save)) {
        rec->unsaved.n = 0;
    }
    return run_ok(rec->r);
}

/* A table that is gone may have been renamed. Only a full pass finds its rows again. */
static bool recording_has_lost_table(struct recording *rec, const struct differing_object *o)
{
    LOCAL_BUF(sql, RUN_TEXT_MAX);
    struct table_name name;
    if (!rec->tables || !results_split_name(o, &name)) {
        return false;
    }
    sql_literal(&sql,
                "SELECT 1 FROM information_schema.TABLES WHERE TABLE_SCHEMA = ", name.part[0]);
    sql_literal(&sql, " AND TABLE_NAME = ", name.part[1]);
    return !server_value(rec->r, rec->replica, "%s", buf_cstr(&sql))[0];
}

static bool recording_change_finish(struct recording *rec)
{
    uint32_t in_scope = 0;
    if (!recording_change_save(rec)) {
        return false;
    }
    verification_note(&rec->stored, rec->kind, &rec->ahead, false);
    for (size_t i = 0; i < rec->stored.objects.n; i++) {
        const struct differing_object *o = &rec->stored.objects.all[i];
        if ((results_is_among(o, rec->tables) && !recording_has_lost_table(rec, o)) ||
            (!o->is_table && rec->has_all_definitions) ||
            (rec->is_rejoin && o->by_rejoin && differing_match(o) == MATCH_DIFFERS)) {
            in_scope |= 1u << i;
        }
    }
    verification_finish(&rec->stored, rec->kind, in_scope, rec->now);
    return true;
}

bool recording_finish(struct recording *rec)
{
    struct run *r = rec->r;
    struct server *s = rec->replica;
    if (!rec->is_active || !run_read_cluster(r) || !server_look(r, s) ||
        !recording_check_replica(rec)) {
        return run_ok(r);
    }
    rec->pass.is_conclusive = rec->pass.is_conclusive && !missing_rows_may_recur(r, s);
    /* What made the server suspect is explained now. It would otherwise be marked again. */
    if (rec->pass.is_conclusive && !rec->pass.gap[0] && recording_save(rec) && rec->is_active) {
        struct known_server k = known_server_find(r, s->server_id);
        own_id_accept(r, s);
        if (k.address[0] && k.status.state == STATE_REPLICA &&
            rec->pass.server_started_at == server_start_time(r, s)) {
            known_server_checked(r, s);
        }
    }
    return results_update(rec, s->server_id, recording_change_finish);
}

/* ---- a waiver ---- */

/* Only what the operator has been shown is waived. */
static bool results_change_waive(struct recording *rec)
{
    for (size_t i = 0; i < rec->stored.objects.n; i++) {
        struct differing_object *o = &rec->stored.objects.all[i];
        for (size_t k = 0; k < rec->unsaved.n; k++) {
            const struct differing_object *shown = &rec->unsaved.all[k];
            o->is_waived |= !strcmp(o->name, shown->name) && o->known.count <= shown->known.count;
        }
    }
    return true;
}

void results_waive(struct run *r, const char *address, const char *tables)
{
    struct recording rec = {.r = r};
    LOCAL_BUF(names, RUN_TEXT_MAX);
    const struct known_server *k = run_read_cluster(r) ? known_server_at(r, address) : nullptr;
    if (!k || !results_read(r, k->server_id, &rec.stored, &rec.now)) {
        return;
    }
    json_open(&r->json, "waived", '[');
    for (size_t i = 0; i < rec.stored.objects.n; i++) {
        const struct differing_object *o = &rec.stored.objects.all[i];
        if (results_is_among(o, tables)) {
            rec.unsaved.all[rec.unsaved.n++] = *o;
            out_text(&names, names.len ? ", " : "", o->name, "");
            json_str(&r->json, nullptr, o->name);
        }
    }
    json_close(&r->json, ']');
    if (!names.len) {
        run_fail(r, ERROR_unknown_difference,
                 "no such difference is recorded for %s; see holdfast server list", k->address);
    } else if (r->options.dry_run) {
        run_done(r, "This would waive the differences in %s.", buf_cstr(&names));
    } else if (consent_loss(r, "a failover may promote %s, which differs in %s", k->address,
                            buf_cstr(&names))) {
        results_update(&rec, k->server_id, results_change_waive);
        run_done(r, "The differences are waived. Any further difference counts again.");
    }
}
