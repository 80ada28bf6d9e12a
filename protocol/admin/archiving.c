/* archiving.c: the vocabulary that the nodes and the archive uploader share. */
#include "protocol/admin/archiving.h"

const char *const UPLOADER_STATE_NAMES[UPLOADER_STATE_COUNT] = {
    [UPLOADER_SILENT] = "silent",
    [UPLOADER_CHECKING] = "checking",
    [UPLOADER_READY] = "ready",
    [UPLOADER_UPLOADING] = "uploading",
    [UPLOADER_UNREACHABLE] = "unreachable",
    [UPLOADER_FAILED] = "failed",
    [UPLOADER_DIFFERS] = "differs"};
