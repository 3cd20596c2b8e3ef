/* gdoi_inspect.h - the relation between decoding a message as a member and inspecting it as the probe. */
#ifndef TESTS_LIB_GDOI_INSPECT_H
#define TESTS_LIB_GDOI_INSPECT_H

#include "proto/wire/unsupported.h"

static inline bool inspect_has_refusal(const struct unsupported_list *list)
{
    for (size_t i = 0; i < list->count; i++)
        if (!list->items[i].is_ignored)
            return true;
    return false;
}

/* A member accepts exactly the messages that the probe decodes without a refusal. Each item names its field. */
static inline bool inspect_agrees(err_t member_err, err_t probe_err, const struct unsupported_list *list)
{
    for (size_t i = 0; i < list->count; i++)
        if (list->items[i].place.field == NULL || list->items[i].reason[0] == '\0')
            return false;
    return (member_err == E_OK) == (probe_err == E_OK && !inspect_has_refusal(list));
}

#endif
