#include "cluster/access/affected.h"

#include <stdlib.h>

#include "base/array.h"
#include "cluster/keys/member_index.h"

void affected_close(struct affected *affected)
{
    free(affected->hosts);
    *affected = (struct affected){0};
}

static int compare_hosts(const void *a, const void *b)
{
    return addr_compare(a, b);
}

/* If the list cannot grow, all holders are visited, which is slower but gives the same result. */
static void add_host(struct affected *affected, const struct addr *host)
{
    /* A branch import adds its addresses in order, each twice: as an identity and for its pre-shared key. */
    int order =
        affected->host_count > 0 ? compare_hosts(host, &affected->hosts[affected->host_count - 1]) : 1;
    if (order == 0)
        return;
    if (affected->host_count == AFFECTED_HOST_MAX ||
        ARRAY_RESERVE(&affected->hosts, &affected->host_capacity, affected->host_count + 1) != E_OK) {
        affected->everyone = true;
        return;
    }
    affected->hosts[affected->host_count++] = *host;
    affected->needs_sort |= order < 0;
}

void affected_add_range(struct affected *affected, const struct prefix *range)
{
    if (range->bits == 8 * addr_len(&range->addr))
        add_host(affected, &range->addr);
    else if (affected->range_count < AFFECTED_RANGE_MAX)
        affected->ranges[affected->range_count++] = *range;
    else
        affected->everyone = true;
}

void affected_add_identity(struct affected *affected, const struct identity *identity)
{
    struct addr host;
    if (affected->identity_count > 0 && identity_equal(&affected->identity, identity))
        return;
    if (identity_addr(identity, &host) == E_OK)
        add_host(affected, &host);
    else
        affected->name_count++;
    if (affected->identity_count++ == 0)
        affected->identity = ks_member_copy_identity(identity);
}

void affected_add_certificate(struct affected *affected, uint64_t mark)
{
    affected->certificates |= affected->mark != 0 && affected->mark != mark;
    affected->mark = mark;
}

static bool has_address(const struct affected *affected, const struct addr *addr)
{
    for (size_t i = 0; i < affected->range_count; i++)
        if (prefix_has(&affected->ranges[i], addr))
            return true;
    return affected->host_count > 0 &&
           bsearch(addr, affected->hosts, affected->host_count, sizeof(*addr), compare_hosts) != NULL;
}

static bool has_identity(const struct affected *affected, const struct ks_claim *claim)
{
    if (affected->identity_count != 1)
        return affected->identity_count > 1;
    if (identity_alike(&affected->identity, claim->identity))
        return true;
    if (claim->proof != PROOF_CERT || claim->cert == NULL)
        return false;
    if (claim->cert->names.len != 0)
        return x509_names_has(&claim->cert->names, &affected->identity);
    struct identity alias = ks_claim_alias(claim);
    return identity_alike(&affected->identity, &alias);
}

bool affected_covers(const struct affected *affected, const struct ks_claim *claim)
{
    if (affected->everyone)
        return true;
    if (claim->proof != PROOF_PSK &&
        (affected->certificates || (claim->mark != 0 && claim->mark == affected->mark)))
        return true;
    return (claim->proof != PROOF_CERT && has_address(affected, claim->peer)) ||
           has_identity(affected, claim);
}

/* The index of members finds only those without a certificate, by their address. */
static bool needs_full_scan(const struct affected *affected, const struct ks_group *group)
{
    return affected->certificates || affected->range_count > 0 ||
           (group->certified > 0 && (affected->identity_count > 0 || affected->mark != 0)) ||
           (group->named > 0 && affected->name_count > 0);
}

static void visit_hosts(const struct affected *affected, const struct ks_group *group, holder_fn visit,
                        void *context)
{
    for (size_t i = 0; i < affected->host_count; i++) {
        const struct addr *host = &affected->hosts[i];
        if (i > 0 && addr_equal(host, host - 1))
            continue;
        for (struct ks_member *next = member_index_next_at(group, host, NULL); next != NULL;) {
            struct ks_member *member = next;
            next = member_index_next_at(group, host, member);
            visit(context, &(struct holder){.member = member, .claim = ks_claim_of(&member->record)});
        }
    }
}

void affected_visit(struct affected *affected, const struct ks_group *group, bool everyone, holder_fn visit,
                    void *context)
{
    struct holder holder = {0};
    everyone |= affected->everyone;
    if (affected->needs_sort)
        qsort(affected->hosts, affected->host_count, sizeof(*affected->hosts), compare_hosts);
    affected->needs_sort = false;
    bool full_scan = everyone || needs_full_scan(affected, group);
    if (!full_scan && affected->host_count == 0 && affected->identity_count == 0 && affected->mark == 0)
        return;
    /* Former members come first, so that the caller can still see whether their identity is registered. */
    for (size_t at = 0; (holder.former = map_next(&group->former, &at)) != NULL;) {
        holder.claim = ks_claim_of_holder(&holder.former->record);
        if (everyone || affected_covers(affected, &holder.claim))
            visit(context, &holder);
    }
    if (!full_scan && group->members.count > 0)
        visit_hosts(affected, group, visit, context);
    for (size_t at = 0; full_scan && (holder.member = map_next(&group->members, &at)) != NULL;) {
        holder.claim = ks_claim_of(&holder.member->record);
        if (everyone || affected_covers(affected, &holder.claim))
            visit(context, &holder);
    }
}
