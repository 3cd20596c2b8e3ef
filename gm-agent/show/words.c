#include "gm-agent/show/words.h"

#include <stdlib.h>
#include <string.h>

#include "base/text/ip_protocol.h"

const char *words_next(struct words *w)
{
    return w->next < w->count ? w->word[w->next++] : "";
}

bool words_decimal(struct words *w, size_t digits_max, uint32_t min, uint32_t max, uint32_t *out)
{
    const char *word = words_next(w);
    size_t len = strlen(word);
    if (len == 0 || len > digits_max || strspn(word, "0123456789") != len)
        return false;
    unsigned long long value = strtoull(word, NULL, 10);
    *out = (uint32_t)value;
    return value >= min && value <= max;
}

bool words_addr(struct words *w, struct addr *out)
{
    return addr_parse(out, words_next(w)) == E_OK;
}

bool words_protocol(struct words *w, uint8_t *out)
{
    return ip_protocol_parse(out, words_next(w)) == E_OK;
}
