/* disk_image.c: computes what a crash leaves of a disk. See disk.h.
 *
 * For each node (file or directory) a mode is chosen at random. It decides which changes survive if
 * they were not durable. In some modes each change or sector is chosen by itself. Nodes are copied
 * from the root on. So if a name does not survive, its file is gone too. */
#include "tests/sim/disk_impl.h"

#include "protocol/base/mem.h"

#include <string.h>

enum mode { KEEP_NONE, KEEP_ALL, KEEP_FIRST, KEEP_ANY, KEEP_SECTORS, MODES };

struct image {
    struct duration now;
    uint64_t round;
    bool power_lost;
    struct rng *rng;
};

static struct disk_node *image_copy_node(struct image *image, struct disk_node *node);

static size_t image_count_unsafe(const struct image *image, const struct disk_node *node)
{
    size_t n = 0;
    for (const struct disk_op *op = node->ops; op; op = op->next) {
        n += time_le(op->begun, image->now) && time_gt(op->durable, image->now);
    }
    return n;
}

/* Keeps some sectors of a write. The file may get its new size even if the bytes are lost. */
static void image_keep_sectors(struct image *image, struct pages *p, const struct disk_op *op)
{
    uint64_t sector = rng_chance(image->rng, 50) ? 512 : 4096;
    bool prefix = rng_chance(image->rng, 30);
    uint64_t end = op->at + op->n;
    if (rng_chance(image->rng, 25) && end > p->size) {
        pages_truncate(p, end);
    }
    for (uint64_t at = op->at; at < end;) {
        uint64_t next = (at / sector + 1) * sector;
        size_t k = (size_t)((next < end ? next : end) - at);
        if (rng_chance(image->rng, 50)) {
            pages_write(p, op->data ? op->data + (at - op->at) : nullptr, k, at);
        } else if (prefix) {
            return;
        }
        at += k;
    }
}

/* The two halves of a rename survive together, or not at all. The half that comes first decides. */
static bool image_is_kept(const struct image *image, struct disk_op *op, bool drawn)
{
    op->kept = op->twin && op->twin->image_round == image->round ? op->twin->kept : drawn;
    op->image_round = image->round;
    return op->kept;
}

/* Builds the content after a loss of power. All of it is durable. */
static void image_after_power_loss(struct image *image, const struct disk_node *from,
                                   struct disk_node *to)
{
    size_t unsafe = image_count_unsafe(image, from), seen = 0;
    enum mode mode = unsafe ? (enum mode)rng_below(image->rng, MODES) : KEEP_ALL;
    size_t first = unsafe ? (size_t)rng_below(image->rng, unsafe + 1) : 0;
    for (struct disk_op *op = from->ops; op; op = op->next) {
        bool safe = time_le(op->durable, image->now);
        if (time_gt(op->begun, image->now)) {
            continue;
        }
        seen += !safe;
        bool drawn = safe || mode == KEEP_ALL || (mode == KEEP_FIRST && seen <= first) ||
                     (mode >= KEEP_ANY && rng_chance(image->rng, 50));
        if (!image_is_kept(image, op, drawn)) {
            continue;
        }
        if (to->is_dir) {
            struct disk_op mapped = *op;
            for (int i = 0; i < 2; i++) {
                mapped.node[i] = op->node[i] ? image_copy_node(image, op->node[i]) : nullptr;
            }
            disk_op_names(&to->names_base, &mapped);
        } else if (!safe && mode == KEEP_SECTORS && !op->is_truncate) {
            image_keep_sectors(image, &to->base, op);
        } else {
            disk_op_file(&to->base, op);
        }
    }
}

/* The death of a process loses nothing. So all changes are copied, and those that were not durable
 * are still not durable. */
static void image_after_process_death(struct image *image, const struct disk_node *from,
                                      struct disk_node *to)
{
    for (struct disk_op *op = from->ops; op; op = op->next) {
        if (time_gt(op->begun, image->now)) {
            continue;
        }
        struct disk_op *copy = disk_op_copy(to, op);
        op->copy = copy;
        op->image_round = image->round;
        if (op->twin && op->twin->image_round == image->round) {
            copy->twin = op->twin->copy;
            copy->twin->twin = copy;
        }
        for (int i = 0; i < 2; i++) {
            copy->node[i] = op->node[i] ? disk_node_ref(image_copy_node(image, op->node[i]))
                                        : nullptr;
        }
    }
}

static void image_apply_changes(struct disk_node *node)
{
    for (size_t i = 0; i < node->names_base.n; i++) {
        disk_names_set(&node->names_cur, node->names_base.v[i].name, node->names_base.v[i].node);
    }
    pages_copy(&node->cur, &node->base);
    for (const struct disk_op *op = node->ops; op; op = op->next) {
        if (node->is_dir) {
            disk_op_names(&node->names_cur, op);
        } else {
            disk_op_file(&node->cur, op);
        }
    }
}

/* Returns the copy of a node, and makes it if necessary. The names that refer to the copy own it.
 * image_drop_references drops the first reference at the end. */
static struct disk_node *image_copy_node(struct image *image, struct disk_node *node)
{
    if (node->copy_round == image->round) {
        return node->copy;
    }
    struct disk_node *copy = disk_node_new(node->is_dir);
    node->copy_round = image->round;
    node->copy = copy;
    copy->copy_round = 0;
    for (size_t i = 0; i < node->names_base.n; i++) {
        disk_names_set(&copy->names_base, node->names_base.v[i].name,
                       image_copy_node(image, node->names_base.v[i].node));
    }
    pages_copy(&copy->base, &node->base);
    if (image->power_lost) {
        image_after_power_loss(image, node, copy);
    } else {
        image_after_process_death(image, node, copy);
    }
    image_apply_changes(copy);
    return copy;
}

/* Drops the references that image_copy_node has kept while the image was being made. */
static void image_drop_references(struct image *image, struct disk_node *node)
{
    if (node->copy_round != image->round) {
        return;
    }
    node->copy_round = 0;
    for (size_t i = 0; i < node->names_base.n; i++) {
        image_drop_references(image, node->names_base.v[i].node);
    }
    for (const struct disk_op *op = node->ops; op; op = op->next) {
        for (int i = 0; i < 2; i++) {
            if (op->node[i]) {
                image_drop_references(image, op->node[i]);
            }
        }
    }
    disk_node_unref(node->copy);
    node->copy = nullptr;
}

struct disk *disk_image(struct disk *disk, struct duration now, bool power_lost, struct rng *rng)
{
    struct image image = {.now = now, .round = ++disk->round, .power_lost = power_lost, .rng = rng};
    struct disk *copy = mem_new(sizeof *copy);
    copy->root = disk_node_ref(image_copy_node(&image, disk->root));
    image_drop_references(&image, disk->root);
    return copy;
}
