/* server_list.h - the key servers of a cluster, as sent to members in the answer to a report.
 *
 *   list:     count (1) | for each server: GDOI endpoint | Raft endpoint | name
 *             | count (1) | for each replaced server: join endpoint
 *   endpoint: address length (1: 0, 4 or 16) | address | port (2)
 *   name:     length (1) | DNS name, or nothing */
#ifndef PROTO_GROUP_SERVER_LIST_H
#define PROTO_GROUP_SERVER_LIST_H

#include "base/addr.h"

enum {
    SERVER_LIST_MAX = 16,
    SERVER_LIST_NAME_MAX = 128, /* bytes with NUL */
    SERVER_LIST_LEN_MAX = 2 + SERVER_LIST_MAX * (3 * (1 + 16 + 2) + SERVER_LIST_NAME_MAX),
};

struct listed_server {
    struct endpoint gdoi;            /* family 0: a witness */
    struct endpoint raft;            /* family 0: none. The next port serves enrolment and joins. */
    char name[SERVER_LIST_NAME_MAX]; /* empty: advertised by address */
};

struct server_list {
    struct listed_server servers[SERVER_LIST_MAX];
    size_t count;
    struct endpoint replaced[SERVER_LIST_MAX]; /* join ports that the cluster fences after a recovery */
    size_t replaced_count;
};

/* An endpoint without a unicast address or without a port is written as absent. */
void server_list_write(struct writer *w, const struct server_list *list);
void server_list_read(struct reader *r, struct server_list *out);
bool server_list_equal(const struct server_list *a, const struct server_list *b);
bool server_list_has(const struct server_list *list, const struct endpoint *gdoi);

/* A set of key servers, each represented by a hash of its GDOI endpoint. */
struct server_tags {
    uint32_t tags[SERVER_LIST_MAX];
    uint8_t count;
};

/* FNV-1a of the address and port, or 1 instead of 0. Tags are sent and stored, so this must not change. */
uint32_t server_tag(const struct endpoint *gdoi);
void server_tags_add(struct server_tags *set, uint32_t tag); /* ignored if present, or if the set is full */
void server_tags_add_list(struct server_tags *set, const struct server_list *list, int family);
bool server_tags_has(const struct server_tags *set, uint32_t tag);
size_t server_tags_count_common(const struct server_tags *a, const struct server_tags *b);
bool server_tags_equal(const struct server_tags *a, const struct server_tags *b); /* also in their order */

#endif
