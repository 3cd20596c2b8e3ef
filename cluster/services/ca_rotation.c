/* cluster_ca.c - drives the life cycle of the cluster CA; cluster/state/ks_ca.c holds the replicated part. */
#include <string.h>

#include "base/event.h"
#include "cluster/certs/own_key.h"
#include "cluster/node/node.h"
#include "cluster/state/ks_ca.h"

enum { CHECK_MS = 200, RETRY_MS = 10000, DAY_S = 86400 };

const char cluster_ca_file[] = "ca.crt";

static err_t open_cert(const struct ca_record *ca, struct cert **out)
{
    return cert_open((struct bytes){ca->cert, ca->cert_len}, out);
}

err_t cluster_ca_cert(const struct cluster *c, struct cert **out)
{
    return open_cert(&c->state.ca, out);
}

err_t cluster_ca_key(const struct cluster *c, struct cert_key **out)
{
    uint8_t pkcs8[CERT_KEY_MAX];
    size_t len = 0;
    err_t err = ks_ca_open(&c->state, c->wrap, pkcs8, &len);
    if (err == E_OK)
        err = cert_key_open((struct bytes){pkcs8, len}, out);
    secret_wipe(pkcs8, sizeof(pkcs8));
    return err;
}

/* Zeros before there is a CA. */
static const struct node_cert *validity(struct cluster *c)
{
    struct cert *cert = NULL;
    bool cached =
        c->authority.validity.not_after_s != 0 && c->authority.validity_step == c->state.rollover.step;
    if (!cached && cluster_ca_cert(c, &cert) == E_OK) {
        cert_describe(cert, &c->authority.validity);
        c->authority.validity_step = c->state.rollover.step;
    }
    cert_free(cert);
    return &c->authority.validity;
}

static err_t make_ca(struct cluster *c, bool same_key, struct ca_record *out)
{
    struct cert_key *key = NULL;
    struct cert *cert = NULL;
    uint8_t pkcs8[CERT_KEY_MAX];
    size_t len = 0;
    uint64_t now_s = cluster_cert_time_s(c), from_s = validity(c)->not_before_s + CERT_BACKDATE_S;
    /* A renewal keeps the start date, in case it was triggered by a clock that is ahead. */
    if (!same_key || from_s > now_s)
        from_s = now_s;
    err_t err = same_key ? cluster_ca_key(c, &key) : cert_key_make(&key);
    if (err == E_OK)
        err = cert_make_ca(key, c->state.cluster.cluster_id, c->options.rng, from_s,
                           (unsigned)((now_s - from_s) / DAY_S) + CERT_CA_DAYS, &cert);
    if (err == E_OK)
        err = cert_key_encode(key, pkcs8, &len);
    if (err == E_OK)
        err = ks_ca_seal(&c->state, c->wrap, c->options.rng, cert_der(cert), (struct bytes){pkcs8, len}, out);
    secret_wipe(pkcs8, sizeof(pkcs8));
    cert_key_free(key);
    cert_free(cert);
    return err;
}

err_t cluster_make_authority(struct cluster *c, struct command *command)
{
    command->type = CMD_CA_SET;
    return make_ca(c, false, &command->u.ca_set.ca);
}

static err_t replace(struct cluster *c, bool same_key, cluster_done_fn done, void *context)
{
    struct command command = {.type = CMD_CA_REPLACE,
                              .time_ms = cluster_now_ms(c),
                              .u.ca_replace = {.step = c->state.rollover.step, .same_key = same_key}};
    err_t err = make_ca(c, same_key, &command.u.ca_replace.next.ca);
    return err == E_OK ? cluster_propose(c, &command, done, context) : err;
}

err_t cluster_ca_rotate(struct cluster *c, cluster_done_fn done, void *context)
{
    return cluster_ready(c) ? replace(c, false, done, context) : E_STATE;
}

static void on_proposed(void *context, const struct apply_result *result)
{
    struct cluster *c = context;
    (void)result; /* The next check repeats it if necessary. */
    c->authority.proposed = false;
}

/* Early enough that no API certificate is cut short. A CA from the future was created under a wrong clock. */
static bool is_renewal_due(struct cluster *c)
{
    const struct node_cert *ca = validity(c);
    uint64_t now_s = cluster_cert_time_s(c);
    return ca->not_after_s != 0 &&
           (now_s + (uint64_t)CERT_WEB_DAYS * DAY_S >= ca->not_after_s || now_s + DAY_S < ca->not_before_s);
}

static void on_trust_saved(struct cluster *c, err_t err)
{
    if (c->stopping || c->dead)
        return;
    if (err == E_OK && cluster_file_is_pending(c, OWN_KEY_FILE))
        return; /* The certificate files are changing, so the next check starts over. */
    if (err == E_OK)
        err = cluster_cert_reload(c);
    if (err == E_OK) {
        c->authority.saved_step = c->authority.saving_step;
        return;
    }
    event(FILE_NOT_SAVED, cluster_ca_file, err_text(err));
    c->authority.check_ms = cluster_mono_ms(c) + RETRY_MS;
}

/* Both CAs share one file, so that a crash cannot leave a mixed pair. */
static void save_trust(struct cluster *c)
{
    const struct ca_record *cas[] = {&c->state.ca, &c->state.rollover.other};
    char text[CERT_FILE_MAX] = "";
    err_t err = E_OK;
    for (size_t i = 0; i < ARRAY_LEN(cas) && cas[i]->cert_len != 0 && err == E_OK; i++) {
        struct cert *cert = NULL;
        err = open_cert(cas[i], &cert);
        if (err == E_OK)
            err = cert_pem(cert, text + strlen(text), sizeof(text) - strlen(text));
        cert_free(cert);
    }
    c->authority.saving_step = c->state.rollover.step;
    if (err == E_OK)
        cluster_save(c, cluster_ca_file, bytes_of_text(text), on_trust_saved);
    else
        on_trust_saved(c, err);
}

/* A repeated confirmation ends a phase whose last missing server was removed. */
static bool is_confirmation_due(const struct cluster *c)
{
    bool complete = true;
    for (size_t i = 0; i < c->state.node_count; i++)
        complete &= ca_rollover_is_confirmed(&c->state.rollover, c->state.nodes[i].id);
    return complete || !ca_rollover_is_confirmed(&c->state.rollover, c->node_id);
}

static void confirm(struct cluster *c)
{
    c->authority.reissue = cluster_has_peers(c) && !cluster_cert_is_current(c);
    if (c->authority.reissue)
        return;
    struct command command = {
        .type = CMD_CA_CONFIRM, .time_ms = cluster_now_ms(c), .u.ca_confirm.step = c->state.rollover.step};
    memcpy(command.u.ca_confirm.node_id, c->node_id, NODE_ID_LEN);
    c->authority.proposed = cluster_propose(c, &command, on_proposed, c) == E_OK;
}

void cluster_ca_keep(struct cluster *c)
{
    const struct ca_rollover *rollover = &c->state.rollover;
    uint64_t now_ms = cluster_mono_ms(c);
    if (!cluster_ready(c) || c->state.level < CA_ROLLOVER_LEVEL || c->authority.proposed ||
        now_ms < c->authority.check_ms || (cluster_has_peers(c) && c->transport == NULL) ||
        cluster_file_is_pending(c, cluster_ca_file) || cluster_file_is_pending(c, OWN_KEY_FILE))
        return;
    c->authority.check_ms = now_ms + CHECK_MS;
    if (cluster_has_peers(c) && c->authority.saved_step != rollover->step)
        save_trust(c);
    else if (rollover->phase != CA_STABLE && is_confirmation_due(c))
        confirm(c);
    else if (rollover->phase == CA_STABLE && cluster_leads(c) && is_renewal_due(c))
        c->authority.proposed = replace(c, true, on_proposed, c) == E_OK;
}

void cluster_ca_log(const struct cluster *c, const struct command *applied)
{
    static const char *const phases[] = {
        [CA_STABLE] = "rotation complete; the previous CA is no longer trusted",
        [CA_DISTRIBUTING] = "rotation started; waiting for every key server to trust the new CA",
        [CA_REISSUING] = "the new CA is in use; waiting for every key server to replace its certificate",
    };
    bool renewed = applied->type == CMD_CA_REPLACE && applied->u.ca_replace.same_key;
    event(CLUSTER_CA_CHANGED,
          renewed ? "certificate renewed for ten years" : phases[c->state.rollover.phase]);
}
