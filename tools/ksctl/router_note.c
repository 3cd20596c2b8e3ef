#include "tools/ksctl/router_note.h"

#include <string.h>

enum { MATCHES_SHOWN = 20 };

static void print_router(const json_t *router)
{
    fputs(text_at(router, "identity"), stderr);
    if (is_there(router, "address") && strcmp(text_at(router, "address"), text_at(router, "identity")) != 0)
        fprintf(stderr, ", address %s", text_at(router, "address"));
    if (text_at(router, "site")[0] != '\0')
        fprintf(stderr, ", site %s", text_at(router, "site"));
    fputc('\n', stderr);
}

void router_note_list(const json_t *routers, size_t count)
{
    for (size_t i = 0; i < json_array_size(routers) && i < MATCHES_SHOWN; i++) {
        fputs("  ", stderr);
        print_router(json_array_get(routers, i));
    }
    if (count > MATCHES_SHOWN)
        fprintf(stderr, "  and %zu more\n", count - MATCHES_SHOWN);
}

void router_note_selected(const char *name, const json_t *router)
{
    fprintf(stderr, "ksctl: \"%s\" is router ", name);
    print_router(router);
}

/* An identity takes precedence, or its router could not be named at all. The operator may still have meant another. */
void router_note_others(const char *name, const json_t *others)
{
    if (json_array_size(others) == 0)
        return;
    fprintf(stderr,
            "ksctl: warning: this command applies to the identity \"%s\". That is also the address, site or "
            "certificate name of these routers; to select one of them, give its identity:\n",
            name);
    router_note_list(others, json_array_size(others));
}

void router_note_resolved(const json_t *resolved)
{
    if (json_array_size(value_at(resolved, "others")) != 0)
        router_note_others(text_at(resolved, "name"), value_at(resolved, "others"));
    else if (resolved != NULL)
        router_note_selected(text_at(resolved, "name"), resolved);
}
