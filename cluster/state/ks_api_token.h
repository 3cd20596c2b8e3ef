/* ks_api_token.h - the tokens of the REST API. Only their hashes are stored. Expiry is in calendar time. */
#ifndef CLUSTER_STATE_KS_API_TOKEN_H
#define CLUSTER_STATE_KS_API_TOKEN_H

#include "cluster/state/ks_write.h"

err_t ks_apply_access_token_set(struct ks_apply *a, const struct cmd_access_token_set *c);
err_t ks_apply_access_token_drop(struct ks_apply *a, const struct cmd_access_token_drop *c);

#endif
