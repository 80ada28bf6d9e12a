/* fuzz_server_config: a database server's option files, command line and persisted variables.
 *
 * Input: my.cnf, a file that it may include, mysqld-auto.cnf, and the command line with one word on
 * each line (scratch_dir.h). Properties: reading ends, however the files include each other.
 * Persisted variables, which the server's user writes, do not change the server's user. */
#include "protocol/base/mem.h"
#include "tests/fuzz/fuzz.h"
#include "tests/fuzz/scratch_dir.h"
#include "tools/common/client/input.h"
#include "tools/common/mysqld/server_config.h"

constexpr int WORDS_MAX = 32;
constexpr int TEXT_MAX = 16 << 20;

static char *read_piece(const char *dir, const char *name)
{
    LOCAL_STR(path) = server_config_path(dir, name, "");
    LOCAL_BUF(text, TEXT_MAX);
    MUST(!input_read_path(path, &text));
    return mem_str(buf_cstr(&text));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const char *const names[] = {"my.cnf", "a.cnf", "persisted", "command", nullptr};
    const char *dir = scratch_dir_fill(names, data, size);
    LOCAL_STR(path) = server_config_path(dir, "my.cnf", "");
    LOCAL_STR(persisted) = read_piece(dir, "persisted");
    LOCAL_STR(command) = read_piece(dir, "command");
    struct run r = {};
    struct server_config config = {.skips_unreadable = size % 2};
    MUST(server_config_read(&r, path, &config) || r.failure.text[0]);

    char *words[WORDS_MAX + 1] = {}, *rest = command;
    for (size_t i = 0; i < WORDS_MAX; i++) {
        words[i] = strsep(&rest, "\n");
    }
    server_config_take_words(&config, words);
    LOCAL_STR(user) = mem_str(config.user);
    server_config_take_persisted(&config, persisted);
    MUST(!strcmp(user, config.user));

    LOCAL_STR(index) = server_config_binlog_index(&config, dir);
    MUST(!index || index[0] == '/');
    return 0;
}
