/* handover_fuzz.c - a handover without its checksum, which the target adds. The member is that of the unit tests. */
#include <stdlib.h>
#include <string.h>

#include "gm-agent/member/handover.h"
#include "proto/crypto/prf.h"

enum { NOW_MS = 1001000 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void use_and_hand_over(struct agent *agent)
{
    static uint8_t encoded[HANDOVER_LEN_MAX];
    const struct gm_config *config = agent->config;
    struct writer w = writer_over(encoded, sizeof(encoded));
    struct datapath_state state;
    handover_encode(&w, agent, NOW_MS);
    tek_table_advance(&agent->keys.teks, NOW_MS);
    agent_datapath_state(agent, &state);
    agent_close(agent);
    agent_init(agent, config, &rng_system, datapath_user_check);
    if (writer_end(&w) != E_OK || handover_restore(agent, writer_bytes(&w), NOW_MS) != E_OK)
        abort();
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct gm_config config;
    static struct agent agent;
    config = (struct gm_config){.group = identity_from_number(3333),
                                .servers = {{addr_v4(10, 1, 11, 2), 848}},
                                .server_count = 1,
                                .local = {addr_v4(10, 1, 20, 2), 848}};
    uint8_t *sealed = malloc(size + HANDOVER_DIGEST_LEN);
    if (sealed == NULL || secret_set(&config.psk, bytes_of_text("the secret of this member")) != E_OK ||
        hash_parts(HASH_SHA256, &(struct bytes){data, size}, 1, sealed + size) != E_OK)
        abort();
    if (size != 0)
        memcpy(sealed, data, size);
    agent_init(&agent, &config, &rng_system, datapath_user_check);
    if (handover_restore(&agent, (struct bytes){sealed, size + HANDOVER_DIGEST_LEN}, NOW_MS) == E_OK)
        use_and_hand_over(&agent);
    else if (agent.keys.teks.count != 0)
        abort();
    agent_close(&agent);
    free(sealed);
    return 0;
}
