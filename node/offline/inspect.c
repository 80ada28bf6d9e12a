/* inspect.c: the offline command that prints the files of a data directory as text.
 *
 * Happy path: the first bytes or the name say what kind of file it is. Each kind has a function
 * that prints it, one line for each record, with facts as key=value.
 *
 * Failure modes: a damaged file is printed up to the damage. The last line names the damaged part,
 * and the exit status is 1. In a segment of the write-ahead log, bytes that are not a valid record
 * are skipped without a message: they are normal there, because segments are recycled.
 *
 * Passwords and secrets are never printed. */
#include "node/offline/offline.h"

#include "node/identity/data_dir.h"
#include "node/uv/env_uv.h"
#include "protocol/base/buf.h"
#include "raft/core/configuration.h"
#include "raft/core/snapshot.h"
#include "raft/state/state.h"
#include "raft/wal/wal_format.h"
#include "storage/checkpoint.h"
#include "storage/filelist.h"
#include "storage/index.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

constexpr int EXIT_DAMAGED = 1;
constexpr int EXIT_UNKNOWN = 2;
constexpr int GTIDS_SHOWN = 300;
constexpr int PATH_BYTES = 4096;

static void print_set(const char *key, const struct gtid_set *set)
{
    LOCAL_BUF(b, SIZE_MAX / 2);
    if (set) {
        gtid_set_print(set, &b);
    }
    const char *text = buf_cstr(&b);
    printf(" %s=\"%.*s%s\"", key, GTIDS_SHOWN, text, strlen(text) > GTIDS_SHOWN ? "..." : "");
}

static int damaged(const char *what)
{
    printf("damaged: %s\n", what);
    return EXIT_DAMAGED;
}

/* ---- log entries ---- */

[[nodiscard]] static int print_events(struct cur *body)
{
    struct entry_events e;
    int rv = entry_read_events(body, &e);
    if (!rv) {
        struct store_txn txn = {};
        struct cur txns = e.txns;
        size_t n = 0;
        while (entry_txn_next(&txns, &txn)) {
            n++;
        }
        printf(" file=%" PRIu64 "/%s offset=%" PRIu64
               " bytes=%zu packed=%zu transactions=%zu boundary=%" PRIu64 " ack=%" PRIu64,
               e.era, e.name, e.offset, e.n, e.packed, n, e.boundary, e.ack);
        entry_events_free(&e);
    }
    return rv;
}

[[nodiscard]] static int print_file(struct cur *body)
{
    struct entry_file f;
    int rv = entry_read_file(body, &f);
    if (!rv) {
        printf(" file=%" PRIu64 "/%s server=%s server_id=%" PRIu32 " uuid=%s", f.era, f.name,
               f.origin.version, f.origin.server_id, f.origin.uuid);
        if (f.before) {
            print_set("gtids_before", f.before);
        }
        gtid_set_free(f.before);
    }
    return rv;
}

[[nodiscard]] static int print_imported(struct cur *body)
{
    LOCAL_GTIDS(gtids) = nullptr;
    uint64_t era;
    int rv = entry_read_imported(body, &era, &gtids);
    if (!rv && gtids) {
        print_set("gtids", gtids);
    }
    return rv;
}

[[nodiscard]] static int print_member(struct cur *body)
{
    static const char *const verbs[] = {"?", "plan", "done", "level"}, *const goals[] = {
                                                                           "none", "voter",
                                                                           "standby", "gone"};
    struct entry_member m;
    int rv = entry_read_member(body, &m);
    if (!rv) {
        printf(" verb=%s id=%" PRIu64 " goal=%s address=%s level=%" PRIu32, verbs[m.verb & 3], m.id,
               goals[m.goal & 3], m.address, m.level);
    }
    return rv;
}

static void print_record(const char *before, const struct record *record, const char *after)
{
    LOCAL_BUF(text, ENTRY_MAX);
    record_print(record, &text);
    printf("%s%s%s", before, buf_cstr(&text), after);
}

[[nodiscard]] static int print_small(const struct entry_head *head, struct cur *body)
{
    struct entry_setting setting;
    struct record record;
    struct entry_purge purge;
    struct entry_reset reset;
    struct entry_alarm alarm;
    struct source_settings source;
    struct entry_user user;
    struct entry_source_change source_change;
    int rv = 0;
    switch (head->kind) {
    case ENTRY_SETTING:
        rv = entry_read_setting(body, &setting);
        if (!rv) {
            printf(" name=%s value=\"%s\"", setting.name, setting.value);
        }
        break;
    case ENTRY_RECORD:
        rv = entry_read_record(body, &record);
        if (!rv) {
            print_record(" ", &record, "");
        }
        break;
    case ENTRY_PURGE:
        rv = entry_read_purge(body, &purge);
        if (!rv) {
            printf(" first_that_stays=%" PRIu64 "/%s", purge.era, purge.name);
        }
        break;
    case ENTRY_SOURCE_CHANGE:
        rv = entry_read_source_change(body, &source_change);
        if (!rv) {
            printf(" change=%" PRIu64 " verb=%d step=%s", source_change.with.number,
                   source_change.verb, SOURCE_CHANGE_STEP_NAMES[source_change.with.step]);
        }
        break;
    case ENTRY_RESET:
        rv = entry_read_reset(body, &reset);
        if (!rv) {
            printf(" keep=%s", reset.keep);
        }
        break;
    case ENTRY_ALARM:
        rv = entry_read_alarm(body, &alarm);
        if (!rv) {
            printf(" alarm=%s about=%s", alarm_kind_text(alarm.alarm.kind), alarm.alarm.source);
        }
        break;
    case ENTRY_SOURCE:
        rv = entry_read_source(body, &source);
        if (!rv) {
            printf(" host=%s port=%u user=%s running=%d", source.host, source.port, source.user,
                   source.running);
        }
        break;
    case ENTRY_USER:
        for (rv = entry_read_user(body, &user); !rv;
             rv = cur_left(body) ? entry_read_user(body, &user) : E_NOTFOUND) {
            printf(" %s='%s'@'%s'", user.drop ? "drop" : "account", user.account.name,
                   user.account.host);
        }
        rv = rv == E_NOTFOUND ? 0 : rv;
        break;
    default: break;
    }
    return rv;
}

[[nodiscard]] static int print_server_events(struct cur *body)
{
    struct entry_server e;
    int rv = entry_read_server(body, &e);
    if (!rv) {
        printf(" events=%#" PRIx32, e.events);
        print_record(" ", &(struct record){.kind = RECORD_SERVER, .server = e.server}, "");
    }
    return rv;
}

[[nodiscard]] static int print_entry(const uint8_t *data, size_t n)
{
    static const char *const names[] = {"?",        "noop",          "file",   "events",   "source",
                                        "user",     "setting",       "alarm",  "purge",    "member",
                                        "reset",    "source_change", "record", "imported", "server",
                                        "schedule", "audit"};
    struct entry_head head;
    struct cur body;
    int rv = entry_read(data, n, &head, &body);
    if (rv) {
        return rv;
    }
    printf(" %s from=%" PRIu64 " seq=%" PRIu64, names[head.kind], head.node, head.seq);
    if (state_entry_is_obsolete(&head, body)) {
        printf(" level=%" PRIu32, head.level);
        return 0;
    }
    switch (head.kind) {
    case ENTRY_EVENTS: return print_events(&body);
    case ENTRY_FILE: return print_file(&body);
    case ENTRY_IMPORTED: return print_imported(&body);
    case ENTRY_SERVER: return print_server_events(&body);
    case ENTRY_MEMBER: return print_member(&body);
    default: return print_small(&head, &body);
    }
}

static void print_server(uint64_t id, const char *address, int role)
{
    printf(" %" PRIu64 "@%s(%s)", id, address, role_text(role));
}

[[nodiscard]] static int print_members(const uint8_t *data, size_t n)
{
    struct raft_configuration c;
    int rv = configuration_decode(data, n, &c);
    printf(" members");
    for (unsigned i = 0; !rv && i < c.n; i++) {
        print_server(c.servers[i].id, c.servers[i].address, c.servers[i].role);
    }
    raft_configuration_close(&c);
    return rv;
}

/* ---- raft/wal-EPOCH ---- */

[[nodiscard]] static int print_wal(struct buf *b)
{
    struct wal_header header;
    if (!wal_header_get(b->data, b->len, &header)) {
        return damaged("the segment's header");
    }
    printf("segment of the write-ahead log epoch=%" PRIx64 " first_write=%" PRIu64 "\n",
           header.epoch, header.write_no);
    bool is_stamped = header.version != WAL_VERSION_UNSTAMPED;
    size_t block = wal_block_data(is_stamped);
    b->len = is_stamped ? wal_unstamp(b->data, b->len) : b->len;
    for (size_t at = block; at < b->len;) {
        struct wal_head head;
        const uint8_t *data;
        if (!wal_record_get(b->data + at, b->len - at, header.epoch, &head, &data)) {
            /* Here is no record. The next one can only be at the beginning of a block, because each
             * write to the log begins there. */
            at = (at / block + 1) * block;
            continue;
        }
        printf("at=%zu write=%" PRIu64 " index=%" PRIu64 " term=%" PRIu64 " length=%" PRIu32,
               wal_file_offset(at, is_stamped), head.write_no, head.index, head.term, head.len);
        int rv = 0;
        switch (head.type) {
        case WAL_TYPE_TRUNCATE:
            printf(" truncate: entries from this index on are forgotten");
            break;
        case WAL_TYPE_RESET: printf(" reset: the log restarts at this index"); break;
        case RAFT_CHANGE: rv = print_members(data, head.len); break;
        case RAFT_COMMAND: rv = print_entry(data, head.len); break;
        default: printf(" type=%u", head.type); break;
        }
        puts(rv ? " (cannot be read)" : "");
        at += WAL_RECORD_HEAD + head.len;
    }
    return 0;
}

/* ---- raft/snapshot ---- */

static int print_files(const struct filelist *files)
{
    struct filelist_walk walk;
    for (filelist_walk_begin(&walk, files, 0); filelist_walk_next(&walk);) {
        printf("file=%" PRIu64 "/%s size=%" PRIu64 " crc32c=%08" PRIx32 "\n", walk.file.era,
               walk.file.name, walk.file.size, walk.file.sum);
    }
    return 0;
}

[[nodiscard]] static int print_state(struct cur *c)
{
    struct state *s;
    int rv = state_decode(c, &s);
    if (rv) {
        return damaged("the manifest");
    }
    for (size_t i = 0; i < s->n_settings; i++) {
        printf("setting=%s value=\"%s\"\n", s->settings[i].name, s->settings[i].value);
    }
    for (size_t i = 0; i < s->records.n; i++) {
        print_record("", &s->records.all[i], "\n");
    }
    for (size_t i = 0; i < s->n_users; i++) {
        printf("account='%s'@'%s' roles=%" PRIu32 "\n", s->users[i].name, s->users[i].host,
               s->users[i].roles);
    }
    for (size_t i = 0; i < s->n_alarms; i++) {
        printf("alarm=%s id=%" PRIu64 " about=%s\n", alarm_kind_text(s->alarms[i].kind),
               s->alarms[i].id, s->alarms[i].source);
    }
    if (s->has_source) {
        printf("source=%s:%u user=%s running=%d\n", s->source.host, s->source.port, s->source.user,
               s->source.running);
    }
    print_files(s->files);
    printf("newest file: size=%" PRIu64 " boundary=%" PRIu64, state_file(s) ? s->file.size : 0,
           s->boundary);
    print_set("gtids", s->executed);
    puts("");
    state_free(s);
    return 0;
}

[[nodiscard]] static int print_snapshot(struct env *env, const char *path)
{
    char dir[PATH_BYTES];
    struct snapshot s = {};
    struct errmsg em;
    parent_directory(path, dir, sizeof dir);
    if (snapshot_read(env, dir,
                      strstr(path, SNAPSHOT_COPY_FILE) ? SNAPSHOT_COPY_FILE : SNAPSHOT_FILE, &s,
                      &em)) {
        return damaged(em.text);
    }
    printf("snapshot index=%" PRIu64 " term=%" PRIu64 " members_since=%" PRIu64 " members", s.index,
           s.term, s.configuration_index);
    for (size_t i = 0; i < s.members.n; i++) {
        const struct raft_server *server = &s.members.servers[i];
        print_server(server->id, server->address, server->role);
    }
    puts("");
    struct cur c = cur_of(s.data.data, s.data.len);
    int rv = print_state(&c);
    snapshot_free(&s);
    return rv;
}

/* ---- binlog/checkpoint, binlog/files.LIST, index/ERA/NAME.idx ---- */

[[nodiscard]] static int print_checkpoint(const struct buf *b)
{
    struct checkpoint cp;
    struct errmsg em;
    if (checkpoint_decode(&cp, b->data, b->len, &em)) {
        return damaged(em.text);
    }
    printf("checkpoint index=%" PRIu64 " newest_file_size=%" PRIu64 " boundary=%" PRIu64
           " files=%" PRIu64 " list=files.%" PRIu64 " list_bytes=%" PRIu64 "\n",
           cp.index, cp.size, cp.boundary, cp.n, cp.list, cp.list_bytes);
    return 0;
}

[[nodiscard]] static int print_list(const struct buf *b)
{
    struct filelist *files;
    struct errmsg em;
    if (filelist_load(b->data, b->len, true, &files, &em)) {
        return damaged(em.text);
    }
    print_files(files);
    size_t read = filelist_size(files);
    filelist_unref(files);
    return read < b->len ? damaged("the end of the list") : 0;
}

[[nodiscard]] static int print_index(const struct buf *b)
{
    /* index_walk_begin needs the era and the name of the binlog file. They are in the head of the
     * index: see storage/index.h. */
    struct cur c = cur_of(b->data, b->len);
    struct index_walk walk;
    struct index_record r;
    struct errmsg em;
    char name[256];
    cur_skip(&c, 6);
    size_t n = cur_u16(&c);
    uint64_t era = cur_u64(&c);
    cur_skip(&c, 8);
    const uint8_t *text = cur_bytes(&c, n);
    snprintf(name, sizeof name, "%.*s", text ? (int)n : 0, text ? (const char *)text : "");
    int rv = index_walk_begin(&walk, b->data, b->len, era, name, &em);
    if (!rv) {
        printf("index of file=%" PRIu64 "/%s step=%" PRIu32 " block=%" PRIu32 "\n", era, name,
               walk.step, walk.block);
    }
    while (!rv && (rv = index_walk_next(&walk, &r, &em)) == 1) {
        LOCAL_GTIDS(set) = r.flavour == FLAVOUR_NONE ? nullptr : gtid_set_new(r.flavour);
        switch (r.kind) {
        case INDEX_ENTRY:
            printf("place=%" PRIu64 " tail=%08" PRIx32, walk.place, r.tail);
            if (!r.concerns_all) {
                printf(" tables=%zu", cur_left(&r.tables) / sizeof(uint32_t));
            }
            break;
        case INDEX_GROUP_SUM: printf("group"); break;
        case INDEX_HASH: printf("hash of block %" PRIu64, walk.hashes); break;
        default: printf("seal size=%" PRIu64, r.size); break;
        }
        if (set && (r.kind == INDEX_ENTRY || r.kind == INDEX_GROUP_SUM) &&
            !index_record_set(&r, set, &em)) {
            print_set("gtids", set);
        }
        puts(r.vague ? " gtids_unknown" : "");
        rv = 0;
    }
    return rv ? damaged(em.text) : 0;
}

/* ---- which kind ---- */

static bool begins_with(const struct buf *b, const char *magic, size_t n)
{
    return b->len >= n && memcmp(b->data, magic, n) == 0;
}

[[nodiscard]] static int print_by_kind(struct env *env, const char *path, struct buf *b)
{
    const char *name = strrchr(path, '/') ? strrchr(path, '/') + 1 : path;
    if (begins_with(b, "HDLSWAL1", 8)) {
        return print_wal(b);
    }
    if (begins_with(b, "HFCP", 4)) {
        return print_checkpoint(b);
    }
    if (begins_with(b, INDEX_MAGIC, 4)) {
        return print_index(b);
    }
    if (!strcmp(name, SNAPSHOT_FILE) || !strcmp(name, SNAPSHOT_COPY_FILE)) {
        return print_snapshot(env, path);
    }
    if (strncmp(name, "files.", 6) == 0) {
        return print_list(b);
    }
    fprintf(
        stderr,
        "holdfastd: %s: unknown kind of file; expected raft/wal-*, raft/snapshot, binlog/checkpoint, binlog/files.* and index/*/*.idx%s\n",
        path,
        begins_with(b, "\376bin", 4) ? ". This is a binlog file: use mysqlbinlog or mariadb-binlog"
                                     : "");
    return EXIT_UNKNOWN;
}

int inspect_file(const char *path)
{
    struct env *env = env_uv_main(ENV_WARN);
    struct errmsg em;
    if (!env) {
        fprintf(stderr, "holdfastd: cannot start\n");
        return EXIT_DAMAGED;
    }
    LOCAL_BUF(b, SNAPSHOT_MAX);
    int rv = env_read_file(env, path, &b, &em);
    if (rv) {
        fprintf(stderr, "holdfastd: %s\n", em.text);
        rv = EXIT_UNKNOWN;
    } else {
        rv = print_by_kind(env, path, &b);
    }
    env_uv_free(env);
    return rv;
}
