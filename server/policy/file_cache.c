#include "server/policy/file_cache.h"

#include <string.h>

#include "server/policy/policy_load.h"

/* A file can ask to keep a committed key or CRL. Its document then changes with the cluster's state. */
static bool is_cacheable(const struct ksd_config *config)
{
    for (size_t i = 0; i < config->psk_count; i++)
        if (config->psks[i].keep)
            return false;
    for (size_t i = 0; i < config->anchor_count; i++)
        if (config->anchors[i].keep_crl)
            return false;
    return true;
}

/* Omitted timers follow the cluster, which is not an edit of the file, but writing them out is. They therefore count
 * as 0 until policy_load_timers sets them. While a server may be downgraded, its digest must stay the same. */
static bool clear_omitted_timers(const struct core *core, struct policy *document)
{
    bool any = false;
    for (size_t i = 0; i < document->group_count && core_state(core)->level >= BOUND_KEYS_LEVEL; i++) {
        if (core->config->omits_timers[i])
            document->groups[i].tek_lifetime_s = 0;
        any |= core->config->omits_timers[i];
    }
    return any;
}

/* A new CRL is not an edit of the file, but a new crl_replaces value is. */
static err_t make_digests(struct file_cache *cache, struct core *core, struct policy *document)
{
    const struct policy_maker maker = policy_load_maker(core);
    struct anchor_record anchors[ANCHOR_MAX];
    struct policy edits = *document;
    bool has_crls = false;
    edits.anchors = anchors;
    for (size_t i = 0; i < document->anchor_count; i++) {
        anchors[i] = document->anchors[i];
        has_crls |= anchors[i].crl.len > 0;
        anchors[i].crl = bytes_of_text(anchors[i].crl_replaces);
    }
    err_t err = policy_make_digest(&maker, &edits, cache->digest);
    memcpy(cache->digest_at_level7, cache->digest, POLICY_MAC_LEN);
    memcpy(cache->digest_with_crls, cache->digest, POLICY_MAC_LEN);
    if (err == E_OK && has_crls)
        err = policy_make_digest(&maker, document, cache->digest_with_crls);
    if (err == E_OK && clear_omitted_timers(core, document))
        err = policy_make_digest(&maker, &edits, cache->digest);
    return err;
}

bool file_cache_has_digest(const struct file_cache *cache, const uint8_t digest[POLICY_MAC_LEN])
{
    return memcmp(cache->digest, digest, POLICY_MAC_LEN) == 0 ||
           memcmp(cache->digest_at_level7, digest, POLICY_MAC_LEN) == 0 ||
           memcmp(cache->digest_with_crls, digest, POLICY_MAC_LEN) == 0;
}

void file_cache_clear(struct file_cache *cache)
{
    policy_free(cache->document);
    cache->document = NULL;
    cache->is_partial = false;
}

bool file_cache_prepare(struct file_cache *cache, struct core *core)
{
    const struct policy_maker maker = policy_load_maker(core);
    char why[POLICY_TEXT_MAX];
    if (policy_make_psk_macs(&maker, KEYS_PER_TURN))
        return true;
    if ((cache->document != NULL && !cache->is_partial) || core->config->psk_count <= POLICY_PSK_MANY ||
        !is_cacheable(core->config))
        return false;
    if (cache->document == NULL)
        cache->key_version = maker.wrap->version;
    cache->is_partial = cache->document == NULL || cache->document->psk_count < core->config->psk_count;
    err_t err = cache->is_partial
                    ? policy_load_config(core, core->config, KEYS_PER_TURN, &cache->document, why)
                    : make_digests(cache, core, cache->document);
    if (err != E_OK)
        file_cache_clear(cache);
    return err == E_OK;
}

err_t file_cache_take(struct file_cache *cache, struct core *core, struct policy **out,
                      char why[POLICY_TEXT_MAX])
{
    const struct policy_maker maker = policy_load_maker(core);
    if (cache->key_version != maker.wrap->version)
        file_cache_clear(cache);
    cache->key_version = maker.wrap->version;
    *out = cache->document;
    cache->document = NULL;
    const bool is_cached = *out != NULL;
    err_t err = is_cached ? E_OK : policy_load_config(core, core->config, SIZE_MAX, out, why);
    if (err == E_OK && !is_cached)
        err = make_digests(cache, core, *out);
    if (err != E_OK)
        return err;
    policy_load_timers(maker.state, core->config, *out);
    policy_load_replay(maker.state, core->config, *out);
    return E_OK;
}

void file_cache_return(struct file_cache *cache, struct policy_draft *draft)
{
    if (!is_cacheable(draft->core->config))
        return;
    cache->document = draft->document;
    if (draft->proposed == draft->document)
        draft->proposed = NULL;
    draft->document = NULL;
}
