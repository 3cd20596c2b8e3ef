/* digest.h - FNV-1a, for noticing that data has changed. It does not resist forgery. */
#ifndef GM_AGENT_HOST_DIGEST_H
#define GM_AGENT_HOST_DIGEST_H

#include <stddef.h>
#include <stdint.h>

constexpr uint64_t DIGEST_START = 0xcbf29ce484222325;

static inline uint64_t digest_add(uint64_t digest, const void *data, size_t len)
{
    for (size_t i = 0; i < len; i++)
        digest = (digest ^ ((const uint8_t *)data)[i]) * UINT64_C(0x100000001b3);
    return digest;
}

#endif
