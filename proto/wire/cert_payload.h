/* cert_payload.h - Certificate and Certificate Request payloads, which look alike (RFC 2408 3.9, 3.10). */
#ifndef PROTO_WIRE_CERT_PAYLOAD_H
#define PROTO_WIRE_CERT_PAYLOAD_H

#include "base/wire.h"
#include "proto/wire/numbers.h"

struct cert_payload {
    enum cert_encoding encoding;
    struct bytes
        data; /* borrowed. CERT: the certificate; CERTREQ: an authority's name as DER, empty for any */
};

/* Any encoding, any data. E_TRUNCATED: without the octet that says which. */
err_t cert_payload_decode(struct cert_payload *out, struct bytes body);
void cert_payload_encode(struct writer *w, const struct cert_payload *cert);

#endif
