#include "proto/wire/algorithm_name.h"

#include <string.h>

#include "base/compiler.h"
#include "base/text/text_append.h"

/* Each table is indexed by the registered number. */
static const char *const esp_ciphers[] = {[1] = "des-iv64", "des",      "3des",     "rc5",       "idea",
                                          "cast",           "blowfish", "3idea",    "des-iv32",  "rc4",
                                          "null",           "aes",      "aes-ctr",  "aes-ccm8",  "aes-ccm12",
                                          "aes-ccm16",      NULL,       "aes-gcm8", "aes-gcm12", "aes-gcm16",
                                          "seed",           "camellia", "aes-gmac"};
static const char *const esp_integrity[] = {[1] = "md5",   "sha1",        "des-mac",    "kpdk",     "sha256",
                                            "sha384",      "sha512",      "ripemd160",  "aes-xcbc", "rsa",
                                            "aes128-gmac", "aes192-gmac", "aes256-gmac"};
static const char *const ah_integrity[] = {[2] = "md5", "sha1",        "des-mac",     "sha256",
                                           "sha384",    "sha512",      "ripemd160",   "aes-xcbc",
                                           "rsa",       "aes128-gmac", "aes192-gmac", "aes256-gmac"};
static const char *const kek_ciphers[] = {"none", "des", "3des", "aes"};
static const char *const signatures[] = {"none", "rsa", "dss", "ecdss", "ecdsa256", "ecdsa384", "ecdsa521"};
static const char *const hashes[] = {"none", "md5", "sha1", "sha256", "sha384", "sha512"};

static const struct algorithm_name empty;

/* The key length goes between a cipher and its mode. "%.0u" prints nothing for 0. */
static struct algorithm_name append(struct algorithm_name name, const char *const *table, size_t count,
                                    unsigned number, unsigned key_bits)
{
    const char *separator = name.text[0] != '\0' ? "-" : "", *word = number < count ? table[number] : NULL;
    if (word == NULL) {
        text_append(name.text, sizeof(name.text), "%sunknown(%u)", separator, number);
        return name;
    }
    const int mode_at = (int)strcspn(word, "-");
    text_append(name.text, sizeof(name.text), "%s%.*s%.0u%s", separator, mode_at, word, key_bits,
                word + mode_at);
    return name;
}

struct algorithm_name algorithm_name_esp(uint8_t transform, uint16_t key_bits, uint16_t auth)
{
    const struct algorithm_name cipher =
        append(empty, esp_ciphers, ARRAY_LEN(esp_ciphers), transform, key_bits);
    return auth != 0 ? append(cipher, esp_integrity, ARRAY_LEN(esp_integrity), auth, 0) : cipher;
}

struct algorithm_name algorithm_name_ah(uint8_t transform)
{
    return append((struct algorithm_name){"ah"}, ah_integrity, ARRAY_LEN(ah_integrity), transform, 0);
}

struct algorithm_name algorithm_name_kek(uint16_t algorithm, uint16_t key_bits)
{
    return append(empty, kek_ciphers, ARRAY_LEN(kek_ciphers), algorithm, key_bits);
}

struct algorithm_name algorithm_name_signature(uint16_t algorithm)
{
    return append(empty, signatures, ARRAY_LEN(signatures), algorithm, 0);
}

struct algorithm_name algorithm_name_signature_hash(uint16_t hash)
{
    return append(empty, hashes, ARRAY_LEN(hashes), hash, 0);
}
