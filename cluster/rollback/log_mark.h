/* log_mark.h - the position of the last stored entry, kept outside the data directory so that a rollback does
 * not affect it. The mark is a memory-mapped file: an update needs no system call and survives a killed
 * process. It is valid for one boot only, because after a reboot its age is unknown. */
#ifndef CLUSTER_ROLLBACK_LOG_MARK_H
#define CLUSTER_ROLLBACK_LOG_MARK_H

#include "cluster/node/clock_mark.h"
#include "storage/record.h"

struct log_position {
    uint64_t term, index; /* The term is 0 if there is no position. */
    uint32_t checksum;    /* of the entry, because two histories can reuse a term and index; 0 if unknown */
};

struct log_mark;

/* Opens or creates DIR/quorate-ID.mark. *marked is the position that this server stored during this boot.
 * E_PERMISSION: another user owns the file. E_STATE: the boot ID is unknown (zeros). E_FULL, E_IO. */
err_t log_mark_open(struct log_mark **out, const char *dir, const uint8_t node_id[NODE_ID_LEN],
                    const uint8_t boot[CLOCK_BOOT_LEN], struct log_position *marked);
void log_mark_set(struct log_mark *mark, struct log_position position);
/* Records until the next log_mark_set that the log lacked the marked entry, even if the log grows again. */
void log_mark_set_lost(struct log_mark *mark);
bool log_mark_is_lost(const struct log_mark *mark);
void log_mark_close(struct log_mark *mark); /* accepts NULL, and keeps the file */

#endif
