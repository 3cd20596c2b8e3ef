/* state_check.c - compares the servers' state hashes.
 *
 * Members, pre-shared keys and branches enter the hash as running sums, so its cost does not depend on
 * their number. Memory corruption in such a row is therefore found only when the row is next written. */
#include "cluster/services/state_check.h"

#include <string.h>

#include "base/event.h"
#include "base/text/hex.h"
#include "cluster/services/services.h"

static const char diverged_file[] = "diverged";

static unsigned interval_ms(const struct cluster *c)
{
    return c->options.state_mark_ms != 0 ? c->options.state_mark_ms : STATE_MARK_MS;
}

static bool marks_equal(const struct state_mark *a, const struct state_mark *b)
{
    return a->index == b->index && memcmp(a->hash, b->hash, sizeof(a->hash)) == 0;
}

static void log_mismatch(struct cluster *c, struct peer *peer)
{
    struct state_check *check = &c->services->state_check;
    char id[2 * SHOWN_LEN + 1], theirs[2 * SHOWN_LEN + 1], ours[2 * SHOWN_LEN + 1];
    if (peer->mismatch_index == check->own.index)
        return;
    peer->mismatch_index = check->own.index;
    check->divergences++;
    event(STATE_DIVERGED, hex_text(id, peer->id, SHOWN_LEN), (unsigned long long)check->own.index,
          hex_text(theirs, peer->mark.hash, SHOWN_LEN), hex_text(ours, check->own.hash, SHOWN_LEN));
}

void state_check_open(struct cluster *c)
{
    c->was_diverged = disk_exists(c->data_dir, diverged_file);
}

/* Write errors are ignored, because a failing disk also fails a log write, which stops the server. */
static void set_diverged(struct cluster *c, bool diverged)
{
    if (diverged && !c->was_diverged)
        cluster_save(c, diverged_file, bytes_of_text("differs"), NULL);
    else if (!diverged && c->was_diverged)
        cluster_unlink(c, diverged_file, NULL);
    c->was_diverged = diverged;
    conditions_set(c, CONDITION_BIT(DIVERGED), diverged);
}

void state_check_compare(struct cluster *c)
{
    struct state_check *check = &c->services->state_check;
    unsigned agreeing = 1, largest_other_group = 0;
    for (struct peer *peer = c->peers.list; peer < c->peers.list + c->peers.count; peer++) {
        unsigned agreeing_with_peer = 0;
        if (check->own.index == 0 || peer->mark.index != check->own.index)
            continue;
        if (marks_equal(&peer->mark, &check->own)) {
            agreeing++;
            continue;
        }
        for (size_t j = 0; j < c->peers.count; j++)
            agreeing_with_peer += marks_equal(&c->peers.list[j].mark, &peer->mark);
        largest_other_group = MAX(largest_other_group, agreeing_with_peer);
        log_mismatch(c, peer);
    }
    bool diverged = largest_other_group > agreeing;
    if (diverged || agreeing > 1) /* Without a peer that agrees, the previous outcome stands. */
        set_diverged(c, diverged);
}

void state_check_on_applied(struct cluster *c)
{
    struct state_check *check = &c->services->state_check;
    struct state_mark mark = {.index = c->applied_index + 1}; /* of the entry that is being applied */
    check->due_ms = node_mono_ms(c) + interval_ms(c);
    bool is_replayed = !cluster_ready(c) && !CLUSTER_IS(c, DIVERGED); /* The peers have later marks. */
    if (is_replayed || ks_state_digest(&c->state, mark.hash) != E_OK)
        return;
    check->own = mark;
    check->unpublished = true;
}

void state_check_on_entry_done(struct cluster *c)
{
    if (!c->services->state_check.unpublished)
        return;
    c->services->state_check.unpublished = false;
    peers_request_heartbeat(c);
    state_check_compare(c);
}

err_t cluster_compare_states(struct cluster *c, cluster_done_fn done, void *context)
{
    struct command command = {.type = CMD_STATE_MARK, .time_ms = cluster_now_ms(c)};
    return cluster_propose(c, &command, done, context);
}

void state_check_tick(struct cluster *c, uint64_t now_ms)
{
    if (!node_is_leader(c) || !cluster_ready(c) || c->peers.count == 0 ||
        now_ms < c->services->state_check.due_ms)
        return;
    recent_reports_commit(c); /* Both commands then share one write. */
    err_t err = cluster_compare_states(c, services_clear_flag, NULL); /* A lost mark is harmless. */
    c->services->state_check.due_ms = now_ms + (err == E_OK ? interval_ms(c) : PEER_HEARTBEAT_MS);
}
