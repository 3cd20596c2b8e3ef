/* policy_make.h - builds documents and their digests, which needs the cluster's data key. The caller frees
 * each document, which is NULL after an error. All functions can fail with E_NO_MEMORY or E_CRYPTO. */
#ifndef CLUSTER_POLICY_POLICY_MAKE_H
#define CLUSTER_POLICY_POLICY_MAKE_H

#include "base/rng.h"
#include "cluster/policy/policy.h"
#include "cluster/state/ks_state.h"

/* The cluster for which a document's secrets are encrypted. */
struct policy_maker {
    const struct ks_state *state;
    const struct wrap_key *wrap;
    const struct rng *rng;
};

struct policy_psk_spec {
    struct prefix peer;
    struct bytes secret; /* data NULL: keep the committed secret; E_NOT_FOUND if there is none */
    const char *names;   /* NULL: none */
};

/* A policy as parsed from a file or a request, with its secrets in cleartext. */
struct policy_spec {
    bool has_groups, has_psks, has_anchors, has_signing;
    const struct group_config *groups;
    size_t group_count;
    const struct policy_psk_spec *psks;
    size_t psk_count;
    const struct anchor_record *anchors; /* with name, fingerprint, crl_digest, cert and crl */
    size_t anchor_count;
    struct signing_kind signing;
};

/* Copies the specification. E_LIMIT: it has too many items. E_DUPLICATE: a key or an anchor occurs twice. */
err_t policy_make(const struct policy_maker *maker, const struct policy_spec *spec, struct policy **out);
/* Builds the cluster's committed policy, with all sections. */
err_t policy_make_current(const struct policy_maker *maker, struct policy **out);
/* The same, but with only the pre-shared keys for these prefixes and for the prefixes that enclose them.
 * Comparing it with an edited copy gives the same edits as comparing the whole documents. */
err_t policy_make_excerpt(const struct policy_maker *maker, const struct prefix *peers, size_t peer_count,
                          struct policy **out);
/* Decrypts the key, and computes the MAC that its secret would have as the key for 'peer'. */
err_t policy_make_psk_mac(const struct policy_maker *maker, const struct policy_psk *psk,
                          const struct prefix *peer, uint8_t out[POLICY_MAC_LEN]);
/* Caches the MACs of up to 'count' committed keys for policy_make_current. Returns true if more remain. */
bool policy_make_psk_macs(const struct policy_maker *maker, size_t count);
/* Computes a keyed digest, which identifies a document across restarts without revealing its content. It
 * covers which sections are absent, and named_revision, so that changing only that counts as an edit. */
err_t policy_make_digest(const struct policy_maker *maker, const struct policy *policy,
                         uint8_t out[POLICY_MAC_LEN]);

#endif
