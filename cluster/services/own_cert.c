#include "cluster/services/own_cert.h"

#include <string.h>

#include "cluster/certs/own_key.h"
#include "cluster/node/node.h"
#include "cluster/services/authority.h"
#include "cluster/services/services.h"

static const char next_key_name[] = "cluster-next.key";

static err_t load_named(const struct cluster *c, const char *name, struct cert **out)
{
    char path[DISK_PATH_MAX];
    err_t err = disk_path(path, c->data_dir, name);
    return err == E_OK ? cert_load(path, out) : err;
}

static struct own_key_place key_place(const struct cluster *c, const struct disk *disk)
{
    return (struct own_key_place){disk, c->options.rng, c->data_dir, c->node_id, c->options.node_key_file};
}

/* In the middle of an upgrade: the older build may be put back, and reads PEM alone. */
bool own_cert_needs_plain_key(const struct cluster *c)
{
    return c->state.node_count > 1 && c->state.level < SEALED_KEY_LEVEL;
}

static err_t store_key(struct cluster *c, const struct disk *disk, const char *name,
                       const struct cert_key *key)
{
    struct own_key_place place = key_place(c, disk);
    bool plain = own_cert_needs_plain_key(c);
    err_t err = plain ? cert_key_store(key, disk, c->data_dir, name) : own_key_store(&place, name, key);
    c->services->cert.key_plain = err == E_OK ? plain : c->services->cert.key_plain;
    return err;
}

err_t own_cert_store_key(struct cluster *c, const struct disk *disk, const struct cert_key *key)
{
    return store_key(c, disk, OWN_KEY_FILE, key);
}

static err_t load_key(struct cluster *c, const char *name, struct cert_key **out)
{
    struct own_key_place place = key_place(c, c->disk);
    bool sealed = false;
    err_t err = own_key_load(&place, name, out, &sealed);
    c->services->cert.key_plain = err == E_OK ? !sealed : c->services->cert.key_plain;
    return err;
}

/* The next key is on disk before its certificate: after a crash between the two files it is found there. */
static err_t key_of(struct cluster *c, const struct cert *cert, struct cert_key **out)
{
    err_t err = load_key(c, OWN_KEY_FILE, out);
    if (err == E_OK && cert_has_key(cert, *out))
        return E_OK;
    cert_key_free(*out);
    *out = NULL;
    err_t why = err == E_OK ? E_BAD_KEY : err;
    err = load_key(c, next_key_name, out);
    if (err == E_OK && !cert_has_key(cert, *out))
        err = E_BAD_KEY;
    if (err == E_NOT_FOUND)
        return why;
    return err == E_OK ? own_cert_store_key(c, c->disk, *out) : err;
}

err_t own_cert_load(struct cluster *c, struct cert **cert, struct cert_key **key)
{
    err_t err = load_named(c, CLUSTER_CERT_FILE, cert);
    return err == E_OK ? key_of(c, *cert, key) : err;
}

err_t own_cert_read(const struct cluster *c, struct cert **cert, struct cert_key **key)
{
    struct own_key_place place = key_place(c, c->disk);
    bool sealed;
    err_t err = load_named(c, CLUSTER_CERT_FILE, cert);
    if (err == E_OK)
        err = own_key_load(&place, OWN_KEY_FILE, key, &sealed);
    return err == E_OK && !cert_has_key(*cert, *key) ? E_BAD_KEY : err;
}

err_t own_cert_open_tls(struct cluster *c, struct transport_tls **out)
{
    char path[DISK_PATH_MAX];
    struct cert *cert = NULL, *cas[CERT_CA_COUNT_MAX];
    struct cert_key *key = NULL;
    size_t count = 0;
    err_t err = disk_path(path, c->data_dir, CLUSTER_CA_FILE);
    if (err == E_OK)
        err = cert_load_all(path, cas, &count);
    if (err == E_OK)
        err = own_cert_load(c, &cert, &key);
    if (err == E_OK)
        err = transport_tls_open(out, cert, key, (const struct cert *const *)cas, count);
    if (err == E_OK)
        cert_describe(cert, &c->services->cert.shown);
    for (size_t i = 0; i < count; i++)
        cert_free(cas[i]);
    cert_free(cert);
    cert_key_free(key);
    return err;
}

err_t own_cert_reload(struct cluster *c)
{
    struct transport_tls *tls = NULL;
    err_t err = own_cert_open_tls(c, &tls);
    return err == E_OK ? raft_transport_renew(c->transport, tls) : err;
}

bool own_cert_is_current(const struct cluster *c)
{
    struct cert *cert = NULL;
    bool current = load_named(c, CLUSTER_CERT_FILE, &cert) == E_OK && authority_check_issuer(c, cert) == E_OK;
    cert_free(cert);
    return current;
}

err_t own_cert_replace(struct cluster *c, const struct cert *cert, const struct cert_key *key,
                       cluster_saved_fn done)
{
    const struct disk *batch = files_begin(c);
    err_t err = cert_has_key(cert, key) ? authority_check_issuer(c, cert) : E_BAD_KEY;
    if (err == E_OK)
        err = store_key(c, batch, next_key_name, key);
    if (err == E_OK)
        err = cert_store(cert, batch, c->data_dir, CLUSTER_CERT_FILE);
    if (err == E_OK)
        err = own_cert_store_key(c, batch, key);
    if (err == E_OK)
        err = files_remove(c, next_key_name);
    return files_commit(c, err, done);
}

bool own_cert_exists(const struct cluster *c)
{
    char path[DISK_PATH_MAX];
    struct cert *cert = NULL;
    bool has = disk_path(path, c->data_dir, CLUSTER_CERT_FILE) == E_OK && cert_load(path, &cert) == E_OK;
    cert_free(cert);
    return has;
}

static void on_certificate_saved(struct cluster *c, err_t err)
{
    if (err != E_OK)
        fatal_stop(c, err, "cannot save the node certificate");
}

/* The certificate comes last: where it is, the others are. */
static err_t store_certificate(struct cluster *c, const struct cert_key *key, const struct cert *ca,
                               const struct cert *cert)
{
    const struct disk *batch = files_begin(c);
    err_t err = own_cert_store_key(c, batch, key);
    if (err == E_OK)
        err = cert_store(ca, batch, c->data_dir, CLUSTER_CA_FILE);
    if (err == E_OK)
        err = cert_store(cert, batch, c->data_dir, CLUSTER_CERT_FILE);
    return files_commit(c, err, on_certificate_saved);
}

err_t own_cert_create(struct cluster *c)
{
    struct cert_key *key = NULL;
    struct cert *ca = NULL, *cert = NULL;
    struct cert_name name;
    uint8_t csr[CERT_DER_MAX];
    size_t len = 0;
    memcpy(name.cluster_id, c->state.cluster.cluster_id, CLUSTER_ID_LEN);
    memcpy(name.node_id, c->node_id, NODE_ID_LEN);
    err_t err = cert_key_make(&key);
    if (err == E_OK)
        err = cert_request_make(key, &name, csr, &len);
    if (err == E_OK)
        err = authority_issue(c, (struct bytes){csr, len}, c->node_id, &ca, &cert);
    if (err == E_OK)
        err = store_certificate(c, key, ca, cert);
    cert_key_free(key);
    cert_free(ca);
    cert_free(cert);
    return err;
}
