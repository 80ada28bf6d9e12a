/* stream.h: the events of the cluster's binlog as they are in its files, from a node. Private to
 * decoder.c. The node leaves out the transactions that an era repeats. If the connection is lost,
 * the stream continues after the last event that it has returned. */
#ifndef HOLDFAST_TOOLS_ROWS_LOG_STREAM_H
#define HOLDFAST_TOOLS_ROWS_LOG_STREAM_H

#include "tools/rows/log/decoder.h"

struct log_stream {
    struct run *r;
    bool follows;
    bool began_at_oldest;
    struct log_place next; /* of the next event; era 0: the cluster has no file yet */
    struct event_format format;
    struct buf format_event;
    uint64_t bytes_read, bytes_expected; /* including those that the node has left out */
    char *tables;                        /* see log_decoder_want_tables; NULL: all */
    bool has_skipped;                    /* the node has left out transactions since that call */

    /* private */
    struct node node;
    bool is_outdated;  /* this connection has asked for other tables */
    bool has_format;   /* this connection has brought a format description */
    double lost_since; /* when the attempts to connect again began (clock_seconds); 0: none */
    size_t refusals;   /* errors of nodes since the last event */
};

/* False: the run has failed. Close the stream in both cases. */
bool log_stream_open(struct log_stream *s, struct run *r, const struct log_start *start,
                     bool follows);
void log_stream_close(struct log_stream *s);

void log_stream_want_tables(struct log_stream *s, const char *patterns);

/* Gives the next event, which ends at s->next and is valid until the next call. False: the end of
 * what is committed, or the run has failed. */
bool log_stream_next(struct log_stream *s, struct span *event);

#endif
