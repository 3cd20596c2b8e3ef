/* agent_rekey.c - rekeys: verify, install, acknowledge; deletes lead to a new registration. */
#include <string.h>

#include "base/event.h"
#include "gm-agent/member/agent_parts.h"

/* A TEK of its own for a part of the selectors: other key servers can say so, this member cannot do it. */
static bool covers_all(const struct group_policy *policy)
{
    for (size_t i = 0; i < policy->tek_count; i++)
        for (size_t k = 0; k < policy->selector_count; k++)
            if (!tek_covers(&policy->teks[i], k))
                return false;
    return true;
}

bool agent_policy_usable(const struct agent *agent, const struct group_policy *policy, const char **why)
{
    *why = NULL;
    if (!covers_all(policy)) {
        *why = "different keys for different selectors";
        return false;
    }
    for (size_t i = 0; i < policy->tek_count && !agent->config->legacy; i++) {
        /* With accept_dialect, an agent without a data path may fetch any key. */
        if (policy->teks[i].suite.auth == AUTH_HMAC_SHA1 &&
            !(agent->config->accept_dialect && agent->config->datapath.backend == GM_BACKEND_NONE)) {
            *why = "HMAC-SHA-1 needs legacy = true in gm-agent.conf";
            return false;
        }
    }
    const struct gm_datapath_config *config = &agent->config->datapath;
    if (config->backend == GM_BACKEND_XFRM && !config->automatic && policy->time.attribute != 0 &&
        policy->time.attribute == config->time_attribute) {
        *why = "xfrm has no time-based anti-replay; use backend \"auto\" or \"user\"";
        return false;
    }
    err_t err = agent->check(policy, why);
    if (err != E_OK && *why == NULL)
        *why = err_text(err);
    return err == E_OK;
}

void agent_note_refused(struct agent *agent, const struct group_policy *policy, struct agent_effects *out)
{
    for (size_t i = 0; i < policy->selector_count && !agent->ipv6_refused; i++) {
        agent->ipv6_refused = policy->selectors[i].src.addr.family == AF_INET6 ||
                              policy->selectors[i].dst.addr.family == AF_INET6;
        out->apply = out->apply || agent->ipv6_refused;
    }
}

static void note_transport(struct agent *agent, const struct group_policy *policy)
{
    bool multicast = addr_is_multicast(&policy->rekey_dst.addr);
    enum rekey_transport now = multicast ? REKEY_TRANSPORT_MULTICAST : REKEY_TRANSPORT_UNICAST;
    agent->rekey_group = multicast ? policy->rekey_dst : (struct endpoint){0};
    agent->rekey_source = policy->rekey_src.addr;
    if (now == agent->transport)
        return;
    agent->transport = now;
    if (multicast)
        event(GM_REKEY_TRANS_2_MULTI, agent->config->group_name);
    else
        event(GM_REKEY_TRANS_2_UNI, agent->config->group_name);
}

void agent_take_policy(struct agent *agent, const struct group_policy *policy, bool pushed, uint64_t now_ms)
{
    /* A rekey in standard form omits deny entries and the mode. Keep both; if they are outdated, the answer to
     * the report asks for a new registration. */
    bool partial = pushed && policy->standard_form && agent->server_checks_terms;
    if (pushed && policy->selector_count != 0 && (partial || policy->mode != agent->group_mode)) {
        agent->ask.number = 0; /* An answer to an earlier report must not cancel this one. */
        agent_ask_at(agent, now_ms + agent_random(agent, AGENT_ASK_REST_MS));
    }
    if (policy->selector_count != 0 && !partial) {
        enum group_mode before = agent_mode(agent);
        agent->group_mode = policy->mode;
        if (agent_mode(agent) != before)
            event(GM_MODE_CHANGED, agent->config->group_name, agent_mode_name(agent));
        memcpy(agent->selectors, policy->selectors, sizeof(agent->selectors));
        agent->selector_count = policy->selector_count;
        memcpy(agent->learned.acl, policy->selectors, sizeof(agent->learned.acl));
        agent->learned.acl_count = policy->selector_count;
        agent->ipv6_refused = false;
    }
    if (policy->has_kek || (agent_protocol(agent)->sa_is_registration && !pushed))
        note_transport(agent, policy);
}

bool agent_lacks_sid(const struct agent *agent)
{
    if (agent->sid_count != 0)
        return false;
    for (size_t i = 0; i < agent->teks.count; i++)
        if (!agent->teks.entries[i].receive_only && tek_is_counter_mode(&agent->teks.entries[i].tek))
            return true;
    return false;
}

void agent_ack_flush(struct agent *agent, uint64_t now_ms, struct agent_effects *out)
{
    if (agent->ack_len == 0 || !agent->ack_applied || now_ms < agent->ack_at_ms)
        return;
    char from[ADDR_TEXT_MAX], to[ADDR_TEXT_MAX];
    agent_send(out, &agent->ack_to, (struct bytes){agent->ack, agent->ack_len});
    trail(REKEY, EVENT, "ACK_SENT", &agent->ack_to.addr, agent->config->group_name,
          "From %s to %s with seq no %u for the group %s", addr_format(&agent->config->local.addr, from),
          addr_format(&agent->ack_to.addr, to), agent->listen.member.last_seq, agent->config->group_name);
    agent->stats.acks++;
    agent->ack_len = 0;
}

/* The answer to a push that was taken, behind the installation and after the jitter that keeps a whole group
 * from answering a multicast at once (RFC 8263 7). */
static void queue_ack(struct agent *agent, const struct agent_event *push, bool applied, uint64_t now_ms)
{
    const struct rekey_listen *listen = &agent->listen;
    uint32_t jitter_ms = agent->config->ack_jitter_ms;
    if (push->group.family != 0 && jitter_ms == 0)
        jitter_ms = AGENT_GROUP_JITTER_MS;
    if (listen->last_ack_len == 0)
        return;
    memcpy(agent->ack, listen->last_ack, listen->last_ack_len);
    agent->ack_len = listen->last_ack_len;
    agent->ack_to = push->from;
    agent->ack_applied = applied;
    agent->ack_at_ms = now_ms;
    if (jitter_ms != 0)
        agent->ack_at_ms += agent_random(agent, jitter_ms + 1u);
}

/* "All" means that none of them is good any more; a key by name has a successor, which others begin to send
 * on as they hear of this. */
static void delete_keys(struct agent *agent, const struct push_received *message, uint64_t now_ms)
{
    for (size_t i = 0; i < message->delete_count; i++) {
        const struct push_delete *del = &message->deletes[i];
        if (del->protocol == SAT_ESP && del->all)
            tek_table_clear(&agent->teks);
        else if (del->protocol == SAT_ESP)
            tek_table_retire(&agent->teks, del->tek_spi, agent_deleted_keep_ms(agent), now_ms);
    }
}

/* Keys are drawn anew for each rekey, so who has them has that rekey. */
static bool has_all(const struct agent *agent, const struct push_received *message)
{
    const struct group_policy *policy = &message->policy;
    const struct kek *kek = &agent->listen.member.kek;
    bool all = !push_deletes_kek(message, kek->spi) || (message->has_policy && policy->has_kek);
    if (message->has_policy && policy->has_kek)
        all = all && memcmp(kek->spi, policy->kek.spi, KEK_SPI_LEN) == 0;
    for (size_t i = 0; message->has_policy && i < policy->tek_count; i++)
        all = all && tek_table_has(&agent->teks, &policy->teks[i]);
    for (size_t i = 0; i < agent->teks.count; i++)
        all = all && (agent->teks.entries[i].receive_only ||
                      !push_deletes_tek(message, agent->teks.entries[i].tek.spi));
    return all;
}

static void announce(struct agent *agent, const struct agent_event *push, const struct push_received *message,
                     uint64_t now_ms)
{
    char source[ADDR_TEXT_MAX], sent_to[ADDR_TEXT_MAX];
    const struct addr *to = push->group.family != 0 ? &push->group : &agent->config->local.addr;
    event(GM_RECV_REKEY, agent->config->group_name, addr_format(&push->from.addr, source),
          addr_format(to, sent_to), message->seq);
    trail(REKEY, EVENT, "REKEY_RCVD", &push->from.addr, agent->config->group_name,
          "From %s to %s with seq no %u for the group %s", source, sent_to, message->seq,
          agent->config->group_name);
    if (message->has_policy && message->policy.has_kek)
        event(SA_KEK_UPDATED);
    if (message->has_policy && message->policy.tek_count != 0)
        event(SA_TEK_UPDATED);
    agent->stats.rekeys++;
    agent->stats.rekeys_since++;
    agent->stats.last_rekey_from = push->from;
    agent->stats.last_rekey_seq = message->seq;
    agent->stats.last_rekey_ms = now_ms;
    agent->stats.repeated_since = 0;
    agent->stats.unheard_ms = 0;
}

/* Whoever has seen the KEK's SPI can make us write lines: a few a second are enough. */
static bool may_log(struct agent *agent, uint64_t now_ms)
{
    if (now_ms - agent->log_second_ms >= 1000) {
        agent->log_second_ms = now_ms;
        agent->log_lines = 0;
    }
    return agent->log_lines++ < AGENT_LOG_LINES_MAX;
}

static void refuse(struct agent *agent, const struct endpoint *from, const char *why, uint64_t now_ms)
{
    char source[ADDR_TEXT_MAX], self[ADDR_TEXT_MAX];
    agent->stats.refused++;
    if (!may_log(agent, now_ms))
        return;
    trail(REKEY, ERROR, "REKEY_REFUSED", &from->addr, agent->config->group_name, "%s", why);
    event(GDOI_REKEY_FAILURE, addr_format(&agent->config->local.addr, self), agent->config->group_name,
          addr_format(&from->addr, source), why);
}

/* The key server gives half of the living key's time to all to come, at most. */
uint64_t agent_spread_ms(const struct agent *agent, bool by_group, uint64_t now_ms)
{
    const struct tek_entry *sent = tek_table_out(&agent->teks);
    if (sent == NULL)
        return AGENT_DELETE_JITTER_MS;
    uint64_t spread_ms = by_group ? AGENT_GROUP_SPREAD_MS : AGENT_DELETE_JITTER_MS;
    if (agent->reset_spread_ms != 0 && agent->reset_spread_ms < spread_ms)
        spread_ms = agent->reset_spread_ms;
    uint64_t most_ms = sent->expires_ms > now_ms ? (sent->expires_ms - now_ms) / 4 : 0;
    return spread_ms < most_ms ? spread_ms : most_ms;
}

/* Keys that are gone, or that we may only receive on for want of a sender id (never pushed, RFC
 * 6407 5.6.4.4), mean a new registration. Keys that are current make one that was due needless, but not one
 * that is owed. */
static void after_rekey(struct agent *agent, bool lost_kek, bool by_group, uint64_t now_ms)
{
    bool mute = tek_table_out(&agent->teks) == NULL, owed = agent_owes(agent);
    uint64_t spread_ms = agent_spread_ms(agent, by_group, now_ms);
    if ((mute || lost_kek) && owed)
        agent_owe_soon(agent, spread_ms, now_ms);
    if (lost_kek)
        agent_owe(agent, 0, spread_ms, now_ms, "the key server deleted the KEK");
    else if (mute && !agent_owes(agent))
        agent_owe(agent, 0, spread_ms, now_ms, "no outbound key is left");
    else if (agent_lacks_sid(agent) && !agent_owes(agent))
        agent_owe(agent, 0, spread_ms, now_ms, "a key requires a sender ID");
    if (!agent_owes(agent)) {
        agent->next_round_ms = TIME_NEVER;
        agent->failed_rounds = 0;
    }
}

/* It comes again and again, since nobody acknowledges it. */
static void tell(struct agent *agent, const char *why, uint64_t now_ms, struct agent_effects *out)
{
    if (agent->told_ms != 0 && now_ms - agent->told_ms < AGENT_REFUSAL_GAP_MS)
        return;
    agent->told_ms = now_ms;
    agent_note_failure(agent, "unsupported policy in a rekey: %s", why);
    agent_tell_refusal(agent, NOTICE_REKEY_REFUSED, why, now_ms, out);
}

static void take_keys(struct agent *agent, const struct push_received *message, uint64_t now_ms)
{
    delete_keys(agent, message, now_ms); /* D stands before SA (RFC 6407 5.9) */
    if (message->has_policy) {
        agent_take_policy(agent, &message->policy, true, now_ms);
        if (message->policy.tek_count != 0)
            agent_take_time(agent, &message->policy, true, now_ms);
        tek_table_rekey(&agent->teks, &message->policy, now_ms);
    }
    agent->freshness.seq = message->seq;
    agent->freshness.requested_by = 0; /* That server may lack this rekey. */
    agent_keys_pushed(agent, message, now_ms);
    tek_table_advance(&agent->teks, now_ms);
}

/* No rekey carries sender IDs (RFC 6407 5.6.4.4, RFC 9838 5), so the length from the registration applies. */
static void keep_sid_bits(const struct agent *agent, struct group_policy *policy)
{
    if (policy->sid_bits == 0)
        policy->sid_bits = agent->sid_bits;
}

const char *agent_on_in_band(struct agent *agent, struct push_received *message, const char *why,
                             uint64_t now_ms, struct agent_effects *out)
{
    const struct agent_event push = {.from = agent->session.server};
    keep_sid_bits(agent, &message->policy);
    if (why == NULL && message->has_policy && !agent_policy_usable(agent, &message->policy, &why))
        agent_note_refused(agent, &message->policy, out);
    if (why != NULL) {
        refuse(agent, &push.from, why, now_ms);
        agent_note_failure(agent, "unsupported policy in a rekey: %s", why);
        return why;
    }
    /* A Rekey SA is taken only from a registration. */
    bool kek_deleted = push_deletes_kek(message, agent->listen.member.kek.spi);
    bool needs_kek = message->policy.has_kek || kek_deleted;
    message->policy.has_kek = false;
    message->seq = agent->in_band_seq = message->seq != 0 ? message->seq : agent->in_band_seq + 1;
    take_keys(agent, message, now_ms);
    if (kek_deleted)
        rekey_listen_delete(&agent->listen);
    announce(agent, &push, message, now_ms);
    agent->stats.acks++;
    agent_plan_reregistration(agent, now_ms);
    after_rekey(agent, needs_kek, false, now_ms);
    out->apply = true;
    return NULL;
}

static void install(struct agent *agent, const struct agent_event *push, struct bytes datagram,
                    const struct push_received *message, uint64_t now_ms, struct agent_effects *out)
{
    const char *why = NULL;
    if (message->has_policy && !agent_policy_usable(agent, &message->policy, &why)) {
        refuse(agent, &push->from, why, now_ms);
        agent_note_refused(agent, &message->policy, out);
        tell(agent, why, now_ms, out);
        return;
    }
    uint32_t before = agent->listen.member.last_seq;
    bool missed = push_member_missed(&agent->listen.member, message->seq);
    bool kek_deleted = push_deletes_kek(message, agent->listen.member.kek.spi) &&
                       !(message->has_policy && message->policy.has_kek);
    err_t err = rekey_listen_accept(&agent->listen, datagram, message, &agent->config->local.addr, now_ms);
    if (err != E_OK) {
        refuse(agent, &push->from, err_text(err), now_ms);
        return;
    }
    take_keys(agent, message, now_ms);
    if (kek_deleted)
        rekey_listen_delete(&agent->listen);
    announce(agent, push, message, now_ms);
    queue_ack(agent, push, false, now_ms);
    agent_plan_reregistration(agent, now_ms);
    if (missed)
        agent_owe(agent, 0, AGENT_DELETE_JITTER_MS, now_ms, "rekey %u arrived after %u: a rekey was missed",
                  message->seq, before);
    after_rekey(agent, kek_deleted, push->group.family != 0, now_ms);
    out->apply = true;
}

static void repeated(struct agent *agent, const struct agent_event *push, uint64_t now_ms,
                     struct agent_effects *out)
{
    agent->stats.repeated++;
    if ((now_ms - agent->stats.last_rekey_ms) / AGENT_ACK_TRANSIT_MS > agent->stats.repeated_since)
        agent->stats.repeated_since++;
    agent->stats.unheard_ms = 0; /* it was late, and came */
    if (agent->ack_len == 0)     /* else one is on its way already */
        queue_ack(agent, push, !agent->apply_failed, now_ms);
    agent_ack_flush(agent, now_ms, out);
}

void agent_on_push(struct agent *agent, const struct agent_event *push, struct bytes datagram,
                   uint64_t now_ms, struct agent_effects *out)
{
    trail_step();
    struct push_received message = {0};
    err_t why = E_OK;
    switch (agent_protocol(agent)->open_rekey(agent, datagram, now_ms, &message, &why)) {
    case REKEY_NEW:
        if (agent_is_rehearsal_rekey(agent, &push->from.addr, message.seq)) {
            refuse(agent, &push->from, "it is from a restored cluster that is not in the server list",
                   now_ms);
            agent_hint(agent, 0, now_ms, "received a rekey from a restored cluster");
            break;
        }
        keep_sid_bits(agent, &message.policy);
        agent_supply_delays(agent, &message, now_ms);
        agent_ack_flush(agent, now_ms + AGENT_JITTER_MS_MAX, out); /* the one before must not get lost */
        install(agent, push, datagram, &message, now_ms, out);
        break;
    case REKEY_SAME:
        if (!has_all(agent, &message)) {
            refuse(agent, &push->from, "same sequence number as the last rekey, but different keys", now_ms);
            agent_owe(agent, 0, AGENT_DELETE_JITTER_MS, now_ms, "rekey %u was repeated with different keys",
                      message.seq);
            break;
        }
        rekey_listen_acknowledge(&agent->listen, datagram, &message, &agent->config->local.addr);
        repeated(agent, push, now_ms, out);
        break;
    case REKEY_REPEATED:
        trail(REKEY, DETAIL, "REKEY_AGAIN", &push->from.addr, agent->config->group_name, "seq no %u",
              agent->listen.member.last_seq);
        repeated(agent, push, now_ms, out);
        break;
    case REKEY_UNKNOWN:
        agent->stats.unknown_kek++;
        trail(REKEY, DETAIL, "REKEY_UNKNOWN", &push->from.addr, agent->config->group_name,
              "encrypted with an unknown KEK");
        if (agent_server_index(agent, &push->from.addr) < agent->config->server_count)
            agent_hint(agent, 0, now_ms, "received a rekey with an unknown KEK");
        break;
    case REKEY_REPLAYED:
        agent->stats.replayed++;
        agent->stats.replayed_ms = now_ms;
        agent->stats.replayed_from = push->from.addr;
        if (may_log(agent, now_ms))
            trail(REKEY, ERROR, "REKEY_REPLAYED", &push->from.addr, agent->config->group_name,
                  "seq no %u, the last was %u", message.seq, agent->listen.member.last_seq);
        event(GDOI_REKEY_SEQ_FAILURE, message.seq, agent->config->group_name, agent->listen.member.last_seq);
        break;
    case REKEY_BAD:
        if (why == E_AGAIN)
            break; /* More fragments follow. */
        refuse(agent, &push->from, message.refusal[0] != '\0' ? message.refusal : err_text(why), now_ms);
        if (message.refusal[0] != '\0') /* Only a rekey with a valid signature gets this far. */
            tell(agent, message.refusal, now_ms, out);
        break;
    }
    push_received_close(&message);
}
