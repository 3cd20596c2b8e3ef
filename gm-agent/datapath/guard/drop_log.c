#include "gm-agent/datapath/guard/drop_log.h"

#include <stdatomic.h>
#include <stdio.h>

#include "base/clock.h"
#include "base/event.h"
#include "base/ignore.h"
#include "gm-agent/datapath/guard/guard_table.h"
#include "gm-agent/datapath/kernel/nft_senders.h"
#include "gm-agent/host/nft_table.h"

enum { LOG_INTERVAL_MS = 10000 };

void drop_log_write(enum datapath_counter_id reason, const struct dropped_packet *packet, uint64_t now_ms)
{
    static _Atomic uint64_t next_ms[DP_COUNTER_COUNT]; /* Like the log, the limit belongs to the process. */
    uint64_t due_ms = next_ms[reason];
    if (now_ms < due_ms ||
        !atomic_compare_exchange_strong(&next_ms[reason], &due_ms, now_ms + LOG_INTERVAL_MS))
        return;
    char src[ADDR_TEXT_MAX] = "unknown", dst[ADDR_TEXT_MAX] = "unknown";
    if (packet->src.family != 0) {
        addr_format(&packet->src, src);
        addr_format(&packet->dst, dst);
    }
    if (reason == DP_INVALID_SPI)
        event(RECVD_PKT_INV_SPI, dst, packet->spi, src);
    else if (reason == DP_VERIFY_ERROR)
        event(RECVD_PKT_MAC_ERR, packet->spi, src, dst);
    else if (reason == DP_NOT_IPSEC)
        event(RECVD_PKT_NOT_IPSEC, dst, src, packet->protocol);
    else if (reason == DP_REPLAY)
        event(PKT_REPLAY_ERR, packet->spi, src, packet->seq);
}

struct senders {
    struct datapath_counter *seen;
    struct dropped_packet latest;
    uint64_t latest_ms;
};

static void on_sender(struct bytes key, uint64_t expires_ms, void *context)
{
    struct senders *senders = context;
    struct dropped_packet packet = {0};
    struct reader r = reader_over(key);
    const size_t len = (key.len - sizeof(packet.spi)) / 2;
    const uint64_t at_ms = clock_wall_ms(&clock_system) + expires_ms - NFT_SENDERS_TIMEOUT_MS;
    if (addr_from_bytes(&packet.src, read_bytes(&r, len)) != E_OK ||
        addr_from_bytes(&packet.dst, read_bytes(&r, len)) != E_OK)
        return;
    packet.spi = read_u32(&r);
    packet.protocol = key.data[2 * len];
    datapath_counter_merge_addresses(
        senders->seen,
        &(struct datapath_counter){1, at_ms, at_ms, packet.src, packet.dst, packet.src, packet.dst, 0});
    if (at_ms >= senders->latest_ms)
        *senders = (struct senders){senders->seen, packet, at_ms};
}

static void poll_table(struct datapath_counter *seen, const char *table, enum datapath_counter_id reason,
                       uint64_t count)
{
    struct senders senders = {.seen = seen};
    if (count == seen->count)
        return;
    seen->count = count;
    /* The drops are counted elsewhere; a failure only leaves their sender unnamed. */
    IGNORE(guard_table_read_keys(NULL, table, NFT_SENDERS_SET, on_sender, &senders));
    if (senders.latest_ms != 0)
        drop_log_write(reason, &senders.latest, clock_mono_ms(&clock_system));
}

void drop_log_poll(struct drop_log *log, const struct gm_datapath_config *config, enum gm_backend backend,
                   const struct guard_drops *drops, struct datapath_counter counters[DP_COUNTER_COUNT])
{
    char table[NFT_NAME_MAX];
    guard_table_name(config, table);
    poll_table(&log->cleartext, table, DP_NOT_IPSEC, drops->packets[GUARD_DROP_INBOUND]);
    datapath_counter_merge_addresses(&counters[DP_NOT_IPSEC], &log->cleartext);
    if (backend != GM_BACKEND_XFRM)
        return;
    snprintf(table, sizeof(table), NFT_TABLE_PREFIX "%s", config->tun);
    poll_table(&log->unknown_spi, table, DP_INVALID_SPI, counters[DP_INVALID_SPI].count);
    datapath_counter_merge_addresses(&counters[DP_INVALID_SPI], &log->unknown_spi);
}
