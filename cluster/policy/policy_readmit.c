/* policy_readmit.c - read it from the end. policy_readmit_list steps back through the history, and PAST is
 * the policy just before the revision in hand. The check_* functions find what that revision withdrew, the
 * search_* functions choose samples where this overlaps a grant, and the try_* functions test the samples. */
#include "cluster/policy/policy_readmit.h"

#include <stdlib.h>
#include <string.h>

#include "cluster/policy/policy_crl.h"
#include "cluster/state/ks_group.h"
#include "cluster/state/ks_psk.h"

enum version { PAST, CURRENT, PROPOSED, VERSIONS };
enum { COMPARISON_MAX = 1 << 26 };                                           /* about a second of work */
enum { KEY_LOOKUP_COST = 16, DESCRIPTION_COST = 64, DECRYPTION_COST = 256 }; /* in comparisons */

struct search {
    const struct policy_maker *maker;
    const struct policy_diff *diff;
    const struct policy_grants *grants;
    size_t key_grant_count; /* These come first in 'grants'. */
    /* For each proposed group, its current version or NULL, and whether the two differ. A merged policy
     * can have too many groups, which policy_verify reports later. */
    const struct group_config *current_groups[2 * GROUP_MAX];
    bool is_edited[2 * GROUP_MAX];
    bool may_grant_names;      /* An edit of a key may let peers claim further names. */
    struct prefix *key_ranges; /* where the proposal edits keys; sorted and disjoint */
    size_t key_range_count;
    struct policy_cursor policies[VERSIONS];
    size_t comparisons;
    err_t err; /* Any error ends the search. E_LIMIT means that it is incomplete. */
    struct policy_text *found;
};

/* A sample peer, and what it is tried against. */
struct sample {
    const struct group_config *groups[VERSIONS]; /* all NULL: it is tried against the keys */
    const struct group_config *edited; /* the PAST group after the revision in hand, if that edited it */
    const struct policy_grant *grant;  /* the suspected grant; NULL: the grant of its key */
    struct addr addr; /* zero for a certificate that presents a name, which no prefix admits */
    const struct policy_psk *keys[VERSIONS]; /* the keys that apply to that address */
    struct bytes name;
    bool has_router_certificate;  /* Its name is valid only in groups with router_certificates. */
    const struct x509_path *cert; /* with only its subject; may be NULL */
};

/* Returns false once the search has failed or has exceeded COMPARISON_MAX. */
static bool count_work(struct search *search, size_t comparisons)
{
    search->comparisons += comparisons;
    if (search->err == E_OK && search->comparisons > COMPARISON_MAX)
        search->err = E_LIMIT;
    return search->err == E_OK;
}

static void report_readmission(struct search *search, const struct policy_grant *grant)
{
    char text[POLICY_TEXT_MAX];
    if (!count_work(search, DESCRIPTION_COST))
        return;
    policy_text_grant(grant, text);
    if (policy_text_has(search->found, text))
        return;
    if (search->found->listed < POLICY_READMIT_LISTED_MAX)
        policy_text_add(search->found, "%s", text);
    else
        search->err = E_LIMIT;
}

/* Finds the grant that the list should name. */
static const struct policy_grant *find_grant(const struct search *search, const struct sample *sample)
{
    for (size_t i = 0; sample->grant == NULL && i < search->key_grant_count; i++) {
        const struct policy_grant *grant = &search->grants->items[i];
        const struct policy_psk *key = policy_diff_item(grant->edit).psk;
        if ((key == sample->keys[PROPOSED] || key == sample->keys[CURRENT]) &&
            (grant->name.len == 0 || name_covers(grant->name, sample->name)))
            return grant;
    }
    return sample->grant != NULL ? sample->grant : &search->grants->items[0];
}

static const char *key_names(const struct policy_psk *key)
{
    return key != NULL ? key->names : "";
}

/* Whether the peer's credential authorizes its name. Otherwise the peer is known only by its address. */
static bool is_known_by_name(const struct sample *sample, enum version version)
{
    if (sample->addr.family == 0)
        return !sample->has_router_certificate || sample->groups[version]->router_certificates;
    const char *names = key_names(sample->keys[version]);
    for (struct bytes name; ks_psk_next_name(&names, &name);)
        if (name_covers(name, sample->name))
            return true;
    return false;
}

/* A key must be decrypted if it has no MAC, as in the history, or if its MAC covers another prefix. */
static bool has_proposed_secret(struct search *search, const struct sample *sample, enum version version)
{
    const struct policy_psk *key = sample->keys[version], *proposed = sample->keys[PROPOSED];
    uint8_t mac[POLICY_MAC_LEN];
    if (key == NULL || !count_work(search, DECRYPTION_COST))
        return false;
    memcpy(mac, key->mac, sizeof(mac));
    if (version == PAST || !prefix_equal(&key->peer, &proposed->peer))
        search->err = policy_make_psk_mac(search->maker, key, &proposed->peer, mac);
    return search->err == E_OK && memcmp(mac, proposed->mac, sizeof(mac)) == 0;
}

/* A key readmits a peer if it restores the peer's secret, or the identity by which the peer was known. */
static void try_keys(struct search *search, struct sample sample)
{
    if (sample.keys[PAST] == NULL || sample.keys[PROPOSED] == NULL)
        return;
    if (!has_proposed_secret(search, &sample, CURRENT)) {
        if (has_proposed_secret(search, &sample, PAST))
            report_readmission(search, find_grant(search, &sample));
        return; /* Nobody who lost access knows a new secret. */
    }
    for (unsigned version = 0; version < VERSIONS; version++) {
        for (const char *names = sample.keys[version]->names; ks_psk_next_name(&names, &sample.name);) {
            bool was_named = is_known_by_name(&sample, PAST);
            if (was_named == is_known_by_name(&sample, PROPOSED) &&
                was_named != is_known_by_name(&sample, CURRENT))
                report_readmission(search, find_grant(search, &sample));
        }
    }
}

static bool is_listed(struct search *search, const struct sample *sample, enum version version)
{
    const struct group_config *group = sample->groups[version];
    struct identity identity = {.type = ID_FQDN};
    if (group == NULL || !count_work(search, group->rule_count))
        return false;
    if (sample->name.len > 0 && is_known_by_name(sample, version)) {
        identity.len = (uint8_t)sample->name.len;
        memcpy(identity.data, sample->name.data, identity.len);
    }
    return ks_group_list_allows(group, &identity, sample->cert, &sample->addr) == E_OK;
}

static void try_member_lists(struct search *search, const struct sample *sample)
{
    struct sample after = *sample; /* If the edit kept the peer, a later revision withdrew it. */
    after.groups[PAST] = sample->edited;
    if (!is_listed(search, sample, CURRENT) && is_listed(search, sample, PROPOSED) &&
        is_listed(search, sample, PAST) && !is_listed(search, &after, PAST))
        report_readmission(search, find_grant(search, sample));
}

static struct bytes name_of(const struct member_rule *entry)
{
    bool is_name = entry != NULL && !entry->is_prefix && !member_rule_is_dn(entry);
    return is_name ? (struct bytes){entry->identity.data, entry->identity.len} : (struct bytes){0};
}

/* Two names or wildcards are nested or disjoint, and so are two prefixes. These functions find the narrower
 * one, and return false if there is none. An empty name or a NULL prefix covers everything. */
static bool intersect_names(struct bytes a, struct bytes b, struct bytes *out)
{
    bool a_is_wider = a.len == 0 || name_covers(a, b);
    *out = a_is_wider ? b : a;
    return a_is_wider || b.len == 0 || name_covers(b, a);
}

static bool intersect_ranges(const struct prefix *a, const struct prefix *b, const struct prefix **out)
{
    *out = a == NULL || (b != NULL && b->bits > a->bits) ? b : a;
    return a == NULL || b == NULL || prefix_covers(*out == a ? b : a, *out);
}

/* Tries each name that both the key and the member list of this version allow. */
static void try_key_names(struct search *search, struct sample sample, enum version version)
{
    const struct group_config *group = sample.groups[version];
    const char *names = key_names(sample.keys[version]);
    for (struct bytes name; ks_psk_next_name(&names, &name) && count_work(search, group->rule_count);)
        for (size_t i = 0; i < group->rule_count; i++)
            if (name_of(&group->rules[i]).len > 0 &&
                intersect_names(name, name_of(&group->rules[i]), &sample.name))
                try_member_lists(search, &sample);
}

/* Returns the key for the address that has the longest prefix of at most max_bits, or NULL. */
static const struct policy_psk *find_key(struct search *search, enum version version, const struct addr *addr,
                                         size_t max_bits)
{
    struct policy_psk key;
    const struct policy_psk *found = NULL;
    for (size_t bits = max_bits + 1, index;
         found == NULL && bits-- > 0 && count_work(search, KEY_LOOKUP_COST);) {
        key.peer = ks_psk_prefix(addr, (unsigned)bits);
        found = policy_history_find(&search->policies[version], POLICY_PSK, POLICY_ITEM(&key), &index).psk;
    }
    return found;
}

static void try_address(struct search *search, struct sample sample, const struct addr *addr)
{
    sample.addr = *addr;
    sample.name.len = 0; /* The keys decide which names a peer at this address can claim. */
    for (unsigned version = 0; version < VERSIONS; version++)
        sample.keys[version] = find_key(search, version, addr, 8 * addr_len(addr));
    if (sample.groups[PROPOSED] == NULL) {
        try_keys(search, sample);
        return;
    }
    try_member_lists(search, &sample);
    if (sample.keys[PROPOSED] != NULL) {
        try_key_names(search, sample, PAST);
        try_key_names(search, sample, PROPOSED);
    }
}

/* If 'inner' is a part of the range, this tries its first address and the first one after it. */
static void try_boundaries(struct search *search, const struct sample *sample, const struct prefix *range,
                           const struct prefix *inner)
{
    if (inner->bits <= range->bits || !prefix_covers(range, inner))
        return;
    struct addr next = inner->addr;
    try_address(search, *sample, &next);
    for (unsigned bit = inner->bits; bit-- > range->bits;) { /* This adds 1 at the prefix's last bit. */
        uint8_t mask = (uint8_t)(0x80 >> bit % 8);
        next.bytes[bit / 8] ^= mask;
        if ((next.bytes[bit / 8] & mask) != 0) {
            try_address(search, *sample, &next);
            return;
        }
    }
}

static void try_entries(struct search *search, const struct sample *sample, const struct prefix *range,
                        const struct group_config *group)
{
    for (size_t i = 0; group != NULL && i < group->rule_count && count_work(search, 1); i++)
        if (group->rules[i].is_prefix)
            try_boundaries(search, sample, range, &group->rules[i].prefix);
}

static void search_range(struct search *search, const struct sample *sample, const struct prefix *range)
{
    const struct policy_psk first = {.peer = *range};
    try_address(search, *sample, &range->addr);
    for (unsigned version = 0; version < VERSIONS && range->bits < 8 * addr_len(&range->addr); version++) {
        const struct policy_cursor *policy = &search->policies[version];
        const union policy_item *keys = policy->items[POLICY_PSK];
        size_t at;
        policy_history_find(policy, POLICY_PSK, POLICY_ITEM(&first), &at);
        while (at < policy->counts[POLICY_PSK] && prefix_covers(range, &keys[at].psk->peer) &&
               count_work(search, 1))
            try_boundaries(search, sample, range, &keys[at++].psk->peer);
        try_entries(search, sample, range, sample->groups[version]);
    }
    if (range->bits < 8 * addr_len(&range->addr))
        try_entries(search, sample, range, sample->edited);
}

/* Searches the parts of the range in which the proposal edits keys. */
static void search_edited_keys(struct search *search, const struct sample *sample, const struct prefix *range)
{
    const struct prefix *edited = search->key_ranges, *shared;
    size_t at = 0; /* A binary search finds the first edited range that can overlap. */
    for (size_t end = range != NULL ? search->key_range_count : 0; at < end;) {
        size_t middle = (at + end) / 2;
        if (addr_compare(&edited[middle].addr, &range->addr) < 0 && !prefix_covers(&edited[middle], range))
            at = middle + 1;
        else
            end = middle;
    }
    while (at < search->key_range_count && intersect_ranges(&edited[at++], range, &shared) &&
           count_work(search, 1))
        search_range(search, sample, shared);
}

/* Returns a member entry through which the grant admits peers, or false after the last one. A NULL entry
 * stands for the missing list of a group that admits everyone. */
static bool entry_at(const struct policy_grant *grant, size_t index, const struct member_rule **out)
{
    const struct group_config *group = grant->edit->after.group;
    *out = grant->kind == GRANT_MEMBER ? grant->edit->after.member : NULL;
    if (grant->kind == GRANT_MEMBER || group->rule_count == 0)
        return index == 0;
    *out = group->rules + index;
    return index < group->rule_count &&
           (grant->kind == GRANT_GROUP || grant->kind == GRANT_ROUTER_CERTIFICATES);
}

static const struct prefix *range_of(const struct member_rule *entry)
{
    return entry != NULL && entry->is_prefix ? &entry->prefix : NULL;
}

/* Gives the subject the attributes that the entry requires, as far as a recorded subject can hold them. */
static void add_attributes(struct x509_subject *subject, const struct member_rule *entry)
{
    for (size_t i = 0; entry != NULL && member_rule_is_dn(entry) && i < X509_PATTERN_MAX; i++) {
        size_t at = 0;
        while (at < X509_SUBJECT_MAX && subject->attributes[at] != 0 &&
               subject->attributes[at] != entry->dn.attributes[i])
            at++;
        if (at < X509_SUBJECT_MAX)
            subject->attributes[at] = entry->dn.attributes[i];
    }
}

/* Tries the peers that both entries could admit. */
static void search_overlap(struct search *search, struct sample sample, const struct member_rule *a,
                           const struct member_rule *b)
{
    const struct prefix *range;
    if (!intersect_ranges(range_of(a), range_of(b), &range) ||
        !intersect_names(name_of(a), name_of(b), &sample.name))
        return;
    struct x509_path cert = {0};
    add_attributes(&cert.subject, a);
    add_attributes(&cert.subject, b);
    sample.cert = &cert;
    if (range != NULL) {
        search_range(search, &sample, range);
        return;
    }
    try_member_lists(search, &sample);
    sample.has_router_certificate = true;
    try_member_lists(search, &sample);
}

/* Compares a withdrawn entry with each grant of the sample's proposed group. */
static void search_group_grants(struct search *search, struct sample sample,
                                const struct member_rule *withdrawn)
{
    for (size_t i = search->key_grant_count; i < search->grants->count && count_work(search, 1); i++) {
        const struct member_rule *granted;
        sample.grant = &search->grants->items[i];
        const struct policy_edit *edit = sample.grant->edit;
        if ((edit->part == POLICY_GROUP ? edit->after.group : edit->group_after) != sample.groups[PROPOSED])
            continue;
        for (size_t j = 0; entry_at(sample.grant, j, &granted) && count_work(search, 1); j++)
            search_overlap(search, sample, withdrawn, granted);
    }
}

/* A group stays the same while it keeps either its name or its identity. */
static bool is_same_group(const struct group_config *a, const struct group_config *b)
{
    return b != NULL && (strcmp(a->name, b->name) == 0 || identity_equal(&a->identity, &b->identity));
}

/* Starts a sample for a past group and a proposed one. Returns false if they are unrelated. */
static bool match_groups(const struct search *search, const struct group_config *past, size_t index,
                         struct sample *out)
{
    const struct group_config *proposed = &search->diff->to.groups[index];
    *out = (struct sample){.groups = {past, search->current_groups[index], proposed}};
    return is_same_group(past, proposed) || is_same_group(past, out->groups[CURRENT]);
}

/* Reports a restriction, such as require_ppk, that the revision in hand added and that the proposal lifts. */
static void check_settings(struct search *search, const struct sample *sample)
{
    const struct group_config *const *groups = sample->groups;
    const struct policy_edit edit = {POLICY_GROUP, .after.group = groups[PROPOSED]};
    for (unsigned kind = GRANT_ROUTER_CERTIFICATES; kind <= GRANT_GIKEV2 && groups[CURRENT] != NULL; kind++)
        if (policy_grants_lifts_restriction(kind, groups[CURRENT], groups[PAST]) &&
            (sample->edited == NULL || policy_grants_lifts_restriction(kind, sample->edited, groups[PAST])) &&
            policy_grants_lifts_restriction(kind, groups[CURRENT], groups[PROPOSED]))
            report_readmission(search, &(struct policy_grant){kind, .edit = &edit});
}

/* Finds the member entries that the edit withdrew by listing the grants of the opposite edit. */
static void check_members(struct search *search, const struct sample *sample, const struct policy_edit *edit)
{
    struct policy_diff reversal = {0};
    struct policy_grants withdrawn;
    const struct member_rule *entry;
    policy_diff_groups(&reversal, edit->after.group, edit->before.group);
    if (policy_grants_list(&reversal, &withdrawn) != E_OK)
        search->err = E_NO_MEMORY;
    for (size_t i = 0; i < withdrawn.count; i++) {
        for (size_t j = 0; entry_at(&withdrawn.items[i], j, &entry); j++) {
            search_group_grants(search, *sample, entry);
            /* A peer that was listed by its address could return under a name. */
            if (search->may_grant_names && (entry == NULL || entry->is_prefix))
                search_edited_keys(search, sample, range_of(entry));
        }
    }
    free(withdrawn.items);
    policy_diff_close(&reversal);
}

static void check_group_edit(struct search *search, const struct policy_edit *edit)
{
    struct sample sample;
    for (size_t i = 0; i < search->diff->to.group_count; i++) {
        if ((search->is_edited[i] || search->may_grant_names) &&
            match_groups(search, edit->before.group, i, &sample)) {
            sample.edited = edit->after.group;
            check_settings(search, &sample);
            check_members(search, &sample, edit);
        }
    }
}

/* Adding a key withdraws access too, because it hides the key of an enclosing prefix. */
static void check_key_edit(struct search *search, const struct policy_edit *edit)
{
    const struct member_rule range = {.is_prefix = true, .prefix = policy_diff_item(edit).psk->peer};
    const struct policy_cursor *past = &search->policies[PAST];
    struct sample sample = {0};
    search_edited_keys(search, &sample, &range.prefix);
    /* A peer that lost its name could return through an entry for its address. */
    const struct policy_psk *before = edit->before.psk, *after = edit->after.psk;
    bool keeps_names = before != NULL && after != NULL && strcmp(before->names, after->names) == 0;
    if (keeps_names || search->grants->count == search->key_grant_count ||
        *key_names(find_key(search, PAST, &range.prefix.addr, range.prefix.bits)) == '\0')
        return;
    for (size_t g = 0; g < search->diff->to.group_count; g++)
        for (size_t i = 0; search->is_edited[g] && i < past->counts[POLICY_GROUP]; i++)
            if (match_groups(search, past->items[POLICY_GROUP][i].group, g, &sample))
                search_group_grants(search, sample, &range);
}

static bool is_trusted(const struct policy *policy, const struct anchor_record *ca)
{
    for (size_t i = 0; i < policy->anchor_count; i++)
        if (policy_crl_same_ca(&policy->anchors[i], ca))
            return true;
    return false;
}

/* The CAs between two anchors are unknown. Only two roots, or two intermediate CAs with the same issuer, are
 * therefore taken to have no certificate in common. */
static bool cas_may_overlap(const struct anchor_record *a, const struct anchor_record *b)
{
    struct x509_facts x, y;
    if (policy_crl_same_ca(a, b) || x509_look(a->cert, &x) != E_OK || x509_look(b->cert, &y) != E_OK)
        return true;
    bool a_is_root = strcmp(x.subject, x.issuer) == 0, b_is_root = strcmp(y.subject, y.issuer) == 0;
    return a_is_root != b_is_root || (!a_is_root && strcmp(x.issuer, y.issuer) != 0);
}

static void check_anchor_edit(struct search *search, const struct anchor_record *withdrawn)
{
    const struct policy *current = &search->diff->from;
    for (size_t i = search->key_grant_count; i < search->grants->count; i++) {
        const struct policy_grant *grant = &search->grants->items[i];
        const struct anchor_record *granted = grant->edit->after.anchor;
        if (grant->kind == GRANT_ANCHOR && cas_may_overlap(withdrawn, granted) &&
            !is_trusted(current, withdrawn) && !is_trusted(current, granted))
            report_readmission(search, grant);
    }
}

static void check_edit(struct search *search, const struct policy_edit *edit)
{
    if (edit->part == POLICY_PSK)
        check_key_edit(search, edit);
    else if (edit->part == POLICY_GROUP && edit->before.group != NULL)
        check_group_edit(search, edit);
    else if (edit->part == POLICY_ANCHOR && edit->before.anchor != NULL)
        check_anchor_edit(search, edit->before.anchor);
}

static void index_proposal(struct search *search)
{
    const struct policy_diff *diff = search->diff;
    for (const struct policy_edit *edit = diff->edits; edit < diff->edits + diff->edit_count; edit++) {
        if (edit->part == POLICY_GROUP && edit->after.group != NULL)
            search->is_edited[edit->after.group - diff->to.groups] = true;
        if (edit->part != POLICY_PSK && edit->part != POLICY_PSK_NAMES)
            continue;
        const struct prefix *range = &policy_diff_item(edit).psk->peer;
        if (search->key_range_count == 0 ||
            !prefix_covers(&search->key_ranges[search->key_range_count - 1], range))
            search->key_ranges[search->key_range_count++] = *range;
    }
    for (size_t i = 0; i < search->grants->count; i++) {
        enum grant_kind kind = search->grants->items[i].kind;
        search->key_grant_count += kind < GRANT_ANCHOR;
        search->may_grant_names |= kind == GRANT_NAME || kind == GRANT_ENCLOSING_KEY;
    }
    for (size_t i = 0; i < diff->to.group_count; i++) {
        const struct group_config *group = policy_find_group(&diff->from, &diff->to.groups[i].identity);
        search->current_groups[i] =
            group != NULL ? group : policy_find_group_named(&diff->from, diff->to.groups[i].name);
    }
}

static err_t search_history(const struct policy_history *history, struct store_txn *txn,
                            const struct policy_diff *diff, const struct policy_grants *grants,
                            struct policy_text *found)
{
    struct search search = {.maker = history->maker, .diff = diff, .grants = grants, .found = found};
    struct policy_cursor *past = &search.policies[PAST];
    search.key_ranges = calloc(diff->edit_count, sizeof(*search.key_ranges));
    if (search.key_ranges == NULL)
        return E_NO_MEMORY;
    for (unsigned version = 0; version < VERSIONS && search.err == E_OK; version++) {
        const struct policy *start = version == PROPOSED ? &diff->to : &diff->from;
        search.err = policy_history_begin(&search.policies[version], start, history->newest);
    }
    if (search.err == E_OK)
        index_proposal(&search);
    while (search.err == E_OK && past->revision > history->newest - history->count) {
        search.err = policy_history_step_back(past, txn);
        for (size_t i = 0; search.err == E_OK && i < past->reversed.edit_count; i++)
            check_edit(&search, &past->reversed.edits[i]);
    }
    for (unsigned version = 0; version < VERSIONS; version++)
        policy_history_close(&search.policies[version]);
    free(search.key_ranges);
    return search.err == E_NOT_FOUND ? E_CORRUPT : search.err;
}

err_t policy_readmit_list(const struct policy_history *history, struct store *store,
                          const struct policy_diff *diff, struct policy_text **out)
{
    struct policy_grants grants = {};
    struct store_txn *txn = NULL;
    *out = policy_text_new(POLICY_READMIT_LISTED_MAX + 1);
    err_t err = *out != NULL ? policy_grants_list(diff, &grants) : E_NO_MEMORY;
    if (err == E_OK && grants.count > 0)
        err = store_begin_read(store, &txn);
    if (err == E_OK && grants.count > 0) {
        err = search_history(history, txn, diff, &grants, *out);
        store_abort(txn);
    }
    free(grants.items);
    if (err != E_LIMIT)
        return err;
    policy_text_add(
        *out, "possibly access that is not listed, because the change is too large to check completely");
    return E_OK;
}
