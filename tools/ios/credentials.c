#include "tools/ios/credentials.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#include "base/secret.h"
#include "base/text/hex.h"
#include "tools/ios/acl_entry.h"

static const char *peek(const struct ios_line *words)
{
    return words->count > 0 ? words->words[0] : "";
}

static const char *shift(struct ios_line *words)
{
    if (words->count == 0)
        return "";
    words->count--;
    return *words->words++;
}

static bool take(struct ios_line *words, const char *keyword)
{
    return ios_abbreviates(peek(words), keyword) && shift(words) != NULL;
}

/* Backup tools and templates leave text such as <removed>, {{key}} or ***** in place of a secret. */
static bool is_placeholder(const char *secret)
{
    size_t len = strlen(secret);
    return strspn(secret, "*xX.") == len || (secret[0] == '<' && secret[len - 1] == '>') ||
           (strchr("{$", secret[0]) != NULL && secret[1] == '{' && secret[len - 1] == '}');
}

static bool parse_secret(struct ios_line *words, struct ios_key *out)
{
    bool encrypted = !take(words, "0") && take(words, "6");
    const char *secret = shift(words);
    out->secret = encrypted || is_placeholder(secret) ? NULL : secret;
    return secret[0] != '\0' && (encrypted || strlen(secret) <= SECRET_LEN_MAX);
}

static bool parse_peer(struct ios_line *words, struct ios_key *out)
{
    struct addr addr, mask, any = addr_v4(0, 0, 0, 0);
    if (take(words, "hostname")) {
        out->host = shift(words);
        return out->host[0] != '\0';
    }
    if (!take(words, "address"))
        return false;
    if (take(words, "ipv6"))
        return ios_prefix_parse(shift(words), &out->peer);
    if (addr_parse(&addr, shift(words)) != E_OK)
        return false;
    if (addr_parse(&mask, peek(words)) == E_OK)
        shift(words);
    else
        mask = addr_equal(&addr, &any) ? any : addr_v4(255, 255, 255, 255);
    for (size_t i = 0; i < addr_len(&addr); i++)
        addr.bytes[i] &= mask.bytes[i];
    return prefix_from_mask(&out->peer, addr_bytes(&addr), addr_bytes(&mask)) == E_OK;
}

/* The error quotes nothing, because any word of a malformed line could be the secret. */
static void read_key(struct ios_report *report, const struct ios_statement *source,
                     struct ios_credentials *out)
{
    struct ios_line words = source->rest;
    struct ios_key key = {
        .source = source, .host = "", .vrf = source->kind == IOS_KEY ? "" : source->parent->arg[1]};
    bool valid = source->kind == IOS_KEY
                     ? parse_secret(&words, &key) && parse_peer(&words, &key)
                     : parse_peer(&words, &key) && take(&words, "key") && parse_secret(&words, &key);
    take(&words, "no-xauth");
    if (!valid || words.count > 0)
        ios_note(report, source, IOS_ERROR,
                 "expected a key of at most %d characters, and a peer address with an optional netmask",
                 SECRET_LEN_MAX);
    else if (ios_append(report, &out->keys, &out->key_count, sizeof(key)) != NULL)
        out->keys[out->key_count - 1] = key;
}

static int compare_peers(const struct ios_key *a, const struct ios_key *b)
{
    int order = addr_compare(&a->peer.addr, &b->peer.addr);
    if (order == 0)
        order = a->peer.bits - b->peer.bits;
    if (order == 0)
        order = strcmp(a->host, b->host);
    return order != 0 ? order : strcmp(a->vrf, b->vrf);
}

static int compare_keys(const void *left, const void *right)
{
    const struct ios_key *a = left, *b = right;
    int order = compare_peers(a, b);
    if (order == 0)
        order = (int)(a->source->config - b->source->config);
    return order != 0 ? order : (int)a->source->line.number - (int)b->source->line.number;
}

static void merge_keys(struct ios_report *report, struct ios_credentials *list)
{
    size_t count = 1;
    qsort(list->keys, list->key_count, sizeof(*list->keys), compare_keys);
    for (size_t i = 1; i < list->key_count; i++) {
        const struct ios_key *key = &list->keys[i], *first = &list->keys[count - 1];
        if (compare_peers(first, key) != 0) {
            list->keys[count++] = *key;
            continue;
        }
        bool differs =
            key->secret != NULL && first->secret != NULL && strcmp(key->secret, first->secret) != 0;
        ios_note(report, key->source, differs ? IOS_ERROR : IOS_KEPT, "%s:%u has %s key for this peer",
                 first->source->config->name, first->source->line.number, differs ? "a different" : "the");
    }
    list->key_count = count;
}

void ios_keys_read(struct ios_report *report, const struct ios_config *config, struct ios_credentials *out)
{
    IOS_EACH (key, &config->root, IOS_KEY)
        read_key(report, key, out);
    IOS_EACH (keyring, &config->root, IOS_KEYRING) {
        ios_note(report, keyring, IOS_KEPT, "keyring %s", keyring->arg[0]);
        IOS_EACH (key, keyring, IOS_KEYRING_KEY)
            read_key(report, key, out);
        IOS_EACH (line, keyring, IOS_MALFORMED)
            ios_use(report, line);
        IOS_EACH (line, keyring, IOS_UNKNOWN)
            ios_note(report, line, IOS_ERROR, "expected \"pre-shared-key\" in keyring %s", keyring->arg[0]);
    }
    if (out->key_count > 1)
        merge_keys(report, out);
}

void ios_key_save(FILE *out, struct ios_report *report, const struct ios_key *key, const char *name)
{
    char file[IOS_NAME_MAX];
    snprintf(file, sizeof(file), "secrets/%s", name);
    ios_put_path(out, report, file);
    if (key->secret == NULL) {
        ios_decide(report, key->source, IOS_DECIDE_SECRET,
                   "the key is encrypted (type 6) or a placeholder. Accept, then write it to %s", file);
        return;
    }
    ios_note(report, key->source, IOS_KEPT, "pre-shared key, in %s", file);
    ios_add_file(report, file, bytes_of_text(key->secret));
}

/* The parser attaches the hexadecimal lines of a certificate to it as unknown statements. */
static void read_certificate(struct ios_report *report, const struct ios_statement *certificate,
                             struct ios_anchor *out)
{
    IOS_EACH (row, certificate, IOS_UNKNOWN) {
        for (size_t i = 0; i < row->line.count && certificate->arg[1][0] == '\0'; i++) {
            size_t digits = 0;
            for (char *c = row->line.words[i]; *c != '\0'; c++, digits++)
                *c = (char)tolower((unsigned char)*c);
            if (digits % 2 != 0 || out->len + digits / 2 > sizeof(out->der) ||
                !hex_read(out->der + out->len, (const uint8_t *)row->line.words[i], digits / 2)) {
                ios_note(report, row, IOS_ERROR,
                         "expected a certificate of at most %d bytes in hexadecimal, then \"quit\"",
                         X509_CERT_MAX);
                return;
            }
            out->len += digits / 2;
        }
    }
    ios_note(report, out->len > 0 ? certificate : NULL, IOS_KEPT, "CA certificate");
}

static void read_trustpoint(struct ios_report *report, const struct ios_statement *trustpoint,
                            struct ios_credentials *out)
{
    const struct ios_statement *chain = ios_named(trustpoint->parent, IOS_CHAIN, trustpoint->arg[0]);
    const struct ios_statement *revocation =
        ios_child_or(report, trustpoint, IOS_REVOCATION, "revocation-check crl");
    struct ios_anchor anchor = {.source = trustpoint, .needs_crl = !ios_chose(revocation, "none")};
    ios_note(report, trustpoint, IOS_KEPT, "trust anchor %s", ios_safe_name(report, trustpoint, anchor.name));
    ios_use(report, revocation);
    read_certificate(report, ios_child(chain, IOS_CA_CERTIFICATE), &anchor);
    ios_decide(report, ios_child(trustpoint, IOS_CERTIFICATE_FILTER), IOS_DECIDE_RESTRICTION,
               "certificate maps are not imported. Accept to authenticate every certificate of this CA");
    for (size_t i = 0; i < out->anchor_count; i++) {
        struct ios_anchor *other = &out->anchors[i];
        bool same_name = strcmp(other->name, anchor.name) == 0;
        bool same_certificate = other->len == anchor.len && memcmp(other->der, anchor.der, anchor.len) == 0;
        if (same_name && !same_certificate)
            ios_note(report, trustpoint, IOS_ERROR, "%s:%u has a different CA certificate",
                     other->source->config->name, other->source->line.number);
        if (same_name || (same_certificate && anchor.len > 0)) {
            other->needs_crl |= anchor.needs_crl;
            return;
        }
    }
    if (ios_append(report, &out->anchors, &out->anchor_count, sizeof(anchor)) != NULL)
        out->anchors[out->anchor_count - 1] = anchor;
}

void ios_anchors_read(struct ios_report *report, const struct ios_config *config, struct ios_credentials *out)
{
    IOS_EACH (trustpoint, &config->root, IOS_TRUSTPOINT) {
        /* IOS creates these for its web server and for licensing. */
        if (ios_child(trustpoint, IOS_SELF_SIGNED) != NULL ||
            strcmp(trustpoint->arg[0], "SLA-TrustPoint") == 0)
            ios_note(report, trustpoint, IOS_CHANGED,
                     "omitted: this trustpoint does not issue member certificates");
        else
            read_trustpoint(report, trustpoint, out);
    }
}

void ios_anchor_save(FILE *out, struct ios_report *report, const struct ios_anchor *anchor)
{
    char file[IOS_NAME_MAX];
    snprintf(file, sizeof(file), "%s.crt", anchor->name);
    ios_put_path(out, report, file);
    if (anchor->len > 0)
        ios_add_file(report, file, (struct bytes){anchor->der, anchor->len});
    else
        ios_decide(report, anchor->source, IOS_DECIDE_PKI,
                   "the configuration does not contain the CA certificate. Accept, then save it as %s", file);
}

void ios_credentials_close(struct ios_credentials *credentials)
{
    free(credentials->keys);
    free(credentials->anchors);
}
