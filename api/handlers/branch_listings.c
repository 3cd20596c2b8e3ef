#include "api/handlers/branch_listings.h"

#include <inttypes.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

enum { SCOPE_MAX = TARGET_MAX + 128 };

struct listing {
    char scope[SCOPE_MAX]; /* the filters, and the state of the store that they were applied to */
    uint64_t created_ms;
    struct router_set routers;
    uint8_t *row_keys;           /* holds the keys of each selected router */
    struct branch_place *places; /* page.places points into this array */
    struct branch_page page;     /* the next one */
};

struct branch_listings {
    pthread_mutex_t lock;
    struct listing *slots[LISTINGS_MAX]; /* A request takes its listing out while it uses it. */
};

static void listing_free(struct listing *listing)
{
    if (listing == NULL)
        return;
    router_set_close(&listing->routers);
    free(listing->row_keys);
    free(listing->places);
    free(listing);
}

struct branch_listings *branch_listings_open(void)
{
    struct branch_listings *listings = calloc(1, sizeof(*listings));
    if (listings != NULL)
        pthread_mutex_init(&listings->lock, NULL);
    return listings;
}

void branch_listings_free(struct branch_listings *listings)
{
    if (listings == NULL)
        return;
    for (size_t i = 0; i < LISTINGS_MAX; i++)
        listing_free(listings->slots[i]);
    pthread_mutex_destroy(&listings->lock);
    free(listings);
}

/* Returns the listing that continues at the cursor, or NULL. Also frees the expired ones. */
static struct listing *take(struct branch_listings *listings, const char *scope, struct bytes cursor,
                            uint64_t now_ms)
{
    struct listing *found = NULL;
    pthread_mutex_lock(&listings->lock);
    for (size_t i = 0; i < LISTINGS_MAX; i++) {
        struct listing *listing = listings->slots[i];
        if (listing == NULL)
            continue;
        if (llabs((long long)(now_ms - listing->created_ms)) > LISTING_AGE_MS_MAX) {
            listing_free(listing);
            listings->slots[i] = NULL;
        } else if (bytes_equal(listing->page.places->key, cursor)) {
            /* An abandoned listing must not serve a newer one, so only the newest at this cursor survives. */
            bool is_best = strcmp(listing->scope, scope) == 0 &&
                           (found == NULL || listing->created_ms >= found->created_ms);
            listing_free(is_best ? found : listing);
            found = is_best ? listing : found;
            listings->slots[i] = NULL;
        }
    }
    pthread_mutex_unlock(&listings->lock);
    return found;
}

/* Replaces the oldest listing if no slot is free. */
static void put(struct branch_listings *listings, struct listing *listing)
{
    struct listing **slots = listings->slots;
    size_t at = 0;
    pthread_mutex_lock(&listings->lock);
    for (size_t i = 1; i < LISTINGS_MAX && slots[at] != NULL; i++)
        if (slots[i] == NULL || slots[i]->created_ms < slots[at]->created_ms)
            at = i;
    listing_free(slots[at]);
    slots[at] = listing;
    pthread_mutex_unlock(&listings->lock);
}

static bool read_audit_number(void *number, struct bytes key, struct bytes row)
{
    struct reader r = reader_over(key);
    (void)row;
    *(uint64_t *)number = read_u64(&r);
    return false;
}

/* Every change by an operator adds an audit record. Group IDs only increase, so the number of groups and the
 * highest ID identify the set of groups. Parameters cannot contain a line break. */
static err_t format_scope(const struct survey *survey, const struct branch_query *query, char out[SCOPE_MAX])
{
    const struct row_key end = audit_row_key(UINT64_MAX);
    const size_t groups = survey->group_count;
    uint64_t audit_number = 0;
    err_t err =
        store_each_before(survey->txn, TABLE_AUDIT, row_key_bytes(&end), read_audit_number, &audit_number);
    snprintf(out, SCOPE_MAX, "%" PRIu64 " %zu %u %" PRIu64 " %u %u %d %d %d %s\n%s\n%s", audit_number, groups,
             groups > 0 ? survey->groups[groups - 1]->record.id : 0, query->limit, query->group_id,
             query->states, (int)query->cause, query->is_unverified, query->descending,
             query->text != NULL ? query->text : "", query->label != NULL ? query->label : "",
             query->name != NULL ? query->name : "\n");
    return err;
}

/* Returns the end of the copy. */
static uint8_t *copy_key(struct bytes *key, uint8_t *to)
{
    if (key->len != 0)
        key->data = memcpy(to, key->data, key->len);
    return to + key->len;
}

/* The keys are borrowed from the transaction until they are copied. */
static bool copy_row_keys(struct listing *listing)
{
    const struct branch_page *page = &listing->page;
    size_t size = 1;
    for (size_t i = 0; i < page->count; i++)
        size += page->places[i].router->row_key.len + page->places[i].router->member_key.len;
    uint8_t *next = listing->row_keys = malloc(size);
    for (size_t i = 0; i < page->count && next != NULL; i++) {
        next = copy_key(&page->places[i].router->row_key, next);
        next = copy_key(&page->places[i].router->member_key, next);
    }
    return next != NULL;
}

/* Moves the listing's routers into the survey. Returns false if one on the page has changed. */
static bool resume(struct listing *listing, struct survey *survey, uint64_t limit)
{
    router_set_close(&survey->routers);
    survey->routers = listing->routers;
    listing->routers = (struct router_set){0};
    for (size_t i = 0; i < MIN(listing->page.count, limit); i++)
        if (!survey_refresh(survey, listing->page.places[i].router))
            return false;
    return true;
}

/* Advances to the next page, and moves the survey's routers into the listing. Returns false if it need not be kept. */
static bool suspend(struct listing *listing, struct survey *survey, const struct branch_query *query)
{
    if (query->first.key.len == 0 || listing->page.count <= query->limit)
        return false;
    listing->page.places += query->limit;
    listing->page.count -= query->limit;
    listing->routers = survey->routers;
    survey->routers = (struct router_set){0};
    return listing->row_keys != NULL || copy_row_keys(listing);
}

/* Replaces the survey with a complete one, and *out with a new listing. */
static err_t start(struct listing **out, struct survey *survey, const struct branch_query *query,
                   const char scope[SCOPE_MAX])
{
    listing_free(*out);
    struct listing *listing = *out = calloc(1, sizeof(*listing));
    if (listing == NULL)
        return E_NO_MEMORY;
    memcpy(listing->scope, scope, SCOPE_MAX);
    listing->created_ms = health_now_ms(survey->health);
    survey_close(survey);
    err_t err = survey_init(survey, survey->txn, survey->health, NULL);
    if (err == E_OK)
        err = branch_query_run(query, survey, &listing->page);
    listing->places = listing->page.places;
    return err;
}

err_t branch_listings_page(const struct call *call, const struct branch_query *query, branch_page_fn render,
                           json_t **out)
{
    struct branch_listings *listings = call->options->listings;
    const bool may_keep = listings != NULL && query->sort == SORT_IDENTITY;
    struct health *health = health_open(call->options, NULL);
    struct listing *listing = NULL;
    struct survey survey;
    char scope[SCOPE_MAX] = "";
    if (health == NULL)
        return E_NO_MEMORY;
    err_t err = survey_init_groups(&survey, call->txn, health);
    if (err == E_OK)
        err = format_scope(&survey, query, scope);
    if (err == E_OK && may_keep)
        listing = take(listings, scope, query->first.key, health_now_ms(health));
    if (err == E_OK && (listing == NULL || !resume(listing, &survey, query->limit)))
        err = start(&listing, &survey, query, scope);
    if (err == E_OK)
        *out = render(&survey, query, &listing->page);
    if (err == E_OK && may_keep && suspend(listing, &survey, query))
        put(listings, listing);
    else
        listing_free(listing);
    survey_close(&survey);
    health_free(health);
    return err;
}
