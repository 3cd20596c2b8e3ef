/* status_sa.c - the member's IKE, rekey and IPsec SAs, its sender IDs and the supported GDOI features. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/text/gdoi_features.h"
#include "base/text/ikev2_text.h"
#include "base/text/ip_protocol.h"
#include "base/text/isakmp_text.h"
#include "base/version.h"
#include "gm-agent/show/renderers.h"

/* IOS numbers its SAs. The agent derives the number from the cookie, so it is stable for the SA's lifetime. */
static unsigned conn_id(const uint8_t *cookie)
{
    return 1u + ((unsigned)cookie[0] << 8 | cookie[1]);
}

static const struct kek *kek_of(const struct status_view *view)
{
    return view->agent->keys.listen.active ? &view->agent->keys.listen.member.kek : NULL;
}

/* The halves of a KEK's SPI are the cookies in the rekey header (RFC 6407 4.1). Returns the first 4 bytes of one. */
static uint32_t cookie(const struct kek *kek, size_t half)
{
    const uint8_t *at = kek->spi + half * KEK_SPI_LEN / 2;
    return (uint32_t)at[0] << 24 | (uint32_t)at[1] << 16 | (uint32_t)at[2] << 8 | at[3];
}

struct endpoints {
    char self[ADDR_TEXT_MAX], server[ADDR_TEXT_MAX];
};

static struct endpoints endpoints_of(const struct agent *agent)
{
    struct endpoints endpoints;
    status_addr(&agent->addresses.local.addr, endpoints.self);
    status_addr(&agent->keys.registered_with.addr, endpoints.server);
    return endpoints;
}

void status_rekey_sa(FILE *f, const struct status_view *view)
{
    struct endpoints endpoints = endpoints_of(view->agent);
    fprintf(f, "GETVPN REKEY SA\n%-15s %-15s %-15s %s\n", "dst", "src", "conn-id", "status");
    if (kek_of(view) != NULL)
        fprintf(f, "%-15s %-15s %-15u ACTIVE\n", endpoints.self, endpoints.server,
                conn_id(kek_of(view)->spi));
}

static void add_kek(FILE *f, const struct status_view *view, const struct kek *kek)
{
    const struct agent *agent = view->agent;
    const struct gm_config *config = agent->config;
    struct endpoints endpoints = endpoints_of(agent);
    bool is_rsa = kek->sig_alg == SIGN_RSA;
    uint32_t last = agent->keys.listen.member.last_seq;
    fprintf(f, "\n  KEK POLICY (transport type : %s)\n",
            agent->keys.transport == REKEY_TRANSPORT_MULTICAST ? "Multicast" : "Unicast");
    fprintf(f, "   Local addr/port : %s/%u\n   Remote addr/port : %s/%u\n", endpoints.self,
            view->agent->addresses.local.port, endpoints.server, agent->keys.registered_with.port);
    fprintf(f, "    spi : 0x");
    for (size_t i = 0; i < KEK_SPI_LEN; i++)
        fprintf(f, "%02X", kek->spi[i]);
    fprintf(f, "\n    management alg     : disabled    encrypt alg       : %s\n",
            kek->cipher == CIPHER_3DES_CBC ? "3DES" : "AES");
    fprintf(f, "    crypto iv length   : %-12zukey size          : %zu\n", cipher_block_len(kek->cipher),
            cipher_key_len(kek->cipher));
    fprintf(f, "    orig life(sec)     : %" PRIu32 "\n", kek->lifetime_s);
    fprintf(f, "    remaining life(sec): %" PRIu64 "\n",
            status_left_s(agent->keys.listen.expires_ms, view->now_ms));
    fprintf(f, "    sig hash algorithm : enabled     sig key length    : %u\n", kek->public_len);
    fprintf(f, "    sig size           : %u\n",
            is_rsa ? kek->sig_key_bits / 8 : 2 * ((kek->sig_key_bits + 7) / 8));
    fprintf(f, "    acknowledgement    : %s\n", kek->ack == KEK_ACK_NONE ? "none" : "RFC8263");
    fprintf(f, "    conn_id (IKEv%d)    : %u\n", config->gikev2 ? 2 : 1, conn_id(kek->spi));
    fprintf(f, "    seq num            : %-12" PRIu32 "prev seq num      : %" PRIu32 "\n", last,
            last > 0 ? last - 1 : 0);
    fprintf(f, "    handle             : %" PRIu32 "\n", cookie(kek, 0));
    fprintf(f, "    Interface          : %s\n",
            config->datapath.wan[0] != '\0' ? config->datapath.wan : "none");
    fprintf(f, "    Group Name         : %s\n", config->group_name);
}

void status_rekey_sa_detail(FILE *f, const struct status_view *view)
{
    const struct kek *kek = kek_of(view);
    unsigned freed = 0;
    for (size_t i = 0; i < REKEY_OVER_MAX; i++)
        for (size_t k = 0; k < KEK_SPI_LEN; k++)
            if (view->agent->keys.listen.over[i][k] != 0) {
                freed++;
                break;
            }
    fprintf(f, "KEK SA DB STATS:\n    num_active = %d\n    num_malloc = %u\n    num_free = %u\n",
            kek != NULL ? 1 : 0, freed + (kek != NULL ? 1 : 0), freed);
    if (kek != NULL)
        add_kek(f, view, kek);
}

void status_rekey_cookies(FILE *f, const struct status_view *view)
{
    static const char none[] = "---             ---               ---    ---        ---\n";
    const struct kek *kek = kek_of(view);
    struct endpoints endpoints = endpoints_of(view->agent);
    fprintf(f,
            "\nRekey (KEK) SA information :\n          dst             src             conn-id  my-cookie  "
            "his-cookie\n");
    if (kek != NULL)
        fprintf(f, "New     : %-15s %-15s %7u   %08" PRIX32 "   %08" PRIX32 "\n", endpoints.self,
                endpoints.server, conn_id(kek->spi), cookie(kek, 0), cookie(kek, 1));
    else
        fprintf(f, "New     : %s", none);
    fprintf(f, "Current : %sPrevious: %s", none, none);
}

void status_pubkey(FILE *f, const struct status_view *view)
{
    const struct kek *kek = kek_of(view);
    struct endpoints endpoints = endpoints_of(view->agent);
    fprintf(f, "  GDOI Group: %s\n", view->agent->config->group_name);
    if (kek == NULL)
        return;
    fprintf(f, "    KS IP Address: %s\n", endpoints.server);
    fprintf(f, "    conn-id: %u    my-cookie:%08" PRIX32 "    his-cookie:%08" PRIX32 "\n    Key Data:",
            conn_id(kek->spi), cookie(kek, 0), cookie(kek, 1));
    for (size_t i = 0; i < kek->public_len; i++)
        fprintf(f, "%s%02X", i % 32 == 0 ? "\n      " : i % 4 == 0 ? " " : "", kek->public_key[i]);
    fprintf(f, "\n");
}

void status_identifier(FILE *f, const struct status_view *view)
{
    const struct agent *agent = view->agent;
    char self[ADDR_TEXT_MAX];
    fprintf(f, "GM Sender ID (SID) Information for Group %s:\n\n", agent->config->group_name);
    fprintf(f, "  Group Member: %-15s  vrf: None\n", status_addr(&agent->addresses.local.addr, self));
    fprintf(f, "    Transform Mode                  : %s\n",
            agent->keys.sid_bits != 0 ? "Counter (Suite-B)" : "Non-Counter (Non-Suite-B)");
    fprintf(f, "    # of SIDs Last Requested        : %zu\n\n    CURRENT SIDs: ", agent->keys.sid_count);
    for (size_t i = 0; i < agent->keys.sid_count; i++)
        fprintf(f, "%s%" PRIu32, i > 0 ? "," : "", agent->keys.sids[i]);
    fprintf(f, "%s\n", agent->keys.sid_count == 0 ? "None" : "");
}

void status_identifier_detail(FILE *f, const struct status_view *view)
{
    const struct agent *agent = view->agent;
    const struct tek_table *teks = &agent->keys.teks;
    status_identifier(f, view);
    fprintf(f, "\n    NEXT SID REQUEST:\n      TEK Lifetime                  : %" PRIu32 " sec\n",
            teks->count > 0 ? teks->entries[teks->count - 1].tek.lifetime_s : 0);
    /* IOS shows its default size when the transform needs no sender IDs. */
    fprintf(f, "      SID Length (Group Size)       : %d bits (%s)\n",
            agent->keys.sid_bits != 0 ? agent->keys.sid_bits : 24,
            agent->keys.sid_bits != 0 ? "SMALL" : "MEDIUM");
}

static size_t count_words(const char *line)
{
    size_t count = 0;
    for (; *line != '\0'; line++)
        count += line[0] != ' ' && (line[1] == ' ' || line[1] == '\0');
    return count;
}

/* A Quorate key server announces its version in a vendor ID during phase 1. */
void status_feature(FILE *f, const struct status_view *view)
{
    const struct agent *agent = view->agent;
    const struct vendor_build build = gm_ike_summary(&agent->ike, view->now_ms).server_build;
    char name[STATUS_COMMAND_MAX];
    const char *last = strrchr(status_words(view->line, name), ' ');
    const struct gdoi_feature *feature = gdoi_feature_find(last != NULL ? last + 1 : "");
    if (feature == NULL && count_words(name) > count_words("show crypto gdoi feature")) {
        fprintf(f, "%% Unknown feature\n");
        return;
    }
    struct endpoints endpoints = endpoints_of(agent);
    bool is_quorate = build.level != 0;
    if (feature != NULL)
        fprintf(f, "Feature: %s, %s\n\n", feature->name, feature->what);
    fprintf(f, "Group Name: %s\n    Key Server ID       Version   Feature Supported\n",
            agent->config->group_name);
    fprintf(f, "        %-16s %u.%u.%-10u %s\n", endpoints.server, build.version[0], build.version[1],
            build.version[2], gdoi_feature_is_supported(feature, is_quorate) ? "Yes" : "No");
    fprintf(f, "\n    Group Member ID     Version   Feature Supported\n        %-16s %-14s %s\n",
            endpoints.self, QUORATE_VERSION, gdoi_feature_is_supported(feature, true) ? "Yes" : "No");
}

static void add_ident(FILE *f, const char *which, const struct prefix *prefix, uint16_t port)
{
    char text[PREFIX_TEXT_MAX];
    bool host = prefix->bits == 8 * addr_len(&prefix->addr);
    fprintf(f, "      %s ident %s= %s, port = %u\n", which, which[0] == 'l' ? " " : "",
            prefix->bits == 0 ? "ANY"
            : host            ? addr_format(&prefix->addr, text)
                              : prefix_format(prefix, text),
            port);
}

void status_gdoi_ipsec_sa(FILE *f, const struct status_view *view)
{
    const struct agent *agent = view->agent;
    const struct gm_datapath_config *datapath = &agent->config->datapath;
    static const char *const directions[] = {"Both", "Inbound Optional", "Inbound Only"};
    const struct tek_entry *outbound = tek_table_out(&agent->keys.teks);
    const uint32_t window_ms = outbound != NULL ? outbound->tek.replay.window_ms : agent->time.window_ms;
    char protocol[IP_PROTOCOL_TEXT_MAX];
    fprintf(f, "SA created for group %s:\n  %s:\n", agent->config->group_name,
            datapath->wan[0] != '\0' ? datapath->wan : "none");
    for (size_t i = 0; i < agent->keys.selector_count; i++) {
        const struct selector *s = &agent->keys.selectors[i];
        fprintf(f, "    protocol = %s\n",
                s->protocol == 0 ? "ip" : ip_protocol_format(s->protocol, protocol));
        add_ident(f, "local", &s->src, s->src_port);
        add_ident(f, "remote", &s->dst, s->dst_port);
        fprintf(f,
                "      direction: %s, replay(method/window): ", directions[gm_keys_mode(&view->agent->keys)]);
        if (window_ms != 0)
            fprintf(f, "Time/%g sec\n", window_ms / 1000.0);
        else
            fprintf(f, "%s/%" PRIu32 "\n", status_window(view) != 0 ? "Counter" : "Disabled",
                    status_window(view));
    }
}

static void add_isakmp(FILE *f, const struct status_view *view, bool detail)
{
    const struct agent *agent = view->agent;
    const struct gm_sa_summary sa = gm_ike_summary(&agent->ike, view->now_ms);
    char self[ADDR_TEXT_MAX], peer[ADDR_TEXT_MAX];
    status_addr(&agent->addresses.local.addr, self);
    status_addr(&agent->ike.server.addr, peer);
    struct isakmp_text text = {conn_id(sa.cookie),
                               detail ? self : peer,
                               detail ? peer : self,
                               "GDOI_IDLE",
                               sa.suite,
                               sa.authentication,
                               (uint32_t)status_left_s(sa.expires_ms, view->now_ms)};
    for (int v6 = 0; v6 < 2; v6++) {
        isakmp_text_head(f, v6 != 0, detail);
        if (sa.version == 1 && (agent->ike.server.addr.family == AF_INET6) == (v6 != 0))
            isakmp_text_row(f, &text, detail);
        fputc('\n', f);
    }
}

void status_isakmp(FILE *f, const struct status_view *view)
{
    add_isakmp(f, view, false);
}

void status_isakmp_detail(FILE *f, const struct status_view *view)
{
    add_isakmp(f, view, true);
}

json_t *status_isakmp_json(const struct status_view *view)
{
    const struct agent *agent = view->agent;
    const struct gm_sa_summary sa = gm_ike_summary(&agent->ike, view->now_ms);
    char peer[ADDR_TEXT_MAX];
    json_t *sas = json_array();
    if (sa.version == 1)
        json_array_append_new(
            sas, json_pack("{s:I, s:s, s:s, s:s, s:I}", "conn_id", (json_int_t)conn_id(sa.cookie), "peer",
                           status_addr(&agent->ike.server.addr, peer), "state", "GDOI_IDLE", "suite",
                           sa.suite, "remaining_s", (json_int_t)status_left_s(sa.expires_ms, view->now_ms)));
    return json_pack("{s:o}", "sas", sas);
}

void status_ikev2(FILE *f, const struct status_view *view)
{
    const struct gm_sa_summary sa = gm_ike_summary(&view->agent->ike, view->now_ms);
    char peer[ADDR_TEXT_MAX], identity[ID_TEXT_MAX];
    struct identity server = gm_addresses_terms(&view->agent->addresses, &view->agent->ike.server).server;
    ikev2_text_head(f);
    if (sa.version == 2)
        ikev2_text_row(f, &(struct ikev2_text){endpoint_format(&view->agent->ike.server, peer), "READY",
                                               sa.suite, sa.authentication,
                                               identity_format(&server, identity), sa.has_ppk});
}

json_t *status_ikev2_json(const struct status_view *view)
{
    const struct gm_sa_summary sa = gm_ike_summary(&view->agent->ike, view->now_ms);
    char peer[ADDR_TEXT_MAX];
    json_t *sas = json_array();
    if (sa.version == 2)
        json_array_append_new(sas, json_pack("{s:s, s:s, s:s, s:s, s:b, s:b}", "peer",
                                             endpoint_format(&view->agent->ike.server, peer), "state",
                                             "READY", "suite", sa.suite, "authentication", sa.authentication,
                                             "ppk", sa.has_ppk, "behind_nat", sa.behind_nat));
    return json_pack("{s:o}", "sas", sas);
}
