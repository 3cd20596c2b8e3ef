/* guard_backup.h - a copy of the guard's rules that no other program can change.
 *
 * It decides only while a firewall reload has deleted the guard's table. The kernel deletes it when the agent exits.
 * It therefore cannot replace that table, which must outlive a killed agent. */
#ifndef GM_AGENT_DATAPATH_GUARD_GUARD_BACKUP_H
#define GM_AGENT_DATAPATH_GUARD_GUARD_BACKUP_H

#include "gm-agent/datapath/guard/guard_rules.h"
#include "gm-agent/datapath/kernel/managed_table.h"

struct guard_backup {
    struct managed_table table;
    uint64_t revision; /* Of the rules that were last copied. */
    enum guard_checks checks;
    const char *limitation; /* Static text if the kernel rejected them, or NULL. */
};

void guard_backup_init(struct guard_backup *backup, const struct gm_datapath_config *config,
                       struct netlink_socket *nft);
/* Does nothing if the copy is current. With backend_guards, it can omit postrouting chains. */
void guard_backup_update(struct guard_backup *backup, const struct guard_input *in, bool backend_guards);

#endif
