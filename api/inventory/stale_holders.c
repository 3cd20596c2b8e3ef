#include "api/inventory/stale_holders.h"

#include <stdlib.h>

#include "api/view/view.h"
#include "base/text/text_append.h"
#include "cluster/access/certificate.h"
#include "cluster/keys/timing.h"
#include "cluster/state/ks_rows.h"
#include "storage/record_holder.h"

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

void stale_holders_add_member(struct stale_holders *s, const struct member_record *member,
                              struct health *health)
{
    const struct health_subject subject = {&member->identity, .address = member->endpoint.addr};
    check_crls(s, health, &subject, member->proof_mark, member->path);
    if (member->seq_base >= s->reset_seq &&
        credential_age(member->key, member->cert_until_s, s->calendar_s) != CREDENTIAL_CURRENT)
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
        if (credential_age(holder.key, path.until_s, s->calendar_s) == CREDENTIAL_CURRENT)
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
    json_t *renewal = view_time(timing_kek_renewal_ms(s->group));
    char until[64] = "the postponed group reset";
    if (s->reset_obstacle == OBSTACLE_NONE)
        snprintf(until, sizeof(until), "the next KEK renewal (%s)",
                 json_is_string(renewal) ? json_string_value(renewal) : "unknown");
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
    json_decref(renewal);
    return E_OK;
}
