/* bootstrap_fuzz.c - bootstrap messages, with and without a valid HMAC, and entries of the peer list. */
#include <stdlib.h>
#include <string.h>

#include "cluster/join/bootstrap.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static const struct secret secret = {6, "shared"};

static void require(bool condition)
{
    if (!condition)
        abort();
}

static err_t store(void *context, const uint8_t initiator[NODE_ID_LEN])
{
    (void)context;
    (void)initiator;
    return E_OK;
}

/* Returns whether the message advanced the bootstrap. Nonce and list digest stay zero, so that the fuzzer can match them. */
static bool advances(struct bytes message, size_t self)
{
    struct bootstrap b = {.list = {.count = 2, .self = self}, .id = {1}, .store_pledge = store};
    uint8_t reply[BOOTSTRAP_MESSAGE_LEN];
    size_t peer = 1 - self;
    secret_copy(&b.secret, &secret);
    if (bootstrap_reply(&b, message, reply) == E_OK)
        require(bootstrap_is_message(BYTES_OF(reply)));
    bootstrap_receive(&b, peer, message);
    return bootstrap_round_end(&b, &peer) != BOOTSTRAP_WAIT || bootstrap_has_pledged(&b);
}

static void fuzz_message(struct bytes input)
{
    struct bootstrap_message message;
    uint8_t authentic[BOOTSTRAP_MESSAGE_LEN];
    err_t err = bootstrap_message_decode(&message, &secret, input);
    require(err == E_OK || (!advances(input, 0) && !advances(input, 1)));
    if (err != E_AUTH)
        return;
    require(bootstrap_message_encode(&message, &secret, authentic) == E_OK);
    require(memcmp(authentic, input.data, sizeof(authentic) - JOIN_MAC_LEN) == 0);
    require(!advances(BYTES_OF(authentic), 0) || message.kind == BOOTSTRAP_EMPTY);
    require(!advances(BYTES_OF(authentic), 1) || message.kind == BOOTSTRAP_QUERY);
}

static void fuzz_host(struct bytes input)
{
    char text[2 * HOST_PORT_TEXT_MAX] = "";
    struct host_port first, second;
    if (input.len == 0 || input.len >= sizeof(text))
        return;
    memcpy(text, input.data, input.len);
    if (host_port_parse(&first, text, 8481) != E_OK)
        return;
    require(host_port_parse(&second, host_port_format(&first, text), 0) == E_OK);
    require(host_port_compare(&first, &second) == 0);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    fuzz_message((struct bytes){data, size});
    fuzz_host((struct bytes){data, size});
    return 0;
}
