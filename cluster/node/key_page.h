/* key_page.h - memory for a copy of the data key: a page of its own, kept out of swap and core dumps where the
 * resource limits allow. */
#ifndef CLUSTER_KEY_PAGE_H
#define CLUSTER_KEY_PAGE_H

#include "proto/crypto/keywrap.h"

struct wrap_key *wrap_key_alloc(void);     /* NULL: out of memory */
void wrap_key_free(struct wrap_key *wrap); /* wipes the key; accepts NULL */

#endif
