/* gm_ike.h - the protocol adapters for GDOI and G-IKEv2, which alone touch IKE sessions.
 *
 * A member has at most one attempt in progress, and one current IKE SA, from the latest successful attempt.
 * An adapter runs the exchanges of both and returns an outcome. Its caller decides what happens next. */
#ifndef GM_AGENT_MEMBER_GM_IKE_H
#define GM_AGENT_MEMBER_GM_IKE_H

#include "gm-agent/member/gm_phase.h"
#include "gm-agent/member/gm_reports.h"
#include "proto/gdoi/member_registration.h"
#include "proto/gikev2/gsa_rekey.h"

enum gm_outcome_kind {
    GM_OUTCOME_NONE,
    /* The fields of gm_outcome that each kind uses are in parentheses. These kinds end the attempt: */
    GM_OUTCOME_CONNECTED, /* The attempt has created an IKE SA without fetching keys. */
    GM_OUTCOME_OFFER,     /* The attempt has fetched the policy and keys (policy, seq). */
    GM_OUTCOME_REPLACED,  /* Its server belongs to a cluster that a restore or recovery has replaced. */
    GM_OUTCOME_FAILED,    /* The attempt has failed (err, stuck, in_main_mode, server_down, why). */
    /* These do not affect the attempt: */
    GM_OUTCOME_REKEY,          /* A rekey has arrived, and is still encrypted with the KEK (data). */
    GM_OUTCOME_ANSWER,         /* The server has answered a report (data). */
    GM_OUTCOME_IN_BAND_REKEY,  /* A rekey under the IKE SA awaits gm_ike_reply (rekey, err). */
    GM_OUTCOME_LIVENESS_HINT,  /* The primary lacks an acknowledgement, so the IKE SA's server may be dead. */
    GM_OUTCOME_REPORT_REQUEST, /* The server asks for a report. */
    GM_OUTCOME_SESSION_DELETED, /* The server has deleted the G-IKEv2 session (server_down, why). */
    GM_OUTCOME_SESSION_FAILED,  /* The server has lost that session or does not respond (server_down, why). */
};

/* Pointers are valid until the attempt is closed or the step ends. */
struct gm_outcome {
    enum gm_outcome_kind kind;
    const struct group_policy *policy;
    struct group_policy *incomplete; /* the same policy, if the server may have left out the sender IDs */
    uint32_t seq;
    struct push_received *rekey;
    struct bytes data;
    err_t err;
    enum agent_stuck stuck;
    bool in_main_mode, server_down;
    bool distrusted; /* The member rejected the server's certificate. */
    bool superseded; /* The offer was rejected because the member knows a later restore or recovery. */
    bool deferred; /* A rekey or a change of primary overtook the exchange, so the server asks for another. */
    char why[160];
};

/* Private notifications to a key server. The last three are sent under the attempt's IKE SA. */
enum gm_notice {
    GM_NOTICE_REPORT,
    GM_NOTICE_LAST_REPORT, /* delete_sa follows at once. */
    GM_NOTICE_REKEY_REFUSED,
    GM_NOTICE_OFFER_REPORT,
    GM_NOTICE_OFFER_REFUSED,
    GM_NOTICE_CLUSTER_REFUSED
};

static inline bool gm_notice_is_report(enum gm_notice notice)
{
    return notice == GM_NOTICE_REPORT || notice == GM_NOTICE_LAST_REPORT || notice == GM_NOTICE_OFFER_REPORT;
}

struct gm_session { /* a G-IKEv2 session */
    struct ike2_session ike;
    struct endpoint server; /* as configured; behind NAT, datagrams go to its port 4500 */
    uint64_t job_id;
    struct vendor_build build; /* the server's version and feature level */
    bool by_certificate;
    uint64_t liveness_ms, rekey_ms, keepalive_ms; /* when each is due */
};

struct gm_ike {
    const struct gm_env *env;
    const enum gm_phase *phase;
    const struct gm_reports *reports;
    const struct gm_protocol *protocol;
    struct endpoint server; /* of the latest IKE SA, even if that has ended */
    uint8_t server_level;   /* the PEER_* feature level that this server announced */
    uint32_t rto_ms;        /* the retransmission timeout that was measured with this server, or 0 */
    uint32_t in_band_seq;   /* of the latest G-IKEv2 registration or in-band rekey */

    /* The remaining fields are private to the adapters. */
    uint64_t job_id; /* the latest ID that was given to a job */
    struct registration gdoi_attempt;
    struct isakmp_sa gdoi_sa;
    uint64_t gdoi_sa_expires_ms;
    struct gm_session gikev2_attempt, gikev2_session;
    struct push_received gikev2_content; /* of the offer or in-band rekey that is being handled */
    uint8_t scratch[ISAKMP_MESSAGE_MAX];
};

struct gm_protocol {
    /* Starts an attempt. In GM_CONNECTING, GDOI fetches no keys, whereas G-IKEv2 cannot avoid it. */
    struct gm_outcome (*start)(struct gm_ike *ike, const struct endpoint *server);
    /* datagram is that of the event, without a non-ESP marker. */
    struct gm_outcome (*on_datagram)(struct gm_ike *ike, const struct agent_event *event,
                                     struct bytes datagram);
    struct gm_outcome (*on_job_done)(struct gm_ike *ike, struct mm_job *job, uint64_t job_id);
    struct gm_outcome (*on_attempt_timer)(struct gm_ike *ike);
    uint64_t (*wake_ms)(const struct gm_ike *ike);
    /* Replaces the current IKE SA with that of the successful attempt. */
    void (*adopt_sa)(struct gm_ike *ike);
    /* Deletes the current IKE SA, if there is one, and informs its server. */
    void (*delete_sa)(struct gm_ike *ike);
    /* Does nothing if the IKE SA is busy or absent. */
    void (*notify)(struct gm_ike *ike, enum gm_notice notice, struct bytes data);
};
extern const struct gm_protocol gm_ike_gdoi, gm_ike_gikev2;

/* The current IKE SA, for the show commands. */
struct gm_sa_summary {
    unsigned version; /* of IKE; 0 if there is no SA */
    struct vendor_build server_build;
    char suite[IKE_SUITE_TEXT_MAX];
    const char *authentication;
    const uint8_t *cookie; /* IKEv1 only, as is expires_ms */
    uint64_t expires_ms;
    bool has_ppk, behind_nat; /* IKEv2 only */
};

struct gm_sa_summary gm_ike_summary(const struct gm_ike *ike, uint64_t now_ms);
bool gm_ike_has_sa(const struct gm_ike *ike);
/* True if the IKE SA cannot carry a request until an earlier one is answered. */
bool gm_ike_is_busy(const struct gm_ike *ike);
/* Reports to the key server why its policy is not supported. */
void gm_ike_send_refusal(struct gm_ike *ike, enum gm_notice notice, const char *why);
/* Retransmits the attempt's request by at_ms. */
void gm_ike_retransmit_at(struct gm_ike *ike, uint64_t at_ms);
/* Returns the timeout of a request after a hint, on a link with that retransmission timeout. */
uint64_t gm_ike_urgent_timeout_ms(uint32_t rto_ms);
/* If the attempt's server has not responded yet, gives it only the urgent timeout, and returns true. */
bool gm_ike_limit_first_request(struct gm_ike *ike);
/* These three discard state without informing the server. */
void gm_ike_expire_sa(struct gm_ike *ike);
void gm_ike_close_sa(struct gm_ike *ike);
void gm_ike_close_attempt(struct gm_ike *ike);

/* The remaining functions concern the current G-IKEv2 session. The first two do nothing without one. */
struct gm_outcome gm_ike_on_session_timer(struct gm_ike *ike);
/* Sends the keepalive, liveness check or IKE SA rekey that is due. A rekey requires may_compute. */
struct gm_outcome gm_ike_maintain_session(struct gm_ike *ike, bool may_compute);
/* Acknowledges an in-band rekey if refusal is NULL, and otherwise refuses it. */
void gm_ike_reply(struct gm_ike *ike, const char *refusal);
/* Shortens the timeout after a liveness hint, to fail over before the group activates the new TEK. */
void gm_ike_limit_timeout(struct gm_ike *ike);

#endif
