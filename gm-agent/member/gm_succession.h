/* gm_succession.h - keeps a member on the newest cluster after a restore or recovery
 * (docs/design/decisions/restore.md).
 *
 * A member refuses every cluster that it knows to be replaced (learned.h). If it missed the replacement and
 * registered with an old server that came back, it finds the successor by querying its other key servers. */
#ifndef GM_AGENT_MEMBER_GM_SUCCESSION_H
#define GM_AGENT_MEMBER_GM_SUCCESSION_H

#include "gm-agent/member/gm_env.h"

struct gm_succession {
    const struct gm_env *env;
    struct lineage current;     /* of the latest registration */
    uint64_t query_ms, sent_ms; /* when the next query is due, and when the latest was sent */
    size_t next_server;
    bool queried_all;      /* Every server has been queried once. */
    unsigned unknown_keys; /* consecutive messages under unknown keys that caused queries */
    uint8_t cookie[COOKIE_LEN];
};

void gm_succession_on_registered(struct gm_succession *s, const struct group_policy *policy);
/* Queries the servers soon, because the unknown key may be a successor's. */
void gm_succession_on_unknown_key(struct gm_succession *s);
/* Sends the query that is due, unless it is for the member's own server. */
void gm_succession_on_timer(struct gm_succession *s, const struct endpoint *own_server, bool has_address);
/* True if the header answers a recent query. Only a successor replies. */
bool gm_succession_is_reply(const struct gm_succession *s, const struct isakmp_header *header);

#endif
