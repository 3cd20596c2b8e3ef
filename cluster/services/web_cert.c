/* web_cert.c - has the cluster CA issue the REST API's certificate if none is configured. A renewal keeps the
 * key, so that clients can pin it. */
#include <string.h>

#include "base/event.h"
#include "cluster/services/services.h"

static const char key_file[] = "api.key", cert_file[] = "api.crt";

static err_t load_or_create_key(struct cluster *c, const struct disk *batch, struct cert_key **out)
{
    struct own_key_place place = own_cert_key_place(c, batch);
    bool sealed;
    err_t err = own_key_load(&place, key_file, out, &sealed);
    if (err != E_NOT_FOUND)
        return err;
    err = cert_key_make(out);
    return err == E_OK ? own_key_store(&place, key_file, *out) : err;
}

static err_t load_or_issue(struct cluster *c, const struct disk *batch, const struct cert *ca,
                           const struct cert_key *key, const char *names, struct cert **out)
{
    struct cert_key *ca_key = NULL;
    uint64_t now_s = timekeeper_cert_time_s(c);
    if (own_cert_read_file(c, cert_file, out) == E_OK && cert_web_fits(*out, ca, key, names, now_s))
        return E_OK;
    cert_free(*out);
    *out = NULL;
    err_t err = authority_key(c, &ca_key);
    if (err == E_OK)
        err = cert_make_web(ca_key, ca, key, names, c->options.rng, now_s, out);
    cert_key_free(ca_key);
    return err == E_OK ? cert_store(*out, batch, c->data_dir, cert_file) : err;
}

static void on_saved(struct cluster *c, err_t err)
{
    (void)c;
    if (err != E_OK)
        event(FILE_NOT_SAVED, cert_file, err_text(err));
}

err_t cluster_web_certificate(struct cluster *c, const char *names, struct web_certificate *out)
{
    struct cert *ca = NULL, *cert = NULL;
    struct cert_key *key = NULL;
    if (c->state.ca.cert_len == 0 || files_is_pending(c, cert_file))
        return E_AGAIN;
    const struct disk *batch = files_begin(c);
    err_t err = authority_cert(c, &ca);
    if (err == E_OK)
        err = load_or_create_key(c, batch, &key);
    if (err == E_OK)
        err = load_or_issue(c, batch, ca, key, names, &cert);
    err = files_commit(c, err, on_saved);
    if (err == E_OK)
        err = cert_pem(cert, out->cert, sizeof(out->cert));
    size_t len = err == E_OK ? strlen(out->cert) : 0;
    if (err == E_OK)
        err = cert_pem(ca, out->cert + len, sizeof(out->cert) - len); /* Clients can inspect the issuer. */
    if (err == E_OK)
        err = cert_key_pem(key, out->key, sizeof(out->key));
    cert_key_free(key);
    cert_free(cert);
    cert_free(ca);
    return err;
}
