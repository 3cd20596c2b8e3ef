/* datapath_xfrm_kernel.c - looks into the kernel's tables and makes them as planned. */
#include <linux/netfilter/nf_tables.h>
#include <linux/netfilter/nfnetlink.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/event.h"
#include "base/ignore.h"
#include "gm-agent/datapath/xfrm/datapath_xfrm.h"
#include "gm-agent/host/digest.h"

void xfrm_kernel_close(struct xfrm_kernel *kernel)
{
    free(kernel->policies);
    secret_wipe(kernel, sizeof(*kernel));
}

struct look {
    struct xfrm_datapath *dp;
    err_t err;
};

static bool take_sa(const struct nlmsghdr *message, void *context)
{
    struct look *look = context;
    struct xfrm_kernel *kernel = &look->dp->kernel;
    struct xfrm_sa sa;
    struct xfrm_sa_usage usage;
    /* Whatever is not an ESP tunnel as we make them belongs to somebody else. */
    if (xfrm_parse_sa(&sa, &usage, message) == E_OK && xfrm_plan_owns_sa(&look->dp->site, &sa)) {
        if (kernel->sa_count == XFRM_KERNEL_SA_MAX) {
            look->err = E_LIMIT;
        } else {
            memcpy(&kernel->sas[kernel->sa_count], &sa, sizeof(sa)); /* the copy on the stack is wiped */
            kernel->usage[kernel->sa_count++] = usage;
        }
    }
    xfrm_sa_close(&sa);
    return true;
}

static bool take_policy(const struct nlmsghdr *message, void *context)
{
    struct look *look = context;
    struct xfrm_kernel *kernel = &look->dp->kernel;
    struct xfrm_policy policy;
    if (xfrm_parse_policy(&policy, message) != E_OK || !xfrm_plan_owns_policy(&look->dp->site, &policy))
        return true;
    if (kernel->policy_count == XFRM_KERNEL_POLICY_MAX)
        look->err = E_LIMIT;
    else
        kernel->policies[kernel->policy_count++] = policy;
    return true;
}

static void forget_sas(void *context)
{
    struct xfrm_kernel *kernel = &((struct look *)context)->dp->kernel;
    secret_wipe(kernel->sas, sizeof(kernel->sas));
    kernel->sa_count = 0;
}

static void forget_policies(void *context)
{
    ((struct look *)context)->dp->kernel.policy_count = 0;
}

err_t xfrm_kernel_read_sas(struct xfrm_datapath *dp)
{
    uint8_t buffer[XFRM_MESSAGE_MAX];
    struct look look = {dp, E_OK};
    forget_sas(&look);
    err_t err =
        netlink_socket_dump(dp->xfrm, xfrm_build_dump(buffer, XFRM_MSG_GETSA), take_sa, forget_sas, &look);
    return err != E_OK ? err : look.err;
}

err_t xfrm_kernel_read(struct xfrm_datapath *dp)
{
    uint8_t buffer[XFRM_MESSAGE_MAX];
    struct look look = {dp, E_OK};
    xfrm_kernel_close(&dp->kernel);
    dp->kernel.policies = calloc(XFRM_KERNEL_POLICY_MAX, sizeof(*dp->kernel.policies));
    if (dp->kernel.policies == NULL)
        return E_NO_MEMORY;
    dp->kernel.now = (struct xfrm_now){clock_mono_ms(&clock_system), clock_wall_ms(&clock_system) / 1000};
    err_t err = xfrm_kernel_read_sas(dp);
    if (err != E_OK)
        return err;
    struct nlmsghdr *request = xfrm_build_dump(buffer, XFRM_MSG_GETPOLICY);
    err = netlink_socket_dump(dp->xfrm, request, take_policy, forget_policies, &look);
    return err != E_OK ? err : look.err;
}

err_t xfrm_sa_add(struct xfrm_datapath *dp, const struct xfrm_sa *sa)
{
    uint8_t buffer[XFRM_MESSAGE_MAX];
    err_t err = netlink_socket_request(dp->xfrm, xfrm_build_sa(buffer, sa));
    secret_wipe(buffer, sizeof(buffer));
    return err;
}

err_t xfrm_sa_set_lifetime(struct xfrm_datapath *dp, const struct xfrm_sa *sa)
{
    uint8_t buffer[XFRM_MESSAGE_MAX];
    err_t err = netlink_socket_request(dp->xfrm, xfrm_build_sa_lifetime(buffer, sa));
    secret_wipe(buffer, sizeof(buffer));
    return err == E_NOT_FOUND ? E_OK : err; /* It may just have expired. */
}

static err_t set_ends(struct xfrm_datapath *dp)
{
    err_t err = E_OK;
    for (size_t i = 0; i < dp->diff.end_sa_count && err == E_OK; i++) {
        struct xfrm_sa *sa = &dp->plan.sas[dp->diff.end_sas[i].sa];
        sa->lifetime_s = dp->diff.end_sas[i].lifetime_s;
        err = xfrm_sa_set_lifetime(dp, sa);
    }
    return err;
}

err_t xfrm_sa_delete(struct xfrm_datapath *dp, const struct xfrm_sa *sa)
{
    uint8_t buffer[XFRM_MESSAGE_MAX];
    err_t err = netlink_socket_request(dp->xfrm, xfrm_build_sa_delete(buffer, sa));
    return err == E_NOT_FOUND ? E_OK : err;
}

static err_t delete_sa(struct xfrm_datapath *dp, size_t at)
{
    const struct xfrm_sa *sa = &dp->kernel.sas[at];
    const struct xfrm_sa_usage *usage = &dp->kernel.usage[at];
    err_t err = xfrm_sa_delete(dp, sa);
    if (err == E_OK && sa->reqid == xfrm_plan_reqid_out(&dp->site)) {
        dp->gone.out_packets += usage->packets;
    } else if (err == E_OK) {
        dp->gone.in_packets += usage->packets;
        dp->gone.replay += usage->replay;
        dp->gone.integrity_failed += usage->integrity_failed;
    }
    return err;
}

err_t xfrm_policy_put(struct xfrm_datapath *dp, const struct xfrm_policy *policy)
{
    uint8_t buffer[XFRM_MESSAGE_MAX];
    return netlink_socket_request(dp->xfrm, xfrm_build_policy(buffer, policy));
}

err_t xfrm_policy_delete(struct xfrm_datapath *dp, const struct xfrm_policy *policy)
{
    uint8_t buffer[XFRM_MESSAGE_MAX];
    err_t err = netlink_socket_request(dp->xfrm, xfrm_build_policy_delete(buffer, policy));
    return err == E_NOT_FOUND ? E_OK : err;
}

static err_t add_sas(struct xfrm_datapath *dp, bool outbound, const char **why)
{
    for (size_t i = 0; i < dp->diff.add_sa_count; i++) {
        struct xfrm_sa *sa = &dp->plan.sas[dp->diff.add_sas[i]];
        if ((sa->reqid == xfrm_plan_reqid_out(&dp->site)) != outbound)
            continue;
        sa->lifetime_s =
            xfrm_ends_lifetime_s(dp->plan.ends_ms[dp->diff.add_sas[i]], dp->kernel.now.wall_s, &dp->kernel.now);
        sa->first_sequence = outbound ? xfrm_replay_first_sequence(dp, sa->spi) : 0;
        bool draws = outbound && sa->suite.transform != ESP_AES_CBC;
        err_t err = draws ? xfrm_probe_draw(dp, sa, why) : xfrm_sa_add(dp, sa);
        if (err != E_OK)
            return err;
    }
    return E_OK;
}

static err_t change_policies(struct xfrm_datapath *dp)
{
    err_t err = E_OK;
    for (size_t i = 0; i < dp->diff.put_policy_count && err == E_OK; i++)
        err = xfrm_policy_put(dp, &dp->plan.policies[dp->diff.put_policies[i]]);
    for (size_t i = 0; i < dp->diff.drop_policy_count && err == E_OK; i++)
        err = xfrm_policy_delete(dp, &dp->kernel.policies[dp->diff.drop_policies[i]]);
    return err;
}

err_t xfrm_kernel_update(struct xfrm_datapath *dp, const char **why)
{
    err_t err = E_OK;
    *why = "cannot delete a conflicting SA";
    for (size_t i = 0; i < dp->diff.replace_sa_count && err == E_OK; i++)
        err = delete_sa(dp, dp->diff.replace_sas[i]);
    if (err == E_OK) {
        *why = "the kernel rejected an SA lifetime update";
        err = set_ends(dp);
    }
    if (err == E_OK) {
        *why = "the kernel rejected an inbound SA: it lacks ESP (esp4, esp6) or the cipher";
        err = add_sas(dp, false, why);
    }
    if (err == E_OK) {
        *why = "the kernel rejected the nftables rules";
        err = xfrm_rules_update(dp);
    }
    if (err == E_OK) {
        *why = "the kernel rejected an outbound SA";
        err = add_sas(dp, true, why);
    }
    if (err == E_OK) {
        *why = "the kernel rejected an XFRM policy";
        err = change_policies(dp);
    }
    if (err == E_OK) {
        *why = "cannot delete an old SA";
        for (size_t i = 0; i < dp->diff.drop_sa_count && err == E_OK; i++)
            err = delete_sa(dp, dp->diff.drop_sas[i]);
    }
    if (err == E_OK)
        *why = NULL;
    return err;
}

err_t xfrm_kernel_take_over(struct xfrm_datapath *dp, const struct policy_list *rules)
{
    xfrm_plan_close(&dp->plan);
    err_t err = xfrm_plan_take_over(&dp->plan, &dp->site, rules, &dp->kernel);
    if (err != E_OK)
        return err;
    xfrm_plan_diff(&dp->diff, &dp->plan, &dp->kernel);
    return change_policies(dp);
}

err_t xfrm_kernel_fail_close(struct xfrm_datapath *dp)
{
    err_t first = dp->table_made ? E_OK : xfrm_rules_update(dp);
    for (size_t i = 0; i < dp->plan.policy_count; i++) {
        struct xfrm_policy policy = dp->plan.policies[i];
        bool there = false;
        for (size_t k = 0; k < dp->kernel.policy_count && !there; k++)
            there = xfrm_policy_same_place(&dp->kernel.policies[k], &policy);
        if (there)
            continue;
        if (policy.dir == XFRM_POLICY_OUT && policy.action == XFRM_PROTECT)
            policy.action = XFRM_DROP;
        err_t err = xfrm_policy_put(dp, &policy);
        if (first == E_OK)
            first = err;
    }
    return first;
}

void xfrm_kernel_clear(struct xfrm_datapath *dp)
{
    struct bytes batch;
    uint32_t last_seq;
    if (xfrm_kernel_read(dp) == E_OK) { /* The next start takes over or replaces whatever remains. */
        for (size_t i = 0; i < dp->kernel.sa_count; i++)
            IGNORE(delete_sa(dp, i));
        for (size_t i = 0; i < dp->kernel.policy_count; i++)
            IGNORE(xfrm_policy_delete(dp, &dp->kernel.policies[i]));
    }
    if (nft_ruleset_remove(&dp->site, netlink_socket_next_seq(dp->nft), dp->scratch, NFT_RULESET_MAX, &batch,
                           &last_seq) == E_OK &&
        netlink_socket_batch(dp->nft, batch, last_seq) == E_OK)
        dp->table_made = false;
    IGNORE(xfrm_replay_remove(dp));
    IGNORE(esp_routing_apply(NULL, dp->route)); /* No packet matches them without the table. */
}

static err_t make_anew(struct xfrm_datapath *dp)
{
    xfrm_nft_counters_read(dp); /* what can still be read of the table that goes */
    err_t err =
        nft_table_commit(&dp->table, dp->nft, (struct bytes){dp->fresh, dp->fresh_len}, dp->fresh_seq, true);
    if (err != E_OK)
        return err;
    for (int i = 0; i < NFT_COUNTER_COUNT; i++) {
        dp->nft_before[i] += dp->nft_last[i];
        dp->nft_last[i] = 0;
    }
    dscp_add(&dp->dscp_before, &dp->dscp_last);
    memset(&dp->dscp_last, 0, sizeof(dp->dscp_last));
    dp->table_made = true;
    dp->table_parts = dp->parts;
    return E_OK;
}

uint64_t xfrm_rules_layout(const struct xfrm_datapath *dp)
{
    struct bytes left = {dp->fresh, dp->fresh_len};
    uint64_t digest = DIGEST_START;
    bool in_rules = false; /* What follows a table's first rule is also created by an update in place. */
    for (const struct nlmsghdr *message; (message = netlink_reply_next(&left)) != NULL;) {
        const unsigned type = NFNL_MSG_TYPE(message->nlmsg_type);
        in_rules = type == NFT_MSG_NEWRULE || (in_rules && type != NFT_MSG_NEWTABLE);
        if (!in_rules && type != NFT_MSG_NEWSETELEM &&
            (type != NFT_MSG_NEWCHAIN || nft_attribute(message, NFTA_CHAIN_HOOK) != NULL))
            digest = digest_add(digest, message + 1, message->nlmsg_len - sizeof(*message));
    }
    return digest;
}

err_t xfrm_rules_update(struct xfrm_datapath *dp)
{
    const uint64_t wanted = digest_add(DIGEST_START, dp->fresh, dp->fresh_len);
    const enum nft_table_state state = nft_table_check(&dp->table, dp->nft);
    err_t err = E_STALE;
    if (state == NFT_TABLE_INTACT && wanted == dp->committed) {
        dp->table_made = true; /* Possibly by the previous run. */
        dp->table_parts = dp->parts;
        return E_OK;
    }
    if (state == NFT_TABLE_INTACT &&
        (dp->parts == dp->table_parts || xfrm_rules_layout(dp) == dp->inherited_layout))
        err = nft_table_commit(&dp->table, dp->nft, (struct bytes){dp->ruleset, dp->ruleset_len},
                               dp->ruleset_seq, false);
    if (err != E_OK)
        err = make_anew(dp);
    if (state == NFT_TABLE_CHANGED && dp->committed != 0)
        event(DATAPATH_STATE, "xfrm",
              err == E_OK ? "the nftables table was changed externally; restored"
                          : "the nftables table was changed externally and cannot be restored");
    dp->committed = err == E_OK ? wanted : 0;
    if (err == E_OK) {
        dp->table_parts = dp->parts;
        dp->inherited_layout = 0;
    }
    return err;
}
