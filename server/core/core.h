/* core.h - the key server without its outside: datagrams, finished jobs, applied commands and time come in;
 * datagrams, jobs, proposals and log lines go out through ports. No socket, no thread, no libuv, no clock but
 * the given one, so that a test runs all of it in one process. Everything here is called on the loop thread.
 */
#ifndef SERVER_CORE_CORE_H
#define SERVER_CORE_CORE_H

#include "api/http/http_server.h"
#include "api/view/isakmp_row.h"
#include "base/clock.h"
#include "cluster/cluster.h"
#include "proto/gdoi/member_registration.h"
#include "server/config/config.h"
#include "server/core/metrics.h"
#include "server/ike/ike_table.h"
#include "server/ike/job.h"
#include "server/upstream/follow.h"

enum {
    CORE_TICK_MAX_MS = 1000, /* core_tick wants to run at least so often */
};

typedef void (*core_task_fn)(void *argument);

/* What the core needs of the world. None of them calls back into the core before it returns. */
struct core_ports {
    void *context;
    /* Copies. Drops when there is no room: it is UDP. */
    void (*send)(void *context, const struct ike_path *path, struct bytes datagram);
    /* The same bytes to many, from our address 'local' (family 0: any). How many of them, from the first,
     * went out; the core comes again for the rest. */
    size_t (*send_many)(void *context, const struct addr *local, struct bytes datagram,
                        const struct endpoint *to, size_t count);
    /* Run job_run(job) on some thread, then core_job_done. E_FULL: not taken. */
    err_t (*compute)(void *context, struct job *job);
    /* Runs work on another thread and then done on the loop, even during shutdown. E_FULL: neither runs. Optional. */
    err_t (*offload)(void *context, core_task_fn work, core_task_fn done, void *argument);
    /* The replicated state, as in cluster.h. */
    err_t (*propose)(void *context, const struct command *command, cluster_done_fn done, void *done_context);
    const struct ks_state *(*state)(void *context);
    const struct wrap_key *(*wrap_key)(void *context);
    bool (*is_primary)(void *context);
    uint64_t (*cluster_now_ms)(void *context);
    const uint8_t *(*node_id)(void *context);
    /* What this server reaches of the cluster. NULL: all of it while it is ready. */
    enum ks_contact (*contact)(void *context);
    /* The digest of a configuration whose policy was refused, kept over restarts by this server alone: no start tries it
     * again. NULL: it is forgotten. */
    bool (*refused_read)(void *context, uint8_t out[32]);
    void (*refused_write)(void *context, const uint8_t *digest); /* NULL: none any more */
};

struct core_options {
    const struct ksd_config *config; /* borrowed until core_configure gives another */
    const struct clock *clock;
    const struct rng *rng;
    struct core_ports ports;
};

struct core;
/* E_NO_MEMORY, E_CRYPTO. */
err_t core_open(struct core **out, const struct core_options *options) MUST_USE;
/* After the cluster and the pool have given everything back. NULL is fine. */
void core_free(struct core *core);

void core_datagram(struct core *core, const struct ike_path *path, struct bytes datagram);
void core_job_done(struct core *core, struct job *job); /* takes the job */
/* From the cluster: see cluster.h. */
void core_applied(struct core *core, const struct command *command, const struct apply_result *result);
void core_member_removed(struct core *core, const struct ks_group *group, const struct ks_member *member);
void core_ready(struct core *core, bool ready);
/* Does what is due. */
void core_tick(struct core *core);
/* When core_tick wants to run, in milliseconds of the monotonic clock; any entry above may move it nearer. */
uint64_t core_wake_ms(const struct core *core);

/* Another configuration: listening addresses stay, all else follows. The old one may be freed after it. */
void core_configure(struct core *core, const struct ksd_config *config);

/* An operator's rekey. done runs once it is committed, with its sequence number, or with an error.
 * E_NOT_FOUND, E_NOT_PRIMARY, E_AGAIN (one is going on), E_STATE (no keys yet): done does not run then; else
 * once, at the earliest before this returns. */
typedef void (*core_rekey_fn)(void *context, err_t err, uint32_t seq);
err_t core_rekey(struct core *core, const char *group, core_rekey_fn done, void *context) MUST_USE;

/* The push that is under way for that group: to how many members, and how many have not acknowledged it. False: none is, from here. */
bool core_push_silent(const struct core *core, const char *group, uint32_t *silent, uint32_t *all);

/* The same push, member by member in the order of their identities; the caller frees *out. *count 0: none is, from here. E_UNKNOWN_GROUP,
 * E_NO_MEMORY. */
enum push_look {
    PUSH_LOOK_WAITS = 'w',
    PUSH_LOOK_SENT = 'o',
    PUSH_LOOK_SILENT = 's' /* sent again */,
    PUSH_LOOK_ANSWERED = 'a'
};
err_t core_push_look(const struct core *core, const char *group, char **out, size_t *count,
                     uint32_t *seq) MUST_USE;

/* What an operator gets to know of keys that it asked for. Times are cluster time in milliseconds. */
struct core_keys {
    uint32_t seq;        /* of the push that brings them, or will */
    uint64_t in_use_ms;  /* when members begin to send on the new key */
    uint64_t old_end_ms; /* when the last of the older ones is over; 0: there is none */
    bool joined;         /* others are on their way: these follow, together with whatever else is asked for */
    uint32_t members;    /* that it concerns */
};
typedef void (*core_keys_fn)(void *context, err_t err, const struct core_keys *keys);
struct core_wish {
    enum key_wish what;
    uint64_t operation; /* cmd_keys_asked has these */
    uint32_t seen_seq;
};
/* Asked at any key server, and kept by the cluster until it is done, whoever is primary. done runs once it is known when, or with an error.
 * E_NOT_FOUND, E_STATE (not ready, or no keys yet), E_FULL, E_NO_MEMORY, errors of propose: done does not run then. Below the cluster's
 * level 2 only WISH_REKEY, at the primary; else E_UNSUPPORTED. */
err_t core_ask_keys(struct core *core, const char *group, const struct core_wish *wish, core_keys_fn done,
                    void *context) MUST_USE;

/* An operator's new signing key, as the configuration wants it. done runs once it is committed, with its version, or with
 * an error; each group then gets a KEK that brings it. E_NO_QUORUM (not ready), E_NOT_PRIMARY, E_AGAIN (one is being
 * made), E_STATE (the last one has not reached all groups), E_NO_MEMORY, E_FULL: done does not run then. */
err_t core_signing_rotate(struct core *core, core_rekey_fn done, void *context) MUST_USE;

/* Registers as a member with that key server, which is none of this cluster, to see what it tells members of the group. done runs once,
 * at the earliest before this returns: reg is REGISTRATION_DONE, and its policy is what was told, with keys; or it says why not. All of it
 * is wiped behind done. E_AGAIN (one is going on), E_NOT_AUTHORIZED (no pre-shared key for that address, and no certificate), E_NO_MEMORY and
 * what the state's keys say: done does not run then. */
typedef void (*core_probe_fn)(void *context, const struct registration *reg);
err_t core_probe(struct core *core, const struct endpoint *server, const struct identity *group,
                 core_probe_fn done, void *context) MUST_USE;

/* Who makes the traffic keys of a group: key servers outside the cluster that this server's configuration names (it registers there first, to see that
 * what they tell can be told here), or the cluster again. Asked at any key server. done runs once, with an error and its reason in plain
 * words. E_NO_QUORUM, E_UNKNOWN_GROUP, E_UNSUPPORTED (below the cluster's level 2), E_MISSING (the configuration names none), E_NO_MEMORY: done
 * does not run then. */
typedef void (*core_upstream_fn)(void *context, err_t err, const char *why);
err_t core_follow(struct core *core, const char *group, core_upstream_fn done, void *context) MUST_USE;
err_t core_lead(struct core *core, const char *group, core_upstream_fn done, void *context) MUST_USE;

/* This server as a member of such others. */
struct core_upstream {
    enum follow_state state;
    struct addr server, self;
    bool heard, pushed;
    uint64_t heard_s, pushed_s; /* ago */
    uint32_t seq;               /* of their last rekey */
    uint64_t left_s;            /* until the last of their keys ends */
    uint64_t next_s;            /* until the next key is asked for */
    uint32_t life_s;            /* of their keys; 0: not known yet */
    uint32_t refused;
    char why[160];
};
/* The group follows others, but not as this server's file has it: static text for people; NULL: it is not so. */
const char *core_upstream_file(const struct core *core, const struct ks_group *group);
/* All groups, for /metrics. */
void core_upstream_gauges(const struct core *core, struct api_health *out);
/* False: it is none. */
bool core_upstream_look(const struct core *core, const struct ks_group *group, struct core_upstream *out);

/* Key servers outside the cluster that announce themselves, of all groups; how many. */
size_t core_announced(const struct core *core, struct api_announced out[API_ANNOUNCED_MAX]);
/* A member that is registered with one of those, as it says. For people: nobody is let in by it. */
enum { ELSEWHERE_MAX = 1000 }; /* in one answer */
struct core_elsewhere {
    struct identity identity;
    struct endpoint endpoint;
    struct addr key_server; /* the first address of it that is configured */
    uint64_t registered_ms; /* cluster time */
    bool unable;            /* it cannot do the policy */
    bool alive;             /* that key server is heard */
};
/* By identity, from the one behind 'after' on (type 0: from the first); how many. Who has registered in two places is where it did so last.
 * *hears: false at a server that does not speak with them. */
size_t core_elsewhere(const struct core *core, const struct ks_group *group, const struct identity *after,
                      struct core_elsewhere out[ELSEWHERE_MAX], bool *hears);

/* Why members are not served yet, as static text; NULL when they are. */
const char *core_not_serving(const struct core *core);
/* Why this server is not to be primary: its rekey engine is stuck, as static text; NULL: it is well. */
const char *core_engine_fault(const struct core *core);
/* Without a quorum, serving committed keys only: until when at most (cluster time). False: not so. */
bool core_minority_until(const struct core *core, uint64_t *until_ms);
/* The same, also when that time is over. */
bool core_in_minority(const struct core *core);
/* In how many things this server's file differs from the cluster's policy. */
size_t core_policy_differs(const struct core *core);
/* Datagrams that the socket could not take, since the last call. */
void core_lost(struct core *core, uint64_t count);
const struct metrics *core_metrics(const struct core *core);
/* When the first certificate ends that members need (our chain, an anchor or a CRL issuer), in seconds since 1970; 0: there is none. */
uint64_t core_trust_expires_s(const struct core *core);
/* The earliest nextUpdate of the committed CRLs, likewise. */
uint64_t core_crl_due_s(const struct core *core);
/* Phase-1 SAs, negotiations first, newest first, at most max of them; of that peer (family 0: of all). The
 * caller frees *out. E_NO_MEMORY. */
err_t core_isakmp_sas(const struct core *core, const struct addr *peer, size_t max, struct isakmp_row **out,
                      size_t *count) MUST_USE;
size_t core_sa_count(const struct core *core);
size_t core_half_open(const struct core *core);

/* Counts members by group, silent ones, and those whose wall clock is off, as they told. Looks at all of them. */
void core_count_members(const struct core *core, struct api_members *out);

#endif
