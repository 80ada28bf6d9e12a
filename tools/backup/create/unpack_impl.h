/* unpack_impl.h: the steps of unpack_files.c, for unpack.c. */
#ifndef HOLDFAST_TOOLS_BACKUP_CREATE_UNPACK_IMPL_H
#define HOLDFAST_TOOLS_BACKUP_CREATE_UNPACK_IMPL_H

#include "tools/backup/create/unpack.h"

/* Finds the extractor and the preparer. */
bool unpack_check_tools(struct run *r, const struct backup_manifest *m, struct owner owner,
                        struct unpack_programs *found);
/* Downloads, extracts and prepares the backup in the sandbox's directory. If mariadb-backup has
 * recorded a GTID position in the backup, that position is stored in `noted`. */
bool unpack_files(struct run *r, const struct unpack_options *o, struct unpacked *u,
                  struct gtid_set *noted);
/* If the run has failed, sets u->is_damaged from the program's log. */
void unpack_judge_failure(const struct run *r, struct unpacked *u, struct program *p);

#endif
