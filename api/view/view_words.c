/* view_words.c - numbers as the words of the configuration file. */
#include <stdio.h>

#include "api/view/view.h"
#include "proto/wire/algorithm_name.h"
#include "storage/group_setting.h"

const char *cipher_word(enum cipher_alg alg)
{
    return alg == CIPHER_3DES_CBC ? "3des" : setting_word("cipher", alg);
}

const char *hash_word(enum hash_alg alg)
{
    return setting_word("hash", alg);
}

const char *sign_word(enum sign_alg alg)
{
    static const char *const words[] = {[SIGN_NONE] = "none",
                                        [SIGN_RSA] = "rsa",
                                        [SIGN_ECDSA_256] = "ecdsa256",
                                        [SIGN_ECDSA_384] = "ecdsa384"};
    return words[(size_t)alg < ARRAY_LEN(words) ? alg : SIGN_NONE];
}

const char *ack_word(enum kek_ack ack)
{
    return ack == LKH_ACK_SHA256 ? "sha256" : ack == LKH_ACK_SHA512 ? "sha512" : setting_word("ack", ack);
}

const char *suite_word(const struct esp_suite *suite, char out[SUITE_TEXT_MAX])
{
    const struct algorithm_name name = algorithm_name_esp(suite->transform, suite->key_bits, suite->auth);
    snprintf(out, SUITE_TEXT_MAX, "%s", suite->transform != 0 ? name.text : "none");
    return out;
}
