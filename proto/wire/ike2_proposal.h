/* ike2_proposal.h - IKEv2 proposals and transforms (RFC 7296 3.3). G-IKEv2 policies reuse the transforms. */
#ifndef PROTO_WIRE_IKE2_PROPOSAL_H
#define PROTO_WIRE_IKE2_PROPOSAL_H

#include "base/wire.h"

enum {
    IKE2_PROPOSAL_MAX = 255,
    IKE2_TRANSFORM_MAX = 255
}; /* A proposal's number and count have one octet. */

struct ike2_transform {
    uint8_t type;
    uint16_t id;
    uint16_t key_bits;      /* 0: absent */
    struct bytes algorithm; /* the Signature Algorithm Identifier attribute */
    bool unknown_attribute; /* The transform is then unacceptable (RFC 7296 3.3.6). */
};

struct ike2_transforms {
    struct ike2_transform items[IKE2_TRANSFORM_MAX];
    size_t count;
};

struct ike2_proposal {
    uint8_t number, protocol;
    struct bytes spi;
    struct ike2_transforms transforms;
};

void ike2_transforms_add(struct ike2_transforms *list, uint8_t type, uint16_t id, uint16_t key_bits);
/* Reads up to and including the transform that is marked as the last. Errors are left in the reader. */
void ike2_transforms_read(struct reader *r, struct ike2_transforms *out);
void ike2_transforms_write(struct writer *w, const struct ike2_transforms *list);

void ike2_proposal_read(struct reader *r, struct ike2_proposal *out);
void ike2_proposal_write(struct writer *w, const struct ike2_proposal *proposal, bool last);

#endif
