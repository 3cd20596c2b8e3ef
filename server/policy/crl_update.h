/* crl_update.h - commits every CRL on this server that is newer than the cluster's.
 *
 * This is independent of reloads and of file_policy.h, so an outdated, rejected or broken ksd.conf cannot
 * hold a CRL back. Nothing is stored: the server polls its files (crl_scan.h), and compares them with the
 * committed CRLs whenever either side changes. That also covers a restore, a new server and a lost quorum. */
#ifndef SERVER_POLICY_CRL_UPDATE_H
#define SERVER_POLICY_CRL_UPDATE_H

#include "server/core/context.h"

err_t crl_update_open(struct core *core);
void crl_update_close(struct core *core);
void crl_update_reloaded(struct core *core);
void crl_update_tick(struct core *core);
/* Records why an API request's CRL was rejected. An empty text, a reload or a new CRL clears the record. */
void crl_update_note_request(struct core *core, const char *rejection);
/* Returns the cause of a rejection that has not been corrected, or NULL. */
const char *crl_update_rejection(const struct core *core);

#endif
