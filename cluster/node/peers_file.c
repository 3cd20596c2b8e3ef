#include "cluster/node/peers_file.h"

#include <stdlib.h>

#include "cluster/node/node.h"
#include "proto/wire/payload.h"
#include "storage/record_part.h"

enum {
    PEER_ROW = NODE_ID_LEN + 1 + 16 + 2 + HOST_TEXT_MAX,
    PEERS_FILE_MAX = 8 + 1 + KS_NODE_MAX * (PEER_ROW + 8),
};
static const uint8_t peers_magic[8] = {'Q', 'R', 'T', 'P', 'E', 'E', 'R', '1'};
/* Set in a row's address length: a DNS name follows the port, and the address may be empty. From level 3. */
enum { ROW_HAS_NAME = 0x80 };

err_t peers_file_write(const char *dir, const struct disk *disk, const struct transport_peer *members,
                       size_t count)
{
    uint8_t buf[PEERS_FILE_MAX];
    struct writer w = writer_over(buf, sizeof(buf));
    write_bytes(&w, BYTES_OF(peers_magic));
    write_u8(&w, (uint8_t)count);
    for (size_t i = 0; i < count; i++) {
        struct addr addr = members[i].last_known;
        bool named = host_is_name(members[i].host);
        err_t err = named ? E_OK : addr_parse(&addr, members[i].host);
        if (err != E_OK)
            return err;
        write_bytes(&w, BYTES_OF(members[i].id));
        write_u8(&w, (uint8_t)(addr_len(&addr) | (named ? ROW_HAS_NAME : 0)));
        write_bytes(&w, addr_bytes(&addr));
        write_u16(&w, members[i].port);
        if (named)
            name_encode(&w, members[i].host, sizeof(members[i].host));
    }
    err_t err = writer_end(&w);
    return err == E_OK ? disk_replace(disk, dir, PEERS_FILE, writer_bytes(&w)) : err;
}

err_t peers_file_read(struct cluster *c)
{
    uint8_t *data = NULL;
    size_t len = 0;
    err_t err = disk_read_in(c->data_dir, PEERS_FILE, PEERS_FILE_MAX, &data, &len);
    if (err != E_OK)
        return err;
    struct reader r = reader_over((struct bytes){data, len});
    reader_require(&r, bytes_equal(read_bytes(&r, sizeof(peers_magic)), BYTES_OF(peers_magic)));
    uint8_t count = read_u8(&r);
    reader_require(&r, count <= KS_NODE_MAX);
    for (uint8_t i = 0; i < count && r.err == E_OK; i++) {
        struct peer peer = {0};
        read_into(&r, peer.id, NODE_ID_LEN);
        uint8_t head = read_u8(&r);
        struct bytes addr = read_bytes(&r, head % ROW_HAS_NAME);
        peer.endpoint.port = read_u16(&r);
        if (head >= ROW_HAS_NAME)
            name_decode(&r, peer.host, sizeof(peer.host));
        if (head != ROW_HAS_NAME)
            reader_require(&r, r.err == E_OK && addr_from_bytes(&peer.endpoint.addr, addr) == E_OK);
        peer.raft_id = node_raft_id(peer.id);
        if (r.err == E_OK)
            c->peers.list[c->peers.count++] = peer;
    }
    err = reader_end(&r) == E_OK ? E_OK : E_CORRUPT;
    free(data);
    return err;
}
