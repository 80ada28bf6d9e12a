/* names.c: parses the names of the transactions that a user selects.
 *
 * MySQL's GTIDs are kept as a set. Those of MariaDB and the places are ranges, sorted so that a
 * transaction is looked up by binary search: `log find` may print millions.
 *
 * MariaDB's numbers have gaps, where another server has written in the domain. So a range counts as
 * found when its first and its last transaction were. */
#include "tools/rows/log/names.h"

#include "protocol/base/mem.h"
#include "tools/rows/log/decoder.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

constexpr int RANGES_BYTES = 1 << 30;
constexpr int MISSING_SHOWN = 500; /* bytes of the list in an error */
/* a MySQL set with more of them is sent to the node without its gaps */
constexpr int INTERVALS_MAX = 1000;

/* MariaDB's GTIDs from `first` to `last`, or the one transaction at the offset `first` of a file */
struct range {
    char *file;       /* NULL for GTIDs */
    uint64_t counter; /* the era; for GTIDs: domain and server */
    uint64_t first, last;
    uint64_t reach; /* the highest `last` of this range and those of its counter before it */
    bool has_first, has_last;
};

struct txn_names {
    struct gtid_set *mysql, *mysql_found;
    struct buf ranges;
    size_t ends_missing; /* of the ranges */
};

static struct range *ranges_of(const struct txn_names *names, size_t *n)
{
    *n = names->ranges.len / sizeof(struct range);
    return (struct range *)(void *)names->ranges.data;
}

static uint64_t counter_of(const struct gtid *gtid)
{
    return (uint64_t)gtid->domain << 32 | gtid->server;
}

static struct gtid gtid_of(const struct range *range, uint64_t number)
{
    return (struct gtid){.flavour = FLAVOUR_MARIADB,
                         .domain = (uint32_t)(range->counter >> 32),
                         .server = (uint32_t)range->counter,
                         .gno = number};
}

/* Compares what the numbers of two ranges count in. Places come first, in the order of the log. */
[[nodiscard]] static int compare_counters(const struct range *a, const struct range *b)
{
    if (!a->file != !b->file) {
        return a->file ? -1 : 1;
    }
    if (a->counter != b->counter) {
        return a->counter < b->counter ? -1 : 1;
    }
    return a->file ? strverscmp(a->file, b->file) : 0;
}

static int compare_ranges(const void *one, const void *other)
{
    const struct range *a = one, *b = other;
    int order = compare_counters(a, b);
    return order ? order : (a->first > b->first) - (a->first < b->first);
}

/* ---- reading ---- */

[[nodiscard]] static bool read_number(const char *text, uint64_t *number)
{
    size_t digits = strspn(text, "0123456789");
    *number = strtoull(text, nullptr, 10);
    return digits > 0 && digits < 20 && !text[digits];
}

[[nodiscard]] static bool add_mysql(struct txn_names *names, const char *word)
{
    struct gtid gtid;
    if (!gtid_parse(&gtid, FLAVOUR_MYSQL, word, nullptr)) {
        return !gtid_set_add(names->mysql, &gtid);
    }
    LOCAL_GTIDS(set) = gtid_set_new(FLAVOUR_MYSQL);
    return !gtid_set_parse(set, word, strlen(word), nullptr) && !gtid_set_is_empty(set) &&
           !gtid_set_union(names->mysql, set);
}

[[nodiscard]] static bool add_mariadb(struct txn_names *names, const char *word)
{
    struct gtid gtid;
    LOCAL_STR(text) = mem_str(word);
    char *dots = strstr(text, "..");
    if (dots) {
        *dots = 0;
    }
    if (gtid_parse(&gtid, FLAVOUR_MARIADB, text, nullptr)) {
        return false;
    }
    struct range range = {.counter = counter_of(&gtid), .first = gtid.gno, .last = gtid.gno};
    if (dots && (!read_number(dots + 2, &range.last) || range.last < range.first)) {
        return false;
    }
    buf_bytes(&names->ranges, &range, sizeof range);
    return true;
}

static bool add_place(struct run *r, struct txn_names *names, const char *word)
{
    struct range range = {};
    LOCAL_STR(text) = mem_str(word);
    char *colon = strrchr(text, ':'), *slash = strchr(text, '/');
    if (!colon || !strchr(text, '.') || strlen(text) >= LOG_FILE_SIZE ||
        !read_number(colon + 1, &range.first)) {
        return false;
    }
    *colon = 0;
    if (slash) {
        *slash = 0;
        if (!read_number(text, &range.counter) || !range.counter) {
            return false;
        }
    } else { /* it is the newest file of that name */
        LOCAL_BUF(sql, RUN_TEXT_MAX);
        sql_literal(&sql, "SHOW BINLOG START IN ", text);
        run_sql(r, "%s FROM 4", buf_cstr(&sql));
        /* This fails only if the run has failed. */
        (void)read_number(rows_text(&r->rows, 0, START_Era), &range.counter);
    }
    range.last = range.first;
    range.file = mem_str(slash ? slash + 1 : text);
    buf_bytes(&names->ranges, &range, sizeof range);
    if (names->ranges.err) {
        mem_free(range.file);
    }
    return true;
}

static void add_list(struct run *r, struct txn_names *names, char *list)
{
    char *rest;
    for (char *word = strtok_r(list, ", \t\r\n", &rest); word && run_ok(r);
         word = strtok_r(nullptr, ", \t\r\n", &rest)) {
        if (!add_mariadb(names, word) && !add_mysql(names, word) && !add_place(r, names, word)) {
            run_fail_usage(r,
                           "'%.100s' is not the name of a transaction. Give a GTID as holdfast log "
                           "find prints it, a range such as UUID:5-9 or 0-1-5..9, or FILE:POSITION",
                           word);
        }
    }
}

/* Does the line begin with a date and a time? Returns what follows them, or NULL. */
static char *skip_time(char *line)
{
    static const char form[] = "0000-00-00 00:00:00 ";
    for (size_t i = 0; form[i]; i++) {
        if (form[i] == '0' ? line[i] < '0' || line[i] > '9' : line[i] != form[i]) {
            return nullptr;
        }
    }
    return line + strlen(form) + strspn(line + strlen(form), " ");
}

/* A line of `log find` in either format, or a list of names. */
static void add_line(struct run *r, struct txn_names *names, char *line)
{
    static const char json[] = "{\"gtid\":";
    char *name = skip_time(line);
    if (name) {
        name[strcspn(name, " \n")] = 0;
    } else if (!strncmp(line, json, strlen(json))) {
        name = line + strlen(json) + strspn(line + strlen(json), " \"");
        name[strcspn(name, "\"")] = 0;
    } else if (line[0] == '{' || !strncmp(line, LOG_INCOMPLETE, strlen(LOG_INCOMPLETE))) {
        run_fail(r, ERROR_invalid_input,
                 "the input is not the complete output of a successful holdfast log find");
    } else if (strncmp(line, "TIME ", 5) != 0) {
        name = line;
    }
    if (name) {
        add_list(r, names, name);
    }
}

static void add_input(struct run *r, struct txn_names *names)
{
    char *line = nullptr;
    size_t size = 0;
    while (run_ok(r) && getline(&line, &size, stdin) >= 0) {
        add_line(r, names, line);
    }
    if (ferror(stdin)) {
        run_fail(r, ERROR_file_error, "cannot read standard input");
    }
    free(line);
}

struct txn_names *txn_names_read(struct run *r, char *const *words, size_t n_words)
{
    struct txn_names *names = MEM_NEW(struct txn_names, .mysql = gtid_set_new(FLAVOUR_MYSQL),
                                      .mysql_found = gtid_set_new(FLAVOUR_MYSQL),
                                      .ranges.max = RANGES_BYTES);
    for (size_t i = 0; i < n_words; i++) {
        LOCAL_STR(list) = mem_str(words[i]);
        if (!strcmp(list, "-")) {
            add_input(r, names);
        } else {
            add_list(r, names, list);
        }
    }
    size_t n;
    struct range *ranges = ranges_of(names, &n);
    if (names->ranges.err) {
        run_fail_usage(r, "too many transactions are named");
    } else if (!n && gtid_set_is_empty(names->mysql)) {
        run_fail_usage(r, "no transaction is named; holdfast log find lists them");
    }
    if (!run_ok(r)) {
        txn_names_free(names);
        return nullptr;
    }
    if (n) {
        qsort(ranges, n, sizeof *ranges, compare_ranges);
    }
    for (size_t i = 0; i < n; i++) {
        bool is_covered = i && !compare_counters(&ranges[i - 1], &ranges[i]) &&
                          ranges[i - 1].reach > ranges[i].last;
        ranges[i].reach = is_covered ? ranges[i - 1].reach : ranges[i].last;
    }
    names->ends_missing = 2 * n;
    return names;
}

void txn_names_free(struct txn_names *names)
{
    if (names) {
        size_t n;
        struct range *ranges = ranges_of(names, &n);
        for (size_t i = 0; i < n; i++) {
            mem_free(ranges[i].file);
        }
        buf_free(&names->ranges);
        gtid_set_free(names->mysql);
        gtid_set_free(names->mysql_found);
        mem_free(names);
    }
}

/* ---- looking up ---- */

static void mark_found(struct txn_names *names, bool *end)
{
    names->ends_missing -= !*end;
    *end = true;
}

/* `key` has one number, `first`. */
static bool take_in_ranges(struct txn_names *names, const struct range *key)
{
    size_t low = 0, high;
    struct range *ranges = ranges_of(names, &high);
    bool is_named = false;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (compare_ranges(&ranges[middle], key) <= 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    while (low-- > 0 && !compare_counters(&ranges[low], key) && ranges[low].reach >= key->first) {
        is_named = true;
        if (ranges[low].first == key->first) {
            mark_found(names, &ranges[low].has_first);
        }
        if (ranges[low].last == key->first) {
            mark_found(names, &ranges[low].has_last);
        }
    }
    return is_named;
}

bool txn_names_take(struct txn_names *names, const struct log_txn *txn)
{
    const struct gtid *gtid = &txn->gtid;
    bool is_named = take_in_ranges(names, &(struct range){.file = (char *)txn->place.file,
                                                          .counter = txn->place.era,
                                                          .first = txn->place.offset});
    if (gtid->flavour == FLAVOUR_MARIADB) {
        struct range key = {.counter = counter_of(gtid), .first = gtid->gno};
        is_named = take_in_ranges(names, &key) || is_named;
    } else if (gtid->flavour == FLAVOUR_MYSQL && gtid_set_contains(names->mysql, gtid)) {
        is_named = true;
        (void)gtid_set_add(names->mysql_found, gtid);
    }
    return is_named;
}

bool txn_names_all_found(const struct txn_names *names)
{
    return !names->ends_missing && gtid_set_equal(names->mysql, names->mysql_found);
}

static void put_missing(struct buf *list, const struct range *range, uint64_t number)
{
    char text[GTID_TEXT_SIZE];
    struct gtid gtid = gtid_of(range, number);
    buf_str(list, list->len ? ", " : "");
    if (range->file) {
        buf_printf(list, "%" PRIu64 "/%s:%" PRIu64, range->counter, range->file, number);
    } else {
        gtid_text(&gtid, text, sizeof text);
        buf_str(list, text);
    }
}

bool txn_names_check_found(struct run *r, const struct txn_names *names)
{
    if (!run_ok(r) || txn_names_all_found(names)) {
        return run_ok(r);
    }
    size_t n;
    const struct range *ranges = ranges_of(names, &n);
    LOCAL_BUF(list, SIZE_MAX);
    LOCAL_GTIDS(missing) = gtid_set_copy(names->mysql);
    (void)gtid_set_subtract(missing, names->mysql_found);
    gtid_set_print(missing, &list);
    for (size_t i = 0; i < n && list.len <= MISSING_SHOWN; i++) {
        if (!ranges[i].has_first) {
            put_missing(&list, &ranges[i], ranges[i].first);
        }
        if (!ranges[i].has_last && ranges[i].last != ranges[i].first) {
            put_missing(&list, &ranges[i], ranges[i].last);
        }
    }
    return run_fail(
        r, ERROR_unknown_transaction,
        "the cluster's binlog does not have %.*s%s. holdfast log find lists what it has",
        MISSING_SHOWN, buf_cstr(&list), list.len > MISSING_SHOWN ? "..." : "");
}

/* Appends the set with one interval for each UUID and tag: uuid:3-4:7:9-12 becomes uuid:3-12. */
static void print_without_gaps(const struct gtid_set *set, struct buf *out)
{
    LOCAL_BUF(text, SIZE_MAX);
    gtid_set_print(set, &text);
    for (const char *at = buf_cstr(&text); *at;) {
        size_t n = 1 + strcspn(at + 1, ":,");
        if (at[0] != ':' || !isdigit((unsigned char)at[1])) {
            buf_bytes(out, at, n);
            at += n;
            continue;
        }
        char *end;
        unsigned long long first = strtoull(at + 1, &end, 10), last = first;
        while ((*end == ':' || *end == '-') && isdigit((unsigned char)end[1])) {
            last = strtoull(end + 1, &end, 10);
        }
        buf_printf(out, ":%llu-%llu", first, last);
        at = end;
    }
}

bool txn_names_first(const struct txn_names *names, struct buf *gtids, struct log_place *place)
{
    size_t n;
    const struct range *ranges = ranges_of(names, &n);
    LOCAL_GTIDS(mariadb) = gtid_set_new(FLAVOUR_MARIADB);
    for (size_t i = n; i-- > 0 && !ranges[i].file;) { /* backwards, so the lowest number stays */
        struct gtid gtid = gtid_of(&ranges[i], ranges[i].first);
        (void)gtid_set_add(mariadb, &gtid);
    }
    if (gtid_set_intervals(names->mysql) > INTERVALS_MAX) {
        print_without_gaps(names->mysql, gtids);
    } else {
        gtid_set_print(gtid_set_is_empty(mariadb) ? names->mysql : mariadb, gtids);
    }
    if (!n || !ranges[0].file) {
        return false;
    }
    *place = (struct log_place){.era = ranges[0].counter, .offset = ranges[0].first};
    snprintf(place->file, sizeof place->file, "%s", ranges[0].file);
    return true;
}
