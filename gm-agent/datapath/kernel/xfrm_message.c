/* xfrm_message.c - builders and parsers of XFRM netlink messages. */
#include "gm-agent/datapath/kernel/xfrm_message.h"

#include <arpa/inet.h>
#include <libmnl/libmnl.h>
#include <string.h>

struct auth_name {
    uint16_t auth;
    const char *name;
    uint16_t trunc_bits; /* RFC 4868: half of the hash */
};

static const struct auth_name auth_names[] = {
    {AUTH_HMAC_SHA1, "hmac(sha1)", 96}, /* RFC 2404 2 */
    {AUTH_HMAC_SHA256, "hmac(sha256)", 128},
    {AUTH_HMAC_SHA384, "hmac(sha384)", 192},
    {AUTH_HMAC_SHA512, "hmac(sha512)", 256},
};
static const char cbc_name[] = "cbc(aes)";
static const char gcm_name[] = "rfc4106(gcm(aes))";

/* XFRMA_ALG_CRYPT, _AUTH_TRUNC and _AEAD: name, lengths in bits, key. One layout serves all on the way in. */
struct algorithm {
    char name[XFRM_ALGORITHM_NAME_MAX];
    uint32_t icv_bits;
    struct bytes key;
};

static const struct auth_name *auth_by_number(uint16_t auth)
{
    for (size_t i = 0; i < sizeof(auth_names) / sizeof(auth_names[0]); i++)
        if (auth_names[i].auth == auth)
            return &auth_names[i];
    return NULL;
}

static bool is_ip(uint16_t family)
{
    return family == AF_INET || family == AF_INET6;
}

static void put_address(xfrm_address_t *out, const struct addr *addr)
{
    memcpy(out, addr->bytes, addr_len(addr));
}

static struct addr address_of(uint16_t family, const xfrm_address_t *raw)
{
    struct addr addr = {.family = (uint8_t)family};
    memcpy(addr.bytes, raw, addr_len(&addr));
    return addr;
}

static void no_limits(struct xfrm_lifetime_cfg *limits)
{
    limits->soft_byte_limit = limits->hard_byte_limit = XFRM_INF;
    limits->soft_packet_limit = limits->hard_packet_limit = XFRM_INF;
}

static void put_algorithms(struct nlmsghdr *message, const struct xfrm_sa *sa)
{
    union {
        struct xfrm_algo crypt;
        struct xfrm_algo_auth auth;
        struct xfrm_algo_aead aead;
        uint8_t room[sizeof(struct xfrm_algo_aead) + SECRET_LEN_MAX];
    } a;
    const struct auth_name *auth = auth_by_number(sa->suite.auth);
    memset(&a, 0, sizeof(a));
    if (sa->suite.transform != ESP_AES_CBC) {
        memcpy(a.aead.alg_name, gcm_name, sizeof(gcm_name));
        a.aead.alg_key_len = 8u * sa->key.len;
        a.aead.alg_icv_len = (uint32_t)(8 * esp_icv_len(&sa->suite));
        memcpy(a.room + sizeof(a.aead), sa->key.data, sa->key.len);
        mnl_attr_put(message, XFRMA_ALG_AEAD, sizeof(a.aead) + sa->key.len, &a);
    } else if (auth != NULL) {
        memcpy(a.auth.alg_name, auth->name, strlen(auth->name));
        a.auth.alg_key_len = 8u * sa->integrity.len;
        a.auth.alg_trunc_len = auth->trunc_bits;
        memcpy(a.room + sizeof(a.auth), sa->integrity.data, sa->integrity.len);
        mnl_attr_put(message, XFRMA_ALG_AUTH_TRUNC, sizeof(a.auth) + sa->integrity.len, &a);
        memset(&a, 0, sizeof(a));
        memcpy(a.crypt.alg_name, cbc_name, sizeof(cbc_name));
        a.crypt.alg_key_len = 8u * sa->key.len;
        memcpy(a.room + sizeof(a.crypt), sa->key.data, sa->key.len);
        mnl_attr_put(message, XFRMA_ALG_CRYPT, sizeof(a.crypt) + sa->key.len, &a);
    }
    secret_wipe(&a, sizeof(a));
}

static void put_sa_mark(struct nlmsghdr *message, const struct xfrm_sa *sa)
{
    const struct xfrm_mark mark = {sa->mark, sa->mark};
    if (sa->mark != 0)
        mnl_attr_put(message, XFRMA_MARK, sizeof(mark), &mark);
}

static void put_sa(struct nlmsghdr *message, const struct xfrm_sa *sa)
{
    struct xfrm_usersa_info *info = mnl_nlmsg_put_extra_header(message, sizeof(*info));
    put_address(&info->id.daddr, &sa->dst);
    put_address(&info->saddr, &sa->src);
    info->id.spi = htonl(sa->spi);
    info->id.proto = IPPROTO_ESP;
    no_limits(&info->lft);
    info->lft.hard_add_expires_seconds = sa->lifetime_s;
    info->lft.soft_add_expires_seconds = sa->later_s;
    info->reqid = sa->reqid;
    info->family = sa->dst.family;
    info->sel.user = sa->owner;
    info->mode = XFRM_MODE_TUNNEL;
    info->flags = sa->flags;
    /* No replay window: several senders share the numbers (RFC 3740). */
    put_algorithms(message, sa);
    if (sa->extra_flags != 0)
        mnl_attr_put_u32(message, XFRMA_SA_EXTRA_FLAGS, sa->extra_flags);
    put_sa_mark(message, sa);
    if (sa->mark != 0) {
        mnl_attr_put_u32(message, XFRMA_SET_MARK, 0);
        mnl_attr_put_u32(message, XFRMA_SET_MARK_MASK, sa->mark);
    }
}

static void put_sequence(struct nlmsghdr *message, uint32_t seq)
{
    const struct xfrm_replay_state state = {.oseq = seq};
    mnl_attr_put(message, XFRMA_REPLAY_VAL, sizeof(state), &state);
}

struct nlmsghdr *xfrm_build_sa(uint8_t buffer[XFRM_MESSAGE_MAX], const struct xfrm_sa *sa)
{
    struct nlmsghdr *message = netlink_begin(buffer, XFRM_MSG_NEWSA, NLM_F_CREATE | NLM_F_EXCL, NULL, 0);
    put_sa(message, sa);
    if (sa->first_sequence != 0)
        put_sequence(message, sa->first_sequence);
    return message;
}

static struct nlmsghdr *begin_event(uint8_t *buffer, uint16_t type, uint16_t flags, const struct addr *dst, uint32_t spi)
{
    struct xfrm_aevent_id id = {.sa_id = {.spi = htonl(spi), .family = dst->family, .proto = IPPROTO_ESP}};
    put_address(&id.sa_id.daddr, dst);
    return netlink_begin(buffer, type, flags, &id, sizeof(id));
}

struct nlmsghdr *xfrm_build_sequence_query(uint8_t buffer[XFRM_MESSAGE_MAX], const struct addr *dst, uint32_t spi)
{
    return begin_event(buffer, XFRM_MSG_GETAE, 0, dst, spi);
}

struct nlmsghdr *xfrm_build_sequence(uint8_t buffer[XFRM_MESSAGE_MAX], const struct addr *dst, uint32_t spi, uint32_t seq)
{
    struct nlmsghdr *message = begin_event(buffer, XFRM_MSG_NEWAE, NLM_F_REPLACE, dst, spi);
    put_sequence(message, seq);
    return message;
}

err_t xfrm_parse_sequence(uint32_t *out, const struct nlmsghdr *message)
{
    struct xfrm_replay_state state;
    if (message->nlmsg_type != XFRM_MSG_NEWAE)
        return E_UNEXPECTED;
    const struct bytes value = netlink_bytes(netlink_attribute(message, sizeof(struct xfrm_aevent_id), XFRMA_REPLAY_VAL));
    if (value.len < sizeof(state))
        return E_BAD_LENGTH;
    memcpy(&state, value.data, sizeof(state));
    *out = state.oseq;
    return E_OK;
}

struct nlmsghdr *xfrm_build_sa_lifetime(uint8_t buffer[XFRM_MESSAGE_MAX], const struct xfrm_sa *sa)
{
    struct nlmsghdr *message = netlink_begin(buffer, XFRM_MSG_UPDSA, 0, NULL, 0);
    put_sa(message, sa);
    return message;
}

struct nlmsghdr *xfrm_build_sa_delete(uint8_t buffer[XFRM_MESSAGE_MAX], const struct xfrm_sa *sa)
{
    struct nlmsghdr *message = netlink_begin(buffer, XFRM_MSG_DELSA, 0, NULL, 0);
    struct xfrm_usersa_id *id = mnl_nlmsg_put_extra_header(message, sizeof(*id));
    put_address(&id->daddr, &sa->dst);
    id->spi = htonl(sa->spi);
    id->family = sa->dst.family;
    id->proto = IPPROTO_ESP;
    put_sa_mark(message, sa);
    return message;
}

static void put_selector(struct xfrm_selector *out, const struct xfrm_policy *policy)
{
    put_address(&out->saddr, &policy->src.addr);
    put_address(&out->daddr, &policy->dst.addr);
    out->prefixlen_s = policy->src.bits;
    out->prefixlen_d = policy->dst.bits;
    out->proto = policy->protocol;
    out->sport = htons(policy->src_port);
    out->sport_mask = policy->src_port != 0 ? 0xffff : 0;
    out->dport = htons(policy->dst_port);
    out->dport_mask = policy->dst_port != 0 ? 0xffff : 0;
    out->ifindex = (int)policy->ifindex;
    out->user = policy->owner << 1 | policy->second; /* compared, and not looked at when a packet is matched */
    out->family = policy->dst.addr.family;
}

static void put_mark(struct nlmsghdr *message, const struct xfrm_policy *policy)
{
    const struct xfrm_mark mark = {policy->mark, UINT32_MAX};
    if (policy->mark != 0)
        mnl_attr_put(message, XFRMA_MARK, sizeof(mark), &mark);
}

static void fill_template(struct xfrm_user_tmpl *tmpl, const struct xfrm_policy *policy)
{
    memset(tmpl, 0, sizeof(*tmpl));
    put_address(&tmpl->id.daddr, &policy->tmpl_dst);
    put_address(&tmpl->saddr, &policy->tmpl_src);
    tmpl->id.spi = htonl(policy->tmpl_spi);
    tmpl->id.proto = IPPROTO_ESP;
    tmpl->family = policy->dst.addr.family;
    tmpl->reqid = policy->reqid;
    tmpl->mode = XFRM_MODE_TUNNEL;
    tmpl->optional = policy->optional;
    tmpl->aalgos = tmpl->ealgos = tmpl->calgos = ~0u;
}

static void put_template(struct nlmsghdr *message, const struct xfrm_policy *policy)
{
    struct xfrm_user_tmpl tmpl;
    fill_template(&tmpl, policy);
    mnl_attr_put(message, XFRMA_TMPL, sizeof(tmpl), &tmpl);
}

void xfrm_build_socket_policy(struct xfrm_socket_policy *out, const struct xfrm_sa *sa, uint8_t protocol)
{
    const struct xfrm_policy policy = {.src.addr.family = sa->dst.family,
                                       .dst.addr.family = sa->dst.family,
                                       .protocol = protocol,
                                       .tmpl_src = sa->src,
                                       .tmpl_dst = sa->dst,
                                       .tmpl_spi = sa->spi,
                                       .reqid = sa->reqid};
    memset(out, 0, sizeof(*out));
    put_selector(&out->info.sel, &policy);
    no_limits(&out->info.lft);
    out->info.dir = XFRM_POLICY_OUT;
    out->info.action = XFRM_POLICY_ALLOW;
    fill_template(&out->tmpl, &policy);
}

struct nlmsghdr *xfrm_build_policy(uint8_t buffer[XFRM_MESSAGE_MAX], const struct xfrm_policy *policy)
{
    struct nlmsghdr *message = netlink_begin(buffer, XFRM_MSG_UPDPOLICY, 0, NULL, 0);
    struct xfrm_userpolicy_info *info = mnl_nlmsg_put_extra_header(message, sizeof(*info));
    put_selector(&info->sel, policy);
    no_limits(&info->lft);
    info->priority = policy->priority;
    info->dir = policy->dir;
    info->action = policy->action == XFRM_DROP ? XFRM_POLICY_BLOCK : XFRM_POLICY_ALLOW;
    if (policy->action == XFRM_PROTECT)
        put_template(message, policy);
    put_mark(message, policy);
    return message;
}

struct nlmsghdr *xfrm_build_policy_delete(uint8_t buffer[XFRM_MESSAGE_MAX], const struct xfrm_policy *policy)
{
    struct nlmsghdr *message = netlink_begin(buffer, XFRM_MSG_DELPOLICY, 0, NULL, 0);
    struct xfrm_userpolicy_id *id = mnl_nlmsg_put_extra_header(message, sizeof(*id));
    put_selector(&id->sel, policy);
    id->dir = policy->dir;
    put_mark(message, policy);
    return message;
}

struct nlmsghdr *xfrm_build_dump(uint8_t buffer[XFRM_MESSAGE_MAX], uint16_t type)
{
    size_t id_len =
        type == XFRM_MSG_GETSA ? sizeof(struct xfrm_usersa_id) : sizeof(struct xfrm_userpolicy_id);
    return netlink_begin(buffer, type, NLM_F_DUMP, NULL, id_len);
}

/* The header has a fixed part of header_len octets with the key behind it. */
static err_t read_algorithm(const struct nlattr *attribute, size_t header_len, struct algorithm *out)
{
    const uint8_t *value = mnl_attr_get_payload(attribute);
    size_t len = mnl_attr_get_payload_len(attribute);
    uint32_t key_bits;
    if (len < header_len)
        return E_BAD_LENGTH;
    memcpy(out->name, value, sizeof(out->name));
    out->name[sizeof(out->name) - 1] = '\0';
    memcpy(&key_bits, value + sizeof(out->name), sizeof(key_bits));
    if (header_len > sizeof(struct xfrm_algo))
        memcpy(&out->icv_bits, value + sizeof(out->name) + sizeof(key_bits), sizeof(out->icv_bits));
    if (key_bits % 8 != 0 || key_bits / 8 > SECRET_LEN_MAX || key_bits / 8 != len - header_len)
        return E_BAD_LENGTH;
    out->key = (struct bytes){value + header_len, key_bits / 8};
    return E_OK;
}

static void take_crypt(struct xfrm_sa *sa, const struct algorithm *algorithm)
{
    if (strcmp(algorithm->name, cbc_name) != 0)
        return;
    sa->suite.transform = ESP_AES_CBC;
    sa->suite.key_bits = (uint16_t)(8 * algorithm->key.len);
}

static void take_auth(struct xfrm_sa *sa, const struct algorithm *algorithm)
{
    for (size_t i = 0; i < sizeof(auth_names) / sizeof(auth_names[0]); i++)
        if (strcmp(algorithm->name, auth_names[i].name) == 0 &&
            algorithm->icv_bits == auth_names[i].trunc_bits)
            sa->suite.auth = auth_names[i].auth;
}

static void take_aead(struct xfrm_sa *sa, const struct algorithm *algorithm)
{
    if (strcmp(algorithm->name, gcm_name) != 0 || algorithm->key.len < 4)
        return;
    sa->suite.transform = algorithm->icv_bits == 128  ? ESP_AES_GCM_16
                          : algorithm->icv_bits == 96 ? ESP_AES_GCM_12
                                                      : ESP_AES_GCM_8;
    sa->suite.key_bits = (uint16_t)(8 * (algorithm->key.len - 4)); /* the salt is not counted */
}

static err_t read_sa_attribute(struct xfrm_sa *sa, struct xfrm_sa_usage *usage, const struct nlattr *attribute)
{
    struct algorithm algorithm = {.icv_bits = 0};
    err_t err = E_OK;
    switch (mnl_attr_get_type(attribute)) {
    case XFRMA_ALG_CRYPT:
        err = read_algorithm(attribute, sizeof(struct xfrm_algo), &algorithm);
        if (err == E_OK && (err = secret_set(&sa->key, algorithm.key)) == E_OK)
            take_crypt(sa, &algorithm);
        return err;
    case XFRMA_ALG_AUTH_TRUNC:
        err = read_algorithm(attribute, sizeof(struct xfrm_algo_auth), &algorithm);
        if (err == E_OK && (err = secret_set(&sa->integrity, algorithm.key)) == E_OK)
            take_auth(sa, &algorithm);
        return err;
    case XFRMA_ALG_AEAD:
        err = read_algorithm(attribute, sizeof(struct xfrm_algo_aead), &algorithm);
        if (err == E_OK && (err = secret_set(&sa->key, algorithm.key)) == E_OK)
            take_aead(sa, &algorithm);
        return err;
    case XFRMA_REPLAY_VAL:
        if (mnl_attr_get_payload_len(attribute) < sizeof(struct xfrm_replay_state))
            return E_BAD_LENGTH;
        usage->sequence = ((const struct xfrm_replay_state *)mnl_attr_get_payload(attribute))->oseq;
        return E_OK;
    case XFRMA_MARK:
        if (mnl_attr_get_payload_len(attribute) != sizeof(struct xfrm_mark))
            return E_BAD_LENGTH;
        sa->mark = ((const struct xfrm_mark *)mnl_attr_get_payload(attribute))->v;
        return E_OK;
    case XFRMA_SA_EXTRA_FLAGS:
        if (mnl_attr_get_payload_len(attribute) != sizeof(uint32_t))
            return E_BAD_LENGTH;
        sa->extra_flags = mnl_attr_get_u32(attribute);
        return E_OK;
    default:
        return E_OK;
    }
}

/* Is the message long enough, and are the attributes behind its fixed part whole? */
static err_t check_frame(const struct nlmsghdr *message, size_t fixed)
{
    if (message->nlmsg_len < NLMSG_HDRLEN + NLMSG_ALIGN(fixed))
        return E_TRUNCATED;
    if (message->nlmsg_len % NLMSG_ALIGNTO != 0)
        return E_BAD_LENGTH; /* the kernel pads the last one too; libmnl would look beyond it */
    const uint8_t *end = (const uint8_t *)message + message->nlmsg_len;
    const struct nlattr *attribute;
    const uint8_t *reached = (const uint8_t *)message + NLMSG_HDRLEN + NLMSG_ALIGN(fixed);
    mnl_attr_for_each(attribute, message, fixed)
    {
        reached = (const uint8_t *)attribute + NLMSG_ALIGN(attribute->nla_len);
    }
    return reached >= end ? E_OK : E_BAD_LENGTH;
}

err_t xfrm_parse_sa(struct xfrm_sa *out, struct xfrm_sa_usage *usage, const struct nlmsghdr *message)
{
    memset(out, 0, sizeof(*out));
    memset(usage, 0, sizeof(*usage));
    if (message->nlmsg_type != XFRM_MSG_NEWSA)
        return E_UNEXPECTED;
    struct xfrm_usersa_info copy,
        *info = &copy; /* in a dump it stands at any multiple of 4, and has 64-bit parts */
    err_t err = check_frame(message, sizeof(copy));
    if (err != E_OK)
        return err;
    memcpy(&copy, mnl_nlmsg_get_payload(message), sizeof(copy));
    if (!is_ip(info->family) || info->id.proto != IPPROTO_ESP || info->mode != XFRM_MODE_TUNNEL)
        return E_UNEXPECTED;
    out->src = address_of(info->family, &info->saddr);
    out->dst = address_of(info->family, &info->id.daddr);
    out->spi = ntohl(info->id.spi);
    out->reqid = info->reqid;
    out->owner = info->sel.user;
    out->flags = info->flags;
    out->lifetime_s = info->lft.hard_add_expires_seconds;
    out->later_s = info->lft.soft_add_expires_seconds;
    usage->made_s = info->curlft.add_time;
    usage->packets = info->curlft.packets;
    usage->bytes = info->curlft.bytes;
    usage->replay = info->stats.replay;
    usage->integrity_failed = info->stats.integrity_failed;
    const struct nlattr *attribute;
    mnl_attr_for_each(attribute, message, sizeof(*info))
    {
        if ((err = read_sa_attribute(out, usage, attribute)) != E_OK)
            break;
    }
    if (err != E_OK)
        xfrm_sa_close(out);
    return err;
}

static err_t read_template(struct xfrm_policy *out, const struct nlattr *attribute)
{
    const struct xfrm_user_tmpl *tmpl = mnl_attr_get_payload(attribute);
    if (mnl_attr_get_payload_len(attribute) < sizeof(*tmpl))
        return E_BAD_LENGTH;
    if (mnl_attr_get_payload_len(attribute) != sizeof(*tmpl) || tmpl->family != out->dst.addr.family)
        return E_UNEXPECTED;
    out->tmpl_src = address_of(tmpl->family, &tmpl->saddr);
    out->tmpl_dst = address_of(tmpl->family, &tmpl->id.daddr);
    out->tmpl_spi = ntohl(tmpl->id.spi);
    out->reqid = tmpl->reqid;
    out->optional = tmpl->optional != 0;
    out->action = XFRM_PROTECT;
    return E_OK;
}

err_t xfrm_parse_policy(struct xfrm_policy *out, const struct nlmsghdr *message)
{
    memset(out, 0, sizeof(*out));
    if (message->nlmsg_type != XFRM_MSG_NEWPOLICY)
        return E_UNEXPECTED;
    struct xfrm_userpolicy_info copy, *info = &copy;
    err_t err = check_frame(message, sizeof(copy));
    if (err != E_OK)
        return err;
    memcpy(&copy, mnl_nlmsg_get_payload(message), sizeof(copy));
    unsigned bits = info->sel.family == AF_INET ? 32 : 128;
    if (!is_ip(info->sel.family) || info->sel.prefixlen_s > bits || info->sel.prefixlen_d > bits)
        return E_UNEXPECTED;
    out->dir = info->dir;
    out->src.addr = address_of(info->sel.family, &info->sel.saddr);
    out->dst.addr = address_of(info->sel.family, &info->sel.daddr);
    out->src.bits = info->sel.prefixlen_s;
    out->dst.bits = info->sel.prefixlen_d;
    out->protocol = info->sel.proto;
    out->src_port = ntohs(info->sel.sport);
    out->dst_port = ntohs(info->sel.dport);
    out->ifindex = (uint32_t)info->sel.ifindex;
    out->second = (info->sel.user & 1) != 0;
    out->owner = info->sel.user >> 1;
    out->priority = info->priority;
    out->action = info->action == XFRM_POLICY_BLOCK ? XFRM_DROP : XFRM_PASS;
    const struct nlattr *mark = netlink_attribute(message, sizeof(*info), XFRMA_MARK);
    const struct nlattr *tmpl = netlink_attribute(message, sizeof(*info), XFRMA_TMPL);
    if (netlink_bytes(mark).len == sizeof(struct xfrm_mark))
        out->mark = mnl_attr_get_u32(mark);
    return tmpl != NULL ? read_template(out, tmpl) : E_OK;
}

void xfrm_sa_close(struct xfrm_sa *sa)
{
    secret_wipe(sa, sizeof(*sa));
}

bool xfrm_sa_same_place(const struct xfrm_sa *a, const struct xfrm_sa *b)
{
    return a->spi == b->spi && addr_equal(&a->dst, &b->dst);
}

bool xfrm_sa_equal(const struct xfrm_sa *a, const struct xfrm_sa *b)
{
    return xfrm_sa_same_place(a, b) && addr_equal(&a->src, &b->src) && a->reqid == b->reqid &&
           a->mark == b->mark && a->owner == b->owner && a->flags == b->flags && a->extra_flags == b->extra_flags &&
           a->suite.transform == b->suite.transform && a->suite.key_bits == b->suite.key_bits &&
           a->suite.auth == b->suite.auth && secret_equal(secret_view(&a->key), secret_view(&b->key)) &&
           secret_equal(secret_view(&a->integrity), secret_view(&b->integrity));
}

bool xfrm_policy_same_place(const struct xfrm_policy *a, const struct xfrm_policy *b)
{
    return a->dir == b->dir && prefix_equal(&a->src, &b->src) && prefix_equal(&a->dst, &b->dst) &&
           a->protocol == b->protocol && a->src_port == b->src_port && a->dst_port == b->dst_port &&
           a->ifindex == b->ifindex && a->mark == b->mark && a->second == b->second && a->owner == b->owner;
}

bool xfrm_policy_equal(const struct xfrm_policy *a, const struct xfrm_policy *b)
{
    if (!xfrm_policy_same_place(a, b) || a->priority != b->priority || a->action != b->action)
        return false;
    return a->action != XFRM_PROTECT ||
           (a->optional == b->optional && addr_equal(&a->tmpl_src, &b->tmpl_src) &&
            addr_equal(&a->tmpl_dst, &b->tmpl_dst) && a->tmpl_spi == b->tmpl_spi && a->reqid == b->reqid);
}
