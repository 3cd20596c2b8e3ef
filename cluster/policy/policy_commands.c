/* policy_parts.c - the commands that make one policy of another, packed into the parts of an act in the order that
 * ks_revision_check.c asks for. */
#include <stdlib.h>
#include <string.h>

#include "cluster/policy/policy_internal.h"
#include "cluster/state/ks_anchor.h"
#include "storage/record_copy.h"

enum {
    BLOB_FULL = 48 * 1024
}; /* then the next part begins; one command more may be as long as a trust anchor's */

struct pack {
    struct policy_parts *parts;
    struct writer w; /* on the heap, with room for the longest command */
    struct command *command;
    uint32_t level; /* of the cluster */
    err_t err;
};

static err_t add_part(struct policy_parts *parts, struct bytes part)
{
    if (parts->count == POLICY_PART_MAX)
        return E_LIMIT;
    uint8_t *blob = malloc(part.len);
    if (blob == NULL)
        return E_NO_MEMORY;
    memcpy(blob, part.data, part.len);
    parts->blobs[parts->count++] = (struct bytes){blob, part.len};
    return E_OK;
}

/* Only a CRL index needs several parts, and the encoder refuses one below REVOCATION_LEVEL. */
static void cut(struct pack *pack)
{
    for (size_t at = 0; at < pack->w.len && pack->err == E_OK; at += POLICY_BLOB_MAX)
        pack->err = add_part(pack->parts, bytes_slice(writer_bytes(&pack->w), at, POLICY_BLOB_MAX));
    pack->w.len = 0;
}

static void add(struct pack *pack)
{
    if (pack->w.len >= BLOB_FULL || (pack->w.len > 0 && pack->command->type == CMD_ANCHOR_SET))
        cut(pack);
    err_t err = command_encode(&pack->w, pack->command, pack->level);
    if (pack->err == E_OK && err != E_OK)
        pack->err = err == E_UNSUPPORTED ? err : E_LIMIT;
}

static void pack_groups(struct pack *pack, const struct policy *from, const struct policy *to)
{
    for (size_t i = 0; i < from->group_count; i++) {
        if (policy_find_group(to, &from->groups[i].identity) != NULL)
            continue;
        *pack->command = (struct command){.type = CMD_GROUP_DELETE};
        memcpy(pack->command->u.group_delete.name, from->groups[i].name, GROUP_NAME_MAX);
        add(pack);
    }
    for (size_t i = 0; i < to->group_count; i++) {
        const struct group_config *before = policy_find_group(from, &to->groups[i].identity);
        if (before != NULL && group_config_equal(before, &to->groups[i]))
            continue;
        *pack->command = (struct command){.type = CMD_GROUP_SET, .u.group_set.config = &to->groups[i]};
        add(pack);
    }
}

static void pack_psks(struct pack *pack, const struct policy *from, const struct policy *to)
{
    for (size_t i = 0, j = 0; i < from->psk_count || j < to->psk_count;) {
        const struct policy_psk *old = i < from->psk_count ? &from->psks[i] : NULL,
                                *new = j < to->psk_count ? &to->psks[j] : NULL;
        int order = old == NULL ? 1 : new == NULL ? -1 : policy_psk_order(old, new);
        if (order < 0) {
            *pack->command = (struct command){.type = CMD_PSK_DELETE, .u.psk_delete.peer = old->peer};
            add(pack);
        } else if (order > 0 || !policy_psk_equal(old, new)) {
            *pack->command =
                (struct command){.type = CMD_PSK_SET, .u.psk_set.psk = {.peer = new->peer, .psk = new->psk}};
            memcpy(pack->command->u.psk_set.psk.names, new->names, sizeof(new->names));
            if (order == 0 && memcmp(old->mac, new->mac, sizeof(old->mac)) == 0)
                pack->command->u.psk_set.psk.psk = old->psk; /* so that what was proven with it holds */
            add(pack);
        }
        i += order <= 0;
        j += order >= 0;
    }
}

static void pack_anchors(struct pack *pack, const struct policy *from, const struct policy *to,
                         const uint8_t node_id[NODE_ID_LEN])
{
    for (size_t i = 0, j = 0; i < from->anchor_count || j < to->anchor_count;) {
        const struct anchor_record *old = i < from->anchor_count ? &from->anchors[i] : NULL,
                                   *new = j < to->anchor_count ? &to->anchors[j] : NULL;
        int order = old == NULL ? 1 : new == NULL ? -1 : strcmp(old->name, new->name);
        if (order < 0) {
            *pack->command = (struct command){.type = CMD_ANCHOR_DELETE};
            memcpy(pack->command->u.anchor_delete.name, old->name, ANCHOR_NAME_MAX);
            add(pack);
        } else if (order > 0 || !ks_anchor_equal(old, new)) {
            *pack->command = (struct command){.type = CMD_ANCHOR_SET, .u.anchor_set.anchor = *new};
            memcpy(pack->command->u.anchor_set.anchor.set_by, node_id, NODE_ID_LEN);
            add(pack);
        }
        i += order <= 0;
        j += order >= 0;
    }
}

err_t policy_parts_make(const struct policy *from, const struct policy *to, uint32_t level,
                        const uint8_t node_id[NODE_ID_LEN], struct policy_parts *out)
{
    *out = (struct policy_parts){0};
    size_t size = POLICY_BLOB_MAX + policy_der_len(to);
    uint8_t *buf = malloc(size);
    struct pack pack = {.parts = out, .command = malloc(sizeof(*pack.command)), .level = level};
    if (buf != NULL && pack.command != NULL) {
        pack.w = writer_over(buf, size);
        pack_groups(&pack, from, to);
        pack_psks(&pack, from, to);
        pack_anchors(&pack, from, to, node_id);
        if (!signing_kind_equal(&from->signing, &to->signing)) {
            *pack.command = (struct command){.type = CMD_SIGNING_KIND, .u.signing_kind.kind = to->signing};
            add(&pack);
        }
        cut(&pack);
    } else {
        pack.err = E_NO_MEMORY;
    }
    free(buf);
    free(pack.command);
    return pack.err;
}

void policy_parts_close(struct policy_parts *parts)
{
    for (size_t i = 0; i < parts->count; i++)
        free((void *)(uintptr_t)parts->blobs[i].data);
    parts->count = 0;
}

size_t policy_der_len(const struct policy *policy)
{
    size_t len = 0;
    for (size_t i = 0; i < policy->anchor_count; i++)
        len += policy_anchor_len(&policy->anchors[i]);
    return len;
}

err_t policy_fill(const struct policy *policy, const struct policy *now, struct policy **out)
{
    const struct policy *groups = policy->has_groups ? policy : now, *psks = policy->has_psks ? policy : now,
                        *anchors = policy->has_anchors ? policy : now;
    err_t err = policy_room(out, groups->group_count, psks->psk_count, anchors->anchor_count,
                            policy_der_len(anchors));
    if (err != E_OK)
        return err;
    struct policy *p = *out;
    p->has_groups = p->has_psks = p->has_anchors = p->has_signing = true;
    p->signing = policy->has_signing ? policy->signing : now->signing;
    p->group_count = groups->group_count;
    for (size_t i = 0; i < p->group_count; i++)
        group_config_copy(&p->groups[i], &groups->groups[i]);
    p->psk_count = psks->psk_count;
    memcpy(p->psks, psks->psks, p->psk_count * sizeof(p->psks[0]));
    uint8_t *der = p->der;
    for (size_t i = 0; i < anchors->anchor_count; i++)
        policy_add_anchor(p, &anchors->anchors[i], &der);
    return E_OK;
}
