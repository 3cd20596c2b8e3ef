/* status_eli.c - "show crypto eli": the crypto engine and the results of the data path's capability tests. */
#include "gm-agent/show/renderers.h"

#include <stdio.h>

static size_t count_working(const struct status_view *view)
{
    size_t n = 0;
    for (size_t i = 0; i < view->ability_count; i++)
        n += view->abilities[i].err == E_OK ? 1 : 0;
    return n;
}

static void add_capabilities(FILE *f, const struct status_view *view)
{
    const char *separator = "";
    for (size_t i = 0; i < view->ability_count; i++) {
        if (view->abilities[i].err != E_OK)
            continue;
        fprintf(f, "%s%s", separator, view->abilities[i].name);
        separator = ", ";
    }
    fprintf(f, "%s\n", separator[0] == '\0' ? "none" : "");
}

static void add_eli(FILE *f, const struct status_view *view, bool detail)
{
    size_t working = count_working(view);
    fprintf(f, "Hardware Encryption : INACTIVE\n Number of hardware crypto engines = 0\n\n");
    fprintf(f, "CryptoEngine Software Crypto Engine details: state = %s\n",
            working != 0 ? "Active" : "Failed");
    fprintf(f, " Data path     : %s\n Capability    : ", view->backend);
    add_capabilities(f, view);
    fprintf(f, " Tested        : %zu, working: %zu\n", view->ability_count, working);
    if (view->engine.reason != NULL)
        fprintf(f, " Engine        : %s (%s)\n", view->engine.name, view->engine.reason);
    else if (view->engine.name != NULL)
        fprintf(f, " Engine        : %s\n", view->engine.name);
    for (size_t i = 0; i < view->ability_count && detail; i++) {
        bool works = view->abilities[i].err == E_OK;
        fprintf(f, "  %-32s %s%s\n", view->abilities[i].name,
                works ? "works" : "refused: ", works ? "" : err_text(view->abilities[i].err));
    }
}

void status_eli_text(FILE *f, const struct status_view *view)
{
    add_eli(f, view, false);
}

void status_eli_detail_text(FILE *f, const struct status_view *view)
{
    add_eli(f, view, true);
}

json_t *status_eli_json(const struct status_view *view)
{
    json_t *list = json_array();
    for (size_t i = 0; i < view->ability_count; i++) {
        const struct datapath_ability *ability = &view->abilities[i];
        json_array_append_new(list, json_pack("{s:s, s:b, s:s}", "name", ability->name, "works",
                                              ability->err == E_OK, "why",
                                              ability->err == E_OK ? "" : err_text(ability->err)));
    }
    return json_pack("{s:s, s:o, s:s?, s:s?}", "backend", view->backend, "abilities", list, "engine",
                     view->engine.name, "engine_reason", view->engine.reason);
}
