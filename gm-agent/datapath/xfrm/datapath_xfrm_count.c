/* datapath_xfrm_count.c - what the kernel counted, in the words of datapath.h. It does not say who was first
 * and last. */
#include <fcntl.h>
#include <netinet/in.h>

#include <linux/netfilter/nf_tables.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/ignore.h"
#include "gm-agent/datapath/guard/drop_log.h"
#include "gm-agent/datapath/kernel/nft_counters.h"
#include "gm-agent/datapath/xfrm/datapath_xfrm.h"
#include "gm-agent/datapath/xfrm/nft_tally.h"

enum { STAT_TEXT_MAX = 4096 };

void xfrm_stat_parse(struct xfrm_stat *out, const char *text)
{
    const struct {
        const char *name;
        uint64_t *sum;
    } lines[] = {
        {"XfrmInNoPols", &out->in_no_policy},      {"XfrmInTmplMismatch", &out->in_no_policy},
        {"XfrmOutPolBlock", &out->out_blocked},    {"XfrmOutNoStates", &out->out_blocked},
        {"XfrmOutStateSeqError", &out->out_error}, {"XfrmOutStateProtoError", &out->out_error},
        {"XfrmOutError", &out->out_error},
    };
    memset(out, 0, sizeof(*out));
    for (const char *line = text; line != NULL && *line != '\0';) {
        size_t len = strcspn(line, " \t\n");
        for (size_t i = 0; i < sizeof(lines) / sizeof(lines[0]); i++)
            if (strlen(lines[i].name) == len && strncmp(line, lines[i].name, len) == 0)
                *lines[i].sum += strtoull(line + len, NULL, 10);
        line = strchr(line, '\n');
        if (line != NULL)
            line++;
    }
}

void xfrm_stat_read(struct xfrm_stat *out)
{
    char text[STAT_TEXT_MAX] = "";
    int fd = open("/proc/net/xfrm_stat", O_RDONLY | O_CLOEXEC);
    if (fd >= 0) {
        ssize_t got = read(fd, text, sizeof(text) - 1);
        text[got > 0 ? got : 0] = '\0';
        close(fd);
    }
    xfrm_stat_parse(out, text); /* a kernel without them counts nothing */
}

struct tally {
    const char *table;
    struct dscp_table sum;
    uint64_t drops[NFT_COUNTER_COUNT];
};

static bool take_tally(const struct nlmsghdr *message, void *context)
{
    struct tally *tally = context;
    struct nft_counter counter;
    if (nft_parse_counter(&counter, message) == E_OK && strcmp(counter.table, tally->table) == 0) {
        nft_tally_add_default(&tally->sum, &counter);
        for (enum nft_counter_id id = 0; id < NFT_COUNTER_COUNT; id++)
            if (strcmp(counter.name, nft_counter_name(id)) == 0)
                tally->drops[id] += counter.packets;
    }
    IGNORE(nft_tally_parse(&tally->sum, tally->table, message)); /* what is not ours does not count */
    return true;
}

static void forget_tally(void *context)
{
    struct tally *tally = context;
    *tally = (struct tally){.table = tally->table};
}

void xfrm_nft_counters_read(struct xfrm_datapath *dp)
{
    char table[NFT_NAME_MAX];
    nft_ruleset_table(&dp->site, table);
    struct tally all = {.table = table};
    if (nft_dump(dp->nft, (struct nft_query){.type = NFT_MSG_GETOBJ}, take_tally, forget_tally, &all) != E_OK)
        return;
    memcpy(dp->nft_last, all.drops, sizeof(all.drops));
    for (int i = 0; i < ((dp->table_parts & NFT_PART_IPV6) != 0 ? 4 : 2); i++) {
        struct tally tally = {.table = table};
        const struct nft_query query = {NFT_MSG_GETSETELEM, i < 2 ? AF_INET : AF_INET6, table,
                                        nft_tally_set(i % 2 == 0)};
        if (nft_dump(dp->nft, query, take_tally, forget_tally, &tally) != E_OK)
            return;
        dscp_add(&all.sum, &tally.sum);
    }
    dp->dscp_last = all.sum;
}

void xfrm_dscp(const struct datapath *datapath, struct dscp_table *out)
{
    const struct xfrm_datapath *dp = (const struct xfrm_datapath *)datapath;
    *out = dp->dscp_before;
    dscp_add(out, &dp->dscp_last);
}

static uint64_t nft_total(const struct xfrm_datapath *dp, enum nft_counter_id id)
{
    return dp->nft_before[id] + dp->nft_last[id];
}

bool xfrm_lacks(struct datapath *datapath, uint32_t *spi)
{
    struct xfrm_datapath *dp = (struct xfrm_datapath *)datapath;
    *spi = 0;
    xfrm_mtu6_expire(dp);
    uint64_t before = dp->unknown_seen;
    dp->unknown_seen = nft_total(dp, NFT_COUNTER_INVALID_SPI);
    return dp->unknown_seen > before;
}

/* The kernel counts these failures per SA, and reveals the sender only to the audit log. */
static void log_integrity_failures(struct xfrm_datapath *dp)
{
    struct xfrm_failures now = {.known = true};
    for (size_t i = 0; i < dp->kernel.sa_count; i++) {
        now.spis[i] = dp->kernel.sas[i].spi;
        now.counts[i] = dp->kernel.usage[i].integrity_failed;
        bool is_new = dp->failures.known && now.counts[i] != 0;
        for (size_t k = 0; k < XFRM_KERNEL_SA_MAX && is_new; k++)
            is_new = dp->failures.spis[k] != now.spis[i] || dp->failures.counts[k] != now.counts[i];
        if (is_new)
            drop_log_write(DP_VERIFY_ERROR, &(struct dropped_packet){.spi = now.spis[i]},
                           clock_mono_ms(&clock_system));
    }
    dp->failures = now;
}

void xfrm_counters_read(struct xfrm_datapath *dp)
{
    struct xfrm_totals now = dp->gone;
    struct xfrm_stat stat;
    if (xfrm_kernel_read_sas(dp) != E_OK)
        return; /* the values of the latest look stay */
    for (size_t i = 0; i < dp->kernel.sa_count; i++) {
        const struct xfrm_sa_usage *usage = &dp->kernel.usage[i];
        if (dp->kernel.sas[i].reqid == xfrm_plan_reqid_out(&dp->site)) {
            now.out_packets += usage->packets;
        } else {
            now.in_packets += usage->packets;
            now.replay += usage->replay;
            now.integrity_failed += usage->integrity_failed;
        }
    }
    log_integrity_failures(dp);
    xfrm_nft_counters_read(dp);
    xfrm_replay_read(dp);
    dp->replay.check.accepted = now.in_packets;
    xfrm_stat_read(&stat);
    struct datapath_counter *c = dp->counters;
    c[DP_ENCAPS].count = c[DP_ENCRYPT].count = now.out_packets;
    c[DP_DECAPS].count = c[DP_DECRYPT].count = now.in_packets;
    c[DP_VERIFY_ERROR].count = now.integrity_failed;
    c[DP_REPLAY].count = now.replay;
    c[DP_INVALID_SPI].count = nft_total(dp, NFT_COUNTER_INVALID_SPI);
    c[DP_NO_POLICY].count =
        nft_total(dp, NFT_COUNTER_NO_POLICY) + stat.in_no_policy - dp->stat_before.in_no_policy;
    c[DP_NO_KEY].count = stat.out_blocked - dp->stat_before.out_blocked;
    c[DP_SEND_ERROR].count = nft_total(dp, NFT_COUNTER_ANCHOR) + stat.out_error - dp->stat_before.out_error;
}
