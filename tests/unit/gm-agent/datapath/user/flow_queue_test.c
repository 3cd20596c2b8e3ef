/* The flow queue with a simulated clock and a server of limited rate. Every push, pop and drop is checked against
 * a record of the packets, and each test adds the scheduling or delay that RFC 8289 and RFC 8290 lead to. */
#include <string.h>

#include "gm-agent/datapath/user/flow_queue.h"
#include "tests/lib/seeded.h"

enum {
    PACKETS_MAX = 1 << 18,
    FLOWS_MAX = 2 * FLOW_QUEUE_CELLS + 1000,
    MTU = 1500,
    AHEAD_MAX = 2 * MTU, /* Bytes that a newly active flow may send before a voice packet. */
    ID_LEN = 4,          /* A packet starts with LONG_TAG and its ID, unless it is shorter than this. */
    LONG_TAG = 255,      /* A shorter packet starts with its index in short_ids. */
    NOISE_OFFSETS = 4093,
    VOICE = FLOWS_MAX - 1,
    RTT_MAX_MS = 64,
    SENDERS_MAX = 8,
};

static struct record {
    uint64_t pushed_ms;
    size_t flow, len;
    bool queued;
} records[PACKETS_MAX];

struct flow {
    struct flow_id id;
    uint64_t on_target_ms; /* The flow's first push, or its latest pop with a delay below the target. */
    size_t queued, drops, last_popped, served_bytes;
    size_t busy_bytes; /* Served since the flow last had no backlog. */
    size_t lost_id;    /* The latest drop. */
};

static struct {
    struct flow_queue *queue;
    uint64_t now_ms;
    struct flow flows[FLOWS_MAX];
    size_t short_ids[LONG_TAG];
    size_t last_id, queued, cells, overflow_drops, delay_drops, served_bytes;
    bool pushing, overflowing;
    long credit;       /* The bytes that the server may still send in this millisecond. */
    struct bytes held; /* The latest popped packet that stayed in the queue's memory. */
    size_t held_id;
} sim;

static uint8_t noise[FLOW_QUEUE_PACKET_MAX + NOISE_OFFSETS];

static size_t cells_of(size_t len)
{
    return (len + FLOW_QUEUE_CELL_LEN - 1) / FLOW_QUEUE_CELL_LEN;
}

static struct flow_note note_of(size_t id)
{
    struct flow_note note = {.route = {.device = (uint32_t)id, .by_source = id & 1}, .must_encrypt = id & 2};
    memcpy(&note.route.flow, noise + id % NOISE_OFFSETS, sizeof(note.route.flow));
    return note;
}

static size_t id_of(const uint8_t *packet)
{
    size_t id = packet[0] == LONG_TAG ? (size_t)(packet[1] << 16 | packet[2] << 8 | packet[3])
                                      : sim.short_ids[packet[0]];
    seeded_check(id != 0 && id <= sim.last_id && records[id].queued, "packet %zu is not in the queue", id);
    return id;
}

static bool has_payload(const uint8_t *packet, size_t len, size_t id)
{
    size_t tag_len = len < ID_LEN ? 1 : ID_LEN;
    return memcmp(packet + tag_len, noise + id % NOISE_OFFSETS + tag_len, len - tag_len) == 0;
}

static void retire(size_t id, const uint8_t *packet)
{
    if (packet[0] != LONG_TAG)
        sim.short_ids[packet[0]] = 0;
    records[id].queued = false;
    sim.flows[records[id].flow].queued--;
    sim.queued--;
    sim.cells -= cells_of(records[id].len);
}

static void on_drop(void *context, const uint8_t *packet)
{
    size_t id = id_of(packet), len = records[id].len;
    struct flow *flow = &sim.flows[records[id].flow];
    seeded_check(context == &sim, "wrong context");
    seeded_check(has_payload(packet, len < FLOW_QUEUE_CELL_LEN ? len : FLOW_QUEUE_CELL_LEN, id), "packet %zu",
                 id);
    if (sim.pushing) {
        seeded_check(sim.overflowing, "packet %zu was dropped with %zu cells in use", id, sim.cells);
        sim.overflow_drops++;
    } else {
        seeded_check(sim.now_ms - records[id].pushed_ms >= FLOW_QUEUE_TARGET_MS, "packet %zu was not late",
                     id);
        seeded_check(sim.now_ms - flow->on_target_ms >= FLOW_QUEUE_INTERVAL_MS,
                     "the flow of packet %zu had no standing delay", id);
        sim.delay_drops++;
    }
    flow->drops++;
    flow->lost_id = id;
    retire(id, packet);
}

static void push(size_t flow_index, size_t len)
{
    static uint8_t buffer[FLOW_QUEUE_PACKET_MAX];
    struct flow *flow = &sim.flows[flow_index];
    size_t id = ++sim.last_id, tag = len < ID_LEN ? 0 : LONG_TAG;
    assert_true(id < PACKETS_MAX);
    while (tag < LONG_TAG && sim.short_ids[tag] != 0)
        tag++;
    if (tag == LONG_TAG && len < ID_LEN)
        len = ID_LEN;
    uint8_t *packet = buffer + sizeof(buffer) - len; /* ASan detects a read past the end. */
    memcpy(packet, noise + id % NOISE_OFFSETS, len);
    packet[0] = (uint8_t)tag;
    if (tag == LONG_TAG)
        memcpy(packet + 1, (uint8_t[]){(uint8_t)(id >> 16), (uint8_t)(id >> 8), (uint8_t)id}, 3);
    else
        sim.short_ids[tag] = id;
    records[id] = (struct record){sim.now_ms, flow_index, len, true};
    if (flow->on_target_ms == 0)
        flow->on_target_ms = sim.now_ms;
    if (flow->queued++ == 0)
        flow->busy_bytes = 0;
    sim.queued++;
    sim.cells += cells_of(len);
    sim.overflowing = sim.cells > FLOW_QUEUE_CELLS;
    sim.held_id = 0;
    struct flow_note note = note_of(id);
    sim.pushing = true;
    flow_queue_push(sim.queue, flow->id, (struct bytes){packet, len}, &note, sim.now_ms);
    sim.pushing = false;
}

static void check_note(const struct flow_note *note, size_t id)
{
    struct flow_note want = note_of(id);
    seeded_check(note->route.device == want.route.device && note->route.by_source == want.route.by_source &&
                     note->must_encrypt == want.must_encrypt &&
                     memcmp(&note->route.flow, &want.route.flow, sizeof(want.route.flow)) == 0,
                 "packet %zu has the wrong note", id);
}

/* Returns the packet's ID, or 0 if the queue is empty. */
static size_t pop(void)
{
    static uint8_t room[FLOW_QUEUE_PACKET_MAX + 2 * FLOW_QUEUE_MARGIN];
    seeded_check(flow_queue_is_empty(sim.queue) == (sim.queued == 0), "%zu packets are queued", sim.queued);
    const struct flow_packet popped = flow_queue_pop(sim.queue, room, sim.now_ms);
    const struct bytes packet = {popped.data, popped.len};
    const struct flow_note note = popped.note;
    if (popped.len != 0) { /* As encryption does. No other packet may change. */
        memset(popped.data - FLOW_QUEUE_MARGIN, 0xee, FLOW_QUEUE_MARGIN);
        memset(popped.data + popped.len, 0xee, FLOW_QUEUE_MARGIN);
    }
    seeded_check(sim.held_id == 0 || has_payload(sim.held.data, sim.held.len, sim.held_id),
                 "packet %zu changed before the next push", sim.held_id);
    if (packet.len == 0) {
        seeded_check(sim.queued == 0, "%zu packets are missing", sim.queued);
        return 0;
    }
    size_t id = id_of(packet.data);
    struct flow *flow = &sim.flows[records[id].flow];
    seeded_check(packet.len == records[id].len && has_payload(packet.data, packet.len, id), "packet %zu", id);
    seeded_check(id > flow->last_popped, "packet %zu follows packet %zu", id, flow->last_popped);
    check_note(&note, id);
    if (packet.data != room + FLOW_QUEUE_MARGIN) {
        sim.held = packet;
        sim.held_id = id;
    }
    if (sim.now_ms - records[id].pushed_ms < FLOW_QUEUE_TARGET_MS)
        flow->on_target_ms = sim.now_ms;
    flow->last_popped = id;
    flow->served_bytes += packet.len;
    flow->busy_bytes += packet.len;
    sim.served_bytes += packet.len;
    retire(id, packet.data);
    return id;
}

/* Serves one millisecond at rate bytes per millisecond. on_served may be NULL. */
static void serve(size_t rate, void (*on_served)(size_t id))
{
    for (sim.credit += (long)rate; sim.credit > 0;) {
        size_t id = pop();
        sim.credit = id == 0 ? 0 : sim.credit - (long)records[id].len;
        if (id != 0 && on_served != NULL)
            on_served(id);
    }
    sim.now_ms++;
}

static void drain(void)
{
    while (pop() != 0)
        continue;
}

/* Starts with an empty queue, shortly before the clock exceeds 32 bits. */
static void restart(void)
{
    flow_queue_free(sim.queue);
    memset(&sim, 0, sizeof(sim));
    sim.now_ms = UINT32_MAX - seeded_below(1000);
    for (size_t i = 0; i < FLOWS_MAX; i++)
        sim.flows[i].id.hash = seeded_next();
    sim.queue = flow_queue_new(on_drop, &sim);
    assert_non_null(sim.queue);
}

static size_t random_len(void)
{
    switch (seeded_below(8)) {
    case 0:
        return 1 + seeded_below(8);
    case 1:
        return FLOW_QUEUE_CELL_LEN * (1 + seeded_below(FLOW_QUEUE_PACKET_MAX / FLOW_QUEUE_CELL_LEN)) - 1 +
               seeded_below(3);
    case 2:
        return FLOW_QUEUE_PACKET_MAX - seeded_below(seeded_below(2) ? 2 : FLOW_QUEUE_PACKET_MAX);
    default:
        return 1 + seeded_below(MTU);
    }
}

static void every_packet_is_delivered_in_order_or_reported_dropped(void **state)
{
    static const size_t flow_counts[] = {1, 3, 50, 1000, FLOWS_MAX};
    (void)state;
    for (size_t i = 0; i < sizeof(flow_counts) / sizeof(flow_counts[0]); i++) {
        restart();
        for (size_t k = 1; k < FLOWS_MAX; k += 1 + seeded_below(8))
            sim.flows[k].id.expedited = true;
        for (size_t phase = 0; phase < 8; phase++) {
            size_t burst = phase % 4 == 1 ? 60 : 1 + seeded_below(12), rate = 1000 + seeded_below(12000);
            for (size_t ms = 0; ms < 250; ms++) {
                for (size_t n = seeded_below(burst + 1); n > 0; n--)
                    push(seeded_below(1 + seeded_below(flow_counts[i])), random_len());
                serve(rate, NULL);
            }
            if (seeded_below(3) == 0)
                drain();
            if (seeded_below(3) == 0)
                sim.now_ms += seeded_below(5000);
        }
        drain();
        seeded_check(sim.overflow_drops > 0, "%zu flows never filled the queue", flow_counts[i]);
    }
}

static void every_length_is_delivered_intact(void **state)
{
    (void)state;
    for (size_t len = 1; len <= FLOW_QUEUE_PACKET_MAX; len++) {
        push(seeded_below(4), len);
        if (seeded_below(8) == 0 || sim.queued == 100)
            drain();
    }
    drain();
    seeded_check(sim.overflow_drops + sim.delay_drops == 0, "packets were dropped");
}

/* Each burst fits the queue, some exactly, and is served within CoDel's interval. */
static void bursts_without_a_standing_delay_lose_nothing(void **state)
{
    (void)state;
    for (size_t burst = 0; burst < 30; burst++) {
        size_t flows = 1 + seeded_below(burst % 3 == 0 ? FLOWS_MAX : 4), bytes = 0;
        size_t cells = burst % 2 ? FLOW_QUEUE_CELLS : 1 + seeded_below(FLOW_QUEUE_CELLS);
        while (sim.cells < cells) {
            size_t len = random_len();
            len = sim.cells + cells_of(len) <= cells ? len : MTU;
            push(seeded_below(flows), len);
            bytes += len;
        }
        while (sim.queued > 0)
            serve(bytes / (FLOW_QUEUE_INTERVAL_MS - 10) + 1, NULL);
        drain();
        sim.now_ms += seeded_below(2) * seeded_below(300);
        seeded_check(sim.overflow_drops + sim.delay_drops == 0, "burst %zu lost packets", burst);
    }
}

/* Each flow sends one packet, and the queue never becomes idle, as during a port scan. */
static void a_stream_of_new_flows_loses_nothing(void **state)
{
    (void)state;
    for (size_t i = 0; i < (size_t)2 * FLOWS_MAX; i++) {
        push(i % FLOWS_MAX, random_len());
        if (i >= 100)
            pop();
    }
    drain();
    seeded_check(sim.overflow_drops + sim.delay_drops == 0, "packets were dropped");
}

/* Drops are interval / sqrt(count) apart, so n intervals of standing delay cause about n * n / 4 drops. */
static void drops_accelerate_while_the_delay_persists(void **state)
{
    enum { INTERVALS = 30, EXPECTED = INTERVALS * INTERVALS / 4 };
    (void)state;
    for (size_t ms = 0; ms < (size_t)INTERVALS * FLOW_QUEUE_INTERVAL_MS; ms++) {
        while (sim.queued < 50)
            push(0, MTU);
        serve(MTU, NULL);
    }
    seeded_check(sim.delay_drops >= EXPECTED * 4 / 5 && sim.delay_drops <= EXPECTED * 6 / 5, "%zu drops",
                 sim.delay_drops);
}

/* RFC 8289 5.5 examines the packet that follows a drop. If that one is below the target, the standing delay has
 * ended, and on_drop accepts no drop for another interval. */
static void a_timely_packet_after_a_drop_ends_the_dropping_state(void **state)
{
    (void)state;
    for (size_t i = 0; i < 4; i++)
        push(0, MTU);
    sim.now_ms += (uint64_t)2 * FLOW_QUEUE_TARGET_MS;
    pop();
    sim.now_ms += FLOW_QUEUE_INTERVAL_MS;
    pop();
    sim.now_ms += FLOW_QUEUE_INTERVAL_MS;
    for (size_t i = 0; i < 6; i++)
        push(0, MTU);
    size_t id = pop();
    seeded_check(sim.delay_drops == 2 && records[id].pushed_ms == sim.now_ms, "%zu drops", sim.delay_drops);
    sim.now_ms += FLOW_QUEUE_INTERVAL_MS - 10;
    drain();
    seeded_check(sim.delay_drops == 2, "%zu drops", sim.delay_drops);
}

/* Only a flow that has just become active, and is within its first quantum, may precede a voice packet. */
static void check_voice_goes_first(size_t id)
{
    const struct record *record = &records[id];
    size_t earlier_bytes = sim.flows[record->flow].busy_bytes - record->len;
    seeded_check(record->flow == VOICE || sim.flows[VOICE].queued == 0 || earlier_bytes < AHEAD_MAX,
                 "voice waits behind flow %zu, which has already sent %zu bytes", record->flow,
                 earlier_bytes);
}

static void check_marked_voice_goes_first(size_t id)
{
    seeded_check(records[id].flow == VOICE || sim.flows[VOICE].queued == 0, "voice waits behind flow %zu",
                 records[id].flow);
}

/* A G.711 call, and bulk flows that offer twice the server's 100 Mbit/s and ignore loss. */
static void check_voice_against_flood(size_t bulk_flows, void (*on_served)(size_t id))
{
    restart();
    sim.flows[VOICE].id.expedited = on_served == check_marked_voice_goes_first;
    for (size_t i = 0; i < FLOW_QUEUE_CELLS; i++)
        push(i % bulk_flows, MTU);
    for (size_t ms = 0; ms < 1200; ms++) {
        if (ms >= 400 && ms % 20 == 0)
            push(VOICE, 200);
        for (size_t n = 0; n < 17; n++)
            push(seeded_below(bulk_flows), MTU);
        serve(12500, on_served);
    }
    drain();
    seeded_check(sim.flows[VOICE].drops == 0, "%zu bulk flows, %zu drops", bulk_flows,
                 sim.flows[VOICE].drops);
    seeded_check(sim.overflow_drops > 0, "%zu bulk flows never filled the queue", bulk_flows);
}

static void voice_precedes_a_few_unresponsive_flows(void **state)
{
    (void)state;
    check_voice_against_flood(1, check_voice_goes_first);
    check_voice_against_flood(8, check_voice_goes_first);
    check_voice_against_flood(64, check_voice_goes_first);
}

/* One round of these flows lasts longer than the gap between two voice packets. */
static void voice_precedes_many_unresponsive_flows(void **state)
{
    (void)state;
    check_voice_against_flood(300, check_voice_goes_first);
    check_voice_against_flood(1000, check_voice_goes_first);
}

/* With thousands of flows, a call needs more than an equal share, so it must be marked. */
static void marked_voice_precedes_every_other_flow(void **state)
{
    (void)state;
    check_voice_against_flood(8, check_marked_voice_goes_first);
    check_voice_against_flood(1000, check_marked_voice_goes_first);
    check_voice_against_flood(4000, check_marked_voice_goes_first);
}

/* Every packet of the flood starts a new flow, as with forged sources. The other two flows outlast their first credit. */
static void a_stream_of_new_flows_does_not_starve_others(void **state)
{
    enum { UNMARKED = VOICE - 1, SERVED_PER_MS = 50, MS = 4000, CALL_BYTES = MS / 20 * 200 };
    size_t next = 0;
    (void)state;
    sim.flows[VOICE].id.expedited = true;
    for (size_t ms = 0; ms < MS; ms++) {
        if (ms % 20 == 0) {
            push(VOICE, 200);
            push(UNMARKED, 200);
        }
        for (size_t n = 0; n < SERVED_PER_MS * 6 / 5; n++) {
            struct flow *flow = &sim.flows[next];
            if (flow->queued == 0)
                *flow = (struct flow){.id.hash = seeded_next()};
            push(next, 100);
            next = (next + 1) % UNMARKED;
        }
        serve((size_t)SERVED_PER_MS * 100, NULL);
    }
    seeded_check(sim.overflow_drops > 0, "the queue never filled");
    seeded_check(sim.flows[VOICE].drops == 0 && sim.flows[VOICE].served_bytes >= CALL_BYTES * 95 / 100,
                 "%zu bytes", sim.flows[VOICE].served_bytes);
    seeded_check(sim.flows[UNMARKED].served_bytes >= CALL_BYTES / 4, "%zu bytes",
                 sim.flows[UNMARKED].served_bytes);
}

/* The search for the largest flow visits them all, so it must not be repeated for each packet. */
static void overflows_are_rare_however_many_flows_there_are(void **state)
{
    (void)state;
    for (size_t flows = 1; flows <= FLOWS_MAX; flows *= 3) {
        size_t overflows = 0;
        restart();
        for (size_t i = 0; i < (size_t)4 * FLOW_QUEUE_CELLS; i++) {
            push(seeded_below(flows), 100);
            overflows += sim.overflowing;
        }
        seeded_check(overflows > 0 && overflows * flows <= 16 * sim.last_id, "%zu flows, %zu overflows",
                     flows, overflows);
        sim.pushing = sim.overflowing = true;
        flow_queue_clear(sim.queue);
        seeded_check(sim.queued == 0 && pop() == 0, "%zu packets remain", sim.queued);
    }
}

static void a_marked_flood_does_not_starve_other_flows(void **state)
{
    (void)state;
    sim.flows[0].id.expedited = true;
    for (size_t ms = 0; ms < 500; ms++) {
        for (size_t n = 0; n < 20; n++)
            push(n % 2, MTU);
        serve(5 * (size_t)MTU, NULL);
    }
    seeded_check(sim.flows[1].served_bytes * 20 >= sim.served_bytes, "%zu bytes", sim.flows[1].served_bytes);
}

/* Deficit round robin keeps backlogged flows within a quantum and two packets of each other. */
static void backlogged_flows_share_bytes_equally(void **state)
{
    static const size_t lengths[] = {100, MTU, FLOW_QUEUE_PACKET_MAX, 576, 4000};
    (void)state;
    for (size_t flows = 2; flows <= 32; flows *= 4) {
        size_t least = SIZE_MAX, most = 0;
        restart();
        for (size_t ms = 0; ms < 500; ms++) {
            for (size_t i = 0; i < flows; i++)
                while (sim.flows[i].queued * lengths[i % 5] < 12000 + 2 * lengths[i % 5] * (1 + i % 3))
                    push(i, lengths[i % 5]);
            serve(6000, NULL);
        }
        for (size_t i = 0; i < flows; i++) {
            least = sim.flows[i].served_bytes < least ? sim.flows[i].served_bytes : least;
            most = sim.flows[i].served_bytes > most ? sim.flows[i].served_bytes : most;
        }
        seeded_check(most - least <= FLOW_QUEUE_ROUND_LEN / flows + (size_t)2 * FLOW_QUEUE_PACKET_MAX,
                     "%zu flows received from %zu to %zu bytes", flows, least, most);
    }
}

/* TCP Reno: slow start, one more segment per round trip, and at most one halving per window. */
static struct {
    struct sender {
        double window;
        size_t in_flight, drops_seen, recovery_id;
        struct feedback {
            size_t acks, losses, lost_id;
        } arriving[RTT_MAX_MS]; /* By arrival time. */
    } senders[SENDERS_MAX];
    size_t rtt_ms, delay_sum_ms, delivered;
} tcp;

static void tcp_on_served(size_t id)
{
    size_t index = records[id].flow;
    check_voice_goes_first(id);
    if (index == VOICE)
        return;
    struct sender *sender = &tcp.senders[index];
    struct feedback *feedback = &sender->arriving[(sim.now_ms + tcp.rtt_ms) % RTT_MAX_MS];
    feedback->acks++;
    if (sim.flows[index].drops > sender->drops_seen) { /* The receiver sees the gap. */
        feedback->losses += sim.flows[index].drops - sender->drops_seen;
        feedback->lost_id = sim.flows[index].lost_id;
        sender->drops_seen = sim.flows[index].drops;
    }
    tcp.delay_sum_ms += sim.now_ms - records[id].pushed_ms;
    tcp.delivered++;
}

static void tcp_send(size_t index)
{
    struct sender *sender = &tcp.senders[index];
    struct feedback *feedback = &sender->arriving[sim.now_ms % RTT_MAX_MS];
    sender->in_flight -= feedback->acks + feedback->losses;
    sender->window += (double)feedback->acks / (sender->recovery_id == 0 ? 1 : sender->window);
    if (feedback->lost_id > sender->recovery_id) {
        sender->window = sender->window < 4 ? 2 : sender->window / 2;
        sender->recovery_id = sim.last_id;
    }
    *feedback = (struct feedback){0};
    for (; sender->in_flight < (size_t)sender->window; sender->in_flight++)
        push(index, MTU);
}

/* CoDel tolerates an interval above the target, during which the windows grow, so the mean delay may be a small
 * multiple of the target. Without CoDel it would approach the 1.4 s that the full queue holds. */
static void check_tcp(size_t senders, size_t rtt_ms, size_t utilisation_min_percent)
{
    enum { RATE = 3 * MTU, WARM_UP_MS = 5000, MEASURED_MS = 12000 };
    restart();
    memset(&tcp, 0, sizeof(tcp));
    tcp.rtt_ms = rtt_ms;
    for (size_t i = 0; i < senders; i++)
        tcp.senders[i].window = (double)(2 + seeded_below(9));
    for (size_t ms = 0; ms < WARM_UP_MS + MEASURED_MS; ms++) {
        if (ms == WARM_UP_MS)
            tcp.delay_sum_ms = tcp.delivered = sim.served_bytes = 0;
        for (size_t i = 0; i < senders; i++)
            tcp_send(i);
        if (ms % 20 == 0)
            push(VOICE, 200);
        serve(RATE, tcp_on_served);
    }
    size_t percent = sim.served_bytes * 100 / ((size_t)RATE * MEASURED_MS);
    double delay_ms = (double)tcp.delay_sum_ms / (double)tcp.delivered;
    seeded_check(percent >= utilisation_min_percent && delay_ms <= 3 * FLOW_QUEUE_TARGET_MS,
                 "%zu senders, round trip %zu ms: utilisation %zu%%, mean delay %.1f ms", senders, rtt_ms,
                 percent, delay_ms);
    seeded_check(sim.flows[VOICE].drops == 0, "%zu senders, round trip %zu ms", senders, rtt_ms);
}

/* A queue at the target covers a halved window if the round trip is short. With a long one, Reno's sawtooth uses
 * 75% of a link that has no queue at all. */
static void tcp_keeps_the_server_busy_with_a_short_delay(void **state)
{
    (void)state;
    check_tcp(1, 1, 95);
    check_tcp(4, 1, 95);
    check_tcp(1, 50, 75);
    check_tcp(SENDERS_MAX, 50, 80);
}

static int setup(void **state)
{
    seeded_setup(state);
    seeded_fill(noise, sizeof(noise));
    restart();
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    flow_queue_free(sim.queue);
    sim.queue = NULL;
    return 0;
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(every_packet_is_delivered_in_order_or_reported_dropped, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(every_length_is_delivered_intact, setup, teardown),
        cmocka_unit_test_setup_teardown(bursts_without_a_standing_delay_lose_nothing, setup, teardown),
        cmocka_unit_test_setup_teardown(a_stream_of_new_flows_loses_nothing, setup, teardown),
        cmocka_unit_test_setup_teardown(drops_accelerate_while_the_delay_persists, setup, teardown),
        cmocka_unit_test_setup_teardown(a_timely_packet_after_a_drop_ends_the_dropping_state, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(voice_precedes_a_few_unresponsive_flows, setup, teardown),
        cmocka_unit_test_setup_teardown(voice_precedes_many_unresponsive_flows, setup, teardown),
        cmocka_unit_test_setup_teardown(marked_voice_precedes_every_other_flow, setup, teardown),
        cmocka_unit_test_setup_teardown(a_stream_of_new_flows_does_not_starve_others, setup, teardown),
        cmocka_unit_test_setup_teardown(overflows_are_rare_however_many_flows_there_are, setup, teardown),
        cmocka_unit_test_setup_teardown(a_marked_flood_does_not_starve_other_flows, setup, teardown),
        cmocka_unit_test_setup_teardown(backlogged_flows_share_bytes_equally, setup, teardown),
        cmocka_unit_test_setup_teardown(tcp_keeps_the_server_busy_with_a_short_delay, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
