/* explain_gm.h - "ksctl explain gm ADDRESS": what a key server knows of one member, asked in the order in which an engineer would. It ends at the
 * first step that fails. Pure: from the answers of the API. */
#ifndef API_CLI_EXPLAIN_GM_H
#define API_CLI_EXPLAIN_GM_H

#include <jansson.h>

struct explain_facts {
    const char *address;
    const json_t *health;   /* /readyz */
    const json_t *cluster;  /* /v1/cluster, NULL: not told */
    const json_t *groups;   /* fetch_groups with this member, the rekeys and who was put out */
    const json_t *traces;   /* array of /v1/event-traces about it, oldest first */
    const json_t *problems; /* of /v1/health for its address; NULL from an older server */
    /* Its health in the branch list; NULL if it is not listed, or from an older server. */
    const json_t *verdict;
    const char *group; /* the only group that was fetched; NULL: all */
};

/* {"steps": [{"step", "verdict": "good" | "open" | "odd" | "fails", "found", "remedy"}], "fails": bool}; NULL: no memory. */
json_t *explain_gm(const struct explain_facts *facts);

#endif
