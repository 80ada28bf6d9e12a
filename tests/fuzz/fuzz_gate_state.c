/* fuzz_gate_state: the files that the gate reads in a data directory, and its list of nodes.
 *
 * Input: the files in NAMES (scratch_dir.h). Properties: no file changes the directory or the user.
 * What the gate writes is read back the same. The list of nodes never yields a local socket. */
#include "protocol/base/mem.h"
#include "tests/fuzz/fuzz.h"
#include "tests/fuzz/scratch_dir.h"
#include "tools/ha/gate/start.h"
#include "tools/server/host/node_list.h"

static const char *const NAMES[] = {GATE_LAST_FILE, GATE_MARKER_FILE,  GATE_NEWS_FILE,
                                    "nodes.pem",    "mysqld-auto.cnf", "own.sql",
                                    "binlog.index", "binlog.1",        nullptr};

static void check_node_list(const char *dir)
{
    LOCAL_STR(path) = server_config_path(dir, "nodes.pem", "");
    LOCAL_BUF(list, NODE_LIST_MAX);
    struct node node = {.tls.ca = path};
    (void)node_list_read(&node, &list);
    for (size_t n = node_list_addresses(buf_cstr(&list), node.addrs); n--;) {
        MUST(!node.addrs[n].is_path);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const char *dir = scratch_dir_fill(NAMES, data, size);
    struct run r = {};
    struct local_server s = {.user = {geteuid(), getegid()},

                             .dialect = dialect_of_data_directory(size % 3 == 2, size % 3 == 0)};
    snprintf(s.dir, sizeof s.dir, "%s", dir);
    check_node_list(dir);
    if (!local_server_read(&r, &s, true)) {
        return 0;
    }
    MUST(s.server_id && !strcmp(s.dir, dir) && s.user.uid == geteuid());
    (void)local_binlog_has_crashed(&s);
    (void)local_binlog_ends_with_own(&s);
    MUST(local_binlog_note_recovery(&r, &s));

    enum marker marker = local_marker_read(&s);
    MUST(local_marker_set(&r, &s, marker) && local_marker_read(&s) == marker);
    struct start_news news = local_news_read(&s);
    MUST(local_news_keep(&r, &s, &news));
    struct start start = {.mode = (enum start_mode)(size % START_MODES)};
    start.fenced = start.mode <= START_READABLE && size / START_MODES % 2;
    if (start_write(&r, &s, start)) {
        struct start_news kept = local_news_read(&s);
        MUST(local_server_is_remembered(&s));
        MUST(kept.untold && kept.crashed == news.crashed && kept.new_data == news.new_data);
    }
    return 0;
}
