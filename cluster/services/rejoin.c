#include "cluster/services/rejoin.h"

#include <dirent.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "base/err_errno.h"
#include "base/event.h"
#include "base/ignore.h"
#include "cluster/rollback/promises.h"
#include "cluster/services/services.h"

enum {
    REQUEST_INTERVAL_MS = 2000,
    ISSUE_INTERVAL_MS = 30000, /* between tokens for different servers, so that they rejoin one at a time */
    TOKEN_FILE_MAX = 512,
};
static const char aside_dir[] = "set-aside";
static const char *const markers[] = {ROLLED_BACK_FILE, REMOVED_FILE}; /* Each marks a retired node ID. */
static const uint8_t magic[8] = {'Q', 'R', 'T', 'A', 'N', 'E', 'W', '1'};

static void on_token_saved(struct cluster *c, err_t err)
{
    c->services->rejoin.restart_due = err == E_OK;
    if (err != E_OK)
        event(JOIN_FAILED, err_text(err));
}

err_t cluster_rejoin(struct cluster *c, const struct endpoint *at, const char *token)
{
    uint8_t buf[sizeof(magic) + 1 + 16 + 2 + JOIN_TOKEN_TEXT_MAX];
    struct writer w = writer_over(buf, sizeof(buf));
    size_t len = strnlen(token, JOIN_TOKEN_TEXT_MAX);
    if ((c->conditions & MUST_REJOIN) == 0 || node_has_failed(c) || c->services->rejoin.restart_due)
        return E_STATE;
    if (len == 0 || len == JOIN_TOKEN_TEXT_MAX)
        return E_RANGE;
    write_bytes(&w, BYTES_OF(magic));
    write_u8(&w, (uint8_t)addr_len(&at->addr));
    write_bytes(&w, addr_bytes(&at->addr));
    write_u16(&w, at->port);
    write_bytes(&w, (struct bytes){(const uint8_t *)token, len});
    err_t err = disk_replace(files_begin(c), c->data_dir, REJOIN_TOKEN_FILE, writer_bytes(&w));
    err = files_commit(c, err, on_token_saved);
    secret_wipe(buf, sizeof(buf));
    c->services->rejoin.restart_due = err == E_OK;
    return err;
}

void rejoin_on_token(struct cluster *c, const struct peer *peer, struct bytes body)
{
    char token[JOIN_TOKEN_TEXT_MAX] = "";
    struct endpoint at = {peer->endpoint.addr, (uint16_t)(peer->endpoint.port + 1)};
    if (body.len == 0 || body.len >= sizeof(token) || !CLUSTER_IS(c, ROLLED_BACK))
        return;
    if (peer->host[0] != '\0') /* A rolled-back node table may hold an outdated address. */
        IGNORE(raft_transport_peer_at(c->transport, peer->id, &at.addr));
    memcpy(token, body.data, body.len);
    err_t err = cluster_rejoin(c, &at, token);
    if (err != E_OK)
        event(JOIN_FAILED, err_text(err));
    secret_wipe(token, sizeof(token));
}

static void on_token_committed(void *context, const struct apply_result *result)
{
    struct cluster *c = context;
    struct rejoin *rejoin = &c->services->rejoin;
    const struct peer *peer = peers_find(c, rejoin->issued_to);
    if (result->err == E_OK && peer != NULL && peer->connected) /* The peer repeats an unanswered request. */
        peers_send(c, peer->id, MSG_JOIN_TOKEN, bytes_of_text(rejoin->token));
    secret_wipe(rejoin->token, sizeof(rejoin->token));
    rejoin->issuing = false;
}

/* A stolen copy of the disk that connects from elsewhere must not obtain an identity automatically. */
static bool is_at_committed_address(const struct cluster *c, const struct node_record *row)
{
    struct addr at;
    return raft_transport_peer_at(c->transport, row->id, &at) == E_OK &&
           at.family == row->cluster.addr.family &&
           (addr_equal(&at, &row->cluster.addr) ||
            (addr_is_loopback(&at) && addr_is_loopback(&row->cluster.addr)));
}

void rejoin_on_request(struct cluster *c, const struct peer *peer)
{
    struct rejoin *rejoin = &c->services->rejoin;
    const struct node_record *row = ks_state_node(&c->state, peer->id);
    uint64_t now_ms = node_mono_ms(c);
    bool same_peer = memcmp(rejoin->issued_to, peer->id, NODE_ID_LEN) == 0;
    if (!node_is_leader(c) || !cluster_ready(c) || row == NULL || !peer->rolled_back || rejoin->issuing ||
        !is_at_committed_address(c, row))
        return;
    if (!same_peer && rejoin->issued_ms != 0 && now_ms - rejoin->issued_ms < ISSUE_INTERVAL_MS)
        return;
    if (!membership_keeps_quorum(c, peer->raft_id, raft_node_member(c->raft, peer->raft_id)))
        return; /* The other servers must have a quorum without it, or committed entries could be lost. */
    memcpy(rejoin->issued_to, peer->id, NODE_ID_LEN);
    rejoin->issued_ms = now_ms;
    rejoin->issuing =
        cluster_token_make(c, (enum join_role)row->role, rejoin->token, on_token_committed, c) == E_OK;
}

err_t cluster_rejoin_load(const char *data_dir, struct endpoint *at, char token[JOIN_TOKEN_TEXT_MAX])
{
    uint8_t buf[TOKEN_FILE_MAX];
    struct reader r = disk_read_small(data_dir, REJOIN_TOKEN_FILE, buf, sizeof(buf));
    if (r.err != E_OK)
        return r.err;
    reader_require(&r, bytes_equal(read_bytes(&r, sizeof(magic)), BYTES_OF(magic)));
    struct bytes addr = read_bytes(&r, read_u8(&r));
    at->port = read_u16(&r);
    struct bytes text = read_rest(&r);
    reader_require(&r, r.err == E_OK && text.len > 0 && text.len < JOIN_TOKEN_TEXT_MAX &&
                           addr_from_bytes(&at->addr, addr) == E_OK);
    if (r.err == E_OK)
        snprintf(token, JOIN_TOKEN_TEXT_MAX, "%.*s", (int)text.len, (const char *)text.data);
    secret_wipe(buf, sizeof(buf));
    return r.err == E_OK ? E_OK : E_CORRUPT;
}

static bool stays_in_place(const struct cluster *c, const char *name)
{
    char path[DISK_PATH_MAX];
    return name[0] == '.' || strcmp(name, REJOIN_TOKEN_FILE) == 0 || strcmp(name, aside_dir) == 0 ||
           strcmp(name, markers[0]) == 0 || strcmp(name, markers[1]) == 0 ||
           strstr(name, DATA_SWAP_ARCHIVE_PREFIX) == name ||
           (disk_path(path, c->data_dir, name) == E_OK && strcmp(path, c->options.node_key_file) == 0);
}

static err_t move_one(const struct cluster *c, const char *aside, const char *name)
{
    char from[DISK_PATH_MAX], to[DISK_PATH_MAX];
    if (disk_path(from, c->data_dir, name) != E_OK || disk_path(to, aside, name) != E_OK)
        return E_LIMIT;
    disk_remove_tree(aside, name); /* left by an earlier attempt, if any */
    return rename(from, to) == 0 ? E_OK : err_of_errno(errno);
}

/* The markers move last, so that the next start completes an interrupted attempt. */
static err_t set_aside(const struct cluster *c, const char *aside)
{
    DIR *dir = opendir(c->data_dir);
    if (dir == NULL)
        return err_of_errno(errno);
    err_t err = disk_make_dir(aside);
    for (struct dirent *entry; err == E_OK && (entry = readdir(dir)) != NULL;)
        if (!stays_in_place(c, entry->d_name))
            err = move_one(c, aside, entry->d_name);
    closedir(dir);
    if (err == E_OK)
        err = disk_sync_dir(c->data_dir);
    for (size_t i = 0; i < ARRAY_LEN(markers) && err == E_OK; i++)
        if (disk_exists(c->data_dir, markers[i]))
            err = move_one(c, aside, markers[i]);
    return err == E_OK ? disk_sync_dir(c->data_dir) : err;
}

err_t rejoin_open(struct cluster *c)
{
    char aside[DISK_PATH_MAX], token[JOIN_TOKEN_TEXT_MAX];
    struct endpoint at;
    err_t err = disk_path(aside, c->data_dir, aside_dir);
    c->services->rejoin.has_old_data = err == E_OK && disk_exists(c->data_dir, aside_dir);
    if (err == E_OK)
        err = cluster_rejoin_load(c->data_dir, &at, token);
    secret_wipe(token, sizeof(token));
    if (err != E_OK)
        return err == E_NOT_FOUND ? E_OK : err;
    c->options.create = false;
    if (!disk_exists(c->data_dir, markers[0]) && !disk_exists(c->data_dir, markers[1]))
        return E_OK; /* An earlier start has set the data aside. */
    err = set_aside(c, aside);
    if (err == E_OK)
        event(KS_JOINS_ANEW, aside);
    c->services->rejoin.has_old_data = err == E_OK;
    return err;
}

/* The old data is kept until the new ID has the role of the old one. */
static void delete_old_data(struct cluster *c)
{
    const struct node_record *row = node_own_row(c);
    bool votes = strcmp(raft_node_role(c->raft), "standby") != 0;
    if (!c->services->rejoin.has_old_data || !cluster_ready(c) || row == NULL ||
        (row->role != NODE_STANDBY && !votes))
        return;
    c->services->rejoin.has_old_data = false;
    disk_remove_tree(c->data_dir, aside_dir);
}

void rejoin_tick(struct cluster *c, uint64_t now_ms)
{
    struct rejoin *rejoin = &c->services->rejoin;
    delete_old_data(c);
    if (files_is_pending(c, REJOIN_TOKEN_FILE))
        return;
    if (rejoin->restart_due) {
        fatal_stop(c, E_STALE, "rejoining the cluster as a new node");
        return;
    }
    if (!CLUSTER_IS(c, ROLLED_BACK) || now_ms < rejoin->next_request_ms)
        return;
    rejoin->next_request_ms = now_ms + REQUEST_INTERVAL_MS;
    for (size_t i = 0; i < c->peers.count; i++)
        if (c->peers.list[i].connected && c->peers.list[i].leads)
            peers_send(c, c->peers.list[i].id, MSG_JOIN_REQUEST, (struct bytes){0});
}
