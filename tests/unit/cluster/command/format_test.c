/* format_test.c - encodes random values of every row and command at every level from SERVICE_LEVEL.
 *
 * The cases come from records.def and command.def, so a new format does not compile without a generator. Each
 * generator has an oracle next to it, which states the levels of the newer fields independently of the codecs. */
#include <sys/param.h>

#include "cluster/command/command.h"
#include "cluster/command/level.h"
#include "cluster/command/tally_entry.h"

#include "proto/crypto/crl_index.h"
#include "storage/record_fields.h"
#include "tests/lib/test.h"
#include "tests/unit/cluster/command/random_command.h"

enum { ROUNDS = 60, DAMAGE_ROUNDS = 6, CUTS_MAX = 200 };

union value {
#define RECORD(name, tag, level) struct tag name;
#include "storage/records.def"
#undef RECORD
    struct command command;
};

/* The highest level of any field that is set, and of any that must not be omitted. */
struct levels {
    uint32_t any, essential;
};

static void optional(struct levels *levels, uint32_t level, bool is_set)
{
    if (is_set && level > levels->any)
        levels->any = level;
}

static void essential(struct levels *levels, uint32_t level, bool is_set)
{
    optional(levels, level, is_set);
    if (is_set && level > levels->essential)
        levels->essential = level;
}

static bool coin(struct draw *d)
{
    return draw_below(d, 2) == 1;
}

/* Up to max random bytes, valid until the next call. */
static struct bytes draw_view(struct draw *d, uint32_t max)
{
    static uint8_t data[KEK_NOTICE_LEN_MAX];
    draw_bytes(d, data, sizeof(data));
    return (struct bytes){data, draw_below(d, max + 1)};
}

/* Parts that rows and commands share. */

static struct member_protocol draw_protocol(struct draw *d)
{
    uint32_t kind = draw_below(d, 6);
    return (struct member_protocol){.gikev2 = kind < 2, .has_ppk = kind == 0};
}

static void extend_config(struct draw *d, struct group_config *config)
{
    /* The generator's arbitrary numbers may happen to be settings of a later level. */
    config->kek_cipher = CIPHER_AES_CBC_256;
    config->sig_hash = HASH_SHA256;
    config->ack = 0;
    config->sid_bits = 16;
    if (coin(d))
        draw_entries(d, config);
    config->mode = coin(d) ? GROUP_MODE_PASSIVE : GROUP_MODE_ENCRYPT;
}

static void extend_node(struct draw *d, struct node_record *node)
{
    node->next_cert[0] = coin(d);
    if (coin(d))
        snprintf(node->host, sizeof(node->host), "ks%u.example.net", draw_u32(d));
    if (coin(d))
        node->advertised = (struct host_port){"192.0.2.1", 849};
}

static void extend_status(struct draw *d, struct member_status *status)
{
    status->interval_s = coin(d) ? 60 : 0;
    status->heard_ms = draw_u64(d);
    draw_bytes(d, status->servers.tags, sizeof(status->servers.tags));
    status->servers.count = coin(d) ? (uint8_t)draw_below(d, SERVER_LIST_MAX + 1) : 0;
    status->problem =
        coin(d) ? (enum report_problem)draw_below(d, REPORT_PROBLEM_COUNT) : REPORT_PROBLEM_NONE;
    status->replay_formats = coin(d) ? (uint8_t)draw_u32(d) : 0;
    if (draw_below(d, 4) == 0)
        status->covered = (struct covered_session){(uint8_t)(1 + draw_below(d, 4)), addr_v4(10, 0, 0, 9)};
    status->lacked_seq = draw_below(d, 4) == 0 ? draw_u32(d) : 0;
    if (!coin(d))
        return;
    status->site = (struct site){"branch", {{addr_v4(10, 0, 0, 1), 24}}, .is_probing = coin(d)};
    status->paths.report.count = coin(d);
    status->paths.report.observations[0].lan = (struct prefix){addr_v4(10, 0, 1, 0), 24};
    status->paths.history[0].fault_s = draw_u32(d);
}

static void status_levels(struct levels *l, const struct member_status *status)
{
    optional(l, 7, status->covered.protocol != ROUTING_NONE || status->lacked_seq != 0);
    optional(l, 8, status->problem == REPORT_PROBLEM_UNLISTED);
}

static void extend_anchor(struct draw *d, struct anchor_record *anchor)
{
    static const uint8_t index[] = {CRL_INDEX_FORMAT, 0};
    if (coin(d))
        anchor->crl = BYTES_OF(index);
    if (coin(d))
        anchor->facts = draw_anchor_facts(d);
    if (anchor->facts.ca_id != 0 && coin(d))
        anchor->chain = anchor->cert;
}

static void extend_path(struct draw *d, struct x509_path *path)
{
    if (path == NULL || path->until_s == 0 || coin(d))
        return;
    if (coin(d)) {
        path->own_expiry = (struct x509_expiry){draw_u64(d) | 1, draw_u64(d)};
        path->ca_expiry = (struct x509_expiry){draw_u64(d), draw_u64(d)};
        path->expiring_ca = (uint8_t)draw_below(d, X509_CHAIN_MAX);
    }
    path->anchor_issuer = coin(d) ? draw_u64(d) : 0;
    for (uint32_t count = 1 + draw_below(d, 8); count > 0; count--) {
        struct identity name = {.type = ID_DER_ASN1_DN, .len = (uint8_t)(1 + draw_below(d, ID_DATA_MAX))};
        draw_bytes(d, name.data, name.len);
        x509_names_add(&path->names, &name);
    }
}

/* Rows. */

static void draw_access_record(struct draw *d, struct access_token *r)
{
    *r = draw_access(d);
}

static void draw_anchor_record(struct draw *d, struct anchor_record *r)
{
    static uint8_t der[2 * RANDOM_DER_MAX];
    *r = draw_anchor_in(d, der);
    extend_anchor(d, r);
    if (r->facts.ca_id != 0 && coin(d))
        r->relations = (struct anchor_relations){draw_u64(d) | 1, coin(d)};
}

static void draw_audit_archive(struct draw *d, struct audit_archive *r)
{
    draw_bytes(d, r, sizeof(*r));
    r->days |= 1;
    r->max_mib |= 1;
}

static void draw_audit_record(struct draw *d, struct audit_record *r)
{
    *r = draw_audit(d);
    r->sealed = coin(d);
    r->is_change = coin(d);
    draw_bytes(d, r->seal, sizeof(r->seal));
}

static void draw_barred_record(struct draw *d, struct barred_record *r)
{
    *r = (struct barred_record){draw_u32(d), draw_identity(d), draw_addr(d), draw_u64(d),
                                .proof_mark = draw_u64(d)};
    memset(r->by, 'b', draw_below(d, BARRED_BY_MAX));
    r->proof_issuer = coin(d) ? draw_u64(d) : 0;
    r->admitted_count = coin(d) ? draw_below(d, GROUP_MAX + 1) : 0;
    for (size_t i = 0; i < r->admitted_count; i++)
        r->admitted[i] = draw_u32(d);
}

static void draw_ledger_record(struct draw *d, struct ledger_record *r)
{
    *r = (struct ledger_record){.version = draw_u64(d), .forgotten_version = draw_u64(d)};
    if (coin(d)) {
        r->restored_ms = draw_u64(d) | 1;
        r->restored_version = draw_u64(d);
        r->merged_version = draw_u64(d);
        r->gap_version = draw_u64(d);
        r->crl_version = draw_u64(d);
        r->crl_ms = draw_u64(d);
        draw_bytes(d, r->origin_id, sizeof(r->origin_id));
        r->key.len = KEYWRAP_KEY_LEN + KEYWRAP_OVERHEAD;
        draw_bytes(d, r->key.data, r->key.len);
    }
    r->group_count = draw_below(d, GROUP_MAX + 1);
    for (size_t i = 0; i < r->group_count; i++)
        r->groups[i] = (struct ledger_group){draw_u32(d), draw_u64(d), draw_u64(d), draw_u64(d),
                                             draw_u64(d), draw_u64(d), draw_u64(d), coin(d)};
    r->withdrawal_count = draw_below(d, coin(d) ? 4 : LEDGER_WITHDRAWAL_MAX + 1);
    for (struct withdrawal *entry = r->withdrawals; entry < r->withdrawals + r->withdrawal_count; entry++) {
        *entry = (struct withdrawal){.kind = draw_below(d, WITHDRAWN_REPLACED + 1), .version = draw_u64(d)};
        entry->group_id = coin(d) ? draw_u32(d) : BAR_ALL_GROUPS;
        entry->mark = coin(d) ? draw_u64(d) : 0;
        if (coin(d))
            entry->peer = draw_prefix(d);
        if (coin(d))
            entry->identity = draw_identity(d);
    }
}

static void draw_former_group(struct draw *d, struct former_group *r)
{
    *r = (struct former_group){draw_u32(d), draw_u32(d), .identity = draw_identity(d)};
    memset(r->name, 'g', 1 + draw_below(d, GROUP_NAME_MAX - 1));
}

static void draw_branch_record(struct draw *d, struct branch_record *r)
{
    *r = (struct branch_record){.identity = draw_identity(d),
                                .credential = draw_below(d, BRANCH_CERTIFICATE + 1),
                                .modified_ms = draw_u64(d),
                                .group_count = draw_below(d, GROUP_MAX + 1),
                                .site = draw_view(d, BRANCH_SITE_MAX),
                                .labels = draw_view(d, BRANCH_LABELS_MAX)};
    draw_bytes(d, r->groups, sizeof(r->groups));
}

static void draw_ca_record(struct draw *d, struct ca_record *r)
{
    draw_bytes(d, r, sizeof(*r));
    r->cert_len %= sizeof(r->cert) + 1;
    r->key_len %= sizeof(r->key) + 1;
}

static void draw_ca_rollover(struct draw *d, struct ca_rollover *r)
{
    draw_bytes(d, r, sizeof(*r));
    r->phase = draw_below(d, CA_REISSUING + 1);
    r->confirmed_count %= KS_NODE_MAX + 1;
    draw_ca_record(d, &r->other);
    r->retired_count %= CA_RETIRED_MAX + 1;
    for (size_t i = 0; i < r->retired_count; i++)
        draw_ca_record(d, &r->retired[i]);
}

static void draw_cluster_record(struct draw *d, struct cluster_record *r)
{
    *r = draw_cluster(d);
    r->calendar_offset_ms = coin(d) ? draw_u64(d) : 0;
    r->setback_ms = coin(d) ? draw_u64(d) : 0;
}

static void draw_group_record(struct draw *d, struct group_record *r)
{
    *r = draw_group(d);
    extend_config(d, &r->config);
    r->delivery_kbps = coin(d) ? draw_u32(d) : 0;
    r->default_replay = draw_below(d, DEFAULT_REPLAY_ON + 1);
    if (r->tek_count != 0 && coin(d))
        r->teks[0].replay = tek_replay_plan((enum replay_format)draw_below(d, REPLAY_IN_SEQUENCE + 1),
                                            REPLAY_SEQUENCE_WINDOW_MS_MIN + draw_below(d, 9000), 3600);
}

static void draw_join_record(struct draw *d, struct join_record *r)
{
    *r = (struct join_record){.key = draw_wrapped(d),
                              .expires_ms = draw_u64(d),
                              .role = 1 + draw_below(d, JOIN_STANDBY),
                              .used = coin(d)};
    draw_bytes(d, r->id, sizeof(r->id));
    draw_bytes(d, r->used_by, sizeof(r->used_by));
}

static void draw_keys_record(struct draw *d, struct keys_record *r)
{
    *r = draw_keys(d);
    r->reset_causes = coin(d) ? draw_below(d, 1U << RESET_CAUSE_COUNT) : 0;
    r->reset_obstacle = coin(d) ? draw_below(d, OBSTACLE_COUNT) : OBSTACLE_NONE;
    r->previous_end_ms = coin(d) ? draw_u32(d) : 0;
    r->withdrawn_end_ms = coin(d) ? draw_u32(d) : 0;
    r->unverified_seq = coin(d) ? draw_u32(d) : 0;
    r->unverified_end_ms = r->unverified_seq != 0 ? draw_u64(d) : 0;
    r->old_credentials_ms = coin(d) ? draw_u64(d) : 0;
    r->urgent_request = coin(d) ? draw_u32(d) : 0;
    r->corrected_ms = coin(d) ? draw_u64(d) : 0;
    for (size_t i = 0; i < r->schedule_count && r->corrected_ms != 0; i++)
        r->schedules[i].pause_ms = draw_u64(d);
    if (coin(d))
        return;
    r->replacement = (struct key_replacement){.step = 1 + draw_below(d, REPLACEMENT_DONE),
                                              .expedited = coin(d),
                                              .seq = draw_u32(d),
                                              .delete_seq = draw_u32(d),
                                              .awaited_seq = draw_u32(d),
                                              .spi = draw_u32(d),
                                              .withdrawn_count = draw_below(d, GROUP_TEK_MAX + 1),
                                              .step_ms = draw_u64(d),
                                              .reject_ms = draw_u64(d),
                                              .done_ms = draw_u64(d)};
    r->replacement.is_urgent = coin(d);
    r->replacement.skips_silent = r->replacement.is_urgent && coin(d);
    for (size_t i = 0; i < r->replacement.withdrawn_count; i++)
        r->replacement.withdrawn[i] = draw_u32(d);
}

static void draw_departure_record(struct draw *d, struct departure_record *r)
{
    *r = draw_left(d);
    r->from_ms = draw_below(d, 2) * draw_u64(d);
}

static struct key_ref draw_key_ref(struct draw *d, const struct addr *peer)
{
    if (draw_below(d, 2) == 0)
        return (struct key_ref){0};
    return (struct key_ref){true, draw_below(d, 2) == 0,
                            (uint8_t)draw_below(d, 8 * (uint32_t)addr_len(peer) + 1)};
}

static void draw_holder_record(struct draw *d, struct holder_record *r)
{
    struct member_record m = draw_member(d);
    *r = (struct holder_record){.group_id = m.group_id,
                                .id = {(uint8_t)draw_u32(d)},
                                .first_ms = m.first_ms,
                                .last_ms = m.last_ms,
                                .left_ms = draw_u64(d),
                                .from_ms = draw_u64(d),
                                .proof_mark = m.proof_mark,
                                .proof = m.proof,
                                .protocol = draw_protocol(d),
                                .key = draw_key_ref(d, &m.endpoint.addr),
                                .addr = m.endpoint.addr,
                                .identity = m.identity};
}

static void draw_absence_record(struct draw *d, struct absence_record *r)
{
    const struct member_status told = draw_told(d);
    *r = (struct absence_record){.is_anonymous = coin(d), .contact_ms = draw_u64(d), .build = told.build};
    memcpy(r->backend, told.backend, sizeof(r->backend));
    draw_holder_record(d, &r->registration);
}

static void draw_holders_record(struct draw *d, struct holders_record *r)
{
    *r = (struct holders_record){draw_u32(d), coin(d), coin(d), draw_u64(d), coin(d), coin(d), coin(d)};
}

static void draw_member_record(struct draw *d, struct member_record *r)
{
    *r = draw_member(d);
    r->key = draw_key_ref(d, &r->endpoint.addr);
    r->former_server = coin(d) ? draw_u32(d) : 0;
    r->retries = coin(d) ? draw_u32(d) : 0;
    r->has_returned = draw_below(d, 4) == 0;
    r->confirmed_seq = draw_below(d, 3);
    r->confirmed_step = r->confirmed_seq != 0 ? 1 + draw_below(d, REPLACEMENT_DELETING) : REPLACEMENT_NONE;
    r->protocol = draw_protocol(d);
    if (draw_below(d, 3) == 0) {
        r->proof = PROOF_UNKNOWN;
        r->protocol = (struct member_protocol){0};
        r->path = NULL;
    }
    extend_path(d, (struct x509_path *)r->path);
}

static void draw_node_record(struct draw *d, struct node_record *r)
{
    *r = draw_node(d);
    extend_node(d, r);
}

static void draw_operation_record(struct draw *d, struct operation *r)
{
    *r = draw_operation(d);
}

static void draw_policy_file_record(struct draw *d, struct policy_file *r)
{
    draw_bytes(d, r, sizeof(*r));
    r->refused = coin(d);
    r->fingerprints = draw_view(d, 50);
    r->fingerprints.len *= POLICY_FINGERPRINT_LEN;
}

static void draw_psk_record(struct draw *d, struct psk_record *r)
{
    *r = (struct psk_record){.peer = draw_prefix(d), .psk = draw_wrapped(d)};
    uint32_t kind = draw_below(d, 4);
    r->of_branch = kind == 0;
    r->is_second = coin(d);
    if (kind == 1)
        snprintf(r->names, sizeof(r->names), "vault%u.example.net *.shops.example.net", draw_u32(d));
    if (kind != 2)
        return;
    r->enrolment = (struct enrolment){.is_set = true,
                                      .group_id = draw_u32(d),
                                      .key = draw_wrapped(d),
                                      .expires_ms = draw_u64(d),
                                      .used = coin(d)};
    draw_bytes(d, r->enrolment.id, ENROL_ID_LEN);
    draw_bytes(d, r->enrolment.used_by, ENROL_MAC_LEN);
    if (coin(d))
        return;
    r->binding.count = 1 + draw_below(d, BOUND_GROUP_MAX);
    draw_bytes(d, r->binding.groups, r->binding.count * sizeof(r->binding.groups[0]));
    r->binding.token_group = draw_below(d, 2);
    r->router_id = draw_u64(d);
}

static void draw_rekey_record(struct draw *d, struct rekey_record *r)
{
    *r = draw_rekey(d);
}

static void draw_revision_record(struct draw *d, struct revision_record *r)
{
    draw_bytes(d, r, sizeof(*r));
    r->origin = draw_below(d, POLICY_BY_UPSTREAM + 1);
    snprintf(r->author, sizeof(r->author), "author-%u", draw_u32(d));
    r->summary = draw_view(d, 300);
    r->undo = draw_view(d, 1000);
    r->keeps_access = coin(d);
}

static void draw_signing_record(struct draw *d, struct signing_record *r)
{
    *r = draw_signing(d);
}

static void draw_status_record(struct draw *d, struct status_record *r)
{
    *r = (struct status_record){draw_u32(d), draw_identity(d), draw_told(d)};
    extend_status(d, &r->status);
    r->status.time_slot = coin(d) ? draw_u32(d) : 0;
}

static void draw_upstream_record(struct draw *d, struct upstream_record *r)
{
    *r = draw_upstream(d);
}

enum row {
#define RECORD(name, tag, level) ROW_##name,
#include "storage/records.def"
#undef RECORD
};

static void row_levels(struct levels *l, enum row row, const union value *v)
{
    if (row == ROW_cluster_record)
        essential(l, 7, v->cluster_record.setback_ms != 0);
    if (row == ROW_psk_record)
        essential(l, 8, v->psk_record.binding.count > 0);
    if (row == ROW_status_record)
        status_levels(l, &v->status_record.status);
}

/* Commands. draw_command_of leaves out most newer fields, because command_test.c has checksums of its output. */

static void extend_served(struct draw *d, struct cmd_member_served *served)
{
    served->has_details = true;
    served->seq = draw_u32(d);
    served->proof = 1 + draw_below(d, PROOF_CERT);
    served->protocol = draw_protocol(d);
    served->has_peer_level = coin(d);
    served->peer_level = served->has_peer_level ? (uint8_t)draw_u32(d) : 0;
    served->proof_tag = coin(d) ? draw_u64(d) : 0;
    if (served->proof_tag != 0 && coin(d))
        draw_path(d, &served->path);
    extend_path(d, &served->path);
}

/* Writes the bytes directly, so that this test also fixes the format. They are valid until the next call. */
static struct bytes draw_tally(struct draw *d)
{
    static uint8_t data[3 * TALLY_ENTRY_LEN_MAX];
    struct writer w = writer_over(data, sizeof(data));
    for (uint32_t count = draw_below(d, 4); count > 0; count--) {
        struct identity identity = draw_identity(d);
        bool has_retries = coin(d);
        identity_encode(&w, &identity);
        write_u8(&w, (uint8_t)(has_retries ? 0x80 + draw_below(d, 3) : draw_below(d, 2)));
        if (has_retries)
            write_u8(&w, (uint8_t)(1 + draw_below(d, UINT8_MAX)));
    }
    return writer_bytes(&w);
}

static void extend_command(struct draw *d, struct command *c)
{
    if (c->type == CMD_ANCHOR_SET)
        extend_anchor(d, &c->u.anchor_set.anchor);
    if (c->type == CMD_ANCHOR_FACTS && coin(d))
        c->u.anchor_facts.relations = (struct anchor_relations){draw_u64(d) | 1, coin(d)};
    if (c->type == CMD_GROUP_SET)
        extend_config(d, (struct group_config *)c->u.group_set.config);
    if (c->type == CMD_JOIN_TOKEN_USED)
        extend_node(d, &c->u.join_token_used.node);
    if (c->type == CMD_ENROL_USED && coin(d))
        c->u.enrol_used.sibling = addr_v4(10, 1, 13, 3);
    if (c->type == CMD_KEYS_MADE)
        c->u.keys_made.final_message = draw_view(d, KEK_NOTICE_LEN_MAX);
    if (c->type == CMD_MEMBER_ADMITTED)
        c->u.member_admitted.protocol = draw_protocol(d);
    if (c->type == CMD_MEMBER_ADMITTED)
        extend_path(d, &c->u.member_admitted.path);
    if (c->type == CMD_MEMBER_REPORT)
        extend_status(d, &c->u.member_report.status);
    if (c->type == CMD_MEMBER_SERVED && draw_below(d, 4) != 0)
        extend_served(d, &c->u.member_served);
    if (c->type == CMD_NODE_REMOVE && coin(d))
        c->u.node_remove.absent_since_ms = draw_u64(d);
    if (c->type == CMD_NODE_SET)
        extend_node(d, &c->u.node_set.node);
    if (c->type == CMD_PSK_SET && coin(d))
        snprintf(c->u.psk_set.psk.names, PSK_NAMES_MAX, "vault%u.example.net", draw_u32(d));
    if (c->type == CMD_KEYS_ASKED)
        c->u.keys_asked.repairs_time = coin(d);
    if (c->type == CMD_PUSH_TALLY)
        c->u.push_tally.entries = draw_tally(d);
    if (c->type == CMD_PUSH_DONE && coin(d))
        c->u.push_done.measured_kbps = draw_u32(d);
    if (c->type == CMD_REKEY && draw_below(d, 3) == 0) {
        free((void *)c->u.rekey.push.data);
        c->u.rekey.push = draw_heap(d, (coin(d) ? 10240 : 32768) + draw_below(d, 2));
    }
}

static void command_levels(struct levels *l, const struct command *c)
{
    essential(l, level_of_command(&level_own, c->type), true);
    if (c->type == CMD_ENROL_USED)
        optional(l, 8, c->u.enrol_used.sibling.family != 0);
    if (c->type == CMD_MEMBER_REPORT)
        status_levels(l, &c->u.member_report.status);
}

/* One interface for all formats. */

struct format {
    const char *name;
    bool is_command;
    unsigned id; /* enum row or enum command_type */
    uint32_t first_level;
    size_t size;
};

static const struct format formats[] = {
#define RECORD(name, tag, level) {#name, false, ROW_##name, level, sizeof(struct tag)},
#include "storage/records.def"
#undef RECORD
#define COMMAND(name, field, number, level, text) {#name, true, number, 1, sizeof(struct command)},
#include "cluster/command/command.def"
#undef COMMAND
};

static void draw_value(const struct format *f, struct draw *d, union value *v)
{
    if (f->is_command) {
        draw_command_of(d, f->id, &v->command);
        extend_command(d, &v->command);
        return;
    }
#define RECORD(name, tag, level)                                                                             \
    if (f->id == ROW_##name)                                                                                 \
        draw_##name(d, &v->name);
#include "storage/records.def"
#undef RECORD
}

static struct levels levels_of(const struct format *f, const union value *v)
{
    struct levels levels = {f->first_level, f->first_level};
    if (f->is_command)
        command_levels(&levels, &v->command);
    else
        row_levels(&levels, f->id, v);
    return levels;
}

static struct writer encode(const struct format *f, union value *v, uint32_t level,
                            uint8_t buf[BATCH_LEN_MAX])
{
    struct writer w = writer_over(buf, BATCH_LEN_MAX);
    struct codec c = codec_encoder(&w, level);
    if (f->is_command) {
        err_t err = command_encode(&w, &v->command, level);
        assert_err(err, w.err);
        return w;
    }
#define RECORD(name, tag, first_level)                                                                       \
    if (f->id == ROW_##name)                                                                                 \
        name##_fields(&c, &v->name);
#include "storage/records.def"
#undef RECORD
    return w;
}

static err_t decode(const struct format *f, struct bytes encoded, union value *v)
{
    static struct x509_path path;
    if (f->is_command) {
        struct reader r = reader_over(encoded);
        err_t err = command_decode(&r, &v->command);
        return err != E_OK ? err : reader_end(&r);
    }
    if (f->id == ROW_member_record)
        return member_record_decode_path(&v->member_record, &path, encoded);
#define RECORD(name, tag, level)                                                                             \
    if (f->id == ROW_##name)                                                                                 \
        return name##_decode(&v->name, encoded);
#include "storage/records.def"
#undef RECORD
    return E_INTERNAL;
}

static union value drawn, copy, decoded;
static uint8_t full_buf[BATCH_LEN_MAX], level_buf[BATCH_LEN_MAX], again_buf[BATCH_LEN_MAX];

#define EXPECT(condition)                                                                                    \
    do {                                                                                                     \
        if (!(condition))                                                                                    \
            fail_msg("%s at level %u: %s", f->name, level, #condition);                                      \
    } while (0)

static void check_level(const struct format *f, uint32_t level, struct bytes full)
{
    struct levels levels = levels_of(f, &drawn);
    struct writer w = encode(f, &drawn, level, level_buf);
    if (f->is_command)
        EXPECT(command_missing_level(&drawn.command, level) ==
               (levels.essential > level ? levels.essential : 0));
    EXPECT(w.err == (levels.essential > level ? E_UNSUPPORTED : E_OK));
    if (w.err != E_OK)
        return;
    EXPECT(bytes_equal(writer_bytes(&w), full) == (levels.any <= level));
    EXPECT(decode(f, writer_bytes(&w), &decoded) == E_OK);
    EXPECT(levels_of(f, &decoded).any <= level);
    struct writer again = encode(f, &decoded, CLUSTER_LEVEL, again_buf);
    EXPECT(bytes_equal(writer_bytes(&again), writer_bytes(&w)));
    if (f->is_command)
        command_close(&decoded.command);
}

static void every_format_round_trips_with_only_the_fields_of_the_level(void **state)
{
    (void)state;
    for (const struct format *f = formats; f < formats + ARRAY_LEN(formats); f++) {
        struct draw d;
        draw_init(&d, f->id);
        for (int round = 0; round < ROUNDS; round++) {
            draw_value(f, &d, &drawn);
            memcpy(&copy, &drawn, f->size);
            struct writer full = encode(f, &drawn, CLUSTER_LEVEL, full_buf);
            for (uint32_t level = MAX(f->first_level, SERVICE_LEVEL); level <= CLUSTER_LEVEL; level++) {
                check_level(f, level, writer_bytes(&full));
                EXPECT(memcmp((uint8_t *)&copy, (uint8_t *)&drawn, f->size) == 0); /* Encoding only reads. */
            }
            if (f->is_command)
                random_command_close(&drawn.command);
        }
    }
}

static bool has_level4_tail(const struct format *f)
{
    return f->id == ROW_keys_record || f->id == ROW_departure_record || f->id == ROW_member_record;
}

/* The length without an optional last field, if the row has one. */
static size_t shortest_len(const struct format *f, size_t len)
{
    if (f->id == ROW_group_record && drawn.group_record.delivery_kbps != 0)
        return len - sizeof(uint32_t);
    if (f->id == ROW_cluster_record && drawn.cluster_record.setback_ms != 0)
        return len - 2 * sizeof(uint64_t);
    if (f->id == ROW_cluster_record && drawn.cluster_record.calendar_offset_ms != 0)
        return len - sizeof(uint64_t);
    if (f->id == ROW_status_record && drawn.status_record.status.time_slot != 0)
        return len - sizeof(uint32_t);
    if (f->id == ROW_holders_record)
        return len - drawn.holders_record.seqs_unknown;
    if (f->id == ROW_revision_record)
        return len - drawn.revision_record.keeps_access;
    if (!has_level4_tail(f))
        return len;
    struct member_record *member = &drawn.member_record;
    if (f->id == ROW_keys_record)
        drawn.keys_record.replacement.step = REPLACEMENT_NONE;
    if (f->id == ROW_departure_record)
        drawn.departure_record.from_ms = 0;
    if (f->id == ROW_member_record) {
        member->key.known = false;
        member->confirmed_seq = member->former_server = member->retries = 0;
        member->has_returned = false;
    }
    return encode(f, &drawn, CLUSTER_LEVEL, again_buf).len;
}

static void check_damage(const struct format *f, size_t len)
{
    const uint32_t level = CLUSTER_LEVEL;
    bool is_archive = f->id == ROW_audit_archive;
    bool has_constant = f->id == ROW_branch_record || f->id == ROW_join_record;
    size_t shortest = shortest_len(f, len);
    for (size_t cut = 0; cut < len; cut += 1 + len / CUTS_MAX) {
        uint8_t *exact = memcpy(malloc(cut + 1), full_buf, cut); /* so that ASan detects a read beyond it */
        bool ends_with_offset = f->id == ROW_cluster_record && drawn.cluster_record.calendar_offset_ms != 0 &&
                                cut == shortest + sizeof(uint64_t);
        EXPECT((decode(f, (struct bytes){exact, cut}, &decoded) == E_OK) ==
               (cut == shortest || ends_with_offset));
        free(exact);
    }
    full_buf[len] = 0;
    err_t err = decode(f, (struct bytes){full_buf, len + 1}, &decoded);
    bool may_have_tail = has_level4_tail(f) || f->id == ROW_status_record || f->id == ROW_holders_record ||
                         f->id == ROW_revision_record;
    bool starts_tail = may_have_tail && shortest == len; /* The byte is read as an incomplete tail. */
    EXPECT(starts_tail ? err == E_TRUNCATED || err == E_RANGE : err == (is_archive ? E_CORRUPT : E_TRAILING));
    full_buf[0] = UINT8_MAX;
    err = decode(f, (struct bytes){full_buf, len}, &decoded);
    EXPECT(err == (is_archive ? E_CORRUPT : has_constant ? E_RANGE : E_BAD_VERSION));
}

static void a_row_that_is_too_short_too_long_or_of_an_unknown_version_is_refused(void **state)
{
    (void)state;
    for (const struct format *f = formats; !f->is_command; f++) {
        struct draw d;
        draw_init(&d, f->id);
        for (int round = 0; round < DAMAGE_ROUNDS; round++) {
            draw_value(f, &d, &drawn);
            check_damage(f, encode(f, &drawn, CLUSTER_LEVEL, full_buf).len);
        }
    }
}

static void a_tail_after_an_absent_one_cannot_be_encoded(void **state)
{
    (void)state;
    struct writer w = writer_over(full_buf, sizeof(full_buf));
    struct codec c = codec_encoder(&w, CLUSTER_LEVEL);
    assert_true(codec_tail(&c, true));
    assert_false(codec_tail(&c, false));
    assert_ok(writer_end(&w));
    codec_tail(&c, true);
    assert_err(writer_end(&w), E_INTERNAL);
}

static void a_field_above_the_level_is_omitted_or_refused(UNUSED void **state)
{
    struct writer w = writer_over(full_buf, sizeof(full_buf));
    struct codec c = codec_encoder(&w, SERVICE_LEVEL);
    assert_true(codec_omit_below(&c, SERVICE_LEVEL, true) && codec_refuse_below(&c, SERVICE_LEVEL, true));
    assert_false(codec_omit_below(&c, SERVICE_LEVEL + 1, true));
    assert_false(codec_refuse_below(&c, SERVICE_LEVEL + 1, false));
    assert_ok(writer_end(&w));
    codec_refuse_below(&c, SERVICE_LEVEL + 1, true);
    assert_err(writer_end(&w), E_UNSUPPORTED);
    assert_int_equal(c.refused_level, SERVICE_LEVEL + 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_format_round_trips_with_only_the_fields_of_the_level),
        cmocka_unit_test(a_row_that_is_too_short_too_long_or_of_an_unknown_version_is_refused),
        cmocka_unit_test(a_tail_after_an_absent_one_cannot_be_encoded),
        cmocka_unit_test(a_field_above_the_level_is_omitted_or_refused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
