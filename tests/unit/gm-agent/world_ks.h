/* world_ks.h - the key servers of world.h, which alone includes this file. They run the real main mode and
 * GROUPKEY-PULL responders, and misbehave as the flags in struct ks specify. */
#ifndef TESTS_UNIT_GM_AGENT_WORLD_KS_H
#define TESTS_UNIT_GM_AGENT_WORLD_KS_H

static inline struct bytes world_psk(bool wrong)
{
    return bytes_of_text(wrong ? "another secret" : "the secret of this member");
}

static inline const struct group_policy *ks_policy(const struct ks *ks)
{
    return ks->old_policy != NULL ? ks->old_policy : &ks->world->policy;
}

static inline uint32_t ks_seq(const struct ks *ks)
{
    return ks->old_policy != NULL ? ks->old_seq : ks->world->seq;
}

static inline void ks_reply(struct ks *ks, const struct endpoint *to, struct bytes request,
                            struct bytes reply)
{
    assert_ok(answer_cache_put(&ks->cache, request, reply));
    world_send(ks->world, &ks->address, to, reply);
}

/* Strips the vendor IDs from main mode message 1, leaving only its SA payload. */
static inline struct bytes ks_without_vendors(struct bytes message, uint8_t out[ISAKMP_MESSAGE_MAX])
{
    /* Bytes 30 and 31 hold the length of the SA payload, which comes first. */
    size_t len = ISAKMP_HEADER_LEN + ((size_t)message.data[30] << 8 | message.data[31]);
    memcpy(out, message.data, len);
    out[ISAKMP_HEADER_LEN] = PAYLOAD_NONE;
    struct writer w = writer_over(out, ISAKMP_MESSAGE_MAX);
    w.len = len;
    isakmp_message_end(&w, 0);
    return writer_bytes(&w);
}

static inline void ks_main_mode(struct ks *ks, const struct endpoint *from,
                                const struct isakmp_header *header, struct bytes datagram)
{
    struct world *w = ks->world;
    uint8_t buffer[ISAKMP_MESSAGE_MAX];
    struct writer reply = writer_over(buffer, sizeof(buffer));
    if (cookie_is_zero(header->cookie_r)) {
        if (ks->unprotected_refusal) {
            assert_ok(informational_clear_notify(header, DOI_GDOI, NOTIFY_NO_PROPOSAL_CHOSEN, &reply));
            world_send(w, &ks->address, from, writer_bytes(&reply));
            return;
        }
        main_mode_close(&ks->mm);
        answer_cache_close(&ks->cache);
        memset(&ks->cache, 0, sizeof(ks->cache));
        ks->exchanges++;
        struct mm_params params = {.policy = &w->ike,
                                   .psk = ks->own == NULL ? world_psk(ks->wrong_psk) : (struct bytes){0},
                                   .own = ks->own,
                                   .trust = ks->trust,
                                   .local_id = identity_from_addr(&ks->address.addr),
                                   .rng = &w->net_rng};
        assert_ok(main_mode_responder_init(&ks->mm, &params));
    }
    struct mm_effects effects = {0};
    uint8_t stripped[ISAKMP_MESSAGE_MAX];
    struct bytes request = ks->third_party && cookie_is_zero(header->cookie_r)
                               ? ks_without_vendors(datagram, stripped)
                               : datagram;
    struct mm_event event = {.kind = MM_EVENT_DATAGRAM, .datagram = request, .now_s = WORLD_NOW_S};
    if (main_mode_step(&ks->mm, &event, &reply, &effects) != E_OK)
        return;
    if (effects.compute) {
        struct mm_job job = effects.job;
        mm_job_run(&job);
        struct mm_event done = {.kind = MM_EVENT_JOB_DONE, .job = &job};
        err_t err = main_mode_step(&ks->mm, &done, &reply, &effects);
        if (err != E_OK && effects.send) {
            world_send(w, &ks->address, from, writer_bytes(&reply)); /* This is an unprotected error. */
            return;
        }
        assert_ok(err);
    }
    if (effects.send)
        ks_reply(ks, from, datagram, writer_bytes(&reply));
    if (effects.established) {
        isakmp_sa_close(&ks->sa);
        main_mode_take_sa(&ks->mm, &ks->sa);
    }
}

static inline void ks_pull(struct ks *ks, const struct endpoint *from, const struct isakmp_header *header,
                           struct bytes datagram)
{
    struct world *w = ks->world;
    struct gdoi_dialect dialect = {0};
    uint8_t plain[ISAKMP_MESSAGE_MAX], buffer[ISAKMP_MESSAGE_MAX];
    struct writer reply = writer_over(buffer, sizeof(buffer));
    if (!ks->sa.established || memcmp(header->cookie_i, ks->sa.cookie_i, COOKIE_LEN) != 0)
        return;
    if (ks->pull.state == PULL_S_OFFERED && header->message_id == ks->pull.message_id) {
        if (pull_server_confirm(&ks->pull, &ks->sa, datagram, plain) != E_OK)
            return;
        struct group_policy policy = *ks_policy(ks);
        if (policy.sid_bits != 0) {
            policy.sid_count = 1;
            policy.sids[0] = w->sid + 1 + ks->registered;
        }
        if (pull_server_deliver(&ks->pull, &ks->sa, &policy, ks_seq(ks), &reply) != E_OK)
            return;
        ks->registered++;
        ks_reply(ks, from, datagram, writer_bytes(&reply));
        group_policy_close(&policy);
        return;
    }
    pull_server_close(&ks->pull); /* The member has started a new exchange. */
    if (pull_server_request(&ks->pull, &ks->sa, datagram, plain) != E_OK)
        return;
    if (ks->refuses || ks->deferrals != 0) {
        const uint16_t refusal = ks->no_quorum ? NOTIFY_NO_PROPOSAL_CHOSEN : NOTIFY_INVALID_ID_INFORMATION;
        const uint16_t type = ks->refuses ? refusal : NOTIFY_INVALID_SPI;
        ks->deferrals -= !ks->refuses;
        assert_ok(informational_notify(&ks->sa, 77, type, (struct bytes){0}, &reply));
        world_send(w, &ks->address, from, writer_bytes(&reply));
        return;
    }
    assert_ok(pull_server_offer(&ks->pull, &ks->sa, &w->net_rng, ks_policy(ks), &dialect, &reply));
    ks_reply(ks, from, datagram, writer_bytes(&reply));
}

static inline void ks_ack(struct ks *ks, struct bytes datagram)
{
    struct world *w = ks->world;
    struct push_ack ack;
    if (push_ack_decode(&ack, datagram) != E_OK) {
        w->acks.bad++;
        return;
    }
    for (size_t i = 0; i < w->ack_kek_count; i++) {
        struct push_ack_key key = {0};
        if (memcmp(w->ack_keks[i].spi, ack.spi, KEK_SPI_LEN) != 0)
            continue;
        assert_ok(push_ack_key_derive(&key, &w->ack_keks[i]));
        err_t err = push_ack_verify(&key, datagram);
        push_ack_key_close(&key);
        if (err == E_OK && addr_equal(&ack.member, &w->config.local.addr)) {
            w->acks.count++;
            w->acks.last_seq = ack.seq;
            w->acks.last_ms = w->now_ms;
            return;
        }
    }
    w->acks.bad++;
}

static inline void ks_report(struct ks *ks, const struct endpoint *from, struct bytes data)
{
    struct world *w = ks->world;
    uint8_t body[REPORT_ANSWER_LEN_MAX], buffer[REPORT_ANSWER_LEN_MAX + 512];
    struct writer body_writer = writer_over(body, sizeof(body)), reply = writer_over(buffer, sizeof(buffer));
    assert_false(ks->third_party);
    assert_ok(member_report_decode(&ks->report, data));
    assert_true(identity_equal(&ks->report.group, &w->config.group));
    ks->reports++;
    struct report_answer answer = {.number = ks->report.number,
                                   .seq = ks_seq(ks),
                                   .no_quorum = ks->no_quorum,
                                   .register_again = ks->requests_registration,
                                   .wall_s = (uint64_t)(WORLD_NOW_S - ks->ahead_s)};
    memcpy(answer.kek_spi, ks_policy(ks)->kek.spi, KEK_SPI_LEN);
    answer.cluster = w->cluster;
    report_answer_encode(&body_writer, &answer);
    assert_ok(informational_notify(&ks->sa, 1 + ks->reports, NOTIFY_REPORT_ANSWER, writer_bytes(&body_writer),
                                   &reply));
    world_send(w, &ks->address, from, writer_bytes(&reply));
}

static inline void ks_datagram(struct ks *ks, const struct endpoint *from, struct bytes datagram)
{
    struct world *w = ks->world;
    struct isakmp_header header;
    struct bytes body, cached;
    assert_ok(isakmp_header_decode(&header, &body, datagram));
    bool first = header.exchange == EXCHANGE_MAIN && cookie_is_zero(header.cookie_r);
    if (first && answer_cache_look(&ks->cache, datagram, &cached) == ANSWER_NEW && w->attempt_count < 1000)
        w->attempts_ms[w->attempt_count++] = w->now_ms;
    if (ks->dead)
        return;
    if (answer_cache_look(&ks->cache, datagram, &cached) == ANSWER_RESEND) {
        world_send(w, &ks->address, from, cached);
        return;
    }
    if (header.exchange == EXCHANGE_MAIN)
        ks_main_mode(ks, from, &header, datagram);
    else if (header.exchange == EXCHANGE_PULL)
        ks_pull(ks, from, &header, datagram);
    else if (header.exchange == EXCHANGE_PUSH_ACK)
        ks_ack(ks, datagram);
    else if (header.exchange == EXCHANGE_INFORMATIONAL) {
        uint8_t plain[ISAKMP_MESSAGE_MAX];
        struct informational info = {0};
        struct quarantine refusal;
        if (!ks->sa.established || informational_open(&ks->sa, &header, body, plain, &info) != E_OK)
            return;
        if (info.kind == INFO_DELETE_SA)
            ks->deletes++;
        if (info.kind == INFO_NOTIFY && info.notify_type == NOTIFY_MEMBER_REPORT)
            ks_report(ks, from, info.data);
        ks->cluster_refusals += info.kind == INFO_NOTIFY && info.notify_type == NOTIFY_CLUSTER_REFUSED;
        if (info.kind == INFO_NOTIFY && info.notify_type == NOTIFY_POLICY_REFUSED) {
            assert_ok(quarantine_decode(&refusal, info.data));
            assert_true(identity_equal(&refusal.group, &w->config.group));
            memcpy(ks->refusal, refusal.reason, sizeof(ks->refusal));
            ks->refusals++;
        }
    }
}

#endif
