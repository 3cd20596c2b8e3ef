/* datapath.h - what every data path back end does, as one interface. The agent tells the whole wanted state;
 * a back end finds out what that changes. Fail-close: without a key to send on, protected packets are dropped
 * and counted, never sent in clear; selectors stay while keys are missing. */
#ifndef GM_AGENT_DATAPATH_DATAPATH_H
#define GM_AGENT_DATAPATH_DATAPATH_H

#include <stdbool.h>

#include "gm-agent/config/config.h"
#include "gm-agent/datapath/packet/dscp.h"
#include "gm-agent/datapath/packet/policy.h"
#include "gm-agent/datapath/packet/tek_table.h"
#include "gm-agent/datapath/packet/time_check.h"
#include "gm-agent/host/topology.h"

enum {
    DATAPATH_FD_MAX = 12, /* descriptors that a back end wants to be polled */
    /* An agent that leaves its SAs to the next one advances their time by this much, to bridge the gap. */
    DATAPATH_HANDOVER_LEAD_MS = 10000,
};

/* A sender ID is replaced after three quarters of its sequence numbers. At 10 million packets per second, the
 * rest lasts 107 seconds. */
#define DATAPATH_SEQUENCE_WORN UINT32_C(0xc0000000)

/* Borrowed for the time of the call. */
struct datapath_state {
    /* Decides what is protected. policy_build derives it from the other fields before the state is applied. */
    const struct policy_list *rules;
    const struct topology *topology; /* The host snapshot, which the reconciler adds. */
    /* The group's entries, the first that matches decides: what is protected, and what is denied that. Both ways: "src behind us" and
     * "dst behind us". */
    const struct selector *selectors;
    size_t selector_count;
    const struct tek *in[TEK_TABLE_MAX];
    size_t in_count;
    const struct tek *out; /* one of in, or NULL: nothing may be sent */
    /* Monotonic: until when each of in is received on, and out sent on. For what goes on without the agent; 0: not said. */
    uint64_t in_until_ms[TEK_TABLE_MAX];
    uint64_t out_until_ms;
    uint16_t sid_bits;     /* sender ids for counter modes (RFC 6054); 0: none */
    const uint32_t *sids;
    size_t sid_count;
    /* The member has no current policy (before registration, or after the keys have ended). selectors is the
     * stored ACL, if any. That may be outdated, so the listed WANs forward only exempt and denied traffic. */
    bool closed;
    /* These come from the reconciler. */
    bool steers_own;     /* The back end gives the router's own packets a LAN source address. */
    bool awaits_backend; /* The back end could not be opened yet. */
    bool unguarded;      /* The kernel has no nftables. */
    /* The group's policy protects IPv6 and was refused, so that older keys hold without it: IPv6 between LAN and WAN is closed
     * in the same way. Back ends that can do IPv6 themselves leave it alone. */
    bool ipv6_closed;
    const struct selector *denies; /* local: pass in clear whatever the group says */
    size_t deny_count;
    /* The exemptions for the agent, the key servers and fail_close_allow. */
    const struct policy_entry *control;
    size_t control_count;
    bool needs_dns, needs_ntp; /* To register: a key server is configured by name; certificates are used. */
    enum datapath_direction direction;
    struct endpoint rekey_group; /* multicast that rekeys come to, in clear; family 0: none */
    const char *group;        /* its name, for the log; may be NULL */
    struct group_clock clock; /* pseudotime as the key server told it; may not be set */
    uint64_t in_lead_us[TEK_TABLE_MAX]; /* The pseudotime under in[i] is this far ahead of clock. */
};

/* One kind of event in the data path, with who was first and last. */
struct datapath_counter {
    uint64_t count;
    uint64_t first_ms; /* wall clock */
    uint64_t last_ms;
    struct addr first_src, first_dst;
    struct addr last_src, last_dst;
};

enum datapath_counter_id {
    DP_ENCAPS,       /* packets put into ESP and handed to the WAN */
    DP_ENCRYPT,      /* of which sealed without an error */
    DP_DECAPS,       /* ESP packets taken apart and handed to the LAN */
    DP_DECRYPT,      /* ESP packets that opened */
    DP_VERIFY_ERROR, /* the ICV did not match */
    DP_INVALID_SPI,
    DP_REPLAY,    /* the sequence number was seen before, or is older than the window */
    DP_NO_POLICY, /* decrypted, but not matched by a selector, or outer and inner address differ */
    DP_NOT_IPSEC, /* clear packets from the WAN that policy wants protected */
    DP_NO_KEY,    /* protected packets without a key (or sender id) to send on */
    DP_MALFORMED,
    DP_BYPASS, /* of the prefixes, but not of the ports of a selector: passed on in clear */
    DP_SEND_ERROR,
    DP_TIME_REPLAY,    /* the pseudotime is out of the window */
    DP_QUEUE_DROP_OUT, /* Dropped before encryption, because the worker could not keep up. */
    DP_QUEUE_DROP_IN,  /* Likewise, before decryption. */
    DP_COUNTER_COUNT,
};

/* Why the egress guard dropped a packet. Inbound drops also count as DP_NOT_IPSEC, the others as DP_NO_KEY. */
enum guard_drop {
    GUARD_DROP_CLOSED,  /* The member has no policy. */
    GUARD_DROP_ROUTE,   /* It was routed to an uplink without passing the back end. */
    GUARD_DROP_NAT,     /* Source NAT took it out of the ACL. */
    GUARD_DROP_SOURCE,  /* The router sent it in a VRF without a LAN source address. */
    GUARD_DROP_QUOTED,  /* It is an ICMP error that quotes a protected packet. */
    GUARD_DROP_INBOUND, /* It arrived from outside in cleartext. */
    GUARD_DROP_COUNT,
};

/* The ways in which protected traffic passes the router's firewall. */
enum passage {
    PASSAGE_FORWARDED_IN,  /* It was decrypted and forwarded into the site. */
    PASSAGE_FORWARDED_OUT, /* It was forwarded from the site, to be encrypted. */
    PASSAGE_TUNNEL_IN,     /* It was decrypted, and belongs to a tunnel that ends at the router. */
    PASSAGE_ESP_OUT,
    PASSAGE_ARRIVED, /* It was decrypted for a host in the site, and has yet to pass the firewall. */
    PASSAGE_COUNT,
};
#define PASSAGE_BIT(passage) (1U << (passage))

enum { GUARD_INTERFACES_MAX = 5 * GM_DEVICE_MAX };

struct guard_drops {
    uint64_t packets[GUARD_DROP_COUNT];
    /* Where outbound and inbound packets were dropped recently: the first few names, separated by commas. */
    char interface[GUARD_INTERFACES_MAX], inbound_interface[GUARD_INTERFACES_MAX];
};

/* Keeps the earlier first packet and the later last packet of the two. The count is unchanged. */
void datapath_counter_merge_addresses(struct datapath_counter *sum, const struct datapath_counter *part);
const char *datapath_counter_name(enum datapath_counter_id id); /* "encaps", "no_key" ...: static */

enum {
    DATAPATH_ABILITY_MAX = 24,
    DATAPATH_ABILITY_NAME_MAX = 40, /* bytes with NUL */
};

/* One thing that a data path may need, and whether this machine does it: tried, not looked up. */
struct datapath_ability {
    char name[DATAPATH_ABILITY_NAME_MAX]; /* "esp-aes 256 esp-sha256-hmac", "nftables" ... */
    err_t err;                            /* E_OK: works */
};

struct datapath;

/* What anti-replay has seen; borrows the data path. */
struct datapath_replay {
    const struct time_check *time;
    uint32_t window; /* packets per sender; 0: off */
    size_t senders;
    uint64_t evicted;
    /* If the sequence number carries the time: */
    uint64_t lead_us;       /* how far the outbound counter has run ahead */
    uint32_t exhausted_spi; /* the key whose counter has reached REPLAY_SEQUENCE_END, or 0 */
};

/* One thread of the back end, and what it carried. */
struct datapath_lane {
    uint64_t out, in; /* packets, as DP_ENCAPS and DP_DECAPS */
    bool sends;       /* gets packets from the protected side */
};

/* What encrypts the packets. Both texts are static. */
struct datapath_engine {
    const char *name;
    const char *reason; /* Why no faster one is used; may be NULL. */
};

struct datapath_ops {
    const char *name;
    /* Can this back end do the policy at all? E_UNSUPPORTED and why as text (static) if not. Pure. */
    err_t (*check)(const struct group_policy *policy, const char **why);
    /* Compares the kernel with the state and corrects it. It runs after every notification and every few
     * seconds, so it must change nothing if all is in place. On an error, the old state is kept if possible. */
    err_t (*apply)(struct datapath *datapath, const struct datapath_state *state, const char **why);
    /* Descriptors to poll for reading; returns how many. They stay the same until close. */
    size_t (*fds)(const struct datapath *datapath, int out[DATAPATH_FD_MAX]);
    /* One of them is readable: handle a bounded batch. */
    void (*ready)(struct datapath *datapath, int fd);
    const struct datapath_counter *(*counters)(
        const struct datapath *datapath); /* DP_COUNTER_COUNT of them */
    /* Removes routes and rules, closes, wipes. NULL is fine. */
    void (*close)(struct datapath *datapath);
    /* Tries; returns how many. NULL: only what datapath_abilities tries for everyone. */
    size_t (*abilities)(struct datapath *datapath, struct datapath_ability out[DATAPATH_ABILITY_MAX]);
    /* From here on an op may be NULL: this back end cannot do it. */
    void (*replay)(const struct datapath *datapath, struct datapath_replay *out);
    /* The longest clear packet to a host that routers let pass, as they said; 0: they said nothing. */
    uint32_t (*fits)(const struct datapath *datapath, const struct addr *dst);
    /* The longest cleartext packet of that address family whose ESP fits through every uplink, within
     * datapath.mtu; 0: there is no outbound key. */
    uint32_t (*plaintext_mtu)(const struct datapath *datapath, uint8_t family);
    /* By DSCP, since the agent's start; rekeys and new policies do not begin anew. Called behind counters, of
     * which it is a part. */
    void (*dscp)(const struct datapath *datapath, struct dscp_table *out);
    /* Has ESP come between hosts of the group under an SPI that is not here, since the last call? *spi: one of them, 0 where the
     * back end cannot tell. Called every few seconds, after counters. */
    bool (*lacks)(struct datapath *datapath, uint32_t *spi);
    /* True if a counter of the active key will soon run out and no unused sender ID is left. Polled with lacks;
     * the agent then registers again and applies the new IDs. Either operation may set stale. */
    bool (*needs_sids)(struct datapath *datapath);
    /* Its threads; returns how many. */
    size_t (*lanes)(const struct datapath *datapath, struct datapath_lane out[GM_THREAD_MAX]);
    struct datapath_engine (*engine)(const struct datapath *datapath);
};

/* The first member of every back end's struct. */
struct datapath {
    const struct datapath_ops *ops;
    /* Set before close: routes, rules and keys in the kernel stay for the agent that follows (an upgrade).
     * For "user" only the rules stay: its TUN device ends with it. */
    bool keep;
    /* Set by a back end that needs an apply at once. The reconciler clears it. */
    bool stale;
    /* Set by a back end while the policy and keys of the previous run apply instead of the closed state. */
    bool inherited;
    /* Set by a back end while rules that no other program can change take protected cleartext in postrouting. */
    bool guards_outbound;
    /* Static texts, or NULL: why the back end cannot send, which any thread may set, and what this host lacks. */
    const char *_Atomic fault;
    const char *limitation;
};

/* A back end as configured. Needs CAP_NET_ADMIN and CAP_NET_RAW for "user". E_PERMISSION, E_NOT_FOUND (a
 * device), E_IO, E_NO_MEMORY, with why (static text). */
err_t datapath_open(const struct gm_datapath_config *config, const struct topology *topology,
                    struct datapath **out, const char **why) MUST_USE;
/* What can be done here, tried now: the back end's own tries, or our cipher library's transforms.
 * datapath may be NULL. */
size_t datapath_abilities(struct datapath *datapath, struct datapath_ability out[DATAPATH_ABILITY_MAX]);
/* The name is "none" if datapath is NULL or touches no packets. */
struct datapath_engine datapath_engine(const struct datapath *datapath);
err_t datapath_user_open(const struct gm_datapath_config *config, const struct topology *topology,
                         struct datapath **out, const char **why) MUST_USE;
err_t datapath_xfrm_open(const struct gm_datapath_config *config, const struct topology *topology,
                         struct datapath **out, const char **why) MUST_USE;
/* Takes away all that agents of this configuration have left in the kernel. No device need be there. E_PERMISSION, E_IO. */
err_t datapath_sweep(const struct gm_datapath_config *config) MUST_USE;
err_t datapath_user_sweep(const struct gm_datapath_config *config) MUST_USE;
err_t datapath_xfrm_sweep(const struct gm_datapath_config *config) MUST_USE;
/* True if the kernel still has SAs that this instance installed for a group policy. */
bool datapath_xfrm_has_policy(const struct gm_datapath_config *config);
/* True if an earlier run of this instance has left kernel state that the backend's sweep would remove. */
bool datapath_user_has_leftovers(const struct gm_datapath_config *config);
bool datapath_xfrm_has_leftovers(const struct gm_datapath_config *config);
/* Policies that the user back end can do; also used for "none", so that both refuse the same. */
err_t datapath_user_check(const struct group_policy *policy, const char **why);
err_t datapath_xfrm_check(const struct group_policy *policy, const char **why);

#endif
