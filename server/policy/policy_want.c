/* policy_want.c - what a configuration says of the policy, as a document that can be compared with the cluster's. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/policy/policy_crl.h"
#include "server/policy/policy_parts.h"

struct policy_maker policy_maker_of(struct core *core)
{
    struct policy_port port = policy_port_of(core);
    return policy_port_maker(&port);
}

static void report_missing_key(const struct ks_state *state, const struct ksd_config *config,
                               char why[POLICY_TEXT_MAX])
{
    char text[PREFIX_TEXT_MAX];
    for (size_t i = 0; i < config->psk_count && why[0] == '\0'; i++) {
        const struct config_psk *psk = &config->psks[i];
        struct row_key key = psk_row_key(&psk->peer);
        const struct ks_psk *have = map_find(&state->psks, (struct bytes){key.data, key.len});
        if (psk->keep && (have == NULL || !psk_is_policy(&have->record)))
            snprintf(why, POLICY_TEXT_MAX, "psk %s: keep = true, but the cluster has no such key",
                     prefix_format(&psk->peer, text));
    }
}

err_t policy_of_config(struct core *core, const struct ksd_config *config, struct policy **out,
                       char why[POLICY_TEXT_MAX])
{
    struct policy_maker maker = policy_maker_of(core);
    struct anchor_record anchors[ANCHOR_MAX];
    size_t size = config->psk_count + 1;
    struct policy_psk_spec *psks = calloc(size, sizeof(*psks));
    err_t err = psks == NULL ? E_NO_MEMORY : E_OK;
    *out = NULL;
    why[0] = '\0';
    for (size_t i = 0; i < config->psk_count && err == E_OK; i++) {
        const struct config_psk *psk = &config->psks[i];
        struct bytes secret = psk->keep ? (struct bytes){0} : secret_view(&psk->secret);
        psks[i] = (struct policy_psk_spec){psk->peer, secret, psk->names};
    }
    for (size_t i = 0; i < config->anchor_count; i++) {
        anchors[i] = config->anchors[i].record;
        memcpy(anchors[i].set_by, core_node_id(core), NODE_ID_LEN);
        if (err == E_OK && config->anchors[i].keep_crl)
            err = policy_crl_keep(maker.state, &anchors[i], why);
    }
    struct policy_spec wanted = {
        .has_groups = config->has_groups,
        .has_psks = config->has_psks,
        .has_anchors = config->has_anchors,
        .has_signing = config->has_signing,
        .signing = {config->sign_alg, config->sign_alg == SIGN_RSA ? config->sign_bits : 0},
        .groups = config->groups,
        .group_count = config->group_count,
        .psks = psks,
        .psk_count = config->psk_count,
        .anchors = anchors,
        .anchor_count = config->anchor_count};
    if (err == E_OK)
        err = policy_make(&maker, &wanted, out);
    if (err == E_OK)
        (*out)->named_revision = config->revision;
    if (err == E_NOT_FOUND)
        report_missing_key(maker.state, config, why);
    if (err != E_OK && why[0] == '\0')
        snprintf(why, POLICY_TEXT_MAX, "%s", err_text(err));
    free(psks);
    return err;
}

err_t policy_of_config_step(struct core *core, const struct ksd_config *config, struct policy **out,
                            char why[POLICY_TEXT_MAX])
{
    struct ksd_config slice = *config;
    struct policy *part = NULL;
    size_t done = *out != NULL ? (*out)->psk_count : 0, left = config->psk_count - done;
    slice.psk_count = left < KEYS_PER_TURN ? left : KEYS_PER_TURN;
    if (*out == NULL)
        return policy_of_config(core, &slice, out, why);
    slice.psks += done;
    slice.group_count = slice.anchor_count = 0;
    err_t err = policy_of_config(core, &slice, &part, why);
    if (err == E_OK)
        err = policy_append_keys(*out, part);
    if (err != E_OK && why[0] == '\0')
        snprintf(why, POLICY_TEXT_MAX, "%s", err_text(err));
    policy_free(part);
    return err;
}

const char *policy_hits_text(const struct eviction_counts *hits, char out[POLICY_HITS_TEXT_MAX])
{
    if (hits->by_group + hits->by_list + hits->by_key == 0)
        snprintf(out, POLICY_HITS_TEXT_MAX, "no registered member loses access");
    else
        snprintf(out, POLICY_HITS_TEXT_MAX,
                 "members losing access: %u by group removal, %u by a member list, %u by a credential change",
                 hits->by_group, hits->by_list, hits->by_key);
    return out;
}
