/* policy_body.h - parses the body of a PUT or PATCH. The body is the text of a ksd.conf with its referenced
 * files, the same settings as JSON, or a JSON merge patch. Every form is converted to configuration text, so
 * that one parser validates them all. Parsing can run on any thread. */
#ifndef SERVER_POLICY_POLICY_BODY_H
#define SERVER_POLICY_POLICY_BODY_H

#include "server/policy/policy_input.h"

/* A patch applies to base. sign_alg is assumed if the body names no algorithm. Appends warnings to findings,
 * or puts a problem in the reply. The caller frees the result, which can be NULL after a problem. */
struct ksd_config *policy_body_parse(const struct policy_input *input, const struct policy *base,
                                     enum sign_alg sign_alg, json_t *findings, struct reply *reply);

#endif
