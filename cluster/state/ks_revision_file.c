/* ks_revision_file.c - what the configuration file of each server said about policy when it was loaded last: so that an edit of a file
 * can be told from one of the cluster, at that server's next start too. */
#include <stdlib.h>
#include <string.h>

#include "cluster/state/ks_write.h"

static size_t file_at(const struct ks_policy *policy, const uint8_t node_id[NODE_ID_LEN], bool *found)
{
    size_t at = 0;
    int order = -1;
    while (at < policy->file_count && (order = memcmp(policy->files[at]->node_id, node_id, NODE_ID_LEN)) < 0)
        at++;
    *found = at < policy->file_count && order == 0;
    return at;
}

const struct policy_file *policy_file_of(const struct ks_state *state, const uint8_t node_id[NODE_ID_LEN])
{
    bool found;
    size_t at = file_at(&state->policy, node_id, &found);
    return found ? state->policy.files[at] : NULL;
}

err_t ks_file_set(struct ks_state *state, const struct policy_file *file)
{
    struct ks_policy *policy = &state->policy;
    bool found;
    size_t at = file_at(policy, file->node_id, &found);
    if (!found && policy->file_count == KS_NODE_MAX)
        return E_FULL;
    struct policy_file *copy = malloc(sizeof(*copy) + file->print.len);
    if (copy == NULL)
        return E_NO_MEMORY;
    *copy = *file;
    copy->print.data = (const uint8_t *)(copy + 1);
    if (file->print.len > 0)
        memcpy(copy + 1, file->print.data, file->print.len);
    if (found) {
        free(policy->files[at]);
    } else {
        memmove(&policy->files[at + 1], &policy->files[at],
                (policy->file_count - at) * sizeof(policy->files[0]));
        policy->file_count++;
    }
    policy->files[at] = copy;
    return E_OK;
}

/* Of a server of the cluster only; who left takes it along. */
static void drop_strangers(struct ks_apply *a)
{
    struct ks_policy *policy = &a->state->policy;
    for (size_t i = 0; i < policy->file_count;) {
        if (ks_state_node(a->state, policy->files[i]->node_id) != NULL) {
            i++;
            continue;
        }
        struct row_key key = node_row_key(policy->files[i]->node_id);
        ks_drop(a, TABLE_FILE, &key);
        free(policy->files[i]);
        policy->file_count--;
        memmove(&policy->files[i], &policy->files[i + 1],
                (policy->file_count - i) * sizeof(policy->files[0]));
    }
}

err_t ks_apply_policy_file(struct ks_apply *a, const struct cmd_policy_file *c)
{
    struct policy_file file = c->file;
    file.loaded_ms = a->now_ms;
    if (a->state->policy.file_count == KS_NODE_MAX)
        drop_strangers(a);
    err_t err = ks_file_set(a->state, &file);
    if (err == E_OK)
        ks_put_file(a, &file);
    return err;
}
