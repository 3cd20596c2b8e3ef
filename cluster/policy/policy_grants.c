#include "cluster/policy/policy_grants.h"

#include <stdlib.h>

#include "cluster/state/ks_psk.h"

/* Only counts the grant if the array has not been allocated yet. */
static void add_grant(struct policy_grants *grants, struct policy_grant grant)
{
    if (grants->items != NULL)
        grants->items[grants->count] = grant;
    grants->count++;
}

/* Adds the grant for each name that is in 'names' but not in 'except'. */
static void add_names(struct policy_grants *grants, struct policy_grant grant, const char *names,
                      const char *except)
{
    while (ks_psk_next_name(&names, &grant.name)) {
        struct bytes other;
        bool is_shared = false;
        for (const char *rest = except; !is_shared && ks_psk_next_name(&rest, &other);)
            is_shared = bytes_equal(grant.name, other);
        if (!is_shared)
            add_grant(grants, grant);
    }
}

static void add_key_grants(struct policy_grants *grants, const struct policy_edit *edit)
{
    if (edit->part == POLICY_PSK && edit->after.psk != NULL) {
        add_grant(grants, (struct policy_grant){GRANT_SECRET, .edit = edit});
    } else if (edit->part == POLICY_PSK_NAMES) {
        const char *before = edit->before.psk != NULL ? edit->before.psk->names : "";
        add_names(grants, (struct policy_grant){GRANT_NAME, .edit = edit}, edit->after.psk->names, before);
        add_names(grants, (struct policy_grant){GRANT_ADDRESS, .edit = edit}, before, edit->after.psk->names);
    }
}

static void add_enclosing_or_anchor_grant(struct policy_grants *grants, const struct policy_edit *edit,
                                          const struct policy *to)
{
    if (edit->part == POLICY_PSK && edit->after.psk == NULL) {
        const struct policy_psk *enclosing = policy_find_enclosing_psk(to, &edit->before.psk->peer);
        if (enclosing != NULL)
            add_grant(grants, (struct policy_grant){GRANT_ENCLOSING_KEY, edit, .enclosing = enclosing});
    }
    if (edit->part == POLICY_ANCHOR && edit->after.anchor != NULL &&
        (edit->before.anchor == NULL || !bytes_equal(edit->before.anchor->cert, edit->after.anchor->cert)))
        add_grant(grants, (struct policy_grant){GRANT_ANCHOR, .edit = edit});
}

static bool admits_everyone(const struct group_config *group)
{
    return group->rule_count == 0 && !group->branches_only;
}

bool policy_grants_lifts_restriction(enum grant_kind kind, const struct group_config *from,
                                     const struct group_config *to)
{
    const bool applies[] = {
        [GRANT_UNLISTED] = from->rule_count != 0 && admits_everyone(to),
        [GRANT_NON_BRANCHES] = from->branches_only && !to->branches_only,
        [GRANT_ROUTER_CERTIFICATES] = !from->router_certificates && to->router_certificates,
        [GRANT_NON_ENROLLED] = from->enrolled_only && !to->enrolled_only,
        [GRANT_WITHOUT_PPK] = from->require_ppk && !to->require_ppk,
        [GRANT_GDOI] = from->protocol == GROUP_PROTOCOL_GIKEV2 && to->protocol != from->protocol,
        [GRANT_GIKEV2] = from->protocol == GROUP_PROTOCOL_GDOI && to->protocol != from->protocol,
    };
    return applies[kind];
}

static void add_group_grants(struct policy_grants *grants, const struct policy_edit *edit)
{
    for (unsigned kind = GRANT_UNLISTED; policy_diff_is_heading(edit) && kind <= GRANT_GIKEV2; kind++)
        if (policy_grants_lifts_restriction(kind, edit->before.group, edit->after.group))
            add_grant(grants, (struct policy_grant){kind, .edit = edit});
    if (edit->part == POLICY_GROUP && edit->before.group == NULL)
        add_grant(grants, (struct policy_grant){GRANT_GROUP, .edit = edit});
    else if (edit->part == POLICY_MEMBER && edit->after.member != NULL &&
             !admits_everyone(edit->group_before))
        add_grant(grants, (struct policy_grant){GRANT_MEMBER, .edit = edit});
}

static void add_all(struct policy_grants *grants, const struct policy_diff *diff)
{
    for (size_t i = 0; i < diff->edit_count; i++)
        add_key_grants(grants, &diff->edits[i]);
    for (size_t i = 0; i < diff->edit_count; i++)
        add_enclosing_or_anchor_grant(grants, &diff->edits[i], &diff->to);
    for (size_t i = 0; i < diff->edit_count; i++)
        add_group_grants(grants, &diff->edits[i]);
}

err_t policy_grants_list(const struct policy_diff *diff, struct policy_grants *out)
{
    struct policy_grants counted = {0};
    add_all(&counted, diff);
    *out = (struct policy_grants){.items = calloc(counted.count + 1, sizeof(*out->items))};
    if (out->items == NULL)
        return E_NO_MEMORY;
    add_all(out, diff);
    return diff->err;
}
