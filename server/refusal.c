#include "server/refusal.h"

#include <stdio.h>
#include <string.h>

#include "cluster/command/level.h"
#include "cluster/keys/ks_keys.h"
#include "cluster/state/ks_state.h"

/* All key servers must know the command: with both numbers. */
static void say_level(const struct cluster *cluster, char out[MAIL_TEXT_MAX])
{
    struct cluster_status status = {0};
    cluster_status(cluster, &status);
    unsigned needed = status.level_refused != 0 ? status.level_refused : KEYS_LEVEL;
    if (status.level < needed)
        snprintf(out, MAIL_TEXT_MAX,
                 "requires cluster level %u, but the cluster is at level %u; upgrade all key servers first",
                 needed, status.level);
}

static void say_primary(const struct cluster *cluster, char out[MAIL_TEXT_MAX])
{
    struct cluster_peer_status peers[KS_NODE_MAX];
    char text[ADDR_TEXT_MAX];
    snprintf(out, MAIL_TEXT_MAX, "no primary is currently elected");
    for (size_t i = cluster_peers(cluster, peers); i-- > 0;)
        if (peers[i].primary)
            snprintf(out, MAIL_TEXT_MAX, "the primary is %s", addr_format(&peers[i].node.address, text));
}

void refusal_keys_wait(const struct core *core, const char *group, char out[MAIL_TEXT_MAX])
{
    uint32_t silent = 0, all = 0;
    out[0] = '\0';
    if (core_push_silent(core, group, &silent, &all))
        snprintf(out, MAIL_TEXT_MAX, "a rekey is in progress; %u of %u members have not acknowledged it",
                 silent, all);
}

static void say_busy(const struct core *core, const struct mail *mail, char out[MAIL_TEXT_MAX])
{
    if (mail->kind == MAIL_REKEY)
        refusal_keys_wait(core, mail->group, out);
    if (mail->kind == MAIL_BACKUP)
        snprintf(out, MAIL_TEXT_MAX, "another backup or a snapshot is being written; retry in a few seconds");
    else if (mail->kind == MAIL_SIGNING_ROTATE)
        snprintf(out, MAIL_TEXT_MAX, "a signing key is being generated; retry in a few seconds");
    else if (mail->kind == MAIL_CERT_RENEW)
        snprintf(out, MAIL_TEXT_MAX, "this server is not connected to that key server");
    else if (mail->kind == MAIL_PROBE)
        snprintf(out, MAIL_TEXT_MAX, "another upstream request is in progress; retry in a few seconds");
    else if (mail->kind == MAIL_REKEY && out[0] == '\0')
        snprintf(out, MAIL_TEXT_MAX, "a rekey is being generated");
}

static void say_missing(const struct mail *mail, char out[MAIL_TEXT_MAX])
{
    char text[ID_TEXT_MAX];
    switch (mail->kind) {
    case MAIL_MEMBER_ADMIT:
        snprintf(out, MAIL_TEXT_MAX, "%.80s is not barred from group %s",
                 identity_format(&mail->identity, text), mail->group);
        break;
    case MAIL_ENROL_REVOKE:
        snprintf(out, MAIL_TEXT_MAX, "no member is enrolled at address %s", addr_format(&mail->member, text));
        break;
    case MAIL_ACCESS_DROP:
        snprintf(out, MAIL_TEXT_MAX, "no token has that name; see 'ksctl token list'");
        break;
    case MAIL_NODE_REMOVE:
    case MAIL_TRANSFER:
    case MAIL_PRIORITY:
    case MAIL_CERT_RENEW:
        snprintf(out, MAIL_TEXT_MAX, "no key server in this cluster has that ID; see 'ksctl cluster status'");
        break;
    default:
        break;
    }
}

/* Of what stays full until somebody makes room; a queue is not. */
static void say_full(const struct ks_state *state, const struct mail *mail, char out[MAIL_TEXT_MAX])
{
    if (mail->kind == MAIL_JOIN_TOKEN && state->token_count == JOIN_TOKEN_MAX)
        snprintf(out, MAIL_TEXT_MAX, "at most %d join tokens can be outstanding; each expires within an hour",
                 JOIN_TOKEN_MAX);
    else if (mail->kind == MAIL_MEMBER_REMOVE && state->barred.count >= BARRED_MAX)
        snprintf(out, MAIL_TEXT_MAX,
                 "at most %d members can be barred; free an entry with 'ksctl members admit'", BARRED_MAX);
    else if (mail->kind == MAIL_ACCESS_MAKE && state->access_count == ACCESS_TOKEN_MAX)
        snprintf(out, MAIL_TEXT_MAX, "at most %d API tokens can exist; remove one with 'ksctl token revoke'",
                 ACCESS_TOKEN_MAX);
    else if (mail->kind == MAIL_ENROL_TOKEN && state->psks.count >= PSK_MAX)
        snprintf(out, MAIL_TEXT_MAX, "at most %d pre-shared keys can exist; remove an unused one", PSK_MAX);
}

static void say_state(const struct cluster *cluster, const struct mail *mail, char out[MAIL_TEXT_MAX])
{
    if (!cluster_ready(cluster))
        snprintf(out, MAIL_TEXT_MAX, "this key server is not ready; see 'ksctl show readyz'");
    else if (mail->kind == MAIL_NODE_REMOVE)
        snprintf(out, MAIL_TEXT_MAX,
                 "cannot remove the primary or the leader; run 'ksctl cluster step-down' and 'ksctl cluster "
                 "transfer' first");
    else if (mail->kind == MAIL_STEP_DOWN)
        snprintf(out, MAIL_TEXT_MAX,
                 "no other key server is eligible to be primary, or an election is in progress");
    else if (mail->kind == MAIL_TRANSFER)
        snprintf(out, MAIL_TEXT_MAX,
                 "no other key server is eligible to be leader, or a transfer is in progress");
    else if (mail->kind == MAIL_REKEY)
        snprintf(out, MAIL_TEXT_MAX, "group %s has no keys yet", mail->group);
}

/* Whose keys the group has, as a command there is what is wanted. */
static void say_who_makes(const struct ks_state *state, const struct mail *mail, char out[MAIL_TEXT_MAX])
{
    char text[ADDR_TEXT_MAX];
    const struct ks_group *group = ks_state_group_by_name(state, mail->group);
    if (group != NULL && group->upstream.source.server_count != 0)
        snprintf(out, MAIL_TEXT_MAX,
                 "external key server %s generates the TEKs of group %s; run the command there",
                 addr_format(&group->upstream.source.servers[0], text), mail->group);
}

void refusal_text(const struct cluster *cluster, const struct core *core, const struct mail *mail, err_t err,
                  char out[MAIL_TEXT_MAX])
{
    char text[ADDR_TEXT_MAX];
    out[0] = '\0';
    if (err == E_UNSUPPORTED)
        say_level(cluster, out);
    else if (err == E_NOT_PRIMARY)
        say_primary(cluster, out);
    else if (err == E_AGAIN)
        say_busy(core, mail, out);
    else if (err == E_NOT_FOUND)
        say_missing(mail, out);
    else if (err == E_FULL)
        say_full(cluster_state(cluster), mail, out);
    else if (err == E_STATE)
        say_state(cluster, mail, out);
    else if (err == E_FOLLOWS)
        say_who_makes(cluster_state(cluster), mail, out);
    else if (err == E_EXISTS && mail->kind == MAIL_ACCESS_MAKE)
        snprintf(out, MAIL_TEXT_MAX,
                 "a token named %.63s already exists; remove it first with 'ksctl token revoke'", mail->text);
    else if (err == E_EXISTS && mail->kind == MAIL_ENROL_TOKEN)
        snprintf(out, MAIL_TEXT_MAX,
                 "that address already has a pre-shared key in the policy and does not need to enrol");
    else if (err == E_NOT_AUTHORIZED && mail->kind == MAIL_PROBE)
        snprintf(out, MAIL_TEXT_MAX, "no pre-shared key for %s; add that server's key to psk",
                 addr_format(&mail->server.addr, text));
    else if (err == E_NOT_AUTHORIZED && mail->kind == MAIL_ENROL_TOKEN)
        snprintf(out, MAIL_TEXT_MAX,
                 "that address is not in the member list of group %s; see 'ksctl policy show'", mail->group);
}
