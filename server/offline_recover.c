/* offline_recover.c - the dialogue of ksd --recover. */
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/event.h"
#include "base/text/hex.h"
#include "base/text/time_text.h"
#include "cluster/recovery/data_swap.h"
#include "cluster/recovery/recovery.h"
#include "server/audit_queue.h"
#include "server/data_lock.h"
#include "server/data_owner.h"
#include "server/living.h"
#include "server/offline.h"

enum { SHOWN_LEN = 8, ANSWER_MAX = 16, REASON_MAX = 240 };

static const char consequences[] =
    "\nRecovery creates a new cluster with this server as its only node.\n"
    "  - Changes that did not reach this server are lost, including revocations, ACL\n"
    "    changes and enrolments. If several servers survive, recover the one with the\n"
    "    highest term, then the highest index. Never recover more than one.\n"
    "  - API tokens, unused enrolment tokens and earlier policy revisions are deleted,\n"
    "    and the cluster gets a new CA. The audit log is kept.\n"
    "  - Every group is reset. AES-GCM groups drop traffic until their members have\n"
    "    re-registered at an address or name in their server list.\n"
    "  - The other servers must join as new nodes. The old data is kept.\n";

static void show_servers(const struct recovery_summary *summary)
{
    char at[ADDR_TEXT_MAX];
    for (size_t i = 0; i < summary->state->node_count; i++) {
        const struct node_record *node = &summary->state->nodes[i];
        printf("  key server   %s%s%s%s%s\n", endpoint_format(&node->cluster, at),
               node->host[0] != '\0' ? " " : "", node->host, node->role == NODE_WITNESS ? ", witness" : "",
               memcmp(node->id, summary->node_id, NODE_ID_LEN) == 0 ? " (this server)" : "");
    }
}

static void show(const char *dir, const struct recovery_summary *summary)
{
    const struct ks_state *state = summary->state;
    const struct node_record *self = ks_state_node(state, summary->node_id);
    char when[TIME_TEXT_MAX], id[2 * CLUSTER_ID_LEN + 1];
    size_t members = 0;
    for (size_t i = 0; i < state->group_count; i++)
        members += state->groups[i]->members.count;
    printf("%s:\n  cluster      %s\n", dir, hex_text(id, state->cluster.cluster_id, CLUSTER_ID_LEN));
    printf("  last change  %s, term %llu, index %llu\n",
           time_text_seconds(ks_state_calendar_ms(state, state->cluster.time_ms), when),
           (unsigned long long)summary->term, (unsigned long long)summary->index);
    printf("  holds        %zu groups, %zu members, %zu pre-shared keys\n", state->group_count, members,
           state->psks.count);
    show_servers(summary);
    fputs(consequences, stdout);
    if (self != NULL && self->role == NODE_WITNESS)
        puts("Warning: this witness becomes a key server. Members may not list its address.");
    if (summary->removed)
        puts("Warning: this server was removed or fenced. A cluster with newer data may exist.");
    if (!summary->can_fence && state->node_count > 1)
        puts("Warning: the node certificate is unreadable, so the old servers cannot be fenced.");
}

static bool ask(void)
{
    char answer[ANSWER_MAX] = "";
    fputs("\nType \"recover\" to continue: ", stdout);
    fflush(stdout);
    if (fgets(answer, sizeof(answer), stdin) == NULL || !isatty(STDIN_FILENO))
        putchar('\n');
    answer[strcspn(answer, "\r\n")] = '\0';
    return strcmp(answer, "recover") == 0;
}

static const char *reason(err_t err)
{
    switch (err) {
    case E_NO_CLUSTER:
        return "it holds no cluster state; check node.data_dir, or use another server or a backup";
    case E_CORRUPT:
        return "the data is damaged or the node key is wrong; use another server or a backup";
    case E_OLD_BUILD:
        return "the data has a higher cluster level than this ksd supports; upgrade ksd";
    case E_CANCELED:
        return "not confirmed; type \"recover\", or add --yes in a script";
    default:
        return err_text(err);
    }
}

static err_t build(const struct ksd_config *config, bool confirmed, struct restore_report *report)
{
    struct restore_options options = {.data_dir = config->data_dir,
                                      .node_key_file = config->node_key_file,
                                      .disk = &disk_real,
                                      .rng = &rng_system,
                                      .find_running = living_node,
                                      .clock = &clock_system};
    char old_id[2 * SHOWN_LEN + 1], new_id[2 * SHOWN_LEN + 1];
    struct recovery_summary summary;
    struct recovery *recovery;
    err_t err = recovery_open(&recovery, &options, &summary);
    if (err != E_OK)
        return err;
    show(config->data_dir, &summary);
    err = confirmed || ask() ? recovery_commit(recovery, report) : E_CANCELED;
    recovery_free(recovery);
    fflush(stdout);
    if (err == E_OK)
        event(RECOVERED, hex_text(old_id, report->head.cluster_id, SHOWN_LEN),
              (unsigned long long)summary.index, hex_text(new_id, report->cluster_id, SHOWN_LEN));
    return err;
}

static err_t install(const struct ksd_config *config)
{
    char archive[DISK_PATH_MAX], audit[DISK_PATH_MAX];
    const char *const keep[] = {config->path, config->node_key_file, config->backup_key_file, audit, NULL};
    err_t err = disk_path(audit, config->data_dir, audit_queue_file);
    if (err == E_OK)
        err = data_swap_finish(config->data_dir, keep, archive);
    if (err == E_OK)
        printf("Recovered. The old data is in %s.\nStart ksd, then join the other key servers.\n", archive);
    return err;
}

static bool recover_locked(const struct ksd_config *config, const struct service_user *user, bool confirmed)
{
    char why[REASON_MAX], at[ADDR_TEXT_MAX];
    struct restore_report report = {0};
    err_t err = user->has_data ? service_user_claim_dir(user, config->data_dir) : E_OK;
    if (err == E_OK)
        err = service_user_enter_with_key(user, config->node_key_file, false);
    if (err == E_OK && data_swap_is_pending(config->data_dir))
        puts("Completing an interrupted recovery.");
    else if (err == E_OK)
        err = build(config, confirmed, &report);
    if (err == E_OK)
        err = install(config);
    service_user_leave(user);
    /* Also after a failure, because reading may have rebuilt the store. */
    err_t owner_err = user->is_other ? data_owner_give(config->data_dir) : E_OK;
    if (err == E_OK && owner_err == E_OK)
        return true;
    if (report.running.addr.family != 0)
        snprintf(why, sizeof(why), "key server %s is still running; stop it, or rejoin it if it has a quorum",
                 endpoint_format(&report.running, at));
    else
        snprintf(why, sizeof(why), "%s", reason(err != E_OK ? err : owner_err));
    event(RECOVERY_FAILED, config->data_dir, why);
    return false;
}

bool offline_recover(const struct ksd_config *config, const struct service_user *user, bool confirmed)
{
    int lock;
    if (access(config->data_dir, F_OK) != 0) {
        event(RECOVERY_FAILED, config->data_dir, reason(E_NO_CLUSTER));
        return false;
    }
    if (data_lock(config->data_dir, &lock) != E_OK) {
        event(RECOVERY_FAILED, config->data_dir, "the directory is in use; stop ksd first");
        return false;
    }
    bool done = recover_locked(config, user, confirmed);
    if (lock >= 0)
        close(lock);
    return done;
}
