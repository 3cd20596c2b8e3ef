#include "gm-agent/datapath/guard/guard_backup.h"

#include "base/event.h"
#include "base/ignore.h"
#include "gm-agent/datapath/guard/guard_table.h"

struct backup_rules {
    const struct guard_input *in;
    enum guard_checks checks;
};

static err_t build(struct nft_batch *b, bool recreate, void *context, struct managed_batch *out)
{
    const struct backup_rules *rules = context;
    for (int ipv6 = 0; ipv6 <= rules->in->has_ipv6; ipv6++) {
        guard_table_begin(b, ipv6, recreate);
        guard_rules_build_backup(b, rules->in, rules->checks);
    }
    return managed_batch_finish(b, b->chains, out);
}

void guard_backup_init(struct guard_backup *backup, const struct gm_datapath_config *config,
                       struct netlink_socket *nft)
{
    static const struct managed_table_type type = {build, GUARD_BATCH_MAX, .is_exclusive = true};
    char name[NFT_NAME_MAX];
    *backup = (struct guard_backup){0};
    guard_table_owned_name(config, "backup", name);
    managed_table_init(&backup->table, &type, nft, name);
}

/* With NAT, the backend may leave a translated packet to the guard. In a VRF, it also leaves the router's own
 * packets, which can be recognized only before NAT. */
static enum guard_checks checks_for(const struct guard_input *in, bool backend_guards)
{
    if (backend_guards && !in->policy->closed && in->topology->vrf[0] == '\0')
        return in->translates ? GUARD_CHECKS_AFTER_NAT : GUARD_CHECKS_NONE;
    return in->translates ? GUARD_CHECKS_AROUND_NAT : GUARD_CHECKS_AFTER_NAT;
}

void guard_backup_update(struct guard_backup *backup, const struct guard_input *in, bool backend_guards)
{
    struct backup_rules rules = {in, checks_for(in, backend_guards)};
    if (backup->revision == in->revision && backup->checks == rules.checks)
        return;
    backup->revision = in->revision;
    backup->checks = rules.checks;
    backup->limitation = NULL;
    if (managed_table_commit(&backup->table, &rules) == E_OK)
        return;
    /* An outdated copy could block traffic. */
    IGNORE(guard_table_delete(backup->table.nft, backup->table.kernel.name));
    managed_table_forget(&backup->table);
    backup->limitation = "cannot install the backup table (needs Linux 5.13): cleartext may pass while the "
                         "firewall is reloaded";
    event(DATAPATH_STATE, "guard", backup->limitation);
}
