/* config_trust.c - certificates of ksd.conf: the authorities whose members are believed (trust_anchors),
 * which are the cluster's, and this server's own (ike.certificate, ike.private_key), which is its own alone.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "proto/crypto/crl_index.h"
#include "server/config/config.h"
#include "server/config/config_file.h"

static const char *const anchor_names[] = {"name", "file",     "crl_file",     "certificate",
                                           "crl",  "keep_crl", "crl_replaces", NULL};

static const struct config_file anchor_file = {"trust_anchors", "certificates and CRLs, 24 MiB at most",
                                               X509_CRL_MAX, false};
static const struct config_file crl_file = {CONFIG_CRL_KEY, "CRLs, 24 MiB at most", X509_CRL_MAX, false};
static const struct config_file chain_file = {"ike.certificate", "certificates, 256 KiB at most",
                                              X509_PEM_MAX, false};
static const struct config_file key_file = {"ike.private_key", "a private key, 16 KiB at most", 16384, true};

enum { FOUND_MAX = CRL_INDEX_CRL_MAX };
_Static_assert((int)FOUND_MAX <= (int)X509_FILE_CA_MAX, "an anchor keeps all certificates of its file");
_Static_assert(CRL_INDEX_ENTRY_MAX *CRL_MARK_LEN + CRL_INDEX_CRL_MAX * CRL_SUMMARY_LEN_MAX < ANCHOR_CRL_MAX,
               "the largest CRL index fits in an anchor");

/* What a file gave of the kind that is wanted, copied. */
struct found {
    enum x509_kind kind;
    uint8_t *data[FOUND_MAX]; /* heap */
    struct bytes der[FOUND_MAX];
    size_t count; /* all that were there, also beyond the bound */
};

static err_t take(void *context, enum x509_kind kind, struct bytes der)
{
    struct found *found = context;
    if (kind != found->kind || found->count++ >= FOUND_MAX)
        return E_OK;
    size_t i = found->count - 1;
    found->data[i] = malloc(der.len);
    if (found->data[i] == NULL)
        return E_NO_MEMORY;
    memcpy(found->data[i], der.data, der.len);
    found->der[i] = (struct bytes){found->data[i], der.len};
    return E_OK;
}

static void found_close(struct found *found)
{
    for (size_t i = 0; i < FOUND_MAX; i++) {
        if (found->data[i] != NULL)
            secret_wipe(found->data[i], found->der[i].len);
        free(found->data[i]);
    }
    *found = (struct found){0};
}

/* At least one, and max at most. On an error nothing is left to close. */
static err_t find_in(const struct conf_node *node, const struct config_file *kind, const char *path,
                     struct bytes data, size_t max, struct found *found, struct conf_error *error)
{
    err_t err = x509_read(data, take, found);
    if (err == E_OK && found->count >= 1 && found->count <= max)
        return E_OK;
    size_t count = found->count;
    const char *word = found->kind == X509_KIND_KEY ? "private key" : "certificate";
    found_close(found);
    if (err == E_NO_MEMORY)
        return err;
    if (err != E_OK && err != E_CERT)
        return conf_fail(node, error, "%s \"%.120s\": %s", kind->key, path, err_text(err));
    char hint[X509_HINT_MAX];
    return conf_fail(node, error, "%s \"%.120s\": expected %s%s, found %zu%s%s", kind->key, path,
                     max == 1 ? "one " : "1 to 4 ", word, count, count == 0 ? ": it " : "",
                     count == 0 ? x509_file_hint(data, hint) : "");
}

static err_t find(struct ksd_config *config, const struct conf_node *node, const struct config_file *kind,
                  const char *path, size_t max, struct found *found, struct conf_error *error)
{
    uint8_t *data = NULL;
    size_t len = 0;
    err_t err = config_file_read(config, node, kind, path, &data, &len, error);
    if (err != E_OK)
        return err;
    err = find_in(node, kind, path, (struct bytes){data, len}, max, found, error);
    secret_wipe(data, len);
    free(data);
    return err;
}

/* ---- trust_anchors ---- */

/* "/etc/quorate/company-ca.pem" is "company-ca". */
static void name_of_file(const char *path, char out[ANCHOR_NAME_MAX])
{
    const char *slash = strrchr(path, '/');
    const char *base = slash != NULL ? slash + 1 : path;
    const char *dot = strrchr(base, '.');
    size_t len = dot != NULL && dot != base ? (size_t)(dot - base) : strlen(base);
    if (len >= ANCHOR_NAME_MAX)
        len = ANCHOR_NAME_MAX - 1;
    memcpy(out, base, len);
    out[len] = '\0';
}

/* Where an anchor's certificate and its list are: files, or PEM that stands in the configuration itself. */
struct anchor_source {
    char file[CONFIG_PATH_MAX]; /* for errors, the name where there is no file */
    bool keep_crl;
    const char *cert; /* NULL: in the file */
    const char *crl;
};

static err_t read_group(const struct conf_node *item, struct anchor_record *record,
                        struct anchor_source *source, struct conf_error *error)
{
    err_t err = conf_only(item, anchor_names, error);
    if (err == E_OK)
        err = conf_long_text(item, "certificate", &source->cert, error);
    if (err == E_OK)
        err = conf_long_text(item, "crl", &source->crl, error);
    if (err == E_OK)
        err = conf_text(item, "file", source->cert == NULL, source->file, sizeof(source->file), error);
    if (err == E_OK)
        err = conf_bool(item, "keep_crl", false, &source->keep_crl, error);
    if (err == E_OK)
        err =
            conf_text(item, "crl_replaces", false, record->crl_replaces, sizeof(record->crl_replaces), error);
    if (err == E_OK)
        err = conf_text(item, "name", source->cert != NULL, record->name, sizeof(record->name), error);
    if (err == E_OK && ((source->cert != NULL && source->file[0] != '\0') ||
                        (source->crl != NULL && conf_has(item, "crl_file"))))
        return conf_fail(item, error, "trust_anchors: expected either a file name or inline PEM text");
    return err;
}

static err_t read_names(const struct conf_node *item, struct anchor_record *record,
                        struct anchor_source *source, struct conf_error *error)
{
    err_t err = conf_count(item) == 0 ? conf_item_text(item, source->file, sizeof(source->file), error)
                                      : read_group(item, record, source, error);
    if (err == E_OK && record->name[0] == '\0')
        name_of_file(source->file, record->name);
    if (err == E_OK && source->cert != NULL)
        memcpy(source->file, record->name, sizeof(record->name));
    return err == E_OK ? config_name_check(item, "trust_anchors", record->name, error) : err;
}

static err_t check_anchor(const struct conf_node *item, const char *file, struct bytes cert,
                          struct anchor_record *record, struct conf_error *error)
{
    struct x509_facts facts;
    err_t err = cert.len <= ANCHOR_CERT_MAX ? x509_look(cert, &facts) : E_LIMIT;
    if (err != E_OK)
        return conf_fail(item, error, "trust_anchors \"%.120s\": %s", file, err_text(err));
    if (!facts.is_ca)
        return conf_fail(item, error, "trust_anchors \"%.120s\": \"%.120s\" is not a CA certificate", file,
                         facts.subject);
    memcpy(record->fingerprint, facts.fingerprint, sizeof(record->fingerprint));
    return E_OK;
}

/* Copies the anchor, its chain and its CRLs into one block, which the record borrows. */
static err_t keep(struct config_anchor *anchor, const struct bytes *certs, size_t count, struct bytes crl)
{
    size_t len = certs[0].len;
    for (size_t i = 1; i < count; i++)
        len += certs[i].len;
    anchor->der = malloc(len + crl.len);
    if (anchor->der == NULL)
        return E_NO_MEMORY;
    struct writer w = writer_over(anchor->der, len + crl.len);
    for (size_t i = 0; i < count; i++)
        write_bytes(&w, certs[i]);
    write_bytes(&w, crl);
    anchor->record.cert = (struct bytes){anchor->der, certs[0].len};
    anchor->record.chain = (struct bytes){anchor->der + certs[0].len, len - certs[0].len};
    anchor->record.crl = (struct bytes){anchor->der + len, crl.len};
    return E_OK;
}

/* The certificates and CRLs in all files of one trust anchor. The anchor is the first certificate. */
struct anchor_files {
    struct ksd_config *config;
    const struct conf_node *item;
    struct conf_error *error;
    struct found certs, crls;
    size_t configured;              /* how many of the certificates are in the anchor's own file */
    const struct config_file *kind; /* of the file that was read last, for errors */
    char path[CONFIG_PATH_MAX];
    struct crl_index index;
    struct bytes stored; /* the value for anchor_record.crl */
};

static err_t take_any(void *context, enum x509_kind kind, struct bytes der)
{
    struct anchor_files *files = context;
    struct found *found = kind == X509_KIND_CRL ? &files->crls : &files->certs;
    return found->count < FOUND_MAX ? take(found, kind, der) : E_LIMIT;
}

/* Reads inline PEM text or, if text is NULL, the file at path. */
static err_t collect(struct anchor_files *f, const struct config_file *kind, const char *path,
                     const char *text)
{
    char hint[X509_HINT_MAX];
    uint8_t *data = NULL;
    size_t len = 0;
    f->kind = kind;
    snprintf(f->path, sizeof(f->path), "%s", path);
    err_t err = text == NULL ? config_file_read(f->config, f->item, kind, path, &data, &len, f->error) : E_OK;
    if (err != E_OK)
        return err;
    const struct found *wanted = kind == &crl_file ? &f->crls : &f->certs;
    struct bytes content = text != NULL ? bytes_of_text(text) : (struct bytes){data, len};
    size_t before = wanted->count;
    err = x509_read(content, take_any, f);
    if (err == E_LIMIT)
        err = conf_fail(f->item, f->error,
                        "%s \"%.120s\": more than %d certificates or CRLs for one trust anchor", kind->key,
                        path, FOUND_MAX);
    else if (err == E_CERT || (err == E_OK && wanted->count == before))
        err = conf_fail(f->item, f->error, "%s \"%.120s\": expected %s, found %s: it %s", kind->key, path,
                        kind == &crl_file ? "a CRL" : "one certificate",
                        wanted->count == before ? "0" : "a damaged file", x509_file_hint(content, hint));
    else if (err != E_OK && err != E_NO_MEMORY)
        err = conf_fail(f->item, f->error, "%s \"%.120s\": %s", kind->key, path, err_text(err));
    if (data != NULL)
        secret_wipe(data, len);
    free(data);
    return err;
}

/* crl_file is one path or a list of paths. */
static err_t read_paths(const struct conf_node *item, const struct anchor_source *source,
                        struct config_anchor *out, struct conf_error *error)
{
    const struct conf_node *list = NULL;
    if (source->cert == NULL)
        memcpy(out->path, source->file, sizeof(out->path));
    out->has_inline_crl = source->crl != NULL;
    if (conf_count(item) == 0 || !conf_has(item, "crl_file"))
        return E_OK;
    err_t err = conf_is_list(item, "crl_file") ? conf_list(item, "crl_file", &list, error) : E_OK;
    size_t count = list != NULL ? conf_count(list) : 1;
    if (count > ANCHOR_CRLS_MAX)
        return conf_fail(item, error,
                         CONFIG_CRL_KEY ": more than %d certificates or CRLs for one trust anchor",
                         ANCHOR_CRLS_MAX);
    out->crl_paths = calloc(count + 1, sizeof(*out->crl_paths));
    if (out->crl_paths == NULL)
        return E_NO_MEMORY;
    for (size_t i = 0; i < count && err == E_OK; i++) {
        char *path = out->crl_paths[i];
        err = list != NULL ? conf_item_text(conf_item(list, i), path, CONFIG_PATH_MAX, error)
                           : conf_text(item, "crl_file", true, path, CONFIG_PATH_MAX, error);
        out->crl_path_count += list != NULL || path[0] != '\0';
    }
    return err;
}

static struct crl_issuers issuers_of(const struct anchor_files *f)
{
    return (struct crl_issuers){f->certs.der, f->certs.count, f->configured};
}

static err_t check_intermediates(const struct anchor_files *f)
{
    const struct crl_issuers issuers = issuers_of(f);
    struct x509_facts facts;
    size_t at = issuers.count;
    err_t err = issuers.count > 1 ? crl_issuers_find_unrelated(&issuers, &at) : E_OK;
    if (err == E_NO_MEMORY || (err == E_OK && at == issuers.count))
        return err;
    if (err == E_OK)
        err = x509_look(issuers.certs[at], &facts);
    if (err != E_OK)
        return conf_fail(f->item, f->error, "trust_anchors \"%.120s\": %s", f->path, err_text(err));
    return conf_fail(
        f->item, f->error,
        "trust_anchors \"%.80s\": the root comes first, and only its intermediate CAs may follow; "
        "found \"%.50s\", issued by \"%.50s\"",
        f->path, facts.subject, facts.issuer);
}

bool config_crl_stays_der(struct bytes anchor, struct bytes crl, size_t marks)
{
    struct x509_crl_facts facts;
    return crl.len <= ANCHOR_CRL_DER_MAX && x509_crl_look(anchor, crl, &facts) == E_OK &&
           facts.revoked == marks;
}

const char *config_crl_problem(err_t err)
{
    switch (err) {
    case E_CERT_UNKNOWN_CA:
        return "the CRL was not issued by this CA; for an intermediate CA or a renewed key, append its "
               "certificate to the anchor's file";
    case E_BAD_SIGNATURE:
        return "the CRL was not issued by this CA: its signature is invalid";
    case E_CERT_USE:
        return "unsupported CRL: delta, indirect, unknown critical extension, or CA without cRLSign";
    case E_LIMIT:
        return "more than 250,000 CRL entries for one trust anchor";
    default:
        return err_text(err);
    }
}

/* The first 'bundled' CRLs came in the anchor's own file. They are used only if crl or crl_file supplied none,
 * and one from another CA is only a warning. */
static err_t index_crls(struct anchor_files *f, size_t bundled)
{
    char issuer[X509_TEXT_MAX];
    const struct crl_issuers issuers = issuers_of(f);
    size_t added = 0;
    for (size_t i = f->crls.count > bundled ? bundled : 0; i < f->crls.count; i++) {
        err_t err = crl_index_add(&f->index, &issuers, f->crls.der[i], issuer);
        if (err == E_OK) {
            f->stored = f->crls.der[i];
            added++;
        } else if (i < bundled && (err == E_CERT_UNKNOWN_CA || err == E_BAD_SIGNATURE)) {
            conf_notes_add(
                &f->config->notes, f->item,
                "trust_anchors \"%.120s\": the CRL in this file was issued by a different CA and is ignored",
                f->path);
        } else if (err == E_NO_MEMORY) {
            return err;
        } else {
            return conf_fail(f->item, f->error, "%s \"%.120s\": %s (issuer: %.60s)", f->kind->key, f->path,
                             config_crl_problem(err), issuer[0] != '\0' ? issuer : "unknown");
        }
    }
    if (added != 1 || !config_crl_stays_der(f->certs.der[0], f->stored, crl_index_entries(&f->index)))
        f->stored = (struct bytes){f->index.data, f->index.len};
    return E_OK;
}

static err_t read_crls(struct anchor_files *f, const struct anchor_source *source,
                       const struct config_anchor *anchor)
{
    size_t bundled = f->crls.count;
    err_t err = E_OK;
    if (source->crl != NULL)
        err = collect(f, &crl_file, anchor->record.name, source->crl);
    for (size_t i = 0; i < anchor->crl_path_count && err == E_OK; i++)
        err = collect(f, &crl_file, anchor->crl_paths[i], NULL);
    if (anchor->crl_path_count > 1)
        snprintf(f->path, sizeof(f->path), "(list)");
    return err == E_OK ? index_crls(f, bundled) : err;
}

static err_t read_anchor_files(struct anchor_files *f, const struct anchor_source *source,
                               struct config_anchor *out)
{
    /* If the file is damaged after the certificate, what is lost is a CRL or the issuer of one. */
    err_t crl_err = collect(f, &anchor_file, source->file, source->cert);
    if (f->certs.count == 0 || crl_err == E_NO_MEMORY)
        return crl_err;
    f->configured = f->certs.count;
    err_t err = check_anchor(f->item, source->file, f->certs.der[0], &out->record, f->error);
    if (err == E_OK)
        err = check_intermediates(f);
    if (err != E_OK)
        return err;
    err = crl_err == E_OK ? read_crls(f, source, out) : crl_err;
    out->keep_crl = source->keep_crl && f->stored.len == 0;
    if (err == E_CONFIG && f->config->tolerate_bad_crl) {
        out->crl_error = *f->error;
        out->keep_crl = true;
        f->stored = (struct bytes){0};
        err = E_OK;
    }
    if (crl_is_index(f->stored))
        memcpy(out->record.facts.crl_issuers, f->index.issuers, sizeof(f->index.issuers));
    if (err == E_OK && f->stored.len > 0)
        err = hash_parts(HASH_SHA256, &f->stored, 1, out->record.crl_digest);
    return err == E_OK ? keep(out, f->certs.der, f->configured, f->stored) : err;
}

static err_t read_anchor(struct ksd_config *config, const struct conf_node *item, struct config_anchor *out,
                         struct conf_error *error)
{
    struct anchor_source source = {0};
    struct anchor_files files = {.config = config,
                                 .item = item,
                                 .error = error,
                                 .certs.kind = X509_KIND_CERT,
                                 .crls.kind = X509_KIND_CRL};
    err_t err = read_names(item, &out->record, &source, error);
    if (err == E_OK)
        err = read_paths(item, &source, out, error);
    if (err == E_OK)
        err = read_anchor_files(&files, &source, out);
    if (config->is_sent) { /* Its paths are not files of this server. */
        out->path[0] = '\0';
        out->crl_path_count = 0;
    }
    found_close(&files.certs);
    found_close(&files.crls);
    crl_index_close(&files.index);
    return err;
}

static err_t check_twins(const struct conf_node *item, const struct ksd_config *config,
                         const struct config_anchor *anchor, struct conf_error *error)
{
    for (const struct config_anchor *other = config->anchors; other < anchor; other++) {
        if (strcmp(other->record.name, anchor->record.name) == 0)
            return conf_fail(item, error, "trust_anchors: duplicate name \"%s\"", anchor->record.name);
        if (bytes_equal(other->record.cert, anchor->record.cert))
            return conf_fail(item, error, "trust_anchors: \"%s\" and \"%s\" are the same certificate",
                             other->record.name, anchor->record.name);
    }
    return E_OK;
}

/* Only the first certificate of a file is trusted, so an operator who merely concatenates the old and the new
 * root would lock out the members of one. */
static err_t check_other_keys(const struct conf_node *item, const struct anchor_record *anchor,
                              const struct x509_trust *trust, struct conf_error *error)
{
    struct bytes certs[X509_FILE_CA_MAX];
    size_t count = x509_chain_split(anchor->cert, anchor->chain, certs);
    for (size_t i = 1; i < count; i++)
        if (!x509_trust_reaches(trust, x509_ca_id_of(certs[i])))
            return conf_fail(item, error,
                             "trust_anchors \"%s\": certificate %zu belongs to another key of this CA; list "
                             "that key as a trust anchor too, or remove the certificate",
                             anchor->name, i + 1);
    return E_OK;
}

/* Inline certificates are exempt, so that every exported policy can be applied. */
static err_t check_chains(const struct conf_node *list, const struct ksd_config *config,
                          struct conf_error *error)
{
    struct x509_trust *trust = NULL;
    err_t err = x509_trust_open(&trust);
    for (size_t i = 0; i < config->anchor_count && err == E_OK; i++)
        err = x509_trust_add_chain(trust, config->anchors[i].record.cert, config->anchors[i].record.chain);
    for (size_t i = 0; i < config->anchor_count && err == E_OK; i++) {
        const struct conf_node *item = conf_item(list, i);
        if (conf_count(item) == 0 || !conf_has(item, "certificate"))
            err = check_other_keys(item, &config->anchors[i].record, trust, error);
    }
    x509_trust_free(trust);
    return err;
}

bool config_has_chains(const struct ksd_config *config)
{
    for (size_t i = 0; i < config->anchor_count; i++)
        if (config->anchors[i].record.chain.len != 0)
            return true;
    return false;
}

err_t config_anchors_read(const struct conf_node *root, struct ksd_config *config, struct conf_error *error)
{
    const struct conf_node *list = NULL;
    err_t err = conf_list(root, "trust_anchors", &list, error);
    size_t count = conf_count(list);
    if (err != E_OK || count == 0)
        return err;
    if (count > ANCHOR_MAX)
        return conf_fail(list, error, "trust_anchors: expected at most %d, found %zu", ANCHOR_MAX, count);
    config->anchors = calloc(count, sizeof(*config->anchors));
    if (config->anchors == NULL)
        return E_NO_MEMORY;
    for (; config->anchor_count < count && err == E_OK; config->anchor_count++) {
        const struct conf_node *item = conf_item(list, config->anchor_count);
        struct config_anchor *anchor = &config->anchors[config->anchor_count];
        err = read_anchor(config, item, anchor, error);
        if (err == E_OK)
            err = check_twins(item, config, anchor, error);
    }
    return err == E_OK && config_has_chains(config) ? check_chains(list, config, error) : err;
}

/* ---- this server's own ---- */

err_t config_own_read(const struct conf_node *ike, struct ksd_config *config, struct conf_error *error)
{
    char chain_path[CONFIG_PATH_MAX] = "", key_path[CONFIG_PATH_MAX];
    struct found chain = {.kind = X509_KIND_CERT}, key = {.kind = X509_KIND_KEY};
    memcpy(key_path, config->ike_key_file, sizeof(key_path));
    err_t err = conf_text(ike, "certificate", false, chain_path, sizeof(chain_path), error);
    if (err == E_OK)
        err = conf_text(ike, "private_key", false, key_path, sizeof(key_path), error);
    if (err != E_OK || (chain_path[0] == '\0' && !conf_has(ike, "private_key")))
        return err;
    if (chain_path[0] == '\0' || key_path[0] == '\0')
        return conf_fail(ike, error, "ike: expected certificate and private_key together");
    err = find(config, ike, &chain_file, chain_path, X509_CHAIN_MAX, &chain, error);
    if (err == E_OK)
        err = find(config, ike, &key_file, key_path, 1, &key, error);
    if (err == E_OK) {
        err = x509_own_open(chain.der, chain.count, key.der[0], &config->own);
        if (err != E_OK && err != E_NO_MEMORY)
            err = conf_fail(ike, error, "ike.certificate \"%.100s\" with private_key \"%.100s\": %s",
                            chain_path, key_path, x509_own_problem(err));
    }
    found_close(&chain);
    found_close(&key);
    return err;
}

void config_trust_close(struct ksd_config *config)
{
    for (size_t i = 0; i < config->anchor_count; i++) {
        free(config->anchors[i].der);
        free(config->anchors[i].crl_paths);
    }
    free(config->anchors);
    x509_own_free(config->own);
}
