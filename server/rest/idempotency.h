/* idempotency.h - a request repeated with the same Idempotency-Key gets the first response, from any key
 * server. Responses are replicated encrypted, because they can contain tokens.
 *
 * The key is checked in apply, because only the log orders concurrent retries. Requests are stored as an
 * HMAC under the data key, since a plain digest would allow guessing a pre-shared key in the body. Failed
 * requests are forgotten, so that they can be retried. */
#ifndef SERVER_REST_IDEMPOTENCY_H
#define SERVER_REST_IDEMPOTENCY_H

#include "api/op.h"
#include "cluster/cluster.h"

/* Replaces the request's hash with a keyed one, so that the log cannot be used to guess secrets in the body. */
err_t idempotency_blind(const struct cluster *cluster, struct operation_mark *mark);
/* Encrypts op->reply for replication. Returns 0 if the request had no key or the reply is too long. */
size_t idempotency_seal(const struct op *op, uint8_t out[OPERATION_ANSWER_MAX]);
/* Answers a request whose audit record was rejected because its key is known. False: it still has to run. */
bool idempotency_replay(struct op *op, const struct apply_result *audited);

#endif
