/* Decodes a stored CRL index. Every entry of an accepted index must be found by a lookup. */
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
    if (crl_index_init(&index, (struct bytes){0}, (struct bytes){data, size}) != E_OK)
        return 0;
    for (size_t i = 0; i < index.count; i++) {
        const struct crl_summary *crl = &index.crls[i];
        for (struct reader r = reader_over(crl->marks); reader_left(&r) > 0;) {
            struct x509_serial serial = {.mark = read_u64(&r)};
            check(crl_stored_revokes((struct bytes){data, size}, index.issuers, serial) ==
                  (serial.mark != 0));
        }
        check(!crl_is_older(crl, crl));
        check(crl_index_put(&copy, crl, 0) == E_OK && crl_index_find(&copy, crl) != NULL);
    }
    crl_index_close(&copy);
    crl_index_close(&index);
    return 0;
}
