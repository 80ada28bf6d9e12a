/* daemon.c: one node: its identity, the cluster, the link to the source and the serving part, and
 * the connections between them.
 *
 * Raft reports here which entries were applied and whether this node leads, and this file tells the
 * other parts. The link to the source is told whether this node leads, and when its settings
 * change. The workers get a new view (node/sql/view.h) when something in it has changed, such as
 * the accounts. New views and new settings are passed on from a message on the loop, not inside
 * Raft's state machine. So many log entries that are applied in a row cause only one new view.
 *
 * A node shuts down in this order: link to the source, clients, cluster. */
#include "node/daemon.h"

#include "build.h"
#include "node/accounts/accounts.h"
#include "node/accounts/tokens.h"
#include "node/admin/control.h"
#include "node/admin/forward.h"
#include "node/retention/disk_budget.h"
#include "node/retention/retention.h"
#include "node/identity/certificate.h"
#include "node/identity/data_dir.h"
#include "node/failover/failover.h"
#include "node/identity/member_tls.h"
#include "node/monitor/lag.h"
#include "node/monitor/monitor.h"
#include "node/source/source_variables.h"
#include "node/serve/serve.h"
#include "node/services.h"
#include "node/source/login_policy.h"
#include "node/source/source.h"
#include "node/sql/view.h"
#include "protocol/dialect/dialect.h"
#include "raft/state/servers.h"
#include "raft/state/settings.h"

#include "protocol/base/check.h"
#include "protocol/base/mem.h"
#include "protocol/wire/tls.h"

#include <stdio.h>
#include <string.h>

/* the time that a leader waits at most for its successor before it stops */
constexpr struct duration TRANSFER_TIME = SECONDS(1);
/* the time between two checks whether another node leads */
constexpr struct duration TRANSFER_LOOK_TIME = MILLISECONDS(5);
/* the time after the start until clients from the network are admitted, unless this node leads
 * earlier */
constexpr struct duration ADMIT_AFTER = SECONDS(2);

struct daemon {
    struct env *loop;
    const struct config *config;
    struct identity identity;
    char serves_at[MEMBER_ADDRESS_SIZE];
    struct certificate certificate;
    struct member_keys members;
    struct pem_request *reloading;
    struct cluster *cluster;
    struct source *source;
    struct monitor *monitor;
    /* The serving part. It accepts connections from the start, and they wait until the other parts
     * of the node exist. Then `serve` points to the same object. */
    struct serve *listener;
    struct serve *serve;
    struct control control;
    struct env_timer renewal_timer;
    struct env_msg refusal_msg;
    void (*refused)(void *arg);
    void *refused_arg;
    struct env_msg refresh_msg;
    struct env_timer transfer;
    struct instant transfer_until;
    /* fires ADMIT_AFTER after the start, and admits clients from the network */
    struct env_timer admit_timer;
    bool view_stale, settings_changed, credential_changed;
    bool leading;
    bool source_is_unrecovered; /* as the link was last told */
    bool gtids_off;             /* the value of view.gtids_off that the workers were last sent */
    bool stopping;
    void (*stopped)(void *arg);
    void *stopped_arg;
};

/* ---- views ---- */

static void put_server_version(const struct state *state, char *text, size_t size)
{
    const struct state_era *era = state_era(state);
    if (!era || !era->origin.version[0]) {
        snprintf(text, size, "8.4.0-holdfast");
        return;
    }
    struct dialect dialect = dialect_parse(era->origin.flavour, era->origin.version);
    snprintf(text, size, "%s%s-holdfast", dialect.greeting_prefix, era->origin.version);
}

/* A server that has lost writes replays them with its gate's account (tools/ha/gate/recovery.c). */
static void let_unrecovered_servers_read(const struct state *state, struct view *view)
{
    const struct record_server *s;
    for (size_t at = 0; (s = servers_next(state, &at));) {
        bool is_unrecovered = servers_durability(state, s->server_id).state == SYNC_UNRECOVERED;
        for (size_t i = 0; is_unrecovered && i < view->n_users; i++) {
            char gate[32];
            snprintf(gate, sizeof gate, GATE_USER_FORMAT, s->server_id);
            view->users[i].roles |= strcmp(view->users[i].name, gate) ? 0 : ROLE_REPLICA;
        }
    }
}

static struct view *new_view(const struct daemon *d)
{
    const struct state *state = cluster_state(d->cluster);
    const struct state_era *era = state_era(state);
    struct view *view =
        MEM_NEW(struct view, .refs = 1, .node_id = d->identity.node_id,
                .flavour = era ? era->origin.flavour : FLAVOUR_NONE,
                .server_id = d->identity.server_id, .gtids_off = state_has_no_gtids(state),
                .users = mem_dup(state->users, state->n_users * sizeof *state->users),
                .n_users = state->n_users, .records = records_copy(&state->records),
                .tls = tls_ctx_ref(d->certificate.tls), .rsa = auth_rsa_ref(d->certificate.rsa));
    const char *lower_case = source_variable(&state->records,
                                             SOURCE_VARIABLE_lower_case_table_names);
    view->names_ignore_case = lower_case && strcmp(lower_case, "0") != 0;
    put_server_version(state, view->version, sizeof view->version);
    snprintf(view->server_uuid, sizeof view->server_uuid, "%s", d->identity.server_uuid);
    LOCAL_BUF(cuts, ENTRY_MAX);
    source_changes_put_cuts(state, &cuts);
    view->cuts = cuts.len ? mem_str(buf_cstr(&cuts)) : nullptr;
    let_unrecovered_servers_read(state, view);
    view->seal_key = *cluster_seal_key(d->cluster);
    return view;
}

static void apply_changes(struct env_msg *msg)
{
    struct daemon *d = CONTAINER_OF(msg, struct daemon, refresh_msg);
    msg->run = nullptr;
    if (d->stopping) {
        return;
    }
    if (d->view_stale) {
        const struct state *state = cluster_state(d->cluster);
        struct serve_limits limits = {
            .connections = setting_number(state, SETTING_ID_max_connections),
            .queue_each = setting_number(state, SETTING_ID_replica_queue),
            .queue_all = setting_number(state, SETTING_ID_replica_queue_all)};
        struct view *view = new_view(d);
        d->view_stale = false;
        d->gtids_off = view->gtids_off;
        serve_publish(d->serve, view);
        serve_set_limits(d->serve, &limits);
        view_unref(view);
        if (d->leading) {
            /* A leader has applied all committed entries, so clients see the newest state. */
            serve_admit(d->serve);
        } else if (state->index) {
            /* The admission timer admits clients when it next fires, so let them wait for it. */
            serve_stop_turning_away(d->serve);
        }
    }
    bool source_is_unrecovered = servers_source_is_unrecovered(cluster_state(d->cluster));
    if (d->credential_changed) {
        d->credential_changed = false;
        source_credential_changed(d->source);
        monitor_credential_changed(d->monitor);
    }
    if (d->settings_changed || source_is_unrecovered != d->source_is_unrecovered) {
        d->source_is_unrecovered = source_is_unrecovered;
        d->settings_changed = false;
        /* A change of `acknowledge` must not make the monitor forget what it has measured. */
        bool is_same_link = source_has_current_settings(d->source);
        source_settings_changed(d->source);
        if (!is_same_link) {
            monitor_settings_changed(d->monitor);
        }
    }
    failover_settings_changed(d->control.failover);
    if (d->leading) {
        passwords_keep_up(&d->control);
    }
}

/* Admits clients from the network ADMIT_AFTER after the start. If the cluster has a leader, this
 * node has normally received the newest state from it by now. Without a leader nothing newer can
 * arrive, so this node serves what it has.
 *
 * A node that has no state yet knows no account. Its "Access denied" would stop a replica for good,
 * while a closed connection lets the replica try the next node. */
static void admission_timer_fired(struct env_timer *timer)
{
    struct daemon *d = CONTAINER_OF(timer, struct daemon, admit_timer);
    if (!d->serve || d->stopping) {
        return;
    }
    if (cluster_state(d->cluster)->index) {
        serve_admit(d->serve);
    } else {
        serve_turn_away(d->serve);
        env_timer_start(timer, ADMIT_AFTER);
    }
}

static void apply_changes_later(struct daemon *d)
{
    /* refresh_msg is part of the daemon, so a stop could free it before the loop has run it. */
    CHECK(!d->stopping);
    env_post_once(d->loop, &d->refresh_msg, apply_changes);
}

static void renew_view_later(struct daemon *d)
{
    d->view_stale = true;
    apply_changes_later(d);
}

/* ---- reports from raft ---- */

static void cluster_is_leading(void *owner, bool leading)
{
    struct daemon *d = owner;
    if (d->stopping || !d->source) {
        return;
    }
    d->leading = leading;
    renew_view_later(d);
    source_leading(d->source, leading);
    monitor_leading(d->monitor, leading);
    failover_leading(d->control.failover);
    retention_leading(d->control.retention, leading);
}

/* Operators need to know when a source change began and why, and when writes resumed or it was
 * given up. The steps in between are logged only at debug level. */
static void log_source_change(const struct daemon *d)
{
    const struct source_change *h = source_change_newest(cluster_state(d->cluster));
    bool matters = h->step == SOURCE_CHANGE_BEGUN || h->step == SOURCE_CHANGE_WRITABLE ||
                   h->step >= SOURCE_CHANGE_UNDOING;
    char more[sizeof h->cause + 16] = "";
    struct duration duration;
    if (h->step == SOURCE_CHANGE_BEGUN && h->cause[0]) {
        snprintf(more, sizeof more, ": %s", h->cause);
    } else if (source_change_downtime(h, &duration)) {
        snprintf(more, sizeof more, " writes_down_ms=%llu",
                 (unsigned long long)duration_ms(duration));
    }
    env_log(d->loop, matters ? ENV_INFO : ENV_DEBUG,
            "source: change=%llu kind=%s step=%s old=%s:%u new=%s:%u%s",
            (unsigned long long)h->number, SOURCE_CHANGE_KIND_NAMES[h->kind],
            SOURCE_CHANGE_STEP_NAMES[h->step], h->from_host, h->from_port, h->to_host, h->to_port,
            more);
}

static void cluster_applied(void *owner, const struct state_effect *effect)
{
    struct daemon *d = owner;
    if (d->stopping || !d->serve) {
        return;
    }
    forward_applied(d->control.forward);
    sql_wait_applied(&d->control);
    d->credential_changed |= effect->new_credential &&
                             login_policy_is_source(cluster_state(d->cluster),
                                                    effect->new_credential->address);
    if (effect->new_file) {
        monitor_file_began(d->monitor);
    }
    switch (effect->head.kind) {
    case ENTRY_USER:
    case ENTRY_RECORD:
    case ENTRY_SERVER:
    case ENTRY_IMPORTED:
    case ENTRY_FILE:
    /* the source's flavour and version are unknown again, as before the first source */
    case ENTRY_RESET: renew_view_later(d); break;
    case ENTRY_SOURCE:
        d->settings_changed = true;
        apply_changes_later(d);
        break;
    case ENTRY_EVENTS:
        if (state_has_no_gtids(cluster_state(d->cluster)) != d->gtids_off) {
            renew_view_later(d);
        }
        break;
    case ENTRY_SETTING:
        retention_settings_changed(d->control.retention);
        renew_view_later(d); /* this also applies the limits for clients */
        break;
    case ENTRY_SOURCE_CHANGE:
        if (effect->stepped) {
            log_source_change(d);
        }
        d->settings_changed = d->settings_changed || effect->redirected;
        renew_view_later(d);
        break;
    case ENTRY_MEMBER: apply_changes_later(d); break;
    case ENTRY_SCHEDULE:
    case ENTRY_AUDIT:
    case ENTRY_NOOP:
    case ENTRY_ALARM:
    case ENTRY_PURGE: break;
    }
}

static void cluster_was_restored(void *owner)
{
    struct daemon *d = owner;
    if (d->stopping || !d->serve) {
        return;
    }
    forward_applied(d->control.forward);
    sql_wait_applied(&d->control);
    d->view_stale = d->settings_changed = true;
    retention_settings_changed(d->control.retention);
    apply_changes_later(d);
}

static void cluster_asked(void *owner, uint64_t from, uint64_t ticket, struct cur *body)
{
    struct daemon *d = owner;
    if (d->stopping || !d->serve) {
        return;
    }
    struct view *view = new_view(d);
    services_asked(&d->control, view, from, ticket, body);
    view_unref(view);
}

[[nodiscard]] static bool cluster_token_key(void *owner, const char *id, uint8_t key[TLS_PSK_BYTES])
{
    const struct daemon *d = owner;
    return !d->stopping && d->serve && tokens_find_key(&d->control, id, key);
}

static void cluster_redeem(void *owner, uint64_t ticket, const char *id, const char *from,
                           const struct token_request *request)
{
    struct daemon *d = owner;
    if (d->stopping) {
        return;
    }
    struct view *view = new_view(d);
    redeem_begin(&d->control, view, ticket, id, from, request);
    view_unref(view);
}

static void run_refused(struct env_msg *msg)
{
    struct daemon *d = CONTAINER_OF(msg, struct daemon, refusal_msg);
    d->refused(d->refused_arg);
}

static void cluster_refused(void *owner, const char *text)
{
    struct daemon *d = owner;
    if (!d->refused) {
        env_fatal(d->loop, "%s", text);
    }
    if (!d->refusal_msg.run) { /* otherwise an earlier refusal is being reported already */
        env_log(d->loop, ENV_ERROR, "%s", text);
        env_post_run(d->loop, &d->refusal_msg, run_refused);
    }
}

void daemon_on_refusal(struct daemon *d, void (*refused)(void *arg), void *arg)
{
    d->refused = refused;
    d->refused_arg = arg;
}

static bool cluster_may_fetch(void *owner, uint64_t done, uint64_t missing, uint64_t next)
{
    const struct daemon *d = owner;
    return !d->stopping && d->serve &&
           disk_allows_fetch(disk_use(&d->control),
                             disk_binlog_bytes(cluster_state(d->control.cluster)) + done, missing,
                             next);
}

static void cluster_need(void *owner, struct cluster_need *need)
{
    const struct daemon *d = owner;
    if (!d->stopping && d->serve) {
        purge_own_need(&d->control, need);
    }
}

static enum cluster_reach cluster_reaches(void *owner)
{
    const struct daemon *d = owner;
    if (!d->control.failover || d->stopping) {
        return CLUSTER_REACH_UNKNOWN;
    }
    return failover_is_silent(d->control.failover) ? CLUSTER_REACH_SILENT
                                                   : source_reachable(d->source);
}

static uint32_t cluster_has_released(void *owner)
{
    const struct daemon *d = owner;
    return d->control.failover && !d->stopping ? failover_released(d->control.failover) : 0;
}

static void cluster_has_contact(void *owner, struct cluster_contact *contact)
{
    const struct daemon *d = owner;
    if (d->source && !d->stopping) {
        source_get_contact(d->source, contact);
    }
}

static void cluster_has_watch(void *owner, struct cluster_watch *watch)
{
    const struct daemon *d = owner;
    if (d->control.failover && !d->stopping) {
        failover_get_watch(d->control.failover, watch);
    }
}

static void cluster_has_progressed(void *owner)
{
    const struct daemon *d = owner;
    if (d->source && !d->stopping) {
        source_resume(d->source);
    }
}

static const struct cluster_handler cluster_handler = {.progressed = cluster_has_progressed,
                                                       .leading = cluster_is_leading,
                                                       .applied = cluster_applied,
                                                       .restored = cluster_was_restored,
                                                       .refused = cluster_refused,
                                                       .asked = cluster_asked,
                                                       .token_key = cluster_token_key,
                                                       .redeem = cluster_redeem,
                                                       .need = cluster_need,
                                                       .may_fetch = cluster_may_fetch,
                                                       .reach = cluster_reaches,
                                                       .released = cluster_has_released,
                                                       .contact = cluster_has_contact,
                                                       .watch = cluster_has_watch};

/* ---- certificates and the secret ---- */

static void describe_keys(struct daemon *d)
{
    const struct secret_file *file = &d->members.file;
    d->control.tls = d->certificate.tls;
    d->control.next_certificate = d->certificate.next;
    d->control.certificate_expires = tls_ctx_expires(d->certificate.tls);
    d->control.member_certificate_expires = tls_ctx_expires(d->members.tls.server);
    d->control.secret = (struct span){d->members.text.data, d->members.text.len};
    d->control.next_secret = file->other_is_previous ? (struct span){nullptr, 0} : file->other;
}

/* The caller gets the old keys in exchange, and frees them. */
static void use_keys(struct control *control, struct node_keys *keys)
{
    struct daemon *d = CONTAINER_OF(control, struct daemon, control);
    if (keys->members.is_read) {
        struct member_keys old = d->members;
        d->members = keys->members;
        keys->members = old;
        explicit_bzero(&old, sizeof old);
        cluster_use_keys(d->cluster, &d->members.tls, &d->members.seal_key, keys->reconnects);
    }
    if (keys->certificate.tls) {
        struct certificate old = d->certificate;
        d->certificate = keys->certificate;
        keys->certificate = old;
    }
    describe_keys(d);
    renew_view_later(d);
}

static void certificate_was_read(void *arg, int code, const char *why,
                                 const struct tls_files *files)
{
    struct daemon *d = arg;
    struct errmsg em;
    struct tls_ctx *tls = code ? nullptr : tls_server_ctx(files, &em);
    d->reloading = nullptr;
    if (!tls) {
        env_log(d->loop, ENV_ERROR, "tls: the certificate for clients was not changed: %s",
                code ? why : em.text);
        return;
    }
    tls_ctx_free(d->certificate.tls);
    d->certificate.tls = tls;
    d->control.certificate_loads++;
    describe_keys(d);
    env_log(d->loop, ENV_INFO, "tls: reloaded the certificate for clients; new connections use it");
    renew_view_later(d);
}

void daemon_reload(struct daemon *d)
{
    if (d->stopping || d->reloading || !d->certificate.tls) {
        return;
    }
    d->reloading = certificate_read(d->loop, d->config, certificate_was_read, d);
    if (!d->reloading) {
        env_log(d->loop, ENV_ERROR,
                "tls: cannot start a thread to read the certificate for clients");
    }
}

/* ---- start and stop ---- */

static bool is_any_address(const char *host)
{
    return !strcmp(host, "0.0.0.0") || !strcmp(host, "::");
}

/* The address of this node, as the source shows it in SHOW REPLICAS: [mysql] advertise, or else the
 * listening address. If the node listens on all addresses, the host is taken from [raft] advertise
 * or listen. */
static struct env_addr address_for_replicas(const struct config *config)
{
    struct env_addr addr = config->mysql_advertise.port ? config->mysql_advertise
                                                        : config->mysql_listen,
                    member;
    const char *raft = config->raft_advertise;
    if (!config->has_mysql_listen || !is_any_address(addr.host)) {
        return addr;
    }
    if (*raft && !env_addr_parse(raft, 1, &member, nullptr)) {
        snprintf(addr.host, sizeof addr.host, "%s", member.host);
    } else {
        snprintf(addr.host, sizeof addr.host, "%s",
                 is_any_address(config->raft_listen.host) ? "" : config->raft_listen.host);
    }
    return addr;
}

[[nodiscard]] static int open_parts(struct daemon *d, struct errmsg *em)
{
    const struct config *config = d->config;
    struct env_addr own = address_for_replicas(config);
    if (own.host[0]) {
        env_addr_format(&own, d->serves_at, sizeof d->serves_at);
    }
    struct cluster_options options = {.loop = d->loop,
                                      .data_dir = config->data_dir,
                                      .id = config->id,
                                      .version = HOLDFAST_VERSION,
                                      .site = config->site,
                                      .listen = config->raft_listen,
                                      .advertise = config->raft_advertise,
                                      .serves_at = d->serves_at,
                                      .n_initial = config->n_initial,
                                      .snapshot_bytes = config->snapshot_bytes,
                                      .keep_bytes = config->keep_bytes,
                                      .first_state = config->first_state,
                                      .forgets = config->forgets};
    memcpy(options.initial, config->initial, sizeof options.initial);
    for (size_t i = 0; i < config->n_join; i++) {
        options.join[options.n_join++] = config->join[i];
    }
    uint32_t released = 0;
    int rv = env_mkdir(d->loop, config->data_dir, em);
    rv = rv == E_EXISTS ? 0 : rv;
    rv = rv ? rv : released_load(d->loop, config->data_dir, &released, em);
    rv = rv ? rv : identity_open(d->loop, config->data_dir, config->id, &d->identity, em);
    rv = rv ? rv : control_listen(d->loop, config, &d->listener, em);
    if (!rv && !config->tls_off) {
        rv = certificate_open(d->loop, config, &d->certificate, em);
    }
    options.incarnation = d->identity.incarnation;
    rv = rv ? rv : member_tls_open(d->loop, config, &d->members, em);
    options.tls = d->members.tls;
    options.seal_key = d->members.seal_key;
    if (!rv && !options.seal_key.id && !config->tls_off) {
        env_log(
            d->loop, ENV_WARN,
            "node: no [raft] secret_file is configured: the source's password and the accounts' password hashes are readable in %s/raft",
            config->data_dir);
    }
    rv = rv ? rv : cluster_open(&options, &cluster_handler, d, &d->cluster, em);
    explicit_bzero(&options.seal_key, sizeof options.seal_key);
    if (rv) {
        return rv;
    }
    d->source = source_new(d->loop, d->cluster);
    d->monitor = monitor_new(d->loop, d->cluster, d->source, &own);
    d->control = (struct control){
        .loop = d->loop,
        .config = config,
        .cluster = d->cluster,
        .source = d->source,
        .monitor = d->monitor,
        .address = own,
        .certificate_readers.max = RUN_TEXT_MAX,
        .use_keys = use_keys,
        .started_wall = env_wall(d->loop),
        .server_uuid = d->identity.server_uuid,
        .server_id = d->identity.server_id,
    };
    describe_keys(d);
    d->control.failover = failover_new(&d->control);
    failover_resume_release(d->control.failover, config->data_dir, released);
    d->control.lag = lag_new(d->loop, d->cluster);
    services_open(&d->control);
    struct view *view = new_view(d);
    serve_hold(d->listener);
    rv = services_serve(&d->control, cluster_store(d->cluster), view, &d->listener, em);
    view_unref(view);
    d->control.serve = d->serve = d->listener;
    if (!rv) {
        env_timer_open(d->loop, &d->admit_timer, admission_timer_fired);
        env_timer_start(&d->admit_timer, ADMIT_AFTER);
    }
    return rv;
}

int daemon_start(struct env *env, const struct config *config, struct daemon **out,
                 struct errmsg *em)
{
    struct daemon *d = *out = MEM_NEW(struct daemon, .loop = env, .config = config);
    int rv = open_parts(d, em);
    if (!rv) {
        env_log(env, ENV_INFO, "node: started id=%llu data_dir=%s", (unsigned long long)config->id,
                config->data_dir);
    }
    return rv;
}

static void renewal_timer_fired(struct env_timer *timer)
{
    struct daemon *d = CONTAINER_OF(timer, struct daemon, renewal_timer);
    env_timer_start(timer, SECONDS(1));
    services_renew(&d->control);
}

void daemon_begin_renewals(struct daemon *d)
{
    env_timer_open(d->loop, &d->renewal_timer, renewal_timer_fired);
    env_timer_start(&d->renewal_timer, SECONDS(1));
}

void daemon_status(struct daemon *d, char *text, size_t size)
{
    char reason[512];
    struct wall_time since;
    uint64_t leader = cluster_leader(d->cluster);
    if (leader && leader != cluster_id(d->cluster)) {
        snprintf(text, size, "node %llu leads, and this node follows it",
                 (unsigned long long)leader);
    } else if (monitor_verdict(d->monitor, reason, sizeof reason, &since)) {
        snprintf(text, size, "protected: yes");
    } else {
        snprintf(text, size, "protected: no (%s)", reason);
    }
}

struct duration daemon_writing(const struct daemon *d)
{
    return cluster_writing(d->cluster);
}

struct cluster *daemon_cluster(struct daemon *d)
{
    return d->cluster;
}

struct control *daemon_control(struct daemon *d)
{
    return &d->control;
}

struct failover *daemon_failover(struct daemon *d)
{
    return d->control.failover;
}

static void cluster_closed(void *arg)
{
    struct daemon *d = arg;
    void (*stopped)(void *arg) = d->stopped;
    void *stopped_arg = d->stopped_arg;
    monitor_free(d->monitor);
    mem_free(d->control.failover);
    source_free(d->source);
    services_free(&d->control);
    certificate_close(&d->certificate);
    member_keys_free(&d->members);
    buf_free(&d->control.certificate_readers);
    mem_free(d);
    stopped(stopped_arg);
}

static void serve_closed(void *arg)
{
    struct daemon *d = arg;
    d->serve = nullptr;
    cluster_close(d->cluster, cluster_closed, d);
}

static void stop_parts(struct daemon *d)
{
    d->stopping = true;
    env_timer_close(&d->admit_timer);
    env_timer_close(&d->transfer);
    env_timer_close(&d->renewal_timer);
    pem_end(d->reloading);
    failover_stop(d->control.failover);
    monitor_stop(d->monitor);
    services_stop(&d->control);
    source_stop(d->source);
    lag_free(d->control.lag);
    d->control.lag = nullptr;
    services_close(&d->control);
    serve_close(d->serve, serve_closed, d);
}

static void transfer_timer_fired(struct env_timer *timer)
{
    struct daemon *d = CONTAINER_OF(timer, struct daemon, transfer);
    if (d->leading && time_lt(env_now(d->loop), d->transfer_until)) {
        env_timer_start(timer, TRANSFER_LOOK_TIME);
    } else {
        stop_parts(d);
    }
}

/* A leader first hands the lead to another voter. Otherwise the other members would elect a new
 * leader only after an election timeout. */
void daemon_stop(struct daemon *d, void (*stopped)(void *arg), void *arg)
{
    d->stopped = stopped;
    d->stopped_arg = arg;
    cluster_leave(d->cluster);
    if (d->leading && cluster_voters(d->cluster) > 1 && !cluster_transfer(d->cluster, 0)) {
        env_timer_open(d->loop, &d->transfer, transfer_timer_fired);
        env_log(d->loop, ENV_INFO, "node: transferring leadership before stopping");
        d->transfer_until = env_after(d->loop, TRANSFER_TIME);
        env_timer_start(&d->transfer, TRANSFER_LOOK_TIME);
        return;
    }
    stop_parts(d);
}
