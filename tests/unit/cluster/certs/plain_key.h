/* plain_key.h - writes a node's key unencrypted, as the first release stored it. */
#ifndef TESTS_UNIT_CLUSTER_CERTS_PLAIN_KEY_H
#define TESTS_UNIT_CLUSTER_CERTS_PLAIN_KEY_H

#include <fcntl.h>
#include <limits.h>
#include <openssl/pem.h>
#include <stdio.h>

#include "cluster/certs/certs.h"
#include "tests/lib/test.h"

static inline void store_plain_key(const struct cert_key *key, const char *dir, const char *name)
{
    char path[PATH_MAX];
    uint8_t pkcs8[CERT_KEY_MAX];
    size_t len;
    assert_ok(cert_key_encode(key, pkcs8, &len));
    snprintf(path, sizeof(path), "%s/%s", dir, name);
    FILE *file = fdopen(open(path, O_WRONLY | O_CREAT | O_TRUNC, 0600), "w");
    assert_non_null(file);
    assert_true(PEM_write(file, PEM_STRING_PKCS8INF, "", pkcs8, (long)len) > 0);
    assert_int_equal(fclose(file), 0);
}

#endif
