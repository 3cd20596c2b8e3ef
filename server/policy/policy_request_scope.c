/* policy_request_scope.c - limits a request to the pre-shared keys that it concerns, so that the cost of a
 * patch does not depend on the length of the list. */
#include "cluster/access/access.h"
#include "server/policy/policy_request_parts.h"

/* A dry run counts affected members and a merge compares revisions, so both need whole documents. */
static bool needs_few_keys(const struct policy_request *r)
{
    const struct policy_input *input = r->input;
    if (input->verb == POLICY_HISTORY || (input->verb == POLICY_SHOW && input->group[0] != '\0'))
        return true;
    return input->verb == POLICY_PATCH && !input->dry_run &&
           (input->revision == 0 || input->revision == r->present);
}

/* Returns false unless the names in the patch identify every key that it can change. */
static bool read_peers(json_t *patch, struct prefix *out)
{
    const char *name;
    json_t *item;
    json_object_foreach(patch, name, item)
    {
        if (prefix_parse(out++, name) != E_OK || json_object_get(item, "peer") != NULL)
            return false;
    }
    return true;
}

err_t policy_request_load(struct policy_request *r)
{
    struct prefix peers[POLICY_PSK_MANY];
    json_t *patch = json_object_get(r->input->body, "psk");
    size_t count = json_object_size(patch), listed = r->maker.state->policy_psk_count;
    r->excerpt = listed > POLICY_PSK_MANY && listed + count <= PSK_MAX && count <= ARRAY_LEN(peers) &&
                 needs_few_keys(r) && read_peers(patch, peers);
    return r->excerpt ? policy_excerpt(&r->maker, peers, count, &r->now) : policy_now(&r->maker, &r->now);
}

static bool has_key(const struct policy *policy, const struct prefix *peer)
{
    for (size_t i = 0; i < policy->psk_count; i++)
        if (prefix_equal(&policy->psks[i].peer, peer))
            return true;
    return false;
}

bool policy_request_omits_name(const struct policy_request *r, const struct identity *name)
{
    const struct ks_psk *psk = r->excerpt ? LIST_FIRST(&r->maker.state->policy_psks) : NULL;
    for (; psk != NULL; psk = LIST_NEXT(psk, link))
        if (ks_names_have(psk->record.names, name) && !has_key(r->now, &psk->record.peer))
            return true;
    return false;
}
