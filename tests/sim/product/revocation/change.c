/* change.c - turns a change into a REST request, and its success into a change of the model. */
#include <stdlib.h>
#include <string.h>

#include "tests/sim/product/revocation/world.h"

enum { REPLICATION_MS = 100 };

static const char pool_names[] = "*.example.net";
static const char narrow_range[] = "10.1.20.0/25";

const char *group_name(int group)
{
    return group == 0 ? "G1" : "G2";
}

const char *identity_text(int identity, char out[NAME_TEXT_MAX])
{
    if (identity < SITES)
        snprintf(out, NAME_TEXT_MAX, "10.1.20.%d", identity < NARROW_SITES ? 11 + identity : 131 + identity);
    else
        snprintf(out, NAME_TEXT_MAX, "site%d.example.net", identity - SITES);
    return out;
}

const char *item_text(int item, char out[NAME_TEXT_MAX])
{
    if (item < ITEM_NARROW_KEY)
        return identity_text(item - ITEM_HOST_KEY, out);
    if (item < ITEM_ANCHOR)
        return item == ITEM_NARROW_KEY ? narrow_range : "10.1.0.0/16";
    return item == ITEM_ANCHOR ? "first-ca" : "second-ca";
}

bool mentions(const json_t *json, const char *text)
{
    char *dump = json_dumps(json, JSON_COMPACT);
    bool found = dump != NULL && strstr(dump, text) != NULL;
    free(dump);
    return found;
}

char *change_begin(struct change *change, const char *method, json_t *body)
{
    change->call.method = method;
    change->call.request = body;
    return change->call.path;
}

static json_t *secret_json(const struct world *w, uint64_t secret)
{
    return secret != 0 ? json_stringn((const char *)w->secrets[secret].data, w->secrets[secret].len) : NULL;
}

/* The wide range includes an address pool, whose routers are known by name. */
static json_t *key_json(const struct world *w, int item, uint64_t secret, const char *peer)
{
    json_t *names = item == ITEM_WIDE_KEY ? json_pack("[s]", pool_names) : NULL;
    return json_pack("{s:s*, s:o, s:o*}", "peer", peer, "secret", secret_json(w, secret), "names", names);
}

/* ---- the policy ---- */

void change_set(struct change *change, int item, uint64_t value)
{
    change->items |= 1U << item;
    change->values.items[item] = value;
}

static bool sets(const struct change *change, int item)
{
    return (change->items >> item & 1) != 0;
}

/* The array is a ring, because a restore skips revision numbers. */
static struct model_policy *policy_at(struct world *w, uint64_t revision)
{
    return &w->revisions[revision % KNOWN_REVISION_MAX];
}

static void record_revision(struct world *w, const struct change *change)
{
    uint64_t revision = (uint64_t)json_integer_value(json_object_get(change->call.response, "revision"));
    if (revision <= w->revision)
        return;
    if (revision != w->revision + 1) /* The operators do not know the revisions in between. */
        w->first_revision = revision;
    if (revision - w->first_revision >= KNOWN_REVISION_MAX)
        abort();
    w->revision = revision;
    *policy_at(w, revision) = w->model.policy;
}

static void apply_policy(struct world *w, const struct change *change)
{
    struct model_policy next = w->model.policy;
    for (int i = 0; i < ITEMS; i++)
        next.items[i] = sets(change, i) ? change->values.items[i] : next.items[i];
    model_set_policy(&w->model, &next);
    record_revision(w, change);
}

static json_t *list_json(uint64_t list)
{
    char text[NAME_TEXT_MAX];
    json_t *json = list != 0 ? json_array() : json_null();
    for (int i = 0; i <= IDENTITIES; i++)
        if ((list >> i & 1) != 0)
            json_array_append_new(json, json_string(i < IDENTITIES ? identity_text(i, text) : narrow_range));
    return json;
}

/* Returns a merge patch for the group, or NULL if the change does not affect it. */
static json_t *group_json(const struct world *w, const struct change *change, int g)
{
    const uint64_t *values = change->values.items;
    bool whole = sets(change, ITEM_NUMBER + g) && sets(change, ITEM_LIST + g);
    if (sets(change, ITEM_NUMBER + g) && values[ITEM_NUMBER + g] == 0)
        return json_null();
    json_t *json = whole ? json_deep_copy(w->group_settings[g]) : json_object();
    if (sets(change, ITEM_NUMBER + g))
        json_object_set_new(json, "identity", json_integer((json_int_t)values[ITEM_NUMBER + g]));
    if (sets(change, ITEM_LIST + g))
        json_object_set_new(json, "members", list_json(values[ITEM_LIST + g]));
    if (sets(change, ITEM_BRANCHES_ONLY + g))
        json_object_set_new(json, "branches_only", json_boolean(values[ITEM_BRANCHES_ONLY + g]));
    if (sets(change, ITEM_MODE + g))
        json_object_set_new(json, "mode", protection_mode_json(values[ITEM_MODE + g]));
    if (sets(change, ITEM_ACL + g))
        json_object_set_new(json, "policy", protection_acl_json(w, g, values[ITEM_ACL + g]));
    if (json_object_size(json) > 0)
        return json;
    json_decref(json);
    return NULL;
}

static void add_entry(json_t *patch, const char *section, const char *name, json_t *entry)
{
    if (entry == NULL)
        return;
    if (json_object_get(patch, section) == NULL)
        json_object_set_new(patch, section, json_object());
    json_object_set_new(json_object_get(patch, section), name, entry);
}

static json_t *policy_patch(const struct world *w, const struct change *change)
{
    char text[NAME_TEXT_MAX];
    const uint64_t *values = change->values.items;
    json_t *patch = json_object();
    for (int i = 0; i < ITEM_CRL; i++) {
        if (!sets(change, i))
            continue;
        json_t *entry = values[i] == 0    ? json_null()
                        : i < ITEM_ANCHOR ? key_json(w, i, values[i], NULL)
                                          : pki_anchor(i - ITEM_ANCHOR, values[i + CAS]);
        add_entry(patch, i < ITEM_ANCHOR ? "psk" : "trust_anchors", item_text(i, text), entry);
    }
    for (int g = 0; g < GROUPS; g++)
        add_entry(patch, "groups", group_name(g), group_json(w, change, g));
    return patch;
}

/* PUT /v1/policy replaces the whole psk list, so the change sets every key. */
static json_t *whole_key_list(const struct world *w, struct change *change)
{
    char text[NAME_TEXT_MAX];
    json_t *list = json_array();
    for (int i = 0; i < ITEM_ANCHOR; i++) {
        change_set(change, i, sets(change, i) ? change->values.items[i] : w->model.policy.items[i]);
        if (change->values.items[i] != 0)
            json_array_append_new(list, key_json(w, i, change->values.items[i], item_text(i, text)));
    }
    return json_pack("{s:o}", "psk", list);
}

static json_t *named(json_t *entry, const char *name)
{
    json_object_set_new(entry, "name", json_string(name));
    return entry;
}

json_t *change_document(const struct world *w, const struct model_policy *policy)
{
    char text[NAME_TEXT_MAX];
    struct change all = {.items = (1U << ITEMS) - 1, .values = *policy};
    json_t *document = whole_key_list(w, &all), *anchors = json_array(), *groups = json_array();
    for (int ca = 0; ca < CAS; ca++)
        if (policy->items[ITEM_ANCHOR + ca] != 0)
            json_array_append_new(anchors, named(pki_anchor(ca, policy->items[ITEM_CRL + ca]),
                                                 item_text(ITEM_ANCHOR + ca, text)));
    for (int g = 0; g < GROUPS; g++)
        if (policy->items[ITEM_NUMBER + g] != 0)
            json_array_append_new(groups, named(group_json(w, &all, g), group_name(g)));
    json_object_set_new(document, "trust_anchors", anchors);
    json_object_set_new(document, "groups", groups);
    return document;
}

/* Chooses one of the routes that can express the change. */
void change_policy(struct world *w, struct change *change)
{
    json_t *patch = policy_patch(w, change), *groups = json_object_get(patch, "groups");
    bool specific = json_object_size(patch) == 1 && draw(w, 3) != 0;
    change->apply = apply_policy;
    if (groups != NULL) {
        change->confirm = change->must_succeed || draw(w, 4) != 0;
        change->readmit = change->must_succeed || draw(w, 4) != 0;
    }
    if (specific && json_object_size(groups) == 1) {
        const char *name = json_object_iter_key(json_object_iter(groups));
        json_t *group = json_object_get(groups, name);
        const char *method = json_is_null(group)                     ? "DELETE"
                             : json_object_get(group, "tek") != NULL ? "PUT"
                                                                     : "PATCH";
        if (strcmp(method, "PUT") == 0 && json_is_null(json_object_get(group, "members")))
            json_object_del(group, "members");
        change_request(change, method, json_is_null(group) ? NULL : json_incref(group),
                       "/v1/policy/groups/%s", name);
    } else if (specific && json_object_get(patch, "psk") != NULL && draw(w, 2) == 0) {
        change_request(change, "PUT", whole_key_list(w, change), "/v1/policy");
    } else {
        change_request(change, "PATCH", json_incref(patch), "/v1/policy");
    }
    json_decref(patch);
}

static void check_named(struct world *w, const struct change *change, const char *credential)
{
    char *text = json_dumps(json_object_get(change->call.response, "restores"), JSON_COMPACT);
    SIM_CHECK(w->sim, "names what it restores", text != NULL && strstr(text, credential) != NULL,
              "%s restored %s silently", change->action, credential);
    free(text);
    tally("case", "rollback or undo restored a credential");
}

/* A branch or an unused enrolment token may keep its address's key from being restored. If the key returned silently,
 * its holder will register. */
static void keep_unlisted_keys(struct world *w, const struct change *change,
                               const struct model_policy *before)
{
    char address[NAME_TEXT_MAX], entry[2 * NAME_TEXT_MAX];
    char *changes = json_dumps(json_object_get(change->call.response, "changes"), JSON_COMPACT);
    for (int site = 0; site < SITES; site++) {
        snprintf(entry, sizeof(entry), "key for %s/", identity_text(site, address));
        bool is_claimed = w->model.branches[site].kind != NO_BRANCH || w->tokens[site][0] != '\0';
        if (is_claimed && before->items[ITEM_HOST_KEY + site] == 0 && strstr(changes, entry) == NULL)
            w->model.policy.items[ITEM_HOST_KEY + site] = 0;
    }
    free(changes);
}

/* Naming a group that returns, perhaps under an earlier number, covers its member list. */
static void check_group_named(struct world *w, const struct change *change, const struct model_policy *before,
                              int group)
{
    char text[NAME_TEXT_MAX];
    const uint64_t *items = w->model.policy.items;
    uint64_t old_list = before->items[ITEM_LIST + group], added = items[ITEM_LIST + group] & ~old_list;
    if (items[ITEM_NUMBER + group] != 0 && items[ITEM_NUMBER + group] != before->items[ITEM_NUMBER + group]) {
        check_named(w, change, group_name(group));
        return;
    }
    for (int identity = 0; identity < IDENTITIES && old_list != 0; identity++)
        if ((added >> identity & 1) != 0)
            check_named(w, change, identity_text(identity, text));
}

static void apply_reversal(struct world *w, const struct change *change)
{
    char text[NAME_TEXT_MAX];
    const struct model_policy before = w->model.policy, *after = &w->model.policy;
    if (strstr(change->action, "undo") != NULL)
        model_undo(&w->model, policy_at(w, change->revision - 1), policy_at(w, change->revision));
    else
        model_set_policy(&w->model, policy_at(w, change->revision));
    keep_unlisted_keys(w, change, &before);
    for (int i = 0; i < ITEM_CRL; i++)
        if (after->items[i] != 0 && after->items[i] != before.items[i])
            check_named(w, change, item_text(i, text));
    for (int group = 0; group < GROUPS; group++)
        check_group_named(w, change, &before, group);
    record_revision(w, change);
}

void change_reversal(struct change *change, bool undo)
{
    change->apply = apply_reversal;
    change_request(change, "POST", json_pack("{s:I}", "revision", (json_int_t)change->revision),
                   "/v1/policy/%s", undo ? "undo" : "rollback");
}

/* ---- branches ---- */

static void apply_branches(struct world *w, const struct change *change)
{
    for (const struct branch_row *row = change->rows; row < change->rows + change->row_count; row++) {
        if ((model_removed(&w->model) >> row->identity & 1) != 0)
            tally("case", change->readmit ? "removed branch readmitted" : "import listed a removed branch");
        model_put_branch(&w->model, row->identity, row->branch, row->secret, change->readmit);
    }
}

static json_t *branch_json(const struct world *w, const struct branch_row *row)
{
    static const char *const kinds[] = {
        [BY_ENROLMENT] = "enrolment", [BY_PSK] = "psk", [BY_CERTIFICATE] = "certificate"};
    char text[NAME_TEXT_MAX];
    json_t *groups = json_array();
    for (int g = 0; g < GROUPS; g++)
        if ((row->branch.groups >> g & 1) != 0)
            json_array_append_new(groups, json_string(group_name(g)));
    return json_pack("{s:s, s:s, s:o, s:o*}", "identity", identity_text(row->identity, text), "credential",
                     kinds[row->branch.kind], "groups", groups, "secret", secret_json(w, row->secret));
}

void change_branches(struct world *w, struct change *change, bool bulk)
{
    char text[NAME_TEXT_MAX];
    change->apply = apply_branches;
    if (!bulk) {
        json_t *body = branch_json(w, change->rows);
        change->readmit = change->must_succeed || draw(w, 2) == 0;
        if (change->readmit)
            json_object_set_new(body, "readmit", json_true());
        change->readmit |=
            change->rows->branch.kind == BY_ENROLMENT; /* It admits only a router that enrols. */
        change_request(change, "PUT", body, "/v1/branches/%s", identity_text(change->rows->identity, text));
        return;
    }
    change->readmit |= change->must_succeed && change->row_count > 1; /* Another row may add a group. */
    json_t *list = json_array();
    for (size_t i = 0; i < change->row_count; i++)
        json_array_append_new(list, branch_json(w, &change->rows[i]));
    change_request(
        change, "POST",
        json_pack("{s:o, s:o*}", "branches", list, "readmit", change->readmit ? json_true() : NULL),
        "/v1/branches?replace=true");
}

/* ---- submitting ---- */

static struct sim_server *some_server(struct world *w)
{
    unsigned index = draw(w, w->sim->server_count);
    return &w->sim->servers[(int)index == w->isolated_server ? (index + 1) % w->sim->server_count : index];
}

/* The operator of a rollback or an undo has named no party. */
static void check_no_readmission(struct world *w, const struct change *change, const struct model *before)
{
    for (int i = 0; i < w->party_count && change->revision != 0 && !change->readmit; i++) {
        const struct party *p = w->parties[i];
        const bool was_out = model_standing(before, &p->credential, p->group, w->sim->now_ms) < UNSPECIFIED;
        SIM_CHECK(w->sim, "stays out", !was_out || !p->has_held_keys || p->standing != AUTHORIZED,
                  "%s readmits party %d, out by %s, although that was not requested", change->action, i,
                  p->cause);
    }
}

static bool conclude(struct world *w, const struct change *change, unsigned steady)
{
    const struct model before = w->model;
    unsigned status = change->call.status;
    char *text = w->sim->trace ? json_dumps(change->call.response, JSON_COMPACT) : NULL;
    sim_trace(w->sim, "operator: %s: %u %.600s", change->action, status, text != NULL ? text : "");
    free(text);
    const char *detail = json_string_value(json_object_get(change->call.response, "detail"));
    /* The model cannot follow a change of access whose outcome is unknown. */
    SIM_CHECK(w->sim, "requests are answered", status < 500 || change->apply == NULL, "%s: %u %s",
              change->action, status, detail);
    SIM_CHECK(w->sim, "removal is never refused", status < 300 || !change->must_succeed, "%s: %u %s",
              change->action, status, detail);
    tally(status < 300 ? "action" : "rejected", change->action);
    if (status == 409 && json_array_size(json_object_get(change->call.response, "effects")) > 0)
        tally(mentions(change->call.response, "readmission-required") ? "needed readmit" : "needed confirm",
              change->action);
    if (status >= 300)
        return false;
    SIM_CHECK(w->sim, "warns of remaining access",
              change->must_warn_of == NULL ||
                  mentions(json_object_get(change->call.response, "findings"), change->must_warn_of),
              "%s does not say that %s can still register", change->action, change->must_warn_of);
    w->action = change->action;
    if (change->apply != NULL) {
        change->apply(w, change);
        if (!json_is_false(json_object_get(change->call.response, "changed")))
            w->changed_ms = w->sim->now_ms;
    }
    protection_changed(w, change, &before.policy);
    receipts_note_request(w, change);
    harm_check_removal(w, change, steady);
    uint64_t busy_until_ms[GROUPS];
    for (int g = 0; g < GROUPS; g++)
        busy_until_ms[g] = w->groups[g].busy_until_ms;
    oracle_update(w, &before);
    check_no_readmission(w, change, &before);
    for (int g = 0; g < GROUPS; g++) {
        if (change->resets[g])
            harm_withdrawal(w, g);
        if (change->resets[g] && busy_until_ms[g] == w->groups[g].busy_until_ms)
            oracle_may_reset(w, g);
    }
    return true;
}

/* Returns the number of members that a dry run of the change says would lose access, or -1. */
static json_int_t preview(struct world *w, const struct change *change)
{
    struct rest_call call = change->call;
    const char *cause;
    json_t *count;
    call.query = "?dry_run=true";
    json_incref(call.request);
    call.server = some_server(w);
    rest_start(&call);
    SIM_UNTIL(w->sim, call.done);
    json_int_t total = call.status == 200 ? 0 : -1;
    json_object_foreach(json_object_get(call.response, "members_shut_out"), cause, count) total +=
        json_integer_value(count);
    rest_close(&call);
    return total;
}

/* Returns the parties, by bit, that have keys and the given standing. */
static unsigned parties_with_keys(const struct world *w, enum standing standing)
{
    unsigned parties = 0;
    for (int i = 0; i < w->party_count; i++)
        parties |= (unsigned)(w->parties[i]->standing == standing && w->parties[i]->sends != NULL) << i;
    return parties;
}

static unsigned in_quiet_groups(const struct world *w)
{
    unsigned parties = 0;
    for (int i = 0; i < w->party_count; i++)
        parties |= (unsigned)(w->sim->now_ms > w->groups[w->parties[i]->group].busy_until_ms) << i;
    return w->disturbed ? 0 : parties;
}

/* A party that has missed a reset, while offline or withdrawn, is excluded already. No change need evict it. */
static unsigned parties_up_to_date(const struct world *w)
{
    unsigned parties = 0;
    for (int i = 0; i < w->party_count; i++) {
        const struct party *p = w->parties[i];
        const bool follows_resets = party_is_online(p) && p->registered_ms > p->doubted_ms;
        parties |= (unsigned)(follows_resets || p->resets_seen == w->groups[p->group].resets) << i;
    }
    return parties;
}

/* Returns the identities, by bit, whose branches the response lists as changed. */
static unsigned changed_branches(const struct change *change)
{
    const json_t *lines = json_object_get(change->call.response, "changes");
    char name[NAME_TEXT_MAX], start[2 * NAME_TEXT_MAX];
    unsigned changed = 0;
    for (int identity = 0; identity < IDENTITIES; identity++) {
        snprintf(start, sizeof(start), "branch %s ", identity_text(identity, name));
        for (size_t i = 0; i < json_array_size(lines); i++)
            if (strncmp(json_string_value(json_array_get(lines, i)), start, strlen(start)) == 0)
                changed |= 1U << identity;
    }
    return changed;
}

/* Concurrent requests must act as if one had followed the other. That is the order of their commits, unless
 * the later one found a branch already as requested or skipped it as removed, which the earlier one
 * then changed. */
static bool takes_effect_first(const struct world *w, const struct change *later,
                               const struct change *earlier)
{
    unsigned left_alone = 0, changed = changed_branches(earlier);
    for (const struct branch_row *row = later->rows; row < later->rows + later->row_count; row++) {
        const struct model_branch *branch = &w->model.branches[row->identity];
        bool is_skipped = json_array_size(json_object_get(later->call.response, "skipped")) > 0 &&
                          (model_removed(&w->model) >> row->identity & 1) != 0;
        if (is_skipped || (branch->kind == row->branch.kind && branch->groups == row->branch.groups))
            left_alone |= 1U << row->identity;
    }
    return (changed & left_alone) != 0 && (changed & changed_branches(later)) == 0;
}

/* A server that is writing a snapshot asks the operator to repeat a backup. */
static void repeat_refused_backup(struct world *w, struct rest_call *call)
{
    if (call->status != 503 || strcmp(call->path, "/v1/cluster/backup") != 0)
        return;
    rest_close(call);
    run_for(w, REPLICATION_MS);
    *call = (struct rest_call){.method = "POST", .path = "/v1/cluster/backup", .server = call->server};
    rest_start(call);
    SIM_UNTIL(w->sim, call->done);
}

static const char *query_of(const struct world *w, const struct change *change)
{
    const bool confirm = change->confirm || w->sim->plant == PLANT_UNASKED_CONFIRM;
    const bool readmit = change->readmit || w->sim->plant == PLANT_UNASKED_READMIT;
    if (strncmp(change->call.path, "/v1/policy", strlen("/v1/policy")) != 0)
        return "";
    if (readmit)
        return confirm ? "?confirm=true&readmit=true" : "?readmit=true";
    return confirm ? "?confirm=true" : "";
}

size_t change_submit(struct world *w, struct change *changes, size_t count)
{
    struct change *last = &changes[count - 1];
    bool succeeded[2] = {false};
    run_until_ready(w);
    unsigned in_service = parties_with_keys(w, AUTHORIZED) & in_quiet_groups(w);
    bool previewed =
        count == 1 && in_service != 0 && strncmp(changes->call.path, "/v1/policy", strlen("/v1/policy")) == 0;
    json_int_t announced = previewed ? preview(w, changes) : -1;
    in_service &= parties_up_to_date(w);
    unsigned steady = harm_steady_parties(w);
    w->keys_before_request = w->keyring.key_count;
    w->pending++;
    for (size_t i = 0; i < count; i++) {
        if (changes[i].call.server == NULL)
            changes[i].call.server = some_server(w);
        changes[i].call.query = query_of(w, &changes[i]);
        /* A receipt may have removed the subject. */
        changes[i].must_succeed &=
            w->uncertain_sites == 0 && !w->cas[0].may_be_removed && !w->cas[1].may_be_removed;
        rest_start(&changes[i].call);
    }
    SIM_UNTIL(w->sim, changes->call.done && last->call.done);
    repeat_refused_backup(w, &changes->call);
    size_t first = last->call.position < changes->call.position;
    if (count == 2 && takes_effect_first(w, &changes[!first], &changes[first]))
        first = !first;
    for (size_t i = 0; i < count; i++)
        succeeded[i ^ first] = conclude(w, &changes[i ^ first], steady);
    w->pending--;
    SIM_CHECK(w->sim, "dry run shows evictions",
              announced != 0 || (in_service & parties_with_keys(w, WITHDRAWN)) == 0,
              "the dry run of %s showed none", changes->action);
    run_for(w, REPLICATION_MS);
    for (size_t i = 0; i < count; i++) {
        if (succeeded[i] && changes[i].router.identities != 0)
            party_add(w, &changes[i].router, changes[i].router_group);
        rest_close(&changes[i].call);
    }
    parties_reconcile(w);
    return (size_t)succeeded[0] + succeeded[1];
}
