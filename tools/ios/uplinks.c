#include "tools/ios/uplinks.h"

const struct ios_statement *ios_interface_take(struct ios_report *report, const struct ios_statement *root,
                                               const char *const *name, enum ios_kind kind)
{
    const struct ios_statement *found = NULL;
    IOS_EACH (interface, root, IOS_INTERFACE)
        if (ios_interface_compare(interface->arg, name) == 0 &&
            ios_child(ios_keep(report, interface), kind) != NULL)
            found = ios_child(interface, kind);
    return found != NULL && found->arg[0][0] != '\0' ? ios_keep(report, found) : NULL;
}

static void add_uplink(struct ios_report *report, const struct ios_statement *use, struct ios_uplinks *out)
{
    ios_keep(report, use->parent);
    ios_note(report, use, IOS_CHANGED,
             "uplink wan%zu; replace this name and lan0 with the Linux interface names", out->count);
    if (ios_chose(use, "redundancy"))
        ios_note(report, use, IOS_WARNING, "the standby group is not imported");
    out->interfaces[out->count++] = use->parent;
}

bool ios_uplinks_find(struct ios_report *report, const struct ios_statement *group, struct ios_uplinks *out)
{
    *out = (struct ios_uplinks){0};
    IOS_EACH_NAMED (reference, group->config, IOS_MAP_GROUP, group->arg[0]) {
        if (out->map != NULL)
            ios_note(report, reference->parent, IOS_ERROR,
                     "the crypto map on line %u already uses this group; merge the two",
                     out->map->line.number);
        out->map = ios_keep(report, ios_keep(report, reference)->parent);
    }
    IOS_EACH_NAMED (use, group->config, IOS_INTERFACE_MAP, out->map != NULL ? out->map->arg[0] : "") {
        if (out->count == GM_XFRM_WAN_MAX) {
            ios_note(report, use, IOS_ERROR, "expected at most %d uplinks", GM_XFRM_WAN_MAX);
            break;
        }
        add_uplink(report, use, out);
    }
    if (out->count == 0)
        ios_note(report, group, IOS_ERROR,
                 "the group has no \"server local\", and no interface has a crypto map that uses it");
    return out->count > 0;
}

/* first is the first entry of a crypto map. */
static void report_map(struct ios_report *report, const struct ios_statement *first)
{
    const struct ios_statement *used = first;
    while (used != NULL && !ios_is_reported(report, used))
        used = used->next_named;
    for (const struct ios_statement *entry = first; entry != NULL; entry = entry->next_named) {
        const struct ios_statement *reference = ios_child(entry, IOS_MAP_GROUP);
        bool is_gdoi = reference != NULL || ios_chose(entry, "gdoi") || ios_chose(entry, "gkm");
        if (ios_is_reported(report, entry))
            continue;
        if (is_gdoi &&
            (reference == NULL || ios_named(entry->config, IOS_GROUP, reference->arg[0]) == NULL)) {
            /* Its lines still count, because one of them may be a mistyped "set group". */
            ios_note(report, entry, IOS_CHANGED, "omitted: this entry names no defined group");
            ios_note(report, reference, IOS_CHANGED, "omitted with line %u", entry->line.number);
            ios_note(report, ios_child(entry, IOS_MAP_ACL), IOS_CHANGED, "omitted with line %u",
                     entry->line.number);
        } else if (!is_gdoi && used != NULL) {
            ios_decide(report, entry, IOS_DECIDE_RESTRICTION,
                       "this entry protects traffic of the uplinks with another VPN. Accept to leave that "
                       "traffic to "
                       "the group's ACL, which may pass it in cleartext");
            ios_omit(report, entry, "omitted: only GDOI entries are imported");
        }
    }
    if (used == NULL)
        return;
    IOS_EACH_NAMED (line, first->config, IOS_MAP_RESTRICTION, first->arg[0])
        ios_decide(report, line, IOS_DECIDE_RESTRICTION,
                   "a crypto map cannot restrict its peers. Accept to drop the restriction");
}

static void report_interface(struct ios_report *report, const struct ios_statement *interface)
{
    static const enum ios_kind kinds[] = {IOS_INTERFACE_ADDRESS, IOS_INTERFACE_VRF, IOS_INTERFACE_MAP,
                                          IOS_INTERFACE_FILTER};
    bool is_uplink = false;
    IOS_EACH (use, interface, IOS_INTERFACE_MAP)
        is_uplink |= ios_is_reported(report, use);
    IOS_EACH (filter, is_uplink ? interface : NULL, IOS_INTERFACE_FILTER)
        ios_decide(
            report, filter, IOS_DECIDE_RESTRICTION,
            "this filter may keep cleartext off the uplink. Accept to omit it, then set datapath.fail_close "
            "or configure a firewall");
    for (size_t i = 0; i < ARRAY_LEN(kinds); i++)
        IOS_EACH (line, interface, kinds[i])
            if (!ios_is_reported(report, line))
                ios_note(report, line, IOS_CHANGED, "omitted: configure the Linux interface separately");
}

void ios_uplinks_report_rest(struct ios_report *report, const struct ios_config *config)
{
    IOS_EACH (entry, &config->root, IOS_MAP)
        if (entry == ios_named(config, IOS_MAP, entry->arg[0]))
            report_map(report, entry);
    IOS_EACH (interface, &config->root, IOS_INTERFACE)
        if (ios_is_reported(report, interface))
            report_interface(report, interface);
}
