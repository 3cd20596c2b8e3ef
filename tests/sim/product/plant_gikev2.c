/* plant_gikev2.c - a planted bug for each invariant of check_gikev2.c. */
#include <string.h>

#include "cluster/keys/key_download.h"
#include "cluster/keys/rekey_draft.h"
#include "server/gikev2/gikev2_internal.h"
#include "tests/sim/product/sim.h"

/* Sends an in-band rekey that bypasses the session's channel. */
static void send_rekey(struct sim_server *s, struct session *session, const struct push_content *content)
{
    struct writer w = writer_over(s->core->gikev2->body, sizeof(s->core->gikev2->body));
    struct payload_chain chain = ike2_body_begin(&w);
    struct ike2_context c = session_context(s->core, &session->path);
    struct secret wrap_key = {0};
    struct bytes send;
    if (ike2_session_can_request(&session->ike) && ike2_sa_wrap_key(&session->ike.sa, &wrap_key) == E_OK &&
        gsa_content_put(&chain, content, secret_view(&wrap_key), true) == E_OK &&
        ike2_session_request(&session->ike, &c, IKE2_GSA_INBAND_REKEY, writer_bytes(&w), &send) == E_OK)
        session_send_request(s->core, session, send);
    secret_close(&wrap_key);
}

/* hasty-rekey: the primary sends its draft in band. same-message-id: the Message ID never advances. */
void plant_gikev2_sealing(struct sim_server *s, struct rekey_draft *draft)
{
    struct session *session;
    if (s->sim->plant == PLANT_SAME_MESSAGE_ID)
        draft->sealing_kek.gsa.next_message_id = 0;
    if (s->sim->plant != PLANT_HASTY_REKEY || draft->command.group_id != s->sim->group_id ||
        draft->content.policy == NULL || draft->content.policy->has_kek)
        return;
    for (size_t at = 0; (session = map_next(&s->core->gikev2->sessions, &at)) != NULL;)
        if (session->channels[SESSION_GROUP_MAX - 1] != NULL)
            send_rekey(s, session, &draft->content);
}

/* The IKE SA of an evicted member stays open, and gets the keys that replace its own. */
static void keep_evicted(struct sim_server *s, const struct command *command)
{
    const struct ks_state *state = cluster_state(s->cluster);
    const struct ks_group *group = ks_state_group_by_name(state, SIM_GROUP);
    struct session *session;
    for (size_t at = 0; (session = map_next(&s->core->gikev2->sessions, &at)) != NULL;) {
        struct identity peer = identity_from_addr(&session->path.peer.addr);
        struct group_policy policy = {0};
        if (command->type == CMD_MEMBER_BARRED && identity_equal(&peer, &command->u.member_barred.identity)) {
            channel_close(session->channels[SESSION_GROUP_MAX - 1]);
            session->channels[SESSION_GROUP_MAX - 1] = session->updating = NULL;
        }
        if (command->type == CMD_KEYS_MADE && ks_group_member(group, &peer) == NULL &&
            key_download_build(state, group, cluster_wrap_key(s->cluster), NULL, PEER_LEVEL, CONTACT_WHOLE,
                               cluster_now_ms(s->cluster), &policy) == E_OK) {
            policy.has_kek = false;
            send_rekey(s, session, &(struct push_content){.seq = group->record.seq, .policy = &policy});
        }
        group_policy_close(&policy);
    }
}

/* open-channel: see keep_evicted. no-ppk: servers ignore require_ppk. */
void plant_gikev2_applied(struct sim_server *s, const struct command *command)
{
    struct ks_state *state = &s->cluster->state;
    if (s->sim->plant == PLANT_OPEN_CHANNEL)
        keep_evicted(s, command);
    if (s->sim->plant == PLANT_NO_PPK && state->group_count > 0)
        state->groups[0]->record.config.require_ppk = false;
}

/* resealed: a new primary repeats a GSA_REKEY with different bytes. */
void plant_gikev2_sending(const struct sim_server *s, uint8_t *datagram, size_t len)
{
    struct bytes sent = {datagram, len};
    if (s->sim->plant != PLANT_RESEALED || !gikev2_is_rekey(sent))
        return;
    const struct sim_datagram *committed = gikev2_find(s->sim, sent);
    if (committed != NULL && committed->epoch != s->sim->epoch)
        datagram[len - 1] ^= 1;
}

/* no-liveness: a member never sends a request under its IKE SA. */
void plant_gikev2_member(struct sim_member *m)
{
    if (m->sim->plant == PLANT_NO_LIVENESS && m->config.gikev2)
        m->agent.ike.gikev2_session.liveness_ms = m->agent.ike.gikev2_session.rekey_ms =
            m->agent.reports.due_ms = TIME_NEVER;
}
