#include "cluster/policy/policy_commands.h"

#include <stdlib.h>
#include <string.h>

#include "cluster/command/command.h"

enum { BLOB_FULL_LEN = 48 * 1024 }; /* A blob of this length receives no further command. */

/* Returns false for a detail that the command for its group or key already carries. */
static bool make_command(const struct policy_edit *edit, const uint8_t node_id[NODE_ID_LEN],
                         struct command *out)
{
    union policy_item before = edit->before, after = edit->after;
    bool changes_only_names = edit->part == POLICY_PSK_NAMES && policy_diff_keeps_secret(edit);
    if (edit->part == POLICY_GROUP && after.any == NULL) {
        *out = (struct command){.type = CMD_GROUP_DELETE};
        memcpy(out->u.group_delete.name, before.group->name, GROUP_NAME_MAX);
    } else if (edit->part == POLICY_GROUP) {
        *out = (struct command){.type = CMD_GROUP_SET, .u.group_set.config = after.group};
    } else if (edit->part == POLICY_PSK && after.any == NULL) {
        *out = (struct command){.type = CMD_PSK_DELETE, .u.psk_delete.peer = before.psk->peer};
    } else if (edit->part == POLICY_PSK || changes_only_names) {
        *out = (struct command){.type = CMD_PSK_SET, .u.psk_set.psk.peer = after.psk->peer};
        /* An unchanged secret keeps its ciphertext, so that the IKE SAs that it authenticated stay valid. */
        out->u.psk_set.psk.psk = changes_only_names ? before.psk->psk : after.psk->psk;
        memcpy(out->u.psk_set.psk.names, after.psk->names, PSK_NAMES_MAX);
    } else if (edit->part == POLICY_ANCHOR && after.any == NULL) {
        *out = (struct command){.type = CMD_ANCHOR_DELETE};
        memcpy(out->u.anchor_delete.name, before.anchor->name, ANCHOR_NAME_MAX);
    } else if (edit->part == POLICY_ANCHOR) {
        *out = (struct command){.type = CMD_ANCHOR_SET, .u.anchor_set.anchor = *after.anchor};
        memcpy(out->u.anchor_set.anchor.set_by, node_id, NODE_ID_LEN);
    } else if (edit->part == POLICY_SIGNING) {
        *out = (struct command){.type = CMD_SIGNING_KIND, .u.signing_kind.kind = *after.signing};
    } else {
        return false;
    }
    return true;
}

/* Moves the pending commands into a blob. Only an anchor with a CRL index (proto/crypto/crl_index.h) spans
 * several blobs. */
static err_t flush(struct writer *pending, struct policy_commands *out)
{
    for (size_t at = 0; at < pending->len; at += POLICY_BLOB_MAX) {
        struct bytes slice = bytes_slice(writer_bytes(pending), at, POLICY_BLOB_MAX);
        if (out->count == POLICY_PART_MAX)
            return E_LIMIT;
        uint8_t *blob = malloc(slice.len);
        if (blob == NULL)
            return E_NO_MEMORY;
        out->blobs[out->count++] = (struct bytes){memcpy(blob, slice.data, slice.len), slice.len};
    }
    pending->len = 0;
    return E_OK;
}

err_t policy_commands_encode(const struct policy_diff *diff, struct policy_audit audit, uint32_t level,
                             const uint8_t node_id[NODE_ID_LEN], struct policy_commands *out)
{
    size_t size = POLICY_BLOB_MAX + policy_der_size(diff->to.anchors, diff->to.anchor_count);
    uint8_t *buf = malloc(size);
    struct writer pending = writer_over(buf, buf != NULL ? size : 0);
    err_t err = buf != NULL ? E_OK : E_NO_MEMORY;
    out->count = 0;
    for (size_t i = 0; i < diff->edit_count + audit.count && err == E_OK; i++) {
        struct command command;
        if (i >= diff->edit_count)
            command =
                (struct command){.type = CMD_AUDIT, .u.audit.record = audit.records[i - diff->edit_count]};
        else if (!make_command(&diff->edits[i], node_id, &command))
            continue;
        /* A trust anchor starts a new blob, because it may fill a whole blob. */
        if (pending.len >= BLOB_FULL_LEN || command.type == CMD_ANCHOR_SET)
            err = flush(&pending, out);
        if (err == E_OK)
            err = command_encode(&pending, &command, level);
    }
    if (err == E_OK)
        err = flush(&pending, out);
    free(buf);
    return err == E_OK || err == E_UNSUPPORTED || err == E_NO_MEMORY ? err : E_LIMIT;
}

void policy_commands_close(struct policy_commands *commands)
{
    while (commands->count > 0)
        free((void *)commands->blobs[--commands->count].data);
}
