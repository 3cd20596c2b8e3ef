#include "cluster/state/known_servers.h"

#include <stdio.h>
#include <string.h>

#include "base/text/text_append.h"

struct endpoint known_servers_endpoint(const struct node_record *node)
{
    if (node->role == NODE_WITNESS)
        return (struct endpoint){0};
    return (struct endpoint){node->address, node->advertised.port != 0 ? node->advertised.port : GDOI_PORT};
}

void known_servers_add_node(struct current_servers *current, const struct node_record *node)
{
    struct endpoint at = known_servers_endpoint(node);
    if (at.addr.family == 0 || current->count == KS_NODE_MAX)
        return;
    server_tags_add(&current->tags, server_tag(&at));
    current->raft_ids[current->count++] = node_raft_id(node->id);
}

/* A report outlives its agent if a third-party router takes over the identity. */
static bool has_list(const struct member_record *member, const struct member_status *report)
{
    return report != NULL && report->servers.count != 0 && member->peer_level >= PEER_REPORTS;
}

static bool is_registration_server_current(const struct current_servers *current,
                                           const struct member_record *member)
{
    if (member->former_server != 0)
        return server_tags_has(&current->tags, member->former_server);
    for (size_t i = 0; i < current->count; i++)
        if (current->raft_ids[i] == node_raft_id(member->key_server))
            return true;
    return false;
}

enum known_servers known_servers_judge(const struct current_servers *current,
                                       const struct member_record *member, const struct member_status *report)
{
    if (current->count == 0)
        return KNOWN_SERVERS_ENOUGH;
    if (!has_list(member, report))
        return is_registration_server_current(current, member) ? KNOWN_SERVERS_ENOUGH
                                                               : KNOWN_SERVERS_UNVERIFIED;
    size_t known = server_tags_count_common(&current->tags, &report->servers);
    if (known == 0)
        return KNOWN_SERVERS_NONE;
    return known == 1 && current->tags.count > 1 ? KNOWN_SERVERS_SINGLE : KNOWN_SERVERS_ENOUGH;
}

void known_servers_count(struct known_servers_tally *tally, const struct member_record *member)
{
    char name[ID_TEXT_MAX];
    tally->count++;
    if (tally->named == KNOWN_SERVERS_NAMED_MAX)
        return;
    if (strlen(identity_format(&member->identity, name)) >= KNOWN_SERVERS_NAME_MAX)
        addr_format(&member->endpoint.addr, name);
    snprintf(tally->names[tally->named++], KNOWN_SERVERS_NAME_MAX, "%.*s", KNOWN_SERVERS_NAME_MAX - 1, name);
}

const char *known_servers_warning(enum known_servers verdict, const struct known_servers_tally *tally,
                                  char out[KNOWN_SERVERS_TEXT_MAX])
{
    static const struct {
        const char *finding, *remedy;
    } texts[KNOWN_SERVERS_COUNT] = {
        [KNOWN_SERVERS_SINGLE] =
            {"reported only one of the key servers",
             "Before you remove or move a server, bring each member online or update its "
             "server list"},
        [KNOWN_SERVERS_NONE] = {"reported none of the remaining key servers",
                                "Update servers in gm-agent.conf, or join a server at a former address"},
        [KNOWN_SERVERS_UNVERIFIED] = {"last registered with a key server that was removed or has moved",
                                      "Check that each member's server list has a current key server"},
    };
    char names[KNOWN_SERVERS_NAMED_MAX * (KNOWN_SERVERS_NAME_MAX + 2)] = "";
    for (size_t i = 0; i < tally->named; i++)
        text_append(names, sizeof(names), "%s%s", i > 0 ? ", " : "", tally->names[i]);
    snprintf(out, KNOWN_SERVERS_TEXT_MAX, "%zu member%s %s: %s%s. %s", tally->count,
             tally->count == 1 ? "" : "s", texts[verdict].finding, names,
             tally->count > tally->named ? " and others" : "", texts[verdict].remedy);
    return out;
}

void known_servers_on_vacated(struct ks_apply *a, const struct node_record *node)
{
    const struct endpoint at = known_servers_endpoint(node);
    if (a->state->level < KNOWN_SERVERS_LEVEL)
        return;
    for (size_t i = 0; i < a->state->group_count; i++) {
        struct ks_group *group = a->state->groups[i];
        struct ks_member *member;
        for (size_t cursor = 0; (member = map_next(&group->members, &cursor)) != NULL;) {
            struct member_record *record = &member->record;
            if (record->former_server != 0 || has_list(record, member->report) ||
                memcmp(record->key_server, node->id, NODE_ID_LEN) != 0)
                continue;
            record->former_server = server_tag(&at);
            ks_write_member(a, group, member);
        }
    }
}
