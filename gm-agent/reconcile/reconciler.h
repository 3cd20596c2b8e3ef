/* reconciler.h - makes the kernel match the member's desired state.
 *
 * A pass takes one snapshot of the host, selects the backend, builds the rule list, and applies the guard and
 * then the backend. Both compare what they own by content, so a pass that finds everything in place changes
 * nothing. The reconciler reports when the next pass is due, and the caller runs it.
 *
 * The reconciler owns the choice of backend and the phase of the data path (reconcile_phase.h).
 *
 * Notifications are only hints, so a lost one does no harm. An object's existence proves nothing: a
 * ruleset that was saved in receive-only mode has a guard that blocks no traffic. Reinstalling everything
 * periodically would reset the state of the xfrm table and wake every other watcher. */
#ifndef GM_AGENT_RECONCILE_RECONCILER_H
#define GM_AGENT_RECONCILE_RECONCILER_H

#include "gm-agent/datapath/datapath.h"
#include "gm-agent/host/monitor.h"
#include "gm-agent/reconcile/reconcile_phase.h"

struct reconcile_outcome {
    err_t err;
    const char *why;      /* The cause of err; may be NULL. Valid until the next pass. */
    const char *obstacle; /* Static text if everything is applied but traffic cannot flow, or NULL. */
    bool sids_lost;       /* A backend was closed, so the member must discard its sender IDs. */
    bool host_read;       /* The snapshot was read again. */
    bool host_changed;    /* The new snapshot differs from the previous one. */
};

struct reconciler;

/* config must outlive the reconciler. history is that of the state file. A backend that cannot be
 * opened yet is opened by a later pass. on_close is called before the descriptors of a backend are closed. */
err_t reconciler_open(const struct gm_datapath_config *config, enum gm_history history,
                      void (*on_close)(void *context), void *context, struct reconciler **out,
                      const char **why);
/* Enters the final phase. No pass may follow. */
void reconciler_stop(struct reconciler *r);
/* Leaves the branch closed, unless reconciler_stop was called and fail_close is false. Accepts NULL. */
void reconciler_free(struct reconciler *r);

/* Runs one pass. */
struct reconcile_outcome reconciler_apply(struct reconciler *r, const struct datapath_state *wanted);
/* Returns the number of descriptors to poll for reading. Call reconciler_notified when one is ready. */
size_t reconciler_fds(const struct reconciler *r, int out[HOST_MONITOR_FD_MAX]);
void reconciler_notified(struct reconciler *r);
/* The monotonic time of the next pass. */
uint64_t reconciler_due_ms(const struct reconciler *r);

enum reconcile_phase reconciler_phase(const struct reconciler *r);
/* Returns the selected backend. The pointer is valid until reconciler_free, and a pass may change its target. */
const struct backend_choice *reconciler_choice(const struct reconciler *r);
/* Returns the history to store for the next run. */
enum gm_history reconciler_history(const struct reconciler *r);
/* NULL while no backend is open. */
struct datapath *reconciler_backend(const struct reconciler *r);
/* Valid until the next pass. */
const struct topology *reconciler_snapshot(const struct reconciler *r);
const struct lan_routes *reconciler_lan_routes(const struct reconciler *r);
const struct policy_list *reconciler_rules(const struct reconciler *r);
/* True if the kernel has no nftables. */
bool reconciler_is_unguarded(const struct reconciler *r);
/* Static text on a feature of the guard or backend that this host lacks, or NULL. */
const char *reconciler_limitation(const struct reconciler *r);
/* The backend's counters plus the guard's drops, which *drops lists by reason. */
void reconciler_counters(struct reconciler *r, struct datapath_counter out[DP_COUNTER_COUNT],
                         struct guard_drops *drops);
/* Starts or stops the guard's meter. Returns true if it runs; guard_poll_meter then describes *out. */
[[nodiscard]] bool reconciler_meter(struct reconciler *r, bool wanted, unsigned *out);

#endif
