/* disk_impl.h: private to disk*.c: the structures of a simulated disk. */
#ifndef HOLDFAST_SIM_DISK_IMPL_H
#define HOLDFAST_SIM_DISK_IMPL_H

#include "tests/sim/disk.h"
#include "tests/sim/pages.h"

struct disk_entry {
    char *name;
    struct disk_node *node; /* holds a reference */
};

/* Sorted by name. */
struct disk_names {
    struct disk_entry *v;
    size_t n;
};

/* One change. Of a file: a write, or a new size (is_truncate). Of a directory: up to two names that
 * are set (to `node`) or removed (NULL). */
struct disk_op {
    struct disk_op *next;
    struct duration begun, durable;
    bool lost; /* its sync has failed, so no later sync saves it */
    bool is_truncate;
    uint64_t at; /* offset, or the new size */
    size_t n;
    uint8_t *data; /* the written bytes; NULL: all of them are zeros */
    char *name[2];
    struct disk_node *node[2]; /* holds references */
    /* The other half of a rename into another directory. NULL: there is none, or it cannot be lost
     * any more. */
    struct disk_op *twin;
    struct disk_op *copy; /* its copy, while an image is made */
    uint64_t image_round; /* number of the image that `copy` and `kept` are about */
    bool kept;            /* it survives in that image */
};

/* The content of a node is `base`, which cannot be undone, with the changes `ops` on top. `cur` and
 * `names_cur` hold the result. */
struct disk_node {
    bool is_dir;
    size_t refs;
    struct disk_op *ops, **ops_tail;
    struct pages base, cur;
    struct disk_names names_base, names_cur;
    struct disk_node *copy; /* its copy, while an image is made */
    uint64_t copy_round;    /* number of the image that `copy` is for */
};

struct disk {
    struct disk_node *root;
    struct duration settled; /* see disk_settle */
    uint64_t round;          /* number of the last image that was made */
};

struct disk_node *disk_node_new(bool is_dir);
struct disk_node *disk_node_ref(struct disk_node *node);
void disk_node_unref(struct disk_node *node); /* NULL is allowed */
struct disk_op *disk_op_add(struct disk_node *node, struct duration begun, struct duration durable);
/* does not copy the nodes that the names refer to */
struct disk_op *disk_op_copy(struct disk_node *to, const struct disk_op *op);
void disk_op_file(struct pages *p, const struct disk_op *op);
void disk_op_names(struct disk_names *names, const struct disk_op *op);
struct disk_node *disk_names_get(const struct disk_names *names, const char *name);
/* node NULL: removes the name */
void disk_names_set(struct disk_names *names, const char *name, struct disk_node *node);

#endif
