/* revocation.c - the primary's part in certificate revocation, after an anchor or CRL changes and after a failover.
 *
 * From CERT_BINDING_LEVEL, apply evicts members itself, and the primary only supplies the anchor_facts that older
 * anchors lack, and the relations between anchors. Below that level, the primary checks every member and
 * proposes each eviction. */
#include <stdlib.h>
#include <string.h>

#include "cluster/access/anchor_facts.h"
#include "cluster/access/certificate.h"
#include "cluster/state/ks_anchor.h"
#include "cluster/state/ks_claim.h"
#include "server/group/group_internal.h"

enum { REVOKED_FLIGHT_MAX = 64 }; /* proposals per tick */

/* The committed anchors, with complete facts. */
struct anchors {
    struct anchor_record records[ANCHOR_MAX];
    const struct anchor_record *list[ANCHOR_MAX];
    size_t count;
    uint8_t room[];
};

static struct anchors *anchors_with_facts(const struct ks_state *state)
{
    size_t room = 0;
    for (size_t i = 0; i < state->anchor_count; i++)
        room += anchor_facts_buffer_size(&state->anchors[i]->record);
    struct anchors *anchors = malloc(sizeof(*anchors) + room);
    if (anchors == NULL)
        return NULL;
    anchors->count = state->anchor_count;
    room = 0;
    for (size_t i = 0; i < anchors->count; i++) {
        anchors->records[i] = state->anchors[i]->record;
        anchors->list[i] = &anchors->records[i];
        anchor_facts_derive(&anchors->records[i], anchors->room + room);
        room += anchor_facts_buffer_size(&anchors->records[i]);
    }
    return anchors;
}

static void on_applied(void *context, const struct apply_result *result)
{
    struct core *core = context;
    if (result->err != E_OK && result->err != E_NOT_FOUND && result->err != E_STALE)
        core->manager->trust.swept_tag = 0; /* The proposal was lost; check again. */
    core_wake(core);
}

/* An index does not identify the key of an intermediate CA, but the files that it was made from do. */
static void add_configured_issuers(const struct ksd_config *config, struct anchor_record *anchor)
{
    for (size_t i = 0; i < config->anchor_count; i++) {
        const struct anchor_record *file = &config->anchors[i].record;
        if (!bytes_equal(file->crl, anchor->crl))
            continue;
        for (size_t k = 0; k < ANCHOR_CRLS_MAX; k++)
            if (anchor->facts.crl_issuers[k] == 0)
                anchor->facts.crl_issuers[k] = file->facts.crl_issuers[k];
    }
}

static bool is_described(const struct anchor_record *committed, const struct anchor_record *derived)
{
    return committed->facts.ca_id != 0 && committed->relations.pki == derived->relations.pki &&
           committed->relations.is_revoked == derived->relations.is_revoked &&
           memcmp(committed->facts.crl_issuers, derived->facts.crl_issuers,
                  sizeof(derived->facts.crl_issuers)) == 0;
}

/* Returns false if anchors remain to be described. */
static bool describe_anchors(struct core *core, struct anchors *anchors)
{
    if (core_state(core)->level >= PKI_LEVEL && anchor_facts_relate(anchors->records, anchors->count) != E_OK)
        return false;
    for (size_t i = 0; i < anchors->count; i++) {
        struct anchor_record *anchor = &anchors->records[i];
        const struct anchor_record *committed = ks_anchor_find(core_state(core), anchor->name);
        add_configured_issuers(core->config, anchor);
        if (committed == NULL || anchor->facts.ca_id == 0 || is_described(committed, anchor))
            continue;
        struct command command = {.type = CMD_ANCHOR_FACTS, .time_ms = core_cluster_now(core)};
        struct cmd_anchor_facts *c = &command.u.anchor_facts;
        memcpy(c->name, anchor->name, sizeof(c->name));
        memcpy(c->fingerprint, anchor->fingerprint, sizeof(c->fingerprint));
        memcpy(c->crl_digest, anchor->crl_digest, sizeof(c->crl_digest));
        c->facts = anchor->facts;
        c->relations = anchor->relations;
        if (core_propose(core, &command, on_applied, core) != E_OK)
            return false;
    }
    return true;
}

/* Returns false if members remain to be checked. */
static bool revoke_members(struct core *core, const struct anchors *anchors, const struct ks_group *group,
                           unsigned *flight)
{
    const struct ks_member *member;
    char text[ID_TEXT_MAX];
    for (size_t at = 0; (member = map_next(&group->members, &at)) != NULL;) {
        const struct member_record *r = &member->record;
        if (r->proof_mark == 0 || certificate_status(anchors->list, anchors->count, r->proof_mark, r->path,
                                                     core_state(core)->level) == DENIAL_NONE)
            continue;
        if (*flight == REVOKED_FLIGHT_MAX)
            return false;
        struct command command = {.type = CMD_MEMBER_REVOKED, .time_ms = core_cluster_now(core)};
        command.u.member_revoked =
            (struct cmd_member_revoked){.group_id = group->record.id,
                                        .identity = ks_member_copy_identity(&r->identity),
                                        .proof_mark = r->proof_mark};
        event(KS_GM_CERT_REVOKED, identity_format(&command.u.member_revoked.identity, text),
              group->record.config.name);
        if (core_propose(core, &command, on_applied, core) != E_OK)
            return false;
        ++*flight;
    }
    return true;
}

void revocation_recheck(struct core *core)
{
    core->manager->trust.swept_tag = 0;
}

void revocation_tick(struct core *core)
{
    static const struct addr nowhere;
    const struct ks_state *state = core_state(core);
    struct trust *trust = &core->manager->trust;
    if (state->level < ADMIT_LEVEL || state->anchor_count == 0 || !core_is_primary(core))
        return;
    uint64_t tag = ks_claim_tag(state, PROOF_CERT, &nowhere);
    if (trust->swept_tag == tag && trust->swept_epoch == state->cluster.coop_epoch)
        return;
    struct anchors *anchors = anchors_with_facts(state);
    if (anchors == NULL)
        return;
    unsigned flight = 0;
    bool all = true;
    if (state->level >= CERT_BINDING_LEVEL)
        all = describe_anchors(core, anchors);
    else
        for (size_t i = 0; i < state->group_count; i++)
            all &= revoke_members(core, anchors, state->groups[i], &flight);
    free(anchors);
    trust->swept_tag = all ? tag : 0;
    trust->swept_epoch = state->cluster.coop_epoch;
}
