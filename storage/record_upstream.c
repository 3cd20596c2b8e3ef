#include "storage/record_upstream.h"

#include "storage/record_fields.h"

enum { SOURCE_LEN_MAX = 512 }; /* encoded */

void codec_upstream_source(struct codec *c, struct upstream_source *source)
{
    for (size_t i = 0, n = codec_count(c, &source->server_count, UPSTREAM_SERVER_MAX); i < n; i++)
        codec_addr(c, &source->servers[i]);
    bool has_identity = codec_present(c, source->server_count != 0);
    if (has_identity)
        codec_identity(c, &source->identity);
    codec_require(c, has_identity == (source->server_count != 0));
    codec_bool(c, &source->holds);
    codec_bool(c, &source->checked);
    codec_bool(c, &source->adopts);
    codec_bool(c, &source->legacy);
}

static void codec_coop_peer(struct codec *c, struct coop_peer_config *peer)
{
    for (size_t i = 0, n = codec_count(c, &peer->count, COOP_ADDRESSES_MAX); i < n; i++)
        codec_addr(c, &peer->addresses[i]);
}

void codec_coop_config(struct codec *c, struct coop_config *coop)
{
    codec_u8(c, &coop->priority);
    codec_u32(c, &coop->refresh_s);
    codec_u32(c, &coop->patience_s);
    codec_u32(c, &coop->retries);
    for (size_t i = 0, n = codec_count(c, &coop->peer_count, COOP_PEERS_MAX); i < n; i++)
        codec_coop_peer(c, &coop->peers[i]);
}

bool coop_peer_has(const struct coop_peer_config *peer, const struct addr *addr)
{
    for (size_t i = 0; i < peer->count; i++)
        if (addr_equal(&peer->addresses[i], addr))
            return true;
    return false;
}

bool upstream_source_equal(const struct upstream_source *a, const struct upstream_source *b)
{
    uint8_t one[SOURCE_LEN_MAX], two[SOURCE_LEN_MAX];
    struct writer w = writer_over(one, sizeof(one)), v = writer_over(two, sizeof(two));
    struct codec c = codec_encoder(&w, CLUSTER_LEVEL), d = codec_encoder(&v, CLUSTER_LEVEL);
    codec_upstream_source(&c, (struct upstream_source *)a);
    codec_upstream_source(&d, (struct upstream_source *)b);
    return bytes_equal(writer_bytes(&w), writer_bytes(&v));
}

bool coop_config_equal(const struct coop_config *a, const struct coop_config *b)
{
    bool same = a->priority == b->priority && a->refresh_s == b->refresh_s &&
                a->patience_s == b->patience_s && a->retries == b->retries && a->peer_count == b->peer_count;
    for (size_t i = 0; i < a->peer_count && same; i++) {
        same = a->peers[i].count == b->peers[i].count;
        for (size_t k = 0; k < a->peers[i].count && same; k++)
            same = addr_equal(&a->peers[i].addresses[k], &b->peers[i].addresses[k]);
    }
    return same;
}

void upstream_record_fields(struct codec *c, struct upstream_record *r)
{
    codec_first_version(c);
    codec_u32(c, &r->group_id);
    codec_u32(c, &r->term);
    codec_enum(c, &r->leader, LEADER_ANNOUNCED);
    codec_enum(c, &r->why, LEADER_GIVEN);
    codec_u64(c, &r->since_ms);
    codec_upstream_source(c, &r->source);
    codec_coop_config(c, &r->coop);
    for (size_t i = 0, n = codec_count(c, &r->taken_count, TAKEN_MAX); i < n; i++) {
        codec_tek(c, &r->taken[i]);
        codec_u64(c, &r->taken_use_ms[i]);
    }
}
