/* seed.c: initializes a data directory from a seed file (storage/seed.h).
 *
 * Happy path: the store gets a checkpoint at entry 0 that names the files. The replicated state
 * begins with the same files, no source, and an archive that is only read. From there on it is an
 * ordinary new cluster of one node.
 *
 * Failure mode: the directory has been used before. It is refused, because its log was not written
 * on top of this state. */
#include "node/offline/offline.h"

#include "protocol/base/mem.h"
#include "raft/state/state.h"
#include "storage/checkpoint.h"
#include "storage/dirs.h"
#include "storage/seed.h"

#include <stdio.h>
#include <unistd.h>

#define COPY_TEXT(to, from) snprintf(to, sizeof to, "%s", from)

[[nodiscard]] static int seed_make_state(const struct seed *seed, struct state *s,
                                         struct errmsg *em)
{
    size_t newest = filelist_count(seed->files) - 1;
    struct filelist_file file;
    struct record record = {.kind = RECORD_ARCHIVE};
    filelist_get(seed->files, newest, &file);
    filelist_unref(s->files);
    s->files = filelist_ref(seed->files);
    s->file = (struct state_file){.era = file.era, .size = seed->size};
    COPY_TEXT(s->file.name, file.name);
    s->boundary = seed->size;
    s->executed = gtid_set_copy(seed->after);
    s->n_eras = 1; /* nobody asks a temporary node for the sources of older eras */
    s->eras = MEM_NEW(struct state_era, .id = file.era, .origin.server_id = seed->server_id,
                      .origin.flavour = gtid_set_flavour(seed->after));
    COPY_TEXT(s->eras->origin.uuid, seed->server_uuid);
    COPY_TEXT(s->eras->origin.version, seed->server_version);
    COPY_TEXT(record.archive.url, seed->url);
    COPY_TEXT(record.archive.cluster, seed->cluster);
    records_set(&s->records, &record);
    return filelist_before(s->files, newest, &s->file.before, em);
}

[[nodiscard]] static int seed_make_store(struct env *env, const char *data_dir,
                                         const struct seed *seed, uint64_t era, struct errmsg *em)
{
    LOCAL_STR(binlog_dir) = mem_printf("%s/binlog", data_dir);
    LOCAL_STR(index_dir) = mem_printf("%s/index", data_dir);
    struct checkpoint cp = {.boundary = seed->size, .size = seed->size};
    checkpoint_name_files(&cp, CHECKPOINT_FIRST_LIST, seed->files);
    int rv = env_make_dir(env, data_dir, "index", em);
    rv = rv ? rv : dirs_make_era(env, index_dir, era, em);
    rv = rv ? rv : checkpoint_put_list(env, binlog_dir, cp.list, seed->files, em);
    return rv ? rv : checkpoint_save(env, binlog_dir, &cp, em);
}

int seed_data_dir(struct env *env, struct config *config, struct errmsg *em)
{
    LOCAL_STR(path) = mem_printf("%s/seed", config->data_dir);
    LOCAL_STR(identity) = mem_printf("%s/node", config->data_dir);
    LOCAL_BUF(bytes, SEED_MAX);
    __attribute__((cleanup(seed_free))) struct seed seed = {.files = nullptr};
    if (!access(identity, F_OK) || config->n_initial != 1) {
        return err_set(em, E_INVALID,
                       "--seed needs a new data directory, and a cluster of one node");
    }
    int rv = env_read_file(env, path, &bytes, em);
    struct cur c = cur_of(bytes.data, bytes.len);
    rv = rv ? rv : seed_decode(&seed, &c, em);
    if (rv) {
        return rv;
    }
    config->first_state = state_new();
    rv = seed_make_state(&seed, config->first_state, em);
    return rv ? rv
              : seed_make_store(env, config->data_dir, &seed, config->first_state->file.era, em);
}
