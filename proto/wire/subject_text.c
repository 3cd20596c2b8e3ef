#include "proto/wire/subject_text.h"

#include <string.h>

#include "base/text/text_append.h"

enum {
    PART_MAX = 32, /* one needs 9 octets, an identity has 255 */
    DER_SEQUENCE = 0x30,
    DER_SET = 0x31,
    DER_OID = 0x06,
    DER_UTF8 = 0x0c,
    DER_PRINTABLE = 0x13,
    DER_IA5 = 0x16,
};

struct out {
    char *text;
    size_t size;
    bool full;
};

#define put(o, ...) ((o)->full |= !text_append((o)->text, (o)->size, __VA_ARGS__))

/* The content of the next element, which must be of that type; of short and long lengths up to 65535. */
static struct bytes element(struct reader *r, uint8_t type)
{
    reader_require(r, read_u8(r) == type);
    size_t len = read_u8(r);
    if (len == 0x81)
        len = read_u8(r);
    else if (len == 0x82 && reader_left(r) > UINT8_MAX)
        len = read_u16(r);
    else
        reader_require(r, len < 0x80);
    return read_bytes(r, len);
}

static void put_oid(struct out *o, struct bytes oid)
{
    static const struct {
        const char *name, *oid;
    } known[] = {
        {"CN", "\x55\x04\x03"},
        {"serialNumber", "\x55\x04\x05"},
        {"C", "\x55\x04\x06"},
        {"L", "\x55\x04\x07"},
        {"ST", "\x55\x04\x08"},
        {"street", "\x55\x04\x09"},
        {"O", "\x55\x04\x0a"},
        {"OU", "\x55\x04\x0b"},
        {"DC", "\x09\x92\x26\x89\x93\xf2\x2c\x64\x01\x19"},
        {"UID", "\x09\x92\x26\x89\x93\xf2\x2c\x64\x01\x01"},
        {"emailAddress", "\x2a\x86\x48\x86\xf7\x0d\x01\x09\x01"},
    };
    uint32_t number = 0;
    for (size_t i = 0; i < sizeof(known) / sizeof(known[0]); i++)
        if (bytes_equal(oid, bytes_of_text(known[i].oid))) {
            put(o, "%s", known[i].name);
            return;
        }
    for (size_t i = 0; i < oid.len; i++) {
        number = number << 7 | (oid.data[i] & 0x7f);
        if ((oid.data[i] & 0x80) != 0)
            continue;
        if (i == 0)
            put(o, "%u.%u", number / 40, number % 40);
        else
            put(o, ".%u", number);
        number = 0;
    }
}

static void put_value(struct out *o, struct bytes value)
{
    for (size_t i = 0; i < value.len; i++) {
        uint8_t c = value.data[i];
        bool at_edge = (i == 0 && (c == ' ' || c == '#')) || (i + 1 == value.len && c == ' ');
        if (c < ' ' || c >= 0x7f)
            put(o, "\\%02X", c);
        else
            put(o, "%s%c", at_edge || strchr(",+\"\\<>;", c) != NULL ? "\\" : "", c);
    }
}

/* Its type, then a string; what is no string of octets as they are read is given in hex. False: it is none. */
static bool put_attribute(struct out *o, struct bytes attribute)
{
    struct reader pair = reader_over(attribute);
    put_oid(o, element(&pair, DER_OID));
    uint8_t type = pair.pos < pair.end ? *pair.pos : 0;
    struct bytes value = element(&pair, type);
    put(o, "=");
    if (type == DER_UTF8 || type == DER_PRINTABLE || type == DER_IA5) {
        put_value(o, value);
    } else {
        put(o, "#%02X%02X", type, (unsigned)value.len);
        for (size_t i = 0; i < value.len; i++)
            put(o, "%02X", value.data[i]);
    }
    return reader_end(&pair) == E_OK;
}

struct part {
    struct bytes attribute;
    bool goes_on; /* of one set with the one before */
};

/* How many; 0: it is no name. */
static size_t parts_of(struct bytes der, struct part parts[PART_MAX])
{
    size_t count = 0;
    struct reader all = reader_over(der);
    struct reader names = reader_over(element(&all, DER_SEQUENCE));
    while (names.err == E_OK && reader_left(&names) > 0) {
        struct reader set = reader_over(element(&names, DER_SET));
        for (bool first = true; set.err == E_OK && reader_left(&set) > 0 && count < PART_MAX; first = false)
            parts[count++] = (struct part){element(&set, DER_SEQUENCE), !first};
        if (reader_end(&set) != E_OK)
            return 0;
    }
    return reader_end(&all) == E_OK && reader_end(&names) == E_OK ? count : 0;
}

/* The last stands in front. */
bool subject_text(struct bytes der, char *out, size_t size)
{
    struct part parts[PART_MAX];
    struct out o = {.text = out, .size = size};
    size_t count = parts_of(der, parts);
    bool good = count > 0 && size > 0;
    if (good)
        out[0] = '\0';
    for (size_t i = count; i-- > 0 && good;) {
        good = put_attribute(&o, parts[i].attribute);
        if (i > 0)
            put(&o, "%s", parts[i].goes_on ? "+" : ",");
    }
    return good && !o.full;
}

static bool is_host_name(struct bytes text)
{
    static const char allowed[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_.";
    for (size_t i = 0; i < text.len; i++)
        if (memchr(allowed, text.data[i], sizeof(allowed) - 1) == NULL)
            return false;
    return text.len != 0;
}

bool subject_host(struct bytes der, struct bytes *out)
{
    static const char *const oids[] = {"\x2a\x86\x48\x86\xf7\x0d\x01\x09\x02", "\x55\x04\x03"};
    struct part parts[PART_MAX];
    size_t count = parts_of(der, parts);
    for (size_t k = 0; k < ARRAY_LEN(oids); k++) {
        for (size_t i = count; i-- > 0;) {
            struct reader pair = reader_over(parts[i].attribute);
            if (!bytes_equal(element(&pair, DER_OID), bytes_of_text(oids[k])))
                continue;
            uint8_t type = pair.pos < pair.end ? *pair.pos : 0;
            *out = element(&pair, type);
            return (type == DER_UTF8 || type == DER_PRINTABLE || type == DER_IA5) && is_host_name(*out);
        }
    }
    return false;
}
