/* conf_scan.h - prepares the text of a configuration file for libconfig; used by conf.c only.
 * libconfig 1.5 silently wraps an integer without L at 32 bits (5000000000 becomes 705032704) and opens
 * the files of @include unchecked. So every integer gets its L, and what would be read wrongly is refused, in words that name what
 * people write: units, yes and no, quotes of a word processor, a missing comma. Line numbers stay as they are. */
#ifndef BASE_CONF_CONF_SCAN_H
#define BASE_CONF_CONF_SCAN_H

#include <stdbool.h>
#include <stddef.h>

#include "base/conf/conf.h"

enum {
    CONF_NAMES_MAX = 128, /* settings of one group: libconfig compares each with all before it */
    /* libconfig builds the whole tree before a setting is checked. These bounds admit the largest policy. */
    CONF_ENTRIES_MAX = 32768,       /* of a list at the top level */
    CONF_NESTED_ENTRIES_MAX = 4096, /* of any other list */
    CONF_CONTAINERS_MAX = 65536,    /* groups and lists in the file */
    CONF_VALUES_MAX = 2500000,      /* settings and list entries in the file */
    /* Stricter limits for text from a request. They admit the largest groups together with 15 names for every key. */
    CONF_SENT_NAMES_MAX = 32,
    CONF_SENT_NAME_BYTES_MAX = 2 << 20, /* of all setting names; twice what the largest policy has */
    CONF_SENT_VALUES_MAX = 500000,
    CONF_SAID_MAX = 120,
};

enum conf_last {
    CONF_LAST_OTHER,
    CONF_LAST_SIGN /* = : */,
    CONF_LAST_COMMA,
    CONF_LAST_VALUE,
    CONF_LAST_STRING
};

struct conf_scan {
    const char *text; /* in: not NUL-ended, UTF-8 (saved_text) */
    size_t len;
    bool is_sent; /* in: the CONF_SENT_ bounds apply */
    char *out;    /* in: at least 2 * len + 1 bytes; the result, NUL-ended */
    size_t out_len;
    size_t at;
    unsigned line;    /* where scanning stands, from 1 */
    const char *what; /* after E_CONFIG: what is wrong on that line; static text, or said */
    char said[CONF_SAID_MAX];
    unsigned depth;                     /* of what is open where scanning stands: { ( [ */
    unsigned opened[CONF_DEPTH_MAX];    /* the line of each */
    char kinds[CONF_DEPTH_MAX + 1];     /* and its bracket; [0]: the file itself */
    unsigned names[CONF_DEPTH_MAX + 1]; /* settings or list entries in it so far */
    unsigned containers, values;        /* in the file so far */
    size_t name_bytes;                  /* of all setting names so far */
    enum conf_last last;                /* what stands before, blanks and comments aside */
    size_t comma;                       /* where the last one stands in out */
};

err_t conf_scan(struct conf_scan *scan);

#endif
