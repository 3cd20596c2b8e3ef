#include "server/group/member_wake.h"

#include "cluster/keys/rekey_terms.h"
#include "proto/group/rekey_bundle.h"
#include "server/group/channel.h"
#include "server/group/group_internal.h"

static struct addr source_address(const struct core *core, const struct ks_group *group)
{
    return core_is_primary(core) ? rekey_terms_source(core_state(core), &group->record.config)
                                 : (struct addr){0};
}

void member_wake_by_hint(struct core *core, const struct ks_group *group, const struct ks_member *member)
{
    const struct delivery_sink sink = {core->ports.context, core->ports.send_many};
    const struct addr local = source_address(core, group);
    const struct bytes hint = member->record.protocol.gikev2 ? rekey_liveness_hint() : rekey_report_hint();
    sink.send_many(sink.context, &local, hint, &member->record.endpoint, 1);
    delivery_to_standard_port(&sink, &local, hint, &member->record.endpoint, 1);
}

void member_wake(struct core *core, const struct ks_group *group, const struct ks_member *member)
{
    const struct addr local = source_address(core, group);
    if (!member->record.protocol.gikev2)
        core->manager->wake_gdoi(core, &local, member); /* The member may have abandoned that SA. */
    else if (channel_wake(core, group, member))
        return;
    member_wake_by_hint(core, group, member);
}
