/* crl_scan.h - reads this server's CRL files, and verifies them against the committed trust anchors.
 *
 * The files are those that the running configuration names, and those in the CRL timer's directory. A scan
 * owns copies of all its inputs, because crl_scan_run blocks and runs on the worker thread. */
#ifndef SERVER_POLICY_CRL_SCAN_H
#define SERVER_POLICY_CRL_SCAN_H

#include "cluster/policy/policy_crl_merge.h"
#include "cluster/state/ks_state.h"
#include "server/config/config.h"

struct crl_scan;

/* Returns NULL if memory is short. Open a new scan when the configuration or the trusted CAs change. */
struct crl_scan *crl_scan_open(const struct ksd_config *config, const struct ks_state *state);
void crl_scan_free(struct crl_scan *scan); /* accepts NULL */
bool crl_scan_has_files(const struct crl_scan *scan);
/* Reads the files unless they are unchanged since the last run. Returns whether it read them. */
bool crl_scan_run(struct crl_scan *scan);
/* Returns "FILE: cause" for the first file that was rejected, or an empty string. */
const char *crl_scan_rejection(const struct crl_scan *scan);
/* Whether the scan has CRLs for this anchor's certificate that are not identical to the anchor's. */
bool crl_scan_differs(const struct crl_scan *scan, const struct anchor_record *anchor);
/* Merges those CRLs into the document. One that exceeds a limit is only noted. E_NO_MEMORY. */
err_t crl_scan_merge(const struct crl_scan *scan, const struct anchor_record *anchor, struct policy *policy,
                     struct crl_notes *notes);

#endif
