/* tek_replay.h - a TEK's time-based anti-replay terms (docs/design/decisions/sequence-time.md). Pure.
 *
 * With REPLAY_IN_SEQUENCE, the key's life is divided into slots, and each slot owns a block of ESP sequence
 * numbers. A sender never uses a number below the block of the current slot. A receiver drops the numbers
 * of every slot that began more than a window ago. The last eighth of the numbers belongs to no slot: it
 * carries a sender that has run ahead until it gets a new key. */
#ifndef PROTO_GROUP_TEK_REPLAY_H
#define PROTO_GROUP_TEK_REPLAY_H

#include <stdbool.h>

#include "base/wire.h"

/* Where a packet carries its time. The values are sent and stored. */
enum replay_format {
    REPLAY_UNSPECIFIED, /* The group's setting applies, in the IV format. */
    REPLAY_OFF,
    REPLAY_IN_IV,       /* Only the user backend supports it. */
    REPLAY_IN_SEQUENCE, /* AES-CBC only: setting the kernel's counter could repeat an AES-GCM nonce. */
};
#define REPLAY_FORMAT_BIT(format) (1U << (format))
/* With those bits: the member sends and adopts time notices, and expects the default attribute. */
constexpr uint8_t REPLAY_DEFAULT_BIT = 0x80;

enum {
    REPLAY_WINDOW_MS_MAX = 100000,
    REPLAY_DEFAULT_WINDOW_MS = 30000, /* It covers an agent's handover, and 12 hours of drift at 400 ppm. */
    REPLAY_SEQUENCE_WINDOW_MS_MIN = 2000, /* A shorter window leaves no room for slots and clock errors. */
    REPLAY_SLOT_BITS_MIN = 12,
    TEK_REPLAY_LEN = 1 + 4 + 8 + 4 + 1,
};
constexpr uint32_t REPLAY_SEQUENCE_END = 0xe0000000; /* the first number that belongs to no slot */

struct tek_replay {
    enum replay_format format;
    uint32_t window_ms; /* 0 unless the format carries a time */
    /* REPLAY_IN_SEQUENCE only: */
    uint64_t origin_us; /* the pseudotime at which slot 0 begins */
    uint32_t slot_us;
    uint8_t slot_bits; /* A slot has 2^slot_bits numbers. */
};

/* The terms of a new key, without the origin. The window is ignored if the format has none. */
struct tek_replay tek_replay_plan(enum replay_format format, uint32_t window_ms, uint32_t lifetime_s);
bool tek_replay_is_valid(const struct tek_replay *replay);
/* Resolves REPLAY_UNSPECIFIED by the group's window, which is 0 if the group has no anti-replay. */
struct tek_replay tek_replay_resolve(const struct tek_replay *replay, uint32_t group_window_ms);
const char *replay_format_name(enum replay_format format); /* "off", "iv" or "sequence" */
void tek_replay_write(struct writer *w, const struct tek_replay *replay);
/* Fails with E_UNSUPPORTED for an unknown format, and with E_RANGE. */
void tek_replay_read(struct reader *r, struct tek_replay *out);

/* The rest requires REPLAY_IN_SEQUENCE. Slots are numbered up to tek_replay_end_slot, which never ends. */

uint32_t tek_replay_end_slot(const struct tek_replay *replay);
uint32_t tek_replay_slot_at(const struct tek_replay *replay, uint64_t pseudotime_us);
uint32_t tek_replay_slot_of(const struct tek_replay *replay, uint32_t seq);
uint64_t tek_replay_slot_start_us(const struct tek_replay *replay, uint32_t slot);
/* The lowest value for a sender's counter at that time. The next packet has the following number. */
uint32_t tek_replay_floor(const struct tek_replay *replay, uint64_t pseudotime_us);
/* How far a sender's counter is ahead of that time; 0 if it is not. */
uint64_t tek_replay_lead_us(const struct tek_replay *replay, uint32_t seq, uint64_t pseudotime_us);
/* The packets per second that a member can send without running ahead. */
uint32_t tek_replay_share_pps(const struct tek_replay *replay);

#endif
