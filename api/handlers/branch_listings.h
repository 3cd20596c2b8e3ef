/* branch_listings.h - keeps a survey between the pages of a listing by identity, so that listing all routers
 * takes linear time.
 *
 * A first page always gets a new survey, and does not keep it. A later page reuses the selection and the totals of
 * the page before it, but reads and judges its own routers again. It needs a new survey if one of their verdicts
 * has changed, if the audit log has grown, or after LISTING_AGE_MS_MAX. No transaction stays open.
 *
 * The HTTP threads share api_options.listings. If that is NULL, nothing is kept. */
#ifndef API_HANDLERS_BRANCH_LISTINGS_H
#define API_HANDLERS_BRANCH_LISTINGS_H

#include "api/handlers/branch_query.h"

enum { LISTINGS_MAX = 4, LISTING_AGE_MS_MAX = 30000 };

struct branch_listings *branch_listings_open(void); /* NULL if there is no memory */
void branch_listings_free(struct branch_listings *listings);

/* Renders the page, or returns NULL if there is no memory. Only the page's own routers have valid rows. */
typedef json_t *(*branch_page_fn)(struct survey *survey, const struct branch_query *query,
                                  const struct branch_page *page);
/* Selects a page in the call's transaction, and renders it. The errors are those of survey_init. */
err_t branch_listings_page(const struct call *call, const struct branch_query *query, branch_page_fn render,
                           json_t **out);

#endif
