/* router_note.h - reports on standard error which routers a name refers to. */
#ifndef TOOLS_KSCTL_ROUTER_NOTE_H
#define TOOLS_KSCTL_ROUTER_NOTE_H

#include "tools/ksctl/ksctl.h"

void router_note_list(const json_t *routers, size_t count); /* count can exceed the array */
void router_note_selected(const char *name, const json_t *router);
void router_note_others(const char *name, const json_t *others);
void router_note_resolved(const json_t *resolved); /* that field of a response, or NULL */

#endif
