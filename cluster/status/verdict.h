/* verdict.h - a verdict is the health report that a key server sends in each heartbeat.
 *
 * The sender turns its conditions (condition.def) into findings, each with a kind and a text. The receiver
 * needs to know only the kinds, so a new condition reaches every server, even one of an older release. */
#ifndef CLUSTER_STATUS_VERDICT_H
#define CLUSTER_STATUS_VERDICT_H

#include "base/addr.h"
#include "cluster/status/readiness.h"
#include "storage/record.h"

/* What the operator should know about a healthy server. Peers receive them in this order. */
enum verdict_note { NOTE_RESTART, NOTE_CERTIFICATE, VERDICT_NOTE_COUNT };

enum {
    SERVER_NAME_MAX = 64,    /* bytes of node.name, with NUL */
    VERDICT_FRESH_MS = 5000, /* Older information does not show that a server is healthy. */
    VERDICT_FINDING_MAX = 4,
    OBSERVATION_TEXT_MAX = 160,
    OBSERVATION_HALF_OPEN_MS = 32000, /* A half-open exchange is observed at most this long after it began. */
    OBSERVATION_SHARED_MAX = 24,      /* in one heartbeat */
    VERDICT_LEN_MAX = 9 + SERVER_NAME_MAX +
                      (VERDICT_FINDING_MAX + VERDICT_NOTE_COUNT) * (1 + READINESS_TEXT_MAX) +
                      OBSERVATION_SHARED_MAX * (34 + GROUP_NAME_MAX + OBSERVATION_TEXT_MAX),
};

/* The values of both enums are sent to peers, so add new ones at the end. */
enum finding_kind {
    FINDING_NOT_READY, /* any condition with status 503 that has no kind of its own */
    FINDING_IMPAIRED,  /* the same for status 200 */
    FINDING_RESTARTING,
    FINDING_DIVERGED,
    FINDING_CERTIFICATE,
    FINDING_CERTIFICATE_EXPIRES,
    FINDING_DISK_SPACE,
    FINDING_CRL_REJECTED,
    FINDING_CRL_OVERDUE,
    FINDING_CRL_TIMER,
    FINDING_BACKUP_TIMER,
    FINDING_CONFIG_REJECTED,
    FINDING_CERTIFICATE_REJECTED,
    FINDING_KIND_COUNT
};

enum observation_kind {
    OBSERVED_WRONG_KEY,
    OBSERVED_PHASE1,          /* a failed IKE exchange that has no kind of its own */
    OBSERVED_SERVER_REJECTED, /* The member rejected this server. */
    OBSERVED_REPLY_LOST,
    OBSERVED_UNKNOWN_GROUP,
    OBSERVED_UNAUTHORIZED,
    OBSERVED_PROTOCOL,
    OBSERVED_NO_CAPACITY,
    OBSERVED_UNKNOWN_PEER, /* No pre-shared key covers the address. */
    OBSERVED_BARRED,
    OBSERVED_UPSTREAM, /* A group is out of sync with the external key server that it follows. */
    OBSERVED_PEER_CLUSTER,
    OBSERVED_REPLACED,  /* The member refuses this cluster, because it has used a restored copy. */
    OBSERVED_TOO_OLD,   /* The agent lacks the anti-replay format that the group needs. */
    OBSERVED_HALF_OPEN, /* An IKE exchange timed out before the peer authenticated. */
    OBSERVED_NO_PPK,
    OBSERVED_REVOKED,
    OBSERVED_CERTIFICATE, /* Its certificate is rejected for another reason. */
    OBSERVED_ANTI_REPLAY, /* This and the next two concern third-party routers. */
    OBSERVED_POLICY_UNANSWERED,
    OBSERVED_REKEYS_UNUSED,
    OBSERVATION_KIND_COUNT
};

struct finding {
    enum finding_kind kind;
    char text[READINESS_TEXT_MAX];
};

struct verdict {
    char name[SERVER_NAME_MAX]; /* node.name; empty if it is not set */
    bool ready, has_quorum, disk_stalled;
    uint8_t unreachable; /* the number of key servers to which the sender has no connection */
    uint8_t obstacles;   /* to registration: a set of OBSTACLE_BIT values */
    size_t finding_count;
    struct finding findings[VERDICT_FINDING_MAX];       /* in order of precedence */
    char notes[VERDICT_NOTE_COUNT][READINESS_TEXT_MAX]; /* empty unless they apply */
};

/* A problem that one server has seen with a member or an external key server. It is not replicated. */
struct observation {
    enum observation_kind kind;
    struct addr address;        /* Its family is 0 if there is none. */
    char group[GROUP_NAME_MAX]; /* empty for a failed registration */
    uint32_t first_s;           /* how long ago it was first seen */
    uint32_t age_ms;            /* how long ago it was last seen */
    char text[OBSERVATION_TEXT_MAX];
    uint64_t branch_tag; /* of the provisioned branch as which the peer has authenticated; 0: none */
};

struct observations {
    size_t count;
    uint16_t omitted; /* further ones that did not fit */
    struct observation list[OBSERVATION_SHARED_MAX];
};

/* Sets ready and the findings. details[c], unless NULL, replaces "%s" in the text of condition c. */
void verdict_set_findings(struct verdict *verdict, condition_set conditions,
                          const char *const details[CONDITION_NONE]);
/* A name consists of letters, digits, '-', '_' and '.', and may be empty. */
bool server_name_is_valid(const char *name);

/* observations may be NULL, which tells the receiver to keep the previous ones. */
void verdict_encode(struct writer *w, const struct verdict *verdict, const struct observations *observations);
/* Texts are made printable, and trailing fields of a later build are ignored. *has_observations says whether
 * observations was filled. After an error the outputs must not be used. */
err_t verdict_decode(struct verdict *out, struct observations *observations, bool *has_observations,
                     struct bytes body) MUST_USE;

#endif
