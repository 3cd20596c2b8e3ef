/* survey.c - runs the steps of a survey, and adds the provisioned and enrolled routers. */
#include <stdio.h>
#include <stdlib.h>

#include "api/inventory/lookup.h"
#include "api/inventory/survey_internal.h"
#include "api/inventory/verified_sites.h"
#include "cluster/access/second_credential.h"

static err_t add_provisioned(struct survey *s, const struct identity *only)
{
    const struct row_key first = only != NULL ? branch_row_key(only) : (struct row_key){0};
    err_t err = E_OK;
    struct ks_rows rows = ks_rows_from(s->txn, TABLE_BRANCH, first, &err);
    while (ks_rows_next(&rows) && (only == NULL || row_key_equal(first, rows.key)))
        if (router_set_add(&s->routers, rows.key, rows.value) == NULL)
            return E_NO_MEMORY;
    return err == E_OK ? router_set_sort(&s->routers) : err;
}

static void add_second_credential(struct survey *s, const struct psk_record *key)
{
    char reason[SECOND_CREDENTIAL_TEXT_MAX] = "";
    if (health_wants_reason(s->health, HEALTH_NO_GROUP, CAUSE_SECOND_CREDENTIAL))
        second_credential_format(key, &key->peer.addr, reason);
    health_add_credential(s->health, HEALTH_NO_GROUP, &(struct health_subject){.address = key->peer.addr},
                          CAUSE_SECOND_CREDENTIAL, reason);
}

/* Reports the groups that a key got at the upgrade although its token named another, until an operator decides. */
static void add_unconfirmed_groups(struct survey *s, const struct psk_record *key)
{
    const struct identity identity = identity_from_addr(&key->peer.addr);
    if (lookup_branch(s->txn, &identity, &(struct branch_record){}))
        return;
    for (size_t i = 0; i < s->group_count; i++) {
        const uint32_t id = s->groups[i]->record.id;
        char
            reason[sizeof("its key has joined group , but its token was for another group") + GROUP_NAME_MAX];
        if (id == key->binding.token_group || !key_binding_has(&key->binding, id) ||
            lookup_barred(s->txn, id, &identity))
            continue;
        snprintf(reason, sizeof(reason), "its key has joined group %s, but its token was for another group",
                 s->groups[i]->record.config.name);
        health_add_credential(s->health, HEALTH_NO_GROUP, &(struct health_subject){.address = key->peer.addr},
                              CAUSE_UNCONFIRMED_GROUP, reason);
        return;
    }
}

/* Most keys belong to routers that are listed already, and need not be decoded. */
static err_t add_enrolled(struct survey *s, const struct identity *only)
{
    struct psk_record psk;
    struct prefix first = {0}, peer;
    if (only != NULL && identity_addr(only, &first.addr) != E_OK)
        return E_OK;
    err_t err = E_OK;
    struct ks_rows rows =
        ks_rows_from(s->txn, TABLE_PSK, only != NULL ? psk_row_key(&first) : (struct row_key){0}, &err);
    while (ks_rows_next(&rows) && ks_rows_check(&rows, psk_row_key_decode(&peer, rows.key)) &&
           (only == NULL || addr_equal(&first.addr, &peer.addr))) {
        if (psk_row_is_second(rows.value) && ks_rows_check(&rows, psk_record_decode(&psk, rows.value)))
            add_second_credential(s, &psk);
        if (psk_row_has_token_group(rows.value) && ks_rows_check(&rows, psk_record_decode(&psk, rows.value)))
            add_unconfirmed_groups(s, &psk);
        if (router_set_find_address(&s->routers, &peer.addr) != NULL ||
            !ks_rows_check(&rows, psk_record_decode(&psk, rows.value)) || !psk.enrolment.is_set)
            continue;
        const struct identity identity = identity_from_addr(&peer.addr);
        if (standing_add_router(s, &identity) == NULL)
            return E_NO_MEMORY;
    }
    return err == E_OK ? router_set_sort(&s->routers) : err;
}

static void add_to_rollouts(struct survey *s, const struct router *router)
{
    struct router_settings settings;
    if (router->source != SOURCE_NONE && router->branch.len == 0)
        return; /* Only a provisioned branch is expected in further groups. */
    for (size_t i = 0; i < s->group_count; i++) {
        const struct group_record *group = &s->groups[i]->record;
        if (group->config.mode == GROUP_MODE_ENCRYPT ||
            ((router->registered | router->absent) & group_bit(i)) != 0)
            continue;
        survey_read_settings(s, router, &settings);
        const struct branch_record *branch = &settings.branch;
        const bool is_expected = settings.origin == ORIGIN_ENROLLED ? settings.enrolled_in == group->id
                                                                    : branch_has_group(branch, group->id);
        if (is_expected && !lookup_barred(s->txn, group->id, &branch->identity))
            health_add_expected(s->health, i, &branch->identity,
                                branch->credential == BRANCH_ENROLMENT && !settings.has_key);
    }
}

static void add_router(struct survey *s, struct router *router)
{
    if (router->source == SOURCE_NONE) {
        const struct identity identity = router_identity(router);
        struct health_verdict verdict;
        if (identity_addr(&identity, &router->address) != E_OK)
            router->address = health_attempt_address(s->health, &identity);
        survey_judge(s, router, &verdict);
        router->state = (uint8_t)verdict.state;
        router->cause = (uint8_t)verdict.cause;
        health_add_unconnected(
            s->health, &(struct health_subject){&identity, router->address, .site = router_site(router)},
            &verdict);
    }
    add_to_rollouts(s, router);
    health_count_branch(s->health, &router->address, router->state, router->cause);
}

static err_t read_groups(struct survey *s)
{
    err_t err = E_OK;
    struct ks_rows rows = ks_rows_all(s->txn, TABLE_GROUP, &err);
    while (s->group_count < GROUP_MAX && ks_rows_next(&rows)) {
        struct survey_group *group = malloc(sizeof(*group));
        if (group == NULL)
            return E_NO_MEMORY;
        s->groups[s->group_count++] = group;
        if (ks_rows_check(&rows, group_record_decode(&group->record, rows.value)))
            member_judge_init(&group->judge, s->txn, s->health, &group->record);
    }
    return err;
}

static err_t read_restore_time(struct survey *s)
{
    struct ledger_record *ledger = malloc(sizeof(*ledger));
    const err_t err = ledger != NULL ? ks_rows_get_ledger_record(s->txn, TABLE_META, ledger_row_key(), ledger)
                                     : E_NO_MEMORY;
    if (err == E_OK)
        s->restored_ms = ledger->restored_ms;
    free(ledger);
    return err == E_NOT_FOUND ? E_OK : err;
}

err_t survey_init_groups(struct survey *s, struct store_txn *txn, struct health *health)
{
    *s = (struct survey){.txn = txn, .health = health};
    health_use_store(health, txn);
    /* Only authenticated identities become keys, so the seed need not be secret. */
    router_set_init(&s->routers, (const uint64_t[2]){health_now_ms(health), (uintptr_t)s});
    return read_groups(s);
}

err_t survey_init(struct survey *s, struct store_txn *txn, struct health *health, const struct identity *only)
{
    err_t err = survey_init_groups(s, txn, health);
    if (err == E_OK)
        err = read_restore_time(s);
    if (err == E_OK)
        err = add_provisioned(s, only);
    for (size_t i = 0; i < s->group_count && err == E_OK; i++) {
        err = survey_add_group(s, i, only);
        if (err == E_OK)
            err = router_set_sort(&s->routers);
    }
    if (err == E_OK)
        err = survey_add_quiet_members(s, only);
    if (err == E_OK)
        err = add_enrolled(s, only);
    if (err == E_OK)
        err = survey_add_absences(s, only);
    if (err == E_OK)
        err = survey_add_departures(s);
    for (size_t i = 0; i < s->routers.count && err == E_OK; i++)
        add_router(s, s->routers.all[i]);
    for (size_t i = 0; i < s->group_count && err == E_OK; i++)
        health_finish_group(health, i);
    if (err == E_OK && only == NULL)
        err = verified_sites_finish(s);
    if (only == NULL)
        health_add_attempts(health);
    return err != E_OK ? err : s->routers.index_err;
}

void survey_close(struct survey *s)
{
    while (s->group_count > 0)
        free(s->groups[--s->group_count]);
    router_set_close(&s->routers);
    free(s->quiet);
    free(s->lans);
    free(s->cas);
}

json_t *survey_rollouts(const struct api_options *server)
{
    struct store_txn *txn = nullptr;
    struct survey survey = {};
    json_t *rollouts = nullptr;
    struct health *health = health_open(server, nullptr);
    if (health != nullptr && store_begin_read(server->store, &txn) == E_OK) {
        if (survey_init(&survey, txn, health, nullptr) == E_OK)
            rollouts = health_rollouts_json(health);
        store_abort(txn);
    }
    survey_close(&survey);
    health_free(health);
    return rollouts;
}
