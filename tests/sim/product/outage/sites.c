/* sites.c - the members: gm-agents that hand their keys to their successor when they restart. */
#include <stdlib.h>
#include <string.h>

#include "gm-agent/member/handover.h"
#include "tests/sim/product/outage/trial.h"

static bool reaches(const struct host *host, const struct sim_server *server)
{
    const struct trial_site *site = host->context;
    return (site->trial->cut_off >> site->index & 1) == 0 && server->paused_until_ms <= host->sim->now_ms;
}

static void observe(struct host *host)
{
    bugs_after_step(host->context);
}

static void install(struct host *host)
{
    flows_installed(host->context);
}

void sites_add(struct trial *t)
{
    static const struct host_ops ops = {.reaches = reaches, .observe = observe, .install = install};
    struct trial_site *site = &t->sites[t->site_count];
    struct gm_config *c = &site->host.config;
    site->trial = t;
    site->index = t->site_count++;
    site->host = (struct host){.sim = t->sim, .ops = &ops, .context = site};
    if (chosen(t, WITH_DRIFT)) /* The members are slower than the servers, or faster, or some of each. */
        site->host.drift_ppm = DRIFT_PPM * (int)draw(t, 2) - DRIFT_PPM / 2 * (int)(t->sim->seed % 3);
    host_configure(&site->host, (struct endpoint){addr_v4(10, 1, 30, (uint8_t)(1 + site->index)), GDOI_PORT},
                   SIM_GROUP, chosen(t, WITH_BOTH) ? draw(t, 2) == 0 : chosen(t, WITH_GIKEV2));
    c->group = identity_from_number(sim_group_number);
    c->datapath.backend = t->xfrm ? GM_BACKEND_XFRM : GM_BACKEND_USER;
    if (secret_set(&c->psk, bytes_of_text(SITE_SECRET)) != E_OK)
        abort();
    c->server_count = t->sim->server_count;
    for (size_t i = 0, first = draw(t, c->server_count); i < c->server_count; i++)
        c->servers[i] = (struct endpoint){t->sim->servers[(first + i) % c->server_count].addr, GDOI_PORT};
    probes_attach(&site->host, PROBES_IPV4, site->index, 0);
    host_start(&site->host, (struct bytes){0});
}

struct trial_site *sites_draw(struct trial *t, unsigned set)
{
    for (unsigned skip = draw(t, (unsigned)__builtin_popcount(set)); skip > 0; skip--)
        set &= set - 1;
    return &t->sites[__builtin_ctz(set)];
}

/* The restart takes no time. With xfrm, the outbound SA keeps its AES-GCM counter. The user backend
 * loses it and must stay closed, so that member is out of service until it can send again. */
void sites_restart_agent(struct trial_site *site)
{
    static uint8_t buffer[HANDOVER_LEN_MAX];
    struct trial *t = site->trial;
    struct host *host = &site->host;
    struct writer w = writer_over(buffer, sizeof(buffer));
    bool orderly = draw(t, 2) == 0;
    if (site->has_counter && !t->xfrm) {
        if (__builtin_popcount(t->in_service) <= 2 || chosen(t, WITH_PATH))
            return;
        t->in_service &= ~(1U << site->index);
        tally("exception", "the user backend lost an AES-GCM counter");
    }
    sim_trace(t->sim, "member %u: its agent %s", site->index, orderly ? "restarts" : "crashes");
    if (orderly)
        host_step(host, (struct agent_event){.kind = AGENT_EVENT_STOP});
    if (t->sim->plant != PLANT_NO_HANDOVER)
        handover_encode(&w, &host->agent, host_mono_ms(host));
    EXPECT(t, "handover", writer_end(&w) == E_OK, "member %u cannot write it", site->index);
    host->handover = writer_bytes(&w);
    host->kernel_spi = t->xfrm ? host->keys.out : 0;
    site->deliveries = 0;
    host_stop(host);
    host_start(host, (struct bytes){0});
    tally("agent restarted after the loss of", choices_name(t, LOSS));
}

void sites_reboot(struct trial_site *site)
{
    sim_trace(site->host.sim, "member %u: reboots", site->index);
    site->trial->in_service &= ~(1U << site->index);
    site->host.reboots++;
    site->host.kernel_spi = 0;
    host_stop(&site->host);
    host_start(&site->host, (struct bytes){0});
}

void sites_hear(struct sim_server *server, const struct endpoint *to, struct bytes datagram)
{
    struct trial *t = server->sim->outage;
    for (unsigned i = 0; i < t->site_count; i++)
        host_offer(&t->sites[i].host, server, to, datagram);
}
