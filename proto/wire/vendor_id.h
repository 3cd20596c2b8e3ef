/* vendor_id.h - the vendor ids that mean something to us. No public one exists for GDOI or COOP. */
#ifndef PROTO_WIRE_VENDOR_ID_H
#define PROTO_WIRE_VENDOR_ID_H

#include <stdbool.h>

#include "base/wire.h"

enum vendor_id {
    VENDOR_UNKNOWN = 0,
    VENDOR_DPD = 1 << 0, /* RFC 3706 */
    VENDOR_NATT_RFC3947 = 1 << 1,
    VENDOR_CISCO_UNITY = 1 << 2,
    VENDOR_XAUTH = 1 << 3,
    VENDOR_FRAGMENTATION = 1 << 4,
    VENDOR_QUORATE = 1 << 5,       /* ours: the peer speaks Quorate's private extensions */
    VENDOR_QUORATE_BUILD = 1 << 6, /* ours: and which build it is. Only behind VENDOR_QUORATE, and sealed */
};

/* What a peer can do beyond RFC 6407, as one number that only grows: who has a level has all below it. */
enum peer_level : uint8_t {
    PEER_FOREIGN = 0,  /* nothing that we know of */
    PEER_FIRST = 1,    /* Quorate before builds told their level */
    PEER_REPORTS = 2,  /* tells its version and its state (gdoi/member_report.h) */
    PEER_ENTRIES = 3,  /* takes deny entries, 256 entries, and messages of 32 kB (gdoi/entry_list.h) */
    PEER_MODES = 4,    /* follows the group's mode, and keeps its ACL across POLICY_FORM_STANDARD rekeys */
    PEER_CONFIRMS = 5, /* confirms the steps of a key replacement (group/key_status.h) */
    PEER_KEEPS_SIDS =
        6, /* keeps its sender IDs if a G-IKEv2 registration brings none for the TEKs that it has */
    PEER_TEK_REPLAY = 7, /* follows the anti-replay terms of each TEK, in any format (group/tek_replay.h) */
    PEER_OLDEST = PEER_TEK_REPLAY, /* A server refuses older agents; an agent treats older servers as foreign. */
    PEER_LEVEL = PEER_TEK_REPLAY,  /* ours */
};

/* True for an agent that can carry a packet's time only in the IV. */
static inline bool peer_level_is_iv_only(uint8_t level)
{
    return level != PEER_FOREIGN && level < PEER_TEK_REPLAY;
}

struct vendor_build {
    enum peer_level level; /* higher than ours from a newer build */
    uint8_t version[3]; /* major, minor, patch; all 0: not told */
};

/* Looks at the whole body; a Unity version and the fragmentation flags may be any. */
enum vendor_id vendor_id_classify(struct bytes body);
/* The bytes to send for one of the above; empty for VENDOR_UNKNOWN. Static. */
struct bytes vendor_id_bytes(enum vendor_id id);
/* What a body says that is a VENDOR_QUORATE_BUILD. */
struct vendor_build vendor_build_read(struct bytes body);

#endif
