/* record_rollover.h - the progress of a change of the cluster CA. */
#ifndef STORAGE_RECORD_ROLLOVER_H
#define STORAGE_RECORD_ROLLOVER_H

#include "storage/record.h"

/* A phase ends when every server has confirmed it. */
enum ca_phase {
    CA_STABLE,
    CA_DISTRIBUTING, /* each server stores the next CA as trusted */
    CA_REISSUING,    /* the new CA issues; each server replaces its certificate */
};

enum { CA_RETIRED_MAX = 4 };

struct ca_rollover {
    uint32_t step; /* counts changes of the CA or the phase; 0: there is no row */
    enum ca_phase phase;
    struct ca_record other; /* also trusted: first the next CA, then the previous one */
    uint8_t confirmed_count;
    uint8_t confirmed[KS_NODE_MAX][NODE_ID_LEN];
    uint8_t retired_count;
    struct ca_record retired[CA_RETIRED_MAX]; /* oldest first; only for transport_tls_add_retired */
};

bool ca_rollover_is_confirmed(const struct ca_rollover *rollover, const uint8_t node_id[NODE_ID_LEN]);
void ca_rollover_encode(struct writer *w, const struct ca_rollover *rollover);
err_t ca_rollover_decode(struct ca_rollover *out, struct bytes row);
struct store_txn;
err_t ca_rollover_get(struct store_txn *txn, struct ca_rollover *out); /* zeros without a row */

#endif
