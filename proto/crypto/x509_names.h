/* x509_names.h - every identity as which the holder of a certificate could authenticate. */
#ifndef PROTO_CRYPTO_X509_NAMES_H
#define PROTO_CRYPTO_X509_NAMES_H

#include "proto/wire/id_payload.h"

/* Each name needs two bytes more than its length. This holds the longest subject and 30 host names of 23
 * characters. */
enum { X509_NAMES_LEN_MAX = 1024 };

/* The subject, the host name in it if x509_path.host_in_subject is set, and the addresses, DNS names and e-mail
 * addresses of subjectAltName. Names are in lower case. A zeroed struct means that they are unknown, as for a
 * member that registered with a release before 0.4.0. */
struct x509_names {
    bool overflow; /* Some names did not fit. Never stored, because key servers reject such a member. */
    uint16_t len;
    uint8_t data[X509_NAMES_LEN_MAX]; /* type, length and value of each name */
};

/* Iterates over the names. *at starts at 0. Returns false after the last one. */
bool x509_names_next(const struct x509_names *names, size_t *at, struct identity *out);
/* Ignores the case of host names and e-mail addresses. */
bool x509_names_has(const struct x509_names *names, const struct identity *identity);
/* Adds a name unless it is empty or present. Sets overflow if there is no room. */
void x509_names_add(struct x509_names *names, const struct identity *identity);
/* Whether data holds only complete names. */
bool x509_names_are_valid(const struct x509_names *names);

#endif
