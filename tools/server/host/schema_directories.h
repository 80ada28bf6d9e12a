/* schema_directories.h: makes MySQL's schema directories match its data dictionary.
 *
 * The server neither syncs these directories nor rolls them back, and CLONE keeps the directory of
 * a schema that is dropped while it runs. A missing one makes DROP DATABASE fail, and a leftover
 * one CREATE DATABASE. */
#ifndef HOLDFAST_TOOLS_SERVER_HOST_SCHEMA_DIRECTORIES_H
#define HOLDFAST_TOOLS_SERVER_HOST_SCHEMA_DIRECTORIES_H

#include "tools/common/procedure/server.h"

#include <time.h>

/* With `started`, DDL may be running, so only directories from before that time are removed, and
 * none is created. Only empty directories are removed. Returns whether there was one. */
bool schema_directories_repair(struct run *r, const char *data_dir, struct server *session,
                               const struct timespec *started);

#endif
