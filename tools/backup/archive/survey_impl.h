/* survey_impl.h: the steps of a survey, for verify.c and fetch.c. */
#ifndef HOLDFAST_TOOLS_BACKUP_ARCHIVE_SURVEY_IMPL_H
#define HOLDFAST_TOOLS_BACKUP_ARCHIVE_SURVEY_IMPL_H

#include "tools/backup/archive/archive_impl.h"
#include "tools/backup/archive/survey.h"

/* Work that is done for each file, on several threads. An error ends it for all files. */
struct survey_work {
    const char *verb; /* for the progress: "verified" */
    unsigned threads;
    int (*run)(const void *arg, struct archive *a, struct surveyed_file *file, struct errmsg *em);
    const void *arg;
};

/* Lists the files, does `examine` for each of them, and finds the gaps. */
[[nodiscard]] int survey_run(struct survey *s, const struct survey_work *examine,
                             struct errmsg *em);
/* Does the work for each file that is not marked as examined, and marks it. */
[[nodiscard]] int survey_for_each(struct survey *s, const struct survey_work *work,
                                  struct errmsg *em);
/* Makes that work end with E_CANCELED. A signal handler may call it. */
void survey_cancel(int signal);
bool survey_is_canceled(void);

/* The `run` that reads a file's description. */
[[nodiscard]] int survey_describe(const void *arg, struct archive *a, struct surveyed_file *file,
                                  struct errmsg *em);
/* Takes `key`, which may be NULL. */
void survey_add_damage(struct surveyed_file *file, enum damage_kind kind, char *key,
                       const char *fmt, ...) __attribute__((format(printf, 4, 5)));
/* If the result `rv` of a read means damage, notes that and returns 0. Otherwise returns `rv`.
 * `object` may be NULL. */
[[nodiscard]] int survey_note_result(struct archive *a, struct surveyed_file *file,
                                     const struct layout_object *object, int rv,
                                     const struct errmsg *em);

#endif
