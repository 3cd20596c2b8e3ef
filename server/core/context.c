#include "server/core/context.h"

#include <string.h>

#include "cluster/state/ks_psk.h"

bool core_is_ready(const struct core *core)
{
    return core->ready && !core->standby && core_state(core)->initialised;
}

void core_wake(struct core *core)
{
    core->wake_ms = 0;
}

void core_wake_at(struct core *core, uint64_t at_ms)
{
    if (at_ms < core->wake_ms)
        core->wake_ms = at_ms;
}

err_t core_compute(struct core *core, struct job *job)
{
    err_t err = core->ports.compute(core->ports.context, job);
    if (err != E_OK)
        job_free(job);
    else if (core->jobs++ == 0)
        core->job_progress_ms = core->now_ms;
    return err;
}

err_t core_psk(const struct core *core, const struct addr *peer, struct secret *out)
{
    const struct psk_record *record = ks_psk_for_peer(core_state(core), peer);
    if (record == NULL)
        return E_NOT_FOUND;
    return ks_psk_open(core_state(core), core_wrap_key(core), record, out);
}

const struct upstream_source *configured_upstream(const struct ksd_config *config, const char *name)
{
    for (size_t i = 0; i < config->group_count && config->upstreams != NULL; i++)
        if (strcmp(config->groups[i].name, name) == 0 && config->upstreams[i].server_count != 0)
            return &config->upstreams[i];
    return NULL;
}

struct policy_port policy_port_of(struct core *core)
{
    const struct core_ports *ports = &core->ports;
    return (struct policy_port){.context = ports->context,
                                .propose = ports->propose,
                                .state = ports->state,
                                .wrap_key = ports->wrap_key,
                                .cluster_now_ms = ports->cluster_now_ms,
                                .node_id = ports->node_id,
                                .rng = core->rng};
}

bool core_may_log(struct core *core, enum event_id id)
{
    bool may = rate_limit_may_log(&core->rate_limit, id, core->now_ms);
    if (!may)
        core_count(core, METRIC_EVENTS_HELD_BACK);
    return may;
}

bool core_rate_allow(struct core *core, enum rate_class kind, const struct addr *source)
{
    char text[ADDR_TEXT_MAX];
    if (rate_limit_allow(&core->rate_limit, kind, source, core->now_ms))
        return true;
    core_count(core, METRIC_RATE_LIMITED);
    limited_event(core, IKMP_RATE_LIMIT, addr_format(source, text));
    return false;
}
