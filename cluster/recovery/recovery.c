#include "cluster/recovery/recovery.h"

#include <stdlib.h>

#include "cluster/driver/applier.h"
#include "cluster/recovery/data_swap.h"
#include "cluster/services/services.h"

struct recovery {
    const struct restore_options *options;
    struct cluster *old;
    struct cert *cert;
    struct cert_key *key;
    bool can_fence; /* The certificate and key were loaded, so the fence notice can be signed. */
    uint8_t *dump;
    size_t dump_len;
};

/* The transaction is aborted, so that the old store never holds uncommitted entries. */
static err_t replay(struct recovery *recovery, struct recovery_summary *summary)
{
    struct store_txn *txn;
    err_t err = store_begin_write(recovery->old->store, &txn);
    if (err != E_OK)
        return err;
    err = applier_replay_log(recovery->old, txn);
    if (err == E_OK && (!recovery->old->state.initialised || !recovery->old->has_data_key))
        err = E_NO_CLUSTER;
    if (err == E_OK)
        err = store_applied(txn, &summary->index, &summary->term);
    if (err == E_OK)
        err = store_dump(txn, &recovery->dump, &recovery->dump_len);
    store_abort(txn);
    return err;
}

err_t recovery_open(struct recovery **out, const struct restore_options *options,
                    struct recovery_summary *summary)
{
    struct cluster_options old = {.data_dir = options->data_dir,
                                  .node_key_file = options->node_key_file,
                                  .clock = options->clock,
                                  .rng = options->rng,
                                  .disk = options->disk,
                                  .build = options->build,
                                  .offline = true};
    struct recovery *recovery = calloc(1, sizeof(*recovery));
    *out = NULL;
    if (recovery == NULL)
        return E_NO_MEMORY;
    recovery->options = options;
    err_t err = cluster_open(&recovery->old, &old);
    if (err == E_OK)
        err = replay(recovery, summary);
    if (err != E_OK) {
        recovery_free(recovery);
        return err;
    }
    timekeeper_open(recovery->old);
    removed_open(recovery->old);
    summary->can_fence = recovery->can_fence =
        own_cert_load(recovery->old, &recovery->cert, &recovery->key) == E_OK;
    summary->state = &recovery->old->state;
    summary->node_id = recovery->old->node_id;
    summary->removed = CLUSTER_IS(recovery->old, REMOVED);
    *out = recovery;
    return E_OK;
}

err_t recovery_commit(struct recovery *recovery, struct restore_report *report)
{
    char staging[DISK_PATH_MAX];
    const char *dir = recovery->options->data_dir;
    struct restore_options options = *recovery->options;
    struct restore_source source = {.dump = {recovery->dump, recovery->dump_len},
                                    .data_key = recovery->old->data_key,
                                    .cert = recovery->cert,
                                    .key = recovery->can_fence ? recovery->key : NULL,
                                    .is_recovery = true};
    options.data_dir = staging;
    *report = (struct restore_report){.head = backup_describe(recovery->old)};
    err_t err = data_swap_begin(dir, staging);
    if (err == E_OK)
        err = cluster_restore_from(&options, &source, report);
    if (err == E_OK)
        err = own_address_copy(recovery->old->disk, dir, staging);
    if (err == E_OK)
        err = removed_fence_directory(options.disk, dir, report->cluster_id);
    if (err == E_OK)
        err = data_swap_commit(dir);
    if (err != E_OK)
        data_swap_abort(dir);
    return err;
}

void recovery_free(struct recovery *recovery)
{
    if (recovery == NULL)
        return;
    cluster_free(recovery->old);
    cert_free(recovery->cert);
    cert_key_free(recovery->key);
    free(recovery->dump);
    free(recovery);
}
