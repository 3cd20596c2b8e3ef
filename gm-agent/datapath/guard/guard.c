/* guard.c - installs the guard's table and keeps it in place. */
#include "gm-agent/datapath/guard/guard.h"

#include <linux/netfilter.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/ignore.h"
#include "gm-agent/datapath/guard/flow_offload.h"
#include "gm-agent/datapath/guard/guard_backup.h"
#include "gm-agent/datapath/guard/guard_meter.h"
#include "gm-agent/datapath/guard/guard_rules.h"
#include "gm-agent/datapath/guard/guard_table.h"
#include "gm-agent/datapath/kernel/conntrack.h"
#include "gm-agent/host/nft_table.h"

enum inheritance {
    INHERITED_NOTHING,
    INHERITED_TABLE,
    INHERITED_POLICY, /* An earlier run left the branch open, and this one has no policy yet. */
};

struct guard {
    const struct gm_datapath_config *config;
    struct netlink_socket *nft; /* NULL on a kernel without nftables. */
    enum inheritance inheritance;
    struct guard_policy policy;
    struct topology topology;
    struct guard_input input; /* Refers to the two above. Its revision is 0 before the first guard_apply. */
    uint64_t installed;       /* The revision in the table, or 0. */
    struct managed_table table;
    struct guard_drops drops;
    bool keeps_backup, backend_guards; /* See guard_keep_backup. */
    struct guard_backup backup;
    struct guard_meter meter;
    bool flowtables; /* The firewall has one. */
    struct flow_sweep sweep;
};

/* The layout is never 0, so the first commit replaces an inherited table. */
static err_t build(struct nft_batch *b, bool recreate, void *context, struct managed_batch *out)
{
    const struct guard_input *input = context;
    for (int ipv6 = 0; ipv6 <= input->has_ipv6; ipv6++) {
        guard_table_begin(b, ipv6, recreate);
        guard_rules_build(b, input);
    }
    return managed_batch_finish(b, b->chains | 1, out);
}

static const struct managed_table_type table_type = {
    .build = build,
    .batch_max = GUARD_BATCH_MAX,
    .component = "guard",
    .repaired = "the nftables table was changed externally; restored",
    .counter_name = guard_table_counter,
    .counter_count = GUARD_DROP_COUNT,
};

static void set_flag(const char *name, void *context)
{
    (void)name;
    *(bool *)context = true;
}

static err_t open_nftables(struct guard *guard, bool kernel_has_policy)
{
    char name[NFT_NAME_MAX];
    bool exists = false, is_open = false;
    guard_table_name(guard->config, name);
    err_t err = netlink_socket_open(&guard->nft, NETLINK_NETFILTER, 0);
    if (err != E_OK)
        return err == E_UNSUPPORTED ? E_OK : err;
    err = guard_table_read_set(guard->nft, NFPROTO_IPV4, name, GUARD_SET_OPEN, set_flag, &is_open);
    if (err == E_IO || err == E_UNSUPPORTED) { /* nfnetlink answers EINVAL for a subsystem that it lacks. */
        netlink_socket_close(guard->nft);
        guard->nft = NULL;
        return E_OK;
    }
    /* A table that cannot be read is treated as absent, and is installed again. */
    IGNORE(guard_table_read_set(guard->nft, NFPROTO_IPV4, name, GUARD_SET_INSIDE, set_flag, &exists));
    managed_table_init(&guard->table, &table_type, guard->nft, name);
    guard_backup_init(&guard->backup, guard->config, guard->nft);
    guard_meter_init(&guard->meter, guard->config, guard->nft);
    if (is_open && kernel_has_policy) {
        guard->inheritance = INHERITED_POLICY;
        nft_table_adopt(&guard->table.kernel, guard->nft);
    } else if (exists) {
        guard->inheritance = INHERITED_TABLE;
    }
    return E_OK;
}

err_t guard_open(const struct gm_datapath_config *config, bool kernel_has_policy, struct guard **out)
{
    struct guard *guard = calloc(1, sizeof(*guard));
    *out = NULL;
    if (guard == NULL)
        return E_NO_MEMORY;
    guard->config = config;
    guard->input =
        (struct guard_input){.config = config, .policy = &guard->policy, .topology = &guard->topology};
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
    return guard->inheritance != INHERITED_NOTHING;
}

static bool is_current(const struct guard *guard)
{
    return guard->installed != 0 && guard->installed == guard->input.revision;
}

/* Sets a flag on which the rules depend. */
static void set_input(struct guard *guard, bool *flag, bool value)
{
    guard->input.revision += *flag != value;
    *flag = value;
}

static bool kernel_lacks_ipv6(void)
{
    return access("/proc/net/route", F_OK) == 0 && access("/proc/net/if_inet6", F_OK) != 0;
}

/* The kernel does not say which feature it lacks, so each combination of fallbacks is tried in turn. */
static err_t commit(struct guard *guard)
{
    struct guard_input *input = &guard->input;
    err_t err = E_IO;
    for (unsigned fallbacks = 0; fallbacks <= GUARD_FALLBACK_ALL && err != E_OK; fallbacks++) {
        input->fallbacks = fallbacks;
        input->has_ipv6 = true;
        err = managed_table_commit(&guard->table, input);
        if (err != E_OK && kernel_lacks_ipv6()) {
            input->has_ipv6 = false;
            err = managed_table_commit(&guard->table, input);
        }
    }
    return err == E_UNSUPPORTED ? E_IO : err;
}

/* The rest of the guard is installed even if the kernel rejects the chains that claim connections. */
static err_t install(struct guard *guard)
{
    set_input(guard, &guard->input.claims_flows, guard->flowtables);
    err_t err = commit(guard);
    if (err != E_OK && guard->input.claims_flows) {
        set_input(guard, &guard->input.claims_flows, false);
        err = commit(guard);
    }
    if (err == E_OK)
        guard->installed = guard->input.revision;
    else
        guard->input.revision++; /* The next pass tries again. */
    if (guard->flowtables)
        flow_sweep_request(&guard->sweep, &guard->policy, err != E_OK || guard->table.was_recreated);
    else
        flow_sweep_close(&guard->sweep);
    return err;
}

static void update_backup(struct guard *guard)
{
    if (guard->keeps_backup && is_current(guard))
        guard_backup_update(&guard->backup, &guard->input, guard->backend_guards);
}

const char *guard_limitation(const struct guard *guard)
{
    return guard->backup.limitation;
}

void guard_keep_backup(struct guard *guard, bool backend_guards)
{
    guard->backend_guards = backend_guards;
    guard->keeps_backup = true;
    update_backup(guard);
}

static err_t synchronize(struct guard *guard)
{
    struct guard_input *input = &guard->input;
    bool flowtables = guard->flowtables;
    if (!input->translates && (input->tracks || !guard->keeps_backup || guard_table_finds_nat(guard->nft)))
        set_input(guard, &input->translates, true);
    IGNORE(flow_offload_detect(guard->nft, &flowtables)); /* The next pass tries again. */
    set_input(guard, &guard->flowtables, flowtables);
    /* Without a stored ACL, only the previous run's rules can keep the branch open. */
    const bool relies_on_inherited = guard->inheritance == INHERITED_POLICY && guard->policy.closed;
    if ((is_current(guard) || relies_on_inherited) && managed_table_is_intact(&guard->table))
        return E_OK;
    if (relies_on_inherited)
        guard->inheritance = INHERITED_TABLE;
    return install(guard);
}

err_t guard_apply(struct guard *guard, const struct datapath_state *state)
{
    struct guard_input *input = &guard->input;
    struct guard_policy policy;
    if (guard->nft == NULL)
        return E_UNSUPPORTED;
    guard_policy_init(&policy, state);
    if (guard->inheritance == INHERITED_POLICY && !(state->closed && policy.kernel_encrypts))
        guard->inheritance = INHERITED_TABLE;
    if (guard->inheritance == INHERITED_POLICY && policy.acl_count != 0)
        policy.closed = policy.ipv6_closed = policy.unattended = false;
    if (input->revision == 0 ||
        memcmp((const void *)&policy, (const void *)&guard->policy, sizeof(policy)) != 0 ||
        memcmp((const void *)state->topology, (const void *)&guard->topology, sizeof(guard->topology)) != 0) {
        memcpy(&guard->policy, &policy, sizeof(policy));
        memcpy(&guard->topology, state->topology, sizeof(guard->topology));
        input->revision++;
    }
    set_input(guard, &input->tracks, input->tracks || conntrack_is_active());
    const err_t err = synchronize(guard);
    update_backup(guard);
    if (!policy.kernel_encrypts || !state->steers_own || (input->fallbacks & GUARD_FALLBACK_NO_IPSEC) == 0)
        return err;
    input->revision++; /* This fallback drops everything that the working backend would encrypt. */
    return E_IO;
}

void guard_repair(struct guard *guard)
{
    if (guard->input.revision != 0)
        IGNORE(synchronize(guard));
}

void guard_leave(struct guard *guard)
{
    if (guard->input.revision != 0)
        set_input(guard, &guard->input.translates, true);
    guard_repair(guard);
}

err_t guard_sweep_flows(struct guard *guard, const char **why)
{
    err_t err = flow_sweep_step(&guard->sweep);
    if (err != E_OK && err != E_AGAIN) {
        *why =
            "cannot remove protected connections from the firewall's flowtable, which bypasses encryption: "
            "load nf_conntrack_netlink, or delete the flowtable";
    } else if (guard->installed != 0 && guard->flowtables && !guard->input.claims_flows) {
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
    if (guard->nft != NULL && managed_table_read_counters(&guard->table)) {
        memcpy(guard->drops.packets, guard->table.packets, sizeof(guard->drops.packets));
        guard->drops.repairs = guard->table.repairs;
        guard_table_read_interfaces(guard->nft, guard->table.kernel.name, &guard->drops);
    }
    return &guard->drops;
}

bool guard_poll_meter(struct guard *guard, unsigned *out)
{
    if (guard->nft == NULL)
        return false;
    *out = guard_meter_read(&guard->meter);
    if (is_current(guard))
        guard_meter_update(&guard->meter, &guard->input);
    return !guard->meter.is_rejected;
}

void guard_stop_meter(struct guard *guard)
{
    guard_meter_stop(&guard->meter);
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
