#include "cluster/services/services.h"

void services_clear_flag(void *flag, const struct apply_result *result)
{
    (void)result;
    if (flag != NULL)
        *(bool *)flag = false;
}

void services_broadcast(struct cluster *c, enum peer_message kind, struct bytes body)
{
    for (size_t i = 0; i < c->peers.count; i++)
        if (c->peers.list[i].connected)
            peers_send(c, c->peers.list[i].id, kind, body);
}
