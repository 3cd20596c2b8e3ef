/* renderers.h - the text and JSON renderers that the command table (cli/command_table.c) names. A feature of IOS
 * that the agent lacks is shown as IOS shows it when it is off. */
#ifndef GM_AGENT_SHOW_RENDERERS_H
#define GM_AGENT_SHOW_RENDERERS_H

#include "gm-agent/show/status.h"

/* status_gdoi.c */
void status_gdoi(FILE *f, const struct status_view *view);
void status_group(FILE *f, const struct status_view *view);
void status_member(FILE *f, const struct status_view *view);
void status_rekey(FILE *f, const struct status_view *view);
void status_rekey_detail(FILE *f, const struct status_view *view);
void status_cleared(FILE *f, const struct status_view *view);

/* status_json.c */
json_t *status_gdoi_json(const struct status_view *view);
json_t *status_group_json(const struct status_view *view);
json_t *status_rekey_json(const struct status_view *view);
json_t *status_ipsec_json(const struct status_view *view);
json_t *status_replay_json(const struct status_view *view);
json_t *status_cleared_json(const struct status_view *view);

/* status_sa.c */
void status_rekey_sa(FILE *f, const struct status_view *view);
void status_rekey_sa_detail(FILE *f, const struct status_view *view);
void status_rekey_cookies(FILE *f, const struct status_view *view);
void status_gdoi_ipsec_sa(FILE *f, const struct status_view *view);
void status_pubkey(FILE *f, const struct status_view *view);
void status_identifier(FILE *f, const struct status_view *view);
void status_identifier_detail(FILE *f, const struct status_view *view);
void status_feature(FILE *f, const struct status_view *view);
void status_isakmp(FILE *f, const struct status_view *view);
void status_isakmp_detail(FILE *f, const struct status_view *view);
void status_ikev2(FILE *f, const struct status_view *view);
json_t *status_isakmp_json(const struct status_view *view);
json_t *status_ikev2_json(const struct status_view *view);

/* status_acl.c */
void status_acl_text(FILE *f, const struct status_view *view);
void status_acl_download_text(FILE *f, const struct status_view *view);
void status_acl_local_text(FILE *f, const struct status_view *view);
void status_acl_exempt_text(FILE *f, const struct status_view *view);
json_t *status_acl_json(const struct status_view *view);

/* status_log.c */
void status_logging(FILE *f, const struct status_view *view);
void status_traffic(FILE *f, const struct status_view *view);
json_t *status_logging_json(const struct status_view *view);
json_t *status_traffic_json(const struct status_view *view);

/* Each of these commands has its own file. A trace reads its arguments from view->line. */
void status_ipsec(FILE *f, const struct status_view *view);
void status_ipsec_detail(FILE *f, const struct status_view *view);
void status_replay_text(FILE *f, const struct status_view *view);
void status_dataplane_text(FILE *f, const struct status_view *view);
void status_eli_text(FILE *f, const struct status_view *view);
void status_eli_detail_text(FILE *f, const struct status_view *view);
void status_path_text(FILE *f, const struct status_view *view);
void status_trace_text(FILE *f, const struct status_view *view);
json_t *status_dataplane_json(const struct status_view *view);
json_t *status_eli_json(const struct status_view *view);
json_t *status_path_json(const struct status_view *view);
json_t *status_trace_json(const struct status_view *view);
/* Static text for a member that has no neighbours to probe. */
const char *status_why_no_path_probes(const struct agent *agent);

/* These two answer internal requests, only in text. The second returns the length of a warning, or of
 * STATUS_CLEAR_SAFE. */
#define STATUS_CLEAR_SAFE "safe"
void status_host(FILE *f, const struct status_view *view);
size_t status_clear_risk(const struct agent *agent, enum clear_risk risk, char *out, size_t cap);

#endif
