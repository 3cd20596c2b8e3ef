/* learned_fuzz.c - the member's state file, including its server lists. */
#include <stdlib.h>

#include "gm-agent/member/exemptions.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct gm_config config;
    static struct learned learned;
    static struct exemptions exemptions;
    config = (struct gm_config){.group = identity_from_number(3333),
                                .servers = {{addr_v4(10, 1, 11, 2), 848}},
                                .server_count = 1,
                                .local = {addr_v4(10, 1, 13, 2), 848},
                                .learn_servers = true};
    struct gm_addresses addresses;
    gm_addresses_init(&addresses, &config);
    if (learned_decode(&learned, &addresses, (struct bytes){data, size}) != E_OK) {
        struct reader r = reader_over((struct bytes){data, size});
        server_list_read(&r, &learned.clusters[0]); /* A bare list has no checksum to get past. */
        if (r.err != E_OK)
            return 0;
        learned_extend_servers(&learned, &addresses);
    }
    exemptions_derive(&exemptions, &addresses, &learned);
    for (size_t i = 0; i < exemptions.count; i++) {
        const struct selector *s = &exemptions.entries[i].match;
        if ((s->src.bits < 32 || s->src_port == 0) && (s->dst.bits < 32 || s->dst_port == 0))
            abort(); /* Every exemption names one host and its port. */
    }
    return 0;
}
