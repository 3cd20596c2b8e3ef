/* handover.h - the keys, policy and schedule that an agent leaves to the next one in the same boot.
 *
 * A restored member uses them, and accepts rekeys, while it tries to register. There are two restrictions:
 *
 * - After more than HANDOVER_FRESH_MS without an agent, the group may have deleted the keys. They are then on
 *   hold until a round of registration finds no server that can supply others. If no round can start, for example
 *   without a route to any server, the hold ends after HANDOVER_HOLD_MS.
 * - A handover has no AES-GCM counters. While the outbound TEK is one that an earlier agent may have sent with,
 *   agent_datapath_state supplies no sender IDs, so only an SA that has survived in the kernel can send.
 *
 * The second rule prevents nonce reuse only if the caller replaces the stored handover before it applies each
 * new state to the data path. The module performs no I/O. An encoded handover contains plaintext keys. */
#ifndef GM_AGENT_MEMBER_HANDOVER_H
#define GM_AGENT_MEMBER_HANDOVER_H

#include "gm-agent/member/agent.h"

enum {
    HANDOVER_FRESH_MS = 30000,
    HANDOVER_HOLD_MS = 30000,
    HANDOVER_DIGEST_LEN = 32,
    HANDOVER_TEK_LEN_MAX = 64 + (2 * SECRET_LEN_MAX) + TEK_REPLAY_LEN,
    HANDOVER_LEN_MAX = 1024 + SIGN_PUBLIC_MAX + TIME_MARK_LEN_MAX + PATH_PLAN_LEN_MAX +
                       (TEK_TABLE_MAX * HANDOVER_TEK_LEN_MAX) +
                       (POLICY_SELECTOR_MAX * LEARNED_SELECTOR_LEN_MAX),
};

/* w must be empty. Nothing is written if the member has no keys or the key servers deny it access. The caller
 * must then erase the stored handover, as it must after an error of the writer. */
void handover_encode(struct writer *w, const struct agent *agent, uint64_t now_ms);
/* Call after loading agent->learned, including its boot ID, and before AGENT_EVENT_START. After an error, the
 * agent is unchanged:
 *   E_CORRUPT, E_BAD_VERSION
 *   E_STALE        The keys have expired, or the boot, group, credentials or key servers differ.
 *   E_UNSUPPORTED  The configuration no longer supports the policy. */
err_t handover_restore(struct agent *agent, struct bytes data, uint64_t now_ms);

#endif
