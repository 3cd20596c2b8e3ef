#include "api/inventory/named_member.h"

#include <string.h>

#include "api/inventory/lookup.h"
#include "base/host.h"
#include "storage/record_departure.h"

static const char *host_name_fault(const char *text)
{
    size_t len = strlen(text);
    if (strchr(text, ':') != NULL)
        return "not a valid IPv6 address";
    if (len > 0 && strspn(text, "0123456789.") == len)
        return "not a valid IPv4 address";
    if (len == 0 || text[0] == '.' || text[len - 1] == '.' || strstr(text, "..") != NULL)
        return "the name has an empty label";
    if (strchr(text, '*') != NULL)
        return "a wildcard does not name one member";
    return host_is_name(text) ? NULL : "not a valid host name";
}

/* Returns why the text is not an identity, or NULL. */
static const char *parse_identity(const char *text, struct identity *out)
{
    const char *at_sign = strchr(text, '@');
    struct addr addr;
    for (const unsigned char *c = (const unsigned char *)text; *c != '\0'; c++)
        if (*c <= ' ' || *c > '~')
            return "the identity contains a space or a character that is not printable ASCII";
    if (addr_parse(&addr, text) == E_OK) {
        *out = identity_from_addr(&addr);
        bool is_unspecified = addr_equal(&addr, &(struct addr){.family = addr.family});
        return addr_is_multicast(&addr) || is_unspecified ? "not a unicast address" : NULL;
    }
    if (at_sign == NULL && strchr(text, '=') != NULL)
        return "no member of the group has this certificate subject";
    if (at_sign == NULL && strchr(text, '/') != NULL)
        return "a prefix does not name one member";
    if (at_sign != NULL && (at_sign == text || host_name_fault(at_sign + 1) != NULL))
        return "not a valid e-mail address";
    if (at_sign == NULL && host_name_fault(text) != NULL)
        return host_name_fault(text);
    return identity_from_text(out, at_sign != NULL ? ID_USER_FQDN : ID_FQDN, text) == E_OK
               ? NULL
               : "the identity is longer than 255 bytes";
}

static err_t find_unregistered(struct store_txn *txn, uint32_t group_id, const char *text,
                               struct identity *out)
{
    struct barred_record bar;
    struct departure_record left;
    err_t err = E_OK;
    struct ks_rows rows = ks_rows_of_group(txn, TABLE_BARRED, group_id, NULL, &err);
    while (ks_rows_next_barred_record(&rows, &bar)) {
        if (identity_is(&bar.identity, text)) {
            *out = bar.identity;
            return E_OK;
        }
    }
    rows = ks_rows_from(txn, TABLE_DEPARTURE, audit_row_key(1), &err); /* Row 0 is not a member. */
    while (ks_rows_next_departure_record(&rows, &left)) {
        if (left.group_id == group_id && identity_is(&left.identity, text)) {
            *out = left.identity;
            return E_OK;
        }
    }
    return err != E_OK ? err : E_NOT_FOUND;
}

err_t named_member_find(struct store_txn *txn, uint32_t group_id, const char *text, struct named_member *out)
{
    struct member_record member;
    struct branch_record branch;
    *out = (struct named_member){0};
    err_t err = lookup_member(txn, group_id, text, &member);
    out->registered = err == E_OK;
    if (err == E_OK)
        out->identity = member.identity;
    if (err == E_NOT_FOUND)
        err = find_unregistered(txn, group_id, text, &out->identity);
    out->known = err == E_OK;
    if (err != E_NOT_FOUND)
        return err;
    out->fault = parse_identity(text, &out->identity);
    if (out->fault != NULL)
        return E_BAD_ID;
    out->known = lookup_branch(txn, &out->identity, &branch);
    return E_OK;
}
