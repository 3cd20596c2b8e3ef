/* cluster_mark.c - do the key servers hold the same? Once a minute the leader has STATE_MARK committed; each
 * server takes the hash of its state where it applies it, tells the others with its signs of life, and
 * compares.
 *
 * One that stands against a larger number of others that agree among themselves is the odd one: it serves
 * nobody and is no primary until a later mark says otherwise. A file remembers it over a restart, for one that is
 * then alone and could serve from what it holds (CONDITION_WAS_DIVERGED). */
#include <string.h>

#include "base/event.h"
#include "base/text/hex.h"
#include "cluster/node/node.h"

static bool same(const struct state_mark *a, const struct state_mark *b)
{
    return a->index == b->index && memcmp(a->hash, b->hash, sizeof(a->hash)) == 0;
}

static void tell(struct cluster *c, struct peer *peer)
{
    char node[2 * SHOWN_LEN + 1], theirs[2 * SHOWN_LEN + 1], ours[2 * SHOWN_LEN + 1];
    if (peer->mark_told == c->marks.own.index)
        return;
    peer->mark_told = c->marks.own.index;
    c->marks.divergences++;
    event(STATE_DIVERGED, hex_text(node, peer->id, SHOWN_LEN), (unsigned long long)c->marks.own.index,
          hex_text(theirs, peer->mark.hash, SHOWN_LEN), hex_text(ours, c->marks.own.hash, SHOWN_LEN));
}

static const char odd_name[] = "diverged";

void cluster_mark_open(struct cluster *c)
{
    c->marks.was_odd = disk_exists(c->data_dir, odd_name);
}

/* Best effort: a disk that takes no small file ends the server by its log. */
static void remember(struct cluster *c, bool odd)
{
    if (odd)
        cluster_save(c, odd_name, bytes_of_text("differs"), NULL);
    else
        cluster_unlink(c, odd_name, NULL);
    c->marks.was_odd = odd;
}

void cluster_mark_compare(struct cluster *c)
{
    unsigned with_us = 1, against = 0;
    for (size_t i = 0; i < c->peers.count; i++) {
        struct peer *peer = &c->peers.list[i];
        unsigned with_it = 0;
        if (c->marks.own.index == 0 || peer->mark.index != c->marks.own.index)
            continue;
        if (same(&peer->mark, &c->marks.own)) {
            with_us++;
            continue;
        }
        for (size_t j = 0; j < c->peers.count; j++)
            with_it += same(&c->peers.list[j].mark, &peer->mark);
        against = with_it > against ? with_it : against;
        tell(c, peer);
    }
    bool odd = against > with_us;
    if (odd != c->marks.was_odd && (odd || with_us > 1))
        remember(c, odd);
    if (odd || with_us > 1)
        cluster_conditions_set(c, CONDITION_BIT(DIVERGED), odd);
}

void cluster_mark_applied(struct cluster *c)
{
    struct state_mark mark = {.index = c->applied_index + 1}; /* of the entry that is being applied */
    c->marks.due_ms = cluster_mono_ms(c) + cluster_mark_every_ms(c);
    if (!cluster_ready(c) && !CLUSTER_IS(c, DIVERGED)) /* replayed: the others are further on */
        return;
    if (ks_state_digest(&c->state, mark.hash) != E_OK)
        return;
    c->marks.own = mark;
    c->marks.unpublished = true;
}

void cluster_mark_entry_done(struct cluster *c)
{
    if (!c->marks.unpublished)
        return;
    c->marks.unpublished = false;
    cluster_peers_tell(c);
    cluster_mark_compare(c);
}

unsigned cluster_mark_every_ms(const struct cluster *c)
{
    return c->options.mark_ms != 0 ? c->options.mark_ms : STATE_MARK_MS;
}

err_t cluster_mark(struct cluster *c, cluster_done_fn done, void *context)
{
    struct command command = {.type = CMD_STATE_MARK, .time_ms = cluster_now_ms(c)};
    return cluster_propose(c, &command, done, context);
}

static void on_mark(void *context, const struct apply_result *result)
{
    (void)context; /* there is another one in a minute */
    (void)result;
}

void cluster_mark_tick(struct cluster *c, uint64_t now_ms)
{
    if (!cluster_leads(c) || !cluster_ready(c) || c->peers.count == 0 || now_ms < c->marks.due_ms)
        return;
    c->marks.due_ms = now_ms + cluster_mark_every_ms(c);
    if (cluster_mark(c, on_mark, NULL) != E_OK)
        c->marks.due_ms = now_ms + HEALTH_MS;
}
