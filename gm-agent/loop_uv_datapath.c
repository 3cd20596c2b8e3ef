/* loop_uv_datapath.c - the data path on the loop. Devices, addresses and modules may come later than the agent: until then the branch is
 * closed, and the agent registers all the same, so that its key server knows why it carries nothing. */
#include <net/if.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/event.h"
#include "base/loop_uv_poll.h"
#include "gm-agent/datapath/policy_build.h"
#include "gm-agent/loop_uv_parts.h"
#include "gm-agent/router/router.h"

/* Stands for the back end that is not open yet. */
struct late_datapath {
    struct datapath base;
    struct datapath_counter counters[DP_COUNTER_COUNT];
};

static err_t late_apply(struct datapath *datapath, const struct datapath_state *state, const char **why)
{
    (void)datapath;
    (void)state;
    *why = "not open yet";
    return E_NOT_FOUND;
}

static size_t late_fds(const struct datapath *datapath, int out[DATAPATH_FD_MAX])
{
    (void)datapath;
    (void)out;
    return 0;
}

static void late_ready(struct datapath *datapath, int fd)
{
    (void)datapath;
    (void)fd;
}

static const struct datapath_counter *late_counters(const struct datapath *datapath)
{
    return ((const struct late_datapath *)datapath)->counters;
}

static void late_close(struct datapath *datapath)
{
    free(datapath);
}

static const struct datapath_ops late_user = {.name = "user",
                                              .check = datapath_user_check,
                                              .apply = late_apply,
                                              .fds = late_fds,
                                              .ready = late_ready,
                                              .counters = late_counters,
                                              .close = late_close};
static const struct datapath_ops late_xfrm = {.name = "xfrm",
                                              .check = datapath_xfrm_check,
                                              .apply = late_apply,
                                              .fds = late_fds,
                                              .ready = late_ready,
                                              .counters = late_counters,
                                              .close = late_close};

static bool is_late(const struct gm_loop *loop)
{
    return loop->datapath->ops->apply == late_apply;
}

static void on_poll(uv_poll_t *poll, int status, int events)
{
    struct gm_loop *loop = poll->data;
    int fd;
    if ((status != 0 || (events & UV_READABLE) != 0) && uv_fileno((uv_handle_t *)poll, &fd) == 0)
        loop->datapath->ops->ready(loop->datapath, fd);
    loop_uv_poll_again(poll, status, on_poll);
    if (loop->datapath->stale) {
        loop->datapath->stale = false;
        loop_step(loop, &(struct agent_event){.kind = AGENT_EVENT_DEVICES});
    }
}

static void on_closed(uv_handle_t *handle)
{
    free(handle);
}

void loop_datapath_unwatch(struct gm_loop *loop)
{
    while (loop->poll_count > 0)
        uv_close((uv_handle_t *)loop->polls[--loop->poll_count], on_closed);
}

/* Those that are not watched yet. */
static err_t open_polls(struct gm_loop *loop)
{
    int fds[DATAPATH_FD_MAX];
    size_t count = loop->datapath->ops->fds(loop->datapath, fds);
    while (loop->poll_count < count) {
        uv_poll_t *poll = calloc(1, sizeof(*poll));
        if (poll == NULL || uv_poll_init(&loop->uv, poll, fds[loop->poll_count]) != 0) {
            free(poll);
            return E_IO;
        }
        poll->data = loop;
        uv_poll_start(poll, UV_READABLE, on_poll); /* fails only where it is closing */
        loop->polls[loop->poll_count++] = poll;
    }
    return E_OK;
}

/* The TUN and its guard. */
static void find_devices(const struct gm_loop *loop, unsigned out[2])
{
    char guard[GM_DEVICE_MAX + 1];
    out[0] = out[1] = 0;
    if (loop->config->datapath.backend != GM_BACKEND_USER || is_late(loop))
        return;
    snprintf(guard, sizeof(guard), "%sg", loop->config->datapath.tun);
    out[0] = if_nametoindex(loop->config->datapath.tun);
    out[1] = if_nametoindex(guard);
}

/* Without a look at the devices first, each try would make a TUN and take it away again. */
static err_t try_open(struct gm_loop *loop, struct datapath **out, const char **why)
{
    const struct gm_datapath_config *config = &loop->config->datapath;
    char lacks[ROUTER_TEXT_MAX];
    if (!router_has_a_way(config) && router_lacks_device(config, lacks)) {
        snprintf(loop->lacks, sizeof(loop->lacks), "waiting for %s", lacks);
        *why = loop->lacks;
        return E_NOT_FOUND;
    }
    return datapath_open(config, &loop->topology, out, why);
}

static err_t wait_for_it(struct gm_loop *loop)
{
    struct late_datapath *late = calloc(1, sizeof(*late));
    if (late == NULL)
        return E_NO_MEMORY;
    late->base.ops = loop->config->datapath.backend == GM_BACKEND_XFRM ? &late_xfrm : &late_user;
    loop->datapath = &late->base;
    return E_OK;
}

static void take_choice(struct gm_loop *loop, struct backend_choice choice)
{
    struct gm_datapath_config *config = &loop->config->datapath;
    char text[160];
    snprintf(text, sizeof(text), "selected because %s", choice.reason);
    if (config->backend_reason == NULL || choice.backend != config->backend)
        event(DATAPATH_STATE, choice.backend == GM_BACKEND_XFRM ? "xfrm" : "user", text);
    config->backend = choice.backend;
    config->backend_reason = choice.reason;
}

/* Closes the back end if "auto" now prefers the other one. The guard blocks protected traffic until that one
 * works. Counters do not carry over, so neither may sender IDs: state and the agent lose theirs. */
static err_t follow_choice(struct gm_loop *loop, struct datapath_state *state)
{
    struct gm_datapath_config *config = &loop->config->datapath;
    struct datapath *old = loop->datapath;
    const enum gm_backend before = config->backend;
    backend_facts_update(&loop->facts, state->topology);
    take_choice(loop, backend_choose(&loop->facts, state));
    if (config->backend == before)
        return E_OK;
    err_t err = wait_for_it(loop);
    if (err != E_OK) {
        config->backend = before;
        return err;
    }
    loop_datapath_unwatch(loop);
    memset(loop->devices, 0, sizeof(loop->devices));
    old->ops->close(old);
    if (loop->sids_used)
        state->sid_count = loop->agent.sid_count = 0;
    /* A back end that never opened leaves the state of the previous run. */
    err = before == GM_BACKEND_USER ? datapath_user_sweep(config) : datapath_xfrm_sweep(config);
    policy_build(&loop->rules, state, config); /* The exemptions depend on the back end. */
    return err == E_OK ? loop_guard_apply(loop, state) : err;
}

err_t loop_datapath_open(struct gm_loop *loop, char *why, size_t why_size)
{
    const char *text = NULL;
    if (loop->config->datapath.automatic && backend_facts_read(&loop->facts, &loop->config->datapath) == E_OK)
        take_choice(loop, backend_choose(&loop->facts, NULL));
    err_t err = loop_guard_open(loop);
    if (err == E_OK && loop->guard.core != NULL)
        err = guard_read_topology(loop->guard.core, &loop->topology);
    if (err != E_OK) {
        snprintf(why, why_size, "data path: cannot open the guard's netlink sockets: %s", err_text(err));
        return err;
    }
    err = try_open(loop, &loop->datapath, &text);
    if (err != E_OK && err != E_PERMISSION && err != E_NO_MEMORY)
        return wait_for_it(loop);
    if (err == E_OK)
        err = open_polls(loop);
    if (err == E_OK) {
        find_devices(loop, loop->devices);
        event(DATAPATH_STATE, loop->datapath->ops->name, "ready, waiting for policy");
        event(GM_CM_ATTACH, loop->config->group_name);
    } else {
        snprintf(why, why_size, "data path: %s: %s", text != NULL ? text : "failed", err_text(err));
    }
    return err;
}

static err_t open_and_apply(struct gm_loop *loop, const struct datapath_state *state, const char **why)
{
    struct datapath *opened = NULL;
    if (is_late(loop)) {
        err_t err = try_open(loop, &opened, why);
        if (err != E_OK)
            return err;
        loop->datapath->ops->close(loop->datapath);
        loop->datapath = opened;
        find_devices(loop, loop->devices);
        event(DATAPATH_STATE, opened->ops->name, "ready");
        event(GM_CM_ATTACH, loop->config->group_name);
    }
    *why = "cannot poll its sockets";
    if (open_polls(loop) != E_OK)
        return E_IO;
    *why = NULL;
    return loop->datapath->ops->apply(loop->datapath, state, why);
}

err_t loop_datapath_apply(struct gm_loop *loop, const struct datapath_state *wanted, const char **why)
{
    struct datapath_state state = *wanted;
    *why = "cannot install the guard's nftables rules";
    state.topology = &loop->topology;
    err_t err = loop->guard.core != NULL ? guard_read_topology(loop->guard.core, &loop->topology) : E_OK;
    policy_build(&loop->rules, &state, &loop->config->datapath);
    state.rules = &loop->rules;
    if (err == E_OK)
        err = loop_guard_apply(loop, &state);
    if (err == E_OK && loop->config->datapath.automatic && state.in_count != 0) {
        *why = "cannot change the backend";
        err = follow_choice(loop, &state);
    }
    loop->sids_used |= state.sid_count != 0;
    if (err == E_OK)
        err = open_and_apply(loop, &state, why);
    if (state.sid_count == wanted->sid_count)
        return err;
    *why = "the new backend needs new sender IDs";
    return E_FULL;
}

bool loop_datapath_watches(const struct gm_loop *loop)
{
    return loop->config->datapath.backend == GM_BACKEND_XFRM && !is_late(loop);
}

/* Counters of the keys went with it, so none of them may be sent on any more: the agent registers anew. */
void loop_datapath_follow(struct gm_loop *loop)
{
    unsigned now[2];
    struct datapath *gone = loop->datapath;
    find_devices(loop, now);
    if (memcmp(now, loop->devices, sizeof(now)) == 0 || wait_for_it(loop) != E_OK)
        return;
    event(DATAPATH_ERROR, "device", "its kernel configuration was deleted externally; recreating it");
    memset(loop->devices, 0, sizeof(loop->devices));
    loop_datapath_unwatch(loop);
    gone->keep = true;
    gone->ops->close(gone);
    loop_step(loop, &(struct agent_event){.kind = AGENT_EVENT_CLEAR});
}
