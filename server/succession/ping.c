#include "server/succession/ping.h"

#include <string.h>

#include "server/ike/ike_table.h"

enum {
    FIRST_ROUNDS = 4,
    FIRST_INTERVAL_MS = 250,
    INTERVAL_MS = 5000,
    FENCING_MS = 8000,
    SILENCE_MS = 5 * INTERVAL_MS / 2, /* One lost datagram does not end a series. */
};

void ping_tick(struct core *core, struct ping *ping, const struct fence_record *record,
               const struct lineage *lineage)
{
    uint8_t message[LINEAGE_QUERY_LEN_MAX];
    struct writer w = writer_over(message, sizeof(message));
    if (core->now_ms >= ping->due_ms) {
        lineage_query_encode(&w, LINEAGE_PING, lineage->id, lineage);
        for (size_t i = 0; i < record->service_count; i++)
            core->ports.send(core->ports.context, &(struct ike_path){.peer = record->services[i]},
                             writer_bytes(&w));
        ping->rounds += ping_is_starting(ping);
        ping->due_ms = core->now_ms + (ping_is_starting(ping) ? FIRST_INTERVAL_MS : INTERVAL_MS);
    }
    core_wake_at(core, ping->due_ms);
}

static bool is_silent(const struct core *core, const struct ping *ping)
{
    return ping->last_reply_ms == 0 || core->now_ms > ping->last_reply_ms + SILENCE_MS;
}

bool ping_take_reply(const struct core *core, struct ping *ping, const struct lineage *lineage,
                     const struct isakmp_header *header, const struct addr *from)
{
    if (header->message_id != LINEAGE_PING || memcmp(header->cookie_i, lineage->id, COOKIE_LEN) != 0)
        return false;
    if (is_silent(core, ping))
        ping->first_reply_ms = core->now_ms;
    ping->last_reply_ms = core->now_ms;
    addr_format(from, ping->host);
    return true;
}

bool ping_is_starting(const struct ping *ping)
{
    return ping->rounds <= FIRST_ROUNDS;
}

bool ping_is_answered(const struct core *core, const struct ping *ping)
{
    return !is_silent(core, ping) && ping->last_reply_ms - ping->first_reply_ms >= FENCING_MS;
}
