/* config_credentials.c - what we show a key server, and whom we believe: psk or psk_file; certificate,
 * private_key and trust_anchors. */
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/conf/saved_text.h"
#include "base/conf/saved_word.h"
#include "base/file_read.h"
#include "base/secret_path.h"
#include "gm-agent/config/config_parts.h"

enum {
    SECRET_MODE = 037, /* what others may not do with a file */
    PUBLIC_MODE = 022,
    DAY_S = 86400,
    SECRET_FILE_MAX = 1024, /* octets, line ends included */
};

/* A file that the configuration names under key, whole; the caller wipes and frees *out. */
static err_t read_file(const struct conf_node *root, const char *key, const char *path, mode_t forbidden,
                       size_t max, uint8_t **out, size_t *len, struct conf_error *error)
{
    struct stat st;
    int fd = open(path, O_RDONLY | O_CLOEXEC | O_NOCTTY | O_NONBLOCK);
    if (fd < 0 || fstat(fd, &st) != 0) {
        int why = errno;
        if (fd >= 0)
            close(fd);
        return conf_fail(root, error, "%s: %s cannot be read: %s", key,
                         forbidden == SECRET_MODE ? secret_path_text(path) : path, strerror(why));
    }
    *len = 0;
    *out = NULL;
    err_t err = E_OK;
    if (!S_ISREG(st.st_mode) || (st.st_mode & forbidden) != 0)
        err = conf_fail(root, error, "%s: %s must be a regular file%s", key, path,
                        forbidden == SECRET_MODE ? " with mode 0640 or stricter"
                                                 : " writable only by its owner");
    else if ((size_t)st.st_size > max)
        err = conf_fail(root, error, "%s: %s: expected at most %zu bytes, found %s", key, path, max,
                        saved_kind_of(fd) != NULL ? saved_kind_of(fd) : "more");
    else if ((*out = malloc((size_t)st.st_size + 1)) == NULL)
        err = E_NO_MEMORY;
    else if (file_read(fd, *out, (size_t)st.st_size, len) != E_OK)
        err = conf_fail(root, error, "%s: %s cannot be read: %s", key, path, strerror(errno));
    close(fd);
    return err;
}

static void drop_file(uint8_t *data, size_t len)
{
    if (data != NULL)
        secret_wipe(data, len);
    free(data);
}

static err_t read_secret_file(const struct conf_node *root, const char *setting, const char *path,
                              struct gm_config *out, struct secret *secret, struct conf_error *error)
{
    uint8_t *data = NULL;
    size_t len = 0;
    err_t err = read_file(root, setting, path, SECRET_MODE, SECRET_FILE_MAX, &data, &len, error);
    size_t kept = len;
    while (err == E_OK && kept > 0 && (data[kept - 1] == '\n' || data[kept - 1] == '\r'))
        kept--;
    char odd[SAVED_ODD_MAX] = "";
    struct bytes key = {data, kept};
    if (err == E_OK && (kept == 0 || secret_set(secret, key) != E_OK))
        err = conf_fail(root, error, "%s: %s: expected 1 to %d bytes, found %zu%s%s", setting, path, SECRET_LEN_MAX, kept,
                        saved_key_odd(key, odd) != NULL ? ": it " : "", odd);
    else if (err == E_OK)
        conf_notes_key(&out->notes, root, path, key);
    drop_file(data, len);
    return err;
}

static err_t read_psk(const struct conf_node *root, struct gm_config *out, struct conf_error *error)
{
    char text[CONF_TEXT_MAX];
    err_t err;
    if (conf_has(root, "psk_file")) {
        if ((err = conf_text(root, "psk_file", true, text, sizeof(text), error)) != E_OK)
            return err;
        return read_secret_file(root, "psk_file", text, out, &out->psk, error);
    }
    if ((err = conf_text(root, "psk", true, text, sizeof(text), error)) != E_OK)
        return err;
    size_t len = strlen(text);
    err = len == 0 ? E_BAD_KEY : secret_set(&out->psk, (struct bytes){(const uint8_t *)text, len});
    secret_wipe(text, sizeof(text));
    if (err != E_OK)
        return conf_fail(root, error, "psk: expected 1 to %d bytes", SECRET_LEN_MAX);
    conf_notes_key(&out->notes, root, "psk", secret_view(&out->psk));
    return E_OK;
}

/* What the files of a certificate bring together. */
struct credential {
    struct x509_trust *trust; /* only trust_anchors: */
    enum x509_kind wanted;    /* authorities first, then the lists that they signed */
    const char *kind;             /* of the last file, if it is no plain text */
    size_t file; /* its position in trust_anchors, from 1 */
    char ambiguous[X509_TEXT_MAX]; /* see x509_trust_crl_is_ambiguous */
    uint8_t chain[X509_CHAIN_OCTETS_MAX];
    struct writer w;
    struct bytes certs[X509_CHAIN_MAX + 1];
    size_t count;
    uint8_t key[SIGN_PRIVATE_MAX];
    size_t key_len;
};

static err_t take_anchor(void *context, enum x509_kind kind, struct bytes der)
{
    struct credential *c = context;
    if (kind != c->wanted)
        return E_OK;
    if (kind == X509_KIND_CERT)
        return x509_trust_add_from(c->trust, der, c->file);
    char issuer[X509_TEXT_MAX];
    err_t err = x509_trust_add_crl(c->trust, der);
    if (err == E_OK && x509_trust_crl_is_ambiguous(c->trust, issuer))
        memcpy(c->ambiguous, issuer, sizeof(issuer));
    return err;
}

static err_t take_cert(void *context, enum x509_kind kind, struct bytes der)
{
    struct credential *c = context;
    if (kind != X509_KIND_CERT)
        return E_OK; /* the key may lie in the same file */
    if (c->count == X509_CHAIN_MAX)
        return E_LIMIT;
    c->certs[c->count++] = (struct bytes){c->w.buf + c->w.len, der.len};
    write_bytes(&c->w, der);
    return c->w.err != E_OK ? E_LIMIT : E_OK;
}

static err_t take_key(void *context, enum x509_kind kind, struct bytes der)
{
    struct credential *c = context;
    if (kind != X509_KIND_KEY)
        return E_OK;
    memcpy(c->key, der.data, der.len); /* at most SIGN_PRIVATE_MAX: x509_read */
    c->key_len = der.len;
    return E_OK;
}

static err_t take_file(const struct conf_node *root, const char *key, const char *path, x509_take take,
                       struct credential *c, struct conf_error *error)
{
    uint8_t *data = NULL;
    size_t len = 0;
    char hint[X509_HINT_MAX];
    size_t max = take == take_anchor ? X509_CRL_MAX : X509_PEM_MAX;
    err_t err =
        read_file(root, key, path, take == take_key ? SECRET_MODE : PUBLIC_MODE, max, &data, &len, error);
    if (err == E_OK) {
        c->kind = saved_kind((struct bytes){data, len});
        err = x509_read((struct bytes){data, len}, take, c);
        if (err == E_UNSUPPORTED)
            err = conf_fail(root, error, "%s: %s is protected by a passphrase; provide an unencrypted key",
                            key, path);
        else if (err == E_CERT)
            err = conf_fail(root, error, "%s: %s: %s: it %s", key, path, err_text(err),
                            x509_file_hint((struct bytes){data, len}, hint));
        else if (err != E_OK)
            err = conf_fail(root, error, "%s: %s: %s", key, path, err_text(err));
    }
    drop_file(data, len);
    return err;
}

static err_t read_anchors(const struct conf_node *root, struct credential *c, struct gm_config *out,
                          struct conf_error *error)
{
    char path[CONF_TEXT_MAX];
    const struct conf_node *list = NULL;
    err_t err = E_OK;
    if (conf_is_list(root, "trust_anchors"))
        err = conf_list(root, "trust_anchors", &list, error);
    size_t files = list != NULL ? conf_count(list) : 1;
    for (size_t i = 0; i < 2 * files && err == E_OK; i++) {
        c->file = i + 1;
        c->wanted = i < files ? X509_KIND_CERT : X509_KIND_CRL;
        if (list != NULL)
            err = conf_item_text(conf_item(list, i % files), path, sizeof(path), error);
        else
            err = conf_text(root, "trust_anchors", true, path, sizeof(path), error);
        if (err == E_OK)
            err = take_file(root, "trust_anchors", path, take_anchor, c, error);
        if (err == E_OK && c->ambiguous[0] != '\0')
            conf_notes_add(&out->notes, root,
                      "trust_anchors: %s: cannot tell which CA the CRL of %.80s applies to; put the "
                      "certificates of all keys of that CA in one file",
                      path, c->ambiguous);
        c->ambiguous[0] = '\0';
    }
    if (err == E_OK && x509_trust_count(c->trust) == 0)
        err = conf_fail(root, error, "trust_anchors: expected a CA certificate%s%s",
                        c->kind != NULL ? ", found " : "", c->kind != NULL ? c->kind : "");
    return err;
}

static err_t read_own(const struct conf_node *root, struct credential *c, struct gm_config *out,
                      struct conf_error *error)
{
    char cert[CONF_TEXT_MAX], key[CONF_TEXT_MAX];
    struct identity wanted = gm_config_identity(out), us;
    err_t err;
    if ((err = conf_text(root, "certificate", true, cert, sizeof(cert), error)) != E_OK ||
        (err = conf_text(root, "private_key", true, key, sizeof(key), error)) != E_OK ||
        (err = take_file(root, "certificate", cert, take_cert, c, error)) != E_OK ||
        (err = take_file(root, "private_key", key, take_key, c, error)) != E_OK)
        return err;
    if (c->count == 0)
        return conf_fail(
            root, error,
            "certificate: %s: expected the member's certificate, followed by any intermediate CAs", cert);
    if (c->key_len == 0)
        return conf_fail(root, error, "private_key: %s: expected a private key", key);
    err = x509_own_open(c->certs, c->count, (struct bytes){c->key, c->key_len}, &out->own);
    if (err == E_CERT_KEY || err == E_BAD_KEY)
        return conf_fail(root, error, "private_key: %s: %s", key,
                         err == E_CERT_KEY ? "does not match the first certificate in the certificate file"
                                           : "expected RSA of 2048 to 4096 bits, ECDSA P-256 or P-384");
    if (err == E_OK)
        err = x509_own_identity(out->own, &wanted, &us);
    return err == E_OK ? E_OK : conf_fail(root, error, "certificate: %s: %s", cert, x509_own_problem(err));
}

static err_t read_certificate(const struct conf_node *root, struct gm_config *out, struct conf_error *error)
{
    struct credential *c = calloc(1, sizeof(*c));
    if (c == NULL)
        return E_NO_MEMORY;
    c->w = writer_over(c->chain, sizeof(c->chain));
    err_t err = x509_trust_open(&c->trust);
    if (err == E_OK)
        err = read_anchors(root, c, out, error);
    if (err == E_OK)
        err = read_own(root, c, out, error);
    out->trust = c->trust;
    secret_wipe(c, sizeof(*c));
    free(c);
    return err;
}

err_t config_read_credentials(const struct conf_node *root, struct gm_config *out, struct conf_error *error)
{
    bool has_psk = conf_has(root, "psk") || conf_has(root, "psk_file"),
         has_cert = conf_has(root, "certificate");
    if (conf_has(root, "psk") && conf_has(root, "psk_file"))
        return conf_fail(root, error, "expected only one of psk and psk_file");
    if (!has_psk && !has_cert)
        return conf_fail(root, error, "expected psk, psk_file or certificate");
    if (has_cert != conf_has(root, "private_key") || has_cert != conf_has(root, "trust_anchors"))
        return conf_fail(root, error, "expected certificate, private_key and trust_anchors together");
    err_t err = has_psk ? read_psk(root, out, error) : E_OK;
    return err == E_OK && has_cert ? read_certificate(root, out, error) : err;
}

err_t config_read_protocol(const struct conf_node *root, struct gm_config *out, struct conf_error *error)
{
    static const char *const protocols[] = {"gdoi", "gikev2", NULL}, *const keys[] = {"id", "secret_file", NULL};
    char path[CONF_TEXT_MAX];
    const struct conf_node *ppk = NULL;
    unsigned protocol = 0;
    err_t err = conf_word(root, "protocol", false, protocols, &protocol, error);
    out->gikev2 = protocol != 0;
    if (err == E_OK && out->gikev2 && ike2_first_group(&out->ike) == 0)
        return conf_fail(conf_at(root, "ike"), error, "ike.proposals: G-IKEv2 needs a proposal with AES, SHA-2 and a DH group of 14 or higher");
    if (err != E_OK || (err = conf_group(root, "ppk", &ppk, error)) != E_OK || ppk == NULL)
        return err;
    if (!out->gikev2)
        return conf_fail(ppk, error, "ppk: requires protocol = \"gikev2\"");
    if ((err = conf_only(ppk, keys, error)) != E_OK ||
        (err = conf_text(ppk, "id", true, out->ppk.id, sizeof(out->ppk.id), error)) != E_OK ||
        (err = conf_text(ppk, "secret_file", true, path, sizeof(path), error)) != E_OK ||
        (err = read_secret_file(ppk, "ppk.secret_file", path, out, &out->ppk.secret, error)) != E_OK)
        return err;
    if (out->ppk.id[0] == '\0' || out->ppk.secret.len < IKE2_PPK_MIN)
        return conf_fail(ppk, error, "ppk: expected an id and a secret of at least %d bytes", IKE2_PPK_MIN);
    return E_OK;
}

bool gm_config_cert_ends(const struct gm_config *config, uint64_t now_s, long long *days)
{
    struct x509_facts facts;
    if (config->own == NULL || x509_look(x509_own_cert(config->own, 0), &facts) != E_OK)
        return false;
    long long left_s = (long long)facts.not_after_s - (long long)now_s;
    *days = left_s >= 0 ? left_s / DAY_S : -1 - (-left_s - 1) / DAY_S;
    return *days < GM_CERT_NEAR_DAYS;
}
