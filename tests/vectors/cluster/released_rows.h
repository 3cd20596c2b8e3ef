/* released_rows.h - decodes and re-encodes the rows and commands of a release, and notes which forms occurred.
 *
 * The conditions name values from tests/vectors/recorder. They therefore also catch a codec that
 * confuses two fields in both directions, which a round trip cannot. */
#ifndef TESTS_VECTORS_CLUSTER_RELEASED_ROWS_H
#define TESTS_VECTORS_CLUSTER_RELEASED_ROWS_H

#include <string.h>

#include "cluster/command/tally_entry.h"
#include "cluster/policy/policy_file.h"
#include "cluster/state/ks_state.h"
#include "storage/record_absence.h"
#include "storage/record_branch.h"
#include "tests/lib/test.h"

enum { FORM_MAX = 256 };

static struct coverage {
    bool tables[STORE_TABLE_COUNT];
    bool commands[COMMAND_NUMBERS];
    struct form {
        const char *condition;
        uint32_t level;
        bool seen;
    } forms[FORM_MAX];
} coverage;

/* The data of every release of that level or higher must satisfy the condition at least once. */
#define COVER(level, condition) cover(__COUNTER__, level, #condition, condition)

static inline void cover(size_t index, uint32_t level, const char *condition, bool holds)
{
    assert_true(index < FORM_MAX);
    coverage.forms[index] = (struct form){condition, level, coverage.forms[index].seen || holds};
}

static inline bool is_text(const char *text, const char *expected)
{
    return strcmp(text, expected) == 0;
}

static inline void cover_config(const struct group_config *c)
{
    const struct selector *second = &c->selectors[1];
    const struct gdoi_dialect *dialect = &c->dialect;
    COVER(1, c->kek_lifetime_s == 86400 && c->tek_lifetime_s == 3600);
    COVER(1, c->retransmit_s == 11 && c->retransmit_count == 2);
    COVER(1, c->activation_s == 5 && c->deactivation_s == 40 && c->runway == 2);
    COVER(1, c->suite.key_bits == 256 && c->suite.auth == AUTH_HMAC_SHA256 && c->sig_hash == HASH_SHA256);
    COVER(1, c->suite.auth == AUTH_NONE && c->sid_bits == 8 && c->identity.type == ID_FQDN);
    COVER(1, c->replay_window_ms == 5000 && c->replay_attribute == 32301);
    COVER(1, c->rekey_group.port == 1848 && c->ack == KEK_ACK_NONE && c->kek_cipher == CIPHER_AES_CBC_128);
    COVER(1, c->short_lifetimes && dialect->kek_under_old_spi && dialect->sign_padded_length);
    COVER(1, second->src.bits == 24 && second->dst.bits == 23 && second->protocol == 17);
    COVER(1, second->src_port == 5060 && second->dst_port == 5061);
    COVER(1, c->rule_count == 3 && c->rules[1].prefix.addr.family == AF_INET6 && !c->rules[2].is_prefix);
    COVER(2, dialect->bare_signature && dialect->lifetime_basic && dialect->ack_short_length);
    COVER(2, c->selectors[0].deny && !second->deny && c->rule_count == 4);
    COVER(2, c->rule_count > GROUP_RULE_FIRST);
    COVER(3, c->rule_count == 5 && member_rule_is_dn(&c->rules[4]));
    COVER(3, c->protocol == GROUP_PROTOCOL_BOTH && c->router_certificates && c->max_rate_kbps == 2500);
    COVER(3, c->protocol == GROUP_PROTOCOL_GIKEV2 && c->require_ppk && c->branches_only);
    COVER(3, c->profile == GROUP_PROFILE_ROUTERS && c->legacy);
    COVER(3, c->mode == GROUP_MODE_PASSIVE);
    COVER(3, c->selector_count == 2 && second->src.addr.family == AF_INET6);
    COVER(4, dialect->long_sak_id_length && !dialect->long_sat_id_length && dialect->long_sak_reserved);
    COVER(4, dialect->long_sat_id_length && dialect->zero_tek_key_length && !dialect->zero_kek_key_length);
    COVER(4, dialect->zero_kek_key_length && dialect->der_sig_key_length && !dialect->omit_gap);
    COVER(4, dialect->omit_gap);
    COVER(6, c->reserve_s == 1500 && c->path_probes == GROUP_PROBES_OFF);
}

static inline void cover_group_record(const struct group_record *r)
{
    cover_config(&r->config);
    COVER(1, !r->has_kek);
    COVER(1,
          r->has_previous_kek && r->previous_kek.generation < r->kek.generation && r->kek.group.port == 1848);
    COVER(1, r->tek_count > 1 && r->teks[1].lifetime_s == 3600 && r->teks[1].integrity.len != 0);
    COVER(1, r->runway_count == 2);
    COVER(1, r->next_sid == 6 && r->sid_epoch == 0);
    COVER(1, r->sid_epoch != 0);
    COVER(1, r->policy_version == 2 && r->distributed_version == 1);
    COVER(3, r->delivery_kbps == 1800);
    const struct tek_replay *replay = &r->teks[0].replay;
    COVER(5, replay->format == REPLAY_OFF);
    COVER(5, replay->format == REPLAY_IN_IV && replay->window_ms == 5000 && r->teks[0].integrity.len == 0);
    COVER(5, replay->format == REPLAY_IN_IV && replay->window_ms == 8000 && r->teks[0].integrity.len != 0);
    COVER(5, replay->format == REPLAY_IN_SEQUENCE && replay->window_ms == 8000 && replay->slot_bits != 0);
    COVER(5, r->runway_count != 0 && r->runway[0].replay.format == REPLAY_IN_SEQUENCE);
    COVER(7, replay->format == REPLAY_IN_IV && replay->window_ms == 9000 && r->teks[0].lifetime_s > 86400);
    COVER(7, replay->format == REPLAY_IN_SEQUENCE && r->teks[0].lifetime_s > 86400);
}

static inline void cover_keys_record(const struct keys_record *r)
{
    COVER(2, r->schedule_count > 1 && r->schedules[0].delete_early &&
                 r->schedules[1].activate_ms <= r->schedules[1].adopted_ms);
    COVER(2, r->asked > r->made);
    COVER(2, r->sids.bits == 12 && r->sids.first < r->sids.next);
    COVER(2, r->sids.lost != 0);
    COVER(2, r->notice_count > 1 && r->notices[0].message_len != 0 && r->notices[0].final_message_len != 0);
    COVER(2, r->notice_count > 0 && r->notices[0].group.port == 1848);
    const struct key_replacement *latest = &r->replacement;
    COVER(4, latest->step == REPLACEMENT_DISTRIBUTING && !latest->expedited && latest->withdrawn_count > 1);
    COVER(4, latest->step == REPLACEMENT_SWITCHING && latest->expedited && latest->seq == r->reset_seq);
    COVER(4, latest->step == REPLACEMENT_DELETING && latest->reject_ms < latest->done_ms);
    COVER(4, latest->step == REPLACEMENT_DONE && latest->delete_seq > latest->seq);
    COVER(4, latest->awaited_seq != 0 && latest->awaited_seq < latest->seq);
    COVER(5, r->reset_causes == 1U << RESET_PSEUDOTIME && r->reset_obstacle == OBSTACLE_NO_PPK);
    COVER(5, r->reset_causes == 0 && r->reset_obstacle == OBSTACLE_CERTIFICATE);
    /* The causes that are missing here are never stored. */
    COVER(5, (r->reset_causes & 1U << RESET_OPERATOR) != 0);
    COVER(5, (r->reset_causes & 1U << RESET_EVICTION) != 0);
    COVER(5, (r->reset_causes & 1U << RESET_WIDER_KEY) != 0);
    COVER(5, (r->reset_causes & 1U << RESET_WITHDRAWAL) != 0);
    COVER(5, (r->reset_causes & 1U << RESET_ROLLBACK) != 0);
    COVER(5, (r->reset_causes & 1U << RESET_STALE_CREDENTIAL) != 0);
    COVER(5, (r->reset_causes & 1U << RESET_UNKNOWN_HOLDERS) != 0);
    COVER(5, (r->reset_causes & 1U << RESET_SETTINGS) != 0);
    COVER(6, r->previous_end_ms != 0 && r->withdrawn_end_ms == 0);
    COVER(6, r->withdrawn_end_ms != 0 && r->unverified_seq == 0 && r->reset_causes != 0);
    COVER(6, r->unverified_seq == r->reset_seq && r->unverified_end_ms > r->withdrawn_end_ms);
    COVER(7, r->corrected_ms != 0 && r->unverified_seq == 0 && r->schedules[0].pause_ms == 90000);
    COVER(7, r->schedule_count > 2 && r->schedules[1].pause_ms == 70000 && r->schedules[1].delete_early &&
                 r->schedules[1].activate_ms > r->schedules[2].activate_ms);
}

static inline void cover_member(const struct member_record *r)
{
    COVER(1, r->proof == PROOF_UNKNOWN && r->quarantine != NULL);
    COVER(1, r->endpoint.addr.family == AF_INET6);
    COVER(1, r->endpoint.port == 4500 && r->key_server[0] == 4);
    COVER(1, r->registrations == 2 && r->sid_count == 2 && r->first_sid == 4 && r->first_ms < r->last_ms);
    COVER(1, r->missed_in_row == 1 && r->missed == 1 && r->acks == 0 && r->sent_seq[0] > r->acked_seq[0]);
    COVER(2, r->proof == PROOF_PSK && r->quarantine != NULL);
    COVER(2, r->proof == PROOF_CERT && r->proof_mark == 0xc1 && r->path == NULL);
    COVER(3, r->protocol.gikev2 && r->protocol.has_ppk);
    COVER(3, r->protocol.gikev2 && !r->protocol.has_ppk);
    COVER(3, r->path != NULL && r->path->cas[0].mark == 0xa1 && r->path->subject.attributes[1] == 0xd2);
    COVER(3, r->path != NULL && r->path->host_in_subject && !r->path->router_only);
    COVER(4, r->key.known && r->key.bits == 24 && r->key.replaced);
    COVER(4, r->key.known && r->key.bits == 32 && !r->key.replaced);
    COVER(4, r->confirmed_seq != 0 && r->confirmed_step == REPLACEMENT_SWITCHING);
    COVER(4, r->path != NULL && r->path->names.len != 0 && r->path->anchor_issuer == 0xa4);
    COVER(5, r->former_server != 0 && r->key_server[0] == 2 && r->retries == 3);
    COVER(5, r->former_server == 0 && r->retries == 2);
    COVER(5, r->has_returned);
    COVER(6, r->path != NULL && r->path->own_expiry.warn_s == 1828944000 && r->path->expiring_ca == 1 &&
                 r->path->ca_expiry.until_s == 1863072000 && r->path->ca_expiry.warn_s == 1860480000);
}

static inline bool is_recorded_result(const struct path_check_result *r)
{
    return r->sending == SENDING_UNPROTECTED && r->sent == 1400 && r->spi == 0x6001 && r->is_answered &&
           !r->has_peer_key && r->longest == 1200;
}

static inline void cover_paths(const struct site *site, const struct member_paths *p)
{
    const struct path_observation *seen = p->report.observations;
    struct site_network network;
    COVER(6, is_text(site->host_name, "east") && site->is_probing && site->omitted == 3 &&
                 site->addresses[0].bits == 24 && site->addresses[1].bits == 64);
    COVER(6, site_find_network(site, &site->addresses[0].addr, &network) && network.prefix.bits == 23 &&
                 network.protection == SITE_PARTLY_ENCRYPTED);
    COVER(6, seen[0].reception == RECEPTION_SHORT_ONLY && seen[0].longest == 1300 && seen[0].burst_id == 71);
    COVER(6, seen[1].reception == RECEPTION_SILENT && seen[1].sending == SENDING_NO_UPLINK);
    COVER(6, p->history[0].fault_s == 72 && p->history[0].has_worked && !p->history[0].is_accepted);
    COVER(6, p->history[0].is_accepted && !p->is_cut_off[0] && p->is_cut_off[1]);
    COVER(6, is_recorded_result(&p->report.check));
}

static inline void cover_path_check(const struct path_check *r)
{
    const struct check_end *from = &r->ends[0], *to = &r->ends[1];
    COVER(6, r->id > r->started_ms && r->probe_id == (uint16_t)r->id && r->mode == GROUP_MODE_PASSIVE);
    COVER(6, from->hosts.bits == 32 && from->probe.bits == 24 && from->acl == CHECK_ACL_ALL);
    COVER(6, to->hosts.addr.family == 0 && to->obstacle == CHECK_NO_REPORT && to->acl == CHECK_ACL_PART);
    COVER(6, from->router_count == 2 && is_recorded_result(&from->routers[1].result));
}

static inline void cover_status_record(const struct status_record *r)
{
    const struct member_status *t = &r->status;
    COVER(2,
          t->clock_known && t->clock_ahead_s == -120 && t->build.level == 3 && is_text(t->why, "no route"));
    COVER(3, t->mode_known && t->mode == GROUP_MODE_RECEIVE_ONLY && t->interval_s == 300);
    COVER(5, t->servers.count == 2 && t->servers.tags[1] == 0x5e02 && t->time_slot != 0);
    COVER(5,
          t->problem == REPORT_PROBLEM_STOPPED && t->replay_formats == REPLAY_FORMAT_BIT(REPLAY_IN_SEQUENCE));
    COVER(7, t->covered.protocol == ROUTING_BGP && t->covered.addr.bytes[3] == 254 && t->lacked_seq == 77);
    COVER(7, t->covered.protocol == ROUTING_OSPF && t->covered.addr.family == AF_INET6 && t->lacked_seq == 0);
    COVER(7, t->covered.protocol == ROUTING_NONE && t->lacked_seq == 78);
    cover_paths(&t->site, &t->paths);
}

static inline void cover_rekey_record(const struct rekey_record *r)
{
    COVER(1, r->kind == REKEY_TEK && r->done_ms == 0);
    COVER(1, r->kind == REKEY_POLICY && r->members == 4 && r->acked == 3 && r->silent == 1 &&
                 r->retransmits == 3);
    COVER(1, r->kind == REKEY_KEK);
    COVER(2, r->kind == REKEY_DELETE);
    COVER(2, r->kind == REKEY_RESET);
}

static inline void cover_psk_record(const struct psk_record *r)
{
    COVER(1, r->enrolment.is_set && r->enrolment.used && r->enrolment.used_by[0] == 0x4d);
    COVER(1, r->enrolment.is_set && r->psk.len == 0);
    COVER(2, is_text(r->names, "named.example.net"));
    COVER(3, r->of_branch);
    COVER(6, r->is_second && r->enrolment.is_set);
    COVER(6, r->is_second && r->of_branch);
}

static inline void cover_node_record(const struct node_record *r)
{
    COVER(1, r->priority_set && r->priority == 200 && r->request == 7);
    COVER(1, r->role == NODE_WITNESS && r->priority == 103 && r->cluster.port == 7848);
    COVER(1, r->cert.not_before_s == 1799990000 && r->cert.not_after_s == 1807776000);
    COVER(2, r->next_cert[0] == 0xf2);
    COVER(3, is_text(r->host, "ks2.example.net") && r->advertised.port == 0);
    COVER(3, is_text(r->host, "") && r->advertised.port == 1848);
    COVER(3, is_text(r->host, "ks4.example.net") && is_text(r->advertised.host, "vpn.example.net"));
}

static inline void cover_upstream_record(const struct upstream_record *r)
{
    COVER(2, r->leader == LEADER_THERE && r->source.holds && r->source.adopts && r->taken_count == 1);
    COVER(2,
          r->leader == LEADER_ANNOUNCED && r->why == LEADER_ELECTED && r->source.checked && r->source.legacy);
    COVER(2, r->coop.refresh_s == 20 && r->coop.patience_s == 60 && r->coop.retries == 3 &&
                 r->coop.peer_count == 1);
}

static inline void cover_audit_record(const struct audit_record *r)
{
    COVER(2, r->kind == AUDIT_DONE && r->about + 1 == r->number && r->role == ROLE_OPERATOR);
    COVER(2, r->kind == AUDIT_REFUSED && r->from.family == 0 && is_text(r->text, "details"));
    COVER(3, r->sealed && r->is_change);
    COVER(3, r->sealed && !r->is_change);
}

/* Decodes 'row' into r, evaluates the remaining arguments, and encodes r into 'w'. */
#define RECODE(name, tag, ...)                                                                               \
    static inline void recode_##name(struct writer *w, struct bytes row)                                     \
    {                                                                                                        \
        static struct tag record;                                                                            \
        const struct tag *r = &record;                                                                       \
        assert_ok(name##_decode(&record, row));                                                              \
        __VA_ARGS__;                                                                                         \
        name##_encode(w, r);                                                                                 \
    }

RECODE(group_record, group_record, cover_group_record(r))
RECODE(keys_record, keys_record, cover_keys_record(r))
RECODE(status_record, status_record, cover_status_record(r))
RECODE(rekey_record, rekey_record, cover_rekey_record(r))
RECODE(psk_record, psk_record, cover_psk_record(r))
RECODE(node_record, node_record, cover_node_record(r))
RECODE(upstream_record, upstream_record, cover_upstream_record(r))
RECODE(audit_record, audit_record, cover_audit_record(r))
RECODE(path_check, path_check, cover_path_check(r))
RECODE(cluster_record, cluster_record, COVER(1, r->coop_epoch == 1 && r->next_group_id == 5),
       COVER(3, r->calendar_offset_ms == (uint64_t)-1500),
       COVER(7, r->calendar_offset_ms == 70000 && r->setback_ms == 20000))
RECODE(signing_record, signing_record, COVER(1, r->version == 2 && r->alg == SIGN_RSA && r->bits == 2048))
RECODE(ca_record, ca_record, COVER(1, r->cert_len > r->key_len))
RECODE(ca_rollover, ca_rollover, COVER(3, r->phase == CA_REISSUING && r->confirmed_count == 2),
       COVER(5, r->retired_count == 1), COVER(5, r->retired_count == 4))
RECODE(join_record, join_record, COVER(1, r->used && r->role == JOIN_WITNESS), COVER(1, !r->used))
RECODE(anchor_record, anchor_record, COVER(1, r->crl.len == 0),
       COVER(1, r->crl.len != 0 && r->crl.data[0] == 0x30), COVER(3, r->crl.len != 0 && r->crl.data[0] == 1),
       COVER(4, r->facts.ca_id != 0 && r->facts.crl_issuers[0] == r->facts.ca_id),
       COVER(4, r->facts.der_marks.len == 8), COVER(5, r->chain.len != 0 && r->relations.pki == 0),
       COVER(5, r->chain.len != 0 && r->relations.pki != 0),
       COVER(5, r->chain.len == 0 && r->relations.is_revoked))
RECODE(revision_record, revision_record,
       COVER(2, r->origin == POLICY_BY_REST && r->evictions.by_group == 1 && r->undo.len != 0),
       COVER(6, r->keeps_access))
RECODE(policy_file_record, policy_file, COVER(2, r->refused && r->revision == 3 && r->fingerprints.len != 0),
       COVER(5, policy_file_fingerprint(r).len < r->fingerprints.len))
RECODE(barred_record, barred_record, COVER(2, r->proof_mark == 0xc3 && is_text(r->by, "admin")),
       COVER(2, is_text(r->by, "")), COVER(3, r->proof_mark == 0xc7), COVER(4, r->proof_issuer != 0),
       COVER(4, r->group_id == BAR_ALL_GROUPS && r->admitted_count == 1 && r->admitted[0] == 8))
RECODE(access_record, access_token, COVER(2, r->role == ROLE_VIEWER && r->created_ms < r->expires_ms))
RECODE(audit_archive, audit_archive, COVER(3, r->days == 90 && r->max_mib == 16))
RECODE(operation_record, operation, COVER(2, r->answer_len != 0 && r->mark.key[0] == 0x10 && r->acked != 0))
RECODE(departure_record, departure_record, COVER(2, is_text(r->group, "cbc") && r->last_ms < r->left_ms),
       COVER(4, r->from_ms != 0))
RECODE(branch_record, branch_record, COVER(3, r->credential == BRANCH_CERTIFICATE && r->site.len == 5))
RECODE(former_group, former_group, COVER(4, is_text(r->name, "listed") && r->heir_id == r->group_id),
       COVER(4, r->heir_id > r->group_id))
RECODE(holders_record, holders_record, COVER(4, r->unknown && !r->overflowed),
       COVER(4, !r->unknown && r->withdrawn_ms != 0), COVER(5, r->seqs_unknown),
       COVER(7, r->unknown && r->only_suspected))

static inline void recode_holder_record(struct writer *w, struct bytes row)
{
    struct holder_record r;
    struct x509_path path;
    assert_ok(holder_record_decode_path(&r, &path, row));
    COVER(4, r.proof == PROOF_PSK && r.key.bits == 24 && r.key.replaced);
    COVER(4, r.proof == PROOF_CERT && r.path != NULL && r.path->names.len != 0);
    COVER(4, r.first_ms < r.last_ms && r.last_ms < r.left_ms && r.left_ms < r.from_ms);
    COVER(4, r.protocol.gikev2);
    COVER(6, r.path != NULL && r.path->own_expiry.until_s == 1831536000);
    holder_record_encode(w, &r);
}

static inline void recode_absence_record(struct writer *w, struct bytes row)
{
    struct absence_record r;
    struct x509_path path;
    assert_ok(absence_record_decode_path(&r, &path, row));
    COVER(5, r.is_anonymous && r.contact_ms == r.registration.last_ms && is_text(r.backend, ""));
    COVER(5, !r.is_anonymous && r.registration.path != NULL && r.registration.proof_mark == 0xe1);
    COVER(5, r.contact_ms > r.registration.last_ms && r.build.level == 7 && r.build.version[1] == 5 &&
                 is_text(r.backend, "xfrm"));
    absence_record_encode(w, &r);
}

static inline void recode_member_record(struct writer *w, struct bytes row)
{
    struct member_record record;
    struct x509_path path;
    assert_ok(member_record_decode_path(&record, &path, row));
    cover_member(&record);
    member_record_encode(w, &record);
}

/* Each table's first cluster level and record. A row whose key is all zeros may have a format of its own.
 * Rows without a record (counters and opaque messages) are checked only by comparing the replayed store. */
static const struct {
    uint32_t level;
    void (*zero_key)(struct writer *w, struct bytes row);
    void (*other_keys)(struct writer *w, struct bytes row);
} row_formats[STORE_TABLE_COUNT] = {
    [TABLE_META] = {1, recode_cluster_record, NULL},
    [TABLE_GROUP] = {1, NULL, recode_group_record},
    [TABLE_MEMBER] = {1, NULL, recode_member_record},
    [TABLE_REKEY] = {1, NULL, recode_rekey_record},
    [TABLE_PUSH] = {1, NULL, NULL},
    [TABLE_PSK] = {1, NULL, recode_psk_record},
    [TABLE_SIGNING] = {1, recode_signing_record, recode_signing_record},
    [TABLE_NODE] = {1, NULL, recode_node_record},
    [TABLE_CA] = {1, recode_ca_record, recode_ca_rollover},
    [TABLE_TOKEN] = {1, NULL, recode_join_record},
    [TABLE_ANCHOR] = {1, NULL, recode_anchor_record},
    [TABLE_KEYS] = {2, NULL, recode_keys_record},
    [TABLE_REVISION] = {2, NULL, recode_revision_record},
    [TABLE_PART] = {2, NULL, NULL},
    [TABLE_FILE] = {2, NULL, recode_policy_file_record},
    [TABLE_REMOVED_GROUP] = {2, NULL, recode_group_record},
    [TABLE_BARRED] = {2, NULL, recode_barred_record},
    [TABLE_REPORT] = {2, NULL, recode_status_record},
    [TABLE_UPSTREAM] = {2, NULL, recode_upstream_record},
    [TABLE_ACCESS] = {2, NULL, recode_access_record},
    [TABLE_AUDIT] = {2, recode_audit_archive, recode_audit_record},
    [TABLE_OPERATION] = {2, NULL, recode_operation_record},
    [TABLE_DEPARTURE] = {2, NULL, recode_departure_record},
    [TABLE_BRANCH] = {3, NULL, recode_branch_record},
    [TABLE_FORMER] = {4, NULL, recode_former_group},
    [TABLE_HOLDER] = {4, NULL, recode_holder_record},
    [TABLE_HOLDERS] = {4, NULL, recode_holders_record},
    [TABLE_REPORT_TIME] = {5, NULL, NULL},
    [TABLE_ABSENCE] = {5, NULL, recode_absence_record},
    [TABLE_PATH_CHECK] = {6, NULL, recode_path_check},
};

static inline void assert_written(const struct writer *w, struct bytes expected)
{
    assert_ok(w->err);
    assert_int_equal(w->len, expected.len);
    assert_memory_equal(writer_bytes(w).data, expected.data, expected.len);
}

static inline bool recode_row(void *context, struct bytes key, struct bytes row)
{
    static const uint8_t zeros[ROW_KEY_MAX];
    static uint8_t buf[RECORD_LEN_MAX];
    enum store_table table = *(enum store_table *)context;
    struct writer w = writer_over(buf, sizeof(buf));
    void (*recode)(struct writer *w, struct bytes row) =
        memcmp(key.data, zeros, key.len) == 0 ? row_formats[table].zero_key : row_formats[table].other_keys;
    coverage.tables[table] = true;
    if (recode != NULL) {
        recode(&w, row);
        assert_written(&w, row);
    }
    return true;
}

static inline void recode_rows(struct store_txn *txn)
{
    for (enum store_table table = 0; table < STORE_TABLE_COUNT; table++)
        assert_ok(store_each(txn, table, (struct bytes){0}, recode_row, &table));
}

static inline void cover_tally(struct bytes entries)
{
    struct reader r = reader_over(entries);
    for (struct tally_entry entry; tally_entry_next(&r, &entry);) {
        COVER(5, entry.outcome == TALLY_PENDING && entry.retries == 1);
        COVER(5, entry.outcome == TALLY_ACKED && entry.retries == 2);
        COVER(5, entry.outcome == TALLY_SILENT && entry.retries == 2);
    }
}

/* The optional fields of commands that leave no trace of their own in a row. */
static inline void cover_command(const struct command *c)
{
    const struct cmd_member_served *served = c->type == CMD_MEMBER_SERVED ? &c->u.member_served : NULL;
    const struct cmd_keys_made *made = c->type == CMD_KEYS_MADE ? &c->u.keys_made : NULL;
    COVER(1, c->type == CMD_PUSH_DONE && c->u.push_done.silent_count == 1);
    COVER(1, c->type == CMD_REKEY && c->u.rekey.sid_reset);
    COVER(1, served != NULL && !served->has_details);
    COVER(2, served != NULL && served->has_details && served->proof_tag == 0);
    COVER(3, served != NULL && served->proof_tag != 0 && served->path.until_s == 0);
    COVER(3, served != NULL && served->path.router_only);
    COVER(2, made != NULL && made->rekey.has_kek && !made->rekey.has_tek);
    COVER(2, made != NULL && made->replaces && !made->is_reset);
    COVER(2, made != NULL && made->is_reset && made->final_message.len != 0);
    COVER(2, made != NULL && made->delete_count != 0);
    COVER(2, c->type == CMD_KEYS_ASKED && c->u.keys_asked.seen_seq != 0);
    COVER(2, c->type == CMD_KEYS_TAKEN && c->u.keys_taken.gone_count == 1);
    COVER(2, c->type == CMD_ROLLBACK_SUSPECTED && !c->u.rollback_suspected.rolled_back &&
                 c->u.rollback_suspected.unknown_s == 90);
    COVER(3, c->type == CMD_CA_REPLACE && c->u.ca_replace.same_key);
    COVER(3, c->type == CMD_BRANCH_CHANGE && c->u.branch_change.part_count == 1);
    COVER(3, c->type == CMD_PEER_BARRED && c->u.peer_barred.lifts);
    COVER(4, c->type == CMD_NODE_REMOVE && c->u.node_remove.absent_since_ms != 0);
    COVER(4, c->type == CMD_ENROL_SET && c->u.enrol_set.keeps_removal);
    COVER(4, c->type == CMD_ANCHOR_SET && c->u.anchor_set.anchor.facts.ca_id != 0);
    COVER(4, c->type == CMD_HOLDERS_UNKNOWN && c->u.holders_unknown.group_id == 0);
    COVER(4, c->type == CMD_HOLDERS_UNKNOWN && c->u.holders_unknown.group_id == 8);
    COVER(4, c->type == CMD_KEYS_CONFIRMED && c->u.keys_confirmed.entries.len == 0);
    COVER(4, served != NULL && served->path.names.len != 0);
    COVER(5, served != NULL && served->has_peer_level && served->peer_level == PEER_CONFIRMS);
    COVER(5, c->type == CMD_KEYS_ASKED && c->u.keys_asked.repairs_time);
    COVER(5, c->type == CMD_ANCHOR_SET && c->u.anchor_set.anchor.chain.len != 0);
    COVER(5, c->type == CMD_ANCHOR_FACTS && c->u.anchor_facts.relations.is_revoked);
    COVER(6, c->type == CMD_PATH_ACCEPT && c->u.path_accept.from.addr.bytes[2] == 7);
    COVER(6, c->type == CMD_PATH_ACCEPT && c->u.path_accept.to.addr.family == 0);
    if (c->type == CMD_PUSH_TALLY)
        cover_tally(c->u.push_tally.entries);
}

/* The reasons for which a registration is refused. */
static inline void cover_result(const struct command *c, const struct apply_result *result)
{
    COVER(4, result->denial == DENIAL_BARRED);
    COVER(4, result->denial == DENIAL_GDOI);
    COVER(4, result->denial == DENIAL_GIKEV2);
    COVER(4, result->denial == DENIAL_NO_PPK);
    COVER(4, result->denial == DENIAL_BRANCH);
    COVER(4, result->denial == DENIAL_ROUTER_CERTIFICATE);
    COVER(4, result->denial == DENIAL_IDENTITY);
    COVER(4, result->denial == DENIAL_ADDRESS);
    COVER(4, result->denial == DENIAL_SOURCE);
    COVER(4, result->denial == DENIAL_NAME_CHANGED);
    COVER(4, result->denial == DENIAL_CREDENTIAL_CHANGED);
    COVER(4, c->type == CMD_MEMBER_ADMITTED && result->err == E_RANGE);
    COVER(4, c->type == CMD_MEMBER_ADMITTED && result->err == E_LIMIT);
    COVER(4, c->type == CMD_MEMBER_ADMITTED && result->err == E_FULL);
    COVER(4, c->type == CMD_MEMBER_ADMITTED && result->err == E_AGAIN);
    COVER(4, c->type == CMD_MEMBER_SERVED && result->err == E_BARRED);
    COVER(4, c->type == CMD_MEMBER_SERVED && result->err == E_AUTH);
    COVER(4, c->type == CMD_MEMBER_SERVED && result->err == E_STALE);
}

/* Decodes the next command, which the caller closes, and requires it to encode to the same bytes. */
static inline void recode_command(struct reader *r, struct command *out)
{
    static uint8_t buf[BATCH_LEN_MAX];
    struct writer w = writer_over(buf, sizeof(buf));
    struct reader start = *r;
    assert_ok(command_decode(r, out));
    assert_ok(command_encode(&w, out, CLUSTER_LEVEL));
    assert_written(&w, read_bytes(&start, reader_left(&start) - reader_left(r)));
    cover_command(out);
}

static inline void assert_covered(uint32_t level)
{
    unsigned missing = 0;
    for (unsigned type = 0; type < COMMAND_NUMBERS; type++) {
        /* The first release has no level to rise to. */
        uint32_t first = type == CMD_CLUSTER_LEVEL_SET ? 2 : level_of_command(&level_own, type);
        if (first != 0 && first <= level && !coverage.commands[type]) {
            print_error("no accepted command %s\n", command_name(type));
            missing++;
        }
    }
    for (unsigned table = 0; table < STORE_TABLE_COUNT; table++) {
        if (row_formats[table].level <= level && !coverage.tables[table]) {
            print_error("no row in table %u\n", table);
            missing++;
        }
    }
    for (const struct form *form = coverage.forms; form < coverage.forms + FORM_MAX; form++) {
        if (form->condition != NULL && form->level <= level && !form->seen) {
            print_error("never true: %s\n", form->condition);
            missing++;
        }
    }
    assert_int_equal(missing, 0);
}

#endif
