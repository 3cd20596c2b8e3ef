#include "api/handlers/stale_holders.h"

#include <stdlib.h>
#include <string.h>

#include "api/handlers/lookup.h"
#include "api/view/view.h"
#include "cluster/keys/timing.h"
#include "storage/record_holder.h"

err_t stale_holders_init(struct stale_holders *out, struct store_txn *txn, const struct group_record *group,
                         uint64_t calendar_ms)
{
    struct keys_record *keys = calloc(1, sizeof(*keys));
    if (keys == NULL)
        return E_NO_MEMORY;
    err_t err = lookup_keys(txn, group->id, keys);
    *out = (struct stale_holders){
        .txn = txn, .group = group, .reset_seq = keys->reset_seq, .calendar_s = calendar_ms / 1000};
    free(keys);
    return err == E_NOT_FOUND ? E_OK : err;
}

static void add(struct stale_holders *s, const struct identity *identity)
{
    char text[ID_TEXT_MAX];
    size_t len = strlen(s->names);
    if (s->count++ < STALE_NAMED_MAX)
        snprintf(s->names + len, sizeof(s->names) - len, "%s%s", len > 0 ? ", " : "",
                 identity_format(identity, text));
}

void stale_holders_add_member(struct stale_holders *s, const struct member_record *member)
{
    if (member->seq_base >= s->reset_seq &&
        credential_age(member->key, member->cert_until_s, s->calendar_s) != CREDENTIAL_CURRENT)
        add(s, &member->identity);
}

static bool add_former(void *context, struct bytes key, struct bytes value)
{
    struct stale_holders *s = context;
    struct holder_record holder;
    struct x509_path path;
    struct bytes row;
    (void)key;
    if (holder_record_decode_path(&holder, &path, value) != E_OK) {
        s->err = E_CORRUPT;
        return false;
    }
    if (credential_age(holder.key, path.until_s, s->calendar_s) == CREDENTIAL_CURRENT)
        return true;
    struct row_key member = member_row_key(holder.group_id, &holder.identity);
    if (store_get(s->txn, TABLE_MEMBER, (struct bytes){member.data, member.len}, &row) == E_OK)
        s->renewed++;
    else
        add(s, &holder.identity);
    return true;
}

err_t stale_holders_report(struct stale_holders *s, struct health *health)
{
    const char *name = s->group->config.name;
    err_t err = lookup_rows(s->txn, TABLE_HOLDER, s->group->id, NULL, add_former, s);
    if (err != E_OK || s->err != E_OK || s->count + s->renewed == 0)
        return err != E_OK ? err : s->err;
    json_t *renewal = view_time(timing_kek_renewal_ms(s->group));
    const char *until = json_is_string(renewal) ? json_string_value(renewal) : "unknown";
    if (s->count > 0)
        health_add_warning(
            health, name, "stale-credentials",
            json_sprintf("%zu member%s not renewed a replaced or expired credential, and will lose "
                         "access at the next KEK renewal (%s): %s%s",
                         s->count, s->count == 1 ? " has" : "s have", until, s->names,
                         s->count > STALE_NAMED_MAX ? ", ..." : ""));
    if (s->renewed > 0)
        health_add_warning(
            health, name, "superseded-credentials",
            json_sprintf("%zu replaced or expired credential%s the keys until the next KEK renewal "
                         "(%s). If a router was lost, run ksctl clear members %s",
                         s->renewed, s->renewed == 1 ? " holds" : "s hold", until, name));
    json_decref(renewal);
    return E_OK;
}
