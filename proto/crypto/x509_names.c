/* x509_names.c - a packed list of the identities in a certificate. */
#include "proto/crypto/x509_names.h"

#include <string.h>

enum { NAME_HEADER_LEN = 2 };

bool x509_names_next(const struct x509_names *names, size_t *at, struct identity *out)
{
    if (*at + NAME_HEADER_LEN > names->len)
        return false;
    const uint8_t *name = names->data + *at;
    if (name[1] == 0 || *at + NAME_HEADER_LEN + name[1] > names->len)
        return false;
    *out = (struct identity){.type = name[0], .len = name[1]};
    memcpy(out->data, name + NAME_HEADER_LEN, out->len);
    *at += NAME_HEADER_LEN + out->len;
    return true;
}

bool x509_names_has(const struct x509_names *names, const struct identity *identity)
{
    struct identity name;
    for (size_t at = 0; x509_names_next(names, &at, &name);)
        if (identity_alike(&name, identity))
            return true;
    return false;
}

void x509_names_add(struct x509_names *names, const struct identity *identity)
{
    if (identity->len == 0 || x509_names_has(names, identity))
        return;
    if (names->len + NAME_HEADER_LEN + identity->len > X509_NAMES_LEN_MAX) {
        names->overflow = true;
        return;
    }
    struct identity name = *identity;
    identity_fold_case(&name);
    names->data[names->len++] = name.type;
    names->data[names->len++] = name.len;
    memcpy(names->data + names->len, name.data, name.len);
    names->len += name.len;
}

bool x509_names_are_valid(const struct x509_names *names)
{
    struct identity name;
    size_t at = 0;
    while (x509_names_next(names, &at, &name))
        if (id_type_data_len(name.type) != 0 && id_type_data_len(name.type) != name.len)
            return false;
    return at == names->len;
}
