#include "storage/record_path_check.h"

#include "storage/record_fields.h"

void codec_optional_prefix(struct codec *c, struct prefix *prefix)
{
    if (codec_present(c, prefix->addr.family != 0))
        codec_prefix(c, prefix);
}

static void codec_router(struct codec *c, struct check_router *router)
{
    codec_identity(c, &router->identity);
    codec_u16(c, &router->result.id);
    codec_u8_max(c, &router->result.sending, SENDING_UNABLE);
    codec_u16(c, &router->result.sent);
    codec_u32(c, &router->result.spi);
    codec_bool(c, &router->result.is_answered);
    codec_bool(c, &router->result.has_peer_key);
    codec_u16(c, &router->result.longest);
}

void path_check_fields(struct codec *c, struct path_check *r)
{
    codec_first_version(c);
    codec_u64(c, &r->id);
    codec_u16(c, &r->probe_id);
    codec_u64(c, &r->started_ms);
    codec_u32(c, &r->group_id);
    codec_enum(c, &r->mode, GROUP_MODE_RECEIVE_ONLY);
    for (struct check_end *end = r->ends; end < r->ends + 2; end++) {
        codec_identity(c, &end->branch);
        codec_optional_prefix(c, &end->hosts);
        if (codec_is_decoding(c))
            site_address_read(c->reader, &end->probe);
        else
            site_address_write(c->writer, &end->probe);
        codec_enum(c, &end->obstacle, CHECK_NO_ADDRESS);
        codec_enum(c, &end->acl, CHECK_ACL_ALL);
        for (size_t i = 0, n = codec_count(c, &end->router_count, SITE_ROUTER_MAX); i < n; i++)
            codec_router(c, &end->routers[i]);
    }
}
