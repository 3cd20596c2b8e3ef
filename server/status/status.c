#include "server/status/status.h"

#include <stdio.h>
#include <string.h>

#include "base/text/time_text.h"
#include "cluster/keys/key_download.h"
#include "cluster/state/ks_revision.h"
#include "server/policy/crl_update.h"
#include "server/policy/file_policy.h"

/* ---- the verdict ---- */

static bool is_witness(const struct cluster *cluster)
{
    enum node_role role;
    return cluster_role(cluster, &role) && role == NODE_WITNESS;
}

condition_set status_conditions(const struct status_source *source)
{
    condition_set conditions = cluster_conditions(source->cluster) | source->conditions;
    if (cluster_ready(source->cluster) && cluster_state_age_ms(source->cluster) >= VERDICT_FRESH_MS)
        conditions |= CONDITION_BIT(UNCONFIRMED);
    if (file_policy_rejection(source->core) != NULL)
        conditions |= CONDITION_BIT(CONFIG_REJECTED);
    if (crl_update_rejection(source->core) != NULL)
        conditions |= CONDITION_BIT(CRL_REJECTED);
    if (core_crl_overdue(source->core) != NULL)
        conditions |= CONDITION_BIT(CRL_OVERDUE);
    if (!is_witness(source->cluster))
        return conditions | core_conditions(source->core);
    if ((conditions & CONDITION_BIT(NO_QUORUM_YET)) != 0)
        conditions |= CONDITION_BIT(STARTING);
    return conditions | CONDITION_BIT(WITNESS);
}

static const char *describe_minority(const struct core *core, char out[READINESS_TEXT_MAX])
{
    const struct ks_state *state = core_state(core);
    char until[TIME_TEXT_MAX];
    bool refuses = false;
    for (size_t i = 0; i < state->group_count; i++) {
        const struct timeline t = timeline_at(state->groups[i], core_cluster_now(core));
        refuses |= key_download_needs_quorum(&state->groups[i]->record.config, &t);
    }
    snprintf(out, READINESS_TEXT_MAX, "%s%s",
             time_text_seconds(ks_state_calendar_ms(state, core_minority_until_ms(core)), until),
             refuses ? ", except that members of AES-GCM groups cannot register" : "");
    return out;
}

/* reason receives the text of /readyz. */
static void judge(const struct status_source *source, struct verdict *out, char reason[READINESS_TEXT_MAX])
{
    const struct core *core = source->core;
    const char *details[CONDITION_NONE + 1] = {0};
    char minority[READINESS_TEXT_MAX], certificate[READINESS_TEXT_MAX];
    condition_set conditions = status_conditions(source);
    memcpy((void *)details, (const void *)source->details, sizeof(source->details));
    if ((conditions & CONDITION_BIT(MINORITY)) != 0)
        details[CONDITION_MINORITY] = describe_minority(core, minority);
    details[CONDITION_UNFENCED] = details[CONDITION_STANDBY] = succession_old_server(core);
    if (details[CONDITION_CONFIG_REJECTED] == NULL)
        details[CONDITION_CONFIG_REJECTED] = file_policy_rejection(core);
    details[CONDITION_CRL_REJECTED] = crl_update_rejection(core);
    details[CONDITION_CRL_OVERDUE] = core_crl_overdue(core);
    details[CONDITION_REKEY_STALLED] = core_engine_fault(core);
    details[readiness_of(certificate_conditions(core, certificate)).cause] = certificate;
    cluster_verdict_begin(source->cluster, out);
    memcpy(out->name, core->config->name, sizeof(out->name));
    verdict_set_findings(out, conditions, details);
    snprintf(out->notes[NOTE_RESTART], READINESS_TEXT_MAX, "%s",
             source->awaits_restart != NULL ? source->awaits_restart : "");
    snprintf(out->notes[NOTE_CERTIFICATE], READINESS_TEXT_MAX, "%s",
             is_witness(source->cluster) ? "" : certificate_note(core));
    out->obstacles = postponement_obstacles(core, conditions);
    enum condition cause = readiness_of(conditions).cause;
    condition_format(cause, details[cause] != NULL ? details[cause] : "", reason);
}

/* ---- observations ---- */

typedef void (*observe_fn)(void *context, const struct observation *observation);

/* Only the primary talks to key servers outside the cluster. */
static void observe_external(const struct core *core, observe_fn add, void *context)
{
    const struct ks_state *state = core_state(core);
    struct api_announced announced[API_ANNOUNCED_MAX];
    struct core_upstream upstream;
    for (size_t i = 0; i < state->group_count; i++) {
        if (!core_upstream_look(core, state->groups[i], &upstream) || upstream.in_sync)
            continue;
        struct observation o = {.kind = OBSERVED_UPSTREAM};
        memcpy(o.group, state->groups[i]->record.config.name, sizeof(o.group));
        snprintf(o.text, sizeof(o.text), "their last known key expires in %llu s",
                 (unsigned long long)upstream.left_s);
        add(context, &o);
    }
    for (size_t i = 0, count = core_announced(core, announced); i < count; i++) {
        if (announced[i].afar || announced[i].status == COOP_ALIVE)
            continue;
        struct observation o = {.kind = OBSERVED_PEER_CLUSTER,
                                .address = announced[i].address,
                                .text = "it sends no announcements"};
        memcpy(o.group, announced[i].group, sizeof(o.group));
        add(context, &o);
    }
}

static void observe(const struct core *core, observe_fn add, void *context)
{
    struct observation o;
    uint64_t now_ms = clock_mono_ms(core->clock);
    observe_external(core, add, context);
    for (size_t at = 0; attempts_next(&core->attempts, &at, now_ms, &o);)
        add(context, &o);
}

/* When the list is full, the oldest of the most frequent kind makes room. A flood of one kind then hides no other,
 * and failures that have ended hide none that continues. */
static void add_shared(void *context, const struct observation *observation)
{
    struct observations *out = context;
    size_t counts[OBSERVATION_KIND_COUNT] = {0};
    struct observation *victim = out->list;
    if (out->count < OBSERVATION_SHARED_MAX) {
        out->list[out->count++] = *observation;
        return;
    }
    out->omitted++;
    counts[observation->kind]++;
    for (size_t i = 0; i < out->count; i++)
        counts[out->list[i].kind]++;
    for (struct observation *o = out->list; o < out->list + out->count; o++)
        if (counts[o->kind] > counts[victim->kind] ||
            (counts[o->kind] == counts[victim->kind] && o->age_ms > victim->age_ms))
            victim = o;
    if (counts[observation->kind] < counts[victim->kind] || observation->age_ms < victim->age_ms)
        *victim = *observation;
}

void status_judge(const struct status_source *source, struct verdict *verdict,
                  struct observations *observations)
{
    char reason[READINESS_TEXT_MAX];
    judge(source, verdict, reason);
    if (observations == NULL)
        return;
    observations->count = observations->omitted = 0;
    observe(source->core, add_shared, observations);
}

static void add_listed(void *context, const struct observation *observation)
{
    struct api_observations *out = context;
    if (out->count < API_OBSERVATION_MAX)
        out->list[out->count++] = *observation;
}

static uint32_t aged(uint32_t age, uint64_t more)
{
    return age + more < UINT32_MAX ? (uint32_t)(age + more) : UINT32_MAX;
}

void status_observations(const struct status_source *source, struct api_observations *out)
{
    const struct ks_state *state = cluster_state(source->cluster);
    uint64_t now_ms = clock_mono_ms(source->core->clock);
    out->count = out->omitted = 0;
    out->age_ms = 0;
    observe(source->core, add_listed, out);
    for (size_t i = 0; i < state->node_count; i++) {
        const struct peer_verdict *peer = cluster_peer_verdict(source->cluster, state->nodes[i].id);
        if (peer == NULL || peer->source != VERDICT_RECEIVED)
            continue;
        out->omitted += peer->observations.omitted;
        for (size_t k = 0; k < peer->observations.count; k++) {
            struct observation o = peer->observations.list[k];
            o.age_ms = aged(o.age_ms, now_ms - peer->observed_ms);
            o.first_s = aged(o.first_s, (now_ms - peer->observed_ms) / 1000);
            add_listed(out, &o);
        }
    }
}

/* ---- views for the API ---- */

void status_health(const struct status_source *source, struct api_health *out)
{
    const struct core *core = source->core;
    struct cluster_status status;
    cluster_status(source->cluster, &status);
    judge(source, &out->verdict, out->reason);
    out->live = true;
    out->ready = out->verdict.ready;
    out->has_quorum = out->verdict.has_quorum;
    out->primary = cluster_is_primary(source->cluster);
    out->witness = is_witness(source->cluster);
    out->removed = status.removed;
    out->minority_ms = core_minority_until_ms(core);
    out->state_in_doubt =
        !out->has_quorum &&
        readiness_of(status_conditions(source) & ~CONDITION_BIT(WITNESS)).service == SERVE_NONE;
    out->group_count = core_state(core)->group_count;
    for (size_t i = 0; i < out->group_count; i++) {
        const struct ks_group *group = core_state(core)->groups[i];
        out->groups[i] = (struct api_group){group->record.id, group->third_party_members != 0,
                                            .minority_ms = core_minority_limit_ms(core, group)};
        snprintf(out->groups[i].replay_absence, sizeof(out->groups[i].replay_absence), "%s",
                 core_anti_replay_absence(core, group));
    }
    out->trust_expires_s = core_trust_expires_s(core);
    out->crl_due_s = core_crl_due_s(core);
    out->policy_revision = ks_revision_now(cluster_state(source->cluster));
    out->policy_differs = core_policy_differs(core);
    core_upstream_gauges(core, out);
    snprintf(out->raft_role, sizeof(out->raft_role), "%s", status.role != NULL ? status.role : "");
    out->term = status.term;
    out->commit_index = status.commit_index;
    out->applied_index = status.applied_index;
    out->voters = status.voters;
    out->voting_obstacle = cluster_voting_obstacle(source->cluster);
    out->voting = out->voting_obstacle == NULL;
    out->coop_epoch = status.coop_epoch;
    memcpy(out->node_id, cluster_node_id(source->cluster), NODE_ID_LEN);
}

void status_cluster(const struct status_source *source, struct api_cluster *out)
{
    char names[KS_NODE_MAX][SERVER_LABEL_MAX];
    cluster_status(source->cluster, &out->status);
    cluster_server_names(source->cluster, source->core->config->name, names);
    out->node_count = cluster_peers(source->cluster, out->nodes);
    for (size_t i = 0; i < out->node_count; i++)
        memcpy(out->nodes[i].name, names[i], strlen(names[i]) + 1);
    memcpy(out->cluster_id, cluster_state(source->cluster)->cluster.cluster_id, CLUSTER_ID_LEN);
    out->age_ms = 0;
    out->minority_ms = core_minority_until_ms(source->core);
    out->announced_count = core_announced(source->core, out->announced);
}
