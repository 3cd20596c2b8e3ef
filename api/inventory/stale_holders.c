#include "api/inventory/stale_holders.h"

#include <stdlib.h>
#include <sys/param.h>

#include "api/inventory/lookup.h"
#include "api/view/view.h"
#include "base/text/text_append.h"
#include "cluster/access/certificate.h"
#include "cluster/keys/timing.h"
#include "cluster/state/ks_rows.h"
#include "storage/record_holder.h"

enum { END_TEXT_MAX = 64 };

err_t stale_holders_init(struct stale_holders *out, struct store_txn *txn, const struct group_record *group,
                         uint64_t calendar_ms)
{
    struct keys_record *keys = calloc(1, sizeof(*keys));
    if (keys == NULL)
        return E_NO_MEMORY;
    err_t err = ks_rows_get_keys_record(txn, TABLE_KEYS, group_row_key(group->id), keys);
    *out = (struct stale_holders){
        .txn = txn, .group = group, .reset_seq = keys->reset_seq, .calendar_s = calendar_ms / 1000};
    out->reset_obstacle = keys->reset_obstacle;
    out->previous_reset_ms = keys->old_credentials_ms;
    out->is_reset_requested = keys->reset_causes != 0;
    free(keys);
    if (err == E_NOT_FOUND)
        err = E_OK;
    struct ks_rows rows = ks_rows_all(txn, TABLE_ANCHOR, &err);
    while (out->anchor_count < ANCHOR_MAX &&
           ks_rows_next_anchor_record(&rows, &out->anchors[out->anchor_count]))
        out->anchor_count += out->anchors[out->anchor_count].crl.len != 0;
    return err;
}

static void check_crls(const struct stale_holders *s, struct health *health,
                       const struct health_subject *holder, uint64_t mark, const struct x509_path *path)
{
    for (size_t i = 0; i < s->anchor_count; i++) {
        if (certificate_is_listed(&s->anchors[i], mark, path)) {
            health_add_listed(health, holder, s->anchors[i].name);
            return;
        }
    }
}

static void add(struct stale_holders *s, const struct identity *identity)
{
    char text[ID_TEXT_MAX];
    if (s->count++ < STALE_NAMED_MAX)
        text_append(s->names, sizeof(s->names), "%s%s", s->names[0] != '\0' ? ", " : "",
                    identity_format(identity, text));
}

/* Adds a holder to the summary, and returns whether its credential is replaced or expired. */
static bool count_holder(struct stale_holders *s, const struct addr *addr, struct key_ref key,
                         uint64_t cert_until_s, bool is_member)
{
    struct psk_record own_key;
    enum credential_age age = credential_age(key, cert_until_s, s->calendar_s);
    bool has_own_key = false;
    if (age == CREDENTIAL_REPLACED) {
        const struct identity host = identity_from_addr(addr);
        has_own_key = lookup_own_key(s->txn, &host, &own_key);
    }
    old_credentials_add(&s->old, age, is_member, key, addr, has_own_key ? &own_key : NULL);
    return age != CREDENTIAL_CURRENT;
}

/* Returns when the primary starts a reset for the old credentials, or NEVER if they wait for the KEK renewal. */
static uint64_t reset_ms(const struct stale_holders *s)
{
    struct bytes row;
    uint32_t level;
    if (s->is_reset_requested)
        return 0;
    if (ks_rows_get(s->txn, TABLE_META, level_row_key(), &row) != E_OK ||
        level_record_decode(&level, row) != E_OK || level < OLD_CREDENTIALS_LEVEL)
        return NEVER;
    return old_credentials_reset_ms(&s->old, s->previous_reset_ms);
}

static void describe_end(const struct stale_holders *s, uint64_t now_ms, char out[END_TEXT_MAX])
{
    uint64_t at_ms = reset_ms(s), renewal_ms = timing_kek_renewal_ms(s->group);
    json_t *time = view_time(MAX(now_ms, MIN(at_ms, renewal_ms)));
    if (s->reset_obstacle != OBSTACLE_NONE)
        snprintf(out, END_TEXT_MAX, "the postponed group reset");
    else
        snprintf(out, END_TEXT_MAX, "the next %s (%s)", at_ms <= renewal_ms ? "group reset" : "KEK renewal",
                 json_is_string(time) ? json_string_value(time) : "unknown");
    json_decref(time);
}

void stale_holders_add_member(struct stale_holders *s, const struct member_record *member,
                              struct health *health)
{
    const struct health_subject subject = {&member->identity, .address = member->endpoint.addr};
    check_crls(s, health, &subject, member->proof_mark, member->path);
    if (member->seq_base >= s->reset_seq &&
        count_holder(s, &member->endpoint.addr, member->key, member->cert_until_s, true))
        add(s, &member->identity);
}

err_t stale_holders_report(struct stale_holders *s, struct health *health)
{
    const char *name = s->group->config.name;
    struct holder_record holder;
    struct x509_path path;
    err_t err = E_OK;
    struct ks_rows rows = ks_rows_of_group(s->txn, TABLE_HOLDER, s->group->id, NULL, &err);
    while (ks_rows_next(&rows) &&
           ks_rows_check(&rows, holder_record_decode_path(&holder, &path, rows.value))) {
        const struct health_subject subject = {&holder.identity, .address = holder.addr};
        check_crls(s, health, &subject, holder.proof_mark, &path);
        if (!count_holder(s, &holder.addr, holder.key, path.until_s, false))
            continue;
        if (ks_rows_get(s->txn, TABLE_MEMBER, member_row_key(holder.group_id, &holder.identity), NULL) ==
            E_OK)
            s->renewed++;
        else
            add(s, &holder.identity);
    }
    health_add_postponed_reset(health, s->reset_obstacle);
    if (err != E_OK || s->count + s->renewed == 0)
        return err;
    char until[END_TEXT_MAX];
    describe_end(s, health_now_ms(health), until);
    if (s->count > 0)
        health_add_warning(
            health, name, WARNING_STALE_CREDENTIALS,
            json_sprintf("%zu member%s not renewed a replaced or expired credential, and will lose "
                         "access at %s: %s%s",
                         s->count, s->count == 1 ? " has" : "s have", until, s->names,
                         s->count > STALE_NAMED_MAX ? ", ..." : ""));
    if (s->renewed > 0)
        health_add_warning(health, name, WARNING_SUPERSEDED_CREDENTIALS,
                           json_sprintf("%zu replaced or expired credential%s the keys until %s. "
                                        "If a router was lost, run ksctl clear members %s",
                                        s->renewed, s->renewed == 1 ? " holds" : "s hold", until, name));
    return E_OK;
}
