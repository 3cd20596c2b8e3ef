#include "proto/gikev2/gsa_message.h"

#include <netinet/in.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "proto/gdoi/entry_list.h"
#include "proto/gdoi/lineage_message.h"
#include "proto/gikev2/gsa_payload.h"

void gsa_build_put(struct payload_chain *chain)
{
    payload_put(chain, IKE2_PAYLOAD_VENDOR, vendor_id_bytes(VENDOR_QUORATE_BUILD));
}

struct vendor_build gsa_build_of(const struct payload_list *payloads)
{
    for (const struct payload *p = payloads->items; p < payloads->items + payloads->count; p++)
        if (p->type == IKE2_PAYLOAD_VENDOR && vendor_id_classify(p->body) == VENDOR_QUORATE_BUILD)
            return vendor_build_read(p->body);
    return (struct vendor_build){0};
}

void gsa_request_encode(struct writer *w, const struct gsa_request *request)
{
    struct payload_chain chain = ike2_body_begin(w);
    struct id_payload id = identity_as_payload(&request->group);
    uint32_t count = htonl(request->sender_ids);
    size_t begun = payload_begin(&chain, IKE2_PAYLOAD_IDG);
    id_payload_encode(w, &id);
    payload_end(&chain, begun);
    if (request->sender_ids != 0)
        ike2_notify_put(&chain, IKE2_N_GROUP_SENDER, (struct bytes){(const uint8_t *)&count, sizeof(count)});
    gsa_build_put(&chain);
}

/* SAg is ignored: a group has one policy, which a member either supports or refuses. */
err_t gsa_request_decode(struct gsa_request *out, const struct payload_list *payloads)
{
    struct id_payload id;
    struct bytes data;
    uint16_t error = ike2_error_find(payloads);
    *out = (struct gsa_request){.level = gsa_build_of(payloads).level,
                                .leaves = error == IKE2_N_REGISTRATION_FAILED ||
                                          error == IKE2_N_NO_PROPOSAL_CHOSEN};
    if (ike2_notify_find(payloads, IKE2_N_GROUP_SENDER, &data)) {
        struct reader r = reader_over(data);
        uint32_t count = read_u32(&r);
        if (data.len != 0 && reader_end(&r) != E_OK)
            return E_BAD_LENGTH;
        out->sender_ids = (uint16_t)MIN(MAX(count, 1), UINT16_MAX);
    }
    err_t err = id_payload_decode(&id, ike2_payload(payloads, IKE2_PAYLOAD_IDG));
    return err == E_OK ? identity_from_payload(&out->group, &id) : err;
}

/* What RFC 9838 cannot express; see docs/protocols/gikev2.md. */
static void put_terms(struct payload_chain *chain, const struct push_content *content)
{
    uint8_t data[32 + ENTRY_LIST_LEN_MAX];
    struct writer w = writer_over(data, sizeof(data));
    const struct group_policy *policy = content->policy;
    write_u32(&w, content->seq);
    if (policy != NULL && policy->tek_count != 0) {
        write_u8(&w, (uint8_t)policy->mode);
        write_u16(&w, policy->time.attribute);
        write_u32(&w, policy->time.window_ms);
        write_u64(&w, policy->time.pseudotime_us);
        entry_list_encode(&w, policy->selectors, policy->selector_count);
    }
    ike2_notify_put(chain, IKE2_N_GROUP_TERMS, writer_bytes(&w));
}

static void put_tek_replay(struct payload_chain *chain, const struct group_policy *policy)
{
    uint8_t data[POLICY_TEK_MAX * (4 + TEK_REPLAY_LEN)];
    struct writer w = writer_over(data, sizeof(data));
    for (const struct tek *tek = policy->teks; tek < policy->teks + policy->tek_count; tek++) {
        if (tek->replay.format == REPLAY_UNSPECIFIED)
            continue;
        write_u32(&w, tek->spi);
        tek_replay_write(&w, &tek->replay);
    }
    if (w.len != 0)
        ike2_notify_put(chain, IKE2_N_TEK_REPLAY, writer_bytes(&w));
}

static void put_delete(struct payload_chain *chain, const struct push_delete *del)
{
    uint32_t spi = htonl(del->tek_spi);
    if (del->protocol == SAT_ESP)
        ike2_delete_put(chain, IKE2_PROTO_ESP, (struct bytes){(const uint8_t *)&spi, sizeof(spi)});
    else
        ike2_delete_put(chain, IKE2_PROTO_GIKE_UPDATE, BYTES_OF(del->kek_spi));
}

err_t gsa_content_put(struct payload_chain *chain, const struct push_content *content, struct bytes wrap_key,
                      bool is_rekey)
{
    if (content->policy != NULL) {
        size_t begun = payload_begin(chain, IKE2_PAYLOAD_GSA);
        err_t err = gsa_encode(content->policy, is_rekey, chain->w);
        payload_end(chain, begun);
        begun = payload_begin(chain, IKE2_PAYLOAD_KD);
        if (err == E_OK)
            err = kd_encode(content->policy, wrap_key, chain->w);
        payload_end(chain, begun);
        if (err != E_OK)
            return err;
        lineage_put(chain, IKE2_PAYLOAD_VENDOR, &content->policy->lineage);
        put_tek_replay(chain, content->policy);
    }
    put_terms(chain, content);
    if (content->confirm)
        ike2_notify_put(chain, IKE2_N_CONFIRM_KEYS, (struct bytes){0});
    for (size_t i = 0; i < content->delete_count; i++)
        put_delete(chain, &content->deletes[i]);
    return writer_end(chain->w);
}

/* The list replaces the traffic selectors of the GSA payload, and every key serves all of it. */
static err_t take_terms(struct push_received *out, struct bytes data)
{
    struct group_policy *policy = &out->policy;
    struct reader r = reader_over(data);
    out->seq = read_u32(&r);
    if (policy->tek_count == 0)
        return r.err;
    uint8_t mode = read_u8(&r);
    policy->time.attribute = read_u16(&r);
    policy->time.window_ms = read_u32(&r);
    policy->time.pseudotime_us = read_u64(&r);
    reader_require(&r, mode <= GROUP_MODE_RECEIVE_ONLY && policy->time.window_ms <= REPLAY_WINDOW_MS_MAX &&
                           (policy->time.attribute == 0) == (policy->time.window_ms == 0));
    if (r.err != E_OK)
        return r.err;
    policy->mode = (enum group_mode)mode;
    memset(policy->selectors, 0, sizeof(policy->selectors));
    for (size_t i = 0; i < policy->tek_count; i++)
        memset(policy->teks[i].covers, 0, sizeof(policy->teks[i].covers));
    return entry_list_decode(policy->selectors, &policy->selector_count, read_rest(&r));
}

static err_t take_tek_replay(struct group_policy *policy, struct bytes data, const char **refusal)
{
    struct reader r = reader_over(data);
    while (r.err == E_OK && reader_left(&r) != 0) {
        const uint32_t spi = read_u32(&r);
        group_policy_read_replay(policy, spi, &r);
    }
    if (r.err != E_OK)
        *refusal = "the anti-replay terms of the TEK are not supported";
    return r.err;
}

/* A zero or empty SPI stands for all SAs of the protocol. */
static err_t add_delete(struct push_received *out, uint8_t protocol, struct bytes spi)
{
    static const uint8_t zeros[KEK_SPI_LEN];
    struct push_delete del = {.protocol = protocol,
                              .all = bytes_equal(spi, bytes_slice(BYTES_OF(zeros), 0, spi.len))};
    struct reader r = reader_over(del.all ? (struct bytes){0} : spi);
    if (!del.all && protocol == SAT_ESP)
        del.tek_spi = read_u32(&r);
    else if (!del.all)
        read_into(&r, del.kek_spi, KEK_SPI_LEN);
    if (out->delete_count == PUSH_DELETE_MAX)
        return E_LIMIT;
    out->deletes[out->delete_count++] = del;
    return reader_end(&r);
}

static err_t take_delete(struct push_received *out, struct bytes content)
{
    struct ike2_delete del;
    err_t err = ike2_delete_decode(&del, content);
    for (size_t i = 0; err == E_OK && i < MAX(del.count, 1u); i++) {
        struct bytes spi = bytes_slice(del.spis, i * del.spi_len, del.protocol != 0 ? del.spi_len : 0);
        if (del.protocol == IKE2_PROTO_ESP || del.protocol == 0)
            err = add_delete(out, SAT_ESP, spi);
        if (err == E_OK && (del.protocol == IKE2_PROTO_GIKE_UPDATE || del.protocol == 0))
            err = add_delete(out, 0, spi);
    }
    return err;
}

static err_t take_policy(struct group_policy *policy, const struct payload_list *payloads,
                         struct bytes wrap_key, bool is_rekey, const char **refusal)
{
    if (payload_count(payloads, IKE2_PAYLOAD_GSA) != 1 || payload_count(payloads, IKE2_PAYLOAD_KD) != 1)
        return E_MISSING;
    if (ike2_notify_find(payloads, IKE2_N_USE_TRANSPORT_MODE, NULL)) {
        *refusal = "transport mode is not supported";
        return E_UNSUPPORTED;
    }
    err_t err = gsa_decode(policy, ike2_payload(payloads, IKE2_PAYLOAD_GSA), refusal);
    if (err == E_OK)
        err = kd_decode(policy, ike2_payload(payloads, IKE2_PAYLOAD_KD), wrap_key, refusal);
    if (err != E_OK)
        return err;
    if (is_rekey) /* Sender IDs are assigned only by a registration. */
        return policy->sid_count == 0 ? E_OK : E_UNEXPECTED;
    return !policy->has_kek || (policy->kek.sig_hash != HASH_NONE && policy->kek.public_len != 0) ? E_OK
                                                                                                  : E_MISSING;
}

err_t gsa_content_decode(struct push_received *out, const struct payload_list *payloads,
                         struct bytes wrap_key, bool is_rekey)
{
    const char *refusal = "";
    struct bytes terms;
    out->has_policy =
        !is_rekey ||
        payload_count(payloads, IKE2_PAYLOAD_GSA) + payload_count(payloads, IKE2_PAYLOAD_KD) != 0;
    err_t err = out->has_policy ? take_policy(&out->policy, payloads, wrap_key, is_rekey, &refusal) : E_OK;
    if (err == E_OK && ike2_notify_find(payloads, IKE2_N_GROUP_TERMS, &terms))
        err = take_terms(out, terms);
    if (err == E_OK && ike2_notify_find(payloads, IKE2_N_TEK_REPLAY, &terms))
        err = take_tek_replay(&out->policy, terms, &refusal);
    if (!is_rekey)
        out->policy.lineage = lineage_find(payloads, IKE2_PAYLOAD_VENDOR);
    out->confirm = ike2_notify_find(payloads, IKE2_N_CONFIRM_KEYS, NULL);
    for (const struct payload *p = payloads->items; err == E_OK && p < payloads->items + payloads->count; p++)
        if (p->type == IKE2_PAYLOAD_DELETE)
            err = take_delete(out, p->body);
    if (err != E_OK)
        push_received_close(out);
    snprintf(out->refusal, sizeof(out->refusal), "%s", refusal);
    return err;
}

err_t gsa_content_receive(struct push_received *out, const struct ike2_sa *sa,
                          const struct ike2_message *message)
{
    struct secret wrap_key = {0};
    err_t err = ike2_sa_wrap_key(sa, &wrap_key);
    if (err == E_OK)
        err = gsa_content_decode(out, &message->payloads, secret_view(&wrap_key),
                                 message->header.exchange == IKE2_GSA_INBAND_REKEY);
    secret_close(&wrap_key);
    return err;
}
