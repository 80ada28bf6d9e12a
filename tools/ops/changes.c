/* changes.c: reads the cluster's record of source changes.
 *
 * Failure mode: the node runs another version, and lacks a column or sends an unknown step. That is
 * an error, because an empty value would mean "no doubt" or "nothing was cut". */
#include "tools/ops/changes.h"

#include "protocol/base/mem.h"
#include "tools/client/rows.h"

#include <stdlib.h>

struct row_reader {
    const struct result *rows;
    size_t row;
    const char *bad; /* a column that could not be read; NULL: none */
};

static const char *changes_text(struct row_reader *in, const char *column)
{
    if (result_column(in->rows, column) < 0) {
        in->bad = column;
    }
    return rows_cell(in->rows, in->row, column);
}

static uint64_t changes_number(struct row_reader *in, const char *column)
{
    return strtoull(changes_text(in, column), NULL, 10);
}

static int changes_state(struct row_reader *in, const char *column, const char *const *names,
                         size_t n)
{
    int state = state_name_find(names, n, changes_text(in, column));
    if (state < 0) {
        in->bad = column;
        return 0;
    }
    return state;
}

int changes_parse(struct changes *c, struct errmsg *em)
{
    struct row_reader in = {.rows = &c->rows};
    c->list = mem_array(c->rows.nrows + 1, sizeof *c->list);
    for (; in.row < c->rows.nrows; in.row++) {
        c->list[c->n++] = (struct change){
            .number = changes_number(&in, "Number"),
            .kind = (enum handover_kind)changes_state(&in, "Kind", HANDOVER_KIND_NAMES,
                                                      HANDOVER_KINDS),
            .step = (enum handover_step)changes_state(&in, "Step", HANDOVER_STEP_NAMES,
                                                      HANDOVER_STEPS),
            .from = changes_text(&in, "Old"),
            .to = changes_text(&in, "New"),
            .server_id = (uint32_t)changes_number(&in, "Server_id"),
            .file = changes_text(&in, "File"),
            .position = changes_number(&in, "Position"),
            .checksum = changes_number(&in, "Checksum"),
            .doubt = changes_text(&in, "Doubt"),
            .fenced_until = changes_number(&in, "Fenced_until"),
            .scheduler = value_is_yes(changes_text(&in, "Scheduler")),
            .stops_old = value_is_yes(changes_text(&in, "Stops_old")),
            .cut = changes_text(&in, "Cut"),
            .tables = changes_text(&in, "Tables"),
        };
    }
    if (in.bad) {
        return err_set(em, E_UNSUPPORTED, "the column %s of SHOW SOURCE CHANGES", in.bad);
    }
    return 0;
}

void changes_free(struct changes *c)
{
    result_free(&c->rows);
    mem_free(c->list);
}

const struct change *changes_newest(const struct changes *c)
{
    return c->n ? &c->list[0] : NULL;
}

const struct change *changes_unfinished(const struct changes *c)
{
    const struct change *newest = changes_newest(c);
    return newest && newest->step != HANDOVER_DONE && newest->step != HANDOVER_UNDONE ? newest
                                                                                      : NULL;
}

const struct change *changes_that_replaced(const struct changes *c, uint32_t server_id)
{
    for (size_t i = 0; i < c->n; i++) {
        const struct change *change = &c->list[i];
        if (change->server_id == server_id && change->step >= HANDOVER_FINAL &&
            change->step <= HANDOVER_DONE) {
            return change;
        }
    }
    return NULL;
}

struct gtid_set *changes_find_cut(const struct changes *c, const struct gtid_set *has,
                                  const struct gtid_set *held)
{
    for (size_t i = 0; has && i < c->n; i++) {
        LOCAL_GTIDS(cut) = gtid_find_cut(c->list[i].cut, has);
        /* On MySQL, ignore cut GTIDs that the cluster holds: a person may have committed empty
         * transactions with these GTIDs on all servers. */
        if (cut && (gtid_set_flavour(cut) == FLAVOUR_MARIADB || !gtid_set_subset(cut, held))) {
            return gtid_set_copy(cut);
        }
    }
    return NULL;
}
