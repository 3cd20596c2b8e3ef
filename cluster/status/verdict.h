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

enum finding_kind {
#define FINDING(number, id, cause) FINDING_##id,
#include "cluster/status/finding.def"
#undef FINDING
    FINDING_KIND_COUNT
};

enum observation_kind {
#define OBSERVATION(number, id, cause, detail) OBSERVED_##id,
#include "cluster/status/observation.def"
#undef OBSERVATION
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
                     struct bytes body);

#endif
