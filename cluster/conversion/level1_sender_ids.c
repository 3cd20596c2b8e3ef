#include "cluster/conversion/level1_sender_ids.h"

err_t level1_sid_draw(struct group_record *r, uint16_t wanted, uint32_t *first)
{
    /* The sender ID length has changed and its rekey is still due. The member retries. */
    if (r->tek_count == 0 || r->teks[r->tek_count - 1].sid_bits != r->config.sid_bits)
        return E_STALE;
    uint32_t room = (uint32_t)1 << r->config.sid_bits;
    if (r->next_sid > room || wanted > room - r->next_sid)
        return E_FULL;
    *first = r->next_sid;
    r->next_sid += wanted;
    return E_OK;
}
