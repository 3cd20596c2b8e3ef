#include "cluster/services/state_check.h"

#include <string.h>

#include "base/event.h"
#include "base/text/hex.h"
#include "cluster/node/node.h"
#include "cluster/services/services.h"

static bool same(const struct state_mark *a, const struct state_mark *b)
{
    return a->index == b->index && memcmp(a->hash, b->hash, sizeof(a->hash)) == 0;
}

static void tell(struct cluster *c, struct peer *peer)
{
    char node[2 * SHOWN_LEN + 1], theirs[2 * SHOWN_LEN + 1], ours[2 * SHOWN_LEN + 1];
    if (peer->mismatch_index == c->services->state_check.own.index)
        return;
    peer->mismatch_index = c->services->state_check.own.index;
    c->services->state_check.divergences++;
    event(STATE_DIVERGED, hex_text(node, peer->id, SHOWN_LEN),
          (unsigned long long)c->services->state_check.own.index,
          hex_text(theirs, peer->mark.hash, SHOWN_LEN),
          hex_text(ours, c->services->state_check.own.hash, SHOWN_LEN));
}

static const char odd_name[] = "diverged";

void state_check_open(struct cluster *c)
{
    c->was_diverged = disk_exists(c->data_dir, odd_name);
}

/* Best effort: a disk that takes no small file ends the server by its log. */
static void remember(struct cluster *c, bool odd)
{
    if (odd)
        cluster_save(c, odd_name, bytes_of_text("differs"), NULL);
    else
        cluster_unlink(c, odd_name, NULL);
    c->was_diverged = odd;
}

void state_check_compare(struct cluster *c)
{
    unsigned with_us = 1, against = 0;
    for (size_t i = 0; i < c->peers.count; i++) {
        struct peer *peer = &c->peers.list[i];
        unsigned with_it = 0;
        if (c->services->state_check.own.index == 0 || peer->mark.index != c->services->state_check.own.index)
            continue;
        if (same(&peer->mark, &c->services->state_check.own)) {
            with_us++;
            continue;
        }
        for (size_t j = 0; j < c->peers.count; j++)
            with_it += same(&c->peers.list[j].mark, &peer->mark);
        against = with_it > against ? with_it : against;
        tell(c, peer);
    }
    bool odd = against > with_us;
    if (odd != c->was_diverged && (odd || with_us > 1))
        remember(c, odd);
    if (odd || with_us > 1)
        conditions_set(c, CONDITION_BIT(DIVERGED), odd);
}

void state_check_on_applied(struct cluster *c)
{
    struct state_mark mark = {.index = c->applied_index + 1}; /* of the entry that is being applied */
    c->services->state_check.due_ms = node_mono_ms(c) + state_check_interval_ms(c);
    if (!cluster_ready(c) && !CLUSTER_IS(c, DIVERGED)) /* replayed: the others are further on */
        return;
    if (ks_state_digest(&c->state, mark.hash) != E_OK)
        return;
    c->services->state_check.own = mark;
    c->services->state_check.unpublished = true;
}

void state_check_on_entry_done(struct cluster *c)
{
    if (!c->services->state_check.unpublished)
        return;
    c->services->state_check.unpublished = false;
    peers_request_heartbeat(c);
    state_check_compare(c);
}

unsigned state_check_interval_ms(const struct cluster *c)
{
    return c->options.state_mark_ms != 0 ? c->options.state_mark_ms : STATE_MARK_MS;
}

err_t cluster_compare_states(struct cluster *c, cluster_done_fn done, void *context)
{
    struct command command = {.type = CMD_STATE_MARK, .time_ms = cluster_now_ms(c)};
    return cluster_propose(c, &command, done, context);
}

static void on_mark(void *context, const struct apply_result *result)
{
    (void)context; /* there is another one in a minute */
    (void)result;
}

void state_check_tick(struct cluster *c, uint64_t now_ms)
{
    if (!node_is_leader(c) || !cluster_ready(c) || c->peers.count == 0 ||
        now_ms < c->services->state_check.due_ms)
        return;
    c->services->state_check.due_ms = now_ms + state_check_interval_ms(c);
    if (cluster_compare_states(c, on_mark, NULL) != E_OK)
        c->services->state_check.due_ms = now_ms + PEER_HEARTBEAT_MS;
}
