#include "cluster/node/peers_file.h"

#include "cluster/node/node.h"
#include "proto/wire/payload.h"
#include "storage/record_part.h"

/* After the magic and a u8 count, each row holds a node ID, an address with its length, and a port. */
enum {
    ROW_LEN_MAX = NODE_ID_LEN + 1 + 16 + 2 + HOST_TEXT_MAX,
    PEERS_FILE_MAX = 8 + 1 + KS_NODE_MAX * (ROW_LEN_MAX + 8),
};
static const uint8_t peers_magic[8] = {'Q', 'R', 'T', 'P', 'E', 'E', 'R', '1'};
/* From level 3, this bit in the length means that a DNS name follows. The address may then be empty. */
enum { ROW_HAS_NAME = 0x80 };

err_t peers_file_write(const char *dir, const struct disk *disk, const struct transport_peer *peers,
                       size_t count)
{
    uint8_t buf[PEERS_FILE_MAX];
    struct writer w = writer_over(buf, sizeof(buf));
    write_bytes(&w, BYTES_OF(peers_magic));
    write_u8(&w, (uint8_t)count);
    for (size_t i = 0; i < count; i++) {
        struct addr addr = peers[i].last_known;
        bool named = host_is_name(peers[i].host);
        err_t err = named ? E_OK : addr_parse(&addr, peers[i].host);
        if (err != E_OK)
            return err;
        write_bytes(&w, BYTES_OF(peers[i].id));
        write_u8(&w, (uint8_t)(addr_len(&addr) | (named ? ROW_HAS_NAME : 0)));
        write_bytes(&w, addr_bytes(&addr));
        write_u16(&w, peers[i].port);
        if (named)
            name_encode(&w, peers[i].host, sizeof(peers[i].host));
    }
    err_t err = writer_end(&w);
    return err == E_OK ? disk_replace(disk, dir, PEERS_FILE, writer_bytes(&w)) : err;
}

err_t peers_file_read(struct cluster *c)
{
    uint8_t buf[PEERS_FILE_MAX];
    struct reader r = disk_read_small(c->data_dir, PEERS_FILE, buf, sizeof(buf));
    if (r.err != E_OK)
        return r.err;
    reader_require(&r, bytes_equal(read_bytes(&r, sizeof(peers_magic)), BYTES_OF(peers_magic)));
    uint8_t count = read_u8(&r);
    reader_require(&r, count <= KS_NODE_MAX);
    for (uint8_t i = 0; i < count && r.err == E_OK; i++) {
        struct peer peer = {0};
        read_into(&r, peer.id, NODE_ID_LEN);
        uint8_t tagged_len = read_u8(&r);
        struct bytes addr = read_bytes(&r, tagged_len % ROW_HAS_NAME);
        peer.endpoint.port = read_u16(&r);
        if (tagged_len >= ROW_HAS_NAME)
            name_decode(&r, peer.host, sizeof(peer.host));
        if (tagged_len != ROW_HAS_NAME)
            reader_require(&r, r.err == E_OK && addr_from_bytes(&peer.endpoint.addr, addr) == E_OK);
        peer.raft_id = node_raft_id(peer.id);
        if (r.err == E_OK)
            c->peers.list[c->peers.count++] = peer;
    }
    return reader_end(&r) == E_OK ? E_OK : E_CORRUPT;
}
