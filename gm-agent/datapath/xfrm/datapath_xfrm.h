/* datapath_xfrm.h - parts of the XFRM back end, among datapath_xfrm*.c. The kernel moves the packets; we keep
 * its tables as the plan says. What is found there of ours at start is taken over, so a killed agent that
 * comes back loses no packet. */
#ifndef GM_AGENT_DATAPATH_XFRM_DATAPATH_XFRM_H
#define GM_AGENT_DATAPATH_XFRM_DATAPATH_XFRM_H

#include "gm-agent/datapath/kernel/local_source.h"
#include "gm-agent/datapath/packet/path_mtu.h"
#include "gm-agent/datapath/xfrm/nft_ruleset.h"
#include "gm-agent/datapath/xfrm/sequence_clock.h"
#include "gm-agent/datapath/xfrm/xfrm_probe.h"
#include "gm-agent/host/nft_table.h"

/* Sums over SAs that are gone. */
struct xfrm_totals {
    uint64_t out_packets, in_packets;
    uint64_t replay, integrity_failed;
};

/* Of /proc/net/xfrm_stat: the whole network namespace's. */
struct xfrm_stat {
    uint64_t in_no_policy; /* XfrmInNoPols, XfrmInTmplMismatch */
    uint64_t out_blocked;  /* XfrmOutPolBlock, XfrmOutNoStates */
    uint64_t out_error;    /* XfrmOutStateSeqError, XfrmOutStateProtoError, XfrmOutError */
};

/* Path MTU of single hosts, where ESP may not be fragmented (datapath_xfrm_mtu.c). */
struct xfrm_mtu {
    struct netlink_socket *netlink; /* NULL: off */
    int complaints[XFRM_UPLINK_MAX]; /* a tap for each uplink; -1: not open */
    int timer;                     /* for what was learnt to be looked at again; -1: not open */
    struct path_mtu table;
};

struct xfrm_mtu6 {
    struct netlink_socket *log;
    bool listens;
    uint16_t learned; /* the lowest reported MTU; 0: none */
    uint64_t until_ms;
};

/* Time-based anti-replay (datapath_xfrm_replay.c). */
struct xfrm_replay {
    struct replay_plan plan;
    struct sequence_clock *clock; /* NULL while the plan is empty */
    int timer;                    /* -1: not open */
    struct nft_table table;
    bool installed, has_ipv6; /* The table was committed by this run, and in which families. */
    bool is_absent;           /* There is no table, not even that of an earlier run. */
    uint32_t last_tag;
    uint64_t early_read, late_read; /* the table's counters, as last read */
    uint64_t sampled_ms;            /* Packets that were dropped until then have been logged. */
    struct time_check check;
    char group[GM_NAME_MAX];
};

struct xfrm_datapath {
    struct datapath base;
    const struct gm_datapath_config *config;
    struct xfrm_site site;
    bool track, labels, duplicates; /* those of xfrm_site, tried when it was opened */
    struct netlink_socket *xfrm;
    struct netlink_socket *nft;
    struct netlink_socket *route;
    int watch_clock;                 /* the kernel counts the lives of SAs by the wall clock; -1: not open */
    struct xfrm_kernel kernel;       /* as of the latest look */
    struct xfrm_plan plan;           /* as of the latest apply */
    bool applied;                    /* plan and ruleset are to be kept */
    bool taken_over;                 /* something of an earlier run was there */
    bool rules_known;                /* ruleset and fresh are its rules, or ours */
    bool table_made;
    struct nft_table table;
    uint64_t committed, saved;   /* Digests of the ruleset in the kernel and in rules_file. */
    uint64_t inherited_layout;   /* xfrm_rules_layout of a table that was taken over; 0: none. */
    uint64_t installed_plan;     /* A digest of the plan, if the last apply succeeded. */
    uint32_t anchor_mtu6;        /* Of the IPv6 routes to the anchors. */
    uint32_t anchor_unlisted;    /* The index of the unlisted uplink that has routes to them, or 0. */
    unsigned parts, table_parts; /* nft_ruleset_parts: of the latest state, and of the table as it is */
    bool reviewed;               /* xfrm_probe_review has run */
    bool route_made;
    uint8_t *ruleset; /* the batch in force; NFT_RULESET_MAX octets */
    size_t ruleset_len;
    uint8_t *fresh; /* the same with everything made anew */
    size_t fresh_len;
    uint32_t fresh_seq, ruleset_seq;
    uint8_t *scratch; /* NFT_RULESET_MAX octets */
    struct xfrm_diff diff;
    struct xfrm_mtu mtu;
    struct xfrm_mtu6 mtu6;
    struct xfrm_replay replay;
    struct local_source own;
    bool told_own; /* that there is no device for it */
    struct xfrm_totals gone;
    struct xfrm_stat stat_before;
    int probe_tun; /* -1: not needed yet */
    struct xfrm_ledger ledger;
    uint16_t sid_bits; /* as of the latest apply */
    uint32_t sids[POLICY_SID_MAX];
    size_t sid_count;
    uint64_t nft_before[NFT_COUNTER_COUNT]; /* of tables that are gone */
    uint64_t nft_last[NFT_COUNTER_COUNT];
    struct xfrm_failures {
        bool known; /* False at first, so that those of a previous run are not logged again. */
        uint32_t spis[XFRM_KERNEL_SA_MAX];
        uint64_t counts[XFRM_KERNEL_SA_MAX];
    } failures; /* Integrity failures per SA, as last read. */
    uint64_t unknown_seen;                    /* ESP under keys that are not here, as of the latest look */
    struct dscp_table dscp_before, dscp_last; /* the same */
    struct datapath_counter counters[DP_COUNTER_COUNT];
};

/* datapath_xfrm_site.c: devices. */
/* Fills in indices, addresses and MTUs. E_NOT_FOUND with why: no such device, or no address; of
 * several uplinks one is enough. */
err_t xfrm_site_read(struct xfrm_site *site, const struct xfrm_datapath *dp, const struct topology *topology,
                     const char **why) MUST_USE;

/* datapath_xfrm_anchor.c: routes through each uplink that is up, and through the probe interface. */
err_t xfrm_anchor_add(struct xfrm_datapath *dp) MUST_USE;
void xfrm_anchor_remove(const struct xfrm_datapath *dp);
err_t xfrm_probe_routes_add(const struct xfrm_datapath *dp, uint8_t family, uint32_t index) MUST_USE;

/* datapath_xfrm_own.c: what the machine sends without an address, its ICMP errors among them, goes by a device of its own, where the
 * kernel encrypts it. Not in a VRF. */
void xfrm_own_open(struct xfrm_datapath *dp);
/* The device, before the site is read. A kernel that has none of the kind is told of in the log, once. */
void xfrm_own_prepare(struct xfrm_datapath *dp);
/* Once its policies are in the kernel. */
err_t xfrm_own_apply(struct xfrm_datapath *dp, const struct datapath_state *state, const char **why) MUST_USE;
void xfrm_own_close(struct xfrm_datapath *dp);
void xfrm_own_sweep(struct xfrm_datapath *dp); /* the device of an agent that is gone */

/* datapath_xfrm_mtu.c: nothing is done unless the configuration lets ESP have DF. */
err_t xfrm_mtu_open(struct xfrm_datapath *dp, const char **why) MUST_USE;
/* After the site was read anew: taps at its uplinks, rules for its LANs. */
err_t xfrm_mtu_apply(struct xfrm_datapath *dp, const char **why) MUST_USE;
/* Adds descriptors to out; returns how many are there then. */
size_t xfrm_mtu_fds(const struct xfrm_mtu *mtu, int *out, size_t count);
/* One of them is readable. False: not one of ours. */
bool xfrm_mtu_ready(struct xfrm_datapath *dp, int fd);
uint32_t xfrm_mtu_fits(const struct datapath *datapath, const struct addr *dst);
uint32_t xfrm_mtu_plaintext(const struct datapath *datapath, uint8_t family);
void xfrm_mtu_close(struct xfrm_datapath *dp);
const struct xfrm_sa *xfrm_sending_sa(const struct xfrm_datapath *dp); /* of the plan; NULL: none */
bool xfrm_mtu_concerns_us(const struct xfrm_datapath *dp, const struct path_mtu_hint *hint);

/* datapath_xfrm_mtu6.c */
err_t xfrm_mtu6_listen(struct xfrm_datapath *dp) MUST_USE;
void xfrm_mtu6_ready(struct xfrm_datapath *dp);
void xfrm_mtu6_expire(struct xfrm_datapath *dp);
uint32_t xfrm_mtu6_lowest(const struct xfrm_datapath *dp); /* for ESP packets */

/* datapath_xfrm_replay.c */
/* Call it after xfrm_kernel_read. It continues the counters of SAs that are taken over. */
err_t xfrm_replay_open(struct xfrm_datapath *dp) MUST_USE;
/* Updates the plan and the rules. Call it before new SAs are added, and xfrm_replay_raise afterwards. */
err_t xfrm_replay_apply(struct xfrm_datapath *dp, const struct datapath_state *state) MUST_USE;
uint32_t xfrm_replay_first_sequence(const struct xfrm_datapath *dp, uint32_t spi); /* for a new outbound SA */
void xfrm_replay_raise(struct xfrm_datapath *dp); /* the outbound counters */
void xfrm_replay_on_timer(struct xfrm_datapath *dp);
/* With datapath.keep, it prepares the counters and the rules for the time without an agent. */
void xfrm_replay_close(struct xfrm_datapath *dp);
/* The kernel reports a resume as a change of the clock, and set elements do not age during a suspend. */
void xfrm_replay_on_clock_set(struct xfrm_datapath *dp);
void xfrm_replay_status(const struct datapath *datapath, struct datapath_replay *out);
err_t xfrm_replay_remove(struct xfrm_datapath *dp) MUST_USE; /* deletes the table if there is one */

/* datapath_xfrm_replay_drops.c */
void xfrm_replay_read(struct xfrm_datapath *dp); /* counts and logs the dropped packets */

/* datapath_xfrm_kernel.c: the kernel's tables. */
/* Fills kernel with what is ours. E_LIMIT: more than an agent ever had. */
err_t xfrm_kernel_read(struct xfrm_datapath *dp) MUST_USE;
err_t xfrm_kernel_read_sas(struct xfrm_datapath *dp) MUST_USE;
void xfrm_kernel_close(struct xfrm_kernel *kernel);
/* Carries out the difference: what receives first, then rules, what sends, policies; old keys last. A missing
 * entry that was to go is fine. */
err_t xfrm_kernel_update(struct xfrm_datapath *dp, const char **why) MUST_USE;
/* Installs the policies of xfrm_plan_take_over and leaves the SAs alone. Call xfrm_kernel_read first. */
err_t xfrm_kernel_take_over(struct xfrm_datapath *dp, const struct policy_list *rules) MUST_USE;
/* Policies of the plan that have no place in the kernel yet go there, in their dropping form: after a failure
 * nothing that is protected leaves in clear. */
err_t xfrm_kernel_fail_close(struct xfrm_datapath *dp) MUST_USE;
/* All of ours goes; policies last. */
void xfrm_kernel_clear(struct xfrm_datapath *dp);
/* datapath_xfrm_leave.c: all SAs end in XFRM_LEAVE_S, unless the next agent takes that back. Behind xfrm_kernel_read. */
enum { XFRM_LEAVE_S = 30 };
err_t xfrm_kernel_leave(struct xfrm_datapath *dp) MUST_USE;
err_t xfrm_kernel_return(struct xfrm_datapath *dp) MUST_USE;
/* Where the configuration has a rules_file: for an agent that takes over before it knows a policy, and finds the rules gone. */
err_t xfrm_rules_save(const struct xfrm_datapath *dp) MUST_USE;
err_t xfrm_rules_load(struct xfrm_datapath *dp) MUST_USE;
/* A digest of the hooks, sets and counters in fresh. Rules can be replaced in place while it is the same. */
uint64_t xfrm_rules_layout(const struct xfrm_datapath *dp);
/* Commits the nftables rules unless the kernel has exactly those. A table that is not intact is recreated. */
err_t xfrm_rules_update(struct xfrm_datapath *dp) MUST_USE;

err_t xfrm_sa_add(struct xfrm_datapath *dp, const struct xfrm_sa *sa) MUST_USE;
err_t xfrm_sa_set_lifetime(struct xfrm_datapath *dp, const struct xfrm_sa *sa) MUST_USE;
err_t xfrm_sa_delete(struct xfrm_datapath *dp, const struct xfrm_sa *sa) MUST_USE; /* gone already is fine */
err_t xfrm_policy_put(struct xfrm_datapath *dp, const struct xfrm_policy *policy) MUST_USE;
err_t xfrm_policy_delete(struct xfrm_datapath *dp, const struct xfrm_policy *policy) MUST_USE; /* likewise */

/* datapath_xfrm_probe.c: AES-GCM. */
/* Puts an outbound SA in that has a sender id of ours. Does nothing if all were used with this key;
 * E_TIMEOUT and those of the kernel. On an error no SA is there. */
err_t xfrm_probe_draw(struct xfrm_datapath *dp, const struct xfrm_sa *sa, const char **why) MUST_USE;
/* Looks at outbound SAs in the kernel that this run did not draw: those that an earlier run sends on are
 * taken over, others are deleted (changed: look anew). */
err_t xfrm_probe_review(struct xfrm_datapath *dp, bool *changed) MUST_USE;
bool xfrm_needs_sids(struct datapath *datapath);
void xfrm_probe_close(struct xfrm_datapath *dp);

/* datapath_xfrm_try.c */
/* What the rules have to do without in this kernel: sets dp->track, labels and duplicates. */
void xfrm_find_rules(struct xfrm_datapath *dp);
size_t xfrm_abilities(struct datapath *datapath, struct datapath_ability out[DATAPATH_ABILITY_MAX]);

/* datapath_xfrm_count.c */
void xfrm_stat_read(struct xfrm_stat *out);
/* Pure: the text of /proc/net/xfrm_stat. */
void xfrm_stat_parse(struct xfrm_stat *out, const char *text);
void xfrm_counters_read(struct xfrm_datapath *dp);
void xfrm_nft_counters_read(struct xfrm_datapath *dp); /* only those of our rules */
/* datapath_ops.lacks: by the counter of our rules alone, as the kernel does not say which SPI it was. */
bool xfrm_lacks(struct datapath *datapath, uint32_t *spi);
/* As of the latest look. */
void xfrm_dscp(const struct datapath *datapath, struct dscp_table *out);

#endif
