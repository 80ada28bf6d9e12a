/* mysql.c: the barrier as a plugin of MySQL 8.0 and later.
 *
 * The plugin observes the same hook as semi-sync: after_sync, which runs when a group is in the
 * binlog, and before the storage engine commits it. It cannot be uninstalled.
 *
 * The interfaces of plugins and observers have kept their layout since MySQL 8.0. They are declared
 * here, so that one library fits all servers, and the build needs none of their headers. */
#include "tools/barrier/barrier.h"

struct binlog_observer {
    uint32_t size;
    int (*after_flush)(void *unused, const char *file, uint64_t offset);
    int (*after_sync)(void *unused, const char *file, uint64_t offset);
};

struct server_observer {
    uint32_t size;
    int (*before_connections)(void *unused);
    void *about_recovery[3];
    int (*before_shutdown)(void *unused);
    void *later_hooks[8];
};

struct plugin {
    int type;
    const int *interface_version;
    const char *name, *author, *description;
    int license;
    int (*start)(void *handle);
    int (*check_uninstall)(void *handle);
    int (*stop)(void *handle);
    unsigned version;
    void *status_variables, *system_variables, *reserved;
    unsigned long flags;
};

int register_binlog_storage_observer(struct binlog_observer *observer, void *handle);
int unregister_binlog_storage_observer(struct binlog_observer *observer, void *handle);
int register_server_state_observer(struct server_observer *observer, void *handle);
int unregister_server_state_observer(struct server_observer *observer, void *handle);

static void *plugin_handle;
static _Atomic bool is_shutting_down;

/* ---- commits ---- */

/* The server calls this for one group after the other, before any replica can read the group. So a
 * position that is not new shows that RESET BINARY LOGS has begun another history. */
static int note_flushed_group(void *, const char *file, uint64_t offset)
{
    struct page *page = barrier_page;
    if (!page || !file || !offset) {
        return 0;
    }
    uint64_t end = page_position(file, offset);
    if (page_reaches(page->written, end) || page_reaches(page->held, end)) {
        page->is_reset |= barrier_is_armed();
        page->held = 0;
    }
    page->written = end;
    return 0;
}

static int hold_synced_group(void *, const char *file, uint64_t offset)
{
    if (file && offset) { /* otherwise all transactions of the group have failed */
        barrier_pass(page_position(file, offset));
    }
    return 0;
}

static struct binlog_observer commits = {sizeof commits, note_flushed_group, hold_synced_group};

/* ---- the server's start and end ---- */

/* Observers run in the order of their registration. If semi-sync comes first, its counters and the
 * process list show waiting commits as usual. No client is connected yet. */
static int move_behind_semi_sync(void *)
{
    if (unregister_binlog_storage_observer(&commits, plugin_handle) ||
        register_binlog_storage_observer(&commits, plugin_handle)) {
        barrier_end_server("ending the server, because its commits can no longer be observed");
    }
    return 0;
}

static int note_shutdown(void *)
{
    is_shutting_down = true;
    return 0;
}

bool server_is_shutting_down(void)
{
    return is_shutting_down;
}

static struct server_observer server = {.size = sizeof server,
                                        .before_connections = move_behind_semi_sync,
                                        .before_shutdown = note_shutdown};

static int plugin_stop(void *handle)
{
    unregister_server_state_observer(&server, handle);
    unregister_binlog_storage_observer(&commits, handle);
    return 0;
}

static int plugin_start(void *handle)
{
    plugin_handle = handle;
    if (register_binlog_storage_observer(&commits, handle) ||
        register_server_state_observer(&server, handle)) {
        plugin_stop(handle);
        return 1;
    }
    barrier_open();
    return 0;
}

/* ---- what the server looks up in a plugin's library ---- */

constexpr int REPLICATION_PLUGIN = 6;
constexpr int LICENSE_BSD = 2;
constexpr int CANNOT_BE_UNINSTALLED = 2;

static const int REPLICATION_INTERFACE = 0x0400;

EXPORTED int _mysql_plugin_interface_version_ = 0x010B;
EXPORTED int _mysql_sizeof_struct_st_plugin_ = sizeof(struct plugin);
EXPORTED struct plugin _mysql_plugin_declarations_[2] = {
    {.type = REPLICATION_PLUGIN,
     .interface_version = &REPLICATION_INTERFACE,
     .name = "holdfast_barrier",
     .author = "The Holdfast developers",
     .description = "Holds each commit until the Holdfast cluster has it",
     .license = LICENSE_BSD,
     .start = plugin_start,
     .stop = plugin_stop,
     .version = 0x0100,
     .flags = CANNOT_BE_UNINSTALLED}};
