#include "server/policy/crl_scan.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/file_read.h"
#include "cluster/access/anchor_facts.h"
#include "cluster/policy/policy_crl.h"
#include "proto/crypto/crl_index.h"

enum {
    ITEM_MAX = ANCHOR_MAX * (ANCHOR_CRLS_MAX + 1), /* of each: files, CA certificates and verified CRLs */
    RETRY_RUNS = 300, /* After a rejection, even unchanged files are read again after this many runs. */
};

enum expectation {
    EXPECT_NOTHING, /* A problem with this file is not reported. */
    EXPECT_ONE_CRL, /* An anchor's own file may also contain the CRLs of other CAs. */
    EXPECT_ALL_CRLS,
};

struct source {
    char *path;
    enum expectation expects;
};

struct offer {
    struct anchor_record record; /* a trusted anchor, with the CRL below */
    uint8_t crl[];
};

struct crl_scan {
    struct policy *trusted; /* the committed anchors, without CRLs */
    char directory[CONFIG_PATH_MAX + sizeof("/crl")];
    struct source sources[ITEM_MAX]; /* those of the configuration, then those of the directory */
    size_t source_count, configured_count;
    struct offer *offers[ITEM_MAX]; /* the inline CRLs of the configuration, then those of the files */
    size_t offer_count, inline_count;
    uint64_t stamp; /* a hash of the files' metadata when they were last read */
    unsigned skipped_runs;
    char rejection[POLICY_TEXT_MAX], inline_rejection[POLICY_TEXT_MAX];

    /* Only while the files are read: */
    struct bytes certs[ITEM_MAX]; /* the certificates in the files */
    size_t cert_count;
    size_t verified_count; /* of the CRLs in the current file */
    err_t crl_err;         /* why one of the others failed */
};

static err_t add_source(struct crl_scan *scan, const char *path, enum expectation expects)
{
    if (scan->source_count == ITEM_MAX)
        return E_FULL;
    char *copy = strdup(path);
    if (copy == NULL)
        return E_NO_MEMORY;
    scan->sources[scan->source_count++] = (struct source){copy, expects};
    return E_OK;
}

static err_t add_offer(struct crl_scan *scan, const struct anchor_record *anchor,
                       const struct anchor_record *crls)
{
    if (scan->offer_count == ITEM_MAX)
        return E_FULL;
    struct offer *offer = malloc(sizeof(*offer) + crls->crl.len);
    if (offer == NULL)
        return E_NO_MEMORY;
    offer->record = *anchor;
    anchor_facts_copy_crls(&offer->record, crls);
    offer->record.crl.data = memcpy(offer->crl, crls->crl.data, crls->crl.len);
    scan->offers[scan->offer_count++] = offer;
    return E_OK;
}

/* The files of an anchor that the cluster does not trust raise no alarm, because ksd.conf may be outdated. */
static err_t add_configured(struct crl_scan *scan, const struct config_anchor *anchor)
{
    const struct anchor_record *trusted = NULL;
    for (size_t i = 0; i < scan->trusted->anchor_count; i++)
        if (policy_crl_same_ca(&scan->trusted->anchors[i], &anchor->record))
            trusted = &scan->trusted->anchors[i];
    bool has_error = anchor->crl_error.message[0] != '\0';
    bool has_own_crl =
        trusted != NULL && anchor->crl_path_count == 0 && (anchor->record.crl.len > 0 || has_error);
    bool is_bundled = has_own_crl && anchor->path[0] != '\0' && !anchor->has_inline_crl;
    err_t err = E_OK;
    if (anchor->path[0] != '\0')
        err = add_source(scan, anchor->path, is_bundled ? EXPECT_ONE_CRL : EXPECT_NOTHING);
    for (size_t i = 0; i < anchor->crl_path_count && err == E_OK; i++)
        err = add_source(scan, anchor->crl_paths[i], trusted != NULL ? EXPECT_ALL_CRLS : EXPECT_NOTHING);
    if (err != E_OK || !has_own_crl || is_bundled)
        return err;
    if (has_error)
        snprintf(scan->inline_rejection, POLICY_TEXT_MAX, "%.255s", anchor->crl_error.message);
    return policy_crl_fits(&anchor->record, trusted) ? add_offer(scan, trusted, &anchor->record) : E_OK;
}

struct crl_scan *crl_scan_open(const struct ksd_config *config, const struct ks_state *state)
{
    struct anchor_record anchors[ANCHOR_MAX] = {0};
    for (size_t i = 0; i < state->anchor_count; i++) {
        anchors[i] = state->anchors[i]->record;
        anchor_facts_copy_crls(&anchors[i], &(struct anchor_record){0});
    }
    struct crl_scan *scan = calloc(1, sizeof(*scan));
    if (scan == NULL)
        return NULL;
    scan->trusted = policy_of_anchors(anchors, state->anchor_count);
    err_t err = scan->trusted != NULL ? E_OK : E_NO_MEMORY;
    for (size_t i = 0; i < config->anchor_count && err == E_OK; i++)
        err = add_configured(scan, &config->anchors[i]);
    scan->configured_count = scan->source_count;
    scan->inline_count = scan->offer_count;
    if (config->timer_dir[0] != '\0')
        snprintf(scan->directory, sizeof(scan->directory), "%s/crl", config->timer_dir);
    if (err == E_OK)
        return scan;
    crl_scan_free(scan);
    return NULL;
}

void crl_scan_free(struct crl_scan *scan)
{
    if (scan == NULL)
        return;
    while (scan->source_count > 0)
        free(scan->sources[--scan->source_count].path);
    while (scan->offer_count > 0)
        free(scan->offers[--scan->offer_count]);
    policy_free(scan->trusted);
    free(scan);
}

bool crl_scan_has_files(const struct crl_scan *scan)
{
    return scan->configured_count > 0 || scan->directory[0] != '\0';
}

/* ---- Finding changed files ---- */

/* Returns 0 or an errno value. A .pem file supplies the certificate of an intermediate CA. */
static int list_directory(struct crl_scan *scan)
{
    char path[sizeof(scan->directory) + NAME_MAX + 1];
    while (scan->source_count > scan->configured_count)
        free(scan->sources[--scan->source_count].path);
    DIR *directory = opendir(scan->directory);
    if (directory == NULL)
        return errno == ENOENT ? 0 : errno;
    err_t err = E_OK;
    for (const struct dirent *entry; err == E_OK && (entry = readdir(directory)) != NULL;) {
        const char *suffix = entry->d_name[0] != '.' ? strrchr(entry->d_name, '.') : NULL;
        snprintf(path, sizeof(path), "%s/%s", scan->directory, entry->d_name);
        if (suffix != NULL && strcasecmp(suffix, ".crl") == 0)
            err = add_source(scan, path, EXPECT_ALL_CRLS);
        else if (suffix != NULL && strcasecmp(suffix, ".pem") == 0)
            err = add_source(scan, path, EXPECT_NOTHING);
    }
    closedir(directory);
    return err == E_OK ? 0 : err == E_FULL ? EMFILE : ENOMEM;
}

static uint64_t stamp_files(const struct crl_scan *scan, int directory_error)
{
    uint64_t seed[2] = {1 + (uint64_t)directory_error};
    for (size_t i = 0; i < scan->source_count; i++) {
        struct stat st = {0};
        int result = stat(scan->sources[i].path, &st);
        int64_t facts[] = {result, (int64_t)st.st_ino, st.st_size, st.st_ctim.tv_sec, st.st_ctim.tv_nsec};
        seed[0] = map_hash(seed, (struct bytes){(const uint8_t *)facts, sizeof(facts)});
    }
    return seed[0];
}

/* ---- Reading them ---- */

static err_t collect_certificate(void *context, enum x509_kind kind, struct bytes der)
{
    struct crl_scan *scan = context;
    if (kind != X509_KIND_CERT || scan->cert_count == ITEM_MAX)
        return E_OK;
    uint8_t *copy = malloc(der.len);
    if (copy == NULL)
        return E_NO_MEMORY;
    scan->certs[scan->cert_count++] = (struct bytes){memcpy(copy, der.data, der.len), der.len};
    return E_OK;
}

static err_t offer_to_anchor(struct crl_scan *scan, const struct anchor_record *anchor, struct bytes der)
{
    char issuer[X509_TEXT_MAX];
    struct crl_index index = {0};
    struct anchor_record crls = {0};
    struct bytes certs[X509_FILE_CA_MAX + ITEM_MAX];
    size_t configured = x509_chain_split(anchor->cert, anchor->chain, certs);
    memcpy(certs + configured, scan->certs, scan->cert_count * sizeof(certs[0]));
    const struct crl_issuers issuers = {certs, configured + scan->cert_count, configured};
    err_t err = crl_index_add(&index, &issuers, der, issuer);
    if (err != E_OK)
        return err;
    crls.crl = config_crl_stays_der(anchor->cert, der, crl_index_entries(&index))
                   ? der
                   : (struct bytes){index.data, index.len};
    if (crl_is_index(crls.crl))
        memcpy(crls.facts.crl_issuers, index.issuers, sizeof(index.issuers));
    err = hash_parts(HASH_SHA256, &crls.crl, 1, crls.crl_digest);
    if (err == E_OK)
        err = add_offer(scan, anchor, &crls);
    crl_index_close(&index);
    return err;
}

/* A bad CRL does not stop the reading, so it cannot hold back the others in its file. */
static err_t verify_crl(void *context, enum x509_kind kind, struct bytes der)
{
    struct crl_scan *scan = context;
    err_t best = E_CERT_UNKNOWN_CA;
    if (kind != X509_KIND_CRL)
        return E_OK;
    for (size_t i = 0; i < scan->trusted->anchor_count; i++) {
        err_t err = offer_to_anchor(scan, &scan->trusted->anchors[i], der);
        if (best != E_OK && err != E_CERT_UNKNOWN_CA)
            best = err;
    }
    if (best == E_OK)
        scan->verified_count++;
    else
        scan->crl_err = best;
    return E_OK;
}

/* Returns NULL, or why the file cannot be read. The caller frees *out in both cases. */
static const char *load_file(const char *path, uint8_t **out, size_t *len)
{
    struct stat st;
    const char *problem = NULL;
    int fd = open(path, O_RDONLY | O_CLOEXEC | O_NOCTTY | O_NONBLOCK);
    if (fd < 0)
        return strerror(errno);
    if (fstat(fd, &st) != 0 || !S_ISREG(st.st_mode)) {
        problem = "it is not a regular file";
    } else if (st.st_size > X509_CRL_MAX) {
        problem = "it is larger than 24 MiB";
    } else {
        *out = malloc((size_t)st.st_size + 1);
        if (*out == NULL || file_read(fd, *out, (size_t)st.st_size, len) != E_OK)
            problem = strerror(errno);
    }
    close(fd);
    return problem;
}

static void read_source(struct crl_scan *scan, const struct source *source, enum x509_kind wanted)
{
    char hint[X509_HINT_MAX], damage[sizeof(hint) + sizeof("it ")];
    uint8_t *data = NULL;
    size_t len = 0;
    const char *problem = load_file(source->path, &data, &len);
    const struct bytes file = {data, len};
    scan->verified_count = 0;
    scan->crl_err = E_OK;
    err_t err = problem != NULL
                    ? E_IO
                    : x509_read(file, wanted == X509_KIND_CRL ? verify_crl : collect_certificate, scan);
    bool is_good = err == E_OK && scan->verified_count > 0 &&
                   (scan->crl_err == E_OK || source->expects == EXPECT_ONE_CRL);
    if (wanted == X509_KIND_CRL && !is_good && source->expects != EXPECT_NOTHING &&
        scan->rejection[0] == '\0') {
        if (problem == NULL && scan->crl_err != E_OK) {
            problem = scan->crl_err == E_CERT_UNKNOWN_CA
                          ? "its issuer is neither a trust anchor nor a known intermediate CA"
                          : config_crl_problem(scan->crl_err);
        } else if (problem == NULL) {
            snprintf(damage, sizeof(damage), "it %s", x509_file_hint(file, hint));
            problem = damage;
        }
        snprintf(scan->rejection, POLICY_TEXT_MAX, "%.40s: %.200s", basename(source->path), problem);
    }
    if (data != NULL)
        secret_wipe(data, len); /* A PEM bundle may contain a private key. */
    free(data);
}

bool crl_scan_run(struct crl_scan *scan)
{
    int error = list_directory(scan);
    uint64_t stamp = stamp_files(scan, error);
    if (stamp == scan->stamp && (scan->rejection[0] == '\0' || ++scan->skipped_runs < RETRY_RUNS))
        return false;
    scan->stamp = stamp;
    scan->skipped_runs = 0;
    scan->rejection[0] = '\0';
    if (error != 0)
        snprintf(scan->rejection, POLICY_TEXT_MAX, "%.100s: %s", scan->directory, strerror(error));
    while (scan->offer_count > scan->inline_count)
        free(scan->offers[--scan->offer_count]);
    for (size_t i = 0; i < scan->source_count; i++)
        read_source(scan, &scan->sources[i], X509_KIND_CERT);
    for (size_t i = 0; i < scan->source_count; i++)
        read_source(scan, &scan->sources[i], X509_KIND_CRL);
    while (scan->cert_count > 0)
        free((void *)scan->certs[--scan->cert_count].data);
    return true;
}

/* ---- The results ---- */

const char *crl_scan_rejection(const struct crl_scan *scan)
{
    return scan->rejection[0] != '\0' ? scan->rejection : scan->inline_rejection;
}

static bool offer_differs(const struct offer *offer, const struct anchor_record *anchor)
{
    return bytes_equal(offer->record.cert, anchor->cert) && !bytes_equal(offer->record.crl, anchor->crl);
}

bool crl_scan_differs(const struct crl_scan *scan, const struct anchor_record *anchor)
{
    for (size_t i = 0; i < scan->offer_count; i++)
        if (offer_differs(scan->offers[i], anchor))
            return true;
    return false;
}

err_t crl_scan_merge(const struct crl_scan *scan, const struct anchor_record *anchor, struct policy *policy,
                     struct crl_notes *notes)
{
    for (size_t i = 0; i < scan->offer_count; i++)
        if (offer_differs(scan->offers[i], anchor) &&
            policy_crl_merge_offer(policy, &scan->offers[i]->record, notes) == E_NO_MEMORY)
            return E_NO_MEMORY;
    return E_OK;
}
