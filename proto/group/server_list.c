#include "proto/group/server_list.h"

#include <string.h>

#include "base/host.h"

/* Members turn endpoints into selectors, where port 0 would match every port. */
static bool is_usable(const struct endpoint *at)
{
    const struct addr unspecified = {.family = at->addr.family};
    return at->port != 0 && !addr_equal(&at->addr, &unspecified) && !addr_is_multicast(&at->addr);
}

static void write_endpoint(struct writer *w, const struct endpoint *at)
{
    const struct endpoint written = is_usable(at) ? *at : (struct endpoint){0};
    write_u8(w, (uint8_t)addr_len(&written.addr));
    write_bytes(w, addr_bytes(&written.addr));
    write_u16(w, written.port);
}

static void read_endpoint(struct reader *r, struct endpoint *out)
{
    struct bytes address = read_bytes(r, read_u8(r));
    out->port = read_u16(r);
    if (address.len != 0 || out->port != 0)
        reader_require(r, addr_from_bytes(&out->addr, address) == E_OK && is_usable(out));
}

static void read_name(struct reader *r, char out[SERVER_LIST_NAME_MAX])
{
    struct bytes name = read_bytes(r, read_u8(r));
    reader_require(r, name.len < SERVER_LIST_NAME_MAX);
    if (r->err != E_OK || name.len == 0)
        return;
    memcpy(out, name.data, name.len);
    reader_require(r, strlen(out) == name.len && host_is_name(out));
}

void server_list_write(struct writer *w, const struct server_list *list)
{
    write_u8(w, (uint8_t)list->count);
    for (size_t i = 0; i < list->count; i++) {
        const struct listed_server *server = &list->servers[i];
        struct bytes name = bytes_of_text(host_is_name(server->name) ? server->name : "");
        write_endpoint(w, &server->gdoi);
        write_endpoint(w, &server->raft);
        write_u8(w, (uint8_t)name.len);
        write_bytes(w, name);
    }
    write_u8(w, (uint8_t)list->replaced_count);
    for (size_t i = 0; i < list->replaced_count; i++)
        write_endpoint(w, &list->replaced[i]);
}

void server_list_read(struct reader *r, struct server_list *out)
{
    size_t count = read_u8(r);
    memset(out, 0, sizeof(*out));
    reader_require(r, count <= SERVER_LIST_MAX);
    while (out->count < count && r->err == E_OK) {
        struct listed_server *server = &out->servers[out->count++];
        read_endpoint(r, &server->gdoi);
        read_endpoint(r, &server->raft);
        read_name(r, server->name);
    }
    count = read_u8(r);
    reader_require(r, count <= SERVER_LIST_MAX);
    while (out->replaced_count < count && r->err == E_OK)
        read_endpoint(r, &out->replaced[out->replaced_count++]);
}

bool server_list_equal(const struct server_list *a, const struct server_list *b)
{
    bool equal = a->count == b->count && a->replaced_count == b->replaced_count;
    for (size_t i = 0; i < a->replaced_count && equal; i++)
        equal = endpoint_equal(&a->replaced[i], &b->replaced[i]);
    for (size_t i = 0; i < a->count && equal; i++)
        equal = endpoint_equal(&a->servers[i].gdoi, &b->servers[i].gdoi) &&
                endpoint_equal(&a->servers[i].raft, &b->servers[i].raft) &&
                strcmp(a->servers[i].name, b->servers[i].name) == 0;
    return equal;
}

bool server_list_has(const struct server_list *list, const struct endpoint *gdoi)
{
    for (size_t i = 0; i < list->count && is_usable(gdoi); i++)
        if (endpoint_equal(&list->servers[i].gdoi, gdoi))
            return true;
    return false;
}

uint32_t server_tag(const struct endpoint *gdoi)
{
    uint8_t data[sizeof(*gdoi)];
    struct writer w = writer_over(data, sizeof(data));
    write_bytes(&w, addr_bytes(&gdoi->addr));
    write_u16(&w, gdoi->port);
    uint32_t hash = 0x811c9dc5;
    for (size_t i = 0; i < w.len; i++)
        hash = (hash ^ data[i]) * 0x01000193;
    return hash != 0 ? hash : 1;
}

void server_tags_add(struct server_tags *set, uint32_t tag)
{
    if (set->count < SERVER_LIST_MAX && !server_tags_has(set, tag))
        set->tags[set->count++] = tag;
}

void server_tags_add_list(struct server_tags *set, const struct server_list *list, int family)
{
    for (size_t i = 0; i < list->count; i++)
        if (list->servers[i].gdoi.addr.family == family && is_usable(&list->servers[i].gdoi))
            server_tags_add(set, server_tag(&list->servers[i].gdoi));
}

bool server_tags_has(const struct server_tags *set, uint32_t tag)
{
    for (size_t i = 0; i < set->count; i++)
        if (set->tags[i] == tag)
            return true;
    return false;
}

size_t server_tags_count_common(const struct server_tags *a, const struct server_tags *b)
{
    size_t count = 0;
    for (size_t i = 0; i < a->count; i++)
        count += server_tags_has(b, a->tags[i]);
    return count;
}

bool server_tags_equal(const struct server_tags *a, const struct server_tags *b)
{
    return a->count == b->count && memcmp(a->tags, b->tags, a->count * sizeof(a->tags[0])) == 0;
}
