/* key_page.h - memory for a copy of the data key. The key gets a page of its own, which is kept out of swap
 * and core dumps where the resource limits allow. */
#ifndef CLUSTER_NODE_KEY_PAGE_H
#define CLUSTER_NODE_KEY_PAGE_H

#include "proto/crypto/keywrap.h"

struct wrap_key *key_page_alloc(void);     /* NULL: out of memory */
void key_page_free(struct wrap_key *wrap); /* wipes the key; accepts NULL */

#endif
