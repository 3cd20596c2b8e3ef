/* paging.h - the limit and cursor parameters of lists. A row cursor is the key of the previous page's last row,
 * in hexadecimal. */
#ifndef API_HANDLERS_PAGING_H
#define API_HANDLERS_PAGING_H

#include "api/route.h"
#include "storage/record.h"

enum { PAGE_DEFAULT = 100, PAGE_MAX = 1000 };

struct paging {
    uint64_t limit, count;
    struct row_key after; /* empty for the first page */
    struct row_key last;
    size_t prefix_len;
    bool has_more;
};

/* These return false after putting a problem in the reply. *limit is unchanged if the parameter is absent. */
bool paging_read_limit(const struct call *call, struct reply *reply, uint64_t max, uint64_t *limit);
bool paging_reject_cursor(struct reply *reply);
/* Reads the limit and a row cursor. prefix is the common start of all keys, which cursors omit; it may be NULL. */
bool paging_init(struct paging *out, const struct call *call, struct reply *reply, uint64_t limit,
                 uint64_t max, const struct row_key *prefix);

/* Appends a cursor's bytes to the key. Returns false if the text is empty, too long or not hexadecimal. */
bool paging_parse_key(const char *text, struct row_key *key);
/* Returns NULL for the first page. */
const struct row_key *paging_after(const struct paging *paging);
/* Counts a row and returns true, unless the page is full. */
bool paging_add(struct paging *paging, struct bytes key);
/* Returns the cursor of the next page, or JSON null. */
json_t *paging_next(const struct paging *paging);

#endif
