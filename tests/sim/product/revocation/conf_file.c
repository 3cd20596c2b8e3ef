/* conf_file.c - scenarios in which a server reloads the psk section of its ksd.conf. */
#include <stdlib.h>

#include "server/policy/file_policy.h"
#include "tests/sim/product/revocation/world.h"

static void add_key(struct world *w, struct sim_server *s, const char *peer, uint64_t secret,
                    const char *names)
{
    struct config_psk *key = &s->config.psks[s->config.psk_count++];
    if (prefix_parse(&key->peer, peer) != E_OK)
        abort();
    snprintf(key->names, sizeof(key->names), "%s", names);
    secret_copy(&key->secret, &w->secrets[secret]);
}

/* The file has the keys of that policy. The extra key is an edit that concerns no router. */
static void reload(struct world *w, struct sim_server *s, const struct model_policy *policy, bool extra_key)
{
    char text[NAME_TEXT_MAX];
    run_until_ready(w);
    s->config.has_psks = true;
    s->config.psks = w->file_keys;
    s->config.psk_count = 0;
    for (int i = 0; i < ITEM_ANCHOR; i++)
        if (policy->items[i] != 0)
            add_key(w, s, item_text(i, text), policy->items[i], i == ITEM_WIDE_KEY ? pool_names : "");
    if (extra_key)
        add_key(w, s, "10.9.9.9", action_new_secret(w), "");
    sim_trace(w->sim, "server %d: reloads a file with %zu keys", s->index, s->config.psk_count);
    core_configure(s->core, &s->config);
    shell_turn_soon(s);
    SIM_UNTIL(w->sim, !s->core->file_policy->is_pending && !s->core->file_policy->in_flight);
}

static void delete_key_in_file(struct world *w, struct sim_server *s, int item)
{
    const struct model before = w->model;
    struct model_policy next = before.policy;
    next.items[item] = 0;
    w->pending++;
    reload(w, s, &next, false);
    w->action = "edit_file";
    model_set_policy(&w->model, &next);
    oracle_update(w, &before);
    w->pending--;
}

/* A router's key is deleted, in the file or by a request. After a request, the file still has the key and is reloaded.
 * The server may or may not have read the file since the key was written to it. */
bool scenario_conf_file(struct world *w, struct target t)
{
    struct sim_server *s = &w->sim->servers[draw(w, w->sim->server_count)];
    const struct model_policy without_key = w->model.policy;
    reload(w, s, &without_key, false);
    t.party = NULL;
    if (!ACT(w, set_host_key, t))
        return false;
    run_for(w, REGISTER_MS);
    t.party = w->parties[w->party_count - 1];
    const struct model_policy with_key = w->model.policy;
    bool was_read = draw(w, 2) == 0;
    if (was_read)
        reload(w, s, &with_key, false);
    if (was_read && draw(w, 2) == 0) {
        delete_key_in_file(w, s, ITEM_HOST_KEY + t.site);
    } else if (ACT(w, delete_key, t)) {
        run_for(w, draw(w, REKEY_GAP_MS));
        w->action = "reload_stale_file";
        reload(w, s, &with_key, draw(w, 2) == 0);
    }
    run_for(w, 2 * (uint64_t)REGISTER_MS);
    party_restart(t.party);
    return true;
}
