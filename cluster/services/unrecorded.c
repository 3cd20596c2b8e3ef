#include "cluster/services/unrecorded.h"

#include <string.h>

#include "base/event.h"
#include "cluster/keys/timeline.h"
#include "cluster/services/services.h"

enum {
    MARKER_LEN = 8,
    MARKER_RETRY_MS = 5000,
    ABSENT_AFTER_MS = 3000, /* A server waits as long before it serves keys without quorum. */
    SETTLE_MS = 5000,       /* for a returning server to commit its registrations */
};

static void propose_holders_unknown(struct cluster *c, uint64_t since_ms, cluster_done_fn done)
{
    struct command command = {
        .type = CMD_HOLDERS_UNKNOWN, .time_ms = cluster_now_ms(c), .u.holders_unknown.since_ms = since_ms};
    if (cluster_propose(c, &command, done, &c->services->unrecorded) != E_OK)
        done(&c->services->unrecorded, &(struct apply_result){.err = E_STATE});
}

/* An unreadable marker is given the time 0, so that it covers all keys. */
void unrecorded_open(struct cluster *c)
{
    struct unrecorded *watch = &c->services->unrecorded;
    uint8_t buf[MARKER_LEN];
    struct reader r = disk_read_small(c->data_dir, UNRECORDED_FILE, buf, sizeof(buf));
    if (r.err == E_NOT_FOUND)
        return;
    watch->since_ms = read_u64(&r);
    watch->marker = MARKER_SAVED;
    watch->lost = "this server restarted before it had committed them";
}

static void on_saved(struct cluster *c, err_t err)
{
    c->services->unrecorded.marker = err == E_OK ? MARKER_SAVED : MARKER_ABSENT;
    if (err == E_OK)
        return;
    c->services->unrecorded.retry_mono_ms = node_mono_ms(c) + MARKER_RETRY_MS;
    event(KS_MINORITY_NO_MARKER, err_text(err));
}

bool cluster_unrecorded_begin(struct cluster *c)
{
    struct unrecorded *watch = &c->services->unrecorded;
    watch->serving = true;
    if (watch->marker == MARKER_ABSENT && node_mono_ms(c) >= watch->retry_mono_ms) {
        uint8_t data[MARKER_LEN];
        struct writer w = writer_over(data, sizeof(data));
        watch->since_ms = c->state.cluster.time_ms;
        watch->marker = MARKER_SAVING;
        write_u64(&w, watch->since_ms);
        cluster_save(c, UNRECORDED_FILE, writer_bytes(&w), on_saved);
    }
    return watch->marker == MARKER_SAVED;
}

void cluster_unrecorded_end(struct cluster *c, const char *lost)
{
    c->services->unrecorded.serving = false;
    if (lost != NULL)
        c->services->unrecorded.lost = lost;
}

static void on_loss_reported(void *context, const struct apply_result *result)
{
    struct unrecorded *watch = context;
    if (result->err == E_OK)
        event(KS_MINORITY_UNRECORDED, watch->reporting);
    else if (watch->lost == NULL)
        watch->lost = watch->reporting;
    watch->reporting = NULL;
}

static void settle_marker(struct cluster *c)
{
    struct unrecorded *watch = &c->services->unrecorded;
    if (watch->marker != MARKER_SAVED || watch->reporting != NULL || !cluster_ready(c))
        return;
    /* Below HOLDERS_LEVEL, no holders are recorded. Reaching that level makes them unknown anyway. */
    if (watch->lost != NULL && c->state.level >= HOLDERS_LEVEL) {
        watch->reporting = watch->lost;
        watch->lost = NULL;
        propose_holders_unknown(c, watch->since_ms, on_loss_reported);
    } else if (!watch->serving) {
        watch->lost = NULL;
        watch->marker = MARKER_ABSENT;
        cluster_unlink(c, UNRECORDED_FILE, NULL); /* If this fails, the next start reports it needlessly. */
    }
}

static bool serves_keys(const struct cluster *c, const uint8_t id[NODE_ID_LEN])
{
    const struct node_record *node = ks_state_node(&c->state, id);
    return node != NULL && node->role != NODE_WITNESS;
}

/* Commands can share a time, so a time is confirmed only until another command arrives with it. */
void unrecorded_applied(struct cluster *c, uint64_t time_ms)
{
    struct unrecorded *watch = &c->services->unrecorded;
    watch->confirmed_ms = MIN(watch->confirmed_ms, time_ms);
    watch->sample_ms = MIN(watch->sample_ms, time_ms);
}

static void advance_confirmed_time(struct cluster *c)
{
    struct unrecorded *watch = &c->services->unrecorded;
    uint64_t applied = c->applied_index;
    for (size_t i = 0; i < c->peers.count; i++)
        if (serves_keys(c, c->peers.list[i].id))
            applied = MIN(applied, c->peers.list[i].applied_index);
    if (applied < watch->sample_index)
        return;
    watch->confirmed_ms = applied == c->applied_index ? c->state.cluster.time_ms + 1 : watch->sample_ms;
    watch->sample_index = c->applied_index;
    watch->sample_ms = c->state.cluster.time_ms + 1;
}

static void on_absence_reported(void *context, const struct apply_result *result)
{
    struct unrecorded *watch = context;
    watch->reporting_absence = false;
    if (result->err != E_OK)
        watch->reported_ms = 0;
    else if (result->replaces_keys)
        event(KS_MINORITY_UNRECORDED, "a key server is out of contact and has missed a withdrawal of access");
}

static void report_absence(struct cluster *c)
{
    struct unrecorded *watch = &c->services->unrecorded;
    uint64_t latest_ms = 0;
    for (size_t i = 0; i < c->state.group_count; i++)
        if (!timeline_has_request(c->state.groups[i], REQUEST_RESET))
            latest_ms = MAX(latest_ms, c->state.groups[i]->holders.withdrawn_ms);
    if (watch->reporting_absence || latest_ms <= watch->reported_ms || latest_ms < watch->confirmed_ms)
        return;
    watch->reporting_absence = true;
    watch->reported_ms = latest_ms;
    propose_holders_unknown(c, watch->confirmed_ms, on_absence_reported);
}

void unrecorded_tick(struct cluster *c, uint64_t now_ms)
{
    struct unrecorded *watch = &c->services->unrecorded;
    enum ks_contact contact = cluster_contact(c);
    settle_marker(c);
    if (contact == CONTACT_WHOLE) {
        watch->split_mono_ms = 0;
        if (now_ms >= watch->settled_mono_ms)
            advance_confirmed_time(c);
        return;
    }
    if (watch->split_mono_ms == 0 && (contact == CONTACT_SPLIT || c->was_ready))
        watch->split_mono_ms = now_ms;
    if (watch->split_mono_ms == 0 || now_ms < watch->split_mono_ms + ABSENT_AFTER_MS)
        return;
    watch->settled_mono_ms = now_ms + SETTLE_MS;
    if (cluster_is_primary(c))
        report_absence(c);
}

struct command unrecorded_removal_command(const struct cluster *c, const uint8_t id[NODE_ID_LEN])
{
    struct command command = {.type = CMD_NODE_REMOVE, .time_ms = cluster_now_ms(c)};
    memcpy(command.u.node_remove.id, id, NODE_ID_LEN);
    const struct peer *peer = peers_find(c, id);
    bool is_present = node_is_self(c, id) || (peer != NULL && peers_is_alive(c, peer));
    if (serves_keys(c, id) && (!is_present || node_mono_ms(c) < c->services->unrecorded.settled_mono_ms))
        command.u.node_remove.absent_since_ms = MAX(c->services->unrecorded.confirmed_ms, 1);
    return command;
}
