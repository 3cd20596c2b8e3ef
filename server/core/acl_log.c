#include "server/core/acl_log.h"

#include "base/event.h"
#include "proto/group/policy_flat.h"
#include "proto/group/policy_review.h"
#include "proto/wire/vendor_id.h"
#include "storage/group_setting.h"

void acl_log_findings(const struct group_config *config, bool has_limited_members)
{
    struct policy_finding findings[POLICY_FINDING_MAX];
    struct policy_flat flat;
    char text[POLICY_FINDING_TEXT_MAX], entries[POLICY_UNTOLD_TEXT_MAX];
    size_t count = policy_review(config->selectors, config->selector_count, findings);
    for (size_t i = 0; i < count; i++)
        event(POLICY_ENTRY_IDLE, config->name, policy_finding_format(&findings[i], text));
    policy_flatten(&flat, config->selectors, config->selector_count);
    if (!policy_fits(config->selectors, config->selector_count, PEER_FIRST))
        event(POLICY_LONG, config->name);
    if (flat.untold_count != 0 && group_serves_routers(config, has_limited_members))
        event(POLICY_ENTRY_PRIVATE, config->name, policy_untold_format(&flat, entries));
}
