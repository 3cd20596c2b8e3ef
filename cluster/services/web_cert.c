/* cluster_web.c - what the REST API shows to people where the deployment brings no certificate: one of the cluster's authority. Its key stays
 * when it is renewed, so that clients may pin it. */
#include <string.h>

#include "base/event.h"
#include "cluster/certs/own_key.h"
#include "cluster/cluster_admin.h"
#include "cluster/node/node.h"
#include "cluster/services/authority.h"

static const char key_name[] = "api.key", cert_name[] = "api.crt";

static err_t open_key(struct cluster *c, const struct disk *batch, struct cert_key **out)
{
    struct own_key_place place = {batch, c->options.rng, c->data_dir, c->node_id, c->options.node_key_file};
    bool sealed;
    err_t err = own_key_load(&place, key_name, out, &sealed);
    if (err != E_NOT_FOUND)
        return err;
    err = cert_key_make(out);
    return err == E_OK ? own_key_store(&place, key_name, *out) : err;
}

static err_t issue(struct cluster *c, const struct cert *ca, const struct cert_key *key, const char *names,
                   uint64_t now_s, struct cert **out)
{
    struct cert_key *ca_key = NULL;
    err_t err = authority_key(c, &ca_key);
    if (err == E_OK)
        err = cert_make_web(ca_key, ca, key, names, c->options.rng, now_s, out);
    cert_key_free(ca_key);
    return err;
}

/* The one on disk, if it can still be shown. */
static struct cert *stored(struct cluster *c, const struct cert *ca, const struct cert_key *key,
                           const char *names, uint64_t now_s)
{
    char path[DISK_PATH_MAX];
    struct cert *cert = NULL;
    if (disk_path(path, c->data_dir, cert_name) != E_OK || cert_load(path, &cert) != E_OK)
        return NULL;
    if (cert_web_fits(cert, ca, key, names, now_s))
        return cert;
    cert_free(cert);
    return NULL;
}

static void on_saved(struct cluster *c, err_t err)
{
    (void)c;
    if (err != E_OK)
        event(FILE_NOT_SAVED, cert_name, err_text(err));
}

err_t cluster_web_certificate(struct cluster *c, const char *names, struct web_certificate *out)
{
    struct cert *ca = NULL, *cert = NULL;
    struct cert_key *key = NULL;
    uint64_t now_s = timekeeper_cert_time_s(c);
    if (c->state.ca.cert_len == 0 || files_is_pending(c, cert_name))
        return E_AGAIN;
    const struct disk *batch = files_begin(c);
    err_t err = authority_cert(c, &ca);
    if (err == E_OK)
        err = open_key(c, batch, &key);
    if (err == E_OK)
        cert = stored(c, ca, key, names, now_s);
    if (err == E_OK && cert == NULL) {
        err = issue(c, ca, key, names, now_s, &cert);
        if (err == E_OK)
            err = cert_store(cert, batch, c->data_dir, cert_name);
    }
    err = files_commit(c, err, on_saved);
    if (err == E_OK)
        err = cert_pem(cert, out->cert, sizeof(out->cert));
    size_t len = err == E_OK ? strlen(out->cert) : 0;
    if (err == E_OK)
        err = cert_pem(ca, out->cert + len, sizeof(out->cert) - len); /* for who wants to see whose it is */
    if (err == E_OK)
        err = cert_key_pem(key, out->key, sizeof(out->key));
    cert_key_free(key);
    cert_free(cert);
    cert_free(ca);
    return err;
}
