/* names.h - lets a command accept any name that the product prints for a router or a key server. */
#ifndef TOOLS_KSCTL_NAMES_H
#define TOOLS_KSCTL_NAMES_H

#include "tools/ksctl/command.h"

/* Replaces the names among the command's words and options. They then point into k, and the caller releases
 * k->named after the command. A router's name that matches nothing stays as typed. Prints its errors. */
enum exit_code names_resolve(struct ksctl *k);

#endif
