/* probe_watch.c - keeps the KEK from an operator's probe for a limited time, to observe that server's rekeys. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "proto/ike/packet_trail.h"
#include "server/upstream/upstream_internal.h"

enum {
    COPY_WAIT_MS = 15000, /* for a retransmission of the awaited rekey; routers default to 10 s */
    COPY_GAP_MS = 65000,  /* The same keys after a longer time are a new rekey. */
};

/* What identifies a rekey, apart from its sequence number. */
struct rekey_keys {
    uint8_t kek_spi[KEK_SPI_LEN];
    uint32_t tek_spis[POLICY_TEK_MAX];
};

struct probe_watch {
    struct probe_result *result;
    struct addr self;
    int membership; /* in the server's multicast group; -1: none */
    uint64_t end_ms;
    bool is_satisfied; /* Only a retransmission is still awaited. */
    struct rekey_keys last_keys;
    struct rekey_listen listen;
    struct push_received rekey;
};

void probe_watch_end(struct core *core, enum probe_state state, const char *why)
{
    struct probe_watch *watch = core->upstream->watch;
    if (watch == NULL)
        return;
    watch->result->state = state;
    if (why != NULL)
        snprintf(watch->result->why, sizeof(watch->result->why), "%s", why);
    if (watch->membership >= 0)
        core->ports.leave(watch->membership);
    rekey_listen_close(&watch->listen);
    secret_wipe(watch, sizeof(*watch));
    free(watch);
    core->upstream->watch = NULL;
}

void probe_watch_begin(struct core *core, struct probe_result *result, const struct registration *reg,
                       const struct addr *self)
{
    const struct group_policy *policy = &reg->pull.policy;
    struct probe_watch *watch = policy->has_kek ? calloc(1, sizeof(*watch)) : NULL;
    if (watch == NULL) {
        snprintf(result->why, sizeof(result->why), "%s",
                 policy->has_kek ? err_text(E_NO_MEMORY)
                                 : "the server sends no KEK, and therefore no rekeys");
        return;
    }
    watch->result = result;
    watch->self = *self;
    watch->membership = -1;
    watch->end_ms = core->now_ms + 1000 * (uint64_t)result->request.wait_s;
    core->upstream->watch = watch;
    result->state = PROBE_WAITING;
    if (result->has_unusable_kek ||
        rekey_listen_open(&watch->listen, &policy->kek, reg->pull.seq, true, core->now_ms) != E_OK) {
        probe_watch_end(core, PROBE_FAILED,
                        "rekeys cannot be observed, because the KEK or signing key cannot be used");
        return;
    }
    if (!addr_is_multicast(&policy->rekey_dst.addr) || core->ports.join == NULL)
        return;
    if (addr_equal(self, &core->config->listen.addr)) {
        probe_watch_end(core, PROBE_FAILED,
                        "its rekeys are multicast, which requires a wildcard address in node.listen");
        return;
    }
    watch->membership = core->ports.join(&policy->rekey_dst.addr, &policy->rekey_src.addr, self);
    if (watch->membership < 0)
        probe_watch_end(core, PROBE_FAILED, "cannot join the multicast group of the server's rekeys");
}

static struct rekey_keys keys_of(const struct group_policy *policy)
{
    struct rekey_keys keys = {0};
    memcpy(keys.kek_spi, policy->kek.spi, KEK_SPI_LEN);
    for (size_t i = 0; i < policy->tek_count; i++)
        keys.tek_spis[i] = policy->teks[i].spi;
    return keys;
}

static bool has_awaited_rekey(const struct probe_result *result)
{
    return (result->request.wait == PROBE_WAIT_KEK ? result->kek_changes : result->rekeys) != 0;
}

/* A rekey that needs no padding does not show which length is signed. A TEK rekey, with its other size, may. */
static bool has_seen_enough(const struct probe_result *result)
{
    return has_awaited_rekey(result) &&
           (result->observed.used.sign_padded_length || result->observed.unused.sign_padded_length ||
            result->rekeys > result->kek_changes);
}

/* Returns why no further rekey can be read, or NULL. */
static const char *take_rekey(struct probe_watch *watch, struct bytes datagram, uint64_t now_ms)
{
    struct probe_result *result = watch->result;
    const struct push_received *rekey = &watch->rekey;
    const uint8_t *spi = watch->listen.member.kek.spi;
    const struct rekey_keys keys = keys_of(&rekey->policy);
    bool changes_kek = rekey->policy.has_kek && memcmp(keys.kek_spi, spi, KEK_SPI_LEN) != 0;
    bool deletes_kek = !changes_kek && push_deletes_kek(rekey, spi);
    bool is_copy = rekey->has_policy && now_ms < watch->listen.taken_ms + COPY_GAP_MS &&
                   memcmp(&keys, &watch->last_keys, sizeof(keys)) == 0;
    if (!is_copy)
        probe_result_add_rekey(result, rekey, changes_kek);
    else if (result->copies == PROBE_COPIES_UNKNOWN)
        result->copies = PROBE_COPIES_RAISED_SEQ;
    watch->last_keys = keys;
    if (!watch->is_satisfied && has_seen_enough(result)) {
        watch->is_satisfied = true;
        watch->end_ms = now_ms + COPY_WAIT_MS;
    }
    if (deletes_kek)
        return "the server deleted the KEK; probe again to observe further rekeys";
    if (rekey->policy.has_kek && rekey->policy.kek.sig_hash == HASH_NONE)
        return "further rekeys cannot be verified, because their hash algorithm is not supported";
    err_t err = rekey_listen_accept(&watch->listen, datagram, rekey, &watch->self, now_ms);
    return err == E_OK ? NULL : err_text(err);
}

/* Anyone can send a datagram under the KEK's SPI. An undecodable one counts only if the server seems to be its sender. */
static enum rekey_verdict open_rekey(struct probe_watch *watch, const struct addr *from,
                                     struct bytes datagram, err_t *err)
{
    const struct probe_result *result = watch->result;
    bool is_server =
        addr_equal(from, &result->request.server.addr) || addr_equal(from, &result->policy.rekey_src.addr);
    watch->rekey.notes.place.unsupported = &watch->result->unsupported;
    packet_trail_set_tap(is_server ? probe_tap : NULL, watch->result);
    enum rekey_verdict verdict = rekey_listen_look(&watch->listen, datagram, &watch->rekey, err);
    packet_trail_set_tap(NULL, NULL);
    return verdict == REKEY_BAD && !is_server && !watch->rekey.notes.is_authentic ? REKEY_REPLAYED : verdict;
}

bool probe_watch_datagram(struct core *core, const struct ike_path *path, struct bytes datagram)
{
    struct probe_watch *watch = core->upstream->watch;
    err_t err;
    if (watch == NULL)
        return false;
    enum rekey_verdict verdict = open_rekey(watch, &path->peer.addr, datagram, &err);
    if (verdict == REKEY_UNKNOWN)
        return false;
    struct probe_result *result = watch->result;
    const char *end = verdict == REKEY_NEW ? take_rekey(watch, datagram, core->now_ms) : NULL;
    if (verdict == REKEY_REPEATED || (verdict == REKEY_SAME && result->rekeys != 0))
        result->copies = PROBE_COPIES_SAME_SEQ;
    if (verdict == REKEY_BAD)
        probe_result_add_bad_rekey(result, &watch->rekey.notes, err);
    push_received_close(&watch->rekey);
    /* The first rekey is not acknowledged, so that the server shows how it retransmits. */
    bool answers = end == NULL && (verdict == REKEY_NEW || verdict == REKEY_REPEATED) &&
                   (result->copies != PROBE_COPIES_UNKNOWN || result->rekeys > 1);
    if (answers && watch->listen.last_ack_len != 0)
        gdoi_send(core, &(struct ike_path){.peer = path->peer},
                  (struct bytes){watch->listen.last_ack, watch->listen.last_ack_len});
    if (verdict == REKEY_BAD)
        probe_watch_end(core, PROBE_FAILED, NULL);
    else if (end != NULL || (watch->is_satisfied && result->copies != PROBE_COPIES_UNKNOWN))
        probe_watch_end(core, PROBE_DONE, has_awaited_rekey(result) ? NULL : end);
    core_wake(core);
    return true;
}

void probe_watch_tick(struct core *core, uint64_t *next_ms)
{
    const struct probe_watch *watch = core->upstream->watch;
    if (watch == NULL)
        return;
    if (ks_state_group(core_state(core), watch->result->request.group_id) == NULL)
        probe_watch_end(core, PROBE_FAILED, "the group has been deleted");
    else if (core->now_ms < watch->end_ms)
        *next_ms = MIN(*next_ms, watch->end_ms);
    else if (has_awaited_rekey(watch->result))
        probe_watch_end(core, PROBE_DONE, NULL);
    else
        probe_watch_end(core, PROBE_DONE,
                        watch->result->rekeys == 0 ? "no rekey arrived in time"
                                                   : "the KEK did not change in time");
}
