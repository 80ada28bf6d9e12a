/* previous.h: what version 0.3 sends and stores in another form than this version. It is used only
 * by the other files named previous.c, and is replaced with them in the next version. */
#ifndef HOLDFAST_PROTOCOL_ADMIN_PREVIOUS_H
#define HOLDFAST_PROTOCOL_ADMIN_PREVIOUS_H

#include "protocol/admin/states.h"
#include "protocol/policy/findings.h"

/* Version 0.3 packs a server's channel notes and its pending demotion into `unfinished`. */
enum {
    PREVIOUS_STANDARD = 1 << 7, /* the bits below it are enum unfinished_work */
    PREVIOUS_STOPPED = 1 << 8,
    PREVIOUS_DELAY_SHIFT = 9,
    PREVIOUS_DELAY_MAX = (1 << 22) - 1, /* seconds; like 0.3, we store a longer delay as this */
    PREVIOUS_DEMOTION_SHIFT = 31
};

static inline uint32_t previous_pack(uint32_t unfinished, struct channel_notes channel,
                                     bool demotion_pending)
{
    uint32_t delay = channel.delay < PREVIOUS_DELAY_MAX ? channel.delay : PREVIOUS_DELAY_MAX;
    return unfinished % PREVIOUS_STANDARD | (channel.is_standard ? PREVIOUS_STANDARD : 0) |
           (channel.is_stopped ? PREVIOUS_STOPPED : 0) | delay << PREVIOUS_DELAY_SHIFT |
           (uint32_t)demotion_pending << PREVIOUS_DEMOTION_SHIFT;
}

static inline void previous_unpack(uint32_t packed, uint32_t *unfinished,
                                   struct channel_notes *channel, bool *demotion_pending)
{
    *unfinished = packed % PREVIOUS_STANDARD;
    *channel = (struct channel_notes){.is_standard = packed & PREVIOUS_STANDARD,
                                      .is_stopped = packed & PREVIOUS_STOPPED,
                                      .delay = packed >> PREVIOUS_DELAY_SHIFT & PREVIOUS_DELAY_MAX};
    *demotion_pending = packed >> PREVIOUS_DEMOTION_SHIFT;
}

/* Version 0.3 stores one sentence for a failed check, and "" for one that has passed. */
static inline struct check_findings previous_findings(const char *sentence)
{
    struct check_findings found = {.n = 0};
    if (sentence[0]) {
        check_findings_add(&found, finding_of_text(FOUND_text, sentence));
    }
    return found;
}

#endif
