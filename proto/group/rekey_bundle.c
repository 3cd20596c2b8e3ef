#include "proto/group/rekey_bundle.h"

enum { LENGTH_AT = 24, HEADER_LEN = 28 }; /* the same in IKEv1 and IKEv2 */

struct bytes rekey_bundle_next(struct bytes *rest)
{
    struct reader r = reader_over(*rest);
    read_skip(&r, LENGTH_AT);
    size_t len = read_u32(&r);
    struct bytes first = bytes_slice(*rest, 0, len >= HEADER_LEN ? len : rest->len);
    *rest = bytes_slice(*rest, first.len, rest->len);
    return first;
}

/* An INFORMATIONAL request with N(INVALID_IKE_SPI) (RFC 7296 1.5). Its SPI must not look like a non-ESP marker. */
struct bytes rekey_liveness_hint(void)
{
    static const uint8_t hint[] = {1, [16] = 41, 0x20, 37, [27] = 36, [31] = 8, [35] = 4};
    return BYTES_OF(hint);
}

/* An empty GROUPKEY-PUSH. */
struct bytes rekey_report_hint(void)
{
    static const uint8_t hint[] = {1, [8] = 1, [16] = 18, 0x10, 33, 1, [27] = HEADER_LEN};
    return BYTES_OF(hint);
}
