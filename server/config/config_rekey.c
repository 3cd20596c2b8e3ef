/* config_rekey.c - how rekeys of a group travel: by which way, how often, and when their keys are used. */
#include "server/config/config.h"

static const char *const rekey_names[] = {
    "transport",        "address",      "port",           "retransmit_s",
    "retransmit_count", "activation_s", "deactivation_s", NULL};
static const char *const transport_words[] = {"unicast", "multicast", NULL};

static err_t read_delays(const struct conf_node *node, struct group_config *out, struct conf_error *error)
{
    uint32_t activation = out->activation_s;
    uint32_t deactivation = out->deactivation_s;
    err_t err = conf_u32(node, "activation_s", false, 0, DELAY_MAX_S, &activation, error);
    if (err == E_OK)
        err = conf_u32(node, "deactivation_s", false, 0, DELAY_MAX_S, &deactivation, error);
    if (err == E_OK && deactivation < activation)
        return conf_fail(
            node, error,
            "rekey.deactivation_s: expected at least activation_s (%u), found %u (RFC 6407 5.4.1)",
            activation, deactivation);
    out->activation_s = (uint16_t)activation;
    out->deactivation_s = (uint16_t)deactivation;
    return err;
}

/* Groups that routers forward for members of any source: 224.0.0.0/24 stays on its link (RFC 5771 4), and
 * 232.0.0.0/8 is joined for one source alone (RFC 4607), which a cluster of key servers is not. */
static err_t check_group(const struct conf_node *node, const struct addr *group, struct conf_error *error)
{
    char text[ADDR_TEXT_MAX];
    const char *why = NULL;
    if (group->family != AF_INET || !addr_is_multicast(group))
        why = "an IPv4 multicast address, such as 239.1.1.1";
    else if (group->bytes[0] == 224 && group->bytes[1] == 0 && group->bytes[2] == 0)
        why = "a routable multicast group (outside 224.0.0.0/24)";
    else if (group->bytes[0] == 232)
        why = "an any-source multicast group (outside 232.0.0.0/8)";
    if (why == NULL)
        return E_OK;
    return conf_fail(node, error, "rekey.address: expected %s, found %s", why, addr_format(group, text));
}

/* Multicast is repeated always and acknowledged only where "ack" asks for it in so many words: thousands of
 * members would answer at once. */
static err_t read_transport(const struct conf_node *group, const struct conf_node *node,
                            struct group_config *out, struct conf_error *error)
{
    const struct conf_node *kek = NULL;
    unsigned transport = 0;
    uint32_t port = GDOI_PORT;
    struct addr address = {0};
    err_t err = conf_word(node, "transport", false, transport_words, &transport, error);
    if (err == E_OK)
        err = conf_addr(node, "address", transport == 1, &address, error);
    if (err == E_OK)
        err = conf_u32(node, "port", false, 1, UINT16_MAX, &port, error);
    if (err != E_OK)
        return err;
    if (transport == 0 && (address.family != 0 || port != GDOI_PORT))
        return conf_fail(node, error, "rekey.%s: requires transport \"multicast\"",
                         address.family != 0 ? "address" : "port");
    if (transport == 0)
        return E_OK;
    if (out->retransmit_count == 0)
        return conf_fail(node, error,
                         "rekey.retransmit_count: expected at least 1 with transport \"multicast\"");
    out->rekey_group = (struct endpoint){address, (uint16_t)port};
    err = conf_group(group, "kek", &kek, error);
    if (err == E_OK && !conf_has(kek, "ack"))
        out->ack = KEK_ACK_NONE;
    return err == E_OK ? check_group(node, &address, error) : err;
}

err_t config_rekey_read(const struct conf_node *group, struct group_config *out, struct conf_error *error)
{
    const struct conf_node *node = NULL;
    uint32_t period_min = out->short_lifetimes ? 1 : RETRANSMIT_MIN_S;
    err_t err = conf_group(group, "rekey", &node, error);
    if (err == E_OK && node != NULL)
        err = conf_only(node, rekey_names, error);
    if (err == E_OK)
        err = conf_u32(node, "retransmit_s", false, period_min, RETRANSMIT_MAX_S, &out->retransmit_s, error);
    if (err == E_OK)
        err =
            conf_u32(node, "retransmit_count", false, 0, RETRANSMIT_COUNT_MAX, &out->retransmit_count, error);
    if (err == E_OK)
        err = read_delays(node, out, error);
    if (err == E_OK)
        err = read_transport(group, node, out, error);
    return err;
}
