/* survey.h: what an archive holds, determined without a node: for `holdfast archive list`, `verify`
 * and `fetch`. Several threads ask for the files, each with its own connection.
 *
 * A cluster may upload and expire files meanwhile, which can look like damage. So whatever seems
 * wrong is examined again after a new listing, and counts only if it persists. */
#ifndef HOLDFAST_TOOLS_BACKUP_ARCHIVE_SURVEY_H
#define HOLDFAST_TOOLS_BACKUP_ARCHIVE_SURVEY_H

#include "tools/backup/archive/archive.h"

enum damage_kind {
    DAMAGE_MISSING, /* an object, or bytes of the open file */
    DAMAGE_CORRUPT, /* an object is not what was written under its name */
    DAMAGE_REFUSED, /* an object has another key or version, or the storage denies it */
    DAMAGE_GAP,     /* the file does not continue the one before it */
};

struct damage {
    enum damage_kind kind;
    char *key; /* of the object; NULL: it is not about one object */
    char *text;
    struct damage *next;
};

struct surveyed_file {
    struct archive_name name;
    struct archive_file file; /* empty if there is no readable description */
    struct damage *damages;
    bool begins_range; /* a restore cannot come here from the file before */
    bool is_examined, is_gone;
    enum { NOT_FETCHED, FETCHED, FETCHED_BEFORE } fetched;
};

struct survey {
    /* set by the caller */
    struct archive_access access;
    const char *cluster; /* as for archive_open */
    char *const *chosen; /* only these files, each as FILE or ERA/FILE */
    size_t n_chosen;     /* 0: all */

    struct archive *archive;
    struct surveyed_file *files; /* in the order of the log */
    size_t n;
};

/* Each of these three fills the survey. Damage does not make them fail: it is in the files. */
/* reads only the descriptions */
[[nodiscard]] int survey_list(struct survey *s, struct errmsg *em);
[[nodiscard]] int survey_verify(struct survey *s, struct errmsg *em); /* reads everything */
/* Writes the files to DIRECTORY/ERA/NAME. A file that is there already is compared, and stays. */
[[nodiscard]] int survey_fetch(struct survey *s, const char *directory, struct errmsg *em);

void survey_free(struct survey *s);
#define LOCAL_SURVEY(name) __attribute__((cleanup(survey_free))) struct survey name

size_t survey_count_damages(const struct survey *s);

#endif
