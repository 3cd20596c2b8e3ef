/* status_ipsec.c - "show crypto ipsec sa [detail]". The counters cover the whole policy, so one flow is shown: the only
 * permit entry, or any to any if there are several. In that case, each entry is also listed on its own line. */
#include <inttypes.h>
#include <stdio.h>

#include "gm-agent/show/renderers.h"

static const char *ident(const struct prefix *prefix, uint8_t protocol, uint16_t port,
                         char out[2 * ADDR_TEXT_MAX])
{
    char text[ADDR_TEXT_MAX], mask_text[ADDR_TEXT_MAX];
    struct addr mask = {.family = prefix->addr.family};
    prefix_mask(prefix, mask.bytes);
    snprintf(out, 2 * (size_t)ADDR_TEXT_MAX, "(%s/%s/%u/%u)", addr_format(&prefix->addr, text),
             addr_format(&mask, mask_text), protocol, port);
    return out;
}

static void add_flow(FILE *f, const struct agent *agent)
{
    char src[2 * ADDR_TEXT_MAX] = "(0.0.0.0/0.0.0.0/0/0)", dst[2 * ADDR_TEXT_MAX] = "(0.0.0.0/0.0.0.0/0/0)";
    const struct selector *only = NULL;
    size_t permits = 0;
    for (size_t i = 0; i < agent->keys.selector_count; i++)
        if (!agent->keys.selectors[i].deny && permits++ == 0)
            only = &agent->keys.selectors[i];
    if (permits == 1) {
        ident(&only->src, only->protocol, only->src_port, src);
        ident(&only->dst, only->protocol, only->dst_port, dst);
    }
    fprintf(f,
            "   protected vrf: (none)\n   local  ident (addr/mask/prot/port): %s\n   remote ident "
            "(addr/mask/prot/port): %s\n",
            src, dst);
    for (size_t i = 0; i < agent->keys.selector_count && permits > 1; i++) {
        const struct selector *s = &agent->keys.selectors[i];
        if (!s->deny)
            fprintf(f, "   entry: %s to %s\n", ident(&s->src, s->protocol, s->src_port, src),
                    ident(&s->dst, s->protocol, s->dst_port, dst));
    }
}

static void add_counters(FILE *f, const struct datapath_counter *c)
{
    fprintf(f, "    #pkts encaps: %" PRIu64 ", #pkts encrypt: %" PRIu64 ", #pkts digest: %" PRIu64 "\n",
            c[DP_ENCAPS].count, c[DP_ENCRYPT].count, c[DP_ENCRYPT].count);
    fprintf(f, "    #pkts decaps: %" PRIu64 ", #pkts decrypt: %" PRIu64 ", #pkts verify: %" PRIu64 "\n",
            c[DP_DECAPS].count, c[DP_DECRYPT].count, c[DP_DECRYPT].count);
    fprintf(f, "    #pkts compressed: 0, #pkts decompressed: 0\n");
    fprintf(f, "    #pkts not compressed: 0, #pkts compr. failed: 0\n");
    fprintf(f, "    #pkts not decompressed: 0, #pkts decompress failed: 0\n");
}

static void add_errors(FILE *f, const struct datapath_counter *c)
{
    uint64_t receive_errors = c[DP_VERIFY_ERROR].count + c[DP_INVALID_SPI].count + c[DP_NO_POLICY].count +
                              c[DP_NOT_IPSEC].count + c[DP_MALFORMED].count;
    fprintf(f, "    #send errors %" PRIu64 ", #recv errors %" PRIu64 "\n",
            c[DP_SEND_ERROR].count + c[DP_NO_KEY].count, receive_errors);
}

static void add_each_error(FILE *f, const struct datapath_counter *c)
{
    fprintf(f, "    #pkts no sa (send) %" PRIu64 ", #pkts invalid sa (rcv) %" PRIu64 "\n", c[DP_NO_KEY].count,
            c[DP_INVALID_SPI].count);
    fprintf(f, "    #pkts encaps failed (send) %" PRIu64 ", #pkts decaps failed (rcv) %" PRIu64 "\n",
            c[DP_SEND_ERROR].count, c[DP_MALFORMED].count);
    fprintf(f, "    #pkts invalid prot (recv) %" PRIu64 ", #pkts verify failed: %" PRIu64 "\n",
            c[DP_NOT_IPSEC].count, c[DP_VERIFY_ERROR].count);
    fprintf(f, "    #pkts invalid identity (recv) %" PRIu64 ", #pkts invalid len (rcv) 0\n",
            c[DP_NO_POLICY].count);
    fprintf(f, "    #pkts replay rollover (send): 0, #pkts replay rollover (rcv) 0\n");
    fprintf(f, "    ##pkts replay failed (rcv): %" PRIu64 "\n", c[DP_REPLAY].count + c[DP_TIME_REPLAY].count);
    fprintf(f, "    #pkts tagged (send): 0, #pkts untagged (rcv): 0\n");
    fprintf(f, "    #pkts not tagged (send): 0, #pkts not untagged (rcv): 0\n");
    fprintf(f, "    #pkts internal err (send): 0, #pkts internal err (recv) 0\n");
}

/* Prints a counter with the addresses of its first and last packet, which IOS does not show. */
static void add_peers(FILE *f, const char *label, const struct datapath_counter *c)
{
    char from[2][ADDR_TEXT_MAX], to[2][ADDR_TEXT_MAX];
    fprintf(f, "    #pkts %-28s: %" PRIu64, label, c->count);
    if (c->count != 0)
        fprintf(f, " first %s -> %s last %s -> %s", addr_format(&c->first_src, from[0]),
                addr_format(&c->first_dst, to[0]), addr_format(&c->last_src, from[1]),
                addr_format(&c->last_dst, to[1]));
    fprintf(f, "\n");
}

static void add_all_peers(FILE *f, const struct datapath_counter *c)
{
    add_peers(f, "no sa (send)", &c[DP_NO_KEY]);
    add_peers(f, "invalid sa (rcv)", &c[DP_INVALID_SPI]);
    add_peers(f, "verify fail (rcv)", &c[DP_VERIFY_ERROR]);
    add_peers(f, "replay fail (rcv)", &c[DP_REPLAY]);
    add_peers(f, "not an ipsec packet (rcv)", &c[DP_NOT_IPSEC]);
    add_peers(f, "no policy", &c[DP_NO_POLICY]);
    add_peers(f, "malformed", &c[DP_MALFORMED]);
    add_peers(f, "passed in clear (ports)", &c[DP_BYPASS]);
}

static void add_sa(FILE *f, const struct status_view *view, const struct tek_entry *entry, unsigned number)
{
    char transform[64];
    uint32_t time_s = (entry->tek.replay.window_ms + 999) / 1000,
             window = time_s != 0 ? time_s : status_window(view);
    fprintf(f, "      spi: 0x%08X(%u)\n", entry->tek.spi, entry->tek.spi);
    fprintf(f, "        transform: %s ,\n", status_transform_ios(&entry->tek.suite, transform));
    fprintf(f, "        in use settings ={Tunnel, }\n");
    fprintf(f, "        conn id: %u, flow_id: SW:%u, sibling_flags 80000040, crypto map: %s\n", number,
            number, view->agent->config->group_name);
    fprintf(f, "        sa timing: remaining key lifetime (sec): (%" PRIu64 ")\n",
            status_left_s(entry->expires_ms, view->now_ms));
    fprintf(f, "        Kilobyte Volume Rekey has been disabled\n");
    fprintf(f, "        IV size: %d bytes\n", entry->tek.integrity.len != 0 ? 16 : 8);
    if (window != 0)
        fprintf(f, "        replay detection support: Y replay window size: %u\n", window);
    else
        fprintf(f, "        replay detection support: N\n");
    fprintf(f, "        Status: ACTIVE(ACTIVE)\n\n");
}

/* The value is that of IPv4 unless the ACL protects only IPv6. Without encryption there is no overhead. */
static uint32_t plaintext_mtu(const struct status_view *view)
{
    const struct agent *agent = view->agent;
    bool protects[2] = {false, false};
    for (size_t i = 0; i < agent->keys.selector_count; i++)
        protects[agent->keys.selectors[i].src.addr.family == AF_INET6] |= !agent->keys.selectors[i].deny;
    uint32_t mtu = view->plaintext_mtu[protects[1] && !protects[0]];
    return mtu != 0 ? mtu : view->wan_mtu;
}

static void add_ipsec(FILE *f, const struct status_view *view, bool detail)
{
    const struct agent *agent = view->agent;
    const struct gm_datapath_config *datapath = &agent->config->datapath;
    const struct tek_entry *outbound = tek_table_out(&agent->keys.teks);
    const char *wan = datapath->wan[0] != '\0' ? datapath->wan : "none";
    uint32_t spi = outbound != NULL ? outbound->tek.spi : 0;
    unsigned number = 0;
    char self[ADDR_TEXT_MAX];
    status_addr(&agent->addresses.local.addr, self);
    fprintf(f, "interface: %s\n    Crypto map tag: %s, local addr %s\n\n", wan, agent->config->group_name,
            self);
    for (size_t i = 1; i <= datapath->more_wan_count; i++)
        fprintf(f, "   Additional uplink: %s\n", gm_config_wan(datapath, i));
    add_flow(f, agent);
    fprintf(f, "   Group: %s\n   current_peer 0.0.0.0 port %u\n     PERMIT, flags={origin_is_acl,}\n",
            agent->config->group_name, agent->addresses.local.port);
    add_counters(f, view->counters);
    if (detail)
        add_each_error(f, view->counters);
    else
        add_errors(f, view->counters);
    add_all_peers(f, view->counters);
    fprintf(f, "\n     local crypto endpt.: %s, remote crypto endpt.: 0.0.0.0\n", self);
    fprintf(f, "     plaintext mtu %u, path mtu %u, ip mtu %u, ip mtu idb %s\n", plaintext_mtu(view),
            view->wan_mtu, view->wan_mtu, wan);
    fprintf(f, "     current outbound spi: 0x%0*X(%u)\n", spi != 0 ? 8 : 1, spi, spi);
    fprintf(f, "     PFS (Y/N): N, DH group: none\n\n     inbound esp sas:\n");
    for (size_t i = 0; i < agent->keys.teks.count; i++)
        add_sa(f, view, &agent->keys.teks.entries[i], ++number);
    fprintf(f, "     inbound ah sas:\n\n     inbound pcp sas:\n\n     outbound esp sas:\n");
    if (outbound != NULL)
        add_sa(f, view, outbound, ++number);
    fprintf(f, "     outbound ah sas:\n\n     outbound pcp sas:\n");
}

void status_ipsec(FILE *f, const struct status_view *view)
{
    add_ipsec(f, view, false);
}

void status_ipsec_detail(FILE *f, const struct status_view *view)
{
    add_ipsec(f, view, true);
}
