/* record_fields.h - the formats of rows, and of the parts that rows and commands share (storage/codec.h). */
#ifndef STORAGE_RECORD_FIELDS_H
#define STORAGE_RECORD_FIELDS_H

#include "storage/audit_chain.h"
#include "storage/codec.h"
#include "storage/record_absence.h"
#include "storage/record_branch.h"
#include "storage/record_departure.h"
#include "storage/record_holder.h"
#include "storage/record_join.h"
#include "storage/record_ledger.h"
#include "storage/record_operation.h"
#include "storage/record_part.h"
#include "storage/record_path_check.h"
#include "storage/record_revision.h"
#include "storage/record_rollover.h"
#include "storage/record_upstream.h"

#define RECORD(name, tag, level) void name##_fields(struct codec *c, struct tag *r);
#include "storage/records.def"
#undef RECORD

/* Unlike rows, parts have no version byte. */
void codec_addr(struct codec *c, struct addr *addr);
void codec_anchor_facts(struct codec *c, struct anchor_facts *facts);
void codec_anchor_relations(struct codec *c, struct anchor_relations *relations);
void codec_anchor(struct codec *c, struct anchor_record *anchor); /* without its facts */
void codec_branch_edit(struct codec *c, struct branch_edit *edit);
void codec_ca(struct codec *c, struct ca_record *ca);
/* The part of a path that REVOCATION_LEVEL knows. */
void codec_cert_path(struct codec *c, struct x509_path *path);
/* A whole path with its names, for formats of CERT_BINDING_LEVEL or later. until_s must not be 0. */
void codec_cert_path_named(struct codec *c, struct x509_path *path);
/* A path at the end of a command: whole, or as much as the cluster level knows. */
void codec_cert_path_tail(struct codec *c, struct x509_path *path);
void codec_coop_config(struct codec *c, struct coop_config *coop);
void codec_endpoint(struct codec *c, struct endpoint *endpoint);
void codec_enrolment(struct codec *c, struct enrolment *enrolment);
void codec_group_config(struct codec *c, struct group_config *config); /* without runway */
void codec_identity(struct codec *c, struct identity *identity);
void codec_kek(struct codec *c, struct kek_record *kek);
void codec_key_ref(struct codec *c, struct key_ref *key, const struct addr *peer); /* a known one */
void codec_member_proof(struct codec *c, enum member_proof *proof, struct member_protocol *protocol);
/* The same byte also says whether the peer's level follows, for a format without room for it. Returns that flag. */
bool codec_member_proof_flagged(struct codec *c, enum member_proof *proof, struct member_protocol *protocol,
                                bool level_follows);
void codec_member_status(struct codec *c, struct member_status *status); /* without since_ms */
void codec_multicast_group(struct codec *c, struct endpoint *group);
void codec_node_cert(struct codec *c, struct node_cert *cert);
void codec_operation_mark(struct codec *c, struct operation_mark *mark);
void codec_optional_prefix(struct codec *c, struct prefix *prefix); /* family 0: none */
void codec_policy_file(struct codec *c, struct policy_file *file);
void codec_prefix(struct codec *c, struct prefix *prefix);
void codec_printable(struct codec *c, char *text, size_t size); /* a string of printable ASCII */
void codec_signing_key(struct codec *c, struct signing_record *key);
void codec_signing_kind(struct codec *c, struct signing_kind *kind);
void codec_suite(struct codec *c, struct esp_suite *suite);
void codec_tek(struct codec *c, struct tek_record *tek);
void codec_upstream_source(struct codec *c, struct upstream_source *source);
void codec_wrapped(struct codec *c, struct wrapped *wrapped);

/* The version byte of a row that has only one format. */
static inline void codec_first_version(struct codec *c)
{
    codec_version(c, RECORD_VERSION, RECORD_VERSION);
}

#endif
