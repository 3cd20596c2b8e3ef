/* loop_uv.c - effects of the agent, carried out. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/event.h"
#include "base/loop_uv_poll.h"
#include "base/sandbox.h"
#include "base/service_manager.h"
#include "gm-agent/daemon/loop_uv_parts.h"

struct job_task {
    uv_work_t work;
    struct gm_loop *loop;
    struct mm_job job;
    uint64_t id;
};

static void on_job_task(uv_work_t *work)
{
    struct job_task *task = work->data;
    mm_job_run(&task->job);
}

static void on_job_done(uv_work_t *work, int status)
{
    struct job_task *task = work->data;
    if (status != 0)
        task->job.err = E_CANCELED;
    loop_step(task->loop,
              &(struct agent_event){.kind = AGENT_EVENT_JOB_DONE, .job = &task->job, .job_id = task->id});
    secret_wipe(&task->job, sizeof(task->job));
    free(task);
}

static void start_job(struct gm_loop *loop)
{
    struct job_task *task = calloc(1, sizeof(*task));
    if (task != NULL) {
        task->work.data = task;
        task->loop = loop;
        task->job = loop->effects.job;
        task->id = loop->effects.job_id;
        secret_wipe(&loop->effects.job, sizeof(loop->effects.job));
        if (uv_queue_work(&loop->uv, &task->work, on_job_task, on_job_done) == 0)
            return;
        loop->effects.job = task->job;
        secret_wipe(&task->job, sizeof(task->job));
        free(task);
    }
    /* No memory: the try ends by its time limit and the next one may have more luck. */
    mm_job_close(&loop->effects.job);
}

static void send_all(struct gm_loop *loop)
{
    for (size_t i = 0; i < loop->effects.send_count; i++) {
        struct agent_send *send = &loop->effects.sends[i];
        struct sockaddr_storage to;
        uv_buf_t buffer = uv_buf_init((char *)send->data, (unsigned)send->len);
        if (loop->udp == NULL || loop->away || endpoint_to_sockaddr(&send->to, &to) == 0)
            continue;
        int sent = uv_udp_try_send(loop->udp, &buffer, 1, (struct sockaddr *)&to);
        int error = sent < 0 && sent != UV_EAGAIN ? sent : 0;
        if (error != 0 && error != loop->send_error) { /* a line for each copy would say no more */
            char text[ADDR_TEXT_MAX];
            event(SOCKET_ERROR, "send", endpoint_format(&send->to, text), uv_strerror(error));
        }
        loop->send_error = error;
    }
}

/* At the start and once a day. */
static void watch_certificate(struct gm_loop *loop)
{
    long long days = 0;
    uint64_t now_ms = clock_mono_ms(&clock_system);
    if (now_ms < loop->watch_cert_ms)
        return;
    loop->watch_cert_ms = now_ms + LOOP_CERT_GAP_MS;
    if (gm_config_cert_ends(loop->config, clock_wall_ms(&clock_system) / 1000, &days))
        event(GM_CERT_EXPIRES, days);
}

void loop_timer_step(struct gm_loop *loop)
{
    watch_certificate(loop);
    loop_step(loop,
              &(struct agent_event){.kind = AGENT_EVENT_TIMER, .now_s = clock_wall_ms(&clock_system) / 1000});
}

static void on_timer(uv_timer_t *timer)
{
    loop_timer_step(timer->data);
}

static void set_timer(struct gm_loop *loop)
{
    uint64_t now_ms = clock_mono_ms(&clock_system);
    uint64_t wait_ms = LOOP_TIMER_MS_MAX;
    if (loop->effects.wake_at_ms <= now_ms + LOOP_TIMER_MS_MIN)
        wait_ms = LOOP_TIMER_MS_MIN;
    else if (loop->effects.wake_at_ms - now_ms < wait_ms)
        wait_ms = loop->effects.wake_at_ms - now_ms;
    uv_update_time(&loop->uv);
    uv_timer_start(&loop->timer, on_timer, wait_ms, 0);
}

static void tell_systemd(struct gm_loop *loop, uint32_t registrations_before, bool failed_before)
{
    char ks[ADDR_TEXT_MAX];
    const struct agent *agent = &loop->agent;
    const bool failed = agent->datapath.failed || agent->datapath.obstacle != NULL;
    if (agent->stats.registrations == registrations_before && failed == failed_before)
        return;
    if (failed)
        service_notify_status("Data path failed: %s",
                   agent->datapath.failed ? agent->datapath.why : agent->datapath.obstacle);
    else if (agent->keys.registered)
        service_notify_status("Registered with %s, group %s",
                   addr_format(&loop->agent.keys.registered_with.addr, ks), loop->config->group_name);
}

void loop_step(struct gm_loop *loop, const struct agent_event *event)
{
    uint32_t registrations = loop->agent.stats.registrations, failures = loop->agent.stats.failures;
    bool failed = loop->agent.datapath.failed || loop->agent.datapath.obstacle != NULL;
    agent_step(&loop->agent, event, clock_mono_ms(&clock_system), &loop->effects);
    /* A rekey is saved before it is acknowledged, and a denial erases the keys at once. */
    if (loop->effects.apply || loop->agent.stats.failures != failures || event->kind == AGENT_EVENT_STOP)
        loop_handover_save(loop);
    for (struct probe_round *round = NULL;;) {
        send_all(loop);
        if (loop->effects.compute)
            start_job(loop);
        if (loop->effects.probes != NULL)
            round = loop->effects.probes;
        if (round != NULL && !loop->effects.apply) { /* Probes wait until the data path is up to date. */
            loop_paths_probe(loop, round);
            round = NULL;
            agent_step(&loop->agent, &(struct agent_event){.kind = AGENT_EVENT_PROBED},
                       clock_mono_ms(&clock_system), &loop->effects);
            continue;
        }
        if (!loop->effects.apply)
            break;
        const struct agent_event applied = loop_datapath_apply(loop);
        agent_step(&loop->agent, &applied, clock_mono_ms(&clock_system), &loop->effects);
        loop_state_save(loop);
        loop_health_check_soon(loop); /* The ACL may have changed. */
    }
    loop_group_follow(loop, false);
    if (!loop->stopping)
        set_timer(loop);
    tell_systemd(loop, registrations, failed);
}

void loop_on_alloc(uv_handle_t *handle, size_t suggested, uv_buf_t *buffer)
{
    struct gm_loop *loop = handle->data;
    (void)suggested;
    *buffer = uv_buf_init((char *)loop->datagram, sizeof(loop->datagram));
}

void loop_on_datagram(uv_udp_t *udp, ssize_t got, const uv_buf_t *buffer, const struct sockaddr *from,
                      unsigned flags)
{
    struct gm_loop *loop = udp->data;
    (void)buffer;
    if (got <= 0 || from == NULL || (flags & UV_UDP_PARTIAL) != 0)
        return; /* nothing, an ICMP error, or longer than anything we take */
    loop_step(loop, &(struct agent_event){
                        .kind = AGENT_EVENT_DATAGRAM,
                        .from = endpoint_from_sockaddr(from),
                        .group = udp != loop->udp ? loop->group.at.addr : (struct addr){0},
                        .datagram = {loop->datagram, (size_t)got},
                        .now_s = clock_wall_ms(&clock_system) / 1000,
                    });
}

static void close_handle(uv_handle_t *handle, void *context)
{
    (void)context;
    if (!uv_is_closing(handle))
        uv_close(handle, NULL);
}

static void on_signal(uv_signal_t *signal, int number)
{
    struct gm_loop *loop = signal->data;
    if (loop->stopping)
        return;
    loop->stopping = true;
    loop->stop_signal = number;
    loop->hands_over = number == SIGUSR2 || loop->config->datapath.close_on_exit;
    service_notify_stopping();
    loop_step(loop, &(struct agent_event){.kind = AGENT_EVENT_STOP, .hands_over = loop->hands_over});
    loop_state_save(loop);
    uv_stop(&loop->uv);
}

/* Of whoever wants it to read its file again, or of a terminal that closes: neither is a reason to leave the branch. */
static void on_hangup(uv_signal_t *signal, int number)
{
    (void)signal;
    (void)number;
    event(CONFIG_LATER, "gm-agent.conf", "all settings");
}

static err_t fail(char *why, size_t why_size, const char *what, int number)
{
    snprintf(why, why_size, "%s: %s", what, uv_strerror(number));
    return number == UV_EACCES || number == UV_EPERM ? E_PERMISSION : E_IO;
}

err_t gm_loop_open(struct gm_loop **out, const struct gm_config *config, const char *config_path,
                   struct event_ring *log, uint64_t previous_run_id, char *why, size_t why_size)
{
    struct gm_loop *loop = calloc(1, sizeof(*loop));
    *out = NULL;
    why[0] = '\0';
    sandbox_prepare();
    if (loop == NULL || uv_loop_init(&loop->uv) != 0) {
        snprintf(why, why_size, "cannot create the event loop: out of memory");
        free(loop);
        return E_NO_MEMORY;
    }
    loop->config = config;
    loop->config_path = config_path;
    loop->log = log;
    uv_timer_init(&loop->uv, &loop->timer);
    uv_signal_init(&loop->uv, &loop->sigterm);
    uv_signal_init(&loop->uv, &loop->sigint);
    uv_signal_init(&loop->uv, &loop->sigusr2);
    uv_signal_init(&loop->uv, &loop->sighup);
    uv_timer_init(&loop->uv, &loop->watchdog);
    loop->timer.data = loop->sigterm.data = loop->sigint.data = loop->sigusr2.data = loop;
    agent_init(&loop->agent, config, &rng_system,
               config->datapath.backend == GM_BACKEND_XFRM ? datapath_xfrm_check : datapath_user_check);
    loop_state_load(loop);
    loop_handover_restore(loop, previous_run_id);
    err_t err = loop_datapath_open(loop, why, why_size);
    if (err == E_OK) {
        loop->agent.env.backend = reconciler_choice(loop->datapath.reconciler);
        loop_state_inherit_acl(loop);
        err = loop_address_open(loop, why, why_size);
    }
    if (err == E_OK)
        err = loop_status_open(loop, why, why_size);
    if (err == E_OK)
        err = loop_probe_open(loop, why, why_size);
    if (err == E_OK) {
        loop_look_open(loop);
        loop_health_open(loop);
    }
    if (err == E_OK && (uv_signal_start(&loop->sigterm, on_signal, SIGTERM) != 0 ||
                        uv_signal_start(&loop->sigint, on_signal, SIGINT) != 0 ||
                        uv_signal_start(&loop->sigusr2, on_signal, SIGUSR2) != 0 ||
                        uv_signal_start(&loop->sighup, on_hangup, SIGHUP) != 0))
        err = fail(why, why_size, "signals", UV_EINVAL);
    if (err != E_OK) {
        gm_loop_free(loop);
        return err;
    }
    *out = loop;
    return E_OK;
}

static void on_watchdog(uv_timer_t *timer)
{
    (void)timer;
    service_notify_alive();
}

/* Half of what systemd waits: a loop that stands still for the whole of it is restarted. */
static void start_watchdog(struct gm_loop *loop)
{
    const uint64_t limit_us = service_watchdog_us();
    if (limit_us > 0)
        uv_timer_start(&loop->watchdog, on_watchdog, 0, limit_us / 2000 + 1);
}

struct gm_loop_end gm_loop_run(struct gm_loop *loop, const char *weakness)
{
    loop->health.weakness = weakness;
    loop->ran = true;
    loop_waits_tell(loop);
    if (loop->away)
        loop_step(loop, &(struct agent_event){.kind = AGENT_EVENT_ADDRESS_LOST});
    loop_step(loop, &(struct agent_event){.kind = AGENT_EVENT_START});
    loop_names_follow(loop);          /* The exemption for DNS is installed by now. */
    uv_run(&loop->uv, UV_RUN_NOWAIT); /* report ready only once the loop has run inside the sandbox */
    if (!loop->stopping) {
        service_notify_ready();
        start_watchdog(loop);
        uv_run(&loop->uv, UV_RUN_DEFAULT);
    }
    return (struct gm_loop_end){loop->stop_signal, loop->hands_over};
}

/* Jobs in the pool come back before the loop can be closed, so all that they touch lives until then. */
void gm_loop_free(struct gm_loop *loop)
{
    if (loop == NULL)
        return;
    loop->stopping = true;
    loop_group_close(loop);
    loop_names_close(loop);
    loop_udp_close(loop->udp);
    loop_datapath_unwatch(loop);
    uv_walk(&loop->uv, close_handle, NULL);
    uv_run(&loop->uv, UV_RUN_DEFAULT);
    uv_loop_close(&loop->uv);
    loop_probe_close(loop);
    loop_datapath_close(loop);
    handover_file_close(&loop->handover);
    agent_close(&loop->agent);
    secret_wipe(&loop->effects, sizeof(loop->effects));
    free(loop);
}
