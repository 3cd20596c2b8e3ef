/* consent.h - the operator's consent to a change that the server would otherwise refuse. */
#ifndef TOOLS_KSCTL_CONSENT_H
#define TOOLS_KSCTL_CONSENT_H

#include "tools/ksctl/ksctl.h"

struct consent {
    bool confirm; /* The change may reduce protection, or start encryption despite an obstacle. */
    bool readmit; /* It may restore withdrawn access. */
};

struct consent consent_of_options(const struct ksctl *k);
/* Whether the command may ask for consent: on a terminal, and without --yes. */
bool consent_may_ask(const struct ksctl *k);
/* If the problem is a lack of consent and the command may ask, shows the server's effects and asks. Returns true
 * if the operator has added to 'consent', so that the request should be sent again. */
bool consent_ask(const struct ksctl *k, const json_t *problem, struct consent *consent);
/* Returns the query parameters, each preceded by '&'. */
const char *consent_parameters(struct consent consent);

#endif
