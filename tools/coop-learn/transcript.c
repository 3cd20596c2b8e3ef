#include "tools/coop-learn/transcript.h"

#include <jansson.h>
#include <stdlib.h>
#include <string.h>

#include "base/text/hex.h"
#include "base/text/time_text.h"

enum { LINE_MAX_OCTETS = 4 * ISAKMP_MESSAGE_MAX };

static const char *const hash_words[] = {[HASH_OPEN] = "none",
                                         [HASH_GOOD] = "good, over all behind it",
                                         [HASH_PADDED] = "good, over all behind it and the padding",
                                         [HASH_OTHER] = "covers something else",
                                         [HASH_MISSING] = "missing"};

static json_t *hex_json(struct bytes octets)
{
    char *text = malloc(2 * octets.len + 1);
    if (text == NULL)
        return NULL;
    text[0] = '\0';
    json_t *json = json_string(hex_text(text, octets.data, octets.len));
    free(text);
    return json;
}

static json_t *payloads_json(const struct learn_seen *seen)
{
    struct payload_list list;
    json_t *array = json_array();
    if (payload_list_decode(&list, seen->header.next_payload, seen->clear) != E_OK)
        list.count = 0;
    for (size_t i = 0; i < list.count; i++)
        json_array_append_new(array, json_pack("{s:i, s:s, s:I, s:o}", "type", (int)list.items[i].type,
                                               "name", payload_name(list.items[i].type), "octets",
                                               (json_int_t)list.items[i].body.len, "hex",
                                               hex_json(list.items[i].body)));
    return array;
}

err_t transcript_write(FILE *to, const struct learn_seen *seen, const struct addr *peer, uint64_t number,
                       uint64_t wall_ms, const char *note)
{
    char when[TIME_TEXT_MAX], who[ADDR_TEXT_MAX], cookies[4 * COOKIE_LEN + 1], id[9];
    const struct isakmp_header *h = &seen->header;
    hex_text(cookies, h->cookie_i, COOKIE_LEN);
    hex_text(cookies + 2 * COOKIE_LEN, h->cookie_r, COOKIE_LEN);
    snprintf(id, sizeof(id), "%08x", h->message_id);
    json_t *line = json_pack("{s:I, s:s, s:s, s:i, s:s, s:s, s:s, s:i, s:I, s:b, s:s, s:b}", "number",
                             (json_int_t)number, "time", time_text(wall_ms, when), "from",
                             addr_format(peer, who), "exchange", (int)h->exchange, "exchange_name",
                             exchange_name(h->exchange), "cookies", cookies, "message_id", id, "flags",
                             (int)h->flags, "length", (json_int_t)h->length, "opened", (int)seen->opened,
                             "hash", hash_words[seen->hash], "sign_of_life", (int)seen->dpd);
    if (line == NULL)
        return E_NO_MEMORY;
    if (seen->opened) {
        json_object_set_new(line, "next_payload", json_integer(h->next_payload));
        json_object_set_new(line, "payloads", payloads_json(seen));
        json_object_set_new(line, "clear",
                            hex_json(seen->clear)); /* padding, and what is no chain of payloads */
    }
    if (seen->err != E_OK)
        json_object_set_new(line, "error", json_string(err_text(seen->err)));
    if (note != NULL)
        json_object_set_new(line, "note", json_string(note));
    bool written = json_dumpf(line, to, JSON_COMPACT) == 0 && fputc('\n', to) != EOF && fflush(to) == 0;
    json_decref(line);
    return written ? E_OK : E_IO;
}

/* ---- comparing ---- */

static bool is_wanted(const json_t *line)
{
    return json_integer_value(json_object_get(line, "exchange")) != EXCHANGE_MAIN &&
           json_is_true(json_object_get(line, "opened")) &&
           !json_is_true(json_object_get(line, "sign_of_life"));
}

static err_t find_message(FILE *from, const char *which, unsigned n, json_t **out)
{
    static char text[LINE_MAX_OCTETS];
    for (size_t number = 1; fgets(text, sizeof(text), from) != NULL; number++) {
        json_error_t error;
        text[strcspn(text, "\n")] = '\0';
        json_t *line = json_loads(text, 0, &error);
        if (line == NULL) {
            fprintf(stderr, "coop-learn: the %s transcript is not valid JSON: line %zu, column %d\n", which,
                    number, error.column);
            return E_CORRUPT;
        }
        if (is_wanted(line) && --n == 0) {
            *out = line;
            return E_OK;
        }
        json_decref(line);
    }
    return E_NOT_FOUND;
}

/* Hex digits of both from the first that differ to the last: octets, whole ones. */
static bool compare_payload(const char *a, const char *b, size_t number, const char *name, FILE *out)
{
    size_t a_len = strlen(a), b_len = strlen(b), from = 0, tail = 0;
    while (from + 2 <= a_len && from + 2 <= b_len && memcmp(a + from, b + from, 2) == 0)
        from += 2;
    if (from == a_len && from == b_len)
        return false;
    fprintf(out, "payload %zu, %s: %zu bytes, %zu bytes\n", number, name, a_len / 2, b_len / 2);
    if (a_len == b_len) { /* fields stay in their places: each run by itself */
        for (size_t at = from; at < a_len;) {
            size_t end = at;
            while (end < a_len && memcmp(a + end, b + end, 2) != 0)
                end += 2;
            fprintf(out, "  at %zu: %.*s, %.*s\n", at / 2, (int)(end - at), a + at, (int)(end - at), b + at);
            for (at = end; at < a_len && memcmp(a + at, b + at, 2) == 0;)
                at += 2;
        }
        return true;
    }
    while (tail + 2 <= a_len - from && tail + 2 <= b_len - from &&
           memcmp(a + a_len - tail - 2, b + b_len - tail - 2, 2) == 0)
        tail += 2;
    fprintf(out, "  at %zu: %.*s, %.*s\n", from / 2, (int)(a_len - from - tail), a + from,
            (int)(b_len - from - tail), b + from);
    return true;
}

static const char *text_of(const json_t *payload, const char *name)
{
    const char *text = json_string_value(json_object_get(payload, name));
    return text != NULL ? text : "";
}

err_t transcript_compare(FILE *a, FILE *b, unsigned n, FILE *out, bool *differs)
{
    json_t *one = NULL, *two = NULL;
    *differs = false;
    err_t err = find_message(a, "first", n, &one);
    if (err == E_OK)
        err = find_message(b, "second", n, &two);
    if (err == E_OK) {
        const json_t *in_one = json_object_get(one, "payloads"), *in_two = json_object_get(two, "payloads");
        size_t count = json_array_size(in_one) > json_array_size(in_two) ? json_array_size(in_one)
                                                                         : json_array_size(in_two);
        for (size_t i = 0; i < count; i++) {
            const json_t *p = json_array_get(in_one, i), *q = json_array_get(in_two, i);
            if (json_integer_value(json_object_get(p != NULL ? p : q, "type")) == PAYLOAD_HASH)
                continue; /* another with each message */
            *differs |= compare_payload(text_of(p, "hex"), text_of(q, "hex"), i + 1,
                                        text_of(p != NULL ? p : q, "name"), out);
        }
    }
    json_decref(one);
    json_decref(two);
    return err;
}
