#include "cluster/policy/policy_file.h"

#include <stdlib.h>
#include <string.h>

#include "cluster/policy/policy_fingerprint.h"

enum { ENTRY_LEN = POLICY_FINGERPRINT_LEN, ENTRY_ID_LEN = ENTRY_LEN / 2 };

/* Releases up to 0.7.0 could store a revision number in a first entry whose ID is all zeros. */
struct bytes policy_file_fingerprint(const struct policy_file *record)
{
    static const uint8_t zero_id[ENTRY_ID_LEN];
    const bool has_revision = record->fingerprints.len >= ENTRY_LEN &&
                              memcmp(record->fingerprints.data, zero_id, ENTRY_ID_LEN) == 0;
    return bytes_slice(record->fingerprints, has_revision ? ENTRY_LEN : 0, SIZE_MAX);
}

/* Sections that the file omits are taken from the cluster. If the operator adds one later, the merge can then
 * tell which of its items are edits. */
static err_t make_fingerprint(const struct policy_port *port, const struct policy *policy, uint8_t **out,
                              size_t *out_len)
{
    const struct policy_maker maker = policy_port_maker(port);
    struct policy *current = NULL;
    err_t err = policy->has_psks ? policy_make_excerpt(&maker, NULL, 0, &current)
                                 : policy_make_current(&maker, &current);
    if (err != E_OK)
        return err;
    const struct policy all_sections = policy_complete(policy, current);
    struct anchor_record anchors[ANCHOR_MAX];
    const struct policy edits = policy_without_crls(&all_sections, anchors);
    err = policy_fingerprint(&edits, out, out_len);
    policy_free(current);
    return err == E_LIMIT ? E_OK : err; /* Without a fingerprint, later edits cannot be merged. */
}

err_t policy_file_commit(const struct policy_port *port, const struct policy_file *record,
                         const struct policy *policy, cluster_done_fn done, void *context)
{
    uint8_t *computed = NULL;
    size_t len = 0;
    err_t err = make_fingerprint(port, policy, &computed, &len);
    if (err != E_OK)
        return err;
    struct command command = {.type = CMD_POLICY_FILE, .time_ms = port->cluster_now_ms(port->context)};
    struct policy_file *file = &command.u.policy_file.file;
    *file = *record;
    memcpy(file->node_id, port->node_id(port->context), NODE_ID_LEN);
    file->fingerprints = (struct bytes){computed, len};
    err = port->propose(port->context, &command, done, context);
    free(computed);
    return err;
}
