/* group_check.c - the rules that involve several settings of a group. They apply to parsed groups and to the
 * result of merging two edits. */
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "base/text/text_append.h"
#include "proto/wire/isakmp_header.h"
#include "storage/group_setting.h"

#define REJECT(...) (snprintf(why, SETTING_ERROR_MAX, __VA_ARGS__), false)

bool group_serves_routers(const struct group_config *c, bool has_third_party)
{
    return has_third_party || c->profile == GROUP_PROFILE_ROUTERS;
}

bool group_timers_suit_routers(const struct group_config *c)
{
    return c->reserve_s == 0 && c->tek_lifetime_s <= ROUTERS_TEK_LIFETIME_S &&
           c->kek_lifetime_s <= ROUTERS_KEK_LIFETIME_S;
}

const char *group_edits_for_routers(const struct group_config *c, char out[ROUTER_EDITS_MAX])
{
    const struct {
        bool is_needed;
        const char *text;
    } edits[] = {
        {c->profile != GROUP_PROFILE_ROUTERS, "set profile = \"routers\""},
        {c->tek_lifetime_s > ROUTERS_TEK_LIFETIME_S, "set tek.lifetime_s = 3600"},
        {c->reserve_s != 0, "set tek.reserve_s = 0"},
        {c->kek_lifetime_s > ROUTERS_KEK_LIFETIME_S, "set kek.lifetime_s = 86400"},
        {c->ack != KEK_ACK_NONE, "set kek.ack = \"none\""},
        {c->replay_window_ms != 0, "delete the replay section"},
    };
    out[0] = '\0';
    for (size_t i = 0; i < ARRAY_LEN(edits); i++)
        if (edits[i].is_needed)
            text_append(out, ROUTER_EDITS_MAX, "%s%s", out[0] != '\0' ? ", " : "", edits[i].text);
    return out;
}

/* Every error about the profile names all the edits, so that one correction suffices. */
static bool reject_for_routers(const struct group_config *c, const char *fault, char why[SETTING_ERROR_MAX])
{
    char edits[ROUTER_EDITS_MAX];
    return REJECT("%s; for third-party routers, %s", fault, group_edits_for_routers(c, edits));
}

static bool check_timers(const struct group_config *c, char why[SETTING_ERROR_MAX])
{
    for (size_t i = 0; i < group_setting_count && !c->short_lifetimes; i++) {
        const struct group_setting *s = &group_settings[i];
        if (setting_get(s, c) >= s->lab_min && setting_get(s, c) < s->min)
            return REJECT("%s: expected at least %u without short_lifetimes", s->name, s->min);
    }
    if (c->max_rate_kbps != 0 && c->max_rate_kbps < 64)
        return REJECT("rekey.max_rate_kbps: expected 0 or at least 64, found %u", c->max_rate_kbps);
    if (c->deactivation_s < c->activation_s)
        return REJECT("rekey.deactivation_s: expected at least activation_s (%u), found %u (RFC 6407 5.4.1)",
                      c->activation_s, c->deactivation_s);
    return true;
}

/* A TEK waits for the length of the reserve before it is used, and the KEK must outlive every TEK. */
static bool check_reserve(const struct group_config *c, char why[SETTING_ERROR_MAX])
{
    enum { TEK_LIFETIME_S_MAX = 2592000 / 2 }; /* half of the longest KEK lifetime */
    const uint32_t tek_s = MIN(MAX(c->tek_lifetime_s, 2 * c->reserve_s), TEK_LIFETIME_S_MAX);
    const uint32_t kek_s = MAX(c->kek_lifetime_s, 2 * tek_s);
    if (c->reserve_s == 0 || (tek_s == c->tek_lifetime_s && kek_s == c->kek_lifetime_s))
        return true;
    if (c->profile == GROUP_PROFILE_ROUTERS)
        return reject_for_routers(c, "tek.reserve_s: does not fit the lifetimes", why);
    return REJECT("tek.reserve_s: %u does not fit the lifetimes; set tek.lifetime_s = %u and "
                  "kek.lifetime_s = %u, or tek.reserve_s = %u",
                  c->reserve_s, tek_s, kek_s,
                  c->kek_lifetime_s / 2 >= c->tek_lifetime_s ? c->tek_lifetime_s / 2 : 0);
}

const char *group_signing_conflict(const struct group_config *c, enum sign_alg signing)
{
    if (signing == SIGN_ECDSA_256 && c->sig_hash != HASH_SHA256)
        return "kek.hash: expected \"sha256\" with signing algorithm \"ecdsa256\" (RFC 4754)";
    if (signing == SIGN_ECDSA_384 && c->sig_hash != HASH_SHA384)
        return "kek.hash: expected \"sha384\" with signing algorithm \"ecdsa384\" (RFC 4754)";
    return NULL;
}

const char *group_sharing_conflict(const struct group_config *c)
{
    if (c->sid_bits != 0)
        return "requires an AES-CBC transform, because AES-GCM sender IDs are not coordinated outside the "
               "cluster";
    if (c->replay_window_ms != 0)
        return "cannot be combined with replay, because the pseudotime is not synchronized outside the "
               "cluster";
    return NULL;
}

const char *group_default_replay_conflict(const struct group_config *c)
{
    static const struct gdoi_dialect standard;
    if (c->sid_bits != 0)
        return "it uses AES-GCM";
    if (c->profile == GROUP_PROFILE_ROUTERS || c->legacy ||
        memcmp(&c->dialect, &standard, sizeof(standard)) != 0)
        return "it has settings for third-party routers";
    return NULL;
}

static bool check_algorithms(const struct group_config *c, enum sign_alg signing, char why[SETTING_ERROR_MAX])
{
    bool gcm = c->suite.transform != ESP_AES_CBC;
    if (group_signing_conflict(c, signing) != NULL)
        return REJECT("%s", group_signing_conflict(c, signing));
    if (!c->legacy && (c->sig_hash == HASH_SHA1 || c->suite.auth == AUTH_HMAC_SHA1))
        return REJECT("%s: SHA-1 requires legacy = true in the group",
                      c->sig_hash == HASH_SHA1 ? "kek.hash" : "tek.transform");
    if (c->profile == GROUP_PROFILE_ROUTERS && c->replay_window_ms != 0)
        return reject_for_routers(
            c, "replay.window_ms: needs a private attribute, which profile \"routers\" excludes", why);
    if (c->require_ppk && c->protocol != GROUP_PROTOCOL_GIKEV2)
        return REJECT("require_ppk: requires protocol = \"gikev2\", because GDOI would carry the same keys "
                      "without a PPK");
    if (gcm && c->sid_bits != 8 && c->sid_bits != 12 && c->sid_bits != 16)
        return REJECT("tek.sid_bits: expected 8, 12 or 16 with a GCM transform (RFC 6054)");
    if (!gcm && c->sid_bits != 0)
        return REJECT("tek.sid_bits: requires a GCM transform");
    return true;
}

static bool check_multicast(const struct group_config *c, char why[SETTING_ERROR_MAX])
{
    char text[ADDR_TEXT_MAX];
    const struct addr *group = &c->rekey_group.addr;
    if (group->family == 0)
        return true;
    addr_format(group, text);
    if (c->retransmit_count == 0)
        return REJECT("rekey.retransmit_count: expected at least 1 with transport \"multicast\"");
    if (group->family != AF_INET || !addr_is_multicast(group))
        return REJECT("rekey.address: expected an IPv4 multicast address, such as 239.1.1.1, found %s", text);
    if (group->bytes[0] == 224 && group->bytes[1] == 0 && group->bytes[2] == 0) /* RFC 5771 4 */
        return REJECT("rekey.address: expected a routable multicast group (outside 224.0.0.0/24), found %s",
                      text);
    return true;
}

bool group_check(const struct group_config *c, enum sign_alg signing, char why[SETTING_ERROR_MAX])
{
    if (c->branches_only && c->rule_count != 0)
        return REJECT("members: cannot be combined with branches_only");
    if (group_rules_len(c) > GROUP_RULES_LEN_MAX)
        return REJECT("members: expected at most %d bytes in total, found %zu; shorten the list with "
                      "prefixes or wildcards such as \"*.example.net\"",
                      GROUP_RULES_LEN_MAX, group_rules_len(c));
    if (!policy_fits_rekey(c->selectors, c->selector_count, group_config_form(c), &c->dialect))
        return REJECT("policy: a rekey with these %zu entries would exceed %d bytes; use fewer IPv6 entries",
                      c->selector_count, ISAKMP_MESSAGE_MAX);
    return check_algorithms(c, signing, why) && check_timers(c, why) && check_reserve(c, why) &&
           check_multicast(c, why);
}
