/* Decodes a stored CRL index. Every entry of an accepted index must be found in a trust store. */
#include <stdlib.h>

#include "proto/crypto/crl_index.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check(bool good)
{
    if (!good)
        abort();
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct crl_index index, copy = {0};
    struct x509_trust *trust = NULL;
    if (crl_index_init(&index, (struct bytes){0}, (struct bytes){data, size}) != E_OK)
        return 0;
    check(x509_trust_open(&trust) == E_OK && x509_trust_add_index(trust, &index) == E_OK);
    for (size_t i = 0; i < index.count; i++) {
        const struct crl_summary *crl = &index.crls[i];
        for (struct reader r = reader_over(crl->marks); reader_left(&r) > 0;)
            check(x509_trust_revokes(trust, read_u64(&r)));
        check(!crl_is_older(crl, crl));
        check(crl_index_put(&copy, crl) == E_OK && crl_index_find(&copy, crl) != NULL);
    }
    x509_trust_free(trust);
    crl_index_close(&copy);
    crl_index_close(&index);
    return 0;
}
