#include "proto/wire/unsupported.h"

#include <stdio.h>
#include <string.h>

#include "proto/wire/isakmp_header.h"

static bool is_same(const struct unsupported_item *item, const struct wire_place *place, const char *reason)
{
    return item->place.payload == place->payload && item->place.attribute == place->attribute &&
           strcmp(item->place.field, place->field) == 0 && strcmp(item->reason, reason) == 0;
}

/* A server repeats the same item in each SAT and each rekey, so only the first occurrence is kept. */
static void add(const struct wire_place *place, const char *reason, bool is_ignored)
{
    struct unsupported_list *list = place->unsupported;
    for (size_t i = 0; i < list->count; i++)
        if (is_same(&list->items[i], place, reason))
            return;
    if (list->count >= (is_ignored ? UNSUPPORTED_IGNORED_MAX : UNSUPPORTED_MAX))
        return;
    struct unsupported_item *item = &list->items[list->count++];
    *item = (struct unsupported_item){.place = *place, .is_ignored = is_ignored};
    snprintf(item->reason, sizeof(item->reason), "%s", reason);
}

err_t unsupported_skip(const struct wire_place *place, err_t err, const char *reason)
{
    if (err == E_OK || place == NULL || place->unsupported == NULL)
        return err;
    add(place, reason != NULL ? reason : err_text(err), false);
    return E_OK;
}

void unsupported_ignore(const struct wire_place *place, const char *reason)
{
    if (place != NULL && place->unsupported != NULL)
        add(place, reason, true);
}

const char *unsupported_find_tek(const struct unsupported_list *list, uint32_t spi)
{
    for (size_t i = 0; i < list->tek_count; i++)
        if (list->teks[i].spi == spi)
            return list->teks[i].name.text;
    return NULL;
}

void unsupported_add_tek(struct unsupported_list *list, uint32_t spi, struct algorithm_name name)
{
    if (list == NULL || list->tek_count == UNSUPPORTED_MAX || unsupported_find_tek(list, spi) != NULL)
        return;
    list->teks[list->tek_count].spi = spi;
    list->teks[list->tek_count++].name = name;
}

void unsupported_locate(struct unsupported_list *list, const char *message, struct bytes clear)
{
    for (size_t i = 0; list != NULL && i < list->count; i++) {
        struct unsupported_item *item = &list->items[i];
        if (item->message != NULL)
            continue;
        item->message = message;
        if (item->place.at != NULL)
            item->offset = ISAKMP_HEADER_LEN + (size_t)(item->place.at - clear.data);
        item->place.at = NULL;
    }
}

size_t unsupported_mark(const struct unsupported_list *list)
{
    return list != NULL ? list->count : 0;
}

void unsupported_rewind(struct unsupported_list *list, size_t mark)
{
    if (list != NULL)
        list->count = mark;
}
