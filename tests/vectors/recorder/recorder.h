/* recorder.h - runs a one-server cluster of a release, so that history.c can propose commands to it.
 *
 * The recorder is compiled against the headers and libraries of that release, never against the working tree,
 * so it uses the names that the release used. RELEASE_LEVEL is the release's cluster level. */
#ifndef TESTS_VECTORS_RECORDER_RECORDER_H
#define TESTS_VECTORS_RECORDER_RECORDER_H

#include "cluster/cluster.h"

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

/* Both return the result of apply, after recording a checkpoint. */
err_t commit(struct command *command);
err_t commit_forwarded(const uint8_t node_id[NODE_ID_LEN], uint64_t request, struct command *command);
/* Records no checkpoint, which keeps a long series of similar commands quick to test. */
err_t commit_unchecked(struct command *command);
/* Runs the event loop until *done, then records a checkpoint. */
void await(const bool *done);

void history_play(void);

#endif
