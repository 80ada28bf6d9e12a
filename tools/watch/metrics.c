/* metrics.c: /metrics, in the text format of Prometheus: each metric has its meaning and type once,
 * and then all its samples. For a machine, each sample has the label `cluster`.
 *
 * Failure mode: a node of the machine does not answer in time. Its only sample is then
 * holdfast_node_up, with the value 0. */
#include "tools/watch/watch.h"

#include "protocol/base/mem.h"

#include <stdio.h>
#include <string.h>
#include <time.h>

/* The answers of one node. */
struct node_metrics {
    const char *cluster; /* NULL: the samples get no label */
    struct result rows;  /* of SHOW METRICS; none if the node has not answered */
    char oldest_file[24];
};

/* A metric with the samples of all nodes. */
struct family {
    const char *name;
    struct buf text;
};

struct families {
    struct family *all;
    size_t n;
};

/* Writes the time at which the oldest binlog file was begun, in seconds since 1970. It is the time
 * of the first event in the file. "": unknown. */
static void read_oldest_file(struct node *node, char *text, size_t size)
{
    LOCAL_RESULT(r);
    struct tm tm = {};
    text[0] = 0;
    (void)node_try(node, "SHOW BINLOG EVENTS LIMIT 1 WITH TIME", &r);
    const char *time = rows_optional(&r, 0, EVENT_Time);
    if (time && strptime(time, "%Y-%m-%dT%H:%M:%S", &tm)) {
        snprintf(text, size, "%lld", (long long)timegm(&tm));
    }
}

static void metrics_ask(const struct local_cluster *cluster, struct node *node, void *answer)
{
    struct node_metrics *m = answer;
    *m = (struct node_metrics){.cluster = cluster ? cluster->name : nullptr, .rows = rows_new()};
    if (!node_try(node, "SHOW METRICS", &m->rows)) {
        read_oldest_file(node, m->oldest_file, sizeof m->oldest_file);
    }
}

/* Nodes differ in their metrics: only a leader has some, and versions may differ. */
static struct family *family_of_row(struct families *families, const struct result *r, size_t row)
{
    const char *name = rows_text(r, row, METRIC_Metric);
    for (size_t i = 0; i < families->n; i++) {
        if (!strcmp(families->all[i].name, name)) {
            return &families->all[i];
        }
    }
    families->all = mem_grow(families->all, families->n + 1, sizeof *families->all);
    struct family *family = &families->all[families->n++];
    family->name = name;
    buf_init(&family->text, TEXT_MAX);
    buf_printf(&family->text, "# HELP %s %s\n# TYPE %s %s\n", name, rows_text(r, row, METRIC_Help),
               name, rows_text(r, row, METRIC_Type));
    return family;
}

/* `sample` is NAME, NAME{} or NAME{LABELS}. */
static void put_sample(struct buf *text, const char *sample, const char *cluster, const char *value)
{
    if (!cluster) {
        buf_printf(text, "%s %s\n", sample, value);
        return;
    }
    size_t n = strcspn(sample, "{");
    const char *labels = sample[n] ? sample + n + 1 : "}";
    buf_printf(text, "%.*s{cluster=\"%s\"%s%s %s\n", (int)n, sample, cluster,
               labels[0] == '}' ? "" : ",", labels, value);
}

static void add_samples(struct families *families, const struct node_metrics *m)
{
    struct family *family = nullptr;
    for (size_t row = 0; row < m->rows.nrows; row++) {
        const char *value = rows_text(&m->rows, row, METRIC_Value);
        /* The node leaves only one value empty: the time when the oldest binlog file was begun. */
        value = value[0] ? value : m->oldest_file;
        if (!value[0]) {
            continue;
        }
        if (!family || strcmp(family->name, rows_text(&m->rows, row, METRIC_Metric)) != 0) {
            family = family_of_row(families, &m->rows, row);
        }
        put_sample(&family->text, rows_text(&m->rows, row, METRIC_Sample), m->cluster, value);
    }
}

/* Also frees the rows. */
static void put_families(struct node_metrics *nodes, size_t n, struct buf *text)
{
    struct families families = {};
    for (size_t i = 0; i < n; i++) {
        add_samples(&families, &nodes[i]);
    }
    for (size_t i = 0; i < families.n; i++) {
        buf_bytes(text, families.all[i].text.data, families.all[i].text.len);
        buf_free(&families.all[i].text);
    }
    mem_free(families.all);
    for (size_t i = 0; i < n; i++) {
        result_free(&nodes[i].rows);
    }
}

int metrics_of_node(struct watch *watch, struct buf *text)
{
    struct node_metrics m;
    metrics_ask(nullptr, &watch->node, &m);
    put_families(&m, 1, text);
    return text->len ? HTTP_OK : HTTP_UNAVAILABLE;
}

void metrics_of_clusters(const struct local_clusters *list, struct buf *text)
{
    struct node_metrics *nodes = mem_array(list->n + 1, sizeof *nodes);
    local_nodes_ask(list, LOCAL_NODES_QUICK_S, metrics_ask, nodes, sizeof *nodes);
    buf_str(text, "# HELP holdfast_node_up does the cluster's node on this machine answer?\n"
                  "# TYPE holdfast_node_up gauge\n");
    for (size_t i = 0; i < list->n; i++) {
        put_sample(text, "holdfast_node_up", nodes[i].cluster, nodes[i].rows.nrows ? "1" : "0");
    }
    put_families(nodes, list->n, text);
    mem_free(nodes);
}

/* OpenMetrics names a counter without _total in its HELP and TYPE lines, and has a last line. */
void metrics_put_open(const char *metrics, struct buf *text)
{
    constexpr int NAME_AT = sizeof "# HELP " - 1;
    constexpr int TOTAL = sizeof "_total" - 1;
    for (const char *line = metrics, *end; (end = strchr(line, '\n')); line = end + 1) {
        const char *name_end = line[0] == '#' ? strchr(line + NAME_AT, ' ') : nullptr;
        if (name_end && !memcmp(name_end - TOTAL, "_total", TOTAL)) {
            buf_bytes(text, line, (size_t)(name_end - TOTAL - line));
            line = name_end;
        }
        buf_bytes(text, line, (size_t)(end + 1 - line));
    }
    buf_str(text, "# EOF\n");
}
