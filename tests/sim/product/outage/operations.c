/* operations.c - the group's policy, and the key operation that precedes an outage. */
#include <string.h>

#include "tests/sim/product/outage/trial.h"

enum {
    SHORT_RESERVE_S = 300, /* to twice as much */
    SHORT_TEK_S = 600,     /* without a reserve; to three times as much */
    THREE_DAYS_S = 259200,
    REPLAY_WINDOW_MS = 5000,
    USUAL_WINDOW_MS = 60000, /* Clocks drift for longer with the usual timers. */
    FIRST_KEYS_MS = 5000,
    RETRANSMISSIONS_MS = 31000, /* A rekey without acknowledgements has ended. */
    COMMIT_MS = 2000,           /* Followers have learned of a commit from the next heartbeat. */
};

/* The outage may begin before the answer arrives, so the call is never freed. */
static void request(struct trial *t, const char *method, const char *path, json_t *body)
{
    struct rest_call *call = sim_alloc(sizeof(*call));
    *call = (struct rest_call){
        .method = method, .request = body, .server = &t->sim->servers[draw(t, t->sim->server_count)]};
    snprintf(call->path, sizeof(call->path), "%s", path);
    t->requested_ms = t->sim->now_ms;
    rest_start(call);
}

void operations_answered(struct rest_call *call)
{
    struct trial *t = call->server->sim->outage;
    bool interrupted = t->outage.began_ms != 0 && strcmp(call->method, "GET") != 0;
    EXPECT(t, "request", call->status < 300 || interrupted, "%s returns %s", call->path,
           json_dumps(call->response, 0));
}

static void patch_group(struct trial *t, json_t *group)
{
    request(t, "PATCH", "/v1/policy", json_pack("{s:{s:o}}", "groups", SIM_GROUP, group));
}

/* Most groups get the shortest lifetimes that their reserve allows. */
static json_t *timers(struct trial *t, uint32_t reserve_s)
{
    bool slack = settings_are(SETTINGS_VARIED) && reserve_s < THREE_DAYS_S && draw(t, 3) == 0;
    t->reserve_s = reserve_s;
    t->tek_s =
        reserve_s != 0 ? 2 * reserve_s + draw(t, slack ? reserve_s : 0) : SHORT_TEK_S * (1 + draw(t, 3));
    t->kek_s = 2 * t->tek_s + draw(t, slack ? t->tek_s : 0);
    return json_pack("{s:{s:i, s:i}, s:{s:i}}", "tek", "reserve_s", (int)reserve_s, "lifetime_s",
                     (int)t->tek_s, "kek", "lifetime_s", (int)t->kek_s);
}

static json_t *transform(struct trial *t, bool gcm)
{
    t->gcm = gcm;
    t->used_gcm |= gcm;
    return json_pack("{s:s, s:i}", "transform", gcm ? "aes128-gcm16" : "aes128-sha256", "sid_bits",
                     !gcm      ? 0
                     : t->xfrm ? 12
                               : 16);
}

/* Every ACL protects the simulated traffic. */
static json_t *acl(struct trial *t)
{
    return json_pack("[{s:s, s:s}, {s:o, s:s}]", "src", "192.168.0.0/16", "dst", "192.168.0.0/16", "src",
                     json_sprintf("172.16.%u.0/24", draw(t, 256)), "dst", "172.17.0.0/16");
}

void operations_create_group(struct trial *t)
{
    const struct group_config usual = settings_group(2 * (SHORT_RESERVE_S + draw(t, SHORT_RESERVE_S)));
    json_t *group = settings_json(&usual);
    t->sets_window = chosen(t, WITH_CBC_REPLAY) || chosen(t, WITH_GCM_REPLAY);
    t->gcm = usual.sid_bits != 0;
    t->reserve_s = usual.reserve_s;
    t->tek_s = usual.tek_lifetime_s;
    t->kek_s = usual.kek_lifetime_s;
    bool needs_user = t->sets_window && (chosen(t, WITH_GCM_REPLAY) || chosen(t, WITH_THREE_DAYS));
    t->xfrm = !needs_user && (!settings_are(SETTINGS_VARIED) || draw(t, 3) != 0);
    json_t *changes = chosen(t, WITH_USUAL)
                          ? json_pack("{s:{}}", "tek")
                          : timers(t, chosen(t, WITH_SHORT) ? SHORT_RESERVE_S + draw(t, SHORT_RESERVE_S)
                                      : chosen(t, WITH_THREE_DAYS) ? THREE_DAYS_S
                                                                   : 0);
    json_object_update_new(changes, json_pack("{s:i, s:s, s:o}", "identity", (int)sim_group_number,
                                              "protocol", choices_name(t, PROTOCOL), "policy", acl(t)));
    if (!chosen(t, WITH_USUAL_CIPHER)) {
        json_object_update_new(json_object_get(changes, "tek"),
                               transform(t, chosen(t, WITH_GCM) || chosen(t, WITH_GCM_REPLAY)));
        json_object_del(group, "replay");
    }
    if (chosen(t, WITH_CBC))
        json_object_set_new(changes, "replay", json_pack("{s:i}", "window_ms", 0));
    if (t->sets_window)
        json_object_set_new(
            changes, "replay",
            json_pack("{s:i}", "window_ms", chosen(t, WITH_USUAL) ? USUAL_WINDOW_MS : REPLAY_WINDOW_MS));
    if (chosen(t, WITH_MULTICAST))
        json_object_update_recursive(changes,
                                     json_pack("{s:{s:s, s:s}, s:{s:s}}", "rekey", "transport", "multicast",
                                               "address", "239.1.1.1", "kek", "ack", "none"));
    json_object_update_recursive(group, changes);
    request(t, "PATCH", "/v1/policy",
            json_pack("{s:{s:{s:s}}, s:{s:o}}", "psk", "10.1.30.0/24", "secret", SITE_SECRET, "groups",
                      SIM_GROUP, group));
    advance(t, FIRST_KEYS_MS);
    t->requested_ms = 0;
}

void operations_proposed(struct sim_server *server, const struct command *command)
{
    struct trial *t = server->sim->outage;
    const struct cmd_keys_made *made = &command->u.keys_made;
    if (command->type == CMD_PUSH_DONE)
        t->confirmed_ms = MIN(t->confirmed_ms, t->sim->now_ms + COMMIT_MS);
    if (command->type != CMD_KEYS_MADE)
        return;
    if (made->is_reset) {
        char causes[RESET_CAUSES_TEXT_MAX];
        const struct ks_group *group = ks_state_group_by_name(cluster_state(server->cluster), SIM_GROUP);
        EXPECT(t, "no needless reset", t->evicted != 0 || t->needs_sender_ids || t->keys_expired,
               "the group is reset: %s", reset_causes_format(group->keys.reset_causes, causes));
        tally("reset because", t->evicted != 0       ? "a member was removed"
                               : t->needs_sender_ids ? "members needed new sender IDs"
                                                     : "the keys had expired");
    }
    if (made->rekey.has_kek)
        t->kek_proposed_ms = t->sim->now_ms;
    if (!made->rekey.has_tek)
        return;
    t->tek_proposed_ms = t->sim->now_ms;
    if (follows_request(t))
        t->requested_spi = made->rekey.tek.spi;
    t->confirmed_ms = t->sim->now_ms + RETRANSMISSIONS_MS;
    /* A unicast G-IKEv2 group evicts a member by an in-band replacement instead of a reset. */
    t->reset_spi = made->is_reset || (made->replaces && chosen(t, WITH_EVICTION)) ? made->rekey.tek.spi : 0;
}

/* The proposal of a renewal is the worst moment for an outage: the members have the least time left. */
static void await_proposal(struct trial *t, const uint64_t *proposed_ms)
{
    uint64_t start_ms = t->sim->now_ms, limit_ms = start_ms + 4 * SECOND_MS * t->kek_s;
    while (*proposed_ms <= start_ms)
        EXPECT(t, "renewal", sim_step(t->sim, limit_ms), "none within %u s", 4 * t->kek_s);
}

static void evict(struct trial *t)
{
    char path[PATH_TEXT_MAX], address[ADDR_TEXT_MAX];
    struct trial_site *site = sites_draw(t, t->in_service & ~t->cut_off);
    t->evicted |= 1U << site->index;
    t->in_service &= ~t->evicted;
    host_stop(&site->host);
    snprintf(path, sizeof(path), "/v1/groups/" SIM_GROUP "/members/%s/remove",
             addr_format(&site->host.config.local.addr, address));
    request(t, "POST", path, NULL);
}

void operations_begin(struct trial *t, enum choice operation)
{
    switch (operation) {
    case WITH_RENEWAL:
        await_proposal(t, &t->tek_proposed_ms);
        break;
    case WITH_KEK_RENEWAL:
        await_proposal(t, &t->kek_proposed_ms);
        break;
    case WITH_REKEY:
        request(t, "POST", "/v1/groups/" SIM_GROUP "/rekey", json_pack("{s:b}", "replace", draw(t, 2)));
        break;
    case WITH_POLICY:
        patch_group(t, draw(t, 2) == 0 || (t->xfrm && t->sets_window) || !settings_are(SETTINGS_VARIED)
                           ? json_pack("{s:o}", "policy", acl(t))
                           : json_pack("{s:o}", "tek", transform(t, !t->gcm)));
        t->needs_sender_ids |= t->gcm;
        break;
    case WITH_RAISE:
        patch_group(t, timers(t, t->reserve_s + SHORT_RESERVE_S + draw(t, SHORT_RESERVE_S)));
        break;
    case WITH_EVICTION:
        evict(t);
        break;
    case WITH_REGISTRATION:
        if (t->site_count < SIM_MEMBER_MAX)
            sites_add(t);
        break;
    default:
        break;
    }
}
