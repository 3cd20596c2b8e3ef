#include "cluster/services/removed.h"

#include <stdio.h>
#include <string.h>

#include "base/event.h"
#include "base/text/hex.h"
#include "cluster/join/fence.h"
#include "cluster/services/services.h"

static const char fenced_prefix[] = "replaced by cluster "; /* in REMOVED_FILE */

enum { ELECTION_ALLOWANCE_MS = 10000 }; /* A shorter loss of quorum may be only an election. */
enum { FENCED_NOTE_MAX = sizeof(fenced_prefix) + CLUSTER_ID_LEN + CLUSTER_ID_LEN };

void removed_open(struct cluster *c)
{
    uint8_t note[FENCED_NOTE_MAX];
    struct reader r = disk_read_small(c->data_dir, REMOVED_FILE, note, sizeof(note));
    bool fenced = bytes_equal(read_bytes(&r, strlen(fenced_prefix)), bytes_of_text(fenced_prefix));
    if (disk_exists(c->data_dir, REMOVED_FILE))
        conditions_set(c, CONDITION_BIT(REMOVED), true);
    c->services->removed_ms = node_mono_ms(c);
    conditions_set(c, CONDITION_BIT(FENCED), fenced);
    if (CLUSTER_IS(c, FENCED))
        peer_list_clear(c);
}

void removed_record(struct cluster *c, const char *reporter)
{
    if (CLUSTER_IS(c, REMOVED))
        return;
    c->services->removed_ms = node_mono_ms(c);
    event(KS_REMOVED, reporter);
    conditions_set(c, CONDITION_BIT(REMOVED), true);
    cluster_save(c, REMOVED_FILE, bytes_of_text(reporter), NULL);
}

/* A lagging or removed peer may not know a new server, so REASON_UNKNOWN_NODE is ignored while this server has
 * a leader or has not applied its own row. A leader disconnects a server that it has removed. */
void removed_on_rejected(struct cluster *c, const struct peer *peer, enum transport_reason reason)
{
    char text[ADDR_TEXT_MAX];
    bool is_removed = reason == REASON_REMOVED || reason == REASON_REVOKED_NODE ||
                      (reason == REASON_UNKNOWN_NODE && !peers_has_live_leader(c) && node_own_row(c) != NULL);
    if (is_removed && !node_is_shutting_down(c))
        removed_record(c, addr_format(&peer->endpoint.addr, text));
}

bool removed_still_holds(struct cluster *c)
{
    if (!CLUSTER_IS(c, REMOVED))
        return false;
    bool readmitted = node_own_row(c) != NULL && confirmed_is_after(c, c->services->removed_ms);
    if (readmitted)
        cluster_unlink(c, REMOVED_FILE, NULL);
    conditions_set(c, CONDITION_BIT(REMOVED), !readmitted);
    return !readmitted;
}

static struct bytes fenced_note(const uint8_t successor[CLUSTER_ID_LEN], char out[FENCED_NOTE_MAX])
{
    char id[2 * CLUSTER_ID_LEN + 1];
    snprintf(out, FENCED_NOTE_MAX, "%s%s", fenced_prefix, hex_text(id, successor, CLUSTER_ID_LEN));
    return bytes_of_text(out);
}

err_t removed_fence_directory(const struct disk *disk, const char *dir,
                              const uint8_t successor[CLUSTER_ID_LEN])
{
    char note[FENCED_NOTE_MAX];
    return disk_replace(disk, dir, REMOVED_FILE, fenced_note(successor, note));
}

static void fence(struct cluster *c, const uint8_t successor[CLUSTER_ID_LEN])
{
    static const uint8_t unknown[CLUSTER_ID_LEN]; /* The notice from a restore names no successor. */
    char note[FENCED_NOTE_MAX];
    cluster_save(c, REMOVED_FILE, fenced_note(successor, note), NULL);
    bool is_restore = memcmp(successor, unknown, CLUSTER_ID_LEN) == 0;
    event(KS_FENCED, is_restore ? "a restore of its backup" : note + strlen("replaced by "));
    conditions_set(c, CONDITION_BIT(FENCED) | CONDITION_BIT(REMOVED), true);
    peer_list_clear(c);
}

void removed_on_fence_request(struct cluster *c, struct bytes request, join_port_reply_fn send_reply,
                              void *context)
{
    struct fence_notice notice;
    struct fence_reply reply = {.verdict = FENCE_ABSENT, .members = ks_state_largest_group_size(&c->state)};
    reply.lacks_quorum = !c->was_ready || cluster_state_age_ms(c) > ELECTION_ALLOWANCE_MS;
    uint8_t encoded[FENCE_REPLY_MAX];
    struct writer w = writer_over(encoded, sizeof(encoded));
    if (fence_notice_decode(&notice, request) == E_OK &&
        memcmp(notice.old_id, c->state.cluster.cluster_id, CLUSTER_ID_LEN) == 0) {
        if (!CLUSTER_IS(c, FENCED) && fence_notice_is_authentic(&notice, c->state.nodes, c->state.node_count))
            fence(c, notice.new_id);
        reply.verdict = CLUSTER_IS(c, FENCED) ? FENCE_ACCEPTED : FENCE_REJECTED;
    }
    fence_reply_encode(&w, &reply);
    send_reply(context, writer_bytes(&w));
}
