/* names.h - lets a command accept any name that the product prints for a router or a key server.
 *
 * The argument's type in the synopsis decides what replaces the name:
 *   NODE     the node ID
 *   ROUTER   the identity in the branch list
 *   MEMBER   the identity under which the router registers
 *   ADDRESS  the router's address; an address stays as it is, because it may be that of a new router */
#ifndef TOOLS_KSCTL_NAMES_H
#define TOOLS_KSCTL_NAMES_H

#include "tools/ksctl/ksctl.h"

/* Replaces the names among the command's words and options. They then point into k, and the caller releases
 * k->named after the command. A router's name that matches nothing stays as typed. Prints its errors. */
enum exit_code names_resolve(struct ksctl *k, const struct command *command);

#endif
