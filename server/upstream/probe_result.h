/* probe_result.h - what an operator's probe has learned about another key server. It holds no keys. Pure. */
#ifndef SERVER_UPSTREAM_PROBE_RESULT_H
#define SERVER_UPSTREAM_PROBE_RESULT_H

#include "proto/gdoi/member_registration.h"
#include "proto/gdoi/push.h"
#include "proto/wire/unsupported.h"

enum {
    PROBE_MESSAGE_MAX = 24,        /* A further message replaces the last one. */
    PROBE_DUMP_MAX = 96 * 1024,    /* bytes of text per message, enough for GDOI_SAT_MAX payloads */
    PROBE_WAIT_S_MAX = 31 * 86400, /* longer than any KEK lifetime */
};

enum probe_wait { PROBE_WAIT_NONE, PROBE_WAIT_REKEY, PROBE_WAIT_KEK };

struct probe_request {
    uint32_t group_id; /* of the local group that the result belongs to */
    struct endpoint server;
    struct identity identity; /* of the group on that server */
    enum probe_wait wait;
    uint32_t wait_s;
};

enum probe_state { PROBE_REGISTERING, PROBE_WAITING, PROBE_DONE, PROBE_FAILED };
enum probe_copies { PROBE_COPIES_UNKNOWN, PROBE_COPIES_SAME_SEQ, PROBE_COPIES_RAISED_SEQ };

struct probe_result {
    uint64_t id;
    struct probe_request request;
    enum probe_state state;
    char why[256];           /* the cause of a failure, or of a wait that ended without its rekey */
    struct gdoi_notes fault; /* of the latest undecodable message; its place has no field if there was none */
    const char *fault_message; /* "GROUPKEY-PUSH" */
    bool is_registered;
    bool has_policy;            /* It is known before the keys, even if the registration then fails. */
    struct group_policy policy; /* from the registration */
    struct unsupported_list unsupported;
    bool has_unusable_kek;
    uint32_t phase1_doi; /* that was offered; 0 unless phase 1 succeeded */
    uint8_t peer_level;
    uint16_t announced_sig_bits; /* SIG_KEY_LENGTH */
    bool has_weak_signing_key;
    struct gdoi_observed observed;
    bool has_standard_rekeys; /* in the form of the routers profile */
    enum probe_copies copies;
    uint32_t rekeys, kek_changes;
    char *messages[PROBE_MESSAGE_MAX]; /* the structure of each message received */
    size_t message_count;
};

void probe_result_free(struct probe_result *result); /* NULL is fine */
/* Adds a message, which must be in the clear. */
void probe_result_add_message(struct probe_result *result, struct bytes message);
/* Takes the outcome of the registration, and sets the state to PROBE_DONE or PROBE_FAILED. */
void probe_result_add_registration(struct probe_result *result, const struct registration *reg);
void probe_result_add_rekey(struct probe_result *result, const struct push_received *rekey, bool changes_kek);
void probe_result_add_bad_rekey(struct probe_result *result, const struct gdoi_notes *notes, err_t err);

#endif
