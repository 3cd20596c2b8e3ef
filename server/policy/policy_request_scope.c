/* policy_request_scope.c - limits a request to the pre-shared keys that it concerns, so that the cost of a
 * patch does not depend on the length of the list. */
#include <stdlib.h>
#include <string.h>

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

/* The names are copied because they are evaluated on another thread. */
static err_t copy_omitted_names(struct policy_request *r)
{
    const struct ks_state *state = r->maker.state;
    char *end = r->omitted_names = malloc(state->policy_psk_count * PSK_NAMES_MAX + 1);
    if (end == NULL)
        return E_NO_MEMORY;
    for (const struct ks_psk *psk = LIST_FIRST(&state->policy_psks); psk != NULL;
         psk = LIST_NEXT(psk, link)) {
        if (psk->record.names[0] == '\0' || policy_find_psk(r->now, &psk->record.peer) != NULL)
            continue;
        end = stpcpy(end, psk->record.names);
        *end++ = ' ';
    }
    *end = '\0';
    r->omitted_names_len = (size_t)(end - r->omitted_names);
    return E_OK;
}

err_t policy_request_load(struct policy_request *r)
{
    struct prefix peers[POLICY_PSK_MANY];
    json_t *patch = json_object_get(r->input->body, "psk");
    size_t count = json_object_size(patch), listed = r->maker.state->policy_psk_count;
    r->excerpt = listed > POLICY_PSK_MANY && listed + count <= PSK_MAX && count <= ARRAY_LEN(peers) &&
                 needs_few_keys(r) && read_peers(patch, peers);
    if (!r->excerpt)
        return policy_make_current(&r->maker, &r->now);
    err_t err = policy_make_excerpt(&r->maker, peers, count, &r->now);
    return err == E_OK && r->input->verb == POLICY_PATCH ? copy_omitted_names(r) : err;
}
