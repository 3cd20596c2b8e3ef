/* finding.h - the results of the host checks (finding.def). Each text names an obstacle and its remedy. Pure. */
#ifndef GM_AGENT_CHECK_FINDING_H
#define GM_AGENT_CHECK_FINDING_H

#include "gm-agent/member/agent_condition.h"
#include "gm-agent/site/router.h"
#include "proto/group/covered_session.h"

enum { FINDING_LIST_MAX = 24 };

/* Each scope includes the previous ones. */
enum check_scope {
    CHECK_FAST,    /* It is fast enough for the event loop. */
    CHECK_WORKER,  /* It needs a worker thread. */
    CHECK_COMMAND, /* Only "gm-agent -t" and enrolment check it. */
};

/* What disproves a finding. */
enum finding_evidence {
    EVIDENCE_NONE,
    EVIDENCE_TRAFFIC,         /* The guard's meter sees protected traffic that is forwarded both ways. */
    EVIDENCE_TRAFFIC_OR_IDLE, /* The same, or no other site sends to this one. */
    EVIDENCE_NO_DROPS,        /* The guard drops nothing. Otherwise, the finding explains the drops. */
    EVIDENCE_NO_SYMPTOM,      /* The counters do not raise the finding's condition. */
};

enum host_finding_id {
#define HOST_FINDING(name, ...) FINDING_##name,
#include "gm-agent/check/finding.def"
#undef HOST_FINDING
    HOST_FINDING_COUNT
};

struct finding_info {
    enum agent_condition condition;
    enum finding_evidence evidence;
    enum check_scope scope;
};
extern const struct finding_info finding_table[HOST_FINDING_COUNT];

struct host_finding {
    enum host_finding_id id;
    bool is_logged;
    char unlisted[GM_DEVICE_MAX]; /* An unlisted interface that may be a LAN, or empty. */
    char text[ROUTER_TEXT_MAX];
};

/* Starts zeroed. Suggested firewall rules must be added in the order of the list. */
struct finding_list {
    size_t count;
    struct host_finding items[FINDING_LIST_MAX];
    uint64_t firewall_digest;       /* See firewall_forwarding_digest. */
    bool legacy_unread;             /* The rules of iptables-legacy, if any, could not be read. */
    struct covered_session covered; /* The subject of the first FINDING_ROUTING_IN_ACL. */
};

/* Returns the new entry, or nullptr if the list is full or has the text already. */
struct host_finding *finding_add(struct finding_list *list, enum host_finding_id id, const char *format, ...)
    PRINTF_LIKE(3, 4);
/* Returns the entry with this text, or nullptr. */
const struct host_finding *finding_find(const struct finding_list *list, const char *text);
/* True if forwarded traffic can disprove it. */
bool finding_awaits_traffic(const struct host_finding *finding);
/* Replaces the list's fast findings with those of fresh. Returns false, and changes nothing, if they are the same. */
bool finding_replace_fast(struct finding_list *list, const struct finding_list *fresh);

#endif
