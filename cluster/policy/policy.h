/* policy_doc.h - a policy as a document: the groups, pre-shared keys and trust anchors that a file, a request, or the cluster at
 * some revision has; and what differs between two. Pure. A section that is absent says nothing; one that is there and leaves
 * something out removes it.
 *
 * Documents hold no clear key: what a pre-shared key is shows in a keyed digest, and it is wrapped for the cluster. */
#ifndef CLUSTER_POLICY_POLICY_DOC_H
#define CLUSTER_POLICY_POLICY_DOC_H

#include "base/rng.h"
#include "cluster/state/ks_state.h"
#include "storage/record_revision.h"

enum {
    POLICY_MAC_LEN = POLICY_DIGEST_LEN,
    POLICY_TEXT_MAX = 256,          /* bytes with NUL of one change in words */
    POLICY_CHANGE_MAX = 1024,       /* changes that policy_compare lists; all are counted */
    POLICY_CRL_TOTAL_MAX = 4 << 20, /* bytes of stored CRLs in all trust anchors */
};

enum { POLICY_PSK_MANY = 500 }; /* With more keys than this, a change avoids processing all of them. */
enum { POLICY_PSK_ADVISED_MIN = 20 };
#define POLICY_PSK_SHORT "the pre-shared key is short and could be guessed; use at least 20 random characters"

struct policy_psk {
    struct prefix peer;
    uint8_t mac[POLICY_MAC_LEN]; /* of peer and key: equal keys of one peer have equal ones */
    struct wrapped psk;
    char names[PSK_NAMES_MAX];
};

struct policy {
    bool has_groups, has_psks, has_anchors, has_signing; /* false: the section is absent */
    struct group_config *groups;                         /* in the order of who wrote them */
    size_t group_count;
    struct policy_psk *psks; /* by peer. Keys that members fetched with a token are no policy */
    size_t psk_count;
    struct anchor_record *anchors; /* by name; certificate and list are in der */
    size_t anchor_count;
    uint8_t *der;
    struct signing_kind signing; /* of the key that signs rekeys */
    uint64_t named_revision;     /* the revision that a file names; 0: none */
    uint64_t read_at;            /* for policy_file_note: the revision at which the file was read; 0: none */
};

/* What a document is made with: the cluster that its keys are wrapped for. */
struct policy_maker {
    const struct ks_state *state;
    const struct wrap_key *wrap;
    const struct rng *rng;
};

/* What somebody wants, from a file or a request. All is borrowed until policy_make is back. */
struct policy_psk_spec {
    struct prefix peer;
    struct bytes secret; /* data NULL: keep the committed key; E_NOT_FOUND if there is none */
    const char *names;   /* NULL: none */
};
struct policy_spec {
    bool has_groups, has_psks, has_anchors, has_signing;
    const struct group_config *groups;
    size_t group_count;
    const struct policy_psk_spec *psks;
    size_t psk_count;
    const struct anchor_record *anchors; /* name, fingerprint, crl_digest, cert and crl */
    size_t anchor_count;
    struct signing_kind signing;
};

/* *out is to be freed, NULL after an error. E_LIMIT, E_DUPLICATE (a peer or an anchor stands twice), E_NO_MEMORY, E_CRYPTO. */
err_t policy_make(const struct policy_maker *maker, const struct policy_spec *wanted,
                  struct policy **out) MUST_USE;
err_t policy_make_current(const struct policy_maker *maker,
                          struct policy **out) MUST_USE; /* the cluster's, with all sections */
/* As policy_make_current, but with only the pre-shared keys for these ranges and for the ranges that enclose them. Comparing
 * it with an edited copy gives the same changes as comparing the whole documents. */
err_t policy_make_excerpt(const struct policy_maker *maker, const struct prefix *peers, size_t peer_count,
                          struct policy **out) MUST_USE;
err_t policy_append_keys(struct policy *to,
                         const struct policy *from) MUST_USE; /* E_DUPLICATE, E_NO_MEMORY */
/* Digests up to 'count' committed keys that policy_make_current would otherwise have to decrypt. True if more remain. */
bool policy_make_psk_macs(const struct policy_maker *maker, size_t count);
void policy_free(struct policy *policy); /* NULL is fine */
/* The key for exactly this range, or NULL. */
const struct policy_psk *policy_find_psk(const struct policy *policy, const struct prefix *peer);

/* Of the whole, keyed: tells whether two are the same, also over restarts, and to nobody what is in them. An absent section
 * counts as such, and so does the revision that a file names: who writes it there wants to be heard. */
err_t policy_make_digest(const struct policy_maker *maker, const struct policy *policy,
                         uint8_t out[POLICY_MAC_LEN]) MUST_USE;

/* Could a cluster have it? E_OK, or an error with the reason in why: two groups of one name or identity, too many of something. What
 * a single group may say is looked at by who reads it. */
err_t policy_verify_document(const struct policy *policy, char why[POLICY_TEXT_MAX]) MUST_USE;
/* All checks of a proposed policy against the cluster's state. now supplies absent sections. */
err_t policy_verify(const struct ks_state *state, const struct policy *policy, const struct policy *now,
                    char why[POLICY_TEXT_MAX]) MUST_USE;
/* Whether the CRLs of 'to' may replace the committed ones: none is older or missing, and the cluster can store them. */
err_t policy_crl_check(const struct ks_state *state, const struct policy *to,
                       char why[POLICY_TEXT_MAX]) MUST_USE;
/* Gives the anchor the committed CRLs of its CA, borrowed from the state. E_NOT_FOUND if there are none. */
err_t policy_crl_keep(const struct ks_state *state, struct anchor_record *anchor,
                      char why[POLICY_TEXT_MAX]) MUST_USE;

enum policy_part {
    POLICY_GROUP,   /* a group is there or not */
    POLICY_SETTING, /* one of its settings, by name */
    POLICY_ENTRIES, /* its entries as a whole: their order counts */
    POLICY_MEMBER,  /* one line of its member list */
    POLICY_PSK,
    POLICY_ANCHOR,
    POLICY_SIGNING, /* the kind of key that signs rekeys */
};

struct policy_change {
    enum policy_part part;
    char sign;                  /* '+' came, '-' went, '~' is another */
    char group[GROUP_NAME_MAX]; /* of the first three and of members; else empty */
    char text[POLICY_TEXT_MAX]; /* "group blue: tek.lifetime_s 3600, was 7200" */
};

struct policy_text {
    size_t count;  /* all of them */
    size_t listed; /* capacity at most */
    size_t capacity;
    struct policy_change items[];
};

/* What would change if the cluster that has 'from' were given 'to'. from has all sections. The caller frees *out. */
err_t policy_compare(const struct policy *from, const struct policy *to, struct policy_text **out) MUST_USE;
/* As policy_compare, but lists every change. */
err_t policy_compare_all(const struct policy *from, const struct policy *to,
                         struct policy_text **out) MUST_USE;

/* A holder of a group's keys that loses access. All is borrowed during the call. */
struct policy_eviction {
    const struct ks_group *group;
    const struct identity *identity;
    const struct addr *addr;
    enum denial denial;
    bool is_former; /* It is no longer registered with this credential. */
};
typedef void (*policy_eviction_fn)(void *context, const struct policy_eviction *eviction);
/* Reports whom a change to 'to' would evict, and counts them as the change would. evicted may be NULL. */
struct eviction_counts policy_preview(const struct ks_state *state, const struct policy *to, uint64_t now_ms,
                                      policy_eviction_fn evicted, void *context);

/* ---- two edits at once ---- */

/* The parts of a document, each as a digest: enough to tell later which of them an edit touched, without the old words. *out: heap.
 * E_LIMIT: it has more than POLICY_FINGERPRINT_MAX parts. */
err_t policy_fingerprint(const struct policy *policy, uint8_t **out, size_t *len) MUST_USE;
/* theirs, with what mine touched since the print 'base'. *conflicts names the parts that both touched, and then *out is NULL; else it is
 * empty. Without a print (base is empty) each difference is a conflict, and what only one side has stays. The caller frees both. Check the
 * outcome: two good edits can make a bad policy. theirs has all sections. */
err_t policy_merge(struct bytes base, const struct policy *mine, const struct policy *theirs,
                   struct policy **out, struct policy_text **conflicts) MUST_USE;

#endif
