/* gm_rekey.h - verifies, installs and acknowledges rekeys. */
#ifndef GM_AGENT_MEMBER_GM_REKEY_H
#define GM_AGENT_MEMBER_GM_REKEY_H

#include "gm-agent/member/gm_env.h"
#include "proto/gikev2/gsa_rekey.h"

enum {
    GM_ACK_JITTER_MS = 2000,     /* for multicast rekeys, unless ack_jitter_ms is configured */
    GM_ACK_JITTER_MS_MAX = 5000, /* RFC 8263 7 */
    GM_ACK_TRANSIT_MS = 800,     /* A retransmission this soon does not imply a lost acknowledgement. */
    GM_REFUSAL_GAP_MS = 60000,   /* between notifications about unsupported rekeys */
    GM_REFUSAL_LOG_MAX = 5,      /* log messages per second about refused rekeys */
};

struct agent;

struct gm_rekey {
    struct gsa_receiver gsa; /* reassembles G-IKEv2 multicast rekeys */
    enum { GM_ACK_NONE, GM_ACK_AWAITS_DATAPATH, GM_ACK_AWAITS_TIME } ack_state;
    uint64_t ack_ms; /* when the queued acknowledgement is due */
    struct endpoint ack_to;
    uint8_t ack[PUSH_ACK_LEN_MAX];
    size_t ack_len;
    uint64_t refusal_sent_ms; /* when a key server was last notified of an unsupported rekey, or 0 */
    uint64_t log_second_ms;   /* the start of the second that log_count covers */
    unsigned log_count;
};

/* Handles a rekey under the KEK. datagram is that of the event, without a non-ESP marker. */
void gm_rekey_on_datagram(struct agent *agent, const struct agent_event *event, struct bytes datagram);
/* Handles a rekey under the IKE SA, whose decoding returned err. Returns why it is refused, or NULL. */
const char *gm_rekey_on_in_band(struct agent *agent, struct push_received *rekey, err_t err);
/* Sends the queued acknowledgement if the data path has the keys and it is due by until_ms. */
void gm_rekey_send_ack(struct agent *agent, uint64_t until_ms);

#endif
