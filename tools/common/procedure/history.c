/* history.c: reads the cluster's record of source changes.
 *
 * Failure mode: the node runs a different version, and is missing a column or sends an unknown
 * step. That is an error, because an empty value would mean "no doubt" or "nothing was cut". */
#include "tools/common/procedure/history.h"

#include "protocol/base/mem.h"
#include "tools/common/client/rows.h"

int changes_parse(struct changes *c, struct errmsg *em)
{
    struct row_cursor in = {.rows = &c->rows};
    c->list = mem_array(c->rows.nrows + 1, sizeof *c->list);
    for (; in.row < c->rows.nrows; in.row++) {
        c->list[c->n++] = (struct change){
            .number = row_number(&in, CHANGE_Number),
            .kind = (enum source_change_kind)row_state(&in, CHANGE_Kind, SOURCE_CHANGE_KIND_NAMES,
                                                       SOURCE_CHANGE_KINDS),
            .step = (enum source_change_step)row_state(&in, CHANGE_Step, SOURCE_CHANGE_STEP_NAMES,
                                                       SOURCE_CHANGE_STEPS),
            .from = row_text(&in, CHANGE_Old),
            .to = row_text(&in, CHANGE_New),
            .server_id = (uint32_t)row_number(&in, CHANGE_Server_id),
            .file = row_text(&in, CHANGE_File),
            .position = row_number(&in, CHANGE_Position),
            .checksum = row_number(&in, CHANGE_Checksum),
            .doubt = row_text(&in, CHANGE_Doubt),
            .fenced_until = row_number(&in, CHANGE_Fenced_until),
            .from_id = (uint32_t)row_number(&in, CHANGE_Old_id),
            .to_id = (uint32_t)row_number(&in, CHANGE_New_id),
            .stops_old = row_is_yes(&in, CHANGE_Stops_old),
            .cut = row_text(&in, CHANGE_Cut),
            .tables = row_text(&in, CHANGE_Tables),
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
    return c->n ? &c->list[0] : nullptr;
}

const struct change *changes_unfinished(const struct changes *c)
{
    const struct change *newest = changes_newest(c);
    return newest && newest->step != SOURCE_CHANGE_DONE && newest->step != SOURCE_CHANGE_UNDONE
               ? newest
               : nullptr;
}

const struct change *changes_that_replaced(const struct changes *c, uint32_t server_id)
{
    for (size_t i = 0; i < c->n; i++) {
        const struct change *change = &c->list[i];
        if (change->server_id == server_id && change->step >= SOURCE_CHANGE_FINAL &&
            change->step <= SOURCE_CHANGE_DONE) {
            return change;
        }
    }
    return nullptr;
}

struct gtid_set *changes_find_cut(const struct changes *c, const struct gtid_set *has,
                                  const struct gtid_set *held)
{
    for (size_t i = 0; has && i < c->n; i++) {
        LOCAL_GTIDS(cut) = gtid_find_cut(c->list[i].cut, has);
        /* On MySQL, ignore cut GTIDs that the cluster holds: an operator may have committed empty
         * transactions with these GTIDs on all servers. */
        if (cut && (gtid_set_flavour(cut) == FLAVOUR_MARIADB || !gtid_set_subset(cut, held))) {
            return gtid_set_copy(cut);
        }
    }
    return nullptr;
}
