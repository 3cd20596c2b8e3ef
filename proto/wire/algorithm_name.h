/* algorithm_name.h - names the algorithms of the IANA registries for ISAKMP and GDOI, whether or not they are
 * supported. The names follow those of ksd.conf, and an unassigned number is written as "unknown(N)". Pure. */
#ifndef PROTO_WIRE_ALGORITHM_NAME_H
#define PROTO_WIRE_ALGORITHM_NAME_H

#include <stdint.h>

enum { ALGORITHM_NAME_MAX = 32 }; /* bytes with NUL */

struct algorithm_name {
    char text[ALGORITHM_NAME_MAX];
};

/* A key length or integrity algorithm of 0 is left out: "aes128-ctr-sha256", "3des-md5", "aes256-gcm16". */
struct algorithm_name algorithm_name_esp(uint8_t transform, uint16_t key_bits, uint16_t auth);
struct algorithm_name algorithm_name_ah(uint8_t transform); /* "ah-sha1" */
struct algorithm_name algorithm_name_kek(uint16_t algorithm, uint16_t key_bits);
struct algorithm_name algorithm_name_signature(uint16_t algorithm);
struct algorithm_name algorithm_name_signature_hash(uint16_t hash);

#endif
