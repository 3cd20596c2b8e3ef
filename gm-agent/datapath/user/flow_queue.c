/* flow_queue.c - differs from RFC 8290 so that a call also goes first among hundreds of flows. Flow IDs are looked up
 * exactly. A flow that has run empty goes first whenever it has credit left, and not only when it is new; it still
 * gets more credit only once per round.
 *
 * The agent reads ahead into this queue because the kernel's are first in, first out, and no backlog forms
 * in a queueing discipline on a TUN device. CoDel's target and interval are three times its defaults, with
 * which TCP used only three quarters of a processor's varying capacity. */
#include "gm-agent/datapath/user/flow_queue.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <sys/queue.h>

enum {
    FLOW_MAX = 2 * FLOW_QUEUE_CELLS, /* An emptied flow stays until its next turn. */
    BUCKET_COUNT = 1024,
    QUANTUM_MIN =
        1500, /* Bytes per turn, and bytes that a flow without a backlog may send ahead of the round. */
    EXPEDITED_WEIGHT = 16, /* An expedited flow counts as this many others. */
    SPARSE_RUN_MAX = 8,    /* After this many packets of sparse flows, the round gets one. */
    OVERFLOW_DROPS = 64,   /* Cells that a full queue frees, at least. */
    FLOWS_PER_DROP = 8,    /* It frees more if there are many flows, because it must visit them all. */
    RESUME_INTERVALS = 16, /* Within this time, CoDel resumes at its last rate. */
    US_PER_MS = 1000,
};

/* A packet's first cell describes it. */
struct cell {
    STAILQ_ENTRY(cell) link;
    uint64_t queued_ms;
    size_t len;
    struct flow_note note;
    uint8_t *data;
};
STAILQ_HEAD(cell_list, cell);

struct codel {
    bool dropping;
    uint32_t count, last_count;
    uint64_t above_until_ms; /* Dropping may start then; 0: the delay is below the target. */
    uint64_t next_drop_us;
};

struct flow {
    STAILQ_ENTRY(flow) link; /* In the round, or in free_flows. */
    STAILQ_ENTRY(flow) sparse_link;
    LIST_ENTRY(flow) in_bucket;
    uint64_t id;
    struct cell_list cells;
    size_t backlog; /* In cells. */
    long credit;    /* In bytes. */
    bool expedited;
    bool sparse; /* It is in one of the sparse lists. */
    struct codel codel;
};
STAILQ_HEAD(flow_list, flow);

/* Flows that are served before the round. */
struct fast_list {
    struct flow_list flows;
    size_t run; /* Packets since the list was empty or let others go first. */
};

/* Cells and flows are taken from the free lists first, so memory that no backlog has needed stays untouched. */
struct flow_queue {
    flow_queue_drop_fn *dropped;
    void *context;
    struct flow_list round, free_flows;
    struct fast_list expedited, sparse; /* They are served in this order. */
    struct cell_list free_cells;
    size_t backlog, flow_count, cells_touched, flows_touched;
    LIST_HEAD(, flow) buckets[BUCKET_COUNT];
    struct flow flows[FLOW_MAX];
    struct cell cells[FLOW_QUEUE_CELLS];
    uint8_t data[FLOW_QUEUE_CELLS][FLOW_QUEUE_CELL_LEN + 2 * FLOW_QUEUE_MARGIN];
};

struct flow_queue *flow_queue_new(flow_queue_drop_fn *dropped, void *context)
{
    struct flow_queue *queue = calloc(1, sizeof(*queue));
    if (queue == NULL)
        return NULL;
    queue->dropped = dropped;
    queue->context = context;
    STAILQ_INIT(&queue->round);
    STAILQ_INIT(&queue->expedited.flows);
    STAILQ_INIT(&queue->sparse.flows);
    STAILQ_INIT(&queue->free_flows);
    STAILQ_INIT(&queue->free_cells);
    return queue;
}

void flow_queue_free(struct flow_queue *queue)
{
    free(queue);
}

bool flow_queue_is_empty(const struct flow_queue *queue)
{
    return queue->backlog == 0;
}

static size_t cells_for(size_t len)
{
    return (len + FLOW_QUEUE_CELL_LEN - 1) / FLOW_QUEUE_CELL_LEN;
}

static size_t piece_len(size_t len, size_t at)
{
    return len - at < FLOW_QUEUE_CELL_LEN ? len - at : FLOW_QUEUE_CELL_LEN;
}

/* Frees the cells of the flow's first packet, after copying it to room unless that is NULL. */
static void remove_head(struct flow_queue *queue, struct flow *flow, uint8_t *room)
{
    const size_t len = STAILQ_FIRST(&flow->cells)->len;
    for (size_t at = 0; at < len; at += FLOW_QUEUE_CELL_LEN) {
        struct cell *cell = STAILQ_FIRST(&flow->cells);
        if (room != NULL)
            memcpy(room + at, cell->data, piece_len(len, at));
        STAILQ_REMOVE_HEAD(&flow->cells, link);
        STAILQ_INSERT_HEAD(&queue->free_cells, cell, link);
        flow->backlog--;
        queue->backlog--;
    }
}

static void drop_head(struct flow_queue *queue, struct flow *flow)
{
    queue->dropped(queue->context, STAILQ_FIRST(&flow->cells)->data);
    remove_head(queue, flow, NULL);
}

static size_t weight_of(const struct flow *flow)
{
    return flow->expedited ? EXPEDITED_WEIGHT : 1;
}

static long sparse_credit(const struct flow *flow)
{
    return QUANTUM_MIN * (long)weight_of(flow);
}

static long quantum_of(const struct flow_queue *queue, const struct flow *flow)
{
    const size_t share = FLOW_QUEUE_ROUND_LEN / queue->flow_count;
    return (long)((share > QUANTUM_MIN ? share : QUANTUM_MIN) * weight_of(flow));
}

/* The flow's backlog, relative to its weight. Small packets take as much room as large ones. */
static size_t share_of(const struct flow *flow)
{
    return flow->backlog * EXPEDITED_WEIGHT / weight_of(flow);
}

/* Drops from the flows that exceed the share, until the queue has no more than that many cells. */
static void trim(struct flow_queue *queue, size_t share, size_t cells)
{
    for (struct flow *flow = STAILQ_FIRST(&queue->round); flow != NULL && queue->backlog > cells;
         flow = STAILQ_NEXT(flow, link))
        while (share_of(flow) > share && queue->backlog > cells)
            drop_head(queue, flow);
}

void flow_queue_clear(struct flow_queue *queue)
{
    trim(queue, 0, 0);
}

/* RFC 8290 4.1 drops up to half of the largest flow. If that frees too little, the limit is halved again. */
static void relieve(struct flow_queue *queue)
{
    const size_t by_flows = queue->flow_count / FLOWS_PER_DROP;
    const size_t cells = FLOW_QUEUE_CELLS - (by_flows > OVERFLOW_DROPS ? by_flows : OVERFLOW_DROPS);
    size_t share = 0;
    for (const struct flow *flow = STAILQ_FIRST(&queue->round); flow != NULL; flow = STAILQ_NEXT(flow, link))
        if (share_of(flow) > share)
            share = share_of(flow);
    while (queue->backlog > cells) {
        share /= 2;
        trim(queue, share, cells);
    }
}

static void retire(struct flow_queue *queue, struct flow *flow)
{
    LIST_REMOVE(flow, in_bucket);
    queue->flow_count--;
    STAILQ_INSERT_HEAD(&queue->free_flows, flow, link);
}

static void unlist_empty(struct flow_list *sparse)
{
    struct flow_list kept = STAILQ_HEAD_INITIALIZER(kept);
    for (struct flow *flow; (flow = STAILQ_FIRST(sparse)) != NULL;) {
        STAILQ_REMOVE_HEAD(sparse, sparse_link);
        if (flow->backlog != 0)
            STAILQ_INSERT_TAIL(&kept, flow, sparse_link);
    }
    STAILQ_CONCAT(sparse, &kept);
}

/* When all flows are in use, at least half of them are empty. */
static void retire_empty(struct flow_queue *queue)
{
    struct flow_list kept = STAILQ_HEAD_INITIALIZER(kept);
    unlist_empty(&queue->expedited.flows);
    unlist_empty(&queue->sparse.flows);
    for (struct flow *flow; (flow = STAILQ_FIRST(&queue->round)) != NULL;) {
        STAILQ_REMOVE_HEAD(&queue->round, link);
        if (flow->backlog == 0)
            retire(queue, flow);
        else
            STAILQ_INSERT_TAIL(&kept, flow, link);
    }
    STAILQ_CONCAT(&queue->round, &kept);
}

static struct flow *find_or_add_flow(struct flow_queue *queue, uint64_t id, bool expedited)
{
    struct flow *flow = LIST_FIRST(&queue->buckets[id % BUCKET_COUNT]);
    for (; flow != NULL; flow = LIST_NEXT(flow, in_bucket))
        if (flow->id == id)
            return flow;
    if (STAILQ_EMPTY(&queue->free_flows) && queue->flows_touched == FLOW_MAX)
        retire_empty(queue);
    if ((flow = STAILQ_FIRST(&queue->free_flows)) != NULL)
        STAILQ_REMOVE_HEAD(&queue->free_flows, link);
    else
        flow = &queue->flows[queue->flows_touched++];
    *flow = (struct flow){.id = id, .expedited = expedited};
    flow->credit = sparse_credit(flow);
    STAILQ_INIT(&flow->cells);
    LIST_INSERT_HEAD(&queue->buckets[id % BUCKET_COUNT], flow, in_bucket);
    STAILQ_INSERT_TAIL(&queue->round, flow, link);
    queue->flow_count++;
    return flow;
}

static struct cell *take_cell(struct flow_queue *queue)
{
    struct cell *cell = STAILQ_FIRST(&queue->free_cells);
    if (cell != NULL) {
        STAILQ_REMOVE_HEAD(&queue->free_cells, link);
        return cell;
    }
    cell = &queue->cells[queue->cells_touched];
    cell->data = queue->data[queue->cells_touched++] + FLOW_QUEUE_MARGIN;
    return cell;
}

void flow_queue_push(struct flow_queue *queue, struct flow_id id, struct bytes packet,
                     const struct flow_note *note, uint64_t now_ms)
{
    assert(packet.len != 0 && packet.len <= FLOW_QUEUE_PACKET_MAX);
    if (queue->backlog + cells_for(packet.len) > FLOW_QUEUE_CELLS)
        relieve(queue);
    struct flow *flow = find_or_add_flow(queue, id.hash, id.expedited);
    if (flow->backlog == 0 && flow->credit > 0 && !flow->sparse) {
        struct flow_list *list = flow->expedited ? &queue->expedited.flows : &queue->sparse.flows;
        STAILQ_INSERT_TAIL(list, flow, sparse_link);
        flow->sparse = true;
        if (flow->credit > sparse_credit(flow))
            flow->credit = sparse_credit(flow);
    }
    for (size_t at = 0; at < packet.len; at += FLOW_QUEUE_CELL_LEN) {
        struct cell *cell = take_cell(queue);
        cell->queued_ms = now_ms;
        cell->len = packet.len;
        cell->note = *note;
        /* GCC would expand memcpy into a string instruction here, which is slower than the C library. */
        memmove(cell->data, packet.data + at, piece_len(packet.len, at));
        STAILQ_INSERT_TAIL(&flow->cells, cell, link);
        flow->backlog++;
        queue->backlog++;
    }
}

/* CoDel's control law: the interval, divided by the square root of the number of drops. */
static uint64_t drop_interval_us(uint32_t count)
{
    const uint64_t interval_us = (uint64_t)FLOW_QUEUE_INTERVAL_MS * US_PER_MS;
    const uint64_t square = interval_us * interval_us / count;
    uint64_t root = interval_us;
    while (root * root > square)
        root = (root + square / root) / 2;
    return root;
}

/* True if the flow's packets have waited longer than the target for a whole interval. Its last packet is no
 * standing queue. */
static bool is_congested(struct flow *flow, uint64_t now_ms)
{
    const struct cell *head = STAILQ_FIRST(&flow->cells);
    if (now_ms - head->queued_ms < FLOW_QUEUE_TARGET_MS || flow->backlog == cells_for(head->len)) {
        flow->codel.above_until_ms = 0;
        return false;
    }
    if (flow->codel.above_until_ms == 0)
        flow->codel.above_until_ms = now_ms + FLOW_QUEUE_INTERVAL_MS;
    return now_ms >= flow->codel.above_until_ms;
}

/* RFC 8289 5.5. At least one packet remains. */
static void shed(struct flow_queue *queue, struct flow *flow, uint64_t now_ms)
{
    struct codel *codel = &flow->codel;
    const uint64_t now_us = now_ms * US_PER_MS;
    if (!codel->dropping && is_congested(flow, now_ms)) {
        const uint32_t drops = codel->count - codel->last_count;
        const uint64_t resume_us = (uint64_t)RESUME_INTERVALS * FLOW_QUEUE_INTERVAL_MS * US_PER_MS;
        drop_head(queue, flow);
        codel->dropping = true;
        codel->count = codel->last_count = drops > 1 && now_us < codel->next_drop_us + resume_us ? drops : 1;
        codel->next_drop_us = now_us + drop_interval_us(codel->count);
    }
    while (codel->dropping && (codel->dropping = is_congested(flow, now_ms)) &&
           now_us >= codel->next_drop_us) {
        drop_head(queue, flow);
        codel->count += codel->count < UINT32_MAX;
        codel->next_drop_us += drop_interval_us(codel->count);
    }
}

static bool may_send(const struct flow *flow)
{
    return flow->credit > 0 && flow->backlog != 0;
}

/* The run is limited because only the round gives credit, and a stream of new flows would stop it. */
static struct flow *next_fast(struct fast_list *list, size_t run_max)
{
    struct flow *flow;
    while ((flow = STAILQ_FIRST(&list->flows)) != NULL && !may_send(flow)) {
        STAILQ_REMOVE_HEAD(&list->flows, sparse_link);
        flow->sparse = false;
    }
    if (flow != NULL && list->run++ < run_max)
        return flow;
    list->run = 0;
    return NULL;
}

/* Deficit round robin. Returns NULL if no flow has a packet. */
static struct flow *next_flow(struct flow_queue *queue)
{
    struct flow *flow = next_fast(&queue->expedited, EXPEDITED_WEIGHT);
    if (flow != NULL || (flow = next_fast(&queue->sparse, SPARSE_RUN_MAX)) != NULL)
        return flow;
    while ((flow = STAILQ_FIRST(&queue->round)) != NULL && !may_send(flow)) {
        STAILQ_REMOVE_HEAD(&queue->round, link);
        if (flow->credit > 0) {
            retire(queue, flow);
        } else {
            flow->credit += quantum_of(queue, flow);
            STAILQ_INSERT_TAIL(&queue->round, flow, link);
        }
    }
    return flow;
}

struct flow_packet flow_queue_pop(struct flow_queue *queue, uint8_t *room, uint64_t now_ms)
{
    struct flow *flow = next_flow(queue);
    if (flow == NULL)
        return (struct flow_packet){0};
    shed(queue, flow, now_ms);
    const struct cell *head = STAILQ_FIRST(&flow->cells);
    const bool in_one_cell = head->len <= FLOW_QUEUE_CELL_LEN;
    const struct flow_packet packet = {in_one_cell ? head->data : room + FLOW_QUEUE_MARGIN, head->len,
                                       head->note};
    flow->credit -= (long)packet.len;
    remove_head(queue, flow, in_one_cell ? NULL : packet.data);
    __builtin_prefetch(packet.data); /* A packet that has waited is no longer in the cache. */
    return packet;
}
