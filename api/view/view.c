#include "api/view/view.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "api/http/api_calendar.h"
#include "api/http/request.h"
#include "base/event.h"
#include "base/text/text_append.h"

json_t *view_time(uint64_t ms)
{
    return view_date(api_calendar_ms(ms));
}

json_t *view_date(uint64_t ms)
{
    char text[TIME_TEXT_MAX];
    return ms == 0 ? json_null() : json_string(time_text(ms, text));
}

json_t *view_minority(uint64_t until_ms)
{
    return until_ms == 0 ? json_null() : json_pack("{s:o}", "until", view_time(until_ms));
}

json_t *view_text(const char *text)
{
    char plain[EVENT_LINE_MAX];
    if (text_is_plain(text, strlen(text)))
        return json_string(text);
    snprintf(plain, sizeof(plain), "%s", text);
    for (char *p = plain; *p != '\0'; p++)
        if ((unsigned char)*p < 0x20 || (unsigned char)*p >= 0x7f)
            *p = '?';
    return json_string(plain);
}

json_t *view_hex(const uint8_t *data, size_t len, const char *prefix)
{
    char text[HEX_ID_TEXT_MAX];
    snprintf(text, sizeof(text), "%s", prefix);
    for (size_t i = 0; i < len && i < KEK_SPI_LEN; i++)
        text_append(text, sizeof(text), "%02X", data[i]);
    return json_string(text);
}

json_t *view_addr(const struct addr *addr)
{
    char text[ADDR_TEXT_MAX];
    return json_string(addr_format(addr, text));
}

json_t *view_endpoint(const struct endpoint *endpoint)
{
    char text[ADDR_TEXT_MAX];
    return json_string(endpoint_format(endpoint, text));
}

json_t *view_identity(const struct identity *identity)
{
    char text[ID_TEXT_MAX];
    return view_text(identity_format(identity, text));
}
