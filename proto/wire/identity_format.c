/* identity_format.c - identities as text for logs, JSON and the CLI. What peers chose freely is escaped, so
 * that no name can move a terminal's cursor or forge a second log line. */
#include "proto/wire/id_payload.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "base/text/text_append.h"
#include "proto/wire/subject_text.h"

/* A long identity is truncated between two of its bytes, never within the text of one. */
static void put_name(char out[ID_TEXT_MAX], struct bytes name)
{
    for (size_t i = 0; i < name.len; i++) {
        uint8_t c = name.data[i];
        const bool is_plain = c > ' ' && c < 0x7f && c != '\\';
        if (!is_plain && strlen(out) + sizeof("\\xff") > ID_TEXT_MAX)
            return;
        text_append(out, ID_TEXT_MAX, is_plain ? "%c" : "\\x%02x", c);
    }
}

static void put_hex(char out[ID_TEXT_MAX], struct bytes raw)
{
    snprintf(out, ID_TEXT_MAX, "0x");
    for (size_t i = 0; i < raw.len && strlen(out) + sizeof("ff") <= ID_TEXT_MAX; i++)
        text_append(out, ID_TEXT_MAX, "%02x", raw.data[i]);
}

static void put_subnet(char out[ID_TEXT_MAX], struct bytes addr, struct bytes mask)
{
    struct prefix prefix;
    char text[PREFIX_TEXT_MAX];
    if (prefix_from_mask(&prefix, addr, mask) == E_OK)
        snprintf(out, ID_TEXT_MAX, "%s", prefix_format(&prefix, text));
    else
        put_hex(out, (struct bytes){addr.data, addr.len + mask.len});
}

static void put_range(char out[ID_TEXT_MAX], struct bytes low, struct bytes high)
{
    struct addr from, to;
    char from_text[ADDR_TEXT_MAX], to_text[ADDR_TEXT_MAX];
    if (addr_from_bytes(&from, low) == E_OK && addr_from_bytes(&to, high) == E_OK)
        snprintf(out, ID_TEXT_MAX, "%s-%s", addr_format(&from, from_text), addr_format(&to, to_text));
}

const char *identity_format(const struct identity *identity, char out[ID_TEXT_MAX])
{
    struct bytes data = {identity->data, identity->len};
    struct bytes low = bytes_slice(data, 0, data.len / 2);
    struct bytes high = bytes_slice(data, data.len / 2, data.len);
    struct addr addr;
    bool sound = id_type_data_len(identity->type) == 0 || id_type_data_len(identity->type) == data.len;

    out[0] = '\0';
    if (identity_addr(identity, &addr) == E_OK)
        return addr_format(&addr, out);
    if (identity->type == ID_FQDN || identity->type == ID_USER_FQDN)
        put_name(out, data);
    else if (sound && (identity->type == ID_IPV4_ADDR_SUBNET || identity->type == ID_IPV6_ADDR_SUBNET))
        put_subnet(out, low, high);
    else if (sound && (identity->type == ID_IPV4_ADDR_RANGE || identity->type == ID_IPV6_ADDR_RANGE))
        put_range(out, low, high);
    else if (identity->type == ID_DER_ASN1_DN && subject_text(data, out, ID_TEXT_MAX))
        return out;
    else if (identity->type == ID_KEY_ID && data.len == sizeof(uint32_t))
        snprintf(out, ID_TEXT_MAX, "%u",
                 (unsigned)data.data[0] << 24 | (unsigned)data.data[1] << 16 | (unsigned)data.data[2] << 8 |
                     data.data[3]);
    else
        put_hex(out, data);
    return out;
}

bool identity_is(const struct identity *identity, const char *text)
{
    char own[ID_TEXT_MAX];
    bool is_name = identity->type == ID_FQDN || identity->type == ID_USER_FQDN;
    identity_format(identity, own);
    if (is_name ? strcasecmp(own, text) == 0 : strcmp(own, text) == 0)
        return true;
    put_hex(own, (struct bytes){identity->data, identity->len});
    return identity->type == ID_DER_ASN1_DN && strcmp(own, text) == 0;
}
