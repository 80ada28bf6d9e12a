/* small_wal.h: raft/wal/wal.h with segments of 64 KiB instead of 8 MiB, and with smaller buffers.
 * Only for fuzz_wal.
 *
 * Each open reads and fills whole segments, and each log has a buffer of 8 MiB. With the real
 * sizes a fuzzer would only try a few inputs per second.
 *
 * fuzz_wal.c includes this header before all others. Makefile.in compiles the sources of the log
 * once more with it. The linker takes these objects, and not the ones in the archive. */
#ifndef TESTS_FUZZ_SMALL_WAL_H
#define TESTS_FUZZ_SMALL_WAL_H

#define WAL_SEGMENT WAL_SEGMENT_OF_A_NODE
#define WAL_WRITE_MAX WAL_WRITE_MAX_OF_A_NODE
#define WAL_FILL_CHUNK WAL_FILL_CHUNK_OF_A_NODE
#include "raft/wal/wal_format.h"
#undef WAL_SEGMENT
#undef WAL_WRITE_MAX
#undef WAL_FILL_CHUNK

constexpr int WAL_SEGMENT = 64 << 10;
constexpr int WAL_WRITE_MAX = 32 << 10;
constexpr int WAL_FILL_CHUNK = 16 << 10;

#endif
