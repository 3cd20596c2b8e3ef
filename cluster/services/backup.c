/* cluster_backup.c - a sealed copy of the whole state at one index: the loop begins a read transaction, the
 * pool reads it to its end and seals it, so nothing waits meanwhile. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/event.h"
#include "cluster/certs/node_key.h"
#include "cluster/join/fence.h"
#include "cluster/node/node.h"

struct stream {
    uint8_t *data; /* heap */
    size_t len, cap;
};

static err_t take_chunk(void *context, struct bytes chunk)
{
    struct stream *s = context;
    if (s->cap - s->len < chunk.len) {
        size_t cap = s->cap + s->cap / 2 + chunk.len;
        uint8_t *data = realloc(s->data, cap);
        if (data == NULL)
            return E_NO_MEMORY;
        s->data = data;
        s->cap = cap;
    }
    memcpy(s->data + s->len, chunk.data, chunk.len);
    s->len += chunk.len;
    return E_OK;
}

err_t cluster_dump(struct store_txn *txn, uint8_t **out, size_t *out_len)
{
    struct stream stream = {0};
    err_t err = store_dump(txn, take_chunk, &stream);
    *out = stream.data;
    *out_len = stream.len;
    return err;
}

/* In the pool. A backup without a permit is better than none, so a failure only leaves the permit empty. */
static struct bytes sign_permit(const struct cluster *c, const struct backup_head *head,
                                struct fence_record *out)
{
    static const uint8_t any_successor[CLUSTER_ID_LEN];
    struct cert *cert = NULL;
    struct cert_key *key = NULL;
    err_t err = cluster_identity_read(c, &cert, &key);
    if (err == E_OK)
        err = fence_notice_make(out, head->cluster_id, any_successor, cert, key);
    cert_free(cert);
    cert_key_free(key);
    return (struct bytes){out->notice, err == E_OK ? out->notice_len : 0};
}

/* In the pool. */
static void backup_work(void *context)
{
    struct cluster *c = context;
    struct backup_job *job = &c->writer.backup;
    struct stream stream = {0};
    struct secret key = {0};
    struct fence_record permit = {0};
    job->err = store_dump(job->txn, take_chunk, &stream);
    store_abort(job->txn); /* before the key files are read, which may be slow */
    job->txn = NULL;
    struct backup_content content = {{stream.data, stream.len}, sign_permit(c, &job->head, &permit)};
    if (job->err == E_OK)
        job->err = backup_key_open(job->key_file, &key);
    if (job->err == E_OK)
        job->err = backup_seal(&job->head, &key, &job->data_key, content, c->options.rng, &job->file,
                               &job->file_len);
    secret_wipe(&permit, sizeof(permit));
    free(stream.data); /* its secrets are wrapped */
    secret_close(&key);
    secret_close(&job->data_key.key);
}

static void backup_done(void *context)
{
    struct cluster *c = context;
    struct backup_job *job = &c->writer.backup;
    uint8_t *file = job->file;
    char why[KEY_FILE_WHY_MAX];
    job->running = false;
    job->file = NULL;
    if (job->err == E_OK)
        event(BACKUP_TAKEN, (unsigned long long)job->head.index, (unsigned long long)job->file_len);
    else
        event(BACKUP_FAILED, job->err == E_BAD_LENGTH ? key_file_why(job->key_file, job->err, why) : err_text(job->err));
    if (job->err == E_OK && job->head.age_ms != 0)
        event(BACKUP_STALE, (unsigned long long)(job->head.age_ms + 999) / 1000);
    job->done(job->context, job->err, job->head.index, file, job->file_len);
}

struct backup_head cluster_backup_head(const struct cluster *c)
{
    const struct ks_state *state = &c->state;
    const struct raft_node_entry *entry = raft_node_entry(c->node, c->applied_index);
    uint64_t age_ms = cluster_state_age_ms(c);
    struct backup_head head = {.version = state->level >= BACKUP_AGE_LEVEL ? BACKUP_VERSION : 1,
                               .index = c->applied_index,
                               .term = entry != NULL ? entry->term : raft_node_term(c->node),
                               .groups = (uint32_t)state->group_count,
                               .psks = (uint32_t)state->psks.count,
                               .nodes = (uint32_t)state->node_count};
    confirmed_date(c, &head.cluster_ms, &head.wall_ms);
    if (!confirmed_is_current(c))
        head.age_ms = age_ms > 0 ? age_ms : 1;
    memcpy(head.cluster_id, state->cluster.cluster_id, CLUSTER_ID_LEN);
    for (size_t i = 0; i < state->group_count; i++)
        head.members += (uint32_t)state->groups[i]->members.count;
    return head;
}

/* A quorum is not required, because the backup is dated by the last confirmation. */
const char *cluster_backup_refusal(const struct cluster *c)
{
    condition_set found = cluster_conditions(c) & (EXCLUDED | CONDITION_BIT(WAS_DIVERGED));
    if (found != 0)
        return condition_text(readiness_of(found).cause);
    if (c->dead || c->stopping)
        return condition_text(CONDITION_STOPPING);
    /* A rebuilt store stays at the last snapshot until a leader is heard, so a backup would omit the log. */
    if (!c->have_key || !c->state.initialised || (c->rebuilt && !c->was_ready))
        return "this server has no confirmed state yet";
    return NULL;
}

uint64_t cluster_backup_age_ms(const struct cluster *c)
{
    return c->writer.backup.head.age_ms;
}

static err_t begin(struct cluster *c, const char *key_file)
{
    struct backup_job *job = &c->writer.backup;
    if (cluster_backup_refusal(c) != NULL)
        return E_STATE;
    if (job->running || c->writer.snapshot.running || c->writer.installing)
        return E_AGAIN;
    *job = (struct backup_job){.head = cluster_backup_head(c)};
    if (key_file[0] == '\0')
        return E_MISSING;
    if (snprintf(job->key_file, sizeof(job->key_file), "%s", key_file) >= (int)sizeof(job->key_file))
        return E_LIMIT;
    return store_begin_read(c->store, &job->txn);
}

err_t cluster_backup(struct cluster *c, const char *key_file, cluster_backup_fn done, void *context)
{
    struct backup_job *job = &c->writer.backup;
    err_t err = begin(c, key_file);
    if (err != E_OK) {
        const char *reason = err == E_MISSING ? "node.backup_key_file is not set" : cluster_backup_refusal(c);
        event(BACKUP_FAILED, reason != NULL ? reason : err_text(err));
        return err;
    }
    job->data_key.version = c->wrap->version;
    secret_copy(&job->data_key.key, &c->wrap->key);
    job->done = done;
    job->context = context;
    job->running = true;
    job->job = (struct cluster_job){backup_work, backup_done, c};
    cluster_loop_run(c->loop, LANE_SNAPSHOT, &job->job);
    return E_OK;
}
