/* loop_uv_parts.h - between loop_uv*.c: the only files that include uv.h. */
#ifndef GM_AGENT_DAEMON_LOOP_UV_PARTS_H
#define GM_AGENT_DAEMON_LOOP_UV_PARTS_H

#include <uv.h>

#include "gm-agent/datapath/guard/drop_log.h"
#include "gm-agent/daemon/handover_file.h"
#include "gm-agent/health/host_health.h"
#include "gm-agent/daemon/loop_uv.h"
#include "gm-agent/member/echo_probe.h"
#include "gm-agent/reconcile/reconciler.h"
#include "gm-agent/router/router_networks.h"
#include "gm-agent/show/status.h"
#include "gm-agent/daemon/status_client.h"

enum {
    LOOP_DATAGRAM_MAX = 65536,   /* octets; the agent drops what is longer than an ISAKMP message may be */
    LOOP_TIMER_MS_MAX = 30000,   /* after a suspend libuv's clock and ours differ: look again */
    LOOP_TIMER_MS_MIN = 5,       /* whatever a core asks for, no tight loop */
    LOOP_LOOK_MS = 5000,         /* between two looks for packets under unknown keys */
    LOOP_LOOK_SOON_MS = 300,     /* the next one behind a change */
    LOOP_ROUTER_MS = 300000,     /* between two looks at the router's settings */
    LOOP_NAME_MS = 300000,       /* a key server's name is looked up again */
    LOOP_NAME_RETRY_MS = 30000,  /* the same after a failure, while its last address is in use */
    LOOP_CERT_GAP_MS = 86400000, /* between two words about a certificate that ends */
};

struct status_client {
    struct gm_loop *loop;
    uv_pipe_t pipe;
    uv_timer_t timer;
    uv_write_t write;
    unsigned open_handles;
    bool closing;
    char line[STATUS_COMMAND_MAX];
    size_t line_len;
    char answer[STATUS_ANSWER_MAX];
    bool json;
    struct traffic_sample before; /* when "explain" was requested */
};

/* Echo requests against black holes. */
struct loop_probe {
    struct echo_probe core;
    uint16_t id; /* of our echo requests */
    bool is_protected[GM_PROBE_MAX]; /* The ACL encrypts the requests to this host. */
    bool is_open;
    int fd;
    uv_poll_t poll;
    uv_timer_t timer;
};

struct loop_datapath {
    struct reconciler *reconciler;
    uv_timer_t timer;
    uv_poll_t notifications[HOST_MONITOR_FD_MAX];
    uv_poll_t *polls[DATAPATH_FD_MAX]; /* Of the backend; heap. */
    size_t poll_count;
    bool attached;                /* The log says that this backend enforces the policy. */
    bool was_applied;             /* A pass has succeeded. */
    bool host_read, host_changed; /* Since the last loop_look_at_host. */
    struct drop_log drop_log;
    struct guard_drops drops; /* As of the latest loop_counters. */
    struct datapath_counter counters[DP_COUNTER_COUNT];
};

/* Signs that this member may be behind. */
struct loop_look {
    uint64_t cleartext_seen; /* DP_NOT_IPSEC at the last report that it caused */
    uint64_t cleartext_next_ms;
    uv_timer_t timer;
    struct time_watch time_watch;
    uv_timer_t time_timer; /* runs while any TEK has anti-replay */
};

/* The socket of the multicast group that rekeys come to. */
struct loop_group {
    uv_udp_t *udp; /* heap; NULL: none */
    struct endpoint at;
    struct addr sources[1 + GM_SERVER_MAX]; /* of a source-specific group */
    bool failed; /* and somebody was told */
};

/* A key server that the configuration names. */
struct loop_name {
    struct gm_loop *loop;
    struct loop_lookup *lookup; /* NULL: none is in progress */
    uint64_t again_ms; /* monotonic */
};

/* The state file. While writing is set, the thread pool owns data, len and error. */
struct loop_state {
    uv_work_t work;
    bool writing;
    bool failed;
    int error, last_error;
    size_t len;
    uint8_t data[LEARNED_LEN_MAX];
    enum gm_history history;
    bool acl_inherited; /* See loop_state_inherit_acl. */
};

struct loop_health {
    const char *weakness; /* a hardening measure that failed at the start, or NULL; static */
    struct host_health core;
    bool wants_meter;
    uv_timer_t timer;
};

struct gm_loop {
    struct loop_health health;
    struct loop_state state;
    struct handover_file handover;
    struct loop_probe probe;
    struct site site; /* as the member knows it */
    struct loop_name names[GM_SERVER_MAX];
    const struct gm_config *config;
    struct event_ring *log;   /* NULL: none */
    const char *config_path;
    struct loop_datapath datapath;
    struct agent agent;
    struct agent_effects effects;
    uv_loop_t uv;
    uv_udp_t *udp;                    /* heap; NULL: our address was never there */
    bool away;                        /* it is not there now */
    int send_error;                   /* of the latest datagram, 0: it went out */
    char waits[ROUTER_TEXT_MAX];      /* for what, as the log has it; empty: nothing */
    struct router_report router;      /* as of the latest look */
    uint64_t router_ms;               /* monotonic: when the next one is due */
    struct loop_group group;
    struct loop_look look;
    uv_timer_t timer;
    uv_signal_t sigterm;
    uv_signal_t sigint;
    uv_signal_t sigusr2;
    uv_signal_t sighup;
    uv_timer_t watchdog;
    uv_pipe_t status;
    uint64_t watch_cert_ms; /* monotonic: when its end is looked at again */
    bool ran;
    bool stopping;
    bool hands_over;
    int stop_signal;
    unsigned clients;
    uint8_t datagram[LOOP_DATAGRAM_MAX];
};

/* loop_uv_state.c */
void loop_state_load(struct gm_loop *loop);
void loop_handover_restore(struct gm_loop *loop, uint64_t previous_run_id);
void loop_handover_save(struct gm_loop *loop);
void loop_state_inherit_acl(struct gm_loop *loop); /* Call once the backend is selected. */
void loop_state_save(struct gm_loop *loop); /* if it has changed, or the last write failed */

/* loop_uv_probe.c */
err_t loop_probe_open(struct gm_loop *loop, char *why, size_t why_size) MUST_USE;
/* True if a host has answered the latest round of encrypted probes. */
bool loop_probe_is_answered(const struct gm_loop *loop);
void loop_probe_close(struct gm_loop *loop);

/* loop_uv_paths.c */
/* Returns true if loop->site has changed. */
bool loop_site_update(struct gm_loop *loop, const struct router_check *check,
                      const struct local_networks *networks);
void loop_paths_probe(struct gm_loop *loop, struct probe_round *round);

/* loop_uv_datapath.c */
err_t loop_datapath_open(struct gm_loop *loop, char *why, size_t why_size) MUST_USE;
/* Runs a pass of the reconciler, and returns its outcome as an event for the member. */
struct agent_event loop_datapath_apply(struct gm_loop *loop);
void loop_datapath_schedule(struct gm_loop *loop);
/* Stops polling the backend. context is the loop. */
void loop_datapath_unwatch(void *context);
/* Opens the branch, unless the agent hands over to a successor or failed to start. */
void loop_datapath_close(struct gm_loop *loop);
enum gm_backend loop_selected_backend(const struct gm_loop *loop);
/* NULL while none is open. */
struct datapath *loop_backend(const struct gm_loop *loop);
/* The back end's counters plus the guard's drops. */
const struct datapath_counter *loop_counters(struct gm_loop *loop);

/* loop_uv_name.c: key servers that the configuration names. Looks up what is due; the agent is told of what is new. */
void loop_names_follow(struct gm_loop *loop);
void loop_names_close(struct gm_loop *loop);

/* loop_uv_address.c */
err_t loop_address_open(struct gm_loop *loop, char *why, size_t why_size) MUST_USE;
/* Looks whether it is there, and tells the agent. */
void loop_address_follow(struct gm_loop *loop);
/* For what the member waits. False: for nothing. */
bool loop_waits(const struct gm_loop *loop, char out[ROUTER_TEXT_MAX]);
void loop_waits_tell(struct gm_loop *loop); /* in the log, once */
/* Takes fd over. uv's error, or 0. */
int loop_udp_listen(struct gm_loop *loop, int fd, uv_udp_t **out) MUST_USE;
void loop_udp_close(uv_udp_t *udp); /* NULL is fine */

/* loop_uv_look.c */
void loop_look_open(struct gm_loop *loop);
/* Call after the snapshot has been read again. */
void loop_look_at_time(struct gm_loop *loop); /* starts watching the pseudotime if a TEK needs it */
void loop_look_at_host(struct gm_loop *loop, bool changed);
/* What is in the way on this machine; what is new is logged, and told to the key server. */
void loop_router_look(struct gm_loop *loop);
struct router_check loop_router_check(const struct gm_loop *loop, struct router_report *out);

/* loop_uv_group.c: joins, moves and leaves as the agent is told. devices: they may be others now. */
void loop_group_follow(struct gm_loop *loop, bool devices);
void loop_group_close(struct gm_loop *loop);

void loop_step(struct gm_loop *loop, const struct agent_event *event);
void loop_timer_step(struct gm_loop *loop);
/* Of either socket. */
void loop_on_alloc(uv_handle_t *handle, size_t suggested, uv_buf_t *buffer);
void loop_on_datagram(uv_udp_t *udp, ssize_t got, const uv_buf_t *buffer, const struct sockaddr *from,
                      unsigned flags);
/* loop_uv_status.c: what all answers know; and the end of one, with what stands in client->answer. */
void loop_status_look(struct gm_loop *loop, struct status_view *out);
void loop_status_answer(struct status_client *client, size_t len);

/* loop_uv_health.c */
void loop_health_open(struct gm_loop *loop);
/* Tells the member if the host's worst condition has changed. The second form may be called within a step. */
void loop_health_check(struct gm_loop *loop);
void loop_health_check_soon(struct gm_loop *loop);
/* Starts an inspection of the firewall and the router's settings, after any that is in progress. */
void loop_health_inspect(struct gm_loop *loop);
/* Fills both structs. It consumes no evidence, so queries may call it. */
void loop_health_sample(struct gm_loop *loop, struct status_view *status, struct host_sample *out);

/* loop_uv_explain.c: "status" is answered at once, and "explain" after a few seconds. */
void loop_summary(struct status_client *client);
void loop_explain(struct status_client *client);
err_t loop_status_open(struct gm_loop *loop, char *why, size_t why_size) MUST_USE;

#endif
