/* log_mark.h - how far this server's log had got when something was last acknowledged, kept outside of the data directory: what is put back
 * there does not put this back too. A page of shared memory with a file, so noting costs nothing, and what is noted outlives the process,
 * also one that is killed. It counts within one boot of the machine only: after another one nobody knows what the disk had. */
#ifndef CLUSTER_NODE_LOG_MARK_H
#define CLUSTER_NODE_LOG_MARK_H

#include "cluster/node/cluster_clock.h"
#include "storage/record.h"

struct log_place {
    uint64_t term, index; /* of an entry; term 0: none */
};

struct log_mark;
/* DIR/quorate-ID.mark, made if absent; a file of somebody else is refused. *noted is what it says of this server in this boot, with term 0
 * if nothing. E_PERMISSION, E_FULL, E_IO; E_STATE: the boot is not known (zeros). */
err_t log_mark_open(struct log_mark **out, const char *dir, const uint8_t node_id[NODE_ID_LEN],
                    const uint8_t boot[CLOCK_BOOT_LEN], struct log_place *noted) MUST_USE;
/* At any moment of a kill it says less than is true, never more. */
void log_mark_note(struct log_mark *mark, struct log_place place);
void log_mark_close(struct log_mark *mark); /* NULL is fine; the file stays */
/* Is a log that ends at last older than what was noted? */
bool log_place_is_behind(struct log_place last, struct log_place noted);

#endif
