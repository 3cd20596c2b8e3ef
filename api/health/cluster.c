/* cluster.c - gathers the evidence for a report, and judges the keys of each group. */
#include <stdlib.h>
#include <string.h>

#include "api/health/health_internal.h"
#include "api/view/view_warnings.h"
#include "cluster/state/ks_group.h"

/* The primary observes the key servers outside the cluster. */
static void judge_key_sharing(struct health *h, struct health_group *group)
{
    struct health_verdict verdict;
    for (size_t i = 0; i < h->observations.count; i++) {
        const struct observation *o = &h->observations.list[i];
        if (strcmp(o->group, group->name) != 0)
            continue;
        observation_judge(h, o, &verdict);
        health_tally(h, group, &(struct health_subject){.address = o->address}, &verdict);
    }
}

void health_add_group(struct health *health, const struct group_record *record)
{
    health->group_count += health->group_count < GROUP_MAX;
    struct health_group *group = &health->groups[health->group_count];
    uint64_t end_ms = ks_group_teks_end_ms(record);
    memcpy(group->name, record->config.name, sizeof(group->name));
    group->tek_remaining_s = seconds_between(health->now_ms, end_ms);
    group->kek_remaining_s =
        seconds_between(health->now_ms, record->kek.created_ms + 1000 * (uint64_t)record->kek.lifetime_s);
    if (end_ms <= health->now_ms) {
        struct health_verdict verdict = {.since_ms = end_ms, .evidence_ms = health->now_ms};
        verdict_set(&verdict, CAUSE_NO_KEY, "%s",
                    end_ms != 0 ? "the last key has expired" : "no key has been generated");
        health_tally(health, group, &(struct health_subject){0}, &verdict);
    }
    judge_key_sharing(health, group);
    health->warnings = view_warnings(health->warnings, &record->config);
}

void health_add_postponed_reset(struct health *health, enum obstacle obstacle)
{
    struct health_verdict verdict = {.evidence_ms = health->now_ms};
    if (obstacle == OBSTACLE_NONE)
        return;
    verdict_set(&verdict, CAUSE_RESET_POSTPONED, "%s", obstacle_text(obstacle));
    health_tally(health, &health->groups[health->group_count], &(struct health_subject){0}, &verdict);
}

struct health *health_open(const struct api_options *server, const struct addr *only)
{
    struct health *health = calloc(1, sizeof(*health));
    if (health == NULL)
        return NULL;
    health->options = server;
    health->now_ms = server->now_ms(server->context);
    health->only = only != NULL ? *only : (struct addr){0};
    health->warnings = json_array();
    server->health(server->context, &health->server);
    if (server->peers != NULL)
        server->peers(server->context, &health->cluster);
    if (server->observations != NULL)
        server->observations(server->context, &health->observations);
    for (size_t i = 0; i < health->cluster.node_count && health->server.has_quorum; i++)
        known_servers_add_node(&health->current, &health->cluster.nodes[i].node);
    servers_judge(health);
    attempts_read(health);
    return health;
}

uint64_t health_now_ms(const struct health *health)
{
    return health->now_ms;
}

void health_free(struct health *health)
{
    if (health == NULL)
        return;
    for (size_t i = 0; i <= health->group_count; i++)
        for (size_t cause = 0; cause < CAUSE_NONE; cause++)
            json_decref(health->groups[i].problems[cause].examples);
    json_decref(health->warnings);
    free(health);
}
