/* gsa_payload.h - converts a group policy to and from the GSA and KD payloads (RFC 9838 4.4, 4.5). Pure. */
#ifndef PROTO_GIKEV2_GSA_PAYLOAD_H
#define PROTO_GIKEV2_GSA_PAYLOAD_H

#include "proto/gdoi/group_policy.h"

enum { GSA_LIFETIME_DEFAULT_S = 86400 }; /* of an SA without GSA_KEY_LIFETIME */

/* Writes one ESP policy for each key and permit entry or, in POLICY_FORM_LIST, for each key. A rekey does not
 * repeat the authentication method of the Rekey SA. */
err_t gsa_encode(const struct group_policy *policy, bool is_rekey, struct writer *w);
/* *out must be zeroed. kek.sig_hash stays HASH_NONE if the Rekey SA has no authentication method. With
 * E_UNSUPPORTED, *refusal may be set to a static explanation. */
err_t gsa_decode(struct group_policy *out, struct bytes content, const char **refusal);

/* wrap_key is the GSK_w of the SA that carries the message. */
err_t kd_encode(const struct group_policy *policy, struct bytes wrap_key, struct writer *w);
/* Adds the keys to a decoded policy. Every SA needs exactly one. */
err_t kd_decode(struct group_policy *policy, struct bytes content, struct bytes wrap_key,
                const char **refusal);

/* The length of a Rekey SA's keying material: GSK_e, GSK_a and GSK_w. */
size_t gsa_keymat_len(const struct kek *kek);

/* ---- Shared by both payloads: substructures with a protocol, an SPI and a length ---- */

struct gsa_substructure {
    uint8_t protocol; /* 0: group-wide policy, or member key bag */
    struct bytes spi, content;
};
bool gsa_substructure_next(struct reader *r, struct gsa_substructure *out);
size_t gsa_substructure_begin(struct writer *w, uint8_t protocol, struct bytes spi);
size_t gsa_substructure_begin_esp(struct writer *w, uint32_t spi);
void gsa_substructure_end(struct writer *w, size_t begun);

#endif
