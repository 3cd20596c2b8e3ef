/* gm_reports.h - when the next status report is due, and which report awaits an answer. gm_reporter.h sends
 * the reports. */
#ifndef GM_AGENT_MEMBER_GM_REPORTS_H
#define GM_AGENT_MEMBER_GM_REPORTS_H

#include "gm-agent/member/gm_env.h"
#include "proto/group/member_report.h"

enum {
    GM_REPORT_GAP_MS = 5000,    /* the minimum time between reports, except retries and expedited ones */
    GM_REPORT_RUSH_MS = 1000,   /* the same, for a report that a key server is waiting for */
    GM_REPORT_WAIT_MS = 1000,   /* the time allowed for an answer, doubled with each try */
    GM_REPORT_TRIES = 3,        /* before the member looks for another key server */
    GM_REPORT_SOON_MS = 30000,  /* the interval while the key server has yet to record or act on a report */
    GM_REPORT_URGENT_SPI = 1,   /* a reserved SPI that the member asks about after a liveness hint */
    GM_REPORT_SPREAD_MS = 1000, /* the maximum random delay after a new IKE SA or an unknown key */
};

struct gm_reports {
    const struct gm_env *env;
    bool supported;           /* The server of the latest IKE SA accepts reports. */
    bool status_changed;      /* since the latest report */
    bool is_urgent;           /* A key server is waiting for that change. */
    uint64_t hinted_until_ms; /* Reports until then show that a hint has arrived. */
    uint64_t due_ms, sent_ms; /* when the next report is due, and when the latest was sent or 0 */
    bool is_checking;         /* An operator or an eviction awaits the first report over a new IKE SA. */
    uint64_t sa_ms;           /* when the latest IKE SA was adopted */
    uint64_t answered_ms;     /* when the latest answer arrived, or 0 */
    bool lacks_quorum;        /* according to that answer */
    uint32_t awaited;         /* the number of the report whose answer is awaited, or 0 */
    unsigned tries;           /* unanswered reports in a row */
    unsigned failed_rounds;   /* consecutive rounds in GM_CONNECTING that found no server */
    uint32_t unknown_spi;     /* the SPI that the next report asks about, or 0 */
    uint64_t unknown_key_ms;  /* when the member last reacted to a message under an unknown key, or 0 */
    bool clock_known;         /* The latest answer had the server's wall-clock time. */
    int64_t ahead_s;          /* how far the member's wall clock is ahead of that; 0 if unknown */
};

uint64_t gm_reports_interval_ms(const struct gm_reports *reports);
/* Brings the next report forward to at_ms, as far as GM_REPORT_GAP_MS allows, if reports are supported. */
void gm_reports_request(struct gm_reports *reports, uint64_t at_ms);
/* Brings the next report forward to at_ms unconditionally. */
void gm_reports_expedite(struct gm_reports *reports, uint64_t at_ms);

void gm_reports_on_status_change(struct gm_reports *reports);
void gm_reports_on_urgent_change(struct gm_reports *reports);
void gm_reports_on_server_request(struct gm_reports *reports); /* see proto/group/report_request.h */
void gm_reports_on_hint(struct gm_reports *reports);           /* see rekey_report_hint */
void gm_reports_on_new_sa(struct gm_reports *reports, uint8_t server_level);
void gm_reports_on_answer(struct gm_reports *reports, const struct report_answer *answer);

#endif
