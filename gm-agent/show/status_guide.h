/* status_guide.h - the answers that the troubleshooting guides of routers ask for beside those of status.c. Text with their labels, order and
 * formats; what a member has not stands there as a router prints it when it is off. Pure. Never a key but the public one. */
#ifndef GM_AGENT_SHOW_STATUS_GUIDE_H
#define GM_AGENT_SHOW_STATUS_GUIDE_H

#include <jansson.h>

#include "gm-agent/show/status.h"

/* status_sa.c */
void status_rekey_sa(FILE *f, const struct status_view *view);        /* show crypto gdoi rekey sa */
void status_rekey_sa_detail(FILE *f, const struct status_view *view); /* ... detail */
void status_rekey_cookies(FILE *f,
                          const struct status_view *view); /* the end of show crypto gdoi gm rekey detail */
void status_gdoi_ipsec_sa(FILE *f, const struct status_view *view); /* show crypto gdoi ipsec sa */
void status_pubkey(FILE *f, const struct status_view *view);        /* show crypto gdoi gm pubkey */
void status_identifier(FILE *f, const struct status_view *view);    /* show crypto gdoi gm identifier */
void status_identifier_detail(FILE *f, const struct status_view *view);
void status_feature(FILE *f, const struct status_view *view); /* show crypto gdoi feature [NAME] */
void status_isakmp(FILE *f, const struct status_view *view, bool detail); /* show crypto isakmp sa [detail] */
json_t *status_isakmp_json(const struct status_view *view);
void status_ikev2(FILE *f, const struct status_view *view); /* show crypto ikev2 sa */
json_t *status_ikev2_json(const struct status_view *view);

/* status_ipsec.c: show crypto ipsec sa [detail] */
void status_ipsec(FILE *f, const struct status_view *view, bool detail);

/* status_log.c */
void status_logging(FILE *f, const struct status_view *view); /* show logging */
json_t *status_logging_json(const struct status_view *view);
void status_traffic(FILE *f, const struct status_view *view); /* show ip traffic */
json_t *status_traffic_json(const struct status_view *view);

/* Each of these commands has its own file. A trace takes its words from view->line. */
void status_replay_text(FILE *f, const struct status_view *view);
void status_dataplane_text(FILE *f, const struct status_view *view);
json_t *status_dataplane_json(const struct status_view *view);
void status_eli_text(FILE *f, const struct status_view *view, bool detail);
json_t *status_eli_json(const struct status_view *view);
void status_path_text(FILE *f, const struct status_view *view);
json_t *status_path_json(const struct status_view *view);
void status_trace_text(FILE *f, const struct status_view *view);
json_t *status_trace_json(const struct status_view *view);

/* "0.0.0.0" where there is none, as on routers. */
const char *status_addr(const struct addr *addr, char out[ADDR_TEXT_MAX]);
/* As routers name it: 128 bits are not said. */
const char *status_transform_ios(const struct esp_suite *suite, char out[64]);
/* The window that packets are counted in; 0: off. */
uint32_t status_window(const struct status_view *view);

#endif
