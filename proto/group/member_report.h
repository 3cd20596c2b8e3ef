/* member_report.h - what a member tells its key server of itself, and the answer: is it up to date? Both are the data of a
 * Notify under the phase-1 SA between them; RFC 6407 has neither. The types are of the private range, and only peers of level
 * PEER_REPORTS are sent any. What a later build adds stands behind the rest, and is passed over. Pure.
 *
 *   report: "quorate2" | number (4) | group: type, length, identity | level, major, minor, patch | data path (1)
 *           | KEK SPI (16) | newest push (4) | SPI that others use and it lacks (4) | three texts, each behind its length (1):
 *           back end, why the data path does not work, the latest failure of any kind | its wall clock, seconds since 1970 (8)
 *           | optionally the mode in effect (1) and the digest of the group's ACL and mode (8)
 *           | optionally the average time between reports in seconds (2), and then its keys (key_status.h)
 *           | optionally the pseudotime under its outbound key in microseconds (8), and 1 if it needs a new key, else 0 (1)
 *           | optionally the key servers that it knows: count (1), tags (4 each). The pseudotime before them may be 0.
 *           | optionally the kind of its problem (1). The count before it may be 0.
 *           | optionally the anti-replay formats that its data path supports, as bits; 0x40 marks a routine report (1)
 *           | optionally its site (site.h) and its paths (path_report.h), and then optionally a routing
 *             session that the ACL covers (covered_session.h)
 *   answer: "quorate3" | number (4) | KEK SPI (16) | newest push (4) | register again (1) | its wall clock, as above (8)
 *           | optionally the cluster's servers (server_list.h), and then optionally 1 to request an early report, else 0 (1)
 *           | optionally a directive for its keys (key_status.h), and then optionally 1 if the server has no quorum, else 0 (1)
 *           | optionally the group's pseudotime in microseconds (8), and then optionally a plan (path_report.h)
 *           The directive may be empty only if something follows it. */
#ifndef PROTO_GROUP_MEMBER_REPORT_H
#define PROTO_GROUP_MEMBER_REPORT_H

#include "proto/group/covered_session.h"
#include "proto/group/key_status.h"
#include "proto/group/path_report.h"
#include "proto/group/policy.h"
#include "proto/group/server_list.h"
#include "proto/wire/id_payload.h"
#include "proto/wire/vendor_id.h"

enum {
    REPORT_BACKEND_MAX = 16, /* bytes with NUL */
    REPORT_TEXT_MAX = 96,    /* the same */
    REPORT_LEN_MAX = 8 + 4 + 2 + ID_DATA_MAX + 4 + 1 + KEK_SPI_LEN + 4 + 4 + REPORT_BACKEND_MAX +
                     2 * REPORT_TEXT_MAX + 8 + 9 + 2 + KEY_STATUS_LEN_MAX + 9 + 1 + 4 * SERVER_LIST_MAX + 2 +
                     SITE_LEN_MAX + PATH_REPORT_LEN_MAX + COVERED_SESSION_LEN_MAX,
    REPORT_INTERVAL_S = 240,                             /* of an agent that sends none */
    REPORT_ANSWER_LEN = 8 + 4 + KEK_SPI_LEN + 4 + 1 + 8, /* without servers */
    REPORT_ANSWER_LEN_MAX =
        REPORT_ANSWER_LEN + SERVER_LIST_LEN_MAX + 1 + KEY_DIRECTIVE_LEN_MAX + 1 + 8 + PATH_PLAN_LEN_MAX,
};

enum report_datapath {
    REPORT_DATAPATH_UNKNOWN,
    REPORT_DATAPATH_WORKS,
    REPORT_DATAPATH_FAILED, /* policy or keys could not be installed */
    REPORT_DATAPATH_CLOSED, /* no policy, or no key to send on: what is protected is dropped */
    REPORT_DATAPATH_OPEN,   /* no policy yet, and that lets everything pass in clear, by choice */
    REPORT_DATAPATH_NONE,   /* it fetches keys and touches no packet */
};
const char *report_datapath_name(enum report_datapath state); /* "works", "failed" ...: static */

/* The kind of a member's worst condition, whose text is in member_report.why. A key server needs only the kind
 * to judge it. The values are sent and stored; an unknown one is read as REPORT_PROBLEM_TRAFFIC. */
enum report_problem {
    REPORT_PROBLEM_NONE,
    REPORT_PROBLEM_TRAFFIC,     /* Some protected traffic is lost, or is at risk. */
    REPORT_PROBLEM_BLOCKED,     /* Protected traffic does not flow, although keys and policy are installed. */
    REPORT_PROBLEM_UNPROTECTED, /* The ACL protects none of its traffic. */
    REPORT_PROBLEM_KEYS,        /* Its keys are out of date, and it fails to register. */
    REPORT_PROBLEM_REPLACED,    /* It refuses this cluster, which a restore or recovery has replaced. */
    REPORT_PROBLEM_NO_REPLIES,  /* It keeps sending ESP and receives none, which may be intended. */
    REPORT_PROBLEM_STOPPED,     /* The agent is exiting, and removes its data path. */
    REPORT_PROBLEM_UNLISTED,    /* An interface that may be a LAN is not listed, so encryption blocks it. */
    REPORT_PROBLEM_COUNT
};

struct report_time {
    uint64_t pseudotime_us; /* 0: not sent */
    bool needs_key;         /* It is ahead of the key server's, and cannot step back under this key. */
};
/* How far a member may be ahead and still converge by running slower: half of the window, but at least 1 s. */
uint64_t report_time_tolerance_us(uint32_t window_ms);

struct member_report {
    uint32_t number; /* random; the answer has it again */
    struct identity group;
    struct vendor_build build;
    enum report_datapath datapath;
    uint8_t kek_spi[KEK_SPI_LEN]; /* zeros: none */
    uint32_t seq;                 /* of the newest push that it took, or was told when it registered */
    uint32_t lacks_spi;           /* ESP comes under it, and it has no such key; 0: none */
    char backend[REPORT_BACKEND_MAX];
    char why[REPORT_TEXT_MAX];     /* printable ASCII, or empty */
    char failure[REPORT_TEXT_MAX]; /* likewise */
    uint64_t wall_s;               /* 0: not told */
    enum group_mode mode;
    uint64_t terms_digest;       /* see policy_terms_digest; 0: neither it nor the mode was sent */
    uint16_t interval_s;         /* 0: not sent */
    struct key_status keys;      /* sent only with interval_s */
    struct report_time time;     /* sent only with keys */
    struct server_tags servers;  /* configured and learned; sent only with keys; empty: not sent */
    enum report_problem problem; /* sent only with keys */
    uint8_t replay_formats;      /* of REPLAY_FORMAT_BIT; sent only with keys; 0: not sent */
    bool is_routine;             /* No hint preceded it, so the member may not hear the servers. */
    bool has_site;               /* The next two are sent, but only with keys. */
    struct site site;            /* without a host name if the member has yet to examine its router */
    struct path_report paths;
    struct covered_session covered; /* sent only with them */
};

struct report_answer {
    uint32_t number;
    uint8_t kek_spi[KEK_SPI_LEN]; /* of the group now */
    uint32_t seq;                 /* of its newest push */
    bool register_again; /* whatever the number is: the member is not known, or lacks a key that is in use */
    uint64_t wall_s;     /* 0: not told */
    struct server_list cluster; /* empty: not sent */
    bool report_soon;           /* the report could not be recorded; sent only with the cluster */
    struct key_directive keys;
    bool no_quorum;         /* Other servers may have newer keys. */
    uint64_t pseudotime_us; /* 0: not sent */
    bool has_plan;          /* If not, the member keeps its plan. */
    struct path_plan plan;
};

/* What is not printable becomes '?', what is too long is cut. */
void member_report_encode(struct writer *w, const struct member_report *report);
/* E_UNSUPPORTED: not such a word. E_TRUNCATED, E_BAD_LENGTH, E_RANGE. */
err_t member_report_decode(struct member_report *out, struct bytes data);
void report_answer_encode(struct writer *w, const struct report_answer *answer);
err_t report_answer_decode(struct report_answer *out, struct bytes data);

#endif
