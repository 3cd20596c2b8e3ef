/* record_join.h - the row of a join token (cluster/join/join.h), and the rules for using it. */
#ifndef STORAGE_RECORD_JOIN_H
#define STORAGE_RECORD_JOIN_H

#include "proto/crypto/keywrap.h"

enum {
    JOIN_ID_LEN = 16,
    JOIN_MAC_LEN = 32,
    JOIN_RECORD_MAX = 160, /* bytes, encoded */
};

enum join_role { JOIN_VOTER = 1, JOIN_WITNESS = 2, JOIN_STANDBY = 3 };

struct join_record {
    uint8_t id[JOIN_ID_LEN];
    struct wrapped key;  /* under the cluster's data key */
    uint64_t expires_ms; /* cluster time */
    enum join_role role;
    bool used;
    uint8_t used_by[JOIN_MAC_LEN]; /* the HMAC of the request, which may be repeated */
};

void join_record_encode(struct writer *w, const struct join_record *record);
err_t join_record_decode(struct join_record *out, struct bytes encoded);
/* E_EXISTS: this same request has used it. E_REPLAY: another request has. E_EXPIRED. */
err_t join_record_may_use(const struct join_record *record, const uint8_t request_mac[JOIN_MAC_LEN],
                          uint64_t now_ms);
/* Marks the token as used. A repetition of the same request succeeds. E_REPLAY, E_EXPIRED. */
err_t join_record_use(struct join_record *record, const uint8_t request_mac[JOIN_MAC_LEN], uint64_t now_ms);

#endif
