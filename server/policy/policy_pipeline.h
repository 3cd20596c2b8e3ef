/* policy_pipeline.h - how a policy edit becomes a revision. Start reading server/policy here.
 *
 * An edit comes from an API request (policy_request.h), from ksd.conf (file_policy.h) or from an upstream key
 * server (server/upstream/adopt.h). Each source opens a draft (policy_draft.h) and supplies three things: the
 * wanted policy as a document (cluster/policy/policy.h), the base revision from which that was written, and
 * the author. The pipeline does the rest:
 *
 *   merge      If others changed the policy since the base, both edits are kept. If both changed one item
 *              differently, they conflict. CRLs never do: the newest one of each issuer is kept.
 *   validate   The base must be recent enough, and the result must not exceed the author's role.
 *   compare    The differences from the current policy are listed, with their effect on traffic.
 *   gate       A loss of protection, restored access or a premature start of encryption needs the author's
 *              consent (policy_gate.h).
 *   propose    cluster/policy/policy_propose.h checks the result against the cluster's state, and commits
 *              it as one revision unless another was committed first. A dry run only makes the check.
 *   report     The change goes to the log and the audit log (policy_report.h).
 *
 * Any stage can end the draft. The source then reads its outcome, and replies, retries or gives up.
 *
 * policy_input.h defines a parsed API request. Each file calls only those listed before it:
 *
 *   documents   policy_load: from a configuration or the history; policy_patch, policy_body: from a request
 *   files       file_modes
 *   pipeline    policy_draft, policy_report, policy_gate, policy_pipeline
 *   ksd.conf    file_cache, file_policy
 *   CRL files   crl_scan, crl_update: a further source of drafts, which change only CRLs
 *   API         policy_reversal, policy_reply, policy_request: changes; policy_query: reading */
#ifndef SERVER_POLICY_POLICY_PIPELINE_H
#define SERVER_POLICY_POLICY_PIPELINE_H

#include "server/policy/policy_draft.h"

/* Calls the draft's done function once, possibly before returning. */
void policy_pipeline_run(struct policy_draft *draft);

#endif
