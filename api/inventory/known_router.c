#include "api/inventory/known_router.h"

#include "cluster/state/ks_claim.h"
#include "cluster/state/ks_rows.h"
#include "storage/record_branch.h"
#include "storage/record_departure.h"
#include "storage/record_holder.h"

struct search {
    const char *text;
    struct known_router *router;
};

bool known_router_has_group(const struct known_router *router, uint32_t group_id)
{
    for (size_t i = 0; i < router->group_count; i++)
        if (router->groups[i] == group_id)
            return true;
    return false;
}

/* Other identities than addresses and host names, such as certificate subjects, match as the lists show them. */
static bool matches_identity(const struct search *search, const struct identity *identity)
{
    struct known_router *router = search->router;
    if (router->identity.len == 0 && identity_is(identity, search->text))
        router->identity = *identity;
    return router->identity.len != 0 && identity_alike(&router->identity, identity);
}

static void add_match(struct known_router *router, uint32_t group_id, const struct addr *addr,
                      enum member_proof proof)
{
    if (!router->is_known) {
        router->is_known = true;
        router->addr = *addr;
        router->proof = proof;
    }
    if (router->group_count < GROUP_MAX && !known_router_has_group(router, group_id))
        router->groups[router->group_count++] = group_id;
}

static void check_claim(struct search *search, uint32_t group_id, const struct ks_claim *claim)
{
    const struct identity *wanted = &search->router->identity;
    const struct identity alias = ks_claim_alias(claim);
    if (matches_identity(search, claim->identity) ||
        (wanted->len != 0 && (identity_alike(wanted, &alias) ||
                              (claim->cert != NULL && x509_names_has(&claim->cert->names, wanted)))))
        add_match(search->router, group_id, claim->peer, claim->proof);
}

static bool check_departure(void *context, struct bytes key, struct bytes value)
{
    struct search *search = context;
    struct departure_record left;
    (void)key;
    if (departure_record_decode(&left, value) != E_OK)
        return true; /* Row 0 is not a member. */
    /* The certificate is no longer known, so any host name in a subject counts. */
    const struct x509_path cert = {.host_in_subject = true};
    const struct identity host =
        ks_claim_alias(&(struct ks_claim){.identity = &left.identity, .proof = PROOF_CERT, .cert = &cert});
    if (matches_identity(search, &left.identity) ||
        (host.len != 0 && identity_alike(&search->router->identity, &host)))
        add_match(search->router, left.group_id, &left.addr, PROOF_UNKNOWN);
    return true;
}

err_t known_router_find(struct store_txn *txn, const char *text, struct known_router *out)
{
    const struct row_key newest = audit_row_key(UINT64_MAX);
    struct search search = {text, out};
    struct member_record member;
    struct holder_record holder;
    struct x509_path path;
    *out = (struct known_router){0};
    if (!branch_identity_parse(&out->identity, text))
        out->identity = (struct identity){0};
    err_t err = E_OK;
    struct ks_rows rows = ks_rows_all(txn, TABLE_MEMBER, &err);
    while (ks_rows_next(&rows) &&
           ks_rows_check(&rows, member_record_decode_path(&member, &path, rows.value))) {
        const struct ks_claim claim = ks_claim_of(&member);
        check_claim(&search, member.group_id, &claim);
    }
    rows = ks_rows_all(txn, TABLE_HOLDER, &err);
    while (ks_rows_next(&rows) &&
           ks_rows_check(&rows, holder_record_decode_path(&holder, &path, rows.value))) {
        const struct ks_claim claim = ks_claim_of_holder(&holder);
        check_claim(&search, holder.group_id, &claim);
    }
    if (err == E_OK)
        err = store_each_before(txn, TABLE_DEPARTURE, (struct bytes){newest.data, newest.len},
                                check_departure, &search);
    return err;
}
