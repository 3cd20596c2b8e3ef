#include "api/inventory/router_labels.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

enum { VALUE_MAX = 64 }; /* A key with this many values, such as a serial number, is never the best. */

static struct bytes labels_of(const struct router *router)
{
    struct branch_record branch;
    return router_read_branch(router, &branch) ? branch.labels : (struct bytes){0};
}

struct bytes router_label(const struct router *router, struct bytes key)
{
    struct bytes rest = labels_of(router), name, value;
    while (bytes_split(&rest, '=', &name) && bytes_split(&rest, '\n', &value))
        if (bytes_equal(name, key))
            return value;
    return bytes_of_text("");
}

/* Returns the position of the text in the set, or max if it is new and the set is full. */
static size_t find_or_add(struct bytes *set, size_t *count, size_t max, struct bytes text)
{
    size_t at = 0;
    while (at < *count && !bytes_equal(set[at], text))
        at++;
    if (at == *count && at < max)
        set[(*count)++] = text;
    return at;
}

/* The best key is on the most routers. Among equals, its values fill the most areas without overflowing them. */
void router_labels_find_keys(const struct router_set *routers, struct label_keys *out)
{
    struct bytes values[LABEL_KEY_MAX][VALUE_MAX];
    size_t value_counts[LABEL_KEY_MAX] = {0}, uses[LABEL_KEY_MAX] = {0}, best_score = 0;
    *out = (struct label_keys){.best = bytes_of_text("")};
    for (size_t i = 0; i < routers->count; i++) {
        struct bytes rest = labels_of(routers->all[i]), key, value;
        while (bytes_split(&rest, '=', &key) && bytes_split(&rest, '\n', &value)) {
            const size_t at = find_or_add(out->keys, &out->count, LABEL_KEY_MAX, key);
            if (at == LABEL_KEY_MAX || value_counts[at] == VALUE_MAX)
                continue;
            uses[at]++;
            find_or_add(values[at], &value_counts[at], VALUE_MAX, value);
        }
    }
    for (size_t i = 0; i < out->count; i++) {
        const size_t areas = value_counts[i] + (uses[i] < routers->count);
        const size_t score = (uses[i] * (AREA_MAX + 1)) + (areas <= AREA_MAX ? areas : 0);
        if (areas > 1 && areas < MIN(routers->count, VALUE_MAX) && score > best_score) {
            best_score = score;
            out->best = out->keys[i];
        }
    }
}

static int compare_values(const void *a, const void *b)
{
    return row_key_order(((const struct area *)a)->value, ((const struct area *)b)->value);
}

static int compare_urgency(const void *first, const void *second)
{
    const struct area *a = first, *b = second;
    if (a->counts.attention != b->counts.attention)
        return a->counts.attention > b->counts.attention ? -1 : 1;
    if (a->size != b->size)
        return a->size > b->size ? -1 : 1;
    return compare_values(a, b);
}

static void merge(struct area *area, const struct area *other)
{
    area->size += other->size;
    area->counts.attention += other->counts.attention;
    area->counts.never_connected += other->counts.never_connected;
    for (size_t i = 0; i < HEALTH_STATE_COUNT; i++)
        area->counts.states[i] += other->counts.states[i];
}

err_t router_labels_divide(const struct router_set *routers, struct bytes key, struct areas *out)
{
    struct area *all = malloc((routers->count + 1) * sizeof(*all));
    size_t count = 0;
    if (all == NULL)
        return E_NO_MEMORY;
    for (size_t i = 0; i < routers->count; i++) {
        all[i] = (struct area){router_label(routers->all[i], key), .value_count = 1, .size = 1};
        health_counts_add(&all[i].counts, routers->all[i]->state, routers->all[i]->cause);
    }
    qsort(all, routers->count, sizeof(*all), compare_values);
    for (size_t i = 0; i < routers->count; i++) {
        if (count > 0 && bytes_equal(all[count - 1].value, all[i].value))
            merge(&all[count - 1], &all[i]);
        else
            all[count++] = all[i];
    }
    if (count > AREA_MAX) {
        struct area *last = &all[AREA_MAX - 1];
        qsort(all, count, sizeof(*all), compare_urgency);
        qsort(all, AREA_MAX - 1, sizeof(*all), compare_values);
        last->value.len = 0;
        for (; count > AREA_MAX; last->value_count++)
            merge(last, &all[--count]);
    }
    *out = (struct areas){key, .count = count};
    memcpy(out->all, all, count * sizeof(*all));
    free(all);
    return E_OK;
}

size_t router_labels_find_area(const struct areas *areas, const struct router *router)
{
    const struct bytes value = router_label(router, areas->key);
    size_t at = 0;
    while (at + 1 < areas->count && !bytes_equal(areas->all[at].value, value))
        at++;
    return at;
}
