/* parser.h - assigns each line of an IOS configuration to its block. No command is discarded: a line that the
 * grammar lacks becomes an unknown statement. References by name are left unresolved.
 *
 * A known statement is placed as IOS would place it, whatever its indentation, because pasting often loses that.
 * Indentation only helps to place unknown lines. */
#ifndef IOS_PARSER_H
#define IOS_PARSER_H

#include "base/wire.h"
#include "tools/ios/statement.h"

enum { IOS_LINE_MAX = 250000 };

/* E_RANGE: the file is not text. E_LIMIT: it has too many lines. The caller closes *out in every case. */
err_t ios_parse(struct ios_config *out, const char *name, struct bytes file);

#endif
