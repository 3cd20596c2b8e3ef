/* history.h - runs API changes, file edits, reloads and restarts on a key server, and records which peers
 * lose and regain access to the group G1. */
#ifndef TESTS_UNIT_SERVER_POLICY_OUTDATED_FILE_HISTORY_H
#define TESTS_UNIT_SERVER_POLICY_OUTDATED_FILE_HISTORY_H

#include "api/view/conf_text.h"
#include "cluster/policy/policy_propose.h"
#include "server/policy/file_policy.h"
#include "server/policy/policy_query.h"
#include "server/policy/policy_request.h"
#include "tests/unit/server/policy/outdated_file/edits.h"
#include "tests/unit/server/policy/policy_rig.h"

#define STORE_DIR_TEMPLATE "/tmp/quorate-outdated-file.XXXXXX"

enum { HISTORY_STEP_MAX = 32, STEP_DURATION_MS = 1000 };

enum action {
    NO_ACTION,
    EDIT_BY_API,
    REVERT_BY_API, /* applies the last accepted file through the API, which reverses the changes since then */
    EDIT_FILE,     /* The server does not see this edit until the next reload or restart. */
    RELOAD,
    RESTART,
};

struct step {
    enum action action;
    struct edit edit;
};

struct history {
    struct step steps[HISTORY_STEP_MAX];
};

struct server {
    struct rig *rig;
    char store_dir[sizeof(STORE_DIR_TEMPLATE)];
    json_t *file;              /* ksd.conf as it is on disk */
    json_t *accepted_file;     /* the last version that the server read and did not reject */
    json_t *rejected_file;     /* the last version that it rejected, or NULL */
    struct ksd_config *parsed; /* owns the lists in rig->config */
    bool is_verbose;
    bool readmits;                   /* Reloads may restore withdrawn access. */
    bool has_api_changes;            /* The API has made changes that have not been reverted. */
    unsigned loads_after_withdrawal; /* reloads and restarts while a withdrawn peer had no access */
    peer_set admitted;               /* can register in G1 now */
    peer_set withdrawn;              /* lost access through the API, and have not regained it */
    peer_set readmitted; /* were withdrawn and regained access through a file, which must never happen */
};

static inline void on_reply(void *is_done, enum policy_retry retry)
{
    assert_int_not_equal(retry, POLICY_RETRY_RACE);
    *(bool *)is_done = true;
}

/* Sends PUT /v1/policy. The caller closes the reply. */
static inline void send_put(struct rig *rig, json_t *body, struct reply *out)
{
    struct policy_input input = {
        .verb = POLICY_PUT, .body = body, .has_match = true, .match = ks_revision_now(&rig->state)};
    input.author.consent = (struct policy_consent){.confirm = true, .readmit = true};
    bool is_done = false;
    *out = (struct reply){0};
    assert_ok(policy_request_run(rig->core, &input, out, on_reply, &is_done));
    rig_settle(rig);
    assert_true(is_done);
}

/* Generated settings can contradict each other, so the server may reject the document as invalid. */
static inline void put_policy(struct server *server, json_t *document)
{
    struct reply reply;
    send_put(server->rig, document, &reply);
    if (reply.status != 200 && reply.status != 422)
        fail_msg("status %u: %s", reply.status, json_string_value(json_object_get(reply.body, "detail")));
    reply_close(&reply);
}

static inline void edit_document(const struct server *server, const struct edit *edit, json_t *document)
{
    const char *verb = edit_apply(edit, document);
    if (server->is_verbose)
        edit_print(edit, document == server->file ? "file" : "API", verb);
}

static inline void edit_by_api(struct server *server, const struct edit *edit)
{
    struct reply current = {0};
    policy_query_show(server->rig->core, &(struct policy_input){.verb = POLICY_SHOW}, &current);
    assert_int_equal(current.status, 200);
    edit_document(server, edit, current.body);
    put_policy(server, current.body);
    reply_close(&current);
}

/* Returns NULL if the file is invalid. */
static inline struct ksd_config *parse_file(const json_t *file)
{
    struct conf_text text = {0};
    char why[CONF_TEXT_WHY_MAX];
    assert_ok(conf_text_write(&text, file, why));
    struct config_text source = {.name = "ksd.conf", .text = text.data, .len = text.len};
    struct ksd_config *parsed = NULL;
    struct conf_error error;
    err_t err = config_policy_read(&parsed, &source, &error);
    assert_true(err == E_OK || err == E_CONFIG);
    conf_text_close(&text);
    return parsed;
}

/* Returns false if the file is invalid or the server rejects it. */
static inline bool load_file(struct server *server, enum action action)
{
    struct rig *rig = server->rig;
    struct ksd_config *parsed = parse_file(server->file);
    if (parsed == NULL)
        return false;
    rig->config.groups = parsed->groups;
    rig->config.group_count = parsed->group_count;
    rig->config.psks = parsed->psks;
    rig->config.psk_count = parsed->psk_count;
    rig->config.anchors = parsed->anchors;
    rig->config.anchor_count = parsed->anchor_count;
    events_mark();
    if (action == RESTART) {
        rig_kill_core(rig);
        rig_open_core(rig);
        core_ready(rig->core, true);
    } else {
        core_configure(rig->core, &rig->config);
        file_policy_set_consent(rig->core,
                                (struct policy_consent){.confirm = true, .readmit = server->readmits});
    }
    rig_pass(rig, STEP_DURATION_MS);
    config_free(server->parsed);
    server->parsed = parsed;
    if (events_since(POLICY_REFUSED) > 0) {
        assert_non_null(file_policy_rejection(rig->core));
        json_decref(server->rejected_file);
        server->rejected_file = json_deep_copy(server->file);
        return false;
    }
    /* A restart does not retry a rejected file, and so does not log the rejection again. */
    bool is_still_rejected =
        action == RESTART && rig->refused && json_equal(server->file, server->rejected_file);
    assert_int_equal(file_policy_rejection(rig->core) != NULL, is_still_rejected);
    return !is_still_rejected;
}

/* G1 remains the same group while it keeps either its name or its identity. */
static inline peer_set admitted_to_g1(const struct rig *rig)
{
    struct identity identity = identity_from_number(G1_IDENTITY);
    const struct ks_group *group = ks_state_group_by_identity(&rig->state, &identity);
    return peers_admitted_to(rig, group != NULL ? group : rig_g1(rig));
}

/* Reloads or restarts the server. Returns whether it accepts the file. */
static inline bool server_load(struct server *server, enum action action)
{
    peer_set before = server->admitted;
    if (server->is_verbose)
        print_message("%s\n", action == RESTART ? "restart" : "reload");
    server->loads_after_withdrawal += (server->withdrawn & ~before) != 0;
    bool is_accepted = load_file(server, action);
    server->admitted = admitted_to_g1(server->rig);
    server->readmitted |= server->admitted & ~before & server->withdrawn;
    if (!is_accepted) {
        assert_int_equal(server->admitted, before);
        return false;
    }
    json_decref(server->accepted_file);
    server->accepted_file = json_deep_copy(server->file);
    return true;
}

/* Whether the cluster has the file's policy, so that sending the file through the API changes nothing. */
static inline bool server_has_applied_file(struct server *server)
{
    struct reply reply;
    send_put(server->rig, server->file, &reply);
    bool is_same = json_is_false(json_object_get(reply.body, "changed"));
    reply_close(&reply);
    return is_same;
}

static inline void record_withdrawals(struct server *server)
{
    peer_set before = server->admitted;
    rig_pass(server->rig, STEP_DURATION_MS);
    server->admitted = admitted_to_g1(server->rig);
    server->withdrawn = (server->withdrawn | before) & ~server->admitted;
}

static inline void server_step(struct server *server, const struct step *step)
{
    switch (step->action) {
    case EDIT_BY_API:
        edit_by_api(server, &step->edit);
        server->has_api_changes = true;
        record_withdrawals(server);
        break;
    case REVERT_BY_API:
        if (server->is_verbose)
            print_message("API: revert to the last accepted file\n");
        put_policy(server, server->accepted_file);
        server->has_api_changes = false;
        record_withdrawals(server);
        break;
    case EDIT_FILE:
        edit_document(server, &step->edit, server->file);
        break;
    case RELOAD:
    case RESTART:
        server_load(server, step->action);
        break;
    case NO_ACTION:
        break;
    }
}

static inline void print_policy_event(void *context, const struct event_record *record)
{
    (void)context;
    if (record->id == EV_POLICY_REFUSED)
        print_message("    %s\n", record->text);
}

/* Bootstraps a cluster of one server from the initial document, and runs the history. */
static inline struct server server_run_history(const struct history *history, bool is_verbose)
{
    struct rig *rig = rig_new();
    struct server server = {.rig = rig, .store_dir = STORE_DIR_TEMPLATE, .file = new_initial_document()};
    bool is_rebuilt;
    assert_non_null(mkdtemp(server.store_dir));
    assert_ok(store_open(&rig->store, server.store_dir, &is_rebuilt));
    add_node(rig, rig->node_id[0], rig->config.listen.addr);
    assert_true(server_load(&server, RESTART));
    assert_int_not_equal(server.admitted, 0);
    server.is_verbose = is_verbose;
    if (is_verbose)
        assert_ok(event_add_sink(print_policy_event, NULL));
    for (size_t i = 0; i < HISTORY_STEP_MAX; i++)
        server_step(&server, &history->steps[i]);
    return server;
}

static inline void server_close(struct server *server)
{
    if (server->is_verbose)
        event_remove_sink(print_policy_event, NULL);
    struct store *store = server->rig->store;
    rig_free(server->rig);
    store_close(store);
    assert_int_equal(test_remove_tree(server->store_dir), 0);
    config_free(server->parsed);
    json_decref(server->file);
    json_decref(server->rejected_file);
    json_decref(server->accepted_file);
}

#endif
