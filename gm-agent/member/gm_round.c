/* agent_register.c - rounds over the ordered list of key servers, with exponential back-off between them.
 * A server without quorum may offer keys that the others have deleted, so it is used only if no other answers. */
#include <stdio.h>
#include <string.h>

#include "base/event.h"
#include "gm-agent/member/agent_parts.h"
#include "proto/group/quarantine.h"

static const struct endpoint *server_of(const struct agent *agent)
{
    return &agent->config->servers[agent->server];
}

bool agent_is_registering(const struct agent *agent)
{
    return registration_active(&agent->reg) || agent->pending.ike.state != IKE2_IDLE;
}

bool agent_is_rejected(const struct agent *agent)
{
    return agent->owed.since_ms != 0 &&
           (agent->stuck == STUCK_SECRET || agent->stuck == STUCK_PHASE1 || agent->stuck == STUCK_REFUSED);
}

void agent_attempt_close(struct agent *agent)
{
    registration_close(&agent->reg);
    ike2_session_close(&agent->pending.ike);
}

static bool is_quiet(const struct agent *agent, size_t server, uint64_t now_ms)
{
    return agent->quiet_ms[server] != 0 && now_ms - agent->quiet_ms[server] < AGENT_QUIET_MS;
}

/* A hint can be forged, so it favours a server that has failed only once another attempt has failed too. */
static bool has_prompted(const struct agent *agent, size_t server, bool retrying, uint64_t now_ms)
{
    const struct agent_ask *ask = &agent->ask;
    return ask->prompted_ms != 0 && now_ms - ask->prompted_ms < AGENT_QUIET_MS &&
           addr_equal(&agent->config->servers[server].addr, &ask->prompted_by) &&
           (retrying || agent->failed_rounds != 0 || !is_quiet(agent, server, now_ms));
}

size_t agent_server_index(const struct agent *agent, const struct addr *addr)
{
    size_t i = 0;
    while (i < agent->config->server_count && !addr_equal(&agent->config->servers[i].addr, addr))
        i++;
    return i;
}

void agent_note_prompt(struct agent *agent, const struct addr *from, uint64_t now_ms)
{
    size_t i = agent_server_index(agent, from);
    if (i == agent->config->server_count || !agent->registered)
        return;
    /* It may have started since this round tried it. Only the first hint of a series counts, so that forged ones
     * cannot keep a round from ending. */
    if (agent->ask.prompted_ms == 0 || now_ms - agent->ask.prompted_ms >= AGENT_QUIET_MS)
        agent->tried &= ~(UINT32_C(1) << i);
    agent->ask.prompted_by = *from;
    agent->ask.prompted_ms = now_ms;
    if (agent->failed_rounds != 0 && agent->session.ike.state == IKE2_IDLE && !agent->refused_policy)
        agent_owe_soon(agent, AGENT_DELETE_JITTER_MS, now_ms);
}

/* The first of the list that is not among those tried; who did not answer lately comes behind the others. server_count: none is left. */
static size_t next_server(const struct agent *agent, uint32_t tried, uint64_t now_ms)
{
    size_t count = agent->config->server_count, quiet = count;
    const bool retrying = tried != 0;
    for (size_t i = 0; i < count; i++)
        if (!gm_config_knows_server(agent->config, i))
            tried |= UINT32_C(1) << i; /* its name was not found */
    for (size_t i = 0; i < count; i++)
        if ((tried >> i & 1) == 0 && has_prompted(agent, i, retrying, now_ms))
            return i;
    for (size_t i = 0; i < count; i++)
        if (((agent->freshness.requested_by & ~tried) >> i & 1) != 0)
            return i;
    /* After a failure, the sender of a recent rekey is the server that is most likely to be alive. */
    for (size_t i = 0; retrying && i < count; i++)
        if ((tried >> i & 1) == 0 && now_ms - agent->stats.last_rekey_ms < AGENT_QUIET_MS &&
            agent->quiet_ms[i] < agent->stats.last_rekey_ms &&
            endpoint_equal(&agent->config->servers[i], &agent->stats.last_rekey_from))
            return i;
    for (size_t i = count; i-- > 0;)
        if ((tried >> i & 1) == 0 && is_quiet(agent, i, now_ms))
            quiet = i;
    for (size_t i = 0; i < count; i++)
        if ((tried >> i & 1) == 0 && !is_quiet(agent, i, now_ms))
            return i;
    return quiet;
}

bool agent_waits_for_server(const struct agent *agent)
{
    if (agent->registered || agent->failed_rounds == 0)
        return false;
    for (size_t i = 0; i < agent->config->server_count; i++)
        if (gm_config_knows_server(agent->config, i) && agent->quiet_ms[i] == 0)
            return false;
    return true;
}

void agent_note_quiet(struct agent *agent, const struct endpoint *server, uint64_t now_ms)
{
    for (size_t i = 0; i < agent->config->server_count; i++)
        if (endpoint_equal(&agent->config->servers[i], server))
            agent->quiet_ms[i] = now_ms;
}

static void try_server(struct agent *agent, uint64_t now_ms, struct agent_effects *out)
{
    agent->job_id++;
    agent->tried |= UINT32_C(1) << agent->server;
    trail(REGISTRATION, EVENT, agent->greets ? "SA_START" : "REG_START", &server_of(agent)->addr,
          agent->config->group_name, "key server %zu of %zu", agent->server + 1, agent->config->server_count);
    agent->stats.attempts += !agent->greets;
    agent_protocol(agent)->start(agent, server_of(agent), now_ms, out);
}

static void try_first_server(struct agent *agent, uint32_t skipped, uint64_t now_ms,
                             struct agent_effects *out)
{
    agent->freshness.fallback = FALLBACK_NONE;
    agent->tried = skipped;
    agent->server = next_server(agent, skipped, now_ms);
    try_server(agent, now_ms, out);
}

void agent_round_start(struct agent *agent, uint64_t now_ms, struct agent_effects *out)
{
    agent->next_round_ms = TIME_NEVER;
    agent->held = agent->away || next_server(agent, 0, now_ms) == agent->config->server_count;
    if (agent->held)
        return;
    agent->round_started_ms = now_ms;
    agent->refused_policy = false;
    agent->greets = false;
    try_first_server(agent, 0, now_ms, out);
}

bool agent_greet(struct agent *agent, uint64_t now_ms, struct agent_effects *out)
{
    if (agent_is_registering(agent) || agent->away ||
        next_server(agent, 0, now_ms) == agent->config->server_count)
        return false;
    if (agent_protocol(agent)->sa_is_registration) {
        agent_owe(agent, 0, 0, now_ms, "no key server confirms that the keys are current");
        return true;
    }
    agent->greets = true;
    try_first_server(agent, 0, now_ms, out);
    return true;
}

static uint32_t sa_server_bit(const struct agent *agent)
{
    for (size_t i = 0; i < agent->config->server_count; i++)
        if (endpoint_equal(&agent->config->servers[i], &agent->idle_peer))
            return UINT32_C(1) << i;
    return 0;
}

void agent_note_request(struct agent *agent)
{
    agent->freshness.requested_by = sa_server_bit(agent);
}

static void end_search(struct agent *agent, uint64_t next_ms)
{
    agent->freshness.without_quorum = 0;
    agent->freshness.next_search_ms = next_ms;
}

/* The keys and the IKE SA stay in use until another server answers. In G-IKEv2 that is a registration. */
void agent_note_quorum(struct agent *agent, bool has_quorum, uint64_t now_ms, struct agent_effects *out)
{
    struct agent_freshness *freshness = &agent->freshness;
    if (has_quorum)
        end_search(agent, 0);
    if (has_quorum || now_ms < freshness->next_search_ms || agent_is_registering(agent) || agent->away)
        return;
    freshness->without_quorum |= sa_server_bit(agent);
    if (next_server(agent, freshness->without_quorum, now_ms) == agent->config->server_count) {
        end_search(agent, now_ms + AGENT_NO_QUORUM_REST_MS);
        return;
    }
    agent->greets = true;
    try_first_server(agent, freshness->without_quorum, now_ms, out);
}

void agent_round_at(struct agent *agent, uint64_t at_ms, uint64_t now_ms)
{
    uint64_t soonest = agent->stats.attempts == 0 ? now_ms : agent->round_started_ms + AGENT_REGISTER_GAP_MS;
    agent->next_round_ms = at_ms > soonest ? at_ms : soonest;
}

void agent_abort_exchange(struct agent *agent, uint64_t now_ms)
{
    if (!agent_is_registering(agent))
        return;
    agent_attempt_close(agent);
    if (agent->greets)
        agent_ask_unheard(agent, now_ms);
    else
        agent->held = true;
}

void agent_go_away(struct agent *agent, uint64_t now_ms)
{
    agent->away = true;
    agent_abort_exchange(agent, now_ms);
}

/* From another address it is another peer: the SA of before is not heard there, and rekeys still go to the old one. */
void agent_come_home(struct agent *agent, bool moved, uint64_t now_ms)
{
    if (moved) {
        agent_abort_exchange(agent, now_ms);
        isakmp_sa_close(&agent->idle_sa);
        ike2_session_close(&agent->session.ike);
    }
    if (agent->held || moved)
        agent_round_at(agent, now_ms, now_ms);
    agent->away = agent->held = false;
    agent_network(agent, now_ms);
}

/* Nobody gave us keys: wait retry_first, doubled each time up to retry_max, the second half of it at random.
 */
static void back_off(struct agent *agent, uint64_t now_ms)
{
    uint64_t max_ms = 1000u * (uint64_t)agent->config->retry_max_s;
    uint64_t wait_ms = 1000u * (uint64_t)agent->config->retry_first_s << agent->failed_rounds;
    if (wait_ms > max_ms)
        wait_ms = max_ms;
    if (agent->refused_policy && wait_ms < AGENT_UNSUPPORTED_RETRY_MS)
        wait_ms = AGENT_UNSUPPORTED_RETRY_MS;
    if (agent->failed_rounds < AGENT_BACKOFF_DOUBLINGS_MAX)
        agent->failed_rounds++;
    agent_round_at(agent, now_ms + wait_ms / 2 + agent_random(agent, wait_ms / 2 + 1), now_ms);
}

void agent_tell_refusal(struct agent *agent, enum agent_notice notice, const char *why, uint64_t now_ms,
                        struct agent_effects *out)
{
    uint8_t data[QUARANTINE_LEN_MAX];
    struct writer w = writer_over(data, sizeof(data));
    quarantine_encode(&w, &agent->config->group, why);
    if (writer_end(&w) == E_OK)
        agent_protocol(agent)->notify(agent, notice, writer_bytes(&w), now_ms, out);
}

/* Without the words before it, which are for our own log. */
static const char *refusal(const struct registration *reg)
{
    const char *colon = strstr(reg->why, ": ");
    return colon != NULL ? colon + 2 : reg->why;
}

static void continue_round(struct agent *agent, size_t follower, uint64_t now_ms, struct agent_effects *out)
{
    struct agent_freshness *freshness = &agent->freshness;
    freshness->requested_by &= ~agent->tried;
    agent->server = follower;
    if (follower < agent->config->server_count) {
        try_server(agent, now_ms, out);
    } else if (agent->greets) {
        if (freshness->without_quorum != 0)
            end_search(agent, now_ms + AGENT_SEARCH_REST_MS);
        agent_ask_unheard(agent, now_ms);
    } else if (freshness->fallback == FALLBACK_KNOWN) {
        freshness->fallback = FALLBACK_IN_USE;
        agent->server = freshness->fallback_server;
        try_server(agent, now_ms, out);
    } else {
        back_off(agent, now_ms);
    }
}

void agent_attempt_failed(struct agent *agent, const struct attempt_failure *failure, uint64_t now_ms,
                          struct agent_effects *out)
{
    char ks[ADDR_TEXT_MAX], next[ADDR_TEXT_MAX];
    const char *group = agent->config->group_name;
    trail_step();
    addr_format(&server_of(agent)->addr, ks);
    trail(REGISTRATION, ERROR, failure->dead ? "KS_SILENT" : "REG_FAILED", &server_of(agent)->addr, group,
          "%s", agent->reg.why);
    agent->stats.failures++;
    bool again = agent->quiet_ms[agent->server] != 0; /* nor did it answer the last time: that was said */
    if (failure->dead)
        agent_note_quiet(agent, server_of(agent), now_ms);
    size_t follower = next_server(agent, agent->tried, now_ms);
    if ((agent->greets && agent->ask.rounds != 0) || (failure->dead && again)) {
        /* a round like the one before */
    } else if (failure->dead) {
        size_t then = follower < agent->config->server_count ? follower : next_server(agent, 0, now_ms);
        event(GM_KS_DEAD, ks, group, addr_format(&agent->config->servers[then].addr, next));
    } else {
        if (failure->in_main_mode)
            event(IKMP_MODE_FAILURE, "main", ks, agent->reg.why);
        event(GM_REGISTRATION_FAILED, ks, group, agent->reg.why);
    }
    if (failure->reason == E_UNSUPPORTED) {
        agent->refused_policy = true;
        agent_tell_refusal(agent, NOTICE_REGISTRATION_REFUSED, refusal(&agent->reg), now_ms, out);
    }
    if (!agent->greets)
        agent_note_failure(agent, "registration with %s: %s", ks, agent->reg.why);
    agent->stuck = failure->stuck;
    agent->stuck_at = server_of(agent)->addr;
    agent_attempt_close(agent);
    continue_round(agent, follower, now_ms, out);
}

/* How long before the end of a key we come again: as configured, but never more than a third of its life. */
static uint64_t lead_ms(const struct agent *agent, uint64_t life_ms)
{
    uint64_t lead = 1000u * (uint64_t)agent->config->reregister_before_s;
    if (lead > life_ms / 3)
        lead = life_ms / 3;
    return lead + agent_random(agent, lead / 4 + 1);
}

void agent_plan_reregistration(struct agent *agent, uint64_t now_ms)
{
    const struct tek_entry *tek = tek_table_longest(&agent->teks, now_ms);
    uint64_t at = TIME_NEVER;
    if (tek != NULL)
        at = tek->expires_ms - lead_ms(agent, 1000u * (uint64_t)tek->tek.lifetime_s);
    if (agent->listen.active) {
        const struct rekey_listen *listen = &agent->listen;
        uint64_t kek_at = listen->expires_ms - lead_ms(agent, listen->expires_ms - listen->installed_ms);
        if (kek_at < at)
            at = kek_at;
    }
    agent->reregister_ms = at;
}

void agent_take_sa(struct agent *agent, uint32_t seq, uint64_t now_ms, struct agent_effects *out)
{
    agent->quiet_ms[agent->server] = 0;
    agent_protocol(agent)->adopt(agent, seq, now_ms, out);
    agent_ask_greeted(agent, now_ms);
}

/* Returns why the offer is older than what this member has seen, or NULL. */
static const char *why_outdated(const struct agent *agent, const struct group_policy *policy, uint32_t seq)
{
    const struct rekey_listen *listen = &agent->listen;
    if (policy->has_kek && rekey_listen_overtook(listen, policy->kek.spi, seq, agent->reg.started_ms))
        return NULL; /* It was current when it was made, and none of it is installed. */
    if (policy->has_kek && rekey_listen_is_over(listen, policy->kek.spi) &&
        !(listen->active && rekey_listen_owns(listen, BYTES_OF(policy->kek.spi))))
        return "it offers a KEK that was deleted or replaced";
    if (lineage_supersedes(&agent->learned.successor, &policy->lineage))
        return "a later restore or recovery superseded its cluster";
    if (lineage_supersedes(&policy->lineage, &agent->succession.current))
        return NULL;
    /* Only ksd keeps counting under a new KEK. Of its servers, only a primary, such as that of a restored cluster,
     * answers a member that is ahead of it. */
    if (seq < agent->freshness.seq && agent->server_checks_terms && agent_is_same_cluster(agent, policy) &&
        (agent->freshness.requested_by >> agent->server & 1) == 0)
        return "it lacks the latest rekey";
    return NULL;
}

/* Returns true if an outdated offer is the best of its round. Otherwise the round may return to its server. */
static bool settles_for(struct agent *agent, uint32_t seq, uint64_t now_ms)
{
    struct agent_freshness *freshness = &agent->freshness;
    if (agent->greets)
        return false;
    if (freshness->fallback == FALLBACK_IN_USE)
        return true;
    if (freshness->fallback == FALLBACK_KNOWN && seq < freshness->fallback_seq)
        return false;
    freshness->fallback = FALLBACK_KNOWN;
    freshness->fallback_server = agent->server;
    freshness->fallback_seq = seq;
    return next_server(agent, agent->tried, now_ms) == agent->config->server_count;
}

/* Policy, keys and SA of a finished registration become ours; only the SA if a rekey overtook the answer. */
static err_t take_registration(struct agent *agent, const struct group_policy *policy, uint32_t seq,
                               bool *overtaken, uint64_t now_ms, struct agent_effects *out)
{
    bool same_cluster = agent_is_same_cluster(agent, policy);
    *overtaken =
        policy->has_kek && rekey_listen_overtook(&agent->listen, policy->kek.spi, seq, agent->reg.started_ms);
    if (*overtaken) {
        /* the push brought newer keys, or took these back */
    } else if (policy->has_kek) {
        err_t err =
            rekey_listen_open(&agent->listen, &policy->kek, seq, agent->config->accept_dialect, now_ms);
        if (err != E_OK)
            return err;
    } else {
        rekey_listen_drop(&agent->listen);
    }
    agent_take_sa(agent, seq, now_ms, out);
    if (*overtaken)
        return E_OK;
    agent->freshness.seq = seq;
    agent->freshness.requested_by = 0;
    agent->server_checks_terms = agent->ask.able;
    agent_take_policy(agent, policy, false, now_ms);
    agent_take_time(agent, policy, false, now_ms);
    agent->sid_bits = policy->sid_bits;
    agent->sid_count = policy->sid_count;
    memcpy(agent->sids, policy->sids, sizeof(agent->sids));
    agent_keys_registered(agent, policy, seq, same_cluster, now_ms);
    agent_take_lineage(agent, policy, now_ms);
    return E_OK;
}

bool agent_refuse_replaced(struct agent *agent, const struct group_policy *policy, uint64_t now_ms,
                           struct agent_effects *out)
{
    if (!learned_is_replaced(&agent->learned, policy))
        return false;
    snprintf(agent->reg.why, sizeof(agent->reg.why), "its cluster was replaced by a restore or recovery");
    agent_attempt_failed(agent, &(struct attempt_failure){.reason = E_STALE, .stuck = agent->stuck}, now_ms,
                         out);
    return true;
}

void agent_attempt_done(struct agent *agent, const struct group_policy *policy, uint32_t seq, uint64_t now_ms,
                        struct agent_effects *out)
{
    char ks[ADDR_TEXT_MAX], self[ADDR_TEXT_MAX];
    if (agent_refuse_replaced(agent, policy, now_ms, out))
        return;
    const char *why = why_outdated(agent, policy, seq);
    if (why != NULL && !settles_for(agent, seq, now_ms)) {
        snprintf(agent->reg.why, sizeof(agent->reg.why), "the key server is out of date: %s", why);
        agent_attempt_failed(agent, &(struct attempt_failure){.reason = E_AGAIN}, now_ms, out);
        return;
    }
    struct attempt_failure failed = {.reason = E_UNSUPPORTED, .stuck = STUCK_POLICY};
    if (!agent_policy_usable(agent, policy, &why)) {
        snprintf(agent->reg.why, sizeof(agent->reg.why), "unsupported policy: %s", why);
        agent_note_refused(agent, policy, out);
        agent_attempt_failed(agent, &failed, now_ms, out);
        return;
    }
    bool overtaken = false;
    err_t err = take_registration(agent, policy, seq, &overtaken, now_ms, out);
    if (err != E_OK) {
        const char *weakness = err == E_BAD_KEY ? push_member_weakness(&policy->kek) : NULL;
        snprintf(agent->reg.why, sizeof(agent->reg.why), "unusable KEK or signing key: %s%s",
                 weakness != NULL ? weakness : err_text(err),
                 weakness != NULL ? "; set accept_dialect = true" : "");
        if (err == E_NO_MEMORY) /* not the policy's fault: soon again */
            failed = (struct attempt_failure){.reason = err, .stuck = STUCK_REFUSED};
        agent_attempt_failed(agent, &failed, now_ms, out);
        return;
    }
    agent->stuck = STUCK_NOWHERE;
    agent->registered = true;
    agent->registered_with = agent->reg.server;
    agent->registered_ms = now_ms;
    agent->failed_rounds = 0;
    agent->next_round_ms = TIME_NEVER;
    agent_owed_paid(agent, overtaken ? 0 : agent->reg.started_ms, now_ms);
    agent->stats.registrations++;
    agent->stats.rekeys_since = 0;
    agent->stats.repeated_since = 0; /* A group reset is retransmitted until the member has registered. */
    agent->announce = true;
    agent_attempt_close(agent);
    agent_plan_reregistration(agent, now_ms);
    trail(REGISTRATION, EVENT, "REG_DONE", &agent->registered_with.addr, agent->config->group_name,
          "%zu keys, %zu entries, seq no %u%s", agent->teks.count, agent->selector_count,
          agent_last_seq(agent), overtaken ? ", superseded by a rekey" : "");
    event(GM_REGS_COMPL, addr_format(&agent->registered_with.addr, ks), agent->config->group_name,
          addr_format(&agent->config->local.addr, self));
    out->apply = true;
}
