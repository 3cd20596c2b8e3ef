/* agent.h - the group member as a pure core: (state, event, now) -> effects. It decides when to register and
 * with whom, takes rekeys, answers them, and says what the data path must do. No clock, no I/O; log lines go
 * out by event(). Keys are kept until they end, whatever happens to a registration meanwhile (fail-close
 * comes only then). */
#ifndef GM_AGENT_MEMBER_AGENT_H
#define GM_AGENT_MEMBER_AGENT_H

#include "gm-agent/datapath/datapath.h"
#include "gm-agent/datapath/packet/tek_table.h"
#include "gm-agent/member/exemptions.h"
#include "gm-agent/member/key_times.h"
#include "proto/gdoi/member_registration.h"
#include "proto/gdoi/rekey_listen.h"
#include "proto/gikev2/gsa_rekey.h"
#include "proto/group/member_report.h"

enum {
    AGENT_SEND_MAX = 12,           /* datagrams of one step */
    AGENT_REGISTER_GAP_MS = 1000,  /* shortest time between the starts of two rounds over the server list */
    AGENT_DELETE_JITTER_MS = 5000, /* after deleted keys all members come at once, or rather not */
    AGENT_GROUP_SPREAD_MS =
        30000, /* the same where all heard it in one moment, by multicast, and can still send */
    AGENT_OWED_REST_MS =
        10000, /* between two registrations for something that no rekey brings; doubled each time ... */
    AGENT_OWED_REST_MS_MAX = 600000,             /* ... up to this ... */
    AGENT_OWED_FORGET_MS = 1800000,              /* ... and forgotten after so long without one */
    AGENT_WHY_MAX = 96,                          /* bytes with NUL */
    AGENT_PUSH_WAIT_MS = 2000,                   /* a rekey that others have may be on its way to us */
    AGENT_ASK_GAP_MS = 1000 * REPORT_INTERVAL_S, /* by default between two reports, half of it more or less */
    AGENT_ASK_SOON_MS = 30000,                   /* the same, while the key server cannot record them */
    AGENT_ASK_REST_MS = 5000,                    /* at least, but for repeats */
    AGENT_ASK_WAIT_MS = 1000,                    /* for the answer, doubled each time */
    AGENT_ASK_TRIES = 3,                         /* then we look for a key server that answers */
    AGENT_QUIET_MS = 60000,                      /* so long one that did not answer comes behind the others */
    AGENT_SEARCH_REST_MS = 30000,     /* after a search for a server with quorum that reached no server */
    AGENT_NO_QUORUM_REST_MS = 120000, /* after one in which every server lacked a quorum */
    AGENT_HINT_ASK_MS = 30000,        /* between two questions for something that anybody can forge */
    AGENT_HINT_REGISTER_MS =
        600000, /* the same for registrations, where nobody can be asked: each costs a sender id */
    AGENT_HINT_GRACE_MS =
        60000, /* behind a registration no hint counts: others still get what was before it */
    AGENT_NETWORK_WAIT_MS = 500,         /* a device that is up is not yet a way */
    AGENT_UNSUPPORTED_RETRY_MS = 600000, /* a policy that we cannot do is not asked for every minute */
    AGENT_REFUSAL_GAP_MS = 60000,        /* between two words about rekeys that we cannot do */
    AGENT_APPLY_RETRY_MS = 5000,         /* the data path refused: try again */
    AGENT_LOSS_SHOWN_MS = 180000, /* how long the loss of one rekey or its acknowledgements is a fault */
    AGENT_ACK_TRANSIT_MS = 800,   /* a copy that follows sooner may have crossed the acknowledgement */
    AGENT_BACKOFF_DOUBLINGS_MAX = 12,
    AGENT_LOG_LINES_MAX = 5,      /* of refused rekeys, a second */
    AGENT_GROUP_JITTER_MS = 2000, /* of answers to a multicast where the configuration says none */
    AGENT_JITTER_MS_MAX = 5000,   /* RFC 8263 7 */
};

enum rekey_transport { REKEY_TRANSPORT_NONE, REKEY_TRANSPORT_UNICAST, REKEY_TRANSPORT_MULTICAST };

enum agent_event_kind {
    AGENT_EVENT_START,
    AGENT_EVENT_TIMER,
    AGENT_EVENT_DATAGRAM, /* from, group, datagram */
    AGENT_EVENT_JOB_DONE, /* job (consumed), job_id */
    AGENT_EVENT_APPLIED,  /* follows effects.apply, or a repair: err, why, obstacle, sids_lost */
    AGENT_EVENT_SERVERS,  /* the name of a key server has resolved to a new address */
    AGENT_EVENT_NETWORK,  /* interfaces, addresses or routes have changed, maybe for the better */
    AGENT_EVENT_AWAY,     /* our address is not there: nobody can be asked */
    AGENT_EVENT_HOME,     /* it is there again; moved: as another one, which the configuration has now */
    AGENT_EVENT_ROUTER,   /* something on this machine is in the way: why */
    AGENT_EVENT_LACKS, /* ESP comes under a key of the group that is not here: spi, 0 if that is not known */
    AGENT_EVENT_UNTIMELY,   /* Time-based anti-replay has rejected authentic packets. */
    AGENT_EVENT_NEEDS_SIDS, /* see datapath_ops.needs_sids */
    AGENT_EVENT_ASK,        /* somebody looks: the next report is due now */
    AGENT_EVENT_CLEAR,      /* the operator: drop the keys and register again */
    AGENT_EVENT_STOP,
};

struct agent_event {
    enum agent_event_kind kind;
    struct endpoint from;
    struct addr group; /* multicast that it was sent to; family 0: to our own address */
    struct bytes datagram;
    uint64_t
        now_s; /* DATAGRAM, TIMER: seconds since 1970, for the validity of certificates and for reports */
    struct mm_job *job;
    uint64_t job_id;
    err_t err;
    const char *why;
    const char *obstacle; /* static text, or NULL: see reconcile_outcome */
    bool sids_lost;
    uint32_t spi;
    bool moved;
};

struct agent_send {
    struct endpoint to;
    size_t len;
    uint8_t data[ISAKMP_MESSAGE_FIRST];
};

struct agent_effects {
    struct agent_send sends[AGENT_SEND_MAX];
    size_t send_count;
    bool compute; /* run the job, give it back as JOB_DONE with its id */
    struct mm_job job;
    uint64_t job_id;
    bool apply;          /* make the data path as agent_datapath_state says, then APPLIED */
    uint64_t wake_at_ms; /* TIMER is due then; TIME_NEVER */
};

struct agent_stats {
    uint32_t attempts; /* registrations begun, one per server */
    uint32_t registrations;
    uint32_t failures;
    uint32_t rekeys;       /* taken, since start */
    uint32_t rekeys_since; /* taken since the latest registration */
    uint32_t acks;
    uint32_t repeated;
    uint32_t replayed;
    uint32_t refused; /* rekeys that were not genuine or not understood */
    uint32_t unknown_kek;
    uint32_t strays;         /* datagrams of no exchange of ours */
    uint32_t repeated_since; /* copies of the latest rekey behind its answer */
    struct addr replayed_from;
    uint64_t replayed_ms; /* monotonic, the latest; 0: none */
    uint32_t unheard_seq; /* the newest rekey that did not come: the key server told its number */
    uint64_t unheard_ms;  /* when; 0: a rekey has come since */
    bool unheard_again;   /* an earlier rekey was missed too, and none arrived in between */
    struct endpoint last_rekey_from;
    uint32_t last_rekey_seq;
    uint64_t last_rekey_ms; /* monotonic; 0: none */
};

/* Where the latest registration ended that brought nothing. */
enum agent_stuck {
    STUCK_NOWHERE,
    STUCK_SILENT,  /* no answer at all */
    STUCK_SECRET,  /* no answer to what the pre-shared key protects */
    STUCK_PHASE1,  /* phase 1, for another reason */
    STUCK_LOST,    /* phase 1 is up, and nothing came behind it */
    STUCK_REFUSED, /* the key server said no */
    STUCK_POLICY,  /* the policy came, and cannot be used here */
};

/* A registration that is owed, see agent_behind.c. */
struct agent_owed {
    uint64_t since_ms; /* one that begins from then on pays it; 0: nothing is owed */
    uint32_t cured_by; /* a push with this number does too, if none before it is missing; 0: none does */
    char why[AGENT_WHY_MAX]; /* of the latest */
    uint64_t paid_ms;        /* the latest; 0: never */
    unsigned in_row;
    uint32_t known; /* the newest rekey of which a registration was owed: the key server told its number */
};

/* Reports to the key server, see agent_ask.c. */
struct agent_ask {
    bool able;        /* the key server of the latest phase 1 takes them */
    bool is_outdated; /* The status has changed since the latest report was sent. */
    uint64_t at_ms;   /* the next one */
    uint64_t sent_ms; /* the latest; 0: none */
    uint32_t number;  /* of the one that waits for its answer; 0: none */
    unsigned tries;   /* without an answer */
    unsigned rounds;  /* over all key servers, in vain */
    uint32_t lacks_spi;
    uint64_t hint_ms;        /* of the latest that counted; 0: none */
    struct addr prompted_by; /* unauthenticated source of the latest liveness hint */
    uint64_t prompted_ms;
};

/* What is known about which key servers have current state, see agent_register.c. Sets have a bit per server. */
struct agent_freshness {
    uint32_t seq;            /* of the latest rekey or registration; it survives the deletion of the KEK */
    uint32_t requested_by;   /* the server whose answer to a report made a registration necessary */
    uint32_t without_quorum; /* the servers that said so during the current search */
    uint64_t next_search_ms; /* No search for a server with quorum starts earlier. */
    /* The least outdated server of this round, which is used if no other has current keys: */
    enum { FALLBACK_NONE, FALLBACK_KNOWN, FALLBACK_IN_USE } fallback;
    size_t fallback_server;
    uint32_t fallback_seq;
};

/* The search for a successor of the member's cluster, see agent_succession.c. */
struct agent_succession {
    struct lineage current;     /* of the latest registration */
    uint64_t query_ms, sent_ms; /* the next query and the latest */
    size_t next_server;
    bool repeated;  /* The first round of queries is over. */
    unsigned hints; /* that caused queries in a row */
    uint8_t cookie[COOKIE_LEN];
};

/* An IKEv2 session with a key server, see agent_gikev2.c. */
struct agent_session {
    struct ike2_session ike;
    struct endpoint server; /* as configured; behind NAT, datagrams go to its port 4500 */
    uint64_t job_id;
    struct vendor_build build;
    bool by_certificate;
    uint64_t liveness_ms, rekey_ms, keepalive_ms; /* when each is due */
};

struct agent {
    const struct gm_config *config;
    const struct rng *rng;
    err_t (*check)(const struct group_policy *policy, const char **why);

    /* registration */
    struct registration reg;
    uint64_t job_id;                  /* of the computation that is out; others come too late */
    size_t server;                    /* index into the list, while registering */
    uint32_t tried;                   /* servers of this round, by bit */
    uint64_t quiet_ms[GM_SERVER_MAX]; /* when it did not answer, last; 0: it did since */
    bool greets;                      /* what is under way fetches no keys, only an SA to ask under */
    unsigned failed_rounds;           /* over the whole list, in a row */
    uint32_t rto_ms;                  /* retransmission timeout that the latest exchange measured; 0: none */
    uint64_t round_started_ms;
    uint64_t next_round_ms; /* TIME_NEVER: none is due */
    struct agent_owed owed;
    struct agent_ask ask;
    struct agent_freshness freshness;
    struct agent_succession succession;
    uint64_t wall_s; /* seconds since 1970, as the latest event told */
    int64_t ahead_s; /* of the key server that answered last; 0 also: no answer told its time */
    bool clock_known;
    char failure[AGENT_WHY_MAX]; /* the latest, of any kind; empty */
    bool away;                   /* between AWAY and HOME */
    bool held;                   /* a round was due meanwhile */
    bool refused_policy;         /* in this round a server had a policy that we cannot do */
    uint64_t told_ms; /* monotonic: when a key server was last told of a rekey that we cannot do; 0: never */
    bool
        ipv6_refused; /* the latest policy that names IPv6 was one that we cannot do: see datapath_state.ipv6_closed */
    bool registered; /* have policy and keys of some server */
    bool stopped;
    struct endpoint registered_with;
    uint64_t registered_ms;
    uint64_t reregister_ms; /* before the keys end */
    bool announce;          /* say that the registration is installed */
    enum group_mode group_mode;
    bool server_checks_terms; /* The server of the last registration compares the ACL and mode in reports. */
    struct addr rekey_source; /* as announced in the SA KEK */
    enum rekey_transport transport;
    struct endpoint rekey_group; /* where rekeys come to; family 0: to our own address */

    /* the phase-1 SA behind the latest registration: for DPD, Delete and our own Delete at the end */
    struct isakmp_sa idle_sa;
    struct endpoint idle_peer;
    uint64_t idle_until_ms;

    /* G-IKEv2: the registration in progress, and the one in force. The former keeps its server, start time and
     * failure in reg. */
    struct agent_session pending, session;
    struct gsa_receiver gsa;
    uint32_t in_band_seq; /* of the latest registration or in-band rekey */

    struct learned learned;
    struct exemptions exemptions; /* as of the latest effects.apply */

    /* keys and policy */
    struct rekey_listen listen;
    struct tek_table teks;
    bool lists_all_teks;         /* The server of the last registration lists every TEK that is in use. */
    uint64_t deleted_keep_ms;    /* how long a deleted TEK is still accepted; 0: TEK_DELETED_KEEP_S */
    uint32_t reset_spread_ms;    /* from the last key_directive; 0: none */
    char fault[REPORT_TEXT_MAX]; /* What the periodic self-check has found, or empty. */
    struct selector selectors[POLICY_SELECTOR_MAX];
    size_t selector_count;
    uint16_t sid_bits;
    uint32_t sids[POLICY_SID_MAX];
    size_t sid_count;
    struct group_clock clock; /* pseudotime of the group */
    uint32_t time_window_ms;  /* 0: the group has no time-based anti-replay */
    struct key_times key_times;
    bool holds_key;        /* A new TEK is kept from the data path until the pseudotime is confirmed. */
    uint64_t time_hint_ms; /* earliest time at which rejected packets cause another report */
    bool apply_failed;
    bool lacked_sids; /* it failed as all sender ids were used up */
    char apply_why[AGENT_WHY_MAX];
    const char *obstacle; /* The keys are installed, but the router does not forward. */
    uint64_t apply_retry_ms;

    /* the acknowledgement that waits: for the data path, then for its jitter */
    struct endpoint ack_to;
    size_t ack_len;
    uint8_t ack[PUSH_ACK_LEN_MAX];
    bool ack_applied;
    uint64_t ack_at_ms;

    enum agent_stuck stuck;
    struct addr stuck_at; /* the key server */
    uint64_t log_second_ms;
    unsigned log_lines;
    struct agent_stats stats;
    uint8_t plain[ISAKMP_MESSAGE_MAX];
    struct registration_effects reg_effects;
};

/* config and rng outlive the agent. check: what the data path can do. */
void agent_init(struct agent *agent, const struct gm_config *config, const struct rng *rng,
                err_t (*check)(const struct group_policy *policy, const char **why));
void agent_close(struct agent *agent);
/* *out is filled anew. A job in it belongs to the caller. */
void agent_step(struct agent *agent, const struct agent_event *event, uint64_t now_ms,
                struct agent_effects *out);
/* True while an exchange with a key server is being set up, in either protocol. */
bool agent_is_registering(const struct agent *agent);
/* True if the member must register again and a key server has refused it. It may still hold keys. */
bool agent_is_rejected(const struct agent *agent);
/* True if rekeys arrive over the IKE SA. */
bool agent_is_in_band(const struct agent *agent);
/* The sequence number of the latest rekey that is installed; 0 if rekeys cannot be received. */
uint32_t agent_last_seq(const struct agent *agent);
/* What the data path must be; borrows the agent. */
void agent_datapath_state(const struct agent *agent, struct datapath_state *out);
/* The multicast group whose rekeys are to be heard now; family 0: none. */
struct endpoint agent_rekey_group(const struct agent *agent);
/* The mode in effect: the more permissive of the group's mode and datapath.direction. */
enum group_mode agent_mode(const struct agent *agent);
const char *agent_mode_name(const struct agent *agent);
/* How far the pseudotime of the outbound key is ahead of the key server's; 0 if that is negligible. */
uint64_t agent_time_lead_us(const struct agent *agent);
/* True if a TEK or the rekey signature uses SHA-1. */
bool agent_uses_legacy(const struct agent *agent);
/* What the key server is told of the data path. *why: static or the agent's text, empty if it works. */
enum report_datapath agent_datapath_report(const struct agent *agent, const char **why);
/* True if rekeys do not arrive: several in a row, or one recently. */
bool agent_misses_rekeys(const struct agent *agent, uint64_t now_ms);
/* It has no keys, and none of the key servers answers. */
bool agent_waits_for_server(const struct agent *agent);
/* 0 when nothing is due; else milliseconds from now. */
uint64_t agent_reregisters_in_ms(const struct agent *agent, uint64_t now_ms);

uint64_t agent_report_gap_ms(const struct agent *agent);

#endif
