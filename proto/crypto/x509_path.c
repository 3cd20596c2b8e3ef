/* x509_path.c - operations on a recorded certification path. None of them parses a certificate. */
#include <stdlib.h>
#include <string.h>

#include "proto/crypto/crl_index.h"

size_t x509_path_size(const struct x509_path *path)
{
    return offsetof(struct x509_path, names.data) + path->names.len;
}

size_t x509_seen_size(const struct x509_seen *seen)
{
    return offsetof(struct x509_seen, path) + x509_path_size(&seen->path);
}

struct x509_path *x509_path_clone(const struct x509_path *path)
{
    size_t size = x509_path_size(path);
    void *copy = malloc(size);
    return copy != NULL ? memcpy(copy, path, size) : NULL;
}

size_t x509_path_serials(uint64_t mark, const struct x509_path *path,
                         struct x509_serial out[X509_PATH_SERIAL_MAX])
{
    size_t count = 0;
    /* If the peer presented an anchor, the path begins with that certificate. */
    bool is_anchor = path != NULL && path->cas[0].mark == mark && path->cas[1].id == 0;
    if (mark != 0 && !is_anchor)
        out[count++] = (struct x509_serial){mark, path != NULL ? path->cas[0].id : 0};
    for (size_t i = 0; path != NULL && i < X509_CHAIN_MAX && path->cas[i].id != 0; i++) {
        bool is_last = i + 1 == X509_CHAIN_MAX || path->cas[i + 1].id == 0;
        uint64_t issuer = is_last ? path->anchor_issuer : path->cas[i + 1].id;
        if (path->cas[i].mark != 0)
            out[count++] = (struct x509_serial){path->cas[i].mark, issuer};
    }
    return count;
}

bool x509_serial_matches(struct x509_serial a, struct x509_serial b)
{
    return a.mark != 0 && a.mark == b.mark && (a.issuer == b.issuer || a.issuer == 0 || b.issuer == 0);
}

bool crl_marks_revoke(struct bytes marks, uint64_t issuer, struct x509_serial serial)
{
    if (!x509_serial_matches(serial, (struct x509_serial){serial.mark, issuer}))
        return false;
    for (size_t low = 0, high = marks.len / CRL_MARK_LEN; low < high;) {
        size_t middle = low + (high - low) / 2;
        struct reader r = reader_over((struct bytes){marks.data + middle * CRL_MARK_LEN, CRL_MARK_LEN});
        uint64_t mark = read_u64(&r);
        if (mark == serial.mark)
            return true;
        if (mark < serial.mark)
            low = middle + 1;
        else
            high = middle;
    }
    return false;
}
