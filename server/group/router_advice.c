#include "server/group/router_advice.h"

static const char profile[] = "profile = \"routers\" and kek.ack = \"none\"";
static const char others[] = "the other dialect settings in docs/reference/gdoi.md";

const char *router_advice_for_policy(const struct group_config *config)
{
    const struct gdoi_dialect *dialect = &config->dialect;
    /* A member must abort on an attribute that it does not know (RFC 6407 5.3). */
    if (config->profile != GROUP_PROFILE_ROUTERS || config->ack != KEK_ACK_NONE)
        return profile;
    if (dialect->long_sak_reserved)
        return dialect->omit_gap ? others : "dialect.long_sak_reserved = false and dialect.omit_gap = true";
    if (!dialect->long_sat_id_length)
        return "dialect.long_sak_id_length = true and dialect.long_sat_id_length = true";
    return dialect->long_sak_id_length
               ? "dialect.long_sak_id_length = false"
               : "dialect.long_sat_id_length = false and dialect.long_sak_reserved = true";
}

const char *router_advice_for_rekeys(const struct group_config *config)
{
    const struct gdoi_dialect *dialect = &config->dialect;
    if (config->profile != GROUP_PROFILE_ROUTERS)
        return profile;
    if (dialect->sign_padded_length)
        return config->sig_hash == HASH_SHA1
                   ? others
                   : "dialect.sign_padded_length = false, legacy = true and kek.hash = \"sha1\"";
    return dialect->bare_signature ? "dialect.bare_signature = false and dialect.sign_padded_length = true"
                                   : "dialect.bare_signature = true";
}
