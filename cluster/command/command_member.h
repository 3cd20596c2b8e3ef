/* command_member.h - commands about members. */
#ifndef CLUSTER_COMMAND_COMMAND_MEMBER_H
#define CLUSTER_COMMAND_COMMAND_MEMBER_H

#include "storage/record_path_check.h"

struct cmd_member_registered {
    uint32_t group_id;
    struct identity identity;
    struct endpoint endpoint;
    uint8_t key_server[NODE_ID_LEN];
    uint16_t sid_request;        /* 0 means one with GDOI, and none with G-IKEv2 */
    uint32_t offered_generation; /* offered in GROUPKEY-PULL message 2; E_STALE if too old */
    uint32_t offered_seq;        /* the group's sequence number then; later rekeys go to this member */
};
/* A registration that apply authorizes again at its log index: E_NOT_AUTHORIZED, E_BAD_ID, E_AUTH. */
struct cmd_member_admitted {
    struct cmd_member_registered registered;
    enum member_proof proof;
    uint64_t proof_tag;
    uint64_t proof_mark;        /* of its certificate; 0: none */
    enum peer_level peer_level; /* may be higher than ours */
    struct x509_path path;
    struct member_protocol protocol;
};
/* The member is removed, but may return with another certificate. E_STALE: it already has. */
struct cmd_member_revoked {
    uint32_t group_id;
    struct identity identity;
    uint64_t proof_mark;
};
/* The member need not be registered. E_FULL: see bars_accept_unknown. */
struct cmd_member_barred {
    uint32_t group_id;
    struct identity identity;
    char by[BARRED_BY_MAX]; /* may be empty */
};
/* bar.by names the peer. E_EXISTS: already barred. E_NOT_FOUND: that peer has no such bar to lift. */
struct cmd_peer_barred {
    struct cmd_member_barred bar;
    struct addr addr; /* as in barred_record */
    uint64_t proof_mark;
    bool lifts;
};
struct cmd_member_readmitted {
    uint32_t group_id;
    struct identity identity; /* E_NOT_FOUND: it is not barred */
};
/* A registration that a server granted without quorum. E_UNSUPPORTED: counter modes require quorum.
 * E_BARRED, E_BAD_ID, E_NOT_AUTHORIZED, E_AUTH: the member had lost access but holds keys, so they are replaced. */
struct cmd_member_served {
    uint32_t group_id;
    struct identity identity;
    struct endpoint endpoint;
    uint8_t key_server[NODE_ID_LEN];
    uint64_t served_ms; /* cluster time on that server; E_STALE if a later registration exists */
    bool has_details;   /* The following fields are set. */
    uint32_t seq;       /* the newest rekey that the server knew; after a later reset, the KEK is outdated */
    enum member_proof proof;
    uint64_t proof_mark; /* of its certificate; 0: none */
    uint64_t proof_tag;
    struct x509_path path;
    struct member_protocol protocol;
    bool has_peer_level;
    enum peer_level peer_level; /* may be higher than ours */
};
/* Resets each group that has seen a withdrawal since that time. The others are reset at their next one. */
struct cmd_holders_unknown {
    uint64_t since_ms;
    uint32_t group_id; /* 0: all groups */
};
struct cmd_member_removed {
    uint32_t group_id;
    struct identity identity;
};
/* E_NOT_FOUND unless the member is registered. */
struct cmd_member_quarantined {
    uint32_t group_id;
    struct identity identity;
    char reason[QUARANTINE_REASON_MAX];
};
/* E_NOT_FOUND unless the member is registered. */
struct cmd_member_report {
    uint32_t group_id;
    struct identity identity;
    struct member_status status; /* since_ms is not encoded; apply sets it */
};
/* A member repeated its stored status at heard_s, when its slot held stored_s (state/ks_report_time.h). */
struct slot_update {
    uint32_t slot, stored_s, heard_s;
};
enum { SLOT_UPDATE_LEN = 12 };
void slot_update_encode(struct writer *w, const struct slot_update *time);
struct slot_update slot_update_decode(struct reader *r);
/* Whether the time applies to a slot that now holds stored_s. Any other value means that it was applied
 * already, that the status has changed, or that the slot has passed to another member. */
bool slot_update_advances(const struct slot_update *time, uint32_t stored_s);
struct cmd_report_times {
    struct bytes entries; /* encoded slot_update values; those that do not apply are ignored */
};
struct cmd_path_check {
    struct path_check check;
};
struct cmd_path_accept {
    uint32_t group_id;
    struct prefix from, to; /* the LANs of the sending and the receiving site; family 0: any */
};
struct cmd_enrol_set {
    struct prefix peer;         /* one address; E_EXISTS: it has a configured key */
    struct enrolment enrolment; /* not used yet */
    bool keeps_removal;         /* A removed address is E_NOT_AUTHORIZED instead of being readmitted. */
};
struct cmd_enrol_used {
    struct prefix peer;
    uint8_t token_id[ENROL_ID_LEN];
    uint8_t request_mac[ENROL_MAC_LEN]; /* A repeated request succeeds; another one is E_REPLAY. */
    struct wrapped psk;
    struct addr sibling; /* an enrolled address whose key the router has too; family 0: none */
};

#endif
