/* Both ESP engines against a reference that follows RFC 4303, 4106, 3602, 2404 and 4868, for every suite, length
 * and batch size. Also checks that no expanded key outlives its context on the heap. */
#define OPENSSL_SUPPRESS_DEPRECATED /* Only the low-level hash functions expose their state. */
#include <dlfcn.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <openssl/sha.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "proto/crypto/esp.h"
#include "tests/lib/seeded.h"

enum {
    SUITES = 21,
    DENSE_MAX = 1600, /* Every inner length up to this one is tested. */
    PACKET_MAX = ESP_PAYLOAD_MAX + ESP_OVERHEAD_MAX + 256,
    AREA_LEN = 128 * 1024,
    GUARD_LEN = 128,
    CANARY = 0xa5,
};

/* The suite under test, with lengths from the RFCs. */
static struct {
    struct esp_suite suite;
    const EVP_MD *digest; /* NULL with GCM. */
    size_t key_len, integrity_len, iv_len, icv_len, align;
    uint8_t key[36], integrity[64];
    EVP_CIPHER_CTX *cipher;
    struct esp_context *contexts[2]; /* By enum esp_engine; NULL if the engine is not under test. */
    char name[64];
} sa;

static uint8_t noise[2 * PACKET_MAX], canaries[PACKET_MAX];

static void sa_select(size_t index)
{
    static const uint8_t gcm[] = {ESP_AES_GCM_8, ESP_AES_GCM_12, ESP_AES_GCM_16};
    static const uint16_t auth[] = {AUTH_HMAC_SHA1, AUTH_HMAC_SHA256, AUTH_HMAC_SHA384, AUTH_HMAC_SHA512};
    const EVP_MD *digests[] = {EVP_sha1(), EVP_sha256(), EVP_sha384(), EVP_sha512()};
    size_t kind = index / 3;
    uint16_t bits = (uint16_t)(128 + 64 * (index % 3));
    bool cbc = kind < 4;
    sa.suite = (struct esp_suite){cbc ? ESP_AES_CBC : gcm[kind - 4], bits, cbc ? auth[kind] : AUTH_NONE};
    sa.digest = cbc ? digests[kind] : NULL;
    sa.key_len = bits / 8 + (cbc ? 0 : 4);
    sa.integrity_len = cbc ? (size_t)EVP_MD_get_size(sa.digest) : 0;
    sa.iv_len = cbc ? 16 : 8;
    sa.icv_len = !cbc ? 8 + 4 * (kind - 4) : kind == 0 ? 12 : sa.integrity_len / 2;
    sa.align = cbc ? 16 : 4;
    seeded_fill(sa.key, sizeof(sa.key));
    seeded_fill(sa.integrity, sizeof(sa.integrity));
    snprintf(sa.name, sizeof(sa.name), "AES-%u-%s", bits, cbc ? "CBC" : "GCM");
    EVP_CIPHER_CTX_free(sa.cipher);
    sa.cipher = EVP_CIPHER_CTX_new();
    assert_int_equal(EVP_EncryptInit_ex(sa.cipher, EVP_get_cipherbyname(sa.name), NULL, sa.key, NULL), 1);
    snprintf(sa.name + 11, sizeof(sa.name) - 11, " with a %zu-byte ICV", sa.icv_len);
}

static void sa_open(enum esp_engine engine)
{
    assert_ok(esp_context_open(engine, &sa.suite, (struct bytes){sa.key, sa.key_len},
                               (struct bytes){sa.integrity, sa.integrity_len}, &sa.contexts[engine]));
}

static void sa_close(void)
{
    for (size_t i = 0; i < 2; i++) {
        esp_context_free(sa.contexts[i]);
        sa.contexts[i] = NULL;
    }
}

static bool has_ipsec_mb(void)
{
    const char *why = NULL;
    return esp_engine_best(&why) == ESP_ENGINE_IPSEC_MB;
}

/* Encrypts the text_len bytes after the header and IV in place, and appends the ICV. Returns the length. */
static size_t reference_protect(uint8_t *packet, size_t text_len)
{
    uint8_t *iv = packet + ESP_HEADER_LEN, *text = iv + sa.iv_len, *icv = text + text_len;
    uint8_t nonce[12], mac[EVP_MAX_MD_SIZE];
    int n = 0;
    if (sa.digest != NULL) {
        assert_true(EVP_EncryptInit_ex(sa.cipher, NULL, NULL, NULL, iv));
        assert_true(EVP_EncryptUpdate(sa.cipher, text, &n, text, (int)text_len));
        assert_non_null(
            HMAC(sa.digest, sa.integrity, (int)sa.integrity_len, packet, (size_t)(icv - packet), mac, NULL));
    } else {
        memcpy(nonce, sa.key + sa.key_len - 4, 4);
        memcpy(nonce + 4, iv, 8);
        assert_true(EVP_EncryptInit_ex(sa.cipher, NULL, NULL, NULL, nonce));
        assert_true(EVP_EncryptUpdate(sa.cipher, NULL, &n, packet, ESP_HEADER_LEN));
        assert_true(EVP_EncryptUpdate(sa.cipher, text, &n, text, (int)text_len));
        assert_true(EVP_EncryptFinal_ex(sa.cipher, mac, &n));
        assert_true(EVP_CIPHER_CTX_ctrl(sa.cipher, EVP_CTRL_GCM_GET_TAG, 16, mac));
    }
    memcpy(icv, mac, sa.icv_len);
    return (size_t)(icv - packet) + sa.icv_len;
}

/* Memory that ends at an inaccessible page. ASan does not see the libraries' assembly code, so canaries detect
 * stray writes, and the page detects reads past a buffer that touches it. */
struct area {
    uint8_t *end, *data;
    size_t len;
};

static uint8_t *area_place(struct area *area, size_t len)
{
    if (area->end == NULL) {
        size_t page = (size_t)sysconf(_SC_PAGESIZE);
        uint8_t *map =
            mmap(NULL, AREA_LEN + page, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
        assert_true(map != MAP_FAILED);
        area->end = map + AREA_LEN;
        assert_int_equal(mprotect(area->end, page, PROT_NONE), 0);
    }
    size_t gap = seeded_below(4) == 0 ? 0 : seeded_below(GUARD_LEN);
    area->data = area->end - gap - len;
    area->len = len;
    memset(area->data - GUARD_LEN, CANARY, GUARD_LEN + len + gap);
    return area->data;
}

static bool area_has_canaries(const struct area *area)
{
    const uint8_t *after = area->data + area->len;
    return memcmp(area->data - GUARD_LEN, canaries, GUARD_LEN) == 0 &&
           memcmp(after, canaries, (size_t)(area->end - after)) == 0;
}

static bool is_untouched_or_wiped(const uint8_t *now, const uint8_t *before, size_t len)
{
    if (memcmp(now, before, len) == 0)
        return true;
    for (size_t i = 0; i < len; i++)
        if (now[i] != before[i] && now[i] != 0)
            return false;
    return true;
}

enum variant { INTACT, LONG_PADDING, FLIPPED, TRUNCATED, EXTENDED, BAD_PAD_BYTE, BAD_PAD_LENGTH, VARIANTS };

/* One position in a batch. */
static struct slot {
    struct bytes inner;
    uint32_t spi, seq;
    uint8_t iv[ESP_IV_MAX], next_header;
    uint8_t wire[PACKET_MAX]; /* The reference's packet. */
    size_t wire_len;
    enum variant variant;
    err_t want;                 /* E_TRUNCATED stands for any error that a wrong length can cause. */
    err_t first_result;         /* Of the first engine that opened the packet. */
    uint8_t before[PACKET_MAX]; /* The contents of out before a seal that must fail. */
    struct area in, out;
} slots[ESP_BATCH_MAX];

static size_t shortest_padding(size_t len)
{
    return (sa.align - (len + 2) % sa.align) % sa.align;
}

/* Writes the packet before encryption. Returns the length of the part to encrypt. */
static size_t reference_frame(struct slot *s, size_t padding)
{
    uint8_t *text = s->wire + ESP_HEADER_LEN + sa.iv_len;
    size_t len = s->inner.len;
    for (size_t i = 0; i < 4; i++) {
        s->wire[i] = (uint8_t)(s->spi >> (24 - 8 * i));
        s->wire[4 + i] = (uint8_t)(s->seq >> (24 - 8 * i));
    }
    memcpy(s->wire + ESP_HEADER_LEN, s->iv, sa.iv_len);
    memcpy(text, s->inner.data, len);
    for (size_t i = 1; i <= padding; i++)
        text[len++] = (uint8_t)i;
    text[len++] = (uint8_t)padding;
    text[len++] = s->next_header;
    return len;
}

static void slot_draw(struct slot *s, size_t len)
{
    s->inner = (struct bytes){noise + seeded_below(PACKET_MAX), len};
    s->spi = (uint32_t)seeded_next();
    s->seq = (uint32_t)seeded_next();
    s->next_header = (uint8_t)seeded_next();
    seeded_fill(s->iv, sa.iv_len);
    s->wire_len = reference_protect(s->wire, reference_frame(s, shortest_padding(len)));
    s->variant = INTACT;
}

static void flip_a_bit(struct slot *s)
{
    size_t text = ESP_HEADER_LEN + sa.iv_len, icv = s->wire_len - sa.icv_len;
    size_t fields[] = {0, 4, ESP_HEADER_LEN, text, icv - 2, icv, s->wire_len - 1, s->wire_len};
    size_t field = seeded_below(7);
    s->wire[fields[field] + seeded_below(fields[field + 1] - fields[field])] ^= 1u << seeded_below(8);
}

/* Builds the packet again with other padding and a valid ICV. */
static void change_padding(struct slot *s)
{
    uint8_t *text = s->wire + ESP_HEADER_LEN + sa.iv_len;
    size_t padding = shortest_padding(s->inner.len);
    if (s->variant != BAD_PAD_LENGTH)
        padding += sa.align * (1 + seeded_below((255 - padding) / sa.align));
    size_t len = reference_frame(s, padding);
    if (s->variant == BAD_PAD_BYTE)
        text[s->inner.len + seeded_below(padding)] ^= 1u << seeded_below(8);
    if (s->variant ==
        BAD_PAD_LENGTH) /* Either longer than the text, or in conflict with the last pad byte. */
        text[len - 2] = len <= 256 ? (uint8_t)(len - 1) : text[len - 3] == 255 ? 254 : 255;
    s->wire_len = reference_protect(s->wire, len);
    s->want = s->variant == LONG_PADDING ? E_OK : E_BAD_PADDING;
}

static void slot_vary(struct slot *s, enum variant variant)
{
    size_t step = seeded_below(2) ? sa.align : 1 + seeded_below(40);
    s->variant = variant;
    s->want = E_OK;
    if (variant == FLIPPED) {
        flip_a_bit(s);
        s->want = E_AUTH;
    } else if (variant == TRUNCATED) {
        s->wire_len = seeded_below(2) && step <= s->wire_len ? s->wire_len - step : seeded_below(s->wire_len);
        s->want = E_TRUNCATED;
    } else if (variant == EXTENDED) {
        seeded_fill(s->wire + s->wire_len, step);
        s->wire_len += step;
        s->want = E_TRUNCATED;
    } else if (variant != INTACT) {
        change_padding(s);
    }
}

/* Needs engine, i, count and s in scope. */
#define check_slot(condition, result)                                                                        \
    seeded_check(condition, "%s, %s, packet %zu of %zu, inner length %zu, variant %d, result E_%s",          \
                 esp_engine_name(engine), sa.name, i, count, s->inner.len, (int)s->variant,                  \
                 err_name(result))

static struct esp_sealing prepare_sealing(struct slot *s, bool with_faults)
{
    size_t cap = s->wire_len + (seeded_below(2) ? 0 : seeded_below(64)), len = s->inner.len;
    s->want = len > ESP_PAYLOAD_MAX ? E_BAD_LENGTH : E_OK;
    if (with_faults && s->want == E_OK && seeded_below(4) == 0) {
        cap = seeded_below(2) ? s->wire_len - 1 : seeded_below(s->wire_len);
        s->want = E_FULL;
    }
    uint8_t *out = area_place(&s->out, cap), *inner = area_place(&s->in, len);
    memcpy(inner, s->inner.data, len);
    if (cap >= len && seeded_below(3) == 0) {
        size_t in_place = ESP_HEADER_LEN + sa.iv_len;
        inner = out + (in_place + len <= cap && seeded_below(2) ? in_place : seeded_below(cap - len + 1));
        memcpy(inner, s->inner.data, len);
    }
    if (s->want != E_OK)
        memcpy(s->before, out, cap);
    return (struct esp_sealing){.spi = s->spi,
                                .seq = s->seq,
                                .iv = s->iv,
                                .next_header = s->next_header,
                                .inner = {inner, len},
                                .out = out,
                                .cap = cap,
                                .err = E_NO_MEMORY};
}

static void check_seal(enum esp_engine engine, size_t count, bool with_faults)
{
    struct esp_sealing batch[ESP_BATCH_MAX];
    for (size_t i = 0; i < count; i++)
        batch[i] = prepare_sealing(&slots[i], with_faults);
    esp_seal_batch(sa.contexts[engine], batch, count);
    for (size_t i = 0; i < count; i++) {
        const struct slot *s = &slots[i];
        err_t err = batch[i].err;
        check_slot(err == s->want, err);
        check_slot(area_has_canaries(&s->out) && area_has_canaries(&s->in), err);
        check_slot(memcmp(s->in.data, s->inner.data, s->inner.len) == 0, err);
        if (err == E_OK)
            check_slot(batch[i].len == s->wire_len && memcmp(s->out.data, s->wire, s->wire_len) == 0, err);
        else
            check_slot(is_untouched_or_wiped(s->out.data, s->before, s->out.len), err);
    }
}

static void check_open(enum esp_engine engine, size_t count, bool is_first)
{
    struct esp_opening batch[ESP_BATCH_MAX];
    for (size_t i = 0; i < count; i++) {
        struct slot *s = &slots[i];
        memcpy(area_place(&s->in, s->wire_len), s->wire, s->wire_len);
        batch[i] = (struct esp_opening){
            .packet = {s->in.data, s->wire_len}, .out = area_place(&s->out, s->wire_len), .err = E_NO_MEMORY};
    }
    esp_open_batch(sa.contexts[engine], batch, count);
    for (size_t i = 0; i < count; i++) {
        struct slot *s = &slots[i];
        err_t err = batch[i].err;
        if (is_first)
            s->first_result = err;
        check_slot(err == s->first_result, err);
        check_slot(err == s->want || (s->want == E_TRUNCATED && (err == E_BAD_LENGTH || err == E_AUTH)), err);
        check_slot(area_has_canaries(&s->out) && area_has_canaries(&s->in), err);
        check_slot(memcmp(s->in.data, s->wire, s->wire_len) == 0, err);
        if (err == E_OK) {
            check_slot(batch[i].len == s->inner.len && batch[i].next_header == s->next_header, err);
            check_slot(memcmp(s->out.data, s->inner.data, s->inner.len) == 0, err);
        } else {
            check_slot(is_untouched_or_wiped(s->out.data, canaries, s->out.len), err);
        }
    }
}

/* Seals and opens the first count slots with each open context. */
static void check_batch(size_t count, bool with_faults)
{
    bool is_first = true;
    for (enum esp_engine engine = 0; engine < 2; engine++)
        if (sa.contexts[engine] != NULL)
            check_seal(engine, count, with_faults);
    for (size_t i = 0; i < count; i++) {
        if (slots[i].inner.len > ESP_PAYLOAD_MAX)
            slot_draw(&slots[i], 0);
        slot_vary(&slots[i], with_faults && seeded_below(3) != 0 ? seeded_below(VARIANTS) : INTACT);
    }
    for (enum esp_engine engine = 0; engine < 2; engine++)
        if (sa.contexts[engine] != NULL) {
            check_open(engine, count, is_first);
            is_first = false;
        }
}

static void for_every_suite(void (*check)(void))
{
    for (size_t index = 0; index < SUITES; index++) {
        sa_select(index);
        sa_open(ESP_ENGINE_OPENSSL);
        if (has_ipsec_mb())
            sa_open(ESP_ENGINE_IPSEC_MB);
        check();
        sa_close();
    }
}

/* The batches of 1 to ESP_BATCH_MAX packets hold 2,080 in all: every dense length, and random ones. */
static void check_every_length(void)
{
    enum { TOTAL = ESP_BATCH_MAX * (ESP_BATCH_MAX + 1) / 2 };
    _Static_assert((int)TOTAL > (int)DENSE_MAX, "the batches must hold every dense length");
    size_t lengths[TOTAL] = {0}, next = 0;
    for (size_t i = 0; i < TOTAL; i++) {
        size_t other = seeded_below(i + 1);
        lengths[i] = lengths[other];
        lengths[other] = i <= DENSE_MAX ? i : seeded_below(200);
    }
    for (size_t count = 1; count <= ESP_BATCH_MAX; count++) {
        for (size_t i = 0; i < count; i++)
            slot_draw(&slots[i], lengths[next++]);
        check_batch(count, false);
    }
}

static void every_length_and_batch_size_matches_the_reference(void **state)
{
    (void)state;
    for_every_suite(check_every_length);
}

static void check_mixed_batches(void)
{
    for (size_t count = 1 + seeded_below(4); count < ESP_BATCH_MAX + 4; count += 1 + seeded_below(4)) {
        size_t used = count < ESP_BATCH_MAX ? count : ESP_BATCH_MAX;
        for (size_t i = 0; i < used; i++)
            slot_draw(&slots[i], seeded_below(seeded_below(4) == 0 ? DENSE_MAX : 100));
        check_batch(used, true);
    }
}

static void a_refused_packet_does_not_affect_its_batch(void **state)
{
    (void)state;
    for_every_suite(check_mixed_batches);
}

/* One long packet among enough short ones to fill the library's lanes. An engine may hand a whole batch to
 * OpenSSL because of one packet, so two long packets in a batch could hide each other. */
static void check_long_packet(size_t len, bool with_faults)
{
    enum { COUNT = 18 };
    size_t position = seeded_below(COUNT);
    for (size_t i = 0; i < COUNT; i++)
        slot_draw(&slots[i], i == position ? len : seeded_below(100));
    check_batch(COUNT, with_faults);
}

/* The multi-buffer library keeps some lengths in 16 bits, and the longest packets exceed that. */
static void check_long_packets(void)
{
    static const size_t below_max[] = {0, 1, 16, 17, 32, 33, 49, 65};
    for (size_t i = 0; i < sizeof(below_max) / sizeof(below_max[0]); i++)
        check_long_packet(ESP_PAYLOAD_MAX - below_max[i], false);
    check_long_packet(ESP_PAYLOAD_MAX + 1, false);
    check_long_packet(ESP_PAYLOAD_MAX - seeded_below(300), true);
    check_long_packet(32768 - seeded_below(64), false);
    check_long_packet(9000, false);
    check_long_packet(DENSE_MAX + seeded_below(9000), true);
}

static void jumbo_and_maximum_lengths_match_the_reference(void **state)
{
    (void)state;
    for_every_suite(check_long_packets);
}

/* The sanitizer's allocator calls hooks for every heap block, including those of the libraries. */
typedef int install_hooks_fn(void (*on_malloc)(const volatile void *, size_t),
                             void (*on_free)(const volatile void *));

/* With GCC, the program contains UBSan's version of the function, which hides the one in the shared ASan runtime. */
static install_hooks_fn *find_hook_installer(void)
{
    static const char name[] = "__sanitizer_install_malloc_and_free_hooks";
    void *shared = dlsym(RTLD_NEXT, name);
    return shared != NULL ? shared : dlsym(RTLD_DEFAULT, name);
}

enum secret_kind { RAW_KEY = 1, ROUND_KEY = 2, PAD_STATE = 4 };

static struct {
    struct secret_pattern {
        uint8_t bytes[16];
        enum secret_kind kind;
    } patterns[80];
    struct bytes blocks[4096]; /* Allocated while active, and not yet freed. */
    size_t pattern_count, block_count;
    bool active, overflowed;
    unsigned freed_kinds; /* The kinds of secret found in blocks as they were freed. */
} heap;

static unsigned secrets_in(struct bytes block)
{
    unsigned kinds = 0;
    for (size_t i = 0; i < heap.pattern_count; i++)
        if (memmem(block.data, block.len, heap.patterns[i].bytes, 16) != NULL)
            kinds |= heap.patterns[i].kind;
    return kinds;
}

static unsigned secrets_in_live_blocks(void)
{
    unsigned kinds = 0;
    for (size_t i = 0; i < heap.block_count; i++)
        kinds |= secrets_in(heap.blocks[i]);
    return kinds;
}

static void on_malloc(const volatile void *block, size_t len)
{
    if (!heap.active)
        return;
    if (heap.block_count == sizeof(heap.blocks) / sizeof(heap.blocks[0]))
        heap.overflowed = true;
    else
        heap.blocks[heap.block_count++] = (struct bytes){(const uint8_t *)block, len};
}

static void on_free(const volatile void *block)
{
    for (size_t i = 0; i < heap.block_count; i++)
        if (heap.blocks[i].data == block) {
            heap.freed_kinds |= secrets_in(heap.blocks[i]);
            heap.blocks[i] = heap.blocks[--heap.block_count];
            return;
        }
}

/* Adds 16 bytes, both as they are and with the byte order of each word reversed. */
static void add_pattern(const void *bytes, size_t word_len, enum secret_kind kind)
{
    assert_true(heap.pattern_count + 2 <= sizeof(heap.patterns) / sizeof(heap.patterns[0]));
    struct secret_pattern *pair = &heap.patterns[heap.pattern_count];
    heap.pattern_count += 2;
    pair[0].kind = pair[1].kind = kind;
    memcpy(pair[0].bytes, bytes, 16);
    for (size_t i = 0; i < 16; i++)
        pair[1].bytes[i] = pair[0].bytes[i ^ (word_len - 1)];
}

static uint8_t gf_multiply(uint8_t a, uint8_t b)
{
    uint8_t product = 0;
    for (; b != 0; b >>= 1, a = (uint8_t)(a << 1 ^ (a >> 7) * 0x1b))
        product ^= (b & 1) * a;
    return product;
}

/* FIPS 197, 5.1.1. */
static uint8_t aes_sbox(uint8_t x)
{
    unsigned inverse = x != 0;
    while (x != 0 && gf_multiply(x, (uint8_t)inverse) != 1)
        inverse++;
    unsigned sum = inverse ^ inverse << 1 ^ inverse << 2 ^ inverse << 3 ^ inverse << 4;
    return (uint8_t)(sum ^ sum >> 8 ^ 0x63);
}

/* FIPS 197, 5.2, and the round keys of the equivalent inverse cipher (5.3.5). */
static void add_round_keys(void)
{
    size_t key_len = sa.suite.key_bits / 8, total = 16 * (key_len / 4 + 7);
    uint8_t schedule[240], inverse[16], rcon = 1;
    memcpy(schedule, sa.key, key_len);
    for (size_t at = key_len; at < total; at += 4) {
        bool rotate = at % key_len == 0, substitute = rotate || (key_len == 32 && at % 32 == 16);
        for (size_t i = 0; i < 4; i++) {
            uint8_t byte = schedule[at - 4 + (i + rotate) % 4];
            schedule[at + i] = schedule[at + i - key_len] ^ (substitute ? aes_sbox(byte) : byte);
        }
        if (rotate) {
            schedule[at] ^= rcon;
            rcon = gf_multiply(rcon, 2);
        }
    }
    for (size_t at = 0; at < total; at += 16) {
        for (size_t i = 0; i < 16; i++) {
            const uint8_t *column = schedule + at + i / 4 * 4;
            inverse[i] = gf_multiply(column[i % 4], 14) ^ gf_multiply(column[(i + 1) % 4], 11) ^
                         gf_multiply(column[(i + 2) % 4], 13) ^ gf_multiply(column[(i + 3) % 4], 9);
        }
        add_pattern(schedule + at, 4, at < key_len ? RAW_KEY : ROUND_KEY);
        add_pattern(inverse, 4, ROUND_KEY);
    }
}

/* The padded HMAC key, and the hash state after that block (RFC 2104, 4). */
static void add_pad_state(uint8_t pad)
{
    uint8_t block[128];
    SHA_CTX sha1;
    SHA256_CTX sha256;
    SHA512_CTX sha512;
    for (size_t i = 0; i < sizeof(block); i++)
        block[i] = pad ^ (i < sa.integrity_len ? sa.integrity[i] : 0);
    add_pattern(block, 4, RAW_KEY);
    if (sa.suite.auth == AUTH_HMAC_SHA1) {
        assert_true(SHA1_Init(&sha1) && SHA1_Update(&sha1, block, 64));
        add_pattern(&sha1, 4, PAD_STATE);
    } else if (sa.suite.auth == AUTH_HMAC_SHA256) {
        assert_true(SHA256_Init(&sha256) && SHA256_Update(&sha256, block, 64));
        add_pattern(sha256.h, 4, PAD_STATE);
    } else {
        assert_true(sa.suite.auth == AUTH_HMAC_SHA384 ? SHA384_Init(&sha512) : SHA512_Init(&sha512));
        assert_true(SHA512_Update(&sha512, block, 128));
        add_pattern(sha512.h, 8, PAD_STATE);
    }
}

static void check_wiping(enum esp_engine engine)
{
    static bool hooked;
    install_hooks_fn *install_hooks = find_hook_installer();
    if (!hooked && install_hooks != NULL)
        hooked = install_hooks(on_malloc, on_free) != 0;
    if (!hooked)
        skip();
    for (size_t index = 0; index < SUITES; index++) {
        memset(&heap, 0, sizeof(heap));
        sa_select(index);
        add_round_keys();
        if (sa.digest != NULL) {
            add_pattern(sa.integrity, 4, RAW_KEY);
            add_pad_state(0x36);
            add_pad_state(0x5c);
        }
        size_t count = 1 + seeded_below(ESP_BATCH_MAX);
        for (size_t i = 0; i < count; i++)
            slot_draw(&slots[i], seeded_below(DENSE_MAX));
        heap.active = true;
        sa_open(engine);
        check_batch(count, false);
        unsigned in_use = secrets_in_live_blocks(),
                 expected = ROUND_KEY | (sa.digest != NULL ? PAD_STATE : 0);
        sa_close();
        heap.active = false;
        unsigned left = secrets_in_live_blocks();
        seeded_check(!heap.overflowed, "%s: too many heap blocks", sa.name);
        seeded_check((in_use & expected) == expected, "%s: the scan misses keys in use (%#x)", sa.name,
                     in_use);
        seeded_check(heap.freed_kinds == 0, "%s: freed memory holds secrets (%#x)", sa.name,
                     heap.freed_kinds);
        seeded_check(left == 0, "%s: allocated memory still holds secrets (%#x)", sa.name, left);
    }
}

static void openssl_keys_are_wiped(void **state)
{
    (void)state;
    check_wiping(ESP_ENGINE_OPENSSL);
}

/* If this is skipped for lack of the library, the other tests cover only the OpenSSL engine. */
static void ipsec_mb_keys_are_wiped(void **state)
{
    (void)state;
    if (!has_ipsec_mb())
        skip();
    check_wiping(ESP_ENGINE_IPSEC_MB);
}

static int setup(void **state)
{
    seeded_setup(state);
    seeded_fill(noise, sizeof(noise));
    memset(canaries, CANARY, sizeof(canaries));
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    memset(&heap, 0, sizeof(heap));
    sa_close();
    EVP_CIPHER_CTX_free(sa.cipher);
    sa.cipher = NULL;
    return 0;
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(every_length_and_batch_size_matches_the_reference, setup, teardown),
        cmocka_unit_test_setup_teardown(a_refused_packet_does_not_affect_its_batch, setup, teardown),
        cmocka_unit_test_setup_teardown(jumbo_and_maximum_lengths_match_the_reference, setup, teardown),
        cmocka_unit_test_setup_teardown(openssl_keys_are_wiped, setup, teardown),
        cmocka_unit_test_setup_teardown(ipsec_mb_keys_are_wiped, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
