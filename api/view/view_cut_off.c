#include "api/view/view_cut_off.h"

#include <stdio.h>
#include <stdlib.h>

#include "api/http/api_calendar.h"
#include "api/view/view.h"
#include "api/view/view_doc.h"
#include "base/text/time_text.h"

enum { NAMED_MAX = 5 };

#define IF_REACHABLE ", provided that the router reaches a key server"

static json_t *names_text(const struct cut_off *list, size_t named_max)
{
    const size_t size = (named_max * (ID_TEXT_MAX + 2)) + 32;
    char *names = calloc(1, size), name[ID_TEXT_MAX];
    size_t len = 0, named = 0;
    if (names == NULL)
        return NULL;
    for (; named < list->listed_count && named < named_max; named++)
        len += (size_t)snprintf(names + len, size - len, "%s%s", named > 0 ? ", " : "",
                                identity_format(list->listed[named], name));
    if (list->count > named)
        snprintf(names + len, size - len, " and %zu more", list->count - named);
    json_t *text = view_text(names);
    free(names);
    return text;
}

void view_add_third_party(json_t *findings, const struct ks_group *group, const struct cut_off *routers)
{
    json_t *names = routers->count != 0 ? names_text(routers, CUT_OFF_LISTED_MAX) : NULL;
    if (names != NULL)
        json_array_append_new(
            findings,
            json_sprintf(
                "group %s: third-party routers accept the old keys, and lose contact with the agents, "
                "until they register again; once the log shows KS_GROUP_RESET, run 'clear crypto gdoi' on "
                "%s" IF_REACHABLE,
                group->record.config.name, json_string_value(names)));
    json_decref(names);
}

json_t *view_with_third_party(json_t *summary, const struct cut_off *routers)
{
    json_t *names = summary != NULL && routers->count != 0 ? names_text(routers, NAMED_MAX) : NULL;
    if (names == NULL)
        return summary;
    json_t *text = json_sprintf("%s; now run 'clear crypto gdoi' on %s" IF_REACHABLE,
                                json_string_value(summary), json_string_value(names));
    json_decref(names);
    json_decref(summary);
    return text;
}

json_t *view_cut_off_text(const struct ks_group *group, const struct cut_off *list, bool evicts)
{
    char until[TIME_TEXT_MAX];
    json_t *names = list->count != 0 ? names_text(list, NAMED_MAX) : NULL;
    if (names == NULL)
        return NULL;
    json_t *text = json_sprintf("group %s: the key servers cannot reach %s; without the new keys, %s "
                                "disconnected from the other sites%s%s",
                                group->record.config.name, json_string_value(names),
                                list->count == 1 ? "that branch is" : "those branches are",
                                evicts ? ", and may accept a removed router until " : "",
                                evicts ? time_text_seconds(api_calendar_ms(list->until_ms), until) : "");
    json_decref(names);
    return text;
}

json_t *view_cut_off(const struct ks_group *group, const struct cut_off *list, bool evicts)
{
    if (list->count == 0)
        return NULL;
    json_t *branches = json_array();
    for (size_t i = 0; i < list->listed_count; i++)
        branches = view_append(branches, view_identity(list->listed[i]));
    return json_pack("{s:s, s:I, s:o, s:o, s:o}", "group", group->record.config.name, "count",
                     (json_int_t)list->count, "branches", branches, "keys_expire", view_time(list->until_ms),
                     "text", view_cut_off_text(group, list, evicts));
}
