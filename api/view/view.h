/* view.h - records as JSON. Nothing here puts key material into an answer, wrapped or not: SPIs, algorithms,
 * times and counters only. Every function gives a new reference, NULL when memory runs out. */
#ifndef API_VIEW_VIEW_H
#define API_VIEW_VIEW_H

#include <jansson.h>

#include "base/text/time_text.h"
#include "storage/record.h"

enum { HEX_ID_TEXT_MAX = 2 * KEK_SPI_LEN + 3 };

json_t *view_time(uint64_t ms); /* of key time; null for 0: it has not happened */
json_t *view_date(uint64_t ms); /* the same for calendar or wall-clock time */
/* Service without a quorum: null, or until when. */
json_t *view_minority(uint64_t until_ms);
/* Text that may be anything: if it is not plain (request.h), what is not ASCII becomes '?'. */
json_t *view_text(const char *text);
json_t *view_hex(const uint8_t *data, size_t len, const char *prefix); /* len of at most KEK_SPI_LEN octets */
json_t *view_addr(const struct addr *addr);
json_t *view_endpoint(const struct endpoint *endpoint);
json_t *view_identity(const struct identity *identity);

/* Whole seconds of lifetime_s that are left at now_ms, 0 once it is over. */
uint32_t seconds_left(uint64_t created_ms, uint32_t lifetime_s, uint64_t now_ms);
/* Words of the configuration file: "aes256", "sha256", "aes256-gcm16"; "none" where there is none. Static or
 * in out. */
enum { SUITE_TEXT_MAX = 32 };
const char *cipher_word(enum cipher_alg alg);
const char *hash_word(enum hash_alg alg);
const char *sign_word(enum sign_alg alg);
const char *ack_word(enum kek_ack ack);
const char *suite_word(const struct esp_suite *suite, char out[SUITE_TEXT_MAX]);

/* What a group's members add up to; counted from their rows. */
struct member_count {
    uint32_t all;
    uint32_t here; /* registered by this server */
    uint32_t gikev2, third_party;
};

/* view_group.c */
json_t *view_group(const struct group_record *group, const struct member_count *count,
                   const struct rekey_record *last_rekey, /* NULL before the first */
                   uint64_t now_ms);                      /* cluster time */
json_t *view_config(const struct group_config *config);
json_t *view_selector(const struct selector *selector); /* whom it matches, and not what becomes of that */
/* signing: NULL before there is one. pause_ms: of the newest TEK (cluster/keys/pause.h). */
json_t *view_policy(const struct group_record *group, const struct signing_record *signing, uint64_t pause_ms,
                    uint64_t now_ms);
/* view_trust.c: certificates as DER. E_CERT; E_NO_MEMORY. */
err_t view_cert(struct bytes cert, json_t **out);
err_t view_anchor(const struct anchor_record *anchor, json_t **out);
/* view_member.c */
/* told: what it said of itself; NULL: nothing. */
json_t *view_member(const struct member_record *member, const struct member_status *told,
                    const uint8_t node_id[NODE_ID_LEN]);
json_t *view_rekey(const struct rekey_record *rekey);

#endif
