/* x509_file.c - certificates, revocation lists and keys from files, as authorities, people and Windows save them. */
#include <openssl/err.h>
#include <openssl/pem.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/conf/saved_text.h"
#include "base/ignore.h"
#include "proto/crypto/provider.h"
#include "proto/crypto/sign_key.h"
#include "proto/crypto/x509_parts.h"

enum { DER_SEQUENCE = 0x30, LABEL_MAX = 40 };

/* Any form of private key that OpenSSL writes, given on as PKCS #8. */
static err_t take_key(struct bytes der, x509_take take, void *context)
{
    const unsigned char *at = der.data;
    uint8_t pkcs8[SIGN_PRIVATE_MAX];
    size_t len = 0;
    EVP_PKEY *key = d2i_AutoPrivateKey(NULL, &at, (long)der.len);
    err_t err = key == NULL ? E_BAD_KEY : sign_key_encode(key, pkcs8, &len);
    EVP_PKEY_free(key);
    if (err == E_FULL)
        err = E_BAD_KEY;
    if (err == E_OK)
        err = take(context, X509_KIND_KEY, (struct bytes){pkcs8, len});
    secret_wipe(pkcs8, sizeof(pkcs8));
    return err;
}

static err_t take_block(const char *name, const char *header, struct bytes der, x509_take take, void *context,
                        size_t *used)
{
    bool is_key = strcmp(name, PEM_STRING_PKCS8INF) == 0 || strcmp(name, PEM_STRING_RSA) == 0 ||
                  strcmp(name, PEM_STRING_ECPRIVATEKEY) == 0;
    bool is_cert = strcmp(name, PEM_STRING_X509) == 0 || strcmp(name, PEM_STRING_X509_OLD) == 0;
    bool is_crl = strcmp(name, PEM_STRING_X509_CRL) == 0;
    if (strcmp(name, PEM_STRING_PKCS8) == 0 || (is_key && header[0] != '\0'))
        return E_UNSUPPORTED; /* under a passphrase, in the one form or the other */
    if (!is_key && !is_cert && !is_crl)
        return E_OK;
    ++*used;
    if (is_key)
        return take_key(der, take, context);
    return take(context, is_cert ? X509_KIND_CERT : X509_KIND_CRL, der);
}

static err_t read_pem(struct bytes file, x509_take take, void *context)
{
    size_t used = 0;
    err_t err = E_OK;
    BIO *bio = BIO_new_mem_buf(file.data, (int)file.len);
    if (bio == NULL)
        return E_NO_MEMORY;
    for (bool more = true; more && err == E_OK;) {
        char *name = NULL, *header = NULL;
        unsigned char *data = NULL;
        long len = 0;
        more = PEM_read_bio(bio, &name, &header, &data, &len) == 1;
        if (more)
            err = take_block(name, header, (struct bytes){data, (size_t)len}, take, context, &used);
        else if (ERR_GET_REASON(ERR_peek_last_error()) != PEM_R_NO_START_LINE)
            err = E_CERT;
        OPENSSL_free(name);
        OPENSSL_free(header);
        OPENSSL_clear_free(data, len > 0 ? (size_t)len : 0);
    }
    BIO_free(bio);
    return err == E_OK && used == 0 ? E_CERT : err;
}

static const uint8_t *find(struct bytes in, const char *what, size_t len)
{
    return memmem(in.data, in.len, what, len);
}

static size_t count(struct bytes in, const char *what)
{
    size_t n = 0, len = strlen(what);
    for (const uint8_t *at; (at = find(in, what, len)) != NULL; n++)
        in = (struct bytes){at + len, in.len - (size_t)(at - in.data) - len};
    return n;
}

/* Lines may be indented, as in what was copied from a mail or from another configuration. */
static size_t unindent(uint8_t *text, size_t len)
{
    size_t out = 0;
    bool begins = true;
    for (size_t i = 0; i < len; i++) {
        begins = begins && (text[i] == ' ' || text[i] == '\t');
        if (!begins)
            text[out++] = text[i];
        begins = begins || text[i] == '\n';
    }
    return out;
}

static err_t read_text(struct bytes file, x509_take take, void *context)
{
    size_t room = saved_text_room(file.len);
    uint8_t *text = malloc(room);
    if (text == NULL)
        return E_NO_MEMORY;
    size_t len;
    IGNORE(saved_text(file, text, &len)); /* The empty result is refused; x509_file_hint says why. */
    len = unindent(text, len);
    /* A block without its first line would pass for text between blocks: a revocation list, perhaps. */
    struct bytes pem = {text, len};
    err_t err = count(pem, "-----BEGIN ") >= count(pem, "-----END ") ? read_pem(pem, take, context) : E_CERT;
    secret_wipe(text, room);
    free(text);
    return err;
}

err_t x509_read(struct bytes file, x509_take take, void *context)
{
    if (file.len == 0 || file.len > X509_CRL_MAX)
        return E_CERT;
    if (file.data[0] != DER_SEQUENCE)
        return provider_refused(read_text(file, take, context));
    X509 *cert = x509_decode(file);
    X509_CRL *crl = cert == NULL ? x509_decode_crl(file) : NULL;
    err_t err = E_CERT;
    if (cert != NULL || crl != NULL)
        err = take(context, cert != NULL ? X509_KIND_CERT : X509_KIND_CRL, file);
    else
        err = take_key(file, take, context) == E_OK ? E_OK : E_CERT;
    X509_free(cert);
    X509_CRL_free(crl);
    return provider_refused(err);
}

/* ---- what else it may be ---- */

static const char *kind_of_der(struct bytes file)
{
    struct bytes head = {file.data, file.len < 24 ? file.len : 24};
    if (find(head, "\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x07\x02", 11) != NULL)
        return "is a PKCS #7 bundle (.p7b); convert it to PEM with openssl pkcs7 -print_certs";
    if (find(head, "\x02\x01\x03\x30", 4) != NULL)
        return "is a PKCS #12 container (.pfx); convert it to PEM with openssl pkcs12";
    return "is not a valid DER certificate, CRL or key";
}

static const char *kind_of_text(struct bytes text, char out[X509_HINT_MAX])
{
    char label[LABEL_MAX + 1] = "";
    const uint8_t *begin = find(text, "-----BEGIN ", 11), *name = begin != NULL ? begin + 11 : text.data;
    size_t left = text.len - (size_t)(name - text.data), len = 0;
    if (begin == NULL && find(text, "BEGIN ", 6) != NULL)
        return "needs five ASCII hyphens on each side of the BEGIN line; a word processor may have replaced "
               "them";
    if (begin == NULL)
        return find(text, "MII", 3) != NULL ? "is missing a -----BEGIN ...----- line"
                                            : "has no -----BEGIN ...----- line";
    while (len < LABEL_MAX && len < left &&
           ((name[len] >= 'A' && name[len] <= 'Z') || name[len] == ' ' ||
            (name[len] >= '0' && name[len] <= '9')))
        len++;
    memcpy(label, name, len);
    size_t begins = count(text, "-----BEGIN "), ends = count(text, "-----END ");
    if (begins < ends)
        return "is missing a -----BEGIN ...----- line";
    snprintf(out, X509_HINT_MAX, begins == ends ? "contains a %s" : "is truncated: %s has no -----END line",
             label);
    return out;
}

const char *x509_file_hint(struct bytes file, char out[X509_HINT_MAX])
{
    if (file.len == 0)
        return "is empty";
    if (file.data[0] == DER_SEQUENCE)
        return kind_of_der(file);
    size_t room = saved_text_room(file.len), len;
    uint8_t *text = malloc(room);
    if (text == NULL)
        return "cannot be inspected";
    const char *kind = saved_kind(file), *undecodable = saved_text(file, text, &len), *hint = out;
    if (undecodable != NULL)
        snprintf(out, X509_HINT_MAX, "is %s; save it as UTF-8", undecodable);
    else if (kind != NULL)
        snprintf(out, X509_HINT_MAX, "is %s", kind);
    else
        hint = kind_of_text((struct bytes){text, len}, out);
    secret_wipe(text, room);
    free(text);
    return hint;
}
