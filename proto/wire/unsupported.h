/* unsupported.h - the parts of a message that a decoder can skip, but that a member must not accept.
 *
 * A decoder passes such an error through unsupported_skip. Normally it gets the error back, and fails. Only if
 * its wire_place has a list does it record the error and continue, so the result may be shown but never used.
 * Pure. */
#ifndef PROTO_WIRE_UNSUPPORTED_H
#define PROTO_WIRE_UNSUPPORTED_H

#include "proto/wire/algorithm_name.h"
#include "proto/wire/wire_place.h"

enum {
    UNSUPPORTED_MAX = 32,         /* distinct items; further ones are skipped without a record */
    UNSUPPORTED_IGNORED_MAX = 16, /* Ignored items must leave room for the others. */
    UNSUPPORTED_REASON_MAX = 96,
};

struct unsupported_item {
    struct wire_place place;
    const char *message; /* "GROUPKEY-PUSH"; NULL until unsupported_locate */
    size_t offset;       /* from the start of the ISAKMP header */
    bool is_ignored;     /* A member accepts the message without it. */
    char reason[UNSUPPORTED_REASON_MAX];
};

struct unsupported_list {
    struct unsupported_item items[UNSUPPORTED_MAX];
    size_t count;
    /* A decoded policy cannot hold unsupported algorithms, so their names are kept here. */
    struct algorithm_name kek_cipher, signature, signature_hash; /* of the first SAK */
    struct {
        uint32_t spi;
        struct algorithm_name name;
    } teks[UNSUPPORTED_MAX];
    size_t tek_count;
};

/* Returns err, or E_OK if the place has a list. place may be NULL. A NULL reason selects the error's text. */
err_t unsupported_skip(const struct wire_place *place, err_t err, const char *reason);
/* Records something that members skip too. */
void unsupported_ignore(const struct wire_place *place, const char *reason);
/* Records the transform of a TEK that is not supported. list may be NULL. */
void unsupported_add_tek(struct unsupported_list *list, uint32_t spi, struct algorithm_name name);
const char *unsupported_find_tek(const struct unsupported_list *list, uint32_t spi); /* or NULL */
/* Completes the new items, before the buffer is reused. clear is the decrypted message after its header. */
void unsupported_locate(struct unsupported_list *list, const char *message, struct bytes clear);
/* These two withdraw the items of a message that turns out to be unreadable. list may be NULL, as above. */
size_t unsupported_mark(const struct unsupported_list *list);
void unsupported_rewind(struct unsupported_list *list, size_t mark);

#endif
