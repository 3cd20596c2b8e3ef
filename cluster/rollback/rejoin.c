/* cluster_anew.c - a server whose disk went back in time comes back as a new one. Over the connection that its old certificate opened it asks the
 * leader for a join token; then its process ends, and the next one sets aside all that the old id had and joins. An operator can do the same with
 * a token of his, also to one that was removed. What was set aside goes when the new id is ready. docs/design/decisions/0023. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/err_errno.h"
#include "base/event.h"
#include "base/ignore.h"
#include "cluster/node/node.h"
#include "cluster/recovery/data_swap.h"

enum {
    ASK_MS = 2000,       /* between two requests for a token */
    HELP_GAP_MS = 30000, /* between two tokens that a leader gives: one server at a time */
    TREE_FDS = 8,
};
static const char word_name[] = "join-anew", aside_name[] = "set-aside", back_name[] = "went-back";
static const char *const notes[] = {back_name,
                                    cluster_removed_file}; /* why the old id is of no use any more */
static const uint8_t magic[8] = {'Q', 'R', 'T', 'A', 'N', 'E', 'W', '1'};

/* ---- the old id: asks, and ends ---- */

static void on_token_saved(struct cluster *c, err_t err)
{
    c->memory.leaves = err == E_OK;
    if (err != E_OK)
        event(JOIN_FAILED, err_text(err));
}

err_t cluster_rejoin(struct cluster *c, const struct endpoint *at, const char *token)
{
    uint8_t buf[sizeof(magic) + 1 + 16 + 2 + JOIN_TOKEN_TEXT_MAX];
    struct writer w = writer_over(buf, sizeof(buf));
    size_t len = strnlen(token, JOIN_TOKEN_TEXT_MAX);
    if (!cluster_must_rejoin(c) || c->dead || c->memory.leaves)
        return E_STATE;
    if (len == 0 || len == JOIN_TOKEN_TEXT_MAX)
        return E_RANGE;
    write_bytes(&w, BYTES_OF(magic));
    write_u8(&w, (uint8_t)addr_len(&at->addr));
    write_bytes(&w, addr_bytes(&at->addr));
    write_u16(&w, at->port);
    write_bytes(&w, (struct bytes){(const uint8_t *)token, len});
    err_t err = writer_end(&w);
    if (err == E_OK)
        err = disk_replace(cluster_files_begin(c), c->data_dir, word_name, writer_bytes(&w));
    err = cluster_files_commit(c, err, on_token_saved);
    secret_wipe(buf, sizeof(buf));
    c->memory.leaves = err == E_OK;
    return err;
}

void cluster_anew_token(struct cluster *c, const struct peer *peer, struct bytes body)
{
    char token[JOIN_TOKEN_TEXT_MAX] = "";
    struct endpoint at = {peer->at.addr, (uint16_t)(peer->at.port + 1)};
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

/* ---- the leader: gives a token, to one at a time ---- */

static void on_token(void *context, const struct apply_result *result)
{
    struct cluster *c = context;
    const struct peer *peer = cluster_peer(c, c->memory.helped);
    size_t len = strlen(c->memory.token);
    if (result->err == E_OK && peer != NULL && peer->up)
        IGNORE(
            raft_transport_send(c->transport, peer->id, MSG_JOIN_TOKEN,
                                (struct bytes){(const uint8_t *)c->memory.token, len})); /* it asks again */
    secret_wipe(c->memory.token, sizeof(c->memory.token));
    c->memory.helping = false;
}

static bool is_loopback(const struct addr *addr)
{
    return addr->family == AF_INET && addr->bytes[0] == 127;
}

/* A stolen copy of its disk that asks from elsewhere gets no identity of its own by itself. */
static bool is_at_home(const struct cluster *c, const struct node_record *row)
{
    struct addr at;
    return raft_transport_peer_at(c->transport, row->id, &at) == E_OK &&
           (addr_equal(&at, &row->cluster.addr) || (is_loopback(&at) && is_loopback(&row->cluster.addr)));
}

void cluster_anew_ask(struct cluster *c, const struct peer *peer)
{
    const struct node_record *row = ks_state_node(&c->state, peer->id);
    uint64_t now_ms = cluster_mono_ms(c);
    bool again = memcmp(c->memory.helped, peer->id, NODE_ID_LEN) == 0;
    if (!cluster_leads(c) || !cluster_ready(c) || row == NULL || !peer->went_back || c->memory.helping ||
        !is_at_home(c, row))
        return;
    if (!again && c->memory.help_ms != 0 && now_ms - c->memory.help_ms < HELP_GAP_MS)
        return;
    if (!cluster_lives_without(c, peer))
        return; /* nothing may be lost by it: first the others come back */
    memcpy(c->memory.helped, peer->id, NODE_ID_LEN);
    c->memory.help_ms = now_ms;
    c->memory.helping =
        cluster_token_make(c, (enum join_role)row->role, c->memory.token, on_token, c) == E_OK;
}

/* ---- the new id: sets aside, joins, clears up ---- */

static err_t read_word(struct cluster *c)
{
    char path[DISK_PATH_MAX];
    uint8_t *data = NULL;
    size_t len = 0;
    err_t err = disk_path(path, c->data_dir, word_name);
    if (err == E_OK)
        err = disk_read(path, 512, &data, &len);
    if (err != E_OK)
        return err;
    struct reader r = reader_over((struct bytes){data, len});
    reader_require(&r, bytes_equal(read_bytes(&r, sizeof(magic)), BYTES_OF(magic)));
    struct bytes addr = read_bytes(&r, read_u8(&r));
    uint16_t port = read_u16(&r);
    struct bytes token = read_rest(&r);
    reader_require(&r, r.err == E_OK && token.len > 0 && token.len < sizeof(c->memory.token) &&
                           addr_from_bytes(&c->options.join.addr, addr) == E_OK);
    if (r.err == E_OK) {
        memcpy(c->memory.token, token.data, token.len);
        c->memory.token[token.len] = '\0';
        c->options.join.port = port;
        c->options.join_token = c->memory.token;
        c->options.found = false;
    }
    secret_wipe(data, len);
    free(data);
    return r.err == E_OK ? E_OK : E_CORRUPT;
}

static int remove_one(const char *path, const struct stat *st, int kind, struct FTW *ftw)
{
    (void)st;
    (void)ftw;
    return unlinkat(AT_FDCWD, path, kind == FTW_DP ? AT_REMOVEDIR : 0); /* the sandbox knows no rmdir */
}

static bool is_note(const char *name)
{
    return strcmp(name, notes[0]) == 0 || strcmp(name, notes[1]) == 0;
}

static bool stays(const struct cluster *c, const char *name)
{
    char path[DISK_PATH_MAX];
    return name[0] == '.' || strcmp(name, word_name) == 0 || strcmp(name, aside_name) == 0 || is_note(name) ||
           strstr(name, DATA_SWAP_ARCHIVE_PREFIX) == name ||
           (disk_path(path, c->data_dir, name) == E_OK && strcmp(path, c->options.node_key_file) == 0);
}

static err_t move_one(const struct cluster *c, const char *aside, const char *name)
{
    char from[DISK_PATH_MAX], to[DISK_PATH_MAX];
    err_t err = disk_path(from, c->data_dir, name);
    if (err == E_OK)
        err = disk_path(to, aside, name);
    if (err != E_OK)
        return err;
    IGNORE(nftw(to, remove_one, TREE_FDS,
                FTW_DEPTH | FTW_PHYS)); /* of an attempt before; mostly there is none */
    return rename(from, to) == 0 ? E_OK : err_of_errno(errno);
}

static bool has_note(const struct cluster *c, size_t i)
{
    char path[DISK_PATH_MAX];
    return disk_path(path, c->data_dir, notes[i]) == E_OK && access(path, F_OK) == 0;
}

/* The notes go last: while one is there, this is done again. */
static err_t set_aside(const struct cluster *c, const char *aside)
{
    err_t err = disk_make_dir(aside);
    DIR *dir = err == E_OK ? opendir(c->data_dir) : NULL;
    if (err == E_OK && dir == NULL)
        return err_of_errno(errno);
    for (struct dirent *entry; err == E_OK && (entry = readdir(dir)) != NULL;)
        if (!stays(c, entry->d_name))
            err = move_one(c, aside, entry->d_name);
    if (dir != NULL)
        closedir(dir);
    if (err == E_OK)
        err = disk_sync_dir(c->data_dir);
    for (size_t i = 0; i < ARRAY_LEN(notes) && err == E_OK; i++)
        if (has_note(c, i))
            err = move_one(c, aside, notes[i]);
    return err == E_OK ? disk_sync_dir(c->data_dir) : err;
}

err_t cluster_anew_begin(struct cluster *c)
{
    char aside[DISK_PATH_MAX];
    err_t err = disk_path(aside, c->data_dir, aside_name);
    c->memory.aside = err == E_OK && access(aside, F_OK) == 0;
    if (err == E_OK)
        err = read_word(c);
    if (err != E_OK)
        return err == E_NOT_FOUND ? E_OK : err;
    if (!has_note(c, 0) && !has_note(c, 1))
        return E_OK; /* set aside already */
    err = set_aside(c, aside);
    if (err == E_OK)
        event(KS_JOINS_ANEW, aside);
    c->memory.aside = err == E_OK;
    return err;
}

void cluster_anew_asked(struct cluster *c, err_t err)
{
    char path[DISK_PATH_MAX];
    secret_wipe(c->memory.token, sizeof(c->memory.token));
    bool final = err == E_OK || err == E_AUTH || err == E_EXPIRED || err == E_REPLAY || err == E_OLD_BUILD;
    if (final && disk_path(path, c->data_dir, word_name) == E_OK)
        IGNORE(unlink(path)); /* mostly there is none; a token serves once */
}

/* The new id is what the old one was: what that had is of no use any more. */
static void clear_up(struct cluster *c)
{
    char path[DISK_PATH_MAX];
    const struct node_record *row = ks_state_node(&c->state, c->node_id);
    bool votes = strcmp(raft_node_role(c->node), "standby") != 0;
    if (!c->memory.aside || !cluster_ready(c) || row == NULL || (row->role != NODE_STANDBY && !votes))
        return;
    c->memory.aside = false;
    if (disk_path(path, c->data_dir, aside_name) == E_OK)
        IGNORE(nftw(path, remove_one, TREE_FDS, FTW_DEPTH | FTW_PHYS)); /* it takes room, no more */
}

void cluster_anew_tick(struct cluster *c, uint64_t now_ms)
{
    clear_up(c);
    if (cluster_file_is_pending(c, word_name))
        return;
    if (c->memory.leaves) {
        cluster_fatal(c, E_STALE, "rejoining the cluster as a new node");
        return;
    }
    if (!CLUSTER_IS(c, ROLLED_BACK) || now_ms < c->memory.ask_ms)
        return;
    c->memory.ask_ms = now_ms + ASK_MS;
    for (size_t i = 0; i < c->peers.count; i++)
        if (c->peers.list[i].up && c->peers.list[i].leads)
            IGNORE(raft_transport_send(c->transport, c->peers.list[i].id, MSG_JOIN_ASK,
                                       (struct bytes){0})); /* again soon */
}
