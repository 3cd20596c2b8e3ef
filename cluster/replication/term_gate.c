#include <stdlib.h>
#include <string.h>

#include "cluster/node/node.h"

bool cluster_term_is_saved(const struct cluster *c)
{
    return c->term.saved == c->term.changes;
}

static void withhold(struct term_gate *gate, const struct raft_node_message *message)
{
    uint8_t *body = gate->count < WITHHELD_MAX ? malloc(message->body.len) : NULL;
    if (body == NULL)
        return;
    memcpy(body, message->body.data, message->body.len);
    gate->withheld[gate->count] = (struct withheld_message){gate->changes, *message, body};
    gate->withheld[gate->count++].message.body.data = body;
}

void cluster_term_take(struct cluster *c, const struct raft_node_update *update)
{
    if (update->term_changed && (update->term != c->meta.term || update->vote != c->meta.vote)) {
        c->meta.term = update->term;
        c->meta.vote = update->vote;
        c->term.changes++;
        raft_node_saving_term(c->node, cluster_mono_ms(c), true);
    }
    for (size_t i = 0; i < update->message_count; i++) {
        if (cluster_term_is_saved(c))
            cluster_send_raft(c, &update->messages[i]);
        else
            withhold(&c->term, &update->messages[i]);
    }
}

void cluster_term_saved(struct cluster *c, uint64_t change)
{
    struct term_gate *gate = &c->term;
    size_t sent = 0;
    gate->saved = change;
    raft_node_saving_term(c->node, cluster_mono_ms(c), !cluster_term_is_saved(c));
    for (; sent < gate->count && gate->withheld[sent].change <= change; sent++) {
        if (!c->dead && !c->stopping && (c->conditions & RAFT_SUSPENDED) == 0)
            cluster_send_raft(c, &gate->withheld[sent].message);
        free(gate->withheld[sent].body);
    }
    gate->count -= sent;
    memmove(gate->withheld, gate->withheld + sent, gate->count * sizeof(gate->withheld[0]));
}

void cluster_term_close(struct cluster *c)
{
    while (c->term.count > 0)
        free(c->term.withheld[--c->term.count].body);
}
