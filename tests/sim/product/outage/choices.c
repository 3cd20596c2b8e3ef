/* choices.c - draws one row of choices.def for each dimension. */
#include <string.h>

#include "tests/sim/product/outage/trial.h"

static const struct {
    enum dimension dimension;
    const char *name;
    unsigned weight;
} rows[] = {
#define CHOICE(dimension, id, name, weight) {dimension, name, weight},
#include "tests/sim/product/outage/choices.def"
};

/* Consumes one name of a comma-separated list. Returns CHOICE_COUNT if it is unknown. */
static enum choice next_name(const char **list)
{
    size_t len = strcspn(*list, ",");
    enum choice c = 0;
    while (c < CHOICE_COUNT && (strlen(rows[c].name) != len || strncmp(rows[c].name, *list, len) != 0))
        c++;
    *list += len + ((*list)[len] == ',');
    return c;
}

bool choices_are_known(const char *only)
{
    while (only != NULL && *only != '\0')
        if (next_name(&only) == CHOICE_COUNT)
            return false;
    return true;
}

void choices_draw(struct trial *t, enum dimension first)
{
    unsigned totals[DIMENSION_COUNT] = {0};
    for (enum choice c = 0; c < CHOICE_COUNT; c++) {
        enum dimension d = rows[c].dimension;
        const bool is_drawn = d >= CLOCKS || settings_are(SETTINGS_VARIED);
        const bool is_first = c == 0 || rows[c - 1].dimension != d;
        totals[d] += rows[c].weight;
        if (d >= first && (is_drawn ? draw(t, totals[d]) < rows[c].weight : is_first))
            t->choices[d] = c;
    }
    if (chosen(t, WITH_REBOOT) && draw(t, 2) == 0)
        t->choices[OPERATION] = WITH_KEK_RENEWAL;
    /* Time notices do not apply to AES-GCM, so a pause loses traffic there. Only --only combines them. */
    if (chosen(t, WITH_GCM_REPLAY) &&
        (chosen(t, WITH_PAUSE) || chosen(t, WITH_LONG_PAUSE) || chosen(t, WITH_BRANCH_PAUSE)))
        t->choices[INCIDENT] = WITH_WRONG_CLOCK;
    for (const char *list = t->only; list != NULL && *list != '\0';) {
        enum choice c = next_name(&list);
        t->choices[rows[c].dimension] = c;
    }
    size_t len = 0;
    for (enum dimension d = 0; d < DIMENSION_COUNT; d++) {
        len +=
            (size_t)snprintf(t->title + len, TITLE_MAX - len, "%s%s", d > 0 ? "," : "", choices_name(t, d));
        tally("outage with", choices_name(t, d));
    }
    sim_trace(t->sim, "trial: %s", t->title);
}

const char *choices_name(const struct trial *t, enum dimension dimension)
{
    return rows[t->choices[dimension]].name;
}

bool chosen(const struct trial *t, enum choice choice)
{
    return t->choices[rows[choice].dimension] == choice;
}
