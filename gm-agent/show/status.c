/* status.c - answers as text. */
#include "gm-agent/show/status.h"

#include "base/version.h"
#include "gm-agent/show/status_acl.h"
#include "gm-agent/show/status_dataplane.h"
#include "gm-agent/show/status_eli.h"
#include "gm-agent/show/status_guide.h"
#include "gm-agent/show/status_path.h"
#include "gm-agent/show/status_text.h"
#include "gm-agent/show/status_trace.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

uint64_t status_left_s(uint64_t at_ms, uint64_t now_ms)
{
    return at_ms == TIME_NEVER || at_ms <= now_ms ? 0 : (at_ms - now_ms) / 1000;
}

const char *status_transform(const struct esp_suite *suite, char out[64])
{
    const char *hmac = suite->auth == AUTH_HMAC_SHA256   ? "sha256"
                       : suite->auth == AUTH_HMAC_SHA384 ? "sha384"
                       : suite->auth == AUTH_HMAC_SHA512 ? "sha512"
                       : suite->auth == AUTH_HMAC_SHA1   ? "sha"
                                                         : NULL;
    if (hmac != NULL)
        snprintf(out, 64, "esp-%u-aes esp-%s-hmac", suite->key_bits, hmac);
    else
        snprintf(out, 64, "esp-gcm %u", suite->key_bits);
    return out;
}

static void add_clock(struct text *t, uint64_t since_ms, uint64_t now_ms)
{
    uint64_t s = since_ms == 0 ? 0 : (now_ms - since_ms) / 1000;
    add(t, "%02" PRIu64 ":%02" PRIu64 ":%02" PRIu64, s / 3600, s / 60 % 60, s % 60);
}

static size_t live_teks(const struct agent *agent, uint64_t now_ms)
{
    size_t live = 0;
    for (size_t i = 0; i < agent->teks.count; i++)
        live += agent->teks.entries[i].expires_ms > now_ms;
    return live;
}

static const char *registration_status(const struct status_view *view)
{
    const char *why;
    if (agent_datapath_report(view->agent, &why) == REPORT_DATAPATH_FAILED && view->agent->registered)
        return "Incomplete"; /* one word, as programs read it; why stands on a line of its own */
    if (agent_is_registering(view->agent) && !view->agent->greets)
        return view->agent->registered ? "Re-registering" : "Registering";
    if (!view->agent->registered || live_teks(view->agent, view->now_ms) == 0 || agent_is_rejected(view->agent))
        return "Not registered";
    return "Registered";
}

static const char *direction(const struct agent *agent)
{
    static const char *const words[] = {"Both", "Inbound Optional", "Inbound Only"};
    return words[agent_mode(agent)];
}

const char *status_transform_ios(const struct esp_suite *suite, char out[64])
{
    char words[64];
    status_transform(suite, words);
    if (suite->key_bits != 128)
        snprintf(out, 64, "%s", words);
    else if (suite->auth != AUTH_NONE)
        snprintf(out, 64, "esp-aes%s", words + strlen("esp-128-aes"));
    else
        snprintf(out, 64, "esp-gcm");
    return out;
}

static void add_health(struct text *t, const struct status_view *view)
{
    const char *why;
    const struct agent *agent = view->agent;
    const char *state = report_datapath_name(agent_datapath_report(agent, &why));
    add(t, "       Data path             : %s (%s)%s%s\n", state, view->backend, why[0] != '\0' ? ": " : "",
        why);
    if (agent->config->datapath.backend_reason != NULL)
        add(t, "       Backend selection     : auto, %s\n", agent->config->datapath.backend_reason);
    if (agent->config->datapath.own_by_routes)
        add(t, "       Local traffic         : source address selected by this router's routes\n");
    for (size_t i = 0; i < view->router_count; i++)
        add(t, "       This router           : %s\n", view->router[i]);
    if (view->waits != NULL)
        add(t, "       Waiting for           : %s\n", view->waits);
    if (agent->owed.since_ms != 0)
        add(t, "       Out of date           : %s\n", agent->owed.why);
    if (agent_misses_rekeys(agent, view->now_ms))
        add(t,
            "       Rekeys                : do not reach this member (missed seq %u); run gm-agent explain\n",
            agent->stats.unheard_seq);
    int64_t ahead_min = agent->ahead_s / 60;
    if (ahead_min != 0) /* in the words of the key servers, who show it too */
        add(t, "       Clock                 : %" PRId64 ":%02" PRId64 " h %s the key server's\n",
            (ahead_min < 0 ? -ahead_min : ahead_min) / 60, (ahead_min < 0 ? -ahead_min : ahead_min) % 60,
            ahead_min > 0 ? "ahead of" : "behind");
    add(t, "       Last failure          : %s\n", agent->failure[0] != '\0' ? agent->failure : "none");
}

static void add_member(struct text *t, const struct status_view *view)
{
    const struct agent *agent = view->agent;
    const struct gm_config *config = agent->config;
    char self[ADDR_TEXT_MAX], ks[ADDR_TEXT_MAX], from[ADDR_TEXT_MAX];
    const struct endpoint *remote =
        agent->registered ? &agent->registered_with : &config->servers[agent->server % config->server_count];
    status_addr(&config->local.addr, self);
    status_addr(&remote->addr, ks);
    add(t, "Group Member Information For Group %s:\n", config->group_name);
    add(t, "    IPSec SA Direction       : %s\n", direction(view->agent));
    add(t, "    ACL Received From KS     : gdoi_group_%s_temp_acl\n\n", config->group_name);
    add(t, "    Group member             : %-15s vrf: None\n", self);
    add(t, "       Local addr/port       : %s/%u\n", self, config->local.port);
    add(t, "       Remote addr/port      : %s/%u\n", ks, remote->port);
    add(t, "       fvrf/ivrf             : None/None\n");
    add(t, "       Version               : %s\n", QUORATE_VERSION);
    add(t, "       Registration status   : %s\n", registration_status(view));
    add(t, "       Registered with       : %s\n", agent->registered ? ks : "0.0.0.0");
    add(t, "       Re-registers in       : %" PRIu64 " sec\n",
        agent_reregisters_in_ms(agent, view->now_ms) / 1000);
    add_health(t, view);
    if (agent_uses_legacy(agent))
        add(t, "       Legacy algorithms     : SHA-1\n");
    add(t, "       Succeeded registration: %u\n", agent->stats.registrations);
    add(t, "       Attempted registration: %u\n", agent->stats.attempts);
    add(t, "       Last rekey from       : %s\n",
        agent->stats.last_rekey_ms != 0 ? addr_format(&agent->stats.last_rekey_from.addr, from) : "UNKNOWN");
    add(t, "       Last rekey seq num    : %u\n", agent->stats.last_rekey_seq);
    add(t, "       %s rekey received: %u\n",
        agent->transport == REKEY_TRANSPORT_MULTICAST ? "Multicast" : "Unicast", agent->stats.rekeys);
    add(t, "       Rekey ACKs sent       : %u\n", agent->stats.acks);
    add(t, "       Rekey Rcvd(hh:mm:ss)  : ");
    add_clock(t, agent->stats.last_rekey_ms, view->now_ms);
    add(t, "\n       PFS Rekey received    : 0\n");
    add(t, "       DP Error Monitoring   : OFF\n");
    add(t, "       IPSEC init reg executed    : 0\n");
    add(t, "       IPSEC init reg postponed   : 0\n");
    add(t, "       Active TEK Number     : %zu\n", live_teks(agent, view->now_ms));
    add(t, "       SA Track (OID/status) : disabled\n");
    add(t, "       Fail-Close Revert : %s\n\n", config->datapath.revert ? "Enabled" : "Disabled");
    add(t, "       allowable rekey cipher: any\n");
    add(t, "       allowable rekey hash  : any\n");
    add(t, "       allowable transformtag: any ESP\n\n");
    add(t, "    Rekeys cumulative\n");
    add(t, "       Total received        : %u\n", agent->stats.rekeys);
    add(t, "       After latest register : %u\n", agent->stats.rekeys_since);
    add(t, "       Rekey Acks sents      : %u\n\n", agent->stats.acks);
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

static void add_kek(struct text *t, const struct status_view *view)
{
    const struct rekey_listen *listen = &view->agent->listen;
    const struct kek *kek = &listen->member.kek;
    char group[ADDR_TEXT_MAX];
    add(t, "KEK POLICY:\n");
    if (!listen->active) {
        add(t, "%s\n", agent_is_in_band(view->agent) ? "    Rekey Transport Type     : In-band (IKE SA)\n" : "");
        return;
    }
    add(t, "    Rekey Transport Type     : %s\n",
        view->agent->transport == REKEY_TRANSPORT_MULTICAST ? "Multicast" : "Unicast");
    if (view->agent->rekey_group.addr.family != 0)
        add(t, "    Rekey Multicast Address  : %s\n", addr_format(&view->agent->rekey_group.addr, group));
    add(t, "    Lifetime (secs)          : %" PRIu64 "\n", status_left_s(listen->expires_ms, view->now_ms));
    add(t, "    Encrypt Algorithm        : %s\n", kek->cipher == CIPHER_3DES_CBC ? "3DES" : "AES");
    add(t, "    Key Size                 : %zu\n", cipher_key_len(kek->cipher) * 8);
    add(t, "    Sig Hash Algorithm       : %s\n", hash_text(kek->sig_hash));
    add(t, "    Sig Key Length (bits)    : %u\n\n", kek->sig_key_bits);
}

static void add_tek(struct text *t, const struct status_view *view, const struct tek_entry *entry)
{
    char transform[64];
    uint32_t window_ms = view->agent->time_window_ms;
    const struct tek *tek = &entry->tek;
    add(t, "    IPsec SA:\n");
    add(t, "        spi: 0x%08X(%u)\n", tek->spi, tek->spi);
    add(t, "        transform: %s\n", status_transform_ios(&tek->suite, transform));
    add(t, "        sa timing:remaining key lifetime (sec): (%" PRIu64 ")\n",
        status_left_s(entry->expires_ms, view->now_ms));
    if (window_ms != 0)
        add(t, "        Anti-Replay(Time Based) : %g sec interval\n", window_ms / 1000.0);
    else
        add(t, "        Anti-Replay(Counter Based) : %" PRIu32 "\n", status_window(view));
    add(t, "        tag method : disabled\n");
    add(t, "        alg key size: %u (bytes)\n", tek->suite.key_bits / 8u);
    add(t, "        sig key size: %u (bytes)\n", tek->integrity.len);
    add(t, "        encaps: ENCAPS_TUNNEL\n\n");
}

/* The families that the policy protects; ipv4 before there is one. */
static const char *crypto_path(const struct agent *agent)
{
    bool four = false, six = false;
    for (size_t i = 0; i < agent->selector_count; i++)
        if (!agent->selectors[i].deny)
            *(agent->selectors[i].src.addr.family == AF_INET6 ? &six : &four) = true;
    return !six ? "ipv4" : four ? "ipv4, ipv6" : "ipv6";
}

/* Addresses alone, as on routers. Names, and what became of them, follow. */
static void add_servers(struct text *t, const struct gm_config *config)
{
    char ks[ADDR_TEXT_MAX];
    const char *before = "     Group Server list       : ";
    for (size_t i = 0; i < config->server_count; i++) {
        if (!gm_config_knows_server(config, i))
            continue;
        add(t, "%s%s\n", before, addr_format(&config->servers[i].addr, ks));
        before = "                               ";
    }
    if (before[5] == 'G')
        add(t, "%s0.0.0.0\n", before);
    for (size_t i = 0; i < config->server_count; i++)
        if (config->server_hosts[i][0] != '\0')
            add(t, "     Server name             : %s, %s\n", config->server_hosts[i],
                gm_config_knows_server(config, i) ? addr_format(&config->servers[i].addr, ks) : "not found");
}

static void add_teks(struct text *t, const struct status_view *view)
{
    const struct agent *agent = view->agent;
    const struct gm_datapath_config *datapath = &agent->config->datapath;
    add(t, "TEK POLICY for the current KS-Policy ACEs Downloaded:\n");
    for (size_t uplink = 0; uplink <= datapath->more_wan_count; uplink++) {
        const char *name = uplink == 0 ? datapath->wan : gm_config_wan(datapath, uplink);
        add(t, "  %s:\n", name[0] != '\0' ? name : "none");
        for (size_t i = 0; i < agent->teks.count; i++)
            add_tek(t, view, &agent->teks.entries[i]);
    }
}

static void add_group_of(struct text *t, const struct status_view *view)
{
    const struct agent *agent = view->agent;
    const struct gm_config *config = agent->config;
    char identity[ID_TEXT_MAX], self[ADDR_TEXT_MAX];
    status_addr(&config->local.addr, self);
    add(t, "    Group Name               : %s\n", config->group_name);
    add(t, "    Group Identity           : %s\n", identity_format(&config->group, identity));
    add(t, "    Group Type               : %s\n", config->gikev2 ? "G-IKEv2 (experimental)" : "GDOI (ISAKMP)");
    add(t, "    Crypto Path              : %s\n", crypto_path(agent));
    add(t, "    Key Management Path      : %s\n", config->local.addr.family == AF_INET6 ? "ipv6" : "ipv4");
    add(t, "    Rekeys received          : %u\n", agent->stats.rekeys);
    add(t, "    IPSec SA Direction       : %s\n\n", direction(view->agent));
    add_servers(t, config);
    add(t, "\n");
    add_member(t, view);
    status_acl_add(t, agent);
    add(t, "\n");
    add_kek(t, view);
    add_teks(t, view);
    add(t, "\nKGS POLICY:\n  REG_GM: local_addr %s\n\nP2P POLICY:\n  REG_GM: local_addr %s\n", self, self);
}

static void add_gdoi(struct text *t, const struct status_view *view)
{
    add(t, "GROUP INFORMATION\n\n");
    add_group_of(t, view);
}

static void add_rekey(struct text *t, const struct status_view *view)
{
    const struct agent *agent = view->agent;
    add(t, "Group %s (%s)\n", agent->config->group_name,
        agent->transport == REKEY_TRANSPORT_MULTICAST ? "Multicast" : "Unicast");
    add(t, "    Number of Rekeys received (cumulative)       : %u\n", agent->stats.rekeys);
    add(t, "    Number of Rekeys received after registration : %u\n", agent->stats.rekeys_since);
    add(t, "    Number of Rekey Acks sent                    : %u\n", agent->stats.acks);
    add(t, "    Number of Rekeys repeated by the KS          : %u\n", agent->stats.repeated);
    add(t, "    Number of Rekeys refused (replayed)          : %u\n", agent->stats.replayed);
    add(t, "    Number of Rekeys refused (not genuine)       : %u\n", agent->stats.refused);
    add(t, "    Number of Rekeys under an unknown KEK        : %u\n", agent->stats.unknown_kek);
}

/* The router's lines; what is ours stands behind them, or the cookies do. */
static void add_rekey_detail(struct text *t, const struct status_view *view)
{
    add_rekey(t, view);
    status_rekey_cookies(t, view);
}

static bool is_our_group(const struct status_view *view)
{
    char words[STATUS_COMMAND_MAX];
    const char *asked = status_words(view->line, words), *name = strstr(asked, "group ");
    return name == NULL || strcmp(name + strlen("group "), view->agent->config->group_name) == 0;
}

/* Without the title. */
static void add_group(struct text *t, const struct status_view *view)
{
    if (is_our_group(view))
        add_group_of(t, view);
    else
        add(t, "%% no such group; this member belongs to %s\n", view->agent->config->group_name);
}

size_t status_text(const struct status_view *view, enum status_command command, char *out, size_t cap)
{
    struct text t = {out, cap, 0};
    if (cap != 0)
        out[0] = '\0';
    switch (command) {
    case STATUS_SHOW_GDOI:
        add_gdoi(&t, view);
        break;
    case STATUS_SHOW_GM:
        add_member(&t, view);
        break;
    case STATUS_SHOW_REKEY:
        add_rekey(&t, view);
        break;
    case STATUS_SHOW_IPSEC:
    case STATUS_SHOW_IPSEC_DETAIL:
        status_ipsec(&t, view, command == STATUS_SHOW_IPSEC_DETAIL);
        break;
    case STATUS_SHOW_GROUP:
        add_group(&t, view);
        break;
    case STATUS_SHOW_REKEY_DETAIL:
        add_rekey_detail(&t, view);
        break;
    case STATUS_SHOW_REKEY_SA:
        status_rekey_sa(&t, view);
        break;
    case STATUS_SHOW_REKEY_SA_DETAIL:
        status_rekey_sa_detail(&t, view);
        break;
    case STATUS_SHOW_GDOI_SA:
        status_gdoi_ipsec_sa(&t, view);
        break;
    case STATUS_SHOW_PUBKEY:
        status_pubkey(&t, view);
        break;
    case STATUS_SHOW_IDENTIFIER:
        status_identifier(&t, view);
        break;
    case STATUS_SHOW_IDENTIFIER_DETAIL:
        status_identifier_detail(&t, view);
        break;
    case STATUS_SHOW_FEATURE:
        status_feature(&t, view);
        break;
    case STATUS_SHOW_ISAKMP:
    case STATUS_SHOW_ISAKMP_DETAIL:
        return status_isakmp(view, command == STATUS_SHOW_ISAKMP_DETAIL, out, cap);
    case STATUS_SHOW_IKEV2:
        return status_ikev2(view, out, cap);
    case STATUS_SHOW_LOGGING:
        return status_logging(view, out, cap);
    case STATUS_SHOW_TRAFFIC:
        return status_traffic(view, out, cap);
    case STATUS_SHOW_REPLAY:
        t.len = status_replay_text(view, out, cap);
        break;
    case STATUS_SHOW_PATH:
        return status_path_text(view, out, cap);
    case STATUS_SHOW_ACL:
    case STATUS_SHOW_ACL_DOWNLOAD:
    case STATUS_SHOW_ACL_LOCAL:
        return status_acl_text(view, command, out, cap);
    case STATUS_SHOW_ACL_EXEMPT:
        return status_acl_exempt_text(view, out, cap);
    case STATUS_SHOW_DATAPLANE:
        return status_dataplane_text(view, out, cap);
    case STATUS_CLEAR:
        add(&t, "keys of group %s cleared, re-registering\n", view->agent->config->group_name);
        break;
    case STATUS_SHOW_ELI:
    case STATUS_SHOW_ELI_DETAIL:
        return status_eli_text(view, command == STATUS_SHOW_ELI_DETAIL, out, cap);
    case STATUS_TRACE:
        return status_trace_text(view, out, cap);
    case STATUS_EXPLAIN:
    case STATUS_DEBUG:
    case STATUS_UNKNOWN:
        add(&t, "%% unknown command; see 'gm-agent help all'\n");
        break;
    }
    return t.len;
}
