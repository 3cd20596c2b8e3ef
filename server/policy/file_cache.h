/* file_cache.h - the loaded ksd.conf as a policy document. The file is compared with the cluster's policy
 * after every change, and the cache saves encrypting all of its pre-shared keys each time. */
#ifndef SERVER_POLICY_FILE_CACHE_H
#define SERVER_POLICY_FILE_CACHE_H

#include "server/policy/policy_draft.h"

struct file_cache {
    struct policy *document;                  /* or NULL */
    uint8_t digest[POLICY_MAC_LEN];           /* of the document; still valid after file_cache_take */
    bool is_partial;                          /* The document still lacks keys or its digest. */
    uint32_t key_version;                     /* of the data key that encrypts the document's secrets */
    uint8_t digest_with_crls[POLICY_MAC_LEN]; /* as releases up to 0.4.0 recorded it */
    uint8_t digest_at_level7[POLICY_MAC_LEN]; /* with the schema's timers in place of omitted ones */
};

void file_cache_clear(struct file_cache *cache);
/* Spreads the cryptography for a long key list over several turns of the event loop. Returns false when
 * nothing is left to do, or after an error, which file_cache_take then reports. */
bool file_cache_prepare(struct file_cache *cache, struct core *core);
/* Hands over the document, building it if necessary, and sets cache->digest. Errors as policy_load_config. */
err_t file_cache_take(struct file_cache *cache, struct core *core, struct policy **out,
                      char why[POLICY_TEXT_MAX]);
/* Takes that document back from the draft, if the next comparison can reuse it. */
void file_cache_return(struct file_cache *cache, struct policy_draft *draft);
/* Whether a recorded digest identifies the file that was last taken from the cache. */
bool file_cache_has_digest(const struct file_cache *cache, const uint8_t digest[POLICY_MAC_LEN]);

#endif
