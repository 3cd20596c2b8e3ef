#include "gm-agent/explain/summary.h"

#include <inttypes.h>
#include <jansson.h>
#include <stdio.h>
#include <string.h>

#include "base/text/time_text.h"

#define STATE_LABEL "State:            "

static void print_field(FILE *f, const char *label, const char *value)
{
    if (value[0] != '\0')
        fprintf(f, "%s:%*s%s\n", label, (int)(sizeof(STATE_LABEL) - 2 - strlen(label)), "", value);
}

/* Returns the wall-clock time at which traffic stops, or NULL if the member cannot send now. */
static const char *traffic_stops(const struct status_view *status, uint64_t *left_s, char out[TIME_TEXT_MAX])
{
    const uint64_t at_ms = agent_traffic_stops_ms(status->agent, status->now_ms);
    *left_s = status_left_s(at_ms, status->now_ms);
    return at_ms > status->now_ms ? time_text_seconds(status->wall_ms + (at_ms - status->now_ms), out) : NULL;
}

static void print_traffic_stops(FILE *f, const struct status_view *status)
{
    char text[CONDITION_TEXT_MAX], at[TIME_TEXT_MAX];
    uint64_t left_s = 0;
    if (traffic_stops(status, &left_s, at) != NULL)
        snprintf(text, sizeof(text),
                 "in %" PRIu64 " h %" PRIu64 " min %" PRIu64
                 " s (%s) at the latest if no key server is reached",
                 left_s / 3600, left_s / 60 % 60, left_s % 60, at);
    else
        snprintf(text, sizeof(text), "%s",
                 status->inherited ? "when the previous agent's key expires in the kernel"
                                   : "now: the member has no key that it can send with");
    print_field(f, "Traffic stops", text);
}

static void print_member(FILE *f, const struct explain_view *view)
{
    char text[CONDITION_TEXT_MAX], address[ADDR_TEXT_MAX], id[ID_TEXT_MAX];
    const struct status_view *status = view->status;
    const struct agent *agent = status->agent;
    const struct tek_entry *newest = tek_table_longest(&agent->keys.teks, status->now_ms);
    snprintf(text, sizeof(text), "%s (identity %.64s)", agent->config->group_name,
             identity_format(&agent->config->group, id));
    print_field(f, "Group", text);
    snprintf(text, sizeof(text), "%s (%s), registered %" PRIu64 " s ago",
             addr_format(&agent->keys.registered_with.addr, address),
             agent->config->gikev2 ? "G-IKEv2" : "GDOI", (status->now_ms - agent->keys.registered_ms) / 1000);
    print_field(f, "Key server", agent->keys.registered ? text : "not registered");
    print_field(f, "Backend", status->backend);
    if (newest != NULL)
        snprintf(text, sizeof(text), "%zu installed; the newest expires in %" PRIu64 " s",
                 agent->keys.teks.count, status_left_s(newest->expires_ms, status->now_ms));
    print_field(f, "Traffic keys", newest != NULL ? text : "none");
    print_traffic_stops(f, status);
    const bool encrypts = gm_keys_mode(&agent->keys) != GROUP_MODE_RECEIVE_ONLY;
    for (enum protection p = PROTECTION_COUNT; p-- > 0;)
        print_field(f, protection_label(p, encrypts), router_networks_text(view->networks, p, text));
}

size_t summary_text(const struct explain_view *view, char *out, size_t cap)
{
    char remedy[CONDITION_REMEDY_MAX];
    const struct condition_list *list = view->conditions;
    FILE *f = fmemopen(out, cap, "w");
    if (f == NULL)
        return 0;
    fprintf(f, STATE_LABEL "%s\n", agent_state_name(condition_state(list)));
    print_member(f, view);
    for (const struct held_condition *held = list->items; held < list->items + list->count; held++) {
        const struct agent_condition_info *info = &agent_condition_table[held->id];
        fprintf(f, "\n%-8s %s (%s)\n%-8s %s\n",
                info->state == AGENT_HEALTHY ? "note" : agent_state_name(info->state), held->reason,
                info->name, "", condition_remedy(held->id, &view->status->agent->addresses, remedy));
    }
    fclose(f);
    return strnlen(out, cap - 1);
}

static json_t *conditions_json(const struct condition_list *list, const struct gm_addresses *addresses)
{
    char remedy[CONDITION_REMEDY_MAX];
    json_t *array = json_array();
    for (const struct held_condition *held = list->items; held < list->items + list->count; held++) {
        const struct agent_condition_info *info = &agent_condition_table[held->id];
        json_array_append_new(array, json_pack("{s:s, s:s, s:s, s:s}", "cause", info->name, "state",
                                               agent_state_name(info->state), "reason", held->reason,
                                               "remedy", condition_remedy(held->id, addresses, remedy)));
    }
    return array;
}

static json_t *networks_json(const struct local_networks *networks)
{
    static const char *const words[PROTECTION_COUNT] = {"none", "partial", "full"};
    char text[PREFIX_TEXT_MAX];
    json_t *array = json_array();
    for (const struct local_network *n = networks->list; n < networks->list + networks->count; n++)
        json_array_append_new(array, json_pack("{s:s, s:s}", "network", prefix_format(&n->prefix, text),
                                               "protection", words[n->protection]));
    return array;
}

size_t summary_json(const struct explain_view *view, char *out, size_t cap)
{
    char address[ADDR_TEXT_MAX], at[TIME_TEXT_MAX], remedy[CONDITION_REMEDY_MAX];
    const struct status_view *status = view->status;
    uint64_t stops_in_s = 0;
    const char *stops_at = traffic_stops(status, &stops_in_s, at);
    const struct agent *agent = status->agent;
    const struct tek_entry *newest = tek_table_longest(&agent->keys.teks, status->now_ms);
    const enum agent_state state = condition_state(view->conditions);
    const struct held_condition *worst = state != AGENT_HEALTHY ? &view->conditions->items[0] : NULL;
    const struct agent_condition_info *info = worst != NULL ? &agent_condition_table[worst->id] : NULL;
    json_t *keys =
        json_pack("{s:I, s:I}", "count", (json_int_t)agent->keys.teks.count, "expire_in_s",
                  (json_int_t)(newest != NULL ? status_left_s(newest->expires_ms, status->now_ms) : 0));
    json_t *root = json_pack(
        "{s:s, s:s?, s:s?, s:s?, s:o, s:s, s:s?, s:s, s:s, s:s, s:o, s:o, s:o, s:s?}", "state",
        agent_state_name(state), "cause", info != NULL ? info->name : NULL, "reason",
        worst != NULL ? worst->reason : NULL, "remedy",
        worst != NULL ? condition_remedy(worst->id, &agent->addresses, remedy) : NULL, "conditions",
        conditions_json(view->conditions, &agent->addresses), "group", agent->config->group_name, "server",
        agent->keys.registered ? addr_format(&agent->keys.registered_with.addr, address) : NULL, "protocol",
        agent->config->gikev2 ? "gikev2" : "gdoi", "backend", status->backend, "mode",
        gm_keys_mode_name(&agent->keys), "keys", keys, "networks", networks_json(view->networks),
        "traffic_stops_in_s",
        stops_at == NULL && status->inherited ? json_null() : json_integer((json_int_t)stops_in_s),
        "traffic_stops_at", stops_at);
    return explain_dump(root, out, cap);
}

bool summary_read_state(const char *answer, enum agent_state *out)
{
    json_t *root = json_loads(answer, 0, NULL);
    const char *name = json_string_value(json_object_get(root, "state"));
    bool found = false;
    if (strncmp(answer, STATE_LABEL, strlen(STATE_LABEL)) == 0)
        name = answer + strlen(STATE_LABEL);
    for (enum agent_state state = 0; state <= AGENT_FAILED && name != NULL && !found; state++) {
        found = strncmp(name, agent_state_name(state), strlen(agent_state_name(state))) == 0;
        *out = state;
    }
    json_decref(root);
    return found;
}
