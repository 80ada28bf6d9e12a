/* local_writes.h: follows the binlog of the running server on this machine, and finds the data
 * changes that were made there rather than replicated. The guard acts on them (guard.c). */
#ifndef HOLDFAST_TOOLS_HA_GATE_LOCAL_WRITES_H
#define HOLDFAST_TOOLS_HA_GATE_LOCAL_WRITES_H

#include "tools/server/host/local_server.h"

/* A place in the binlog. It is a plain value. */
struct binlog_cursor {
    char path[PATH_MAX];  /* "": there was no file */
    uint64_t offset;      /* of the next event */
    uint64_t began_at;    /* transactions of this file that begin earlier are ignored */
    uint64_t fingerprint; /* of the bytes before `offset`; 0: they have not been read */
    bool is_aligned;      /* `offset` is known to be the beginning of an event */
    bool is_encrypted;    /* the file cannot be read: use local_writes_ask */
    bool in_local;        /* in a local transaction that has changed nothing so far */
    struct gtid gtid;     /* of that transaction */
};

struct local_write {
    char gtid[GTID_TEXT_SIZE];
    char text[300]; /* what was changed, and where that is logged; "": nothing was found */
};

/* Returns the present end of the binlog, without reading it. */
struct binlog_cursor local_writes_end(const struct local_server *s);
/* Reads what is new. Returns true if that has data changes, and puts the last one into `found`. */
bool local_writes_read(const struct local_server *s, struct binlog_cursor *at,
                       struct local_write *found);
/* The same through the server, which decrypts its binlog. *seen has its GTIDs at the last call, or
 * is NULL; the caller frees it. */
void local_writes_ask(struct run *r, const struct local_server *s, struct gtid_set **seen,
                      struct local_write *found);

#endif
