#include "api/handlers/lookup.h"

#include <stdio.h>
#include <string.h>


struct scan {
    struct row_key prefix;
    store_row_fn row;
    void *context;
};

static bool scan_row(void *context, struct bytes key, struct bytes value)
{
    struct scan *scan = context;
    struct bytes head = bytes_slice(key, 0, scan->prefix.len);
    return bytes_equal(head, row_key_bytes(&scan->prefix)) && scan->row(scan->context, key, value);
}

err_t lookup_rows(struct store_txn *txn, enum store_table table, uint32_t group_id,
                  const struct row_key *after, store_row_fn row, void *context)
{
    struct scan scan = {group_row_key(group_id), row, context};
    uint8_t start[ROW_KEY_MAX + 1];
    struct bytes from = row_key_bytes(after != NULL ? after : &scan.prefix);
    memcpy(start, from.data, from.len);
    if (after != NULL)
        start[from.len++] = 0; /* the least key behind it */
    return store_each(txn, table, (struct bytes){start, from.len}, scan_row, &scan);
}

struct group_search {
    const char *name;
    struct group_record *out;
    err_t err;
};

static bool find_group(void *context, struct bytes key, struct bytes value)
{
    struct group_search *search = context;
    (void)key;
    if (group_record_decode(search->out, value) != E_OK)
        search->err = E_CORRUPT;
    else if (strcmp(search->out->config.name, search->name) == 0)
        search->err = E_OK;
    return search->err == E_NOT_FOUND;
}

err_t lookup_group(struct store_txn *txn, const char *name, struct group_record *out)
{
    struct group_search search = {name, out, E_NOT_FOUND};
    err_t err = store_each(txn, TABLE_GROUP, (struct bytes){0}, find_group, &search);
    return err != E_OK ? err : search.err;
}

struct name_list {
    struct group_record *room;
    char *out;
    size_t len, size;
};

static bool add_name(void *context, struct bytes key, struct bytes value)
{
    struct name_list *list = context;
    (void)key;
    if (group_record_decode(list->room, value) == E_OK && list->len + 1 < list->size)
        list->len += (size_t)snprintf(list->out + list->len, list->size - list->len, "%s%s",
                                      list->len > 0 ? ", " : "", list->room->config.name);
    return list->len + 1 < list->size;
}

void lookup_group_names(struct store_txn *txn, struct group_record *room, char *out, size_t size)
{
    struct name_list list = {room, out, 0, size};
    out[0] = '\0';
    if (store_each(txn, TABLE_GROUP, (struct bytes){0}, add_name, &list) != E_OK)
        out[0] = '\0';
}

struct member_search {
    const char *text;
    struct member_record *out;
    err_t err;
};

static bool find_member(void *context, struct bytes key, struct bytes value)
{
    struct member_search *search = context;
    (void)key;
    if (member_record_decode(search->out, value) != E_OK)
        search->err = E_CORRUPT;
    else if (identity_is(&search->out->identity, search->text))
        search->err = E_OK;
    return search->err == E_NOT_FOUND;
}

err_t lookup_member(struct store_txn *txn, uint32_t group_id, const char *text, struct member_record *out)
{
    struct addr addr;
    if (addr_parse(&addr, text) == E_OK) { /* as most are: no need to look at all of them */
        struct identity identity = identity_from_addr(&addr);
        struct row_key key = member_row_key(group_id, &identity);
        struct bytes row;
        err_t err = store_get(txn, TABLE_MEMBER, row_key_bytes(&key), &row);
        if (err != E_OK)
            return err;
        return member_record_decode(out, row) == E_OK ? E_OK : E_CORRUPT;
    }
    struct member_search search = {text, out, E_NOT_FOUND};
    err_t err = lookup_rows(txn, TABLE_MEMBER, group_id, NULL, find_member, &search);
    return err != E_OK ? err : search.err;
}

err_t lookup_told(struct store_txn *txn, uint32_t group_id, const struct identity *identity,
                  struct status_record *out)
{
    struct row_key key = member_row_key(group_id, identity);
    struct bytes row;
    err_t err = store_get(txn, TABLE_REPORT, row_key_bytes(&key), &row);
    if (err == E_OK && status_record_decode(out, row) != E_OK)
        err = E_CORRUPT;
    return err;
}

err_t lookup_keys(struct store_txn *txn, uint32_t group_id, struct keys_record *out)
{
    struct row_key key = group_row_key(group_id);
    struct bytes row;
    err_t err = store_get(txn, TABLE_KEYS, row_key_bytes(&key), &row);
    return err == E_OK && keys_record_decode(out, row) != E_OK ? E_CORRUPT : err;
}

struct rekey_search {
    struct rekey_record *out;
    err_t err;
};

static bool keep_rekey(void *context, struct bytes key, struct bytes value)
{
    struct rekey_search *search = context;
    (void)key;
    search->err = rekey_record_decode(search->out, value) == E_OK ? E_OK : E_CORRUPT;
    return search->err == E_OK;
}

err_t lookup_last_rekey(struct store_txn *txn, uint32_t group_id, struct rekey_record *out)
{
    struct rekey_search search = {out, E_NOT_FOUND};
    err_t err = lookup_rows(txn, TABLE_REKEY, group_id, NULL, keep_rekey, &search);
    return err != E_OK ? err : search.err;
}

bool lookup_branch(struct store_txn *txn, const struct identity *identity, struct branch_record *out)
{
    struct row_key key = branch_row_key(identity);
    struct bytes row;
    if (store_get(txn, TABLE_BRANCH, row_key_bytes(&key), &row) == E_OK && branch_record_decode(out, row) == E_OK)
        return true;
    *out = (struct branch_record){0};
    return false;
}

bool lookup_own_key(struct store_txn *txn, const struct identity *identity, struct psk_record *out)
{
    struct prefix host = {.bits = (uint8_t)(8 * identity->len)};
    struct bytes row;
    if (identity_addr(identity, &host.addr) != E_OK)
        return false;
    struct row_key key = psk_row_key(&host);
    return store_get(txn, TABLE_PSK, row_key_bytes(&key), &row) == E_OK && psk_record_decode(out, row) == E_OK;
}

bool lookup_health(struct store_txn *txn, struct health *health, const struct member_record *member,
                   struct status_record *told, struct health_verdict *out)
{
    bool has_told = lookup_told(txn, member->group_id, &member->identity, told) == E_OK;
    health_judge_member(health, member, has_told ? &told->status : NULL, out);
    struct row_key key = rekey_row_key(member->group_id, out->since_seq);
    struct bytes row;
    struct rekey_record rekey;
    if (out->since_seq != 0 && store_get(txn, TABLE_REKEY, row_key_bytes(&key), &row) == E_OK &&
        rekey_record_decode(&rekey, row) == E_OK)
        out->since_ms = rekey.created_ms;
    return has_told;
}

void lookup_add_health(struct store_txn *txn, struct health *health, const struct member_record *member)
{
    struct health_subject subject = {.identity = &member->identity, .address = member->endpoint.addr};
    struct health_verdict verdict;
    struct status_record told;
    struct branch_record branch;
    lookup_health(txn, health, member, &told, &verdict);
    if (verdict.cause != CAUSE_NONE && lookup_branch(txn, &member->identity, &branch))
        subject.site = branch.site;
    health_add_member(health, &subject, &verdict);
}

static err_t signing_row(struct store_txn *txn, struct row_key key, struct signing_record *out)
{
    struct bytes row;
    err_t err = store_get(txn, TABLE_SIGNING, row_key_bytes(&key), &row);
    if (err != E_OK)
        return err;
    return signing_record_decode(out, row) == E_OK ? E_OK : E_CORRUPT;
}

err_t lookup_signing(struct store_txn *txn, uint32_t version, struct signing_record *out)
{
    err_t err = signing_row(txn, single_row_key(), out);
    if (err != E_OK || version == 0 || version == out->version)
        return err;
    err = signing_row(txn, previous_row_key(), out);
    return err == E_NOT_FOUND ? signing_row(txn, single_row_key(), out) : err;
}

struct member_tally {
    const uint8_t *node_id;
    struct member_count *count;
    err_t err;
};

static bool count_member(void *context, struct bytes key, struct bytes value)
{
    struct member_tally *tally = context;
    struct member_record member;
    (void)key;
    if (member_record_decode(&member, value) != E_OK) {
        tally->err = E_CORRUPT;
        return false;
    }
    tally->count->all++;
    tally->count->gikev2 += member.protocol.gikev2;
    if (memcmp(member.key_server, tally->node_id, NODE_ID_LEN) == 0)
        tally->count->here++;
    return true;
}

err_t lookup_member_count(struct store_txn *txn, uint32_t group_id, const uint8_t node_id[NODE_ID_LEN],
                          struct member_count *out)
{
    *out = (struct member_count){0};
    struct member_tally tally = {node_id, out, E_OK};
    err_t err = lookup_rows(txn, TABLE_MEMBER, group_id, NULL, count_member, &tally);
    return err != E_OK ? err : tally.err;
}

bool lookup_barred(struct store_txn *txn, uint32_t group_id, const struct identity *identity)
{
    struct row_key key = member_row_key(group_id, identity);
    struct identity folded = *identity;
    struct barred_record removal;
    struct bytes row;
    if (store_get(txn, TABLE_BARRED, row_key_bytes(&key), &row) == E_OK)
        return true;
    identity_fold_case(&folded);
    key = member_row_key(BAR_ALL_GROUPS, &folded);
    return store_get(txn, TABLE_BARRED, row_key_bytes(&key), &row) == E_OK &&
           barred_record_decode(&removal, row) == E_OK && barred_record_applies(&removal, group_id);
}
