/* json_lines.h - gives a command that prints only text a JSON form, {"lines": [...]}, by collecting its standard
 * output. For single-threaded command-line use. */
#ifndef BASE_TEXT_JSON_LINES_H
#define BASE_TEXT_JSON_LINES_H

#include <stdio.h>

#include "base/err.h"

struct json_lines {
    FILE *buffer;
    int stdout_fd;
};

err_t json_lines_begin(struct json_lines *lines);
/* Restores standard output and prints the object. */
void json_lines_end(struct json_lines *lines);

#endif
