#include "proto/crypto/pem.h"

#include <openssl/pem.h>
#include <string.h>

char *pem_encode(const char *label, struct bytes der)
{
    char *data = nullptr, *text = nullptr;
    BIO *bio = BIO_new(BIO_s_mem());
    if (bio != nullptr && PEM_write_bio(bio, label, "", der.data, (long)der.len) > 0) {
        const long len = BIO_get_mem_data(bio, &data);
        text = strndup(data, (size_t)len);
    }
    BIO_free(bio);
    return text;
}
