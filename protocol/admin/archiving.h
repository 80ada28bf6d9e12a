/* archiving.h: the archive vocabulary shared by the nodes and the commands in tools/backup/archive.
 */
#ifndef HOLDFAST_PROTOCOL_ADMIN_ARCHIVING_H
#define HOLDFAST_PROTOCOL_ADMIN_ARCHIVING_H

#include "protocol/admin/limits.h"

#include <stdint.h>

/* The steps in which all members try a place. Each begins when all have done the one before. */
enum trial_step : uint8_t {
    TRIAL_WRITE = 1, /* write a note */
    TRIAL_READ,      /* read the notes of the others, and find out which files the place lacks */
    TRIAL_DELETE,    /* delete the note; a trial that has failed goes on here */
    TRIAL_MARK       /* leave the note by which members know the place later */
};

/* The state of a member's `archive push`. */
enum uploader_state {
    UPLOADER_SILENT,      /* it does not report */
    UPLOADER_CHECKING,    /* it has not read from the archive yet */
    UPLOADER_READY,       /* it could upload */
    UPLOADER_UPLOADING,   /* it is ready, and the leader has chosen it */
    UPLOADER_UNREACHABLE, /* it cannot read the archive */
    UPLOADER_FAILED,      /* its work has failed; it waits before it offers to work again */
    UPLOADER_DIFFERS,     /* the same, because the archive contradicts the cluster */
    UPLOADER_STATE_COUNT
};

extern const char *const UPLOADER_STATE_NAMES[UPLOADER_STATE_COUNT];

/* Each rotation of the key adds a link to one text: see tools/backup/archive/keyring.h. */
constexpr int ARCHIVE_LINK_LENGTH = 80;
constexpr int ARCHIVE_LINKS_SIZE = ARCHIVE_ROTATIONS_MAX * ARCHIVE_LINK_LENGTH + 1;
/* Gives that text to `holdfast archive pull`. Other users could read its command line. */
#define ARCHIVE_LINKS_VARIABLE "HOLDFAST_KEY_LINKS"

#endif
