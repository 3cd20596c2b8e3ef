/* gm_ike.c - the operations that serve both protocols. The unused protocol's sessions are always closed. */
#include "gm-agent/member/gm_ike.h"

#include <sys/param.h>

#include "proto/group/quarantine.h"

struct gm_sa_summary gm_ike_summary(const struct gm_ike *ike, uint64_t now_ms)
{
    const struct gm_session *session = &ike->gikev2_session;
    const struct isakmp_sa *sa = &ike->gdoi_sa;
    struct gm_sa_summary summary = {.cookie = sa->cookie_i, .expires_ms = ike->gdoi_sa_expires_ms};
    summary.server_build = ike->env->config->gikev2 ? session->build : sa->peer_build;
    if (sa->established && now_ms < summary.expires_ms) {
        summary.version = 1;
        summary.authentication = ike_auth_name(sa->suite.auth);
        ike_suite_format(&sa->suite, summary.suite);
    } else if (session->ike.state == IKE2_ESTABLISHED) {
        summary.version = 2;
        summary.authentication = session->by_certificate ? "certificate" : "psk";
        summary.has_ppk = session->ike.has_ppk;
        summary.behind_nat = session->ike.behind_nat;
        ike2_suite_format(&session->ike.sa.suite, summary.suite);
    }
    return summary;
}

bool gm_ike_has_sa(const struct gm_ike *ike)
{
    return ike->gdoi_sa.established || ike->gikev2_session.ike.state == IKE2_ESTABLISHED;
}

bool gm_ike_is_busy(const struct gm_ike *ike)
{
    const struct ike2_session *session = &ike->gikev2_session.ike;
    return session->state == IKE2_ESTABLISHED && !ike2_session_can_request(session);
}

void gm_ike_send_refusal(struct gm_ike *ike, enum gm_notice notice, const char *why)
{
    uint8_t data[QUARANTINE_LEN_MAX];
    struct writer w = writer_over(data, sizeof(data));
    quarantine_encode(&w, &ike->env->config->group, why);
    if (writer_end(&w) == E_OK)
        ike->protocol->notify(ike, notice, writer_bytes(&w));
}

void gm_ike_retransmit_at(struct gm_ike *ike, uint64_t at_ms)
{
    registration_hurry(&ike->gdoi_attempt, at_ms);
    ike->gikev2_attempt.ike.resend_ms = MIN(ike->gikev2_attempt.ike.resend_ms, at_ms);
}

uint64_t gm_ike_urgent_timeout_ms(uint32_t rto_ms)
{
    enum { URGENT_TIMEOUT_MS = 4000 };
    return MAX(URGENT_TIMEOUT_MS, 4 * (uint64_t)rto_ms);
}

bool gm_ike_limit_first_request(struct gm_ike *ike)
{
    struct registration *gdoi = &ike->gdoi_attempt;
    struct ike2_session *gikev2 = &ike->gikev2_attempt.ike;
    const uint64_t timeout_ms = gm_ike_urgent_timeout_ms(ike->rto_ms);
    if (registration_active(gdoi) && !gdoi->heard)
        gdoi->deadline_ms = MIN(gdoi->deadline_ms, gdoi->requested_ms + timeout_ms);
    else if (gikev2->state == IKE2_INITIALIZING && !gikev2->computing)
        gikev2->deadline_ms = MIN(gikev2->deadline_ms, gikev2->requested_ms + timeout_ms);
    else
        return false;
    return true;
}

void gm_ike_expire_sa(struct gm_ike *ike)
{
    if (ike->gdoi_sa.established && ike->env->now_ms >= ike->gdoi_sa_expires_ms)
        isakmp_sa_close(&ike->gdoi_sa);
}

void gm_ike_close_sa(struct gm_ike *ike)
{
    isakmp_sa_close(&ike->gdoi_sa);
    ike2_session_close(&ike->gikev2_session.ike);
}

void gm_ike_close_attempt(struct gm_ike *ike)
{
    registration_close(&ike->gdoi_attempt);
    ike2_session_close(&ike->gikev2_attempt.ike);
    push_received_close(&ike->gikev2_content);
}
