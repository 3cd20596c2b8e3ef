#include "api/inventory/lookup.h"

#include <stdio.h>
#include <string.h>

err_t lookup_group(struct store_txn *txn, const char *name, struct group_record *out)
{
    err_t err = E_OK;
    struct ks_rows rows = ks_rows_all(txn, TABLE_GROUP, &err);
    while (ks_rows_next_group_record(&rows, out))
        if (strcmp(out->config.name, name) == 0)
            return E_OK;
    return err != E_OK ? err : E_NOT_FOUND;
}

void lookup_group_names(struct store_txn *txn, struct group_record *scratch, char *out, size_t size)
{
    err_t err = E_OK;
    struct ks_rows rows = ks_rows_all(txn, TABLE_GROUP, &err);
    size_t len = 0;
    while (len + 1 < size && ks_rows_next_group_record(&rows, scratch))
        len += (size_t)snprintf(out + len, size - len, "%s%s", len > 0 ? ", " : "", scratch->config.name);
    if (len == 0 || err != E_OK)
        out[0] = '\0';
}

err_t lookup_last_rekey(struct store_txn *txn, uint32_t group_id, struct rekey_record *out)
{
    err_t err = E_OK;
    bool found = false;
    struct ks_rows rows = ks_rows_of_group(txn, TABLE_REKEY, group_id, NULL, &err);
    while (ks_rows_next_rekey_record(&rows, out))
        found = true;
    return err == E_OK && !found ? E_NOT_FOUND : err;
}

bool lookup_branch(struct store_txn *txn, const struct identity *identity, struct branch_record *out)
{
    if (ks_rows_get_branch_record(txn, TABLE_BRANCH, branch_row_key(identity), out) == E_OK)
        return true;
    *out = (struct branch_record){0};
    return false;
}

bool lookup_own_key(struct store_txn *txn, const struct identity *identity, struct psk_record *out)
{
    struct prefix host = {.bits = (uint8_t)(8 * identity->len)};
    return identity_addr(identity, &host.addr) == E_OK &&
           ks_rows_get_psk_record(txn, TABLE_PSK, psk_row_key(&host), out) == E_OK;
}

err_t lookup_signing(struct store_txn *txn, uint32_t version, struct signing_record *out)
{
    err_t err = ks_rows_get_signing_record(txn, TABLE_SIGNING, single_row_key(), out);
    if (err != E_OK || version == 0 || version == out->version)
        return err;
    err = ks_rows_get_signing_record(txn, TABLE_SIGNING, previous_row_key(), out);
    return err == E_NOT_FOUND ? ks_rows_get_signing_record(txn, TABLE_SIGNING, single_row_key(), out) : err;
}

err_t lookup_member_count(struct store_txn *txn, uint32_t group_id, const uint8_t node_id[NODE_ID_LEN],
                          struct member_count *out)
{
    *out = (struct member_count){0};
    struct member_record member;
    err_t err = E_OK;
    struct ks_rows rows = ks_rows_of_group(txn, TABLE_MEMBER, group_id, NULL, &err);
    while (ks_rows_next_member_record(&rows, &member)) {
        out->all++;
        out->gikev2 += member.protocol.gikev2;
        out->third_party += member_record_is_third_party(&member);
        out->here += memcmp(member.key_server, node_id, NODE_ID_LEN) == 0;
    }
    return err;
}

bool lookup_barred(struct store_txn *txn, uint32_t group_id, const struct identity *identity)
{
    struct row_key key = member_row_key(group_id, identity);
    struct identity folded = *identity;
    struct barred_record removal;
    if (ks_rows_get(txn, TABLE_BARRED, key, NULL) == E_OK)
        return true;
    identity_fold_case(&folded);
    key = member_row_key(BAR_ALL_GROUPS, &folded);
    return ks_rows_get_barred_record(txn, TABLE_BARRED, key, &removal) == E_OK &&
           barred_record_applies(&removal, group_id);
}
