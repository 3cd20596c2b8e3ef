/* trust.c - whom phase 1 believes by certificate: the committed trust anchors, opened once for as long as
 * they stay the same, however they changed (a command, a snapshot). And what expires is told in time. */
#include <stdio.h>
#include <string.h>

#include "base/ignore.h"
#include "server/core/core_state.h"

static void digest_of(const struct anchor_record *anchor, uint8_t out[2 * ANCHOR_DIGEST_LEN])
{
    memcpy(out, anchor->fingerprint, ANCHOR_DIGEST_LEN);
    memcpy(out + ANCHOR_DIGEST_LEN, anchor->crl_digest, ANCHOR_DIGEST_LEN);
}

static bool is_current(const struct trust *trust, const struct ks_state *state)
{
    uint8_t digest[2 * ANCHOR_DIGEST_LEN];
    bool same = trust->count == state->anchor_count;
    for (size_t i = 0; i < state->anchor_count && same; i++) {
        digest_of(&state->anchors[i]->record, digest);
        same = memcmp(trust->digests[i], digest, sizeof(digest)) == 0;
    }
    return same;
}

/* An anchor whose list cannot be used is not believed at all: who knows whom it revokes. */
static err_t add(struct x509_trust *trust, const struct anchor_record *anchor)
{
    err_t err = config_anchor_try(anchor);
    if (err != E_OK && err != E_NO_MEMORY) {
        event(ANCHOR_UNUSABLE, anchor->name, err_text(err));
        return E_OK;
    }
    if (err == E_OK)
        err = x509_trust_add(trust, anchor->cert);
    if (err == E_OK && anchor->crl.len != 0)
        err = x509_trust_add_crl(trust, anchor->crl);
    return err;
}

static err_t open_anchors(struct trust *trust, const struct ks_state *state)
{
    x509_trust_free(trust->opened);
    trust->opened = NULL;
    trust->count = 0;
    if (state->anchor_count == 0)
        return E_OK;
    err_t err = x509_trust_open(&trust->opened);
    for (size_t i = 0; i < state->anchor_count && err == E_OK; i++) {
        digest_of(&state->anchors[i]->record, trust->digests[i]);
        err = add(trust->opened, &state->anchors[i]->record);
    }
    if (err == E_OK) {
        trust->count = state->anchor_count;
        return E_OK;
    }
    x509_trust_free(trust->opened); /* tried again with the next peer */
    trust->opened = NULL;
    return err;
}

static void drop_signed(struct ike_table *table, struct ike_sa *at)
{
    while (at != NULL) {
        struct ike_sa *next = at->next;
        if (ike_sa_is_signed(at))
            ike_table_remove(table, at);
        at = next;
    }
}

/* Who has proven itself to other anchors or before another list does so again: the certificate may be revoked
 * by now. */
static err_t refresh(struct core *core)
{
    struct trust *trust = &core->trust;
    if (is_current(trust, core_state(core)))
        return E_OK;
    drop_signed(&core->table, core->table.half.first);
    drop_signed(&core->table, core->table.established.first);
    return open_anchors(trust, core_state(core));
}

struct x509_trust *trust_find(struct core *core)
{
    struct x509_trust *opened = refresh(core) == E_OK ? core->trust.opened : NULL;
    return core->config->own != NULL && x509_trust_count(opened) > 0 ? opened : NULL;
}

/* ---- what expires ---- */

static void look_at(struct trust *trust, const char *what, struct bytes cert, uint64_t now_s, bool tell)
{
    struct x509_facts facts;
    if (x509_look(cert, &facts) != E_OK)
        return;
    if (trust->expires_s == 0 || facts.not_after_s < trust->expires_s)
        trust->expires_s = facts.not_after_s;
    if (tell && facts.not_after_s < now_s)
        event(TRUST_EXPIRED, what);
    else if (tell && facts.not_after_s < now_s + TRUST_WARN_S)
        event(TRUST_EXPIRES, what, (long long)((facts.not_after_s - now_s) / 86400));
}

static void look_at_list(const struct anchor_record *anchor, uint64_t now_s)
{
    struct x509_crl_facts facts;
    if (anchor->crl.len != 0 && x509_crl_look(anchor->cert, anchor->crl, &facts) == E_OK &&
        facts.next_update_s != 0 && facts.next_update_s < now_s)
        event(CRL_OVERDUE, anchor->name, (long long)((now_s - facts.next_update_s) / 86400));
}

/* When the first certificate ends. What does so soon is told: of all, or of the anchor of that name alone. */
static void look(struct core *core, const char *only)
{
    struct trust *trust = &core->trust;
    const struct ks_state *state = core_state(core);
    uint64_t now_s = core_cluster_now(core) / 1000;
    trust->expires_s = 0;
    if (core->config->own != NULL)
        look_at(trust, "This server's IKE certificate", x509_own_cert(core->config->own, 0), now_s,
                only == NULL);
    for (size_t i = 0; i < state->anchor_count; i++) {
        const struct anchor_record *anchor = &state->anchors[i]->record;
        bool tell = only == NULL || strcmp(only, anchor->name) == 0;
        char what[ANCHOR_NAME_MAX + 16];
        snprintf(what, sizeof(what), "Trust anchor %s", anchor->name);
        look_at(trust, what, anchor->cert, now_s, tell);
        if (tell)
            look_at_list(anchor, now_s);
    }
}

void trust_applied(struct core *core, const struct command *command, const struct apply_result *result)
{
    struct x509_facts facts;
    const struct anchor_record *anchor = &command->u.anchor_set.anchor;
    if (command->type == CMD_ANCHOR_DELETE) {
        event(ANCHOR_REMOVED, command->u.anchor_delete.name);
        look(core, "");
    } else if (result->changed) {
        event(ANCHOR_CHANGED, anchor->name, anchor->crl.len != 0 ? "with a" : "without a",
              x509_look(anchor->cert, &facts) == E_OK ? facts.subject : "?");
        look(core, anchor->name);
    }
}

void trust_look_soon(struct core *core)
{
    core->trust.look_ms = 0;
}

void trust_tick(struct core *core)
{
    IGNORE(refresh(core)); /* on an error the next tick or peer tries again */
    if (core->now_ms < core->trust.look_ms)
        return;
    core->trust.look_ms = core->now_ms + TRUST_LOOK_MS;
    look(core, NULL);
}

void trust_close(struct core *core)
{
    x509_trust_free(core->trust.opened);
    core->trust.opened = NULL;
}
