/* config_trust.c - certificates of ksd.conf: the authorities whose members are believed (trust_anchors),
 * which are the cluster's, and this server's own (ike.certificate, ike.private_key), which is its own alone.
 */
#include <stdlib.h>
#include <string.h>

#include "server/config/config.h"
#include "server/config/config_file.h"

static const char *const anchor_names[] = {"name", "file", "crl_file", "certificate", "crl", NULL};

static const struct config_file anchor_file = {"trust_anchors", "certificates, 256 KiB at most", X509_PEM_MAX,
                                               false};
static const struct config_file crl_file = {"trust_anchors.crl_file", "a CRL, 256 KiB at most",
                                            X509_PEM_MAX, false};
static const struct config_file chain_file = {"ike.certificate", "certificates, 256 KiB at most",
                                              X509_PEM_MAX, false};
static const struct config_file key_file = {"ike.private_key", "a private key, 16 KiB at most", 16384, true};

/* What a file gave of the kind that is wanted, copied. */
struct found {
    enum x509_kind kind;
    uint8_t *data[X509_CHAIN_MAX]; /* heap */
    struct bytes der[X509_CHAIN_MAX];
    size_t count; /* all that were there, also beyond the bound */
};

static err_t take(void *context, enum x509_kind kind, struct bytes der)
{
    struct found *found = context;
    if (kind != found->kind || found->count++ >= X509_CHAIN_MAX)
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
    for (size_t i = 0; i < X509_CHAIN_MAX; i++) {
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
    static const char *const words[] = {[X509_KIND_CERT] = "certificate",
                                        [X509_KIND_CRL] = "revocation list",
                                        [X509_KIND_KEY] = "private key"};
    err_t err = x509_read(data, take, found);
    if (err == E_OK && found->count >= 1 && found->count <= max)
        return E_OK;
    size_t count = found->count;
    const char *word = words[found->kind];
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

static err_t find(const struct ksd_config *config, const struct conf_node *node,
                  const struct config_file *kind, const char *path, size_t max, struct found *found,
                  struct conf_error *error)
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
    char crl_file[CONFIG_PATH_MAX];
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
        err = conf_text(item, "crl_file", false, source->crl_file, sizeof(source->crl_file), error);
    if (err == E_OK)
        err = conf_text(item, "name", source->cert != NULL, record->name, sizeof(record->name), error);
    if (err == E_OK && ((source->cert != NULL && source->file[0] != '\0') ||
                        (source->crl != NULL && source->crl_file[0] != '\0')))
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
        return conf_fail(
            item, error,
            "trust_anchors \"%.120s\": \"%.120s\" is not a CA certificate", file,
            facts.subject);
    memcpy(record->fingerprint, facts.fingerprint, sizeof(record->fingerprint));
    return E_OK;
}

static err_t check_crl(const struct conf_node *item, const char *file, struct bytes cert, struct bytes crl,
                       struct anchor_record *record, struct conf_error *error)
{
    struct x509_crl_facts facts;
    err_t err = crl.len <= ANCHOR_CRL_MAX ? x509_crl_look(cert, crl, &facts) : E_LIMIT;
    if (err == E_BAD_SIGNATURE)
        return conf_fail(item, error, "trust_anchors.crl_file \"%.120s\": the CRL was not issued by this CA",
                         file);
    if (err == E_OK)
        err = hash_parts(HASH_SHA256, &crl, 1, record->crl_digest);
    return err == E_OK ? E_OK
                       : conf_fail(item, error, "trust_anchors.crl_file \"%.120s\": %s", file, err_text(err));
}

/* Certificate and list into one block, which the record views. */
static err_t keep(struct config_anchor *anchor, struct bytes cert, struct bytes crl)
{
    anchor->der = malloc(cert.len + crl.len);
    if (anchor->der == NULL)
        return E_NO_MEMORY;
    memcpy(anchor->der, cert.data, cert.len);
    if (crl.len > 0)
        memcpy(anchor->der + cert.len, crl.data, crl.len);
    anchor->record.cert = (struct bytes){anchor->der, cert.len};
    anchor->record.crl = (struct bytes){anchor->der + cert.len, crl.len};
    return E_OK;
}

err_t config_anchor_try(const struct anchor_record *anchor)
{
    struct x509_trust *trust = NULL;
    err_t err = x509_trust_open(&trust);
    if (err == E_OK)
        err = x509_trust_add(trust, anchor->cert);
    if (err == E_OK && anchor->crl.len != 0)
        err = x509_trust_add_crl(trust, anchor->crl);
    x509_trust_free(trust);
    return err;
}

/* Authorities often deliver their list in one file with their certificate. */
static err_t find_beside(struct ksd_config *config, const struct conf_node *item, const struct anchor_source *source,
                         struct bytes cert, struct found *crl, struct conf_error *error)
{
    struct x509_crl_facts facts;
    uint8_t *data = NULL;
    size_t len = 0, at = 0;
    err_t err = source->cert == NULL ? config_file_read(config, item, &anchor_file, source->file, &data, &len, error) : E_OK;
    if (err == E_OK)
        err = x509_read(source->cert == NULL ? (struct bytes){data, len} : bytes_of_text(source->cert), take, crl);
    if (data != NULL)
        secret_wipe(data, len);
    free(data);
    size_t count = crl->count < X509_CHAIN_MAX ? crl->count : X509_CHAIN_MAX;
    while (at < count && x509_crl_look(cert, crl->der[at], &facts) != E_OK)
        at++;
    if (err != E_OK || count == 0)
        return err;
    if (at == count) {
        found_close(crl);
        conf_fail(
            item, conf_notes_next(&config->notes),
            "trust_anchors \"%.120s\": the CRL in this file was issued by a different CA and is ignored",
            source->file);
        return E_OK;
    }
    struct bytes first = crl->der[0];
    uint8_t *first_data = crl->data[0];
    crl->der[0] = crl->der[at];
    crl->data[0] = crl->data[at];
    crl->der[at] = first;
    crl->data[at] = first_data;
    return E_OK;
}

static err_t read_crl(struct ksd_config *config, const struct conf_node *item, const struct anchor_source *source,
                      struct bytes cert, struct anchor_record *record, struct found *crl, struct conf_error *error)
{
    if (source->crl == NULL && source->crl_file[0] == '\0') {
        err_t beside = find_beside(config, item, source, cert, crl, error);
        return beside == E_OK && crl->count > 0 ? check_crl(item, source->file, cert, crl->der[0], record, error) : beside;
    }
    err_t err = source->crl != NULL
                    ? find_in(item, &crl_file, record->name, bytes_of_text(source->crl), 1, crl, error)
                    : find(config, item, &crl_file, source->crl_file, 1, crl, error);
    return err == E_OK ? check_crl(item, source->crl != NULL ? record->name : source->crl_file, cert,
                                   crl->der[0], record, error)
                       : err;
}

static err_t read_anchor(struct ksd_config *config, const struct conf_node *item,
                         struct config_anchor *out, struct conf_error *error)
{
    struct anchor_source source = {0};
    struct found cert = {.kind = X509_KIND_CERT}, crl = {.kind = X509_KIND_CRL};
    err_t err = read_names(item, &out->record, &source, error);
    if (err == E_OK)
        err = source.cert != NULL
                  ? find_in(item, &anchor_file, source.file, bytes_of_text(source.cert), 1, &cert, error)
                  : find(config, item, &anchor_file, source.file, 1, &cert, error);
    if (err == E_OK)
        err = check_anchor(item, source.file, cert.der[0], &out->record, error);
    if (err == E_OK)
        err = read_crl(config, item, &source, cert.der[0], &out->record, &crl, error);
    if (err == E_OK)
        err = keep(out, cert.der[0], crl.der[0]);
    if (err == E_OK) {
        err = config_anchor_try(&out->record);
        if (err != E_OK && err != E_NO_MEMORY)
            err = conf_fail(item, error, "trust_anchors \"%.120s\"%s: %s", source.file,
                            crl.count != 0 ? " with its CRL" : "", err_text(err));
    }
    found_close(&cert);
    found_close(&crl);
    return err;
}

static err_t check_twins(const struct conf_node *item, const struct ksd_config *config,
                         const struct config_anchor *anchor, struct conf_error *error)
{
    for (const struct config_anchor *other = config->anchors; other < anchor; other++) {
        if (strcmp(other->record.name, anchor->record.name) == 0)
            return conf_fail(item, error, "trust_anchors: duplicate name \"%s\"",
                             anchor->record.name);
        if (bytes_equal(other->record.cert, anchor->record.cert))
            return conf_fail(item, error, "trust_anchors: \"%s\" and \"%s\" are the same certificate",
                             other->record.name, anchor->record.name);
    }
    return E_OK;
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
    return err;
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
                            chain_path, key_path, err_text(err));
    }
    found_close(&chain);
    found_close(&key);
    return err;
}

void config_trust_close(struct ksd_config *config)
{
    for (size_t i = 0; i < config->anchor_count; i++)
        free(config->anchors[i].der);
    free(config->anchors);
    x509_own_free(config->own);
}
