/* tally_entry.h - what a PUSH_TALLY command says about one member. */
#ifndef CLUSTER_COMMAND_TALLY_ENTRY_H
#define CLUSTER_COMMAND_TALLY_ENTRY_H

#include "storage/codec.h"
#include "storage/record.h"

enum { TALLY_ENTRY_LEN_MAX = 2 + ID_DATA_MAX + 2 };

enum tally_outcome {
    TALLY_ACKED,
    TALLY_SILENT,
    TALLY_PENDING, /* The entry only adds retries. */
};

struct tally_entry {
    enum tally_outcome outcome;
    uint8_t retries; /* retransmissions that no earlier entry has counted */
    struct identity identity;
};

/* Writes the entry in the newest format. Encoding the command removes what the cluster's level lacks. */
void tally_entry_encode(struct writer *w, const struct tally_entry *entry);
/* Returns false at the end, or after an error, which is left in the reader. */
bool tally_entry_next(struct reader *r, struct tally_entry *out);
/* Transfers the entries that end a command. */
void codec_tally_entries(struct codec *c, struct bytes *entries);

#endif
