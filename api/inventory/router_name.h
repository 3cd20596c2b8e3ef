/* router_name.h - compares an operator's text with the names of routers. */
#ifndef API_INVENTORY_ROUTER_NAME_H
#define API_INVENTORY_ROUTER_NAME_H

#include "api/inventory/survey.h"

/* From the weakest match to the strongest. */
enum name_kind : uint8_t {
    NAME_NONE,
    NAME_LOCATION,   /* the site or the source address, to which a bar does not apply */
    NAME_CREDENTIAL, /* a name in the certificate, or a name or the address of the pre-shared key */
    NAME_IDENTITY,
};

struct router_name {
    const char *text; /* borrowed */
    struct identity
        identity;        /* empty unless the text is a unicast address, a host name or an e-mail address */
    const char *fault;   /* why the identity is empty, or NULL; static */
    struct addr address; /* family 0 unless the identity is an address */
};

void router_name_init(struct router_name *name, const char *text);
/* Other kinds of identity, such as certificate subjects, match as the lists show them. */
bool router_name_is(const struct router_name *name, const struct identity *identity);
enum name_kind router_name_match(const struct router_name *name, const struct ks_claim *claim);
/* Sets name_kind in each router that has this name. E_CORRUPT, and the errors of store.h. */
err_t router_name_mark(const struct router_name *name, struct survey *survey);

/* Iterates over the names that a peer's credential proves besides its identity. *at starts at 0. */
bool router_name_next_alias(const struct ks_claim *claim, size_t *at, struct identity *out);

#endif
