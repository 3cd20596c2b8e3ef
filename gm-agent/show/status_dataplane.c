/* status_dataplane.c - data plane counters: totals, per DSCP and per worker thread. */
#include "gm-agent/show/renderers.h"

#include <inttypes.h>
#include <stdio.h>

static void add_classes(FILE *f, const struct dscp_table *t)
{
    char name[DSCP_NAME_MAX];
    bool any = false;
    for (unsigned i = 0; i < DSCP_COUNT; i++) {
        if (t->out[i].packets == 0 && t->in[i].packets == 0)
            continue;
        any = true;
        fprintf(f,
                "    %-5s (%2u): #pkts encaps %" PRIu64 ", #bytes encaps %" PRIu64 ", #pkts decaps %" PRIu64
                ", #bytes decaps %" PRIu64 "\n",
                dscp_name((uint8_t)i, name), i, t->out[i].packets, t->out[i].octets, t->in[i].packets,
                t->in[i].octets);
    }
    if (!any)
        fprintf(f, "    none seen\n");
}

static void add_workers(FILE *f, const struct status_view *view)
{
    fprintf(f, "Threads : %zu\n", view->lane_count);
    for (size_t i = 0; i < view->lane_count; i++)
        fprintf(f, "    %2zu: #pkts encaps %" PRIu64 ", #pkts decaps %" PRIu64 ", %s\n", i + 1,
                view->lanes[i].out, view->lanes[i].in,
                view->lanes[i].sends ? "sends and receives" : "receives");
    fprintf(f, "Queue drops : outbound %" PRIu64 ", inbound %" PRIu64 "\n",
            view->counters[DP_QUEUE_DROP_OUT].count, view->counters[DP_QUEUE_DROP_IN].count);
}

/* The table follows IOS. The agent does not count tagged packets or internal errors, so those rows show 0. */
static void add_table(FILE *f, const struct datapath_counter *c)
{
    static const struct {
        const char *send, *receive;
        int sent, received; /* a counter ID, or -1 if there is no counter */
    } rows[] = {
        {"encrypt", "decrypt", DP_ENCRYPT, DP_DECRYPT},
        {"tagged (send)", "untagged (rcv)", -1, -1},
        {"no sa (send)", "invalid sa (rcv)", DP_NO_KEY, DP_INVALID_SPI},
        {"encaps fail (send)", "decap fail (rcv)", DP_SEND_ERROR, DP_MALFORMED},
        {"invalid prot (rcv)", "verify fail (rcv)", DP_NOT_IPSEC, DP_VERIFY_ERROR},
        {"not tagged (send)", "not untagged (rcv)", -1, -1},
        {"internal err (send)", "internal err (rcv)", -1, -1},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++)
        fprintf(f, "    #pkts %-19s: %-11" PRIu64 " #pkts %-19s: %" PRIu64 "\n", rows[i].send,
                rows[i].sent < 0 ? 0 : c[rows[i].sent].count, rows[i].receive,
                rows[i].received < 0 ? 0 : c[rows[i].received].count);
}

void status_dataplane_text(FILE *f, const struct status_view *view)
{
    fprintf(f, "Data-plane statistics for group %s:\n", view->agent->config->group_name);
    add_table(f, view->counters);
    fprintf(f, "Data path : %s\n", view->backend);
    fprintf(f, "#pkts encaps : %" PRIu64 ", #pkts decaps : %" PRIu64 "\n", view->counters[DP_ENCAPS].count,
            view->counters[DP_DECAPS].count);
    fprintf(f, "Classes (DSCP) of cleartext packets:\n");
    if (view->has_dscp)
        add_classes(f, &view->dscp);
    else
        fprintf(f, "    not counted by this data path\n");
    if (view->lane_count != 0)
        add_workers(f, view);
}

static json_t *direction(const struct dscp_count table[DSCP_COUNT])
{
    char name[DSCP_NAME_MAX];
    json_t *list = json_array();
    for (unsigned i = 0; i < DSCP_COUNT; i++)
        if (table[i].packets != 0)
            json_array_append_new(list, json_pack("{s:i, s:s, s:I, s:I}", "dscp", (int)i, "name",
                                                  dscp_name((uint8_t)i, name), "packets",
                                                  (json_int_t)table[i].packets, "octets",
                                                  (json_int_t)table[i].octets));
    return list;
}

json_t *status_dataplane_json(const struct status_view *view)
{
    json_t *threads = json_array();
    for (size_t i = 0; i < view->lane_count; i++)
        json_array_append_new(threads,
                              json_pack("{s:I, s:I, s:b}", "encaps", (json_int_t)view->lanes[i].out, "decaps",
                                        (json_int_t)view->lanes[i].in, "sends", view->lanes[i].sends));
    json_t *dscp = view->has_dscp ? json_pack("{s:o, s:o}", "encaps", direction(view->dscp.out), "decaps",
                                              direction(view->dscp.in))
                                  : json_null();
    return json_pack("{s:s, s:o, s:o}", "backend", view->backend, "dscp", dscp, "threads", threads);
}
