/* status_json.c - JSON output for the group, rekey, IPsec SA and anti-replay commands. */
#include <jansson.h>
#include <stdio.h>
#include <string.h>

#include "base/text/hex.h"
#include "base/version.h"
#include "gm-agent/show/renderers.h"
#include "gm-agent/show/status.h"
#include "gm-agent/show/status_acl.h"

static json_t *text_of_addr(const struct addr *addr)
{
    char text[ADDR_TEXT_MAX];
    return json_string(addr_format(addr, text));
}

static json_t *selectors(const struct agent *agent)
{
    json_t *list = json_array();
    for (size_t i = 0; i < agent->keys.selector_count; i++) {
        const struct selector *s = &agent->keys.selectors[i];
        if (s->deny)
            continue; /* Only "show crypto gdoi gm acl json" lists deny entries. */
        char src[PREFIX_TEXT_MAX], dst[PREFIX_TEXT_MAX];
        json_array_append_new(list, json_pack("{s:s, s:s, s:i, s:i, s:i}", "src", prefix_format(&s->src, src),
                                              "dst", prefix_format(&s->dst, dst), "protocol", s->protocol,
                                              "src_port", s->src_port, "dst_port", s->dst_port));
    }
    return list;
}

static json_t *teks(const struct status_view *view)
{
    const struct agent *agent = view->agent;
    json_t *list = json_array();
    for (size_t i = 0; i < agent->keys.teks.count; i++) {
        const struct tek_entry *entry = &agent->keys.teks.entries[i];
        char spi[16], transform[64];
        snprintf(spi, sizeof(spi), "0x%08X", entry->tek.spi);
        bool sends = agent->keys.teks.has_out && agent->keys.teks.out_spi == entry->tek.spi;
        json_array_append_new(
            list, json_pack("{s:s, s:s, s:I, s:b, s:I, s:{s:s, s:I}}", "spi", spi, "transform",
                            status_transform(&entry->tek.suite, transform), "remaining_s",
                            (json_int_t)status_left_s(entry->expires_ms, view->now_ms), "sends", sends,
                            "sends_in_s", (json_int_t)status_left_s(entry->send_from_ms, view->now_ms),
                            "replay", "format", replay_format_name(entry->tek.replay.format), "window_ms",
                            (json_int_t)entry->tek.replay.window_ms));
    }
    return list;
}

static json_t *kek(const struct status_view *view)
{
    const struct rekey_listen *listen = &view->agent->keys.listen;
    char spi[2 * KEK_SPI_LEN + 1];
    if (!listen->active)
        return json_null();
    const struct endpoint *group = &view->agent->keys.rekey_group;
    char at[ADDR_TEXT_MAX];
    return json_pack("{s:s, s:I, s:I, s:b, s:s?, s:b}", "spi",
                     hex_text(spi, listen->member.kek.spi, KEK_SPI_LEN), "remaining_s",
                     (json_int_t)status_left_s(listen->expires_ms, view->now_ms), "seq",
                     (json_int_t)listen->member.last_seq, "multicast",
                     view->agent->keys.transport == REKEY_TRANSPORT_MULTICAST, "multicast_group",
                     group->addr.family != 0 ? endpoint_format(group, at) : NULL, "ack_requested",
                     listen->member.kek.ack != KEK_ACK_NONE);
}

static json_t *rekeys(const struct agent *agent)
{
    const struct agent_stats *s = &agent->stats;
    return json_pack("{s:I, s:I, s:I, s:I, s:I, s:I, s:I, s:I}", "received", (json_int_t)s->rekeys,
                     "since_registration", (json_int_t)s->rekeys_since, "acks_sent", (json_int_t)s->acks,
                     "repeated", (json_int_t)s->repeated, "replayed", (json_int_t)s->replayed, "refused",
                     (json_int_t)s->refused, "unknown_kek", (json_int_t)s->unknown_kek, "last_seq",
                     (json_int_t)s->last_rekey_seq);
}

static json_t *counters(const struct status_view *view)
{
    json_t *all = json_object();
    for (int i = 0; i < DP_COUNTER_COUNT; i++) {
        const struct datapath_counter *c = &view->counters[i];
        json_t *one = json_pack("{s:I}", "count", (json_int_t)c->count);
        if (one != NULL && c->count != 0)
            json_object_update_new(
                one, json_pack("{s:o, s:o, s:o, s:o, s:I, s:I}", "first_src", text_of_addr(&c->first_src),
                               "first_dst", text_of_addr(&c->first_dst), "last_src",
                               text_of_addr(&c->last_src), "last_dst", text_of_addr(&c->last_dst), "first_ms",
                               (json_int_t)c->first_ms, "last_ms", (json_int_t)c->last_ms));
        json_object_set_new(all, datapath_counter_name((enum datapath_counter_id)i), one);
    }
    return all;
}

static json_t *text_or_null(const char *text)
{
    return text[0] != '\0' ? json_string(text) : json_null();
}

static json_t *datapath(const struct agent *agent)
{
    const char *why;
    const char *state = report_datapath_name(agent_datapath_report(agent, &why));
    return json_pack("{s:s, s:o, s:s, s:b, s:s*}", "state", state, "why", text_or_null(why), "mode",
                     gm_keys_mode_name(&agent->keys), "legacy", gm_keys_use_sha1(&agent->keys),
                     "backend_reason", gm_env_backend(&agent->env).reason);
}

static json_t *member(const struct status_view *view)
{
    const struct agent *agent = view->agent;
    char identity[ID_TEXT_MAX];
    json_t *servers = json_array();
    for (size_t i = 0; i < agent->addresses.server_count; i++)
        json_array_append_new(servers, text_of_addr(&agent->addresses.servers[i].addr));
    json_t *router = json_array();
    for (size_t i = 0; i < view->router_count; i++)
        json_array_append_new(router, json_string(view->router[i]));
    return json_pack(
        "{s:s, s:s, s:o, s:o, s:o, s:s, s:s, s:s, s:o, s:o, s:b, s:b, s:o, s:I, s:I, s:I, s:I, s:o, s:o, "
        "s:o}",
        "version", QUORATE_VERSION, "protocol", agent->config->gikev2 ? "gikev2" : "gdoi", "datapath",
        datapath(agent), "last_failure", text_or_null(agent->stats.failure), "behind",
        text_or_null(agent->schedule.required_ms != 0 ? agent->schedule.why : ""), "group",
        agent->config->group_name, "identity", identity_format(&agent->config->group, identity), "backend",
        view->backend, "servers", servers, "address", text_of_addr(&agent->addresses.local.addr),
        "registered", agent->keys.registered, "registering", agent->phase == GM_REGISTERING,
        "registered_with",
        agent->keys.registered ? text_of_addr(&agent->keys.registered_with.addr) : json_null(),
        "registrations", (json_int_t)agent->stats.registrations, "attempts",
        (json_int_t)agent->stats.attempts, "failures", (json_int_t)agent->stats.failures, "reregisters_in_s",
        (json_int_t)(agent_reregisters_in_ms(agent, view->now_ms) / 1000), "waits_for",
        text_or_null(view->waits != NULL ? view->waits : ""), "router", router, "clock_ahead_s",
        agent->reports.clock_known ? json_integer((json_int_t)agent->reports.ahead_s) : json_null());
}

static json_t *peer(const struct time_peer *p)
{
    return json_pack("{s:I, s:o, s:I, s:I, s:I, s:I, s:I}", "sid", (json_int_t)p->sid, "last_src",
                     text_of_addr(&p->src), "packets", (json_int_t)p->packets, "rejected",
                     (json_int_t)p->rejected, "skew_us", (json_int_t)p->last_us, "skew_min_us",
                     (json_int_t)(p->packets != 0 ? p->min_us : 0), "skew_max_us",
                     (json_int_t)(p->packets != 0 ? p->max_us : 0));
}

static json_t *reject(const struct time_reject *r)
{
    return json_pack("{s:I, s:o, s:o, s:I, s:I, s:I, s:I}", "at_ms", (json_int_t)r->wall_ms, "src",
                     text_of_addr(&r->src), "dst", text_of_addr(&r->dst), "sid", (json_int_t)r->sid,
                     "my_pseudotime_us", (json_int_t)r->mine_us, "peer_pseudotime_us", (json_int_t)r->peer_us,
                     "window_ms", (json_int_t)r->window_ms);
}

json_t *status_replay_json(const struct status_view *view)
{
    json_t *peers = json_array(), *history = json_array();
    const struct time_check *time = view->has_replay ? view->replay.time : NULL;
    for (size_t i = 0; time != NULL && i < time->peer_count; i++)
        json_array_append_new(peers, peer(&time->peers[i]));
    for (size_t i = 0; time != NULL && time_check_history(time, i) != NULL; i++)
        json_array_append_new(history, reject(time_check_history(time, i)));
    return json_pack("{s:I, s:I, s:I, s:I, s:I, s:I, s:I, s:I, s:I, s:I, s:o, s:o}", "window_ms",
                     (json_int_t)view->agent->time.window_ms, "sequence_lead_us",
                     (json_int_t)view->replay.lead_us, "key_lead_us",
                     (json_int_t)gm_time_lead_us(&view->agent->time), "pseudotime_us",
                     (json_int_t)group_clock_us(&view->agent->time.clock, view->now_ms), "accepted",
                     (json_int_t)(time != NULL ? time->accepted : 0), "rejected",
                     (json_int_t)(time != NULL ? time->rejected : 0), "max_delta_us",
                     (json_int_t)(time != NULL ? time->max_delta_us : 0), "counter_window",
                     (json_int_t)view->replay.window, "senders", (json_int_t)view->replay.senders, "evicted",
                     (json_int_t)view->replay.evicted, "peers", peers, "history", history);
}

json_t *status_gdoi_json(const struct status_view *view)
{
    return json_pack("{s:o, s:o, s:o, s:o, s:o}", "member", member(view), "rekeys", rekeys(view->agent),
                     "kek", kek(view), "teks", teks(view), "selectors", selectors(view->agent));
}

json_t *status_group_json(const struct status_view *view)
{
    if (status_is_own_group(view))
        return status_gdoi_json(view);
    return json_pack("{s:s+}", "error", "no such group; this member belongs to ",
                     view->agent->config->group_name);
}

json_t *status_rekey_json(const struct status_view *view)
{
    return json_pack("{s:o}", "rekeys", rekeys(view->agent));
}

json_t *status_ipsec_json(const struct status_view *view)
{
    return json_pack("{s:o, s:o, s:o}", "teks", teks(view), "selectors", selectors(view->agent), "counters",
                     counters(view));
}

json_t *status_cleared_json(const struct status_view *view)
{
    (void)view;
    return json_pack("{s:b}", "cleared", 1);
}
