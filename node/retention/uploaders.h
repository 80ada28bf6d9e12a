/* uploaders.h: the leader's choice of the member that uploads to the archive.
 *
 * Each member's `archive push` reports to the leader every second, and learns which member is the
 * uploader. The choice is kept only in the leader's memory, so an idle archive writes nothing to
 * the Raft log. Having a single uploader is only an optimization: concurrent uploads by two members
 * are harmless.
 *
 * struct uploaders is part of struct retention. Everything runs on the loop. */
#ifndef HOLDFAST_NODE_RETENTION_UPLOADERS_H
#define HOLDFAST_NODE_RETENTION_UPLOADERS_H

#include "protocol/admin/archiving.h"
#include "raft/cluster.h"

struct control;

/* A time of 0 means never. */
struct uploader {
    uint64_t id; /* of the member; 0: the slot is free */
    struct instant reported_at;
    uint64_t epoch; /* of the archive, in its last report */
    enum uploader_state state;
    /* its last failure */
    struct instant failed_at;
    bool differs;
    char error[400];
    /* the last step of a trial that it has done; see tools/backup/archive/trial.c */
    struct trial_result {
        uint64_t id, step;
        char error[400], key_id[64];
        uint64_t era; /* the oldest file that the place lacks */
        char file[FILE_NAME_SIZE];
    } trial;
};

/* Zero at first. It is emptied when the leader or the archive changes. */
struct uploaders {
    uint64_t term, epoch;
    struct instant began_at, progress_at;
    uint64_t chosen; /* id of the member; 0: none */
    struct uploader all[CLUSTER_MEMBERS_MAX];
};

/* NULL: nothing is known in this term of this archive. */
const struct uploaders *uploaders_known(const struct control *control);
/* Like uploaders_known, but begins anew instead of returning NULL. */
struct uploaders *uploaders_current(struct control *control);
/* Never NULL: a member that has not reported is all zeros. */
const struct uploader *uploaders_find(const struct control *control, uint64_t id);
enum uploader_state uploaders_state(const struct control *control, uint64_t id);
struct uploader *uploaders_slot(struct control *control, uint64_t id);

/* Takes a member's report. Returns the id of the member that is to upload; 0: none can. */
uint64_t uploaders_report(struct control *control, uint64_t id, enum uploader_state state,
                          const char *error);
void uploaders_progressed(struct control *control);

/* Does the archive lack committed bytes? Unlike uploaders_lag, it does not read the list of files.
 */
bool uploaders_have_work(const struct control *control);
struct archive_lag {
    uint64_t bytes, seconds; /* what the archive lacks, and the age of the oldest part of it */
};
struct archive_lag uploaders_lag(const struct control *control);

#endif
