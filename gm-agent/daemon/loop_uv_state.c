/* loop_uv_state.c - keeps the state file and the handover current. The state file is written in the thread
 * pool, because the loop also forwards packets. */
#include <errno.h>
#include <string.h>

#include "base/clock.h"
#include "base/event.h"
#include "gm-agent/daemon/loop_uv_parts.h"
#include "gm-agent/daemon/state_file.h"

void loop_state_load(struct gm_loop *loop)
{
    const char *why = state_file_load(&loop->agent.learned, &loop->agent.addresses);
    if (why != NULL)
        event(GM_STATE_FILE, "read", loop->config->state_file, why);
    uint8_t boot[CLOCK_BOOT_LEN];
    clock_boot_id(boot);
    time_mark_set_boot(&loop->agent.learned.time, boot, clock_mono_ms(&clock_system));
    exemptions_derive(&loop->agent.exemptions, &loop->agent.addresses, &loop->agent.learned);
}

void loop_handover_restore(struct gm_loop *loop, uint64_t previous_run_id)
{
    if (loop->config->datapath.backend == GM_BACKEND_NONE) {
        handover_file_remove(loop->config);
        return;
    }
    const struct bytes data = handover_file_open(&loop->handover, loop->config, previous_run_id);
    if (data.len == 0)
        return;
    const err_t err = handover_restore(&loop->agent, data, clock_mono_ms(&clock_system));
    const char *outcome = "are in use";
    if (err == E_STALE || err == E_UNSUPPORTED)
        outcome = "are ignored: they have expired, or do not match the configuration";
    else if (err != E_OK)
        outcome = "are ignored: they are damaged or in an unknown format";
    else if (loop->agent.keys.handover == GM_HANDOVER_ON_HOLD)
        outcome = "will be used if no key server responds";
    event(GM_HANDOVER, loop->config->group_name, outcome);
}

void loop_handover_save(struct gm_loop *loop)
{
    if (loop->config->datapath.backend != GM_BACKEND_NONE)
        handover_file_save(&loop->handover, &loop->agent, clock_mono_ms(&clock_system));
}

/* While the kernel enforces the previous run's ACL, the guard needs it to add the exemptions of a closed member,
 * even if the configuration now names other servers. */
void loop_state_inherit_acl(struct gm_loop *loop)
{
    const struct gm_datapath_config *config = &loop->config->datapath;
    const enum gm_backend backend = reconciler_choice(loop->datapath.reconciler)->backend;
    if (loop->agent.learned.acl_count != 0 || !backend_traits(backend)->outlives_agent ||
        !datapath_xfrm_has_policy(config))
        return;
    state_file_load_stale_acl(&loop->agent.learned, &loop->agent.addresses);
    loop->state.acl_inherited = true;
}

static void write_file(uv_work_t *work)
{
    struct gm_loop *loop = work->data;
    struct loop_state *state = &loop->state;
    err_t err = state_file_save(loop->config, (struct bytes){state->data, state->len}, state->history);
    state->error = err == E_OK ? 0 : errno;
}

static void on_written(uv_work_t *work, int status)
{
    struct gm_loop *loop = work->data;
    struct loop_state *state = &loop->state;
    (void)status;
    state->writing = false;
    if (state->error != 0 && !state->failed)
        event(GM_STATE_FILE, "write", loop->config->state_file, strerror(state->error));
    state->failed = state->error != 0;
    state->last_error = state->error;
    if (!state->failed)
        loop_state_save(loop); /* It may have changed meanwhile. */
}

void loop_state_save(struct gm_loop *loop)
{
    uint8_t data[LEARNED_LEN_MAX];
    struct writer w = writer_over(data, sizeof(data));
    struct loop_state *state = &loop->state;
    if (state->writing || loop->config->state_file[0] == '\0' || loop->agent.learned.acl_count == 0)
        return;
    if (state->acl_inherited && loop->agent.stats.registrations == 0) /* It may not be these servers' ACL. */
        return;
    learned_encode(&w, &loop->agent.learned, &loop->agent.addresses);
    const enum gm_history history = reconciler_history(loop->datapath.reconciler);
    bool current = !state->failed && bytes_equal(writer_bytes(&w), (struct bytes){state->data, state->len});
    if ((current && state->history == history) || writer_end(&w) != E_OK)
        return;
    memcpy(state->data, data, w.len);
    state->len = w.len;
    state->history = history;
    state->work.data = loop;
    state->writing = uv_queue_work(&loop->uv, &state->work, write_file, on_written) == 0;
}
