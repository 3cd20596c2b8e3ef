#include "cluster/status/readiness.h"

#include <stdio.h>
#include <string.h>

static const struct {
    enum service service;
    bool ready;
    const char *text;
} rows[] = {
#define CONDITION(name, service, status, finding, text) {service, (status) == 200, text},
#include "cluster/status/condition.def"
#undef CONDITION
    [CONDITION_NONE] = {SERVE_ALL, true, ""},
};
_Static_assert(CONDITION_NONE < 64, "a condition_set has one bit for each row");

/* This runs for every datagram, so it visits only the rows that hold: normally none. */
struct readiness readiness_of(condition_set conditions)
{
    enum condition cause = conditions != 0 ? (enum condition)__builtin_ctzll(conditions) : CONDITION_NONE;
    enum service service = SERVE_ALL;
    for (condition_set rest = conditions; rest != 0; rest &= rest - 1)
        if (rows[__builtin_ctzll(rest)].service < service)
            service = rows[__builtin_ctzll(rest)].service;
    bool minority = service == SERVE_COMMITTED && (conditions & CONDITION_BIT(MINORITY)) != 0;
    return (struct readiness){cause, rows[cause].ready, service, service == SERVE_ALL || minority};
}

const char *condition_text(enum condition condition)
{
    return rows[condition].text;
}

char *condition_format(enum condition condition, const char *detail, char out[READINESS_TEXT_MAX])
{
    const char *text = rows[condition].text, *slot = strstr(text, "%s");
    if (slot == NULL)
        snprintf(out, READINESS_TEXT_MAX, "%s", text);
    else
        snprintf(out, READINESS_TEXT_MAX, "%.*s%s%s", (int)(slot - text), text, detail, slot + 2);
    return out;
}
