/* recorder.h - runs a one-server cluster of a release, so that history.c can propose commands to it.
 *
 * The recorder is compiled against the headers and libraries of that release, never against the working tree,
 * so it uses the names that the release used. RELEASE_LEVEL is the release's cluster level. */
#ifndef TESTS_VECTORS_RECORDER_RECORDER_H
#define TESTS_VECTORS_RECORDER_RECORDER_H

#include "cluster/cluster.h"
#if RELEASE_LEVEL >= 5
#include "base/text/hex.h"
#include "cluster/access/bars.h"
#include "cluster/apply/ks_load.h"
#include "cluster/cluster_admin.h"
#include "cluster/cluster_status.h"
#include "cluster/policy/policy_file.h"
#include "cluster/recovery/restore.h"
#include "cluster/replication/proposals.h"
#include "cluster/state/ks_anchor.h"
#include "cluster/state/ks_branch.h"
#include "cluster/state/ks_ca.h"
#include "cluster/state/ks_claim.h"
#include "cluster/state/ks_psk.h"
#include "cluster/state/ks_revision.h"
#include "cluster/state/ks_signing.h"
#include "cluster/state/ks_staging.h"
/* Release 0.5.0 renamed these. */
#define PAST_DOUBTED ROLLBACK_SUSPECTED
#define past_doubted rollback_suspected
#define cluster_flush proposals_flush
#define cluster_queue_bytes proposals_queue_forwarded
#define ks_parts_digest ks_staging_digest
#define ks_proof_tag ks_claim_tag
#define ks_state_load ks_load_state
#define member_told member_status
#define policy_answer policy_result
#define policy_revision ks_revision_now
#define policy_wanted policy_spec
#define policy_wanted_psk policy_psk_spec
#define wrap_context ks_state_wrap_context
#else
#include "cluster/restore.h"
#endif

#define REQUIRE(condition) ((condition) ? (void)0 : recorder_fail(__FILE__, __LINE__, #condition))
#define REQUIRE_OK(call) recorder_expect(__FILE__, __LINE__, (call), true)
#define REQUIRE_ERROR(call) recorder_expect(__FILE__, __LINE__, (call), false)

/* ACCEPT(ELECT, elect, .epoch = 2) commits a command that apply must accept. REJECT commits one that it must
 * reject, because rejected commands stay in the log and are replayed too. */
#define MAKE(name, field, ...) (&(struct command){.type = CMD_##name, .u.field = {__VA_ARGS__}})
#define ACCEPT(...) REQUIRE_OK(commit(MAKE(__VA_ARGS__)))
#define REJECT(...) REQUIRE_ERROR(commit(MAKE(__VA_ARGS__)))

extern struct cluster *cluster;
extern const struct ks_state *state;
extern const struct wrap_key *data_key;
extern struct rng rng;

_Noreturn void recorder_fail(const char *file, int line, const char *what);
void recorder_expect(const char *file, int line, err_t err, bool success);

/* Restarts the server as a build of that level, and waits until the cluster has reached it. */
void run_at_level(uint32_t level);
uint64_t now_ms(void);
void advance_ms(uint64_t ms);
/* Moves only the wall clock, as a pause of the server does, and commits the correction of the calendar. */
void step_wall_clock(int64_t ms);

/* Both return the result of apply, after recording a checkpoint. */
err_t commit(struct command *command);
err_t commit_forwarded(const uint8_t node_id[NODE_ID_LEN], uint64_t request, struct command *command);
/* Records no checkpoint, which keeps a long series of similar commands quick to test. */
err_t commit_unchecked(struct command *command);
/* Runs the event loop until *done, then records a checkpoint. */
void await(const bool *done);

void history_play(void);
void agent_files_write(void);

#endif
