/* announcement.h - what key servers of different clusters tell each other about a group (docs/protocols/announcements.md), whatever octets a layout makes
 * of it. Views borrow the octets that they were read from. 'has' says what came: a layout may lack a field, which is not the same as 0.
 */
#ifndef PROTO_COOP_ANNOUNCEMENT_H
#define PROTO_COOP_ANNOUNCEMENT_H

#include "base/wire.h"

enum {
    COOP_ANNOUNCEMENT_MAX = 512 * 1024, /* octets */
    COOP_PARTS_MAX = 255,               /* of one announcement */
    COOP_SECTIONS_MAX = 16,
    COOP_MEMBERS_MAX = 16384, /* records in one announcement */
    COOP_BARS_MAX = 1024,
    COOP_RANGES_MAX = 4096,
    COOP_PEERS_MAX = 8,
    COOP_RECORD_MAX = 255, /* octets */
};

enum coop_role : uint8_t { COOP_PRIMARY = 1, COOP_SECONDARY, COOP_UNKNOWN };
enum coop_why { COOP_REFRESH, COOP_CHANGE, COOP_ANSWER, COOP_SEARCH, COOP_TAKES_OVER, COOP_GIVES_AWAY };
enum coop_status : uint8_t { COOP_ALIVE = 1, COOP_DEAD, COOP_UNHEARD };
enum coop_mode { COOP_ALL_MEMBERS = 1, COOP_CHANGED_MEMBERS };
enum coop_sync_flag { COOP_EVICTING = 1, COOP_BARS_PARTIAL = 2 };
enum { COOP_BARS_EMPTY = 1 }; /* the tag of an empty list of barred members */
enum coop_part_flag { COOP_ANSWER_WANTED = 1 };
enum coop_member_flag {
    COOP_MEMBER_GONE = 1,
    COOP_MEMBER_IPV6 = 2,
    COOP_MEMBER_NAMED = 4,
    COOP_MEMBER_UNABLE = 8
};

/* What a layout can speak of: first what stands around an announcement, then its sections, then their records. */
enum coop_unit {
    COOP_PART,
    COOP_HEAD,
    COOP_SECTION,
    COOP_SA,
    COOP_KD,
    COOP_REKEY,
    COOP_MEMBERS,
    COOP_SENDER_IDS,
    COOP_PEERS,
    COOP_DENY,
    COOP_SUMMARY,
    COOP_LISTS,
    COOP_SYNC,
    COOP_BARRED,
    COOP_RUNWAY,
    COOP_MEMBER,
    COOP_RANGE,
    COOP_PEER,
    COOP_UNITS,
};

/* Records behind each other, as they came; read them with coop_record_next. */
struct coop_records {
    uint64_t count;
    struct bytes raw;
};

/* One datagram's piece of an announcement. */
struct coop_part {
    uint64_t has;
    uint64_t flags;  /* enum coop_part_flag */
    uint64_t number; /* from 0 */
    uint64_t parts;
    uint64_t sender;         /* stays for the life of a cluster or single server */
    uint64_t epoch, counter; /* together: the sequence */
    uint64_t octets;         /* of the announcement */
    uint64_t offset;
    struct bytes body;
};

struct coop_section {
    uint64_t has;
    uint64_t type, version;
    struct bytes body;
};

struct announcement {
    uint64_t has;
    uint32_t sections;   /* bits 1 << enum coop_unit */
    uint64_t role;       /* enum coop_role */
    uint64_t priority;   /* 1..255 */
    uint64_t why;        /* enum coop_why */
    uint64_t term;       /* grows with each change of the group's primary; 0: none known */
    uint8_t address[16]; /* what members know the sender by; IPv4 mapped */
    uint8_t primary[16]; /* as the sender sees it; zeros: none */
    uint64_t pseudotime_us;
    uint64_t state;  /* grows with each change of keys, policy or members at the sender */
    uint64_t digest; /* of the policy */
    uint64_t identity_type;
    struct bytes identity;
    struct bytes sa, kd, deny; /* bodies of payloads (RFC 6407 5.2, 5.6) */
    uint64_t push_seq, kek_lifetime_s, tek_lifetime_s, newest_used_s; /* COOP_REKEY */
    uint64_t members_mode, members_since; /* since: the number of the list that changes build on */
    struct coop_records members;          /* struct coop_member */
    uint64_t sender_id_bits;
    struct coop_records ranges; /* struct coop_range */
    struct coop_records peers;  /* struct coop_peer */
    uint64_t registered;        /* COOP_SUMMARY: members that are registered with the sender */
    uint64_t list,
        list_heard; /* COOP_LISTS: numbers of the sender's list of members, and of the receiver's that it has */
    uint64_t bars, bars_applied, exposed, sync_flags; /* COOP_SYNC */
    struct bytes live_spis;                           /* COOP_SYNC: four octets each, oldest first */
    uint64_t runway_base;                             /* SPI of the TEK that the runway follows */
    struct bytes barred, runway;                      /* records, see shared.h */
};

struct coop_member {
    uint64_t has;
    uint64_t flags; /* enum coop_member_flag */
    uint64_t port;
    uint8_t address[16];
    uint64_t registered_s; /* ago */
    uint64_t identity_type;
    struct bytes identity;
};

struct coop_range {
    uint64_t has;
    uint64_t first, last;
};

struct coop_peer {
    uint64_t has;
    uint8_t address[16];
    uint64_t priority, role, status, heard_s;
};

#endif
