/* names.h - lets a command accept any name that the product prints for a router or a key server. */
#ifndef TOOLS_KSCTL_NAMES_H
#define TOOLS_KSCTL_NAMES_H

#include "tools/ksctl/command.h"

/* Replaces a name that the server cannot resolve: that of a key server, or that of a router where a command
 * needs its address. The caller releases k->named after the command. Prints its errors. */
enum exit_code names_resolve(struct ksctl *k);

#endif
