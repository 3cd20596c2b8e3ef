/* conf_text.h - JSON as text of a configuration file: an object is a group, an array a list. So one reader serves
 * files and requests, and what it reads can be written down again. */
#ifndef API_VIEW_CONF_TEXT_H
#define API_VIEW_CONF_TEXT_H

#include <jansson.h>

#include "base/err.h"

enum { CONF_TEXT_WHY_MAX = 200 };

struct conf_text {
    char *data; /* heap, NUL-ended */
    size_t len;
    size_t cap;
};

/* The members of the object, one after the other. E_RANGE: something in it has no place in such a file (null, a
 * name with a blank, a fraction, too deep); why says what and where. E_NO_MEMORY. */
err_t conf_text_write(struct conf_text *out, const json_t *object, char why[CONF_TEXT_WHY_MAX]);
void conf_text_close(struct conf_text *text); /* wipes: it may hold secrets */
/* The same for JSON: all strings are wiped, then the reference is given back. NULL is fine. */
void json_wipe(json_t *json);

#endif
