#include "base/text/redact.h"

#include <ctype.h>
#include <stdbool.h>
#include <string.h>
#include <strings.h>

#include "base/compiler.h"
#include "base/text/hex.h"

enum {
    TOKEN_DIGITS_MIN = 16, /* Fewer digits are an ordinary name, such as ksd_1. */
    MASK_LEN = 3,
};

/* Reads one character, which may be percent-encoded, and returns the bytes it occupies. */
static size_t decode(const char *text, uint8_t *out)
{
    if (text[0] == '%' && strnlen(text, 3) == 3 && isxdigit((uint8_t)text[1]) && isxdigit((uint8_t)text[2])) {
        const uint8_t digits[] = {(uint8_t)tolower((uint8_t)text[1]), (uint8_t)tolower((uint8_t)text[2])};
        if (hex_read(out, digits, 1))
            return 3;
    }
    *out = (uint8_t)text[0];
    return 1;
}

/* Returns the bytes that prefix occupies at the start of text, or 0. */
static size_t match(const char *text, const char *prefix)
{
    size_t len = 0;
    for (uint8_t c = 0; *prefix != '\0'; prefix++) {
        len += decode(text + len, &c);
        if (tolower(c) != *prefix)
            return 0;
    }
    return len;
}

static size_t token_body_len(const char *text)
{
    for (size_t len = 0;;) {
        uint8_t c = 0;
        size_t step = decode(text + len, &c);
        if (!isxdigit(c) && c != '.')
            return len >= TOKEN_DIGITS_MIN ? len : 0;
        len += step;
    }
}

static bool is_secret_parameter(const char *name, size_t len)
{
    static const char *const endings[] = {"token", "secret", "password", "psk", "key", "authorization"};
    for (size_t i = 0; i < ARRAY_LEN(endings); i++) {
        size_t n = strlen(endings[i]);
        if (len >= n && strncasecmp(name + len - n, endings[i], n) == 0)
            return true;
    }
    return false;
}

static void mask(char *text, size_t len)
{
    size_t kept = len < MASK_LEN ? len : MASK_LEN;
    memset(text, '*', len);
    memmove(text + kept, text + len, strlen(text + len) + 1);
}

void redact_credentials(char *text)
{
    static const char *const prefixes[] = {"ksd_", "qj1.", "qe1."};
    for (char *at = text; (at = strpbrk(at, "?&kqKQ%")) != NULL; at++) {
        if (*at == '?' || *at == '&') {
            size_t len = strcspn(at + 1, "=&? ");
            if (at[1 + len] == '=' && is_secret_parameter(at + 1, len))
                mask(at + len + 2, strcspn(at + len + 2, "& "));
        }
        for (size_t i = 0; i < ARRAY_LEN(prefixes); i++) {
            size_t len = match(at, prefixes[i]);
            if (len != 0)
                mask(at + len, token_body_len(at + len));
        }
    }
}
