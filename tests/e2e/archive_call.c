/* archive_call.c: makes one call of tools/backup/archive for the cluster "made", with the files of
 * made_archive.h. It prints "OK", or the name of the error and its message.
 *
 *     archive_call URL files FIRST LAST SIZE     writes the files FIRST to LAST, of SIZE bytes each
 *     archive_call URL piece FILE FROM TO
 *     archive_call URL frames FILE SIZE FROM N   reads them, and compares them with the right bytes
 *     archive_call URL expire FIRST LAST
 *     archive_call URL close FILE SIZE           writes the file, and deletes all pieces
 *     archive_call URL forge CLUSTER ID NEW_ID   copies a backup, with the GTIDS, SETTINGS or
 * METHOD of the environment. FLIP changes a bit of each part.
 *
 * The environment may have CREDENTIALS_FILE, CA_FILE, KEY_FILE and RATE. */
#include "protocol/base/mem.h"
#include "tests/unit/tools/made_archive.h"
#include "tools/backup/archive/backup.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static int compare_frames(struct archive *a, const uint64_t *n, struct errmsg *em)
{
    struct archive_name name = made_name((unsigned)n[0]);
    LOCAL_BUF(got, SIZE_MAX);
    LOCAL_BUF(right, SIZE_MAX);
    made_bytes((unsigned)n[0], n[1], &right);
    int rv = archive_get_frames(a, &name, n[1], n[2], n[3], &got, em);
    if (!rv && (got.len != n[3] || memcmp(got.data, right.data + n[2], got.len) != 0)) {
        abort();
    }
    return rv;
}

static int delete_pieces(struct archive *a, struct errmsg *em)
{
    struct archive_piece *pieces;
    size_t n;
    int rv = archive_list_pieces(a, &pieces, &n, em);
    for (size_t i = 0; !rv && i < n; i++) {
        rv = archive_delete_piece(a, &pieces[i], em);
    }
    mem_free(pieces);
    return rv;
}

static int forge_backup(struct archive *a, const char *id, const char *new_id, struct errmsg *em)
{
    const char *gtids = getenv("GTIDS"), *settings = getenv("SETTINGS"), *method = getenv("METHOD");
    LOCAL_MANIFEST(m);
    int rv = backup_get_manifest(a, id, &m, em);
    for (uint64_t part = 0; !rv && part * BACKUP_PART < m.stream.size; part++) {
        uint64_t left = m.stream.size - part * BACKUP_PART, stored = 0;
        LOCAL_BUF(bytes, SIZE_MAX);
        rv = backup_get_part(a, id, part, left < BACKUP_PART ? left : BACKUP_PART, &bytes, em);
        if (!rv && getenv("FLIP")) {
            bytes.data[bytes.len / 2] ^= 1;
        }
        rv = rv ? rv
                : backup_put_part(a, new_id, part, (struct span){bytes.data, bytes.len}, &stored,
                                  em);
    }
    snprintf(m.id, sizeof m.id, "%s", new_id);
    if (settings) {
        snprintf(m.settings, sizeof m.settings, "%s", settings);
    }
    m.method = method ? (enum backup_method)strtoul(method, nullptr, 10) : m.method;
    rv = rv || !gtids ? rv : gtid_set_parse(m.gtids, gtids, strlen(gtids), em);
    return rv ? rv : backup_put_manifest(a, &m, em);
}

static int run_call(struct archive *a, const char *call, const uint64_t *n, struct errmsg *em)
{
    if (strcmp(call, "piece") == 0) {
        return made_put_piece(a, (unsigned)n[0], n[1], n[2], em);
    }
    if (strcmp(call, "frames") == 0) {
        return compare_frames(a, n, em);
    }
    if (strcmp(call, "close") == 0) {
        int rv = made_put_file(a, (unsigned)n[0], n[1], em);
        return rv ? rv : delete_pieces(a, em);
    }
    int rv = 0;
    for (unsigned file = (unsigned)n[0]; !rv && file <= n[1]; file++) {
        struct archive_name name = made_name(file);
        rv = strcmp(call, "expire") == 0 ? archive_delete_file(a, &name, em)
                                         : made_put_file(a, file, n[2], em);
    }
    return rv;
}

int main(int argc, char **argv)
{
    uint64_t numbers[4] = {};
    if (argc < 5 || argc > 7) {
        return 2;
    }
    for (int i = 3; i < argc; i++) {
        numbers[i - 3] = strtoull(argv[i], nullptr, 10);
    }
    struct archive_access access = {argv[1], getenv("CREDENTIALS_FILE"), getenv("CA_FILE"),
                                    .key_file = getenv("KEY_FILE")};
    struct archive *a;
    struct errmsg em;
    bool forges = argc == 6 && !strcmp(argv[2], "forge");
    int rv = archive_open(&access, forges ? argv[3] : "made", &a, &em);
    if (!rv && getenv("RATE")) {
        remote_limit(archive_remote(a), strtoull(getenv("RATE"), nullptr, 10));
    }
    rv = rv ? rv : archive_create(a, &em);
    rv = rv       ? rv
         : forges ? forge_backup(a, argv[4], argv[5], &em)
                  : run_call(a, argv[2], numbers, &em);
    archive_close(a);
    printf("%s %s\n", rv ? err_name(rv) : "OK", rv ? em.text : "");
    return 0;
}
