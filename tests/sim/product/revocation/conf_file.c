/* conf_file.c - operators change access through the API and in ksd.conf, and configuration management puts
 * earlier versions of that file back. The rules are:
 *
 * - A file restores withdrawn access only in a reload with --readmit. The operator gives that option if the file's
 *   revision shows that its author saw every withdrawal through the API that the file reverses.
 * - An edit takes effect if it readmits nobody, or has that option.
 * - A file that was not edited changes nothing.
 * - A file never lowers a group's mode, and a weaker one in it is no reason to reject or report it.
 * - Health reports an edit that did not take effect, until that is resolved, and no other file.
 *
 * A grant is a policy item on which one router's access depends. It has only two values, so edits never conflict. */
#include <stdlib.h>

#include "server/policy/file_policy.h"
#include "tests/sim/product/revocation/world.h"

enum { RANGE_KEY, HOST_KEY, ANCHOR, LIST_ENTRY, OPEN_GROUP, GRANTS, ALL_GRANTS = (1 << GRANTS) - 1 };
enum { RANGE_SITE, BYSTANDER_SITE, HOST_SITE, ANCHOR_SITE, LISTED_SITE };
enum { STEPS = 14, VERSIONS_MAX = STEPS + 1, LOAD_MS = 3000, BY_API = -1 };

struct grant {
    int item;
    uint64_t granted, withdrawn; /* the item's values */
    struct party *party;
    int withdrawn_by;      /* BY_API, or the server whose file did it */
    uint64_t withdrawn_in; /* a revision */
};

struct version {
    unsigned grants;   /* by bit */
    uint64_t revision; /* 0: the file has no such setting */
    enum mode mode;    /* of the first group */
};

struct server_file {
    struct version current, accepted;
    bool was_tried;    /* The server had a quorum, and did not merely restart with the same file. */
    bool may_readmit;  /* The last load was a reload with --readmit. */
    bool has_baseline; /* It is certain which version the server accepted last. */
};

struct files {
    struct world *world;
    struct grant grants[GRANTS];
    struct version policy; /* of the cluster */
    struct version versions[VERSIONS_MAX];
    unsigned version_count;
    struct server_file servers[SIM_SERVER_MAX];
};

static struct model_policy policy_with(const struct files *f, unsigned grants)
{
    struct model_policy policy = f->world->model.policy;
    EACH (i, ALL_GRANTS)
        policy.items[f->grants[i].item] =
            (grants >> i & 1) != 0 ? f->grants[i].granted : f->grants[i].withdrawn;
    return policy;
}

/* ---- the cluster's policy ---- */

static struct version read_policy(struct world *w)
{
    char text[NAME_TEXT_MAX];
    struct rest_call call = {
        .method = "GET", .path = "/v1/policy", .server = &w->sim->servers[w->isolated_server == 0]};
    run_until_ready(w);
    rest_start(&call);
    SIM_UNTIL(w->sim, call.done);
    SIM_CHECK(w->sim, "requests are answered", call.status == 200, "GET /v1/policy: %u", call.status);
    const json_t *keys = json_object_get(call.response, "psk"),
                 *groups = json_object_get(call.response, "groups");
    struct version policy = {.revision =
                                 (uint64_t)json_integer_value(json_object_get(call.response, "revision"))};
    policy.grants |= (unsigned)mentions(keys, item_text(ITEM_NARROW_KEY, text)) << RANGE_KEY;
    policy.grants |= (unsigned)mentions(keys, identity_text(HOST_SITE, text)) << HOST_KEY;
    policy.grants |= (unsigned)mentions(call.response, item_text(ITEM_ANCHOR + 1, text)) << ANCHOR;
    bool has_list = mentions(groups, identity_text(HOST_SITE, text));
    policy.grants |= (unsigned)(!has_list || mentions(groups, identity_text(LISTED_SITE, text)))
                     << LIST_ENTRY;
    policy.grants |= (unsigned)!mentions(groups, "\"branches_only\":true") << OPEN_GROUP;
    rest_close(&call);
    return policy;
}

static void record_policy(struct files *f, struct version policy, int author)
{
    EACH (i, f->policy.grants & ~policy.grants) {
        f->grants[i].withdrawn_by = author;
        f->grants[i].withdrawn_in = policy.revision;
    }
    f->policy = policy;
    /* A rejection is resolved once the policy matches the file. It may be once the file readmits nobody. */
    for (unsigned i = 0; i < f->world->sim->server_count; i++) {
        struct server_file *file = &f->servers[i];
        enum expectation *rejected = &f->world->file_rejected[i];
        if ((int)i == author || *rejected == EXPECT_NO ||
            (file->has_baseline && (file->current.grants & ~file->accepted.grants & ~policy.grants) != 0))
            continue;
        *rejected = file->current.grants == policy.grants ? EXPECT_NO : EXPECT_EITHER;
        file->has_baseline = false;
    }
}

static void request_grants(struct files *f, unsigned grants)
{
    struct world *w = f->world;
    const struct model_policy policy = policy_with(f, grants);
    struct change change = {.action = "edit_access",
                            .must_succeed = true,
                            .readmit = true,
                            .resets = {w->disturbed, w->disturbed}};
    EACH (i, grants ^ f->policy.grants)
        change_set(&change, f->grants[i].item, policy.items[f->grants[i].item]);
    if (change.items == 0)
        return;
    change_policy(w, &change);
    change_submit(w, &change, 1);
    record_policy(f, (struct version){.grants = grants, .revision = w->revision}, BY_API);
}

/* ---- writing a file ---- */

/* ksd.conf has the names and the structure of the API's policy document. */
static void write_value(FILE *out, json_t *value, bool is_root) /* NOLINT(misc-no-recursion) */
{
    const char *key;
    json_t *member;
    if (json_is_object(value)) {
        fputs(is_root ? "" : "{", out);
        json_object_foreach(value, key, member)
        {
            if (json_is_null(member))
                continue;
            fprintf(out, "%s = ", key);
            write_value(out, member, false);
            fputs(";\n", out);
        }
        fputs(is_root ? "" : "}", out);
    } else if (json_is_object(json_array_get(value, 0))) {
        for (size_t i = 0; i < json_array_size(value); i++) {
            fputs(i == 0 ? "(" : ",", out);
            write_value(out, json_array_get(value, i), false);
        }
        fputs(")", out);
    } else {
        json_dumpf(value, out, JSON_ENCODE_ANY);
    }
}

static void write_file(struct files *f, struct sim_server *s, struct version version)
{
    struct model_policy policy = policy_with(f, version.grants);
    policy.items[ITEM_MODE] = version.mode;
    json_t *document = change_document(f->world, &policy);
    struct config_text text = {.name = "ksd.conf", .sign_alg = s->config.sign_alg};
    struct ksd_config *parsed; /* It lasts until the process ends. */
    struct conf_error error = {0};
    char *buffer = NULL;
    FILE *out = open_memstream(&buffer, &text.len);
    if (out == NULL)
        abort();
    write_value(out, document, true);
    fclose(out);
    text.text = buffer;
    SIM_CHECK(s->sim, "valid files load", config_policy_read(&parsed, &text, &error) == E_OK, "%s",
              error.message);
    free(buffer);
    json_decref(document);
    s->config.has_psks = s->config.has_anchors = s->config.has_groups = true;
    s->config.psks = parsed->psks;
    s->config.psk_count = parsed->psk_count;
    s->config.anchors = parsed->anchors;
    s->config.anchor_count = parsed->anchor_count;
    s->config.groups = parsed->groups;
    s->config.group_count = parsed->group_count;
    s->config.revision = version.revision;
    sim_trace(s->sim, "server %d: file has grants %02x and revision %llu, policy has %02x and %llu", s->index,
              version.grants, (unsigned long long)version.revision, f->policy.grants,
              (unsigned long long)f->policy.revision);
}

/* ---- judging the outcome ---- */

static unsigned must_not_restore(const struct files *f, struct version version)
{
    unsigned grants = 0;
    EACH (i, ALL_GRANTS & ~f->policy.grants)
        grants |=
            (unsigned)(f->grants[i].withdrawn_by == BY_API && version.revision < f->grants[i].withdrawn_in)
            << i;
    return grants;
}

static bool must_accept(const struct files *f, int server, struct version version, unsigned edited)
{
    return f->servers[server].may_readmit || (edited & version.grants & ~f->policy.grants) == 0;
}

#define EXPECT_FILE(invariant, condition)                                                                    \
    SIM_CHECK(                                                                                               \
        f->world->sim, (invariant), (condition),                                                             \
        "server %d: the file's grants went from %02x to %02x (revision %llu), and the policy's from %02x "   \
        "(revision %llu) to %02x",                                                                           \
        server, file->accepted.grants, version.grants, (unsigned long long)version.revision,                 \
        f->policy.grants, (unsigned long long)f->policy.revision, after)

/* Returns whether health must report the file. */
static enum expectation judge(struct files *f, int server, struct version version, unsigned after)
{
    struct server_file *file = &f->servers[server];
    unsigned changed = after ^ f->policy.grants, ignored = after ^ version.grants;
    unsigned edited =
        version.revision == f->policy.revision ? ALL_GRANTS : version.grants ^ file->accepted.grants;
    EXPECT_FILE("only edits apply", (changed & ignored) == 0);
    if (!file->has_baseline && ignored != 0)
        return EXPECT_EITHER;
    EXPECT_FILE("only edits apply", !file->has_baseline || (changed & ~edited) == 0);
    if ((edited & ignored) != 0) {
        EXPECT_FILE("valid edits apply",
                    changed == 0 && !(file->was_tried && must_accept(f, server, version, edited)));
        tally("file", "was rejected");
        return EXPECT_YES;
    }
    bool is_edited = version.grants != file->accepted.grants || version.revision != file->accepted.revision;
    if (is_edited && !file->was_tried && changed == 0 && ignored != 0) {
        file->has_baseline = false; /* Without a quorum, a server cannot know that an edit has no effect. */
        return EXPECT_EITHER;
    }
    tally("file", (changed & after) != 0 ? "restored access"
                  : changed != 0         ? "withdrew access"
                                         : "changed nothing");
    file->accepted = version;
    file->has_baseline = true;
    return EXPECT_NO;
}

/* The model follows what the file was allowed to change, so the routers' retries expose the rest. */
static void conclude(struct files *f, int server, struct version version)
{
    struct world *w = f->world;
    run_until_ready(w);
    run_for(w, LOAD_MS);
    const struct version after = read_policy(w);
    const struct model before = w->model;
    const unsigned forbidden = must_not_restore(f, version);
    const struct model_policy allowed = policy_with(f, after.grants & ~forbidden);
    w->action = "load_file";
    model_set_policy(&w->model, &allowed);
    oracle_update(w, &before);
    for (int group = 0; group < GROUPS && w->disturbed && after.grants != f->policy.grants; group++) {
        harm_withdrawal(w, group);
        oracle_may_reset(w, group);
    }
    w->pending--;
    run_for(w, LOAD_MS);
    EACH (i, forbidden & version.grants)
        party_restart(f->grants[i].party);
    run_for(w, REGISTER_MS);
    SIM_CHECK(w->sim, "stays out", (after.grants & forbidden) == 0,
              "the file of server %d restored the grants %02x", server, after.grants & forbidden);
    w->file_rejected[server] = judge(f, server, version, after.grants);
    f->servers[server].current = version;
    record_policy(f, after, server);
}

/* ---- steps ---- */

static unsigned some_grant(struct files *f)
{
    return 1U << draw(f->world, GRANTS);
}

static void load(struct files *f, struct sim_server *s, struct version version, bool by_restart)
{
    struct world *w = f->world;
    struct server_file *file = &f->servers[s->index];
    file->was_tried = w->isolated_server < 0 && (!by_restart || version.grants != file->current.grants);
    w->file_rejected[s->index] = EXPECT_EITHER;
    w->pending++;
    if (by_restart)
        crash_server(w, s);
    write_file(f, s, version);
    file->may_readmit = !by_restart && w->isolated_server < 0 && must_not_restore(f, version) == 0;
    if (!by_restart) {
        const bool is_careless = w->sim->plant == PLANT_NEW_FILE; /* Every reload has --readmit. */
        core_configure(s->core, &s->config);
        file_policy_set_consent(s->core,
                                (struct policy_consent){.readmit = file->may_readmit || is_careless});
        shell_turn_soon(s);
    }
    if (w->isolated_server >= 0) {
        run_for(w, MINORITY_MS);
        run_end_partition(w);
    }
    conclude(f, s->index, version);
}

/* Now and then, the server is offline, and has missed a withdrawal when it reads the file. */
static void deliver(struct files *f, struct sim_server *s, struct version version)
{
    struct world *w = f->world;
    if (w->sim->server_count > 1 && draw(w, 6) == 0) {
        tally("file", "reached a server that was offline");
        run_isolate(w, s->index);
        run_for(w, MINORITY_MS);
        request_grants(f, f->policy.grants & ~some_grant(f));
    }
    load(f, s, version, draw(w, 4) == 0);
}

static struct version new_version(struct files *f, unsigned grants, bool names_revision)
{
    struct version version = {grants, names_revision ? f->policy.revision : 0,
                              draw(f->world, 3) == 0 ? MODE_RECEIVE_ONLY : MODE_ENCRYPT};
    f->versions[f->version_count++] = version;
    return version;
}

static void step(struct files *f)
{
    struct world *w = f->world;
    struct sim_server *s = &w->sim->servers[draw(w, w->sim->server_count)];
    const struct server_file *file = &f->servers[s->index];
    switch (draw(w, 10)) {
    case 0:
        request_grants(f, f->policy.grants ^ some_grant(f));
        break;
    case 1: /* The operator applies the server's file through the API. */
        request_grants(f, file->current.grants);
        break;
    case 2:
    case 3: /* The operator withdraws access, and updates the file to match. */
        request_grants(f, f->policy.grants & ~some_grant(f));
        deliver(f, s, new_version(f, f->policy.grants, draw(w, 3) == 0));
        break;
    case 4: /* The operator edits the file. */
        deliver(f, s, new_version(f, file->accepted.grants ^ some_grant(f), false));
        break;
    case 5: /* The operator edits an export of the policy. */
        deliver(f, s, new_version(f, f->policy.grants ^ some_grant(f), true));
        break;
    case 6:
        deliver(f, s, file->current);
        break;
    default:
        deliver(f, s, f->versions[draw(w, f->version_count)]);
    }
    run_for(w, HEALTH_NOTICE_MS);
    status_check_files(w);
}

static void install_routers(struct files *f)
{
    enum { FIRST_CA_ADDRESS = 1, SECOND_CA_ADDRESS = 7, ALL_SITES = (1 << SITES) - 1 };
    struct world *w = f->world;
    struct change change = {.action = "deploy", .must_succeed = true};
    const struct credential range = action_key_credential(RANGE_SITE, ITEM_NARROW_KEY, action_new_secret(w));
    const struct credential host =
        action_key_credential(HOST_SITE, ITEM_HOST_KEY + HOST_SITE, action_new_secret(w));
    const struct credential listed =
        action_key_credential(LISTED_SITE, ITEM_HOST_KEY + LISTED_SITE, action_new_secret(w));
    const struct credential certified = pki_credential(ANCHOR_SITE, SECOND_CA_ADDRESS);
    const struct credential bystander = pki_credential(BYSTANDER_SITE, FIRST_CA_ADDRESS);
    const uint64_t list = draw(w, 2) == 0 ? ALL_SITES : 0;
    change_set(&change, range.key_item, range.secret);
    change_set(&change, host.key_item, host.secret);
    change_set(&change, listed.key_item, listed.secret);
    change_set(&change, ITEM_LIST, list);
    change_policy(w, &change);
    change_submit(w, &change, 1);
    party_add(w, &bystander, 0);
    f->grants[RANGE_KEY] = (struct grant){range.key_item, range.secret, 0, .party = party_add(w, &range, 0)};
    f->grants[HOST_KEY] = (struct grant){host.key_item, host.secret, 0, .party = party_add(w, &host, 0)};
    f->grants[ANCHOR] = (struct grant){ITEM_ANCHOR + 1, 1, 0, .party = party_add(w, &certified, 0)};
    f->grants[LIST_ENTRY] =
        (struct grant){ITEM_LIST, list, ALL_SITES & ~(1U << LISTED_SITE), .party = party_add(w, &listed, 0)};
    f->grants[OPEN_GROUP] =
        (struct grant){ITEM_BRANCHES_ONLY + 1, 0, 1, .party = party_add(w, &bystander, 1)};
    f->policy = (struct version){.grants = ALL_GRANTS, .revision = w->revision};
}

/* It needs a cluster without routers. Some servers start without a policy in their file. */
bool scenario_conf_file(struct world *w, struct target t)
{
    struct files f = {.world = w};
    (void)t;
    install_routers(&f);
    const struct version first = new_version(&f, ALL_GRANTS, false);
    for (unsigned i = 0; i < w->sim->server_count; i++) {
        f.servers[i].current = f.servers[i].accepted = first;
        if (draw(w, 6) != 0)
            load(&f, &w->sim->servers[i], first, false);
    }
    for (int i = 0; i < STEPS; i++)
        step(&f);
    for (unsigned i = 0; i < w->sim->server_count; i++)
        if (w->file_rejected[i] != EXPECT_NO)
            load(&f, &w->sim->servers[i], (struct version){.grants = f.policy.grants}, false);
    return true;
}
