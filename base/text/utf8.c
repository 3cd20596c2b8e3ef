#include "base/text/utf8.h"

size_t utf8_printable_len(const uint8_t *text, size_t left)
{
    const uint8_t first = text[0];
    if (first >= ' ' && first <= '~')
        return 1;
    const size_t len = 2U + (first >= 0xe0) + (first >= 0xf0);
    if (first < 0xc2 || first > 0xf4 || left < len)
        return 0;
    for (size_t i = 1; i < len; i++)
        if ((text[i] & 0xc0) != 0x80)
            return 0;
    const bool is_control = first == 0xc2 && text[1] < 0xa0;
    const bool is_overlong = (first == 0xe0 && text[1] < 0xa0) || (first == 0xf0 && text[1] < 0x90);
    const bool is_surrogate = first == 0xed && text[1] > 0x9f;
    const bool is_too_large = first == 0xf4 && text[1] > 0x8f;
    return is_control || is_overlong || is_surrogate || is_too_large ? 0 : len;
}
