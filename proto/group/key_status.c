#include "proto/group/key_status.h"

#include <string.h>

#include "proto/crypto/prf.h"

err_t key_status_prove(struct key_status *status, const struct tek *tek)
{
    const struct bytes label = bytes_of_text("Quorate key confirmation");
    uint8_t mac[HASH_LEN_MAX];
    err_t err = prf_parts(HASH_SHA256, secret_view(&tek->key), &label, 1, mac);
    if (err != E_OK)
        return err;
    status->proven_spi = tek->spi;
    memcpy(status->proof, mac, KEY_PROOF_LEN);
    return E_OK;
}

bool key_status_proves(const struct key_status *status, const struct tek *tek)
{
    struct key_status expected = {0};
    return status->proven_spi == tek->spi && key_status_prove(&expected, tek) == E_OK &&
           secret_equal(BYTES_OF(expected.proof), BYTES_OF(status->proof));
}

static void write_spis(struct writer *w, const uint32_t *spis, size_t count)
{
    write_u8(w, (uint8_t)count);
    for (size_t i = 0; i < count; i++)
        write_u32(w, spis[i]);
}

static size_t read_spis(struct reader *r, uint32_t out[KEY_STATUS_SPI_MAX])
{
    size_t count = read_u8(r);
    reader_require(r, count <= KEY_STATUS_SPI_MAX);
    for (size_t i = 0; i < count && r->err == E_OK; i++)
        out[i] = read_u32(r);
    return r->err == E_OK ? count : 0;
}

void key_status_write(struct writer *w, const struct key_status *status)
{
    write_u32(w, status->out);
    write_spis(w, status->in, status->in_count);
    write_u32(w, status->proven_spi);
    write_bytes(w, BYTES_OF(status->proof));
}

void key_status_read(struct reader *r, struct key_status *out)
{
    out->out = read_u32(r);
    out->in_count = read_spis(r, out->in);
    reader_require(r, out->in_count != 0);
    out->proven_spi = read_u32(r);
    read_into(r, out->proof, sizeof(out->proof));
}

void key_directive_write(struct writer *w, const struct key_directive *directive)
{
    write_u32(w, directive->spread_ms);
    write_u32(w, directive->report_ms);
    write_u32(w, directive->send_spi);
    write_u32(w, directive->reject_ms);
    write_spis(w, directive->reject, directive->reject_count);
}

void key_directive_read(struct reader *r, struct key_directive *out)
{
    out->spread_ms = read_u32(r);
    out->report_ms = read_u32(r);
    out->send_spi = read_u32(r);
    out->reject_ms = read_u32(r);
    out->reject_count = read_spis(r, out->reject);
}

void valid_teks_encode(struct writer *w, const struct valid_teks *valid)
{
    write_u32(w, valid->seq);
    write_spis(w, valid->spis, valid->count);
}

err_t valid_teks_decode(struct valid_teks *out, struct bytes data)
{
    struct reader r = reader_over(data);
    out->seq = read_u32(&r);
    out->count = read_spis(&r, out->spis);
    read_rest(&r); /* Skip the fields of a later build. */
    return reader_end(&r);
}
