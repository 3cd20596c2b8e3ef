/* probe.c - registers once with an external key server to inspect its policy. No key is stored. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/ignore.h"
#include "proto/ike/packet_trail.h"
#include "server/upstream/upstream_internal.h"

enum {
    PROBE_RETRANSMIT_MS = 500,
    PROBE_ANSWER_S = 3, /* per reply */
    PROBE_MS = 4500,    /* in total; an operator is waiting */
};

struct probe {
    struct registration reg;
    struct registration_effects effects;
    struct ike_policy ike; /* outlives the exchange, whatever is configured meanwhile */
    uint64_t id;
    uint64_t limit_ms;
    struct addr self;
    struct probe_result *result; /* NULL unless an operator asked for the probe itself */
    core_probe_fn done;
    void *context;
};

void probe_tap(void *result, struct bytes message)
{
    probe_result_add_message(result, message);
}

/* The callback may start another probe. */
static void end(struct core *core)
{
    struct probe *probe = core->upstream->probe;
    core->upstream->probe = NULL;
    if (probe->result != NULL) {
        probe_result_add_registration(probe->result, &probe->reg);
        if (probe->result->is_registered && probe->result->request.wait != PROBE_WAIT_NONE)
            probe_watch_begin(core, probe->result, &probe->reg, &probe->self);
    }
    probe->done(probe->context, &probe->reg);
    registration_close(&probe->reg);
    secret_wipe(probe, sizeof(*probe));
    free(probe);
}

void upstream_delete_sa(struct core *core, const struct registration *reg)
{
    uint32_t message_id;
    struct writer w = writer_over(core->gdoi->reply, sizeof(core->gdoi->reply));
    const struct ike_path path = {.peer = reg->server};
    if (reg->sa.established && gdoi_message_id(core, &message_id) == E_OK &&
        informational_delete_sa(&reg->sa, message_id, &w) == E_OK)
        gdoi_send(core, &path, writer_bytes(&w));
}

static void on_computed(struct core *core, uint64_t id, struct mm_job *work);

static void step(struct core *core)
{
    struct probe *probe = core->upstream->probe;
    struct registration_effects *effects = &probe->effects;
    const struct ike_path path = {.peer = probe->reg.server};
    core_wake(core);
    if (effects->send)
        gdoi_send(core, &path, effects->datagram);
    if (effects->compute)
        IGNORE(gdoi_compute(core, probe->id, &effects->job, on_computed)); /* A timer handles failure. */
    if (!effects->done && !effects->failed)
        return;
    if (effects->done)
        upstream_delete_sa(core, &probe->reg);
    if (effects->dead)
        snprintf(probe->reg.why, sizeof(probe->reg.why), "no answer");
    end(core);
}

/* Returns the address by which the other server knows this one. */
static struct addr own_address(const struct core *core)
{
    static const uint8_t any[16];
    const struct addr *listen = &core->config->listen.addr;
    const struct node_record *row = ks_state_node(core_state(core), core_node_id(core));
    if (memcmp(listen->bytes, any, addr_len(listen)) != 0)
        return *listen;
    if (core->config->member_address.family != 0)
        return core->config->member_address;
    return row != NULL ? row->address : core->config->advertise;
}

err_t upstream_terms(struct core *core, const struct endpoint *server, const struct identity *group,
                     const struct ike_policy *ike, struct secret *psk, struct addr *self,
                     struct member_terms *out)
{
    struct x509_trust *trust = trust_find(core);
    err_t err = core_psk(core, &server->addr, psk);
    if (err != E_OK && (err != E_NOT_FOUND || trust == NULL))
        return err == E_NOT_FOUND ? E_NOT_AUTHORIZED : err;
    *self = own_address(core);
    *out = (struct member_terms){.ike = ike,
                                 .psk = secret_view(psk),
                                 .own = trust != NULL ? core->config->own : NULL,
                                 .trust = trust,
                                 .self = identity_from_addr(self),
                                 .server = identity_from_addr(&server->addr),
                                 .group = *group,
                                 .sender_ids = 1,
                                 .any_dialect = true, /* Report weak algorithms instead of rejecting them. */
                                 .retransmit_ms = PROBE_RETRANSMIT_MS,
                                 .request_timeout_s = PROBE_ANSWER_S};
    return E_OK;
}

/* On success, a result becomes the latest one. */
static err_t begin(struct core *core, const struct endpoint *server, const struct identity *group,
                   size_t parts, struct probe_result *result, core_probe_fn done, void *context)
{
    struct secret psk = {0};
    struct member_terms terms;
    core->now_ms = clock_mono_ms(core->clock);
    if (core->upstream->probe != NULL)
        return E_AGAIN;
    struct probe *probe = calloc(1, sizeof(*probe));
    if (probe == NULL)
        return E_NO_MEMORY;
    probe->ike = core->gdoi->proposals;
    err_t err = upstream_terms(core, server, group, &probe->ike, &psk, &probe->self, &terms);
    if (err != E_OK) {
        free(probe);
        return err;
    }
    const struct ks_group *local = ks_state_group_by_identity(core_state(core), group);
    terms.router_certificates = local != NULL && local->record.config.router_certificates;
    terms.unsupported = result != NULL ? &result->unsupported : NULL;
    core->upstream->probe = probe;
    core->upstream->probed = server->addr;
    probe->id = ++core->gdoi->last_id;
    probe->limit_ms = PROBE_MS / parts;
    probe->result = result;
    if (result != NULL) {
        probe_watch_end(core, PROBE_DONE, NULL);
        probe_result_free(core->upstream->result);
        core->upstream->result = result;
        result->id = probe->id;
    }
    probe->done = done;
    probe->context = context;
    registration_start(&probe->reg, &terms, core->rng, server, core->now_ms, &probe->effects);
    secret_close(&psk);
    probe->reg.terms.psk = (struct bytes){0}; /* main mode has a copy */
    step(core);
    return E_OK;
}

err_t probe_begin(struct core *core, const struct endpoint *server, const struct identity *group,
                  size_t parts, core_probe_fn done, void *context)
{
    return begin(core, server, group, parts, NULL, done, context);
}

err_t core_probe(struct core *core, const struct probe_request *request, core_probe_fn done, void *context)
{
    const struct probe_result *latest = core->upstream->result;
    if (latest != NULL && latest->state == PROBE_WAITING && latest->request.group_id != request->group_id)
        return E_EXISTS;
    struct probe_result *result = calloc(1, sizeof(*result));
    if (result == NULL)
        return E_NO_MEMORY;
    result->request = *request;
    err_t err = begin(core, &request->server, &request->identity, 1, result, done, context);
    if (err != E_OK)
        probe_result_free(result);
    return err;
}

const struct probe_result *core_probe_result(const struct core *core)
{
    return core->upstream->result;
}

bool probe_datagram(struct core *core, const struct ike_path *path, const struct isakmp_header *header,
                    struct bytes datagram)
{
    struct probe *probe = core->upstream->probe;
    if (probe == NULL || !registration_owns(&probe->reg, header) ||
        !addr_equal(&path->peer.addr, &probe->reg.server.addr))
        return false;
    packet_trail_set_tap(probe->result != NULL ? probe_tap : NULL, probe->result);
    registration_receive(&probe->reg, datagram, core->gdoi->plain, core_calendar_s(core), core->now_ms,
                         &probe->effects);
    packet_trail_set_tap(NULL, NULL);
    step(core);
    return true;
}

static void on_computed(struct core *core, uint64_t id, struct mm_job *work)
{
    struct probe *probe = core->upstream->probe;
    if (probe == NULL || probe->id != id)
        return; /* given up meanwhile */
    registration_job_done(&probe->reg, work, core->now_ms, &probe->effects);
    step(core);
}

void probe_tick(struct core *core, uint64_t *next_ms)
{
    struct probe *probe = core->upstream->probe;
    if (probe == NULL)
        return;
    if (core->now_ms >= probe->reg.started_ms + probe->limit_ms && probe->reg.deadline_ms > core->now_ms)
        probe->reg.deadline_ms = core->now_ms;
    if (registration_wake_ms(&probe->reg) <= core->now_ms) {
        registration_timer(&probe->reg, core->now_ms, &probe->effects);
        step(core);
    }
    if (core->upstream->probe != NULL && registration_wake_ms(&core->upstream->probe->reg) < *next_ms)
        *next_ms = registration_wake_ms(&core->upstream->probe->reg);
}

void probe_close(struct core *core)
{
    if (core->upstream->probe == NULL)
        return;
    snprintf(core->upstream->probe->reg.why, sizeof(core->upstream->probe->reg.why),
             "this key server is shutting down");
    core->upstream->probe->reg.state = REGISTRATION_FAILED;
    end(core);
}
