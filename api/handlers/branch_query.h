/* branch_query.h - the parameters of the branch list: which routers of a survey it shows, and in which order. */
#ifndef API_HANDLERS_BRANCH_QUERY_H
#define API_HANDLERS_BRANCH_QUERY_H

#include "api/inventory/survey.h"
#include "api/route.h"

enum { BRANCH_PLACE_MAX = 8 + 1 + BRANCH_SITE_MAX + ROW_KEY_MAX }; /* bytes of an encoded branch_place */

enum branch_sort {
    SORT_IDENTITY,
    SORT_SITE,
    SORT_STATE,
    SORT_BACKEND,
    SORT_VERSION,
    SORT_CONTACT,
    SORT_COUNT
};

/* A position in the list. The fields are compared in this order. */
struct branch_place {
    uint64_t number;
    struct bytes text; /* in any letter case */
    struct bytes key;
    struct router *router; /* NULL for a cursor */
};

struct branch_query {
    const char *text, *name; /* NULL: any */
    const char *label;       /* as key=value; NULL: any */
    uint32_t group_id;       /* 0: any */
    unsigned states;         /* a set of enum health_state, and of the attention bit; 0: any */
    enum health_cause cause; /* CAUSE_NONE: any */
    bool is_unverified;      /* only the routers of sites whose paths are not verified */
    enum branch_sort sort;
    bool descending;
    uint64_t limit;
    struct branch_place first; /* of the page; its key is empty for the first page */
    uint8_t cursor[BRANCH_PLACE_MAX];
};

struct branch_page {
    struct health_counts counts; /* before the filters by state, cause and paths */
    size_t total;
    struct branch_place *places; /* from the cursor on, in order; on the heap */
    size_t count;
};

/* Returns false after putting a problem in the reply. *out must not be moved. */
bool branch_query_read(struct branch_query *out, struct call *call, struct reply *reply);
/* The caller frees out->places, even after an error. The errors are those of survey_init. */
err_t branch_query_run(const struct branch_query *query, struct survey *survey, struct branch_page *out);
/* The cursor of the page that begins at this place. */
json_t *branch_query_cursor(const struct branch_query *query, const struct branch_place *place);

#endif
