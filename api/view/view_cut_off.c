#include "api/view/view_cut_off.h"

#include <stdio.h>

#include "api/http/api_calendar.h"
#include "api/view/view.h"
#include "api/view/view_doc.h"
#include "base/text/time_text.h"

enum { NAMED_MAX = 5, NAMES_LEN_MAX = NAMED_MAX * (ID_TEXT_MAX + 2) + 32 };

static json_t *names_text(const struct cut_off *list)
{
    char names[NAMES_LEN_MAX] = "", name[ID_TEXT_MAX];
    size_t len = 0, named = 0;
    for (; named < list->listed_count && named < NAMED_MAX; named++)
        len += (size_t)snprintf(names + len, sizeof(names) - len, "%s%s", named > 0 ? ", " : "",
                                identity_format(list->listed[named], name));
    if (list->count > named)
        snprintf(names + len, sizeof(names) - len, " and %zu more", list->count - named);
    return view_text(names);
}

json_t *view_cut_off_text(const struct ks_group *group, const struct cut_off *list, bool evicts)
{
    char until[TIME_TEXT_MAX];
    json_t *names = list->count != 0 ? names_text(list) : NULL;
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
