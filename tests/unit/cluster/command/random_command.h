/* random_command.h - commands with every field drawn from a seed, all of them valid. Free with
 * random_command_close. */
#ifndef TESTS_UNIT_CLUSTER_COMMAND_RANDOM_COMMAND_H
#define TESTS_UNIT_CLUSTER_COMMAND_RANDOM_COMMAND_H

#include "cluster/command/command.h"
#include "tests/unit/storage/random_record.h"

enum { RANDOM_PUSH_MAX = 700 };

static inline void draw_command_rekey(struct draw *d, struct cmd_rekey *c)
{
    *c = (struct cmd_rekey){
        .group_id = draw_u32(d),
        .epoch = draw_u32(d),
        .generation = draw_u32(d),
        .seq = draw_u32(d),
        .policy_version = draw_u32(d),
        .kind = draw_below(d, REKEY_POLICY + 1),
        .has_kek = draw_below(d, 2) == 1,
        .has_tek = draw_below(d, 2) == 1,
        .sid_reset = draw_below(d, 2) == 1,
    };
    if (c->has_kek)
        c->kek = draw_kek(d);
    if (c->has_tek)
        c->tek = draw_tek(d);
    draw_bytes(d, c->kek_spi, sizeof(c->kek_spi));
    size_t len = draw_below(d, RANDOM_PUSH_MAX);
    uint8_t *push = malloc(len + 1);
    draw_bytes(d, push, len);
    c->push = (struct bytes){push, len};
}

static inline void draw_command_done(struct draw *d, struct cmd_push_done *c)
{
    size_t count = draw_below(d, 20);
    struct identity *silent = calloc(count + 1, sizeof(*silent));
    for (size_t i = 0; i < count; i++)
        silent[i] = draw_identity(d);
    *c = (struct cmd_push_done){draw_u32(d), draw_u32(d), draw_u32(d), silent, count, 0};
}

static inline void draw_path_check(struct draw *d, struct path_check *r)
{
    *r = (struct path_check){draw_u64(d), (uint16_t)draw_u32(d), draw_u64(d), draw_u32(d),
                             .mode = draw_below(d, GROUP_MODE_RECEIVE_ONLY + 1)};
    for (struct check_end *end = r->ends; end < r->ends + 2; end++) {
        end->branch = draw_identity(d);
        end->hosts = draw_prefix(d);
        end->probe = (struct site_address){addr_v4(10, 0, (uint8_t)draw_u32(d), 1), 24};
        end->obstacle = draw_below(d, CHECK_NO_ADDRESS + 1);
        end->acl = draw_below(d, CHECK_ACL_ALL + 1);
        end->router_count = draw_below(d, SITE_ROUTER_MAX + 1);
        for (size_t i = 0; i < end->router_count; i++)
            end->routers[i] = (struct check_router){
                draw_identity(d), {r->probe_id, SENDING_NO_UPLINK, 1400, draw_u32(d), true, i == 0, 1300}};
    }
}

static inline struct node_record draw_node(struct draw *d)
{
    struct node_record node = {.role = 1 + draw_below(d, NODE_STANDBY),
                               .priority = (uint8_t)(1 + draw_below(d, 255)),
                               .cluster = {draw_addr(d), (uint16_t)draw_u32(d)},
                               .address = draw_addr(d),
                               .changed_ms = draw_u64(d),
                               .request = draw_u64(d)};
    draw_bytes(d, node.id, sizeof(node.id));
    node.priority_set = draw_below(d, 2) != 0;
    node.cert.not_before_s = draw_u64(d);
    node.cert.not_after_s = draw_u64(d);
    draw_bytes(d, node.cert.serial, sizeof(node.cert.serial));
    draw_bytes(d, node.cert.fingerprint, sizeof(node.cert.fingerprint));
    return node;
}

static inline struct bytes draw_heap(struct draw *d, size_t len)
{
    uint8_t *data = malloc(len + 1);
    draw_bytes(d, data, len);
    return (struct bytes){data, len};
}

/* One of that type. */
static inline void draw_command_of(struct draw *d, enum command_type type, struct command *c)
{
    *c = (struct command){.type = type, .time_ms = draw_u64(d)};
    switch (c->type) {
    case CMD_CLUSTER_INIT:
        draw_bytes(d, c->u.cluster_init.cluster_id, CLUSTER_ID_LEN);
        return;
    case CMD_ELECT:
        c->u.elect.epoch = draw_u32(d);
        draw_bytes(d, c->u.elect.primary_id, NODE_ID_LEN);
        return;
    case CMD_GROUP_SET:
        c->u.group_set.config = memcpy(malloc(sizeof(struct group_config)),
                                       (struct group_config[]){draw_config(d)}, sizeof(struct group_config));
        return;
    case CMD_GROUP_DELETE:
        snprintf(c->u.group_delete.name, GROUP_NAME_MAX, "group-%u", draw_u32(d));
        return;
    case CMD_PSK_SET:
        c->u.psk_set.psk = (struct psk_record){.peer = draw_prefix(d), .psk = draw_wrapped(d)};
        return;
    case CMD_PSK_DELETE:
        c->u.psk_delete.peer = draw_prefix(d);
        return;
    case CMD_SIGNING_KEY:
        c->u.signing_key.key = draw_signing(d);
        return;
    case CMD_MEMBER_REGISTERED:
        c->u.member_registered = (struct cmd_member_registered){
            .group_id = draw_u32(d),
            .identity = draw_identity(d),
            .endpoint = {draw_addr(d), (uint16_t)draw_u32(d)},
            .sid_request = (uint16_t)draw_u32(d),
            .offered_generation = draw_u32(d),
            .offered_seq = draw_u32(d),
        };
        draw_bytes(d, c->u.member_registered.key_server, NODE_ID_LEN);
        return;
    case CMD_MEMBER_ADMITTED:
        draw_command_of(d, CMD_MEMBER_REGISTERED, c);
        {
            struct cmd_member_registered registered = c->u.member_registered;
            *c = (struct command){.type = CMD_MEMBER_ADMITTED, .time_ms = c->time_ms};
            c->u.member_admitted = (struct cmd_member_admitted){.registered = registered,
                                                                .proof = 1 + draw_below(d, PROOF_CERT),
                                                                .proof_tag = draw_u64(d),
                                                                .proof_mark = draw_u64(d),
                                                                .peer_level = (uint8_t)draw_below(d, 256)};
            if (draw_below(d, 2) == 1)
                draw_path(d, &c->u.member_admitted.path);
        }
        return;
    case CMD_MEMBER_BARRED:
        c->u.member_barred =
            (struct cmd_member_barred){.group_id = draw_u32(d), .identity = draw_identity(d)};
        memset(c->u.member_barred.by, 'b', draw_below(d, BARRED_BY_MAX));
        return;
    case CMD_PUSH_TALLY:
        c->u.push_tally = (struct cmd_push_tally){draw_u32(d), draw_u32(d), bytes_of_text("\2\3gm1\1")};
        return;
    case CMD_REPORT_TIMES:
        c->u.report_times.entries = bytes_of_text(draw_below(d, 2) == 0 ? "" : "slotold.new.");
        return;
    case CMD_KEYS_CONFIRMED:
        c->u.keys_confirmed.entries = bytes_of_text(draw_below(d, 2) == 0 ? "" : "grp.seq.regs\2\2\3gm1");
        return;
    case CMD_PEER_BARRED:
        c->u.peer_barred = (struct cmd_peer_barred){{draw_u32(d), draw_identity(d), "peer:1"},
                                                    addr_v4(10, 0, 0, 1),
                                                    draw_u64(d),
                                                    draw_below(d, 2) == 0};
        return;
    case CMD_MEMBER_REVOKED:
        c->u.member_revoked = (struct cmd_member_revoked){draw_u32(d), draw_identity(d), draw_u64(d)};
        return;
    case CMD_MEMBER_READMITTED:
        c->u.member_readmitted = (struct cmd_member_readmitted){draw_u32(d), draw_identity(d)};
        return;
    case CMD_MEMBER_REPORT:
        c->u.member_report = (struct cmd_member_report){
            .group_id = draw_u32(d), .identity = draw_identity(d), .status = draw_told(d)};
        c->u.member_report.status.since_ms = 0;
        return;
    case CMD_MEMBER_QUARANTINED:
        c->u.member_quarantined =
            (struct cmd_member_quarantined){.group_id = draw_u32(d), .identity = draw_identity(d)};
        memset(c->u.member_quarantined.reason, 'r', 1 + draw_below(d, QUARANTINE_REASON_MAX - 1));
        return;
    case CMD_MEMBER_REMOVED:
        c->u.member_removed = (struct cmd_member_removed){draw_u32(d), draw_identity(d)};
        return;
    case CMD_REKEY:
        draw_command_rekey(d, &c->u.rekey);
        return;
    case CMD_KEYS_ASKED:
        c->u.keys_asked = (struct cmd_keys_asked){draw_u32(d), draw_below(d, REQUEST_KIND_COUNT), draw_u64(d),
                                                  draw_u32(d), false};
        return;
    case CMD_OLD_CREDENTIALS:
        c->u.old_credentials.group_id = draw_u32(d);
        break;
    case CMD_DEFAULT_REPLAY:
        c->u.default_replay = (struct cmd_default_replay){draw_u32(d), 1 + draw_below(d, DEFAULT_REPLAY_ON)};
        return;
    case CMD_SILENT_SKIPPED:
        c->u.silent_skipped = (struct cmd_silent_skipped){draw_u32(d), draw_u32(d)};
        return;
    case CMD_RESET_POSTPONED:
        c->u.reset_postponed = (struct cmd_reset_postponed){draw_u32(d), draw_below(d, OBSTACLE_COUNT)};
        return;
    case CMD_HOLDERS_UNKNOWN:
        c->u.holders_unknown.since_ms = draw_u64(d);
        c->u.holders_unknown.group_id = draw_u32(d);
        return;
    case CMD_PATH_CHECK:
        draw_path_check(d, &c->u.path_check.check);
        return;
    case CMD_PATH_ACCEPT:
        c->u.path_accept = (struct cmd_path_accept){draw_u32(d), .to = draw_prefix(d)};
        if (draw_below(d, 2) == 0)
            c->u.path_accept.from = draw_prefix(d);
        return;
    case CMD_RECEIPT_MERGED:
        c->u.receipt_merged.group_id = draw_u32(d);
        c->u.receipt_merged.version = draw_u64(d);
        c->u.receipt_merged.forgotten_version = draw_u64(d);
        c->u.receipt_merged.mode_version = draw_u64(d);
        c->u.receipt_merged.acl_version = draw_u64(d);
        c->u.receipt_merged.is_incomplete = draw_below(d, 2) == 1;
        c->u.receipt_merged.withdrawals = bytes_slice(bytes_of_text("withdrawals"), 0, draw_below(d, 12));
        return;
    case CMD_GROUP_ACCEPTED:
        c->u.group_accepted = (struct cmd_group_accepted){draw_u32(d), draw_below(d, 2) == 1};
        return;
    case CMD_REKEY_FORGOTTEN:
        c->u.rekey_forgotten = (struct cmd_rekey_forgotten){draw_u32(d), draw_u32(d)};
        break;
    case CMD_ROLLBACK_SUSPECTED:
        c->u.rollback_suspected = (struct cmd_rollback_suspected){draw_below(d, 2) == 1, draw_u32(d)};
        return;
    case CMD_KEYS_MADE:
        draw_command_rekey(d, &c->u.keys_made.rekey);
        c->u.keys_made.answers = draw_u32(d);
        c->u.keys_made.activate_ms = draw_u64(d);
        c->u.keys_made.replaces = draw_below(d, 2) != 0;
        c->u.keys_made.delete_count = draw_below(d, GROUP_TEK_MAX + 1);
        for (size_t i = 0; i < c->u.keys_made.delete_count; i++)
            c->u.keys_made.deletes[i] = draw_u32(d);
        c->u.keys_made.is_reset = draw_below(d, 2) != 0;
        c->u.keys_made.final_message =
            bytes_slice(c->u.keys_made.rekey.push, 0, draw_below(d, 2)); /* freed with it */
        return;
    case CMD_PUSH_DONE:
        draw_command_done(d, &c->u.push_done);
        return;
    case CMD_NODE_SET:
        c->u.node_set.node = draw_node(d);
        return;
    case CMD_NODE_REMOVE:
        draw_bytes(d, c->u.node_remove.id, NODE_ID_LEN);
        return;
    case CMD_CALENDAR_SET:
        c->u.calendar_set.offset_ms = (uint64_t)draw_below(d, 2000000) - 1000000;
        return;
    case CMD_CA_CONFIRM:
        c->u.ca_confirm.step = (uint32_t)draw_below(d, 4);
        draw_bytes(d, c->u.ca_confirm.node_id, NODE_ID_LEN);
        return;
    case CMD_CA_REPLACE:
        c->u.ca_replace.step = (uint32_t)draw_below(d, 4);
        c->u.ca_replace.same_key = draw_below(d, 2) == 0;
        c->u.ca_replace.next.ca.cert_len = (uint16_t)draw_below(d, CA_CERT_MAX + 1);
        draw_bytes(d, c->u.ca_replace.next.ca.cert, c->u.ca_replace.next.ca.cert_len);
        return;
    case CMD_CA_SET:
        c->u.ca_set.ca.cert_len = (uint16_t)draw_below(d, CA_CERT_MAX + 1);
        draw_bytes(d, c->u.ca_set.ca.cert, c->u.ca_set.ca.cert_len);
        c->u.ca_set.ca.key_len = (uint16_t)draw_below(d, CA_KEY_MAX);
        draw_bytes(d, c->u.ca_set.ca.key, c->u.ca_set.ca.key_len);
        return;
    case CMD_JOIN_TOKEN_SET:
        c->u.join_token_set.token = (struct join_record){
            .key = draw_wrapped(d), .expires_ms = draw_u64(d), .role = 1 + draw_below(d, JOIN_STANDBY)};
        draw_bytes(d, c->u.join_token_set.token.id, JOIN_ID_LEN);
        return;
    case CMD_JOIN_TOKEN_USED:
        draw_bytes(d, c->u.join_token_used.token_id, JOIN_ID_LEN);
        draw_bytes(d, c->u.join_token_used.request_mac, JOIN_MAC_LEN);
        c->u.join_token_used.node = draw_node(d);
        return;
    case CMD_RUNWAY_SET:
        c->u.runway_set = (struct cmd_runway_set){draw_u32(d), draw_u32(d), draw_u32(d), draw_u32(d),
                                                  .count = draw_below(d, RUNWAY_MAX + 1)};
        for (size_t i = 0; i < c->u.runway_set.count; i++)
            c->u.runway_set.teks[i] = draw_tek(d);
        return;
    case CMD_MEMBER_SERVED:
        c->u.member_served = (struct cmd_member_served){.group_id = draw_u32(d),
                                                        .identity = draw_identity(d),
                                                        .endpoint = {draw_addr(d), (uint16_t)draw_u32(d)},
                                                        .served_ms = draw_u64(d)};
        draw_bytes(d, c->u.member_served.key_server, NODE_ID_LEN);
        return;
    case CMD_ENROL_SET:
        c->u.enrol_set = (struct cmd_enrol_set){
            .peer = draw_prefix(d),
            .enrolment = {
                .is_set = true, .group_id = draw_u32(d), .key = draw_wrapped(d), .expires_ms = draw_u64(d)}};
        draw_bytes(d, c->u.enrol_set.enrolment.id, ENROL_ID_LEN);
        return;
    case CMD_ENROL_USED:
        c->u.enrol_used = (struct cmd_enrol_used){.peer = draw_prefix(d), .psk = draw_wrapped(d)};
        draw_bytes(d, c->u.enrol_used.token_id, ENROL_ID_LEN);
        draw_bytes(d, c->u.enrol_used.request_mac, ENROL_MAC_LEN);
        return;
    case CMD_NODE_PRIORITY:
        draw_bytes(d, c->u.node_priority.id, NODE_ID_LEN);
        c->u.node_priority.priority = (uint8_t)draw_u32(d);
        return;
    case CMD_NODE_CERT:
        draw_bytes(d, c->u.node_cert.id, NODE_ID_LEN);
        c->u.node_cert.cert = draw_node(d).cert;
        return;
    case CMD_NODE_CERT_ISSUED:
        draw_bytes(d, c->u.node_cert_issued.id, NODE_ID_LEN);
        draw_bytes(d, c->u.node_cert_issued.fingerprint, NODE_FINGERPRINT_LEN);
        return;
    case CMD_CLUSTER_LEVEL_SET:
        c->u.cluster_level_set = (struct cmd_cluster_level_set){
            .level = draw_u32(d), .server_count = draw_below(d, KS_NODE_MAX + 1)};
        for (size_t i = 0; i < c->u.cluster_level_set.server_count; i++)
            draw_bytes(d, c->u.cluster_level_set.servers[i], NODE_ID_LEN);
        return;
    case CMD_ANCHOR_SET:
        c->u.anchor_set.anchor = draw_anchor_in(d, malloc(2 * (size_t)RANDOM_DER_MAX));
        return;
    case CMD_ANCHOR_FACTS:
        c->u.anchor_facts = (struct cmd_anchor_facts){.name = "anchor", .facts = draw_anchor_facts(d)};
        draw_bytes(d, c->u.anchor_facts.fingerprint, ANCHOR_DIGEST_LEN);
        draw_bytes(d, c->u.anchor_facts.crl_digest, ANCHOR_DIGEST_LEN);
        return;
    case CMD_ANCHOR_DELETE:
        snprintf(c->u.anchor_delete.name, ANCHOR_NAME_MAX, "anchor-%u", draw_u32(d));
        return;
    case CMD_SIGNING_KIND:
        c->u.signing_kind.kind =
            (struct signing_kind){draw_below(d, SIGN_ECDSA_384 + 1), (uint16_t)draw_u32(d)};
        return;
    case CMD_BRANCH_CHANGE:
        c->u.branch_change =
            (struct cmd_branch_change){.part_count = (uint16_t)draw_below(d, POLICY_PART_MAX),
                                       .part_digest = draw_u64(d),
                                       .edits = bytes_of_text("edits")};
        draw_bytes(d, c->u.branch_change.id, POLICY_CHANGE_ID_LEN);
        return;
    case CMD_POLICY_PART:
        c->u.policy_part = (struct cmd_policy_part){.index = (uint16_t)draw_below(d, POLICY_PART_MAX),
                                                    .blob = draw_heap(d, draw_below(d, RANDOM_PUSH_MAX))};
        draw_bytes(d, c->u.policy_part.change_id, POLICY_CHANGE_ID_LEN);
        return;
    case CMD_POLICY_COMMIT:
        c->u.policy_commit =
            (struct cmd_policy_commit){.part_count = (uint16_t)draw_below(d, POLICY_PART_MAX + 1),
                                       .part_digest = draw_u64(d),
                                       .revision = draw_u64(d),
                                       .origin = draw_below(d, POLICY_BY_ROLLBACK + 1),
                                       .summary = draw_heap(d, draw_below(d, POLICY_SUMMARY_MAX + 1))};
        draw_bytes(d, c->u.policy_commit.change_id, POLICY_CHANGE_ID_LEN);
        draw_bytes(d, c->u.policy_commit.node_id, NODE_ID_LEN);
        snprintf(c->u.policy_commit.author, POLICY_AUTHOR_MAX, "author-%u", draw_u32(d));
        draw_bytes(d, c->u.policy_commit.before, POLICY_DIGEST_LEN);
        draw_bytes(d, c->u.policy_commit.after, POLICY_DIGEST_LEN);
        return;
    case CMD_POLICY_FILE:
        c->u.policy_file.file = (struct policy_file){
            .loaded_ms = draw_u64(d),
            .revision = draw_u64(d),
            .refused = draw_below(d, 2) == 1,
            .fingerprints = draw_heap(d, (size_t)draw_below(d, 40) * POLICY_FINGERPRINT_LEN)};
        draw_bytes(d, c->u.policy_file.file.node_id, NODE_ID_LEN);
        draw_bytes(d, c->u.policy_file.file.digest, POLICY_DIGEST_LEN);
        return;
    case CMD_GROUP_LEADER:
        c->u.group_leader = (struct cmd_group_leader){.group_id = draw_u32(d),
                                                      .epoch = draw_u32(d),
                                                      .term = draw_u32(d),
                                                      .leader = draw_below(d, LEADER_ANNOUNCED + 1),
                                                      .why = draw_below(d, LEADER_GIVEN + 1),
                                                      .source = draw_source(d)};
        return;
    case CMD_COOP_SET:
        c->u.coop_set.group_id = draw_u32(d);
        c->u.coop_set.coop = draw_coop(d);
        return;
    case CMD_KEYS_TAKEN:
        c->u.keys_taken = (struct cmd_keys_taken){draw_u32(d), draw_u32(d), draw_u32(d),
                                                  .count = draw_below(d, TAKEN_MAX + 1)};
        for (size_t i = 0; i < c->u.keys_taken.count; i++) {
            c->u.keys_taken.teks[i] = draw_tek(d);
            c->u.keys_taken.activate_ms[i] = draw_u64(d);
        }
        c->u.keys_taken.gone_count = draw_below(d, TAKEN_MAX + 1);
        for (size_t i = 0; i < c->u.keys_taken.gone_count; i++)
            c->u.keys_taken.gone[i] = draw_u32(d);
        return;
    case CMD_ACCESS_TOKEN_SET:
        c->u.access_token_set.token = draw_access(d);
        return;
    case CMD_ACCESS_TOKEN_DROP:
        memset(c->u.access_token_drop.name, 'n', 1 + draw_below(d, ACCESS_NAME_MAX - 1));
        return;
    case CMD_AUDIT_CLASSIFIED:
        c->u.audit_classified.audit.record = draw_audit(d);
        c->u.audit_classified.is_change = draw_below(d, 2) != 0;
        return;
    case CMD_AUDIT_RETENTION:
        c->u.audit_retention.days = (uint16_t)draw_below(d, 4000);
        c->u.audit_retention.max_mib = (uint16_t)draw_below(d, 300);
        return;
    case CMD_AUDIT:
        c->u.audit.record = draw_audit(d);
        c->u.audit.mark = draw_mark(d);
        return;
    case CMD_STATE_MARK:
        return;
    }
}

static inline void draw_command(struct draw *d, struct command *c)
{
    static const enum command_type types[] = {
#define COMMAND(name, field, number, level, text) CMD_##name,
#include "cluster/command/command.def"
#undef COMMAND
    };
    draw_command_of(d, types[draw_below(d, ARRAY_LEN(types))], c);
}

static inline void random_command_close(struct command *c)
{
    if (c->type == CMD_GROUP_SET)
        free((void *)(uintptr_t)c->u.group_set.config);
    if (c->type == CMD_REKEY)
        free((void *)(uintptr_t)c->u.rekey.push.data);
    if (c->type == CMD_POLICY_PART)
        free((void *)(uintptr_t)c->u.policy_part.blob.data);
    if (c->type == CMD_POLICY_COMMIT)
        free((void *)(uintptr_t)c->u.policy_commit.summary.data);
    if (c->type == CMD_POLICY_FILE)
        free((void *)(uintptr_t)c->u.policy_file.file.fingerprints.data);
    if (c->type == CMD_KEYS_MADE)
        free((void *)(uintptr_t)c->u.keys_made.rekey.push.data);
    if (c->type == CMD_PUSH_DONE)
        free((void *)(uintptr_t)c->u.push_done.silent);
    if (c->type == CMD_ANCHOR_SET)
        free((void *)(uintptr_t)c->u.anchor_set.anchor.cert.data); /* the list lies behind it */
}

#endif
