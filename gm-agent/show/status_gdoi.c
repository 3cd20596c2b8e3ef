/* status_gdoi.c - "show crypto gdoi" and the commands that show parts of it. */
#include "base/version.h"
#include "gm-agent/show/renderers.h"
#include "gm-agent/show/status_acl.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

static void add_clock(FILE *f, uint64_t since_ms, uint64_t now_ms)
{
    uint64_t s = since_ms == 0 ? 0 : (now_ms - since_ms) / 1000;
    fprintf(f, "%02" PRIu64 ":%02" PRIu64 ":%02" PRIu64, s / 3600, s / 60 % 60, s % 60);
}

static size_t live_teks(const struct agent *agent, uint64_t now_ms)
{
    size_t live = 0;
    for (size_t i = 0; i < agent->keys.teks.count; i++)
        live += agent->keys.teks.entries[i].expires_ms > now_ms;
    return live;
}

static const char *registration_status(const struct status_view *view)
{
    const char *why;
    if (agent_datapath_report(view->agent, &why) == REPORT_DATAPATH_FAILED && view->agent->keys.registered)
        return "Incomplete"; /* Parsers expect one word. The "Data path" line gives the reason. */
    if (view->agent->phase == GM_REGISTERING)
        return view->agent->keys.registered ? "Re-registering" : "Registering";
    if (!view->agent->keys.registered || live_teks(view->agent, view->now_ms) == 0 ||
        agent_is_rejected(view->agent))
        return "Not registered";
    return "Registered";
}

static const char *direction(const struct agent *agent)
{
    static const char *const words[] = {"Both", "Inbound Optional", "Inbound Only"};
    return words[gm_keys_mode(&agent->keys)];
}

static void add_health(FILE *f, const struct status_view *view)
{
    const char *why;
    const struct agent *agent = view->agent;
    const char *state = report_datapath_name(agent_datapath_report(agent, &why));
    fprintf(f, "       Data path             : %s (%s)%s%s\n", state, view->backend,
            why[0] != '\0' ? ": " : "", why);
    if (gm_env_backend(&agent->env).reason != NULL)
        fprintf(f, "       Backend selection     : auto, %s\n", gm_env_backend(&agent->env).reason);
    if (agent->config->datapath.own_by_routes)
        fprintf(f, "       Local traffic         : source address selected by this router's routes\n");
    for (size_t i = 0; i < view->router_count; i++)
        fprintf(f, "       This router           : %s\n", view->router[i]);
    if (view->waits != NULL)
        fprintf(f, "       Waiting for           : %s\n", view->waits);
    if (agent->schedule.required_ms != 0)
        fprintf(f, "       Out of date           : %s\n", agent->schedule.why);
    if (agent_misses_rekeys(agent, view->now_ms))
        fprintf(
            f,
            "       Rekeys                : do not reach this member (missed seq %u); run gm-agent explain\n",
            agent->stats.missed_seq);
    int64_t ahead_min = agent->reports.ahead_s / 60;
    if (ahead_min != 0) /* The key server shows the clock offset in the same format. */
        fprintf(f, "       Clock                 : %" PRId64 ":%02" PRId64 " h %s the key server's\n",
                (ahead_min < 0 ? -ahead_min : ahead_min) / 60, (ahead_min < 0 ? -ahead_min : ahead_min) % 60,
                ahead_min > 0 ? "ahead of" : "behind");
    fprintf(f, "       Last failure          : %s\n",
            agent->stats.failure[0] != '\0' ? agent->stats.failure : "none");
}

void status_member(FILE *f, const struct status_view *view)
{
    const struct agent *agent = view->agent;
    const struct gm_config *config = agent->config;
    char self[ADDR_TEXT_MAX], ks[ADDR_TEXT_MAX], from[ADDR_TEXT_MAX];
    const struct endpoint *remote =
        agent->keys.registered
            ? &agent->keys.registered_with
            : &agent->addresses.servers[agent->servers.current % agent->addresses.server_count];
    status_addr(&agent->addresses.local.addr, self);
    status_addr(&remote->addr, ks);
    fprintf(f, "Group Member Information For Group %s:\n", config->group_name);
    fprintf(f, "    IPSec SA Direction       : %s\n", direction(view->agent));
    fprintf(f, "    ACL Received From KS     : gdoi_group_%s_temp_acl\n\n", config->group_name);
    fprintf(f, "    Group member             : %-15s vrf: None\n", self);
    fprintf(f, "       Local addr/port       : %s/%u\n", self, agent->addresses.local.port);
    fprintf(f, "       Remote addr/port      : %s/%u\n", ks, remote->port);
    fprintf(f, "       fvrf/ivrf             : None/None\n");
    fprintf(f, "       Version               : %s\n", QUORATE_VERSION);
    fprintf(f, "       Registration status   : %s\n", registration_status(view));
    fprintf(f, "       Registered with       : %s\n", agent->keys.registered ? ks : "0.0.0.0");
    fprintf(f, "       Re-registers in       : %" PRIu64 " sec\n",
            agent_reregisters_in_ms(agent, view->now_ms) / 1000);
    add_health(f, view);
    if (gm_keys_use_sha1(&agent->keys))
        fprintf(f, "       Legacy algorithms     : SHA-1\n");
    fprintf(f, "       Succeeded registration: %u\n", agent->stats.registrations);
    fprintf(f, "       Attempted registration: %u\n", agent->stats.attempts);
    fprintf(f, "       Last rekey from       : %s\n",
            agent->stats.last_rekey_ms != 0 ? addr_format(&agent->stats.last_rekey_from.addr, from)
                                            : "UNKNOWN");
    fprintf(f, "       Last rekey seq num    : %u\n", agent->stats.last_rekey_seq);
    fprintf(f, "       %s rekey received: %u\n",
            agent->keys.transport == REKEY_TRANSPORT_MULTICAST ? "Multicast" : "Unicast",
            agent->stats.rekeys);
    fprintf(f, "       Rekey ACKs sent       : %u\n", agent->stats.acks);
    fprintf(f, "       Rekey Rcvd(hh:mm:ss)  : ");
    add_clock(f, agent->stats.last_rekey_ms, view->now_ms);
    fprintf(f, "\n       PFS Rekey received    : 0\n");
    fprintf(f, "       DP Error Monitoring   : OFF\n");
    fprintf(f, "       IPSEC init reg executed    : 0\n");
    fprintf(f, "       IPSEC init reg postponed   : 0\n");
    fprintf(f, "       Active TEK Number     : %zu\n", live_teks(agent, view->now_ms));
    fprintf(f, "       SA Track (OID/status) : disabled\n");
    fprintf(f, "       Fail-Close Revert : %s\n\n", config->datapath.revert ? "Enabled" : "Disabled");
    fprintf(f, "       allowable rekey cipher: any\n");
    fprintf(f, "       allowable rekey hash  : any\n");
    fprintf(f, "       allowable transformtag: any ESP\n\n");
    fprintf(f, "    Rekeys cumulative\n");
    fprintf(f, "       Total received        : %u\n", agent->stats.rekeys);
    fprintf(f, "       After latest register : %u\n", agent->stats.rekeys_since);
    fprintf(f, "       Rekey Acks sents      : %u\n\n", agent->stats.acks);
}

static const char *hash_text(enum hash_alg alg)
{
    switch (alg) {
    case HASH_SHA256:
        return "HMAC_AUTH_SHA256";
    case HASH_SHA384:
        return "HMAC_AUTH_SHA384";
    case HASH_SHA512:
        return "HMAC_AUTH_SHA512";
    case HASH_SHA1:
        return "HMAC_AUTH_SHA";
    case HASH_NONE:
        break;
    }
    return "none";
}

static void add_kek(FILE *f, const struct status_view *view)
{
    const struct rekey_listen *listen = &view->agent->keys.listen;
    const struct kek *kek = &listen->member.kek;
    char group[ADDR_TEXT_MAX];
    fprintf(f, "KEK POLICY:\n");
    if (!listen->active) {
        fprintf(f, "%s\n",
                agent_is_in_band(view->agent) ? "    Rekey Transport Type     : In-band (IKE SA)\n" : "");
        return;
    }
    fprintf(f, "    Rekey Transport Type     : %s\n",
            view->agent->keys.transport == REKEY_TRANSPORT_MULTICAST ? "Multicast" : "Unicast");
    if (view->agent->keys.rekey_group.addr.family != 0)
        fprintf(f, "    Rekey Multicast Address  : %s\n",
                addr_format(&view->agent->keys.rekey_group.addr, group));
    fprintf(f, "    Lifetime (secs)          : %" PRIu64 "\n",
            status_left_s(listen->expires_ms, view->now_ms));
    fprintf(f, "    Encrypt Algorithm        : %s\n", kek->cipher == CIPHER_3DES_CBC ? "3DES" : "AES");
    fprintf(f, "    Key Size                 : %zu\n", cipher_key_len(kek->cipher) * 8);
    fprintf(f, "    Sig Hash Algorithm       : %s\n", hash_text(kek->sig_hash));
    fprintf(f, "    Sig Key Length (bits)    : %u\n\n", kek->sig_key_bits);
}

static void add_tek(FILE *f, const struct status_view *view, const struct tek_entry *entry)
{
    char transform[64];
    uint32_t window_ms = entry->tek.replay.window_ms;
    const struct tek *tek = &entry->tek;
    fprintf(f, "    IPsec SA:\n");
    fprintf(f, "        spi: 0x%08X(%u)\n", tek->spi, tek->spi);
    fprintf(f, "        transform: %s\n", status_transform_ios(&tek->suite, transform));
    fprintf(f, "        sa timing:remaining key lifetime (sec): (%" PRIu64 ")\n",
            status_left_s(entry->expires_ms, view->now_ms));
    if (window_ms != 0)
        fprintf(f, "        Anti-Replay(Time Based) : %g sec interval\n", window_ms / 1000.0);
    else if (status_window(view) != 0)
        fprintf(f, "        Anti-Replay(Counter Based) : %" PRIu32 "\n", status_window(view));
    else
        fprintf(f, "        Anti-Replay : Disabled\n");
    fprintf(f, "        tag method : disabled\n");
    fprintf(f, "        alg key size: %u (bytes)\n", tek->suite.key_bits / 8u);
    fprintf(f, "        sig key size: %u (bytes)\n", tek->integrity.len);
    fprintf(f, "        encaps: ENCAPS_TUNNEL\n\n");
}

/* Returns the address families that the policy protects, or "ipv4" if there is no policy yet. */
static const char *crypto_path(const struct agent *agent)
{
    bool has_ipv4 = false, has_ipv6 = false;
    for (size_t i = 0; i < agent->keys.selector_count; i++)
        if (!agent->keys.selectors[i].deny)
            *(agent->keys.selectors[i].src.addr.family == AF_INET6 ? &has_ipv6 : &has_ipv4) = true;
    return !has_ipv6 ? "ipv4" : has_ipv4 ? "ipv4, ipv6" : "ipv6";
}

/* As on IOS, the server list has only addresses. Host names and their resolved addresses follow it. */
static void add_servers(FILE *f, const struct gm_addresses *addresses)
{
    char ks[ADDR_TEXT_MAX];
    const char *label = "     Group Server list       : ";
    for (size_t i = 0; i < addresses->server_count; i++) {
        if (!gm_addresses_knows_server(addresses, i))
            continue;
        fprintf(f, "%s%s\n", label, addr_format(&addresses->servers[i].addr, ks));
        label = "                               ";
    }
    if (label[5] == 'G')
        fprintf(f, "%s0.0.0.0\n", label);
    for (size_t i = 0; i < addresses->server_count; i++)
        if (addresses->config->server_hosts[i][0] != '\0')
            fprintf(f, "     Server name             : %s, %s\n", addresses->config->server_hosts[i],
                    gm_addresses_knows_server(addresses, i) ? addr_format(&addresses->servers[i].addr, ks)
                                                            : "not found");
}

static void add_teks(FILE *f, const struct status_view *view)
{
    const struct agent *agent = view->agent;
    const struct gm_datapath_config *datapath = &agent->config->datapath;
    fprintf(f, "TEK POLICY for the current KS-Policy ACEs Downloaded:\n");
    for (size_t uplink = 0; uplink <= datapath->more_wan_count; uplink++) {
        const char *name = uplink == 0 ? datapath->wan : gm_config_wan(datapath, uplink);
        fprintf(f, "  %s:\n", name[0] != '\0' ? name : "none");
        for (size_t i = 0; i < agent->keys.teks.count; i++)
            add_tek(f, view, &agent->keys.teks.entries[i]);
    }
}

static void add_group(FILE *f, const struct status_view *view)
{
    const struct agent *agent = view->agent;
    const struct gm_config *config = agent->config;
    char identity[ID_TEXT_MAX], self[ADDR_TEXT_MAX];
    status_addr(&agent->addresses.local.addr, self);
    fprintf(f, "    Group Name               : %s\n", config->group_name);
    fprintf(f, "    Group Identity           : %s\n", identity_format(&config->group, identity));
    fprintf(f, "    Group Type               : %s\n",
            config->gikev2 ? "G-IKEv2 (experimental)" : "GDOI (ISAKMP)");
    fprintf(f, "    Crypto Path              : %s\n", crypto_path(agent));
    fprintf(f, "    Key Management Path      : %s\n",
            agent->addresses.local.addr.family == AF_INET6 ? "ipv6" : "ipv4");
    fprintf(f, "    Rekeys received          : %u\n", agent->stats.rekeys);
    fprintf(f, "    IPSec SA Direction       : %s\n\n", direction(view->agent));
    add_servers(f, &agent->addresses);
    fprintf(f, "\n");
    status_member(f, view);
    status_acl_add(f, agent);
    fprintf(f, "\n");
    add_kek(f, view);
    add_teks(f, view);
    fprintf(f, "\nKGS POLICY:\n  REG_GM: local_addr %s\n\nP2P POLICY:\n  REG_GM: local_addr %s\n", self,
            self);
}

void status_gdoi(FILE *f, const struct status_view *view)
{
    fprintf(f, "GROUP INFORMATION\n\n");
    add_group(f, view);
}

void status_rekey(FILE *f, const struct status_view *view)
{
    const struct agent *agent = view->agent;
    fprintf(f, "Group %s (%s)\n", agent->config->group_name,
            agent->keys.transport == REKEY_TRANSPORT_MULTICAST ? "Multicast" : "Unicast");
    fprintf(f, "    Number of Rekeys received (cumulative)       : %u\n", agent->stats.rekeys);
    fprintf(f, "    Number of Rekeys received after registration : %u\n", agent->stats.rekeys_since);
    fprintf(f, "    Number of Rekey Acks sent                    : %u\n", agent->stats.acks);
    fprintf(f, "    Number of Rekeys repeated by the KS          : %u\n", agent->stats.repeated);
    fprintf(f, "    Number of Rekeys refused (replayed)          : %u\n", agent->stats.replayed);
    fprintf(f, "    Number of Rekeys refused (not genuine)       : %u\n", agent->stats.refused);
    fprintf(f, "    Number of Rekeys under an unknown KEK        : %u\n", agent->stats.unknown_kek);
}

void status_rekey_detail(FILE *f, const struct status_view *view)
{
    status_rekey(f, view);
    status_rekey_cookies(f, view);
}

/* Unlike status_gdoi, this omits the "GROUP INFORMATION" heading. */
void status_group(FILE *f, const struct status_view *view)
{
    if (status_is_own_group(view))
        add_group(f, view);
    else
        fprintf(f, "%% no such group; this member belongs to %s\n", view->agent->config->group_name);
}

void status_cleared(FILE *f, const struct status_view *view)
{
    fprintf(f, "keys of group %s cleared, re-registering\n", view->agent->config->group_name);
}
