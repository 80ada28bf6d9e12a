/* option_file.h: what a server without the gate needs in its option file, so that it restarts in
 * its role. Holdfast can neither read nor change that file, so it tells the operator. */
#ifndef HOLDFAST_TOOLS_COMMON_MYSQLD_OPTION_FILE_H
#define HOLDFAST_TOOLS_COMMON_MYSQLD_OPTION_FILE_H

#include "tools/common/mysqld/semi_sync.h"

/* Has read_only kept the value that the server started with? False also if that is unknown. */
bool option_file_has_set_read_only(struct run *r, struct server *s);
/* Does the server load values from SET PERSIST at its start? These override its option file, so
 * Holdfast can then decide how it restarts. */
bool option_file_is_overridden(struct run *r, struct server *s);
/* MySQL: the persisted value of read_only, as a boolean. "": there is none. */
const char *option_file_persisted_read_only(struct run *r, struct server *s);

/* Prints the lines that keep a source protected, and adds them to `json` unless that is NULL. */
void option_file_say_protection(struct run *r, const struct server *s,
                                const struct semi_sync_settings *settings, struct json *json);
/* Print what the file needs when the server becomes the source, and when it becomes a replica. They
 * print nothing for a server whose gate takes care of that. */
void option_file_advise_source(struct run *r, struct server *s);
void option_file_advise_replica(struct run *r, struct server *s);

#endif
