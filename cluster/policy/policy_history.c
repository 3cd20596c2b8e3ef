/* policy_past.c - the policy of an earlier revision: the present one, and from there back what each revision since then had replaced. */
#include <stdlib.h>
#include <string.h>

#include "cluster/access/anchor_facts.h"
#include "cluster/policy/policy_internal.h"
#include "cluster/policy/policy_propose.h"
#include "storage/record_copy.h"

/* A key as it was before some revision; without one: there was none. */
struct old_psk {
    struct row_key key;
    size_t order; /* in which it was met: the last one counts, which is the oldest */
    struct psk_record record;
};

struct past {
    const struct policy_history *history;
    struct policy *policy; /* being led back; its anchors borrow from der, from the state and from rows */
    size_t group_cap;      /* entries allocated in policy->groups */
    struct anchor_record anchors[ANCHOR_MAX];
    size_t anchor_count;
    struct anchor_record *lists; /* the current anchors, then those of the history, newest first */
    size_t list_count;
    struct old_psk *psks;
    size_t psk_count, psk_cap;
    uint64_t to; /* revision wanted */
    bool sets;   /* second pass: groups that go have gone */
    uint64_t at; /* the revision being reversed */
    policy_visit_fn visit;
    void *context;
};

/* ---- groups ---- */

static void drop_group(struct policy *policy, const char *name)
{
    for (size_t i = 0; i < policy->group_count; i++) {
        if (strcmp(policy->groups[i].name, name) != 0)
            continue;
        policy->group_count--;
        for (; i < policy->group_count; i++)
            group_config_copy(&policy->groups[i], &policy->groups[i + 1]);
        return;
    }
}

/* A group is large, so the array grows only when the history needs another entry. */
static err_t reserve_group(struct past *past)
{
    struct policy *policy = past->policy;
    if (policy->group_count == GROUP_MAX)
        return E_CORRUPT;
    if (policy->group_count < past->group_cap)
        return E_OK;
    size_t cap = past->group_cap * 2 + 1;
    struct group_config *groups = calloc(cap, sizeof(*groups));
    if (groups == NULL)
        return E_NO_MEMORY;
    for (size_t i = 0; i < policy->group_count; i++)
        group_config_copy(&groups[i], &policy->groups[i]);
    free(policy->groups);
    policy->groups = groups;
    past->group_cap = cap;
    return E_OK;
}

static err_t put_group(struct past *past, const struct group_config *config)
{
    struct policy *policy = past->policy;
    struct group_config *there =
        (struct group_config *)(uintptr_t)policy_find_group(policy, &config->identity);
    if (there == NULL) {
        err_t err = reserve_group(past);
        if (err != E_OK)
            return err;
        there = &policy->groups[policy->group_count++];
    }
    group_config_copy(there, config);
    return E_OK;
}

/* ---- trust anchors ---- */

/* An older CRL would readmit revoked members, so an anchor from the history receives the last CRL that its CA
 * had, under any name or certificate. A certificate that is trusted now keeps what it has. */
static const struct anchor_record *find_last_crl(const struct past *past, const struct anchor_record *anchor)
{
    for (size_t i = 0; i < past->history->now->anchor_count; i++)
        if (bytes_equal(past->lists[i].cert, anchor->cert))
            return &past->lists[i];
    for (size_t i = 0; i < past->list_count; i++)
        if (past->lists[i].crl.len != 0 && policy_same_ca(&past->lists[i], anchor))
            return &past->lists[i];
    return NULL;
}

static err_t remember_crl(struct past *past, const struct anchor_record *anchor)
{
    struct anchor_record *lists = realloc(past->lists, (past->list_count + 1) * sizeof(*lists));
    if (lists == NULL)
        return E_NO_MEMORY;
    past->lists = lists;
    past->lists[past->list_count++] = *anchor;
    return E_OK;
}

static void drop_anchor(struct past *past, const char *name)
{
    for (size_t i = 0; i < past->anchor_count; i++) {
        if (strcmp(past->anchors[i].name, name) != 0)
            continue;
        past->anchor_count--;
        memmove(&past->anchors[i], &past->anchors[i + 1],
                (past->anchor_count - i) * sizeof(past->anchors[0]));
        return;
    }
}

static err_t put_anchor(struct past *past, const struct anchor_record *anchor)
{
    drop_anchor(past, anchor->name);
    if (past->anchor_count == ANCHOR_MAX)
        return E_CORRUPT;
    struct anchor_record *restored = &past->anchors[past->anchor_count++];
    const struct anchor_record *last = find_last_crl(past, anchor);
    *restored = *anchor;
    if (last == NULL)
        return remember_crl(past, anchor);
    anchor_facts_copy_crls(restored, last);
    return E_OK;
}

/* ---- pre-shared keys ---- */

static err_t note_psk(struct past *past, const struct psk_record *record)
{
    if (past->psk_count == past->psk_cap) {
        size_t cap = past->psk_cap * 2 + 64;
        struct old_psk *psks = realloc(past->psks, cap * sizeof(*psks));
        if (psks == NULL)
            return E_NO_MEMORY;
        past->psks = psks;
        past->psk_cap = cap;
    }
    struct old_psk *old = &past->psks[past->psk_count];
    *old = (struct old_psk){.key = psk_row_key(&record->peer), .order = past->psk_count++, .record = *record};
    return E_OK;
}

static int by_peer(const void *a, const void *b)
{
    const struct old_psk *x = a, *y = b;
    int order = memcmp(x->key.data, y->key.data, x->key.len < y->key.len ? x->key.len : y->key.len);
    if (order == 0)
        order = (int)x->key.len - (int)y->key.len;
    return order != 0 ? order : (x->order > y->order) - (x->order < y->order);
}

static bool same_peer(const struct old_psk *a, const struct old_psk *b)
{
    return bytes_equal(row_key_bytes(&a->key), row_key_bytes(&b->key));
}

/* Both lists are in order of their peers; what was replaced counts more. */
static err_t merge_psks(struct past *past, const struct policy *now, struct policy *out)
{
    size_t i = 0;
    err_t err = E_OK;
    if (past->psk_count > 0)
        qsort(past->psks, past->psk_count, sizeof(past->psks[0]), by_peer);
    for (size_t j = 0; j < past->psk_count && err == E_OK; j++) {
        const struct old_psk *old = &past->psks[j];
        const struct policy_psk at = {.peer = old->record.peer};
        if (j + 1 < past->psk_count && same_peer(old, old + 1))
            continue;
        while (i < now->psk_count && policy_psk_order(&now->psks[i], &at) < 0)
            out->psks[out->psk_count++] = now->psks[i++];
        if (i < now->psk_count && policy_psk_order(&now->psks[i], &at) == 0)
            i++;
        if (old->record.psk.len > 0)
            err = policy_add_wrapped(past->history->maker, out, &old->record);
    }
    while (i < now->psk_count)
        out->psks[out->psk_count++] = now->psks[i++];
    return err;
}

/* ---- one revision back ---- */

static err_t lead_back(struct past *past, const struct command *c)
{
    if (past->sets == (c->type == CMD_GROUP_DELETE))
        return E_OK;
    err_t err = past->visit != NULL ? past->visit(past->context, past->at, c, past->policy) : E_OK;
    if (err != E_OK)
        return err;
    switch (c->type) {
    case CMD_GROUP_DELETE:
        drop_group(past->policy, c->u.group_delete.name);
        return E_OK;
    case CMD_GROUP_SET:
        return put_group(past, c->u.group_set.config);
    case CMD_SIGNING_KIND:
        past->policy->signing = c->u.signing_kind.kind;
        return E_OK;
    case CMD_PSK_SET:
        return note_psk(past, &c->u.psk_set.psk);
    case CMD_PSK_DELETE:
        return note_psk(past, &(struct psk_record){.peer = c->u.psk_delete.peer});
    case CMD_ANCHOR_SET:
        return put_anchor(past, &c->u.anchor_set.anchor);
    case CMD_ANCHOR_DELETE:
        drop_anchor(past, c->u.anchor_delete.name);
        return E_OK;
    default:
        return E_CORRUPT;
    }
}

static err_t undo(struct past *past, struct bytes commands)
{
    struct command *command = malloc(sizeof(*command));
    err_t err = command != NULL ? E_OK : E_NO_MEMORY;
    for (int pass = 0; pass < 2 && err == E_OK; pass++) {
        struct reader r = reader_over(commands);
        past->sets = pass == 1;
        while (err == E_OK && reader_left(&r) > 0) {
            err = command_decode(&r, command);
            if (err != E_OK)
                break;
            err = lead_back(past, command);
            command_close(command);
        }
    }
    free(command);
    return err;
}

/* The whole policy as a document of its own; the borrowed certificates are copied. */
static err_t settle(struct past *past, const struct policy *now, struct policy **out)
{
    struct policy all = {.has_groups = true, .has_psks = true, .has_anchors = true, .has_signing = true};
    all.signing = past->policy->signing.alg != SIGN_NONE ? past->policy->signing : now->signing;
    err_t err = policy_room(out, 0, now->psk_count + past->psk_count, 0, 0);
    if (err != E_OK)
        return err;
    struct policy *psks = *out;
    *out = NULL;
    err = merge_psks(past, now, psks);
    all.groups = past->policy->groups;
    all.group_count = past->policy->group_count;
    all.psks = psks->psks;
    all.psk_count = psks->psk_count;
    all.anchors = past->anchors;
    all.anchor_count = past->anchor_count;
    if (err == E_OK)
        err = policy_fill(&all, now, out);
    policy_free(psks);
    if (err == E_OK)
        policy_sort(*out);
    return err;
}

static err_t go_back(struct past *past, struct store_txn *txn)
{
    for (past->at = past->history->newest; past->at > past->to; past->at--) {
        struct revision_record record;
        struct row_key key = revision_row_key(past->at);
        struct bytes row;
        err_t err = store_get(txn, TABLE_REVISION, row_key_bytes(&key), &row);
        if (err == E_OK)
            err = revision_record_decode(&record, row) == E_OK ? undo(past, record.undo) : E_CORRUPT;
        if (err != E_OK)
            return err;
    }
    return E_OK;
}

struct policy_history policy_history_of(const struct policy_maker *maker, const struct policy *now)
{
    const struct ks_policy *policy = &maker->state->policy;
    uint64_t newest = policy_revision(maker->state);
    return (struct policy_history){maker, now,
                                   policy->revision_count > 0 ? policy->revisions[0].number : newest, newest};
}

err_t policy_history_read(const struct policy_maker *maker, struct store_txn *txn, uint64_t revision,
                          struct policy **out)
{
    struct policy *now = NULL;
    *out = NULL;
    err_t err = policy_make_current(maker, &now);
    const struct policy_history history = policy_history_of(maker, now);
    if (err == E_OK)
        err = policy_history_at(&history, txn, revision, out);
    policy_free(now);
    return err;
}

err_t policy_history_at(const struct policy_history *history, struct store_txn *txn, uint64_t revision,
                        struct policy **out)
{
    return policy_walk_back(history, txn, revision, NULL, NULL, out);
}

err_t policy_walk_back(const struct policy_history *history, struct store_txn *txn, uint64_t revision,
                       policy_visit_fn visit, void *context, struct policy **out)
{
    struct past past = {.history = history, .to = revision, .visit = visit, .context = context};
    const struct policy *now = history->now;
    *out = NULL;
    if (revision == 0 || revision < history->oldest || revision > history->newest)
        return E_NOT_FOUND;
    err_t err = policy_room(&past.policy, now->group_count, 0, 0, 0);
    if (err == E_OK) {
        past.policy->signing = now->signing;
        past.policy->group_count = past.group_cap = now->group_count;
        for (size_t i = 0; i < now->group_count; i++)
            group_config_copy(&past.policy->groups[i], &now->groups[i]);
    }
    for (size_t i = 0; err == E_OK && i < now->anchor_count; i++) {
        past.anchors[past.anchor_count++] = now->anchors[i];
        err = remember_crl(&past, &now->anchors[i]);
    }
    if (err == E_OK)
        err = go_back(&past, txn);
    if (err == E_OK)
        err = settle(&past, now, out);
    policy_free(past.policy);
    free(past.psks);
    free(past.lists);
    return err;
}
