/* esp_single.h - ESP batches of one packet, for tests that check packets one by one. */
#ifndef TESTS_LIB_ESP_SINGLE_H
#define TESTS_LIB_ESP_SINGLE_H

#include <string.h>

#include "gm-agent/datapath/user/esp_path.h"

static inline err_t esp_seal(struct esp_context *context, uint32_t spi, uint32_t seq, const uint8_t *iv,
                             uint8_t next_header, struct bytes inner, uint8_t *out, size_t cap,
                             size_t *out_len)
{
    struct esp_sealing packet = {spi, seq, iv, next_header, inner, out, cap, 0, E_OK};
    esp_seal_batch(context, &packet, 1);
    *out_len = packet.len;
    return packet.err;
}

static inline err_t esp_open(struct esp_context *context, struct bytes sealed, uint8_t *out, size_t *out_len,
                             uint8_t *next_header)
{
    struct esp_opening packet = {.packet = sealed, .out = out};
    esp_open_batch(context, &packet, 1);
    *out_len = packet.len;
    if (packet.err == E_OK)
        *next_header = packet.next_header;
    return packet.err;
}

static inline enum esp_verdict esp_path_one(void (*batch)(struct esp_path *, struct esp_packet *, size_t),
                                            struct esp_path *path, struct esp_packet packet, size_t *out_len,
                                            struct esp_note *note)
{
    batch(path, &packet, 1);
    *out_len = packet.len;
    memcpy(note, &packet.note, sizeof(*note));
    return packet.verdict;
}

static inline enum esp_verdict esp_path_encapsulate(struct esp_path *path, struct bytes raw, uint8_t *out,
                                                    size_t cap, size_t *out_len, struct esp_note *note)
{
    const struct esp_packet packet = {.in = raw, .out = out, .cap = cap};
    return esp_path_one(esp_path_encapsulate_batch, path, packet, out_len, note);
}

static inline enum esp_verdict esp_path_decapsulate(struct esp_path *path, struct bytes raw, uint8_t *out,
                                                    size_t cap, size_t *out_len, struct esp_note *note)
{
    const struct esp_packet packet = {.in = raw, .out = out, .cap = cap};
    return esp_path_one(esp_path_decapsulate_batch, path, packet, out_len, note);
}

#endif
