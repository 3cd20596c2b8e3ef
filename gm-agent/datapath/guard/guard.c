/* guard.c - installs the guard's table and keeps it in place. */
#include "gm-agent/datapath/guard/guard.h"

#include <linux/netfilter.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/event.h"
#include "base/ignore.h"
#include "gm-agent/datapath/guard/flow_offload.h"
#include "gm-agent/datapath/guard/guard_meter.h"
#include "gm-agent/datapath/guard/guard_rules.h"
#include "gm-agent/datapath/guard/guard_table.h"
#include "gm-agent/datapath/kernel/conntrack.h"
#include "gm-agent/host/nft_table.h"

enum {
    BATCH_MAX = 6 << 20, /* Bytes for the largest policy and topology. Only the used part becomes resident. */
};

struct guard {
    const struct gm_datapath_config *config;
    struct nft_table table;
    struct netlink_socket *nft; /* NULL on a kernel without nftables. */
    bool inherited;
    bool inherited_open; /* An earlier run had a policy, and this one has none yet. */
    bool has_policy;
    bool has_committed;
    bool installed;             /* The table that was last committed reflects policy and topology. */
    struct guard_drops counted; /* By the current table, as last read. */
    struct guard_drops earlier; /* By tables that were replaced. */
    struct guard_drops drops;
    bool flowtables; /* The firewall has one. */
    bool claims_flows;
    unsigned fallbacks; /* Of the table that was last committed. */
    bool has_ipv6;
    uint64_t chains, backup_chains; /* Of the committed batches. Other chains require a new table. */
    bool keeps_backup, backup_is_current;
    const char *limitation;
    bool backend_guards; /* See guard_keep_backup. */
    enum guard_checks backup_checks;
    bool tracks;     /* Connections have been tracked. */
    bool translates; /* The router may use NAT, or no agent will notice when it does. */
    struct {
        bool started, is_current, rejected;
        uint64_t counts[PASSAGE_COUNT];
    } meter;
    struct flow_sweep sweep;
    struct guard_policy policy;
    struct topology topology;
};

static void set_flag(const char *name, void *context)
{
    (void)name;
    *(bool *)context = true;
}

static err_t open_nftables(struct guard *guard, bool kernel_has_policy)
{
    err_t err = netlink_socket_open(&guard->nft, NETLINK_NETFILTER, 0);
    if (err != E_OK)
        return err == E_UNSUPPORTED ? E_OK : err;
    err = guard_table_read_set(guard->nft, NFPROTO_IPV4, guard->table.name, GUARD_SET_OPEN, set_flag,
                               &guard->inherited_open);
    if (err == E_IO || err == E_UNSUPPORTED) { /* nfnetlink answers EINVAL for a subsystem that it lacks. */
        netlink_socket_close(guard->nft);
        guard->nft = NULL;
        return E_OK;
    }
    guard_table_read_set(guard->nft, NFPROTO_IPV4, guard->table.name, GUARD_SET_INSIDE, set_flag,
                         &guard->inherited);
    guard->inherited_open = guard->inherited_open && kernel_has_policy;
    if (guard->inherited_open)
        nft_table_adopt(&guard->table, guard->nft);
    return E_OK;
}

err_t guard_open(const struct gm_datapath_config *config, bool kernel_has_policy, struct guard **out)
{
    struct guard *guard = calloc(1, sizeof(*guard));
    *out = NULL;
    if (guard == NULL)
        return E_NO_MEMORY;
    guard->config = config;
    guard_table_name(config, guard->table.name);
    err_t err = open_nftables(guard, kernel_has_policy);
    if (err == E_OK)
        *out = guard;
    else
        guard_free(guard);
    return err;
}

void guard_free(struct guard *guard)
{
    if (guard == NULL)
        return;
    flow_sweep_close(&guard->sweep);
    netlink_socket_close(guard->nft);
    free(guard);
}

bool guard_is_supported(const struct guard *guard)
{
    return guard->nft != NULL;
}

bool guard_is_inherited(const struct guard *guard)
{
    return guard->inherited;
}

static struct guard_input input_of(const struct guard *guard, unsigned fallbacks)
{
    return (struct guard_input){.config = guard->config,
                                .policy = &guard->policy,
                                .topology = &guard->topology,
                                .fallbacks = fallbacks,
                                .claims_flows = guard->claims_flows,
                                .tracks = guard->tracks,
                                .translates = guard->translates};
}

static err_t try_install(struct guard *guard, uint8_t *buffer, unsigned fallbacks, bool ipv6)
{
    const struct guard_input input = input_of(guard, fallbacks);
    guard->fallbacks = fallbacks;
    guard->has_ipv6 = ipv6;
    struct nft_batch b;
    struct bytes batch;
    uint32_t last_seq;
    nft_batch_begin(&b, buffer, BATCH_MAX, netlink_socket_next_seq(guard->nft));
    nft_table_use(&b, NFPROTO_IPV4, guard->table.name);
    guard_rules_build(&b, &input);
    if (ipv6) {
        nft_table_use(&b, NFPROTO_IPV6, guard->table.name);
        guard_rules_build(&b, &input);
    }
    err_t err = nft_batch_finish(&b, &batch, &last_seq);
    const bool recreates = (fallbacks & GUARD_FALLBACK_RECREATE) != 0;
    if (err == E_OK && !recreates && b.chains != guard->chains)
        return E_STALE;
    if (err == E_OK &&
        (err = nft_table_commit(&guard->table, guard->nft, batch, last_seq, recreates)) == E_OK)
        guard->chains = b.chains;
    return err;
}

static err_t try_families(struct guard *guard, uint8_t *buffer, unsigned fallbacks)
{
    err_t err = try_install(guard, buffer, fallbacks, true);
    if (err != E_OK && access("/proc/net/route", F_OK) == 0 && access("/proc/net/if_inet6", F_OK) != 0)
        err = try_install(guard, buffer, fallbacks, false); /* This kernel has no IPv6. */
    return err;
}

/* The kernel does not say which feature it lacks, so each combination of fallbacks is tried in turn. Only an
 * intact table can be updated in place. */
static err_t install(struct guard *guard, enum nft_table_state state)
{
    uint8_t *buffer = malloc(BATCH_MAX);
    err_t err = E_NO_MEMORY;
    if (state != NFT_TABLE_CHANGED)
        guard_table_read_drops(guard->nft, guard->table.name, &guard->counted);
    for (unsigned fallbacks = 0; fallbacks <= GUARD_FALLBACK_ALL && buffer != NULL && err != E_OK;
         fallbacks++) {
        const bool recreates = (fallbacks & GUARD_FALLBACK_RECREATE) != 0;
        if (recreates || state == NFT_TABLE_INTACT)
            err = try_families(guard, buffer, fallbacks);
        for (enum guard_drop reason = 0; reason < GUARD_DROP_COUNT && recreates && err == E_OK; reason++) {
            guard->earlier.packets[reason] += guard->counted.packets[reason];
            guard->counted.packets[reason] = 0;
        }
    }
    free(buffer);
    guard->installed = err == E_OK;
    guard->meter.is_current = false;
    return err == E_UNSUPPORTED ? E_IO : err;
}

/* The rest of the guard is installed even if the kernel rejects the chains that claim connections. */
static err_t install_and_claim(struct guard *guard, enum nft_table_state state)
{
    guard->backup_is_current = guard->backup_is_current && guard->claims_flows == guard->flowtables;
    guard->claims_flows = guard->flowtables;
    err_t err = install(guard, state);
    if (err != E_OK && guard->claims_flows) {
        guard->claims_flows = false;
        err = install(guard, NFT_TABLE_UNKNOWN);
    }
    if (guard->flowtables)
        flow_sweep_request(&guard->sweep, &guard->policy, (guard->fallbacks & GUARD_FALLBACK_RECREATE) != 0);
    else
        flow_sweep_close(&guard->sweep);
    return err;
}

static err_t commit_backup(struct guard *guard, const char *name, uint8_t *buffer, unsigned fallbacks)
{
    const struct guard_input input = input_of(guard, fallbacks);
    struct nft_batch b;
    struct bytes batch;
    uint32_t last_seq;
    nft_batch_begin(&b, buffer, BATCH_MAX, netlink_socket_next_seq(guard->nft));
    for (int six = 0; six <= guard->has_ipv6; six++) {
        nft_table_use(&b, six != 0 ? NFPROTO_IPV6 : NFPROTO_IPV4, name);
        guard_rules_build_backup(&b, &input, guard->backup_checks);
    }
    err_t err = nft_batch_finish(&b, &batch, &last_seq);
    if (err != E_OK)
        return err;
    if ((fallbacks & GUARD_FALLBACK_RECREATE) == 0 && b.chains != guard->backup_chains)
        return E_STALE;
    guard->backup_chains = b.chains;
    err = netlink_socket_batch(guard->nft, batch, last_seq);
    return err == E_LIMIT ? nft_table_commit_in_pieces(guard->nft, name, batch) : err;
}

/* With NAT, the backend may leave a translated packet to the guard. */
static enum guard_checks checks_for_backup(const struct guard *guard)
{
    if (guard->backend_guards && !guard->policy.closed)
        return guard->translates ? GUARD_CHECKS_AFTER_NAT : GUARD_CHECKS_NONE;
    return guard->translates ? GUARD_CHECKS_AROUND_NAT : GUARD_CHECKS_AFTER_NAT;
}

/* An outdated backup could block traffic, so one that cannot be updated is deleted. */
static void update_backup(struct guard *guard)
{
    const enum guard_checks checks = checks_for_backup(guard);
    const bool same_hooks = checks == guard->backup_checks;
    if (!guard->keeps_backup || !guard->installed || (guard->backup_is_current && same_hooks))
        return;
    char name[NFT_NAME_MAX];
    uint8_t *buffer = malloc(BATCH_MAX);
    guard_table_owned_name(guard->config, "backup", name);
    guard->backup_is_current = true;
    guard->backup_checks = checks;
    err_t err = E_NO_MEMORY;
    if (buffer != NULL)
        err = commit_backup(guard, name, buffer, guard->fallbacks & ~(unsigned)GUARD_FALLBACK_RECREATE);
    if (buffer != NULL && err != E_OK)
        err = commit_backup(guard, name, buffer, guard->fallbacks | GUARD_FALLBACK_RECREATE);
    free(buffer);
    guard->limitation = NULL;
    if (err == E_OK)
        return;
    IGNORE(guard_table_delete(guard->nft, name));
    guard->limitation = "cannot install the backup table (needs Linux 5.13): cleartext may pass while the "
                        "firewall is reloaded";
    event(DATAPATH_STATE, "guard", guard->limitation);
}

const char *guard_limitation(const struct guard *guard)
{
    return guard->limitation;
}

void guard_keep_backup(struct guard *guard, bool backend_guards)
{
    guard->backend_guards = backend_guards;
    guard->keeps_backup = true;
    update_backup(guard);
}

static void expect_nat(struct guard *guard)
{
    guard->translates = true;
    guard->installed = guard->backup_is_current = false;
}

static err_t synchronize(struct guard *guard)
{
    if (!guard->translates && (guard->tracks || !guard->keeps_backup || guard_table_finds_nat(guard->nft)))
        expect_nat(guard);
    const bool had_flowtables = guard->flowtables;
    IGNORE(flow_offload_detect(guard->nft, &guard->flowtables)); /* The next pass tries again. */
    const enum nft_table_state state = nft_table_check(&guard->table, guard->nft);
    const bool relies_on_inherited = guard->inherited_open && guard->policy.closed; /* No ACL was saved. */
    const bool was_installed = guard->installed || relies_on_inherited;
    if (state == NFT_TABLE_INTACT && was_installed &&
        (relies_on_inherited || guard->flowtables == had_flowtables))
        return E_OK;
    guard->inherited_open = guard->inherited_open && !relies_on_inherited;
    err_t err = install_and_claim(
        guard, guard->has_committed || state == NFT_TABLE_CHANGED ? state : NFT_TABLE_UNKNOWN);
    guard->has_committed = guard->has_committed || err == E_OK;
    if (state == NFT_TABLE_CHANGED && was_installed)
        event(DATAPATH_STATE, "guard",
              err == E_OK ? "the nftables table was changed externally; restored"
                          : "the nftables table was changed externally and cannot be restored");
    return err;
}

err_t guard_apply(struct guard *guard, const struct datapath_state *state)
{
    struct guard_policy policy;
    bool changed =
        memcmp((const void *)state->topology, (const void *)&guard->topology, sizeof(guard->topology)) != 0;
    if (changed)
        memcpy(&guard->topology, state->topology, sizeof(guard->topology));
    if (guard->nft == NULL)
        return E_UNSUPPORTED;
    guard_policy_init(&policy, guard->config, state);
    guard->inherited_open = guard->inherited_open && state->closed && policy.kernel_encrypts;
    if (guard->inherited_open && policy.acl_count != 0)
        policy.closed = policy.ipv6_closed = policy.unattended = false;
    if (changed || memcmp((const void *)&policy, (const void *)&guard->policy, sizeof(policy)) != 0)
        guard->installed = false;
    memcpy(&guard->policy, &policy, sizeof(policy));
    guard->has_policy = true;
    if (!guard->tracks && conntrack_is_active()) {
        guard->tracks = true;
        guard->installed = false;
    }
    guard->backup_is_current = guard->backup_is_current && guard->installed;
    const err_t err = synchronize(guard);
    update_backup(guard);
    if (!policy.kernel_encrypts || !state->steers_own || (guard->fallbacks & GUARD_FALLBACK_NO_IPSEC) == 0)
        return err;
    guard->installed = false; /* This fallback drops everything that the working backend would encrypt. */
    return E_IO;
}

void guard_repair(struct guard *guard)
{
    if (guard->has_policy)
        IGNORE(synchronize(guard));
}

void guard_leave(struct guard *guard)
{
    if (!guard->translates)
        expect_nat(guard);
    guard_repair(guard);
}

err_t guard_sweep_flows(struct guard *guard, const char **why)
{
    err_t err = flow_sweep_step(&guard->sweep);
    if (err != E_OK && err != E_AGAIN) {
        *why =
            "cannot remove protected connections from the firewall's flowtable, which bypasses encryption: "
            "load nf_conntrack_netlink, or delete the flowtable";
    } else if (guard->has_committed && guard->flowtables && !guard->claims_flows) {
        *why =
            "cannot keep protected connections out of the firewall's flowtable, which bypasses encryption: "
            "load nft_ct and nft_flow_offload, or delete the flowtable";
        return err == E_OK ? E_UNSUPPORTED : err;
    }
    return err;
}

err_t guard_read_peers(struct guard *guard, struct topology_peers *peers, bool *changed)
{
    *changed = false;
    if (guard->nft == NULL)
        return E_OK;
    struct topology_peers *now = calloc(1, sizeof(*now));
    err_t err = now != NULL ? guard_table_read_peers(guard->nft, guard->config, now) : E_NO_MEMORY;
    *changed = err == E_OK && memcmp(now, peers, sizeof(*now)) != 0;
    if (*changed)
        memcpy(peers, now, sizeof(*now));
    free(now);
    return err;
}

const struct guard_drops *guard_drops(struct guard *guard)
{
    if (guard->nft != NULL)
        guard_table_read_drops(guard->nft, guard->table.name, &guard->counted);
    guard->drops = guard->counted;
    for (enum guard_drop reason = 0; reason < GUARD_DROP_COUNT; reason++)
        guard->drops.packets[reason] += guard->earlier.packets[reason];
    return &guard->drops;
}

static err_t commit_meter(struct guard *guard, const char *name, uint32_t reqid)
{
    const struct guard_input input = input_of(guard, guard->fallbacks);
    struct nft_batch b;
    uint8_t *buffer = malloc(BATCH_MAX);
    if (buffer == NULL)
        return E_NO_MEMORY;
    nft_batch_begin(&b, buffer, BATCH_MAX, netlink_socket_next_seq(guard->nft));
    for (int six = 0; six <= guard->has_ipv6; six++) {
        nft_table_use(&b, six != 0 ? NFPROTO_IPV6 : NFPROTO_IPV4, name);
        guard_meter_build(&b, &input, reqid);
    }
    err_t err = guard_table_send(guard->nft, &b);
    if (err == E_LIMIT && b.err == E_OK)
        err = nft_table_commit_in_pieces(guard->nft, name, (struct bytes){b.data, b.len});
    free(buffer);
    return err;
}

bool guard_poll_meter(struct guard *guard, uint32_t reqid, unsigned *out)
{
    char name[NFT_NAME_MAX];
    if (guard->nft == NULL)
        return false;
    guard_table_owned_name(guard->config, "meter", name);
    *out = guard_meter_read(guard->nft, name, guard->meter.counts);
    if (guard->installed && !guard->meter.is_current) {
        const bool rejected = commit_meter(guard, name, reqid) != E_OK;
        if (rejected && !guard->meter.rejected)
            event(DATAPATH_STATE, "guard",
                  "cannot install the meter table (needs Linux 5.13): the status takes the router's own "
                  "traffic for that of its LANs");
        guard->meter.rejected = rejected;
        guard->meter.started = guard->meter.is_current = true;
    }
    return !guard->meter.rejected;
}

void guard_stop_meter(struct guard *guard)
{
    char name[NFT_NAME_MAX];
    if (!guard->meter.started)
        return;
    guard_table_owned_name(guard->config, "meter", name);
    IGNORE(guard_table_delete(guard->nft, name));
    memset(&guard->meter, 0, sizeof(guard->meter));
}

err_t guard_remove(const struct gm_datapath_config *config)
{
    char table[NFT_NAME_MAX];
    struct netlink_socket *nft = NULL;
    guard_table_name(config, table);
    err_t err = netlink_socket_open(&nft, NETLINK_NETFILTER, 0);
    if (err == E_OK) {
        nft_table_delete_copy(nft, table);
        err = guard_table_delete(nft, table);
    }
    netlink_socket_close(nft);
    return err == E_UNSUPPORTED ? E_OK : err;
}
