#include "tools/coop-learn/learn.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* The IV of the next message of an exchange is the last block of the one before (RFC 2409 appendix B). */
struct exchange {
    uint32_t message_id; /* 0: free */
    uint8_t iv[CIPHER_BLOCK_MAX];
};

struct session {
    bool used;
    uint64_t begun_ms, sent_ms;
    struct main_mode mm; /* until it is established */
    struct isakmp_sa sa;
    bool established;
    uint8_t cookie_i[COOKIE_LEN];
    uint8_t *asked, *said; /* the last message of phase 1 that came, and what was answered */
    size_t asked_len, said_len;
    struct exchange exchanges[LEARN_EXCHANGES_MAX];
    size_t next_exchange;
};

struct learn {
    struct learn_terms terms;
    struct secret psk;
    struct ike_policy policy;
    struct session sessions[LEARN_PEERS_MAX][LEARN_SAS_MAX];
    uint8_t reply[ISAKMP_MESSAGE_MAX];
    uint8_t plain[ISAKMP_MESSAGE_MAX];
};

static void close_session(struct session *s)
{
    main_mode_close(&s->mm);
    isakmp_sa_close(&s->sa);
    free(s->asked);
    free(s->said);
    *s = (struct session){0};
}

/* Strong ones first. What routers have by default is weak; nothing but a laboratory's group is told here. */
static err_t add_suites(struct ike_policy *policy)
{
    static const char *const hashes[] = {"sha256", "sha1"}, *const ciphers[] = {"aes256", "aes128", "3des"},
                             *const groups[] = {"ecp256", "modp2048", "modp1536", "modp1024"};
    char text[IKE_SUITE_TEXT_MAX];
    err_t err = E_OK;
    *policy = (struct ike_policy){.legacy = true, .lifetime_s = IKE_LIFETIME_DEFAULT_S};
    for (size_t i = 0; i < ARRAY_LEN(hashes) * ARRAY_LEN(ciphers) * ARRAY_LEN(groups) && err == E_OK; i++) {
        size_t rest = i / ARRAY_LEN(groups);
        snprintf(text, sizeof(text), "%s-%s-%s", ciphers[rest % ARRAY_LEN(ciphers)],
                 hashes[rest / ARRAY_LEN(ciphers)], groups[i % ARRAY_LEN(groups)]);
        err = ike_policy_add(policy, text);
    }
    return err;
}

err_t learn_open(struct learn **out, const struct learn_terms *terms)
{
    struct learn *learn = calloc(1, sizeof(*learn));
    if (learn == NULL)
        return E_NO_MEMORY;
    learn->terms = *terms;
    err_t err = secret_set(&learn->psk, terms->psk);
    if (err == E_OK)
        err = add_suites(&learn->policy);
    if (err != E_OK) {
        learn_free(learn);
        return err;
    }
    *out = learn;
    return E_OK;
}

void learn_free(struct learn *learn)
{
    if (learn == NULL)
        return;
    for (size_t i = 0; i < LEARN_PEERS_MAX; i++)
        for (size_t k = 0; k < LEARN_SAS_MAX; k++)
            close_session(&learn->sessions[i][k]);
    secret_close(&learn->psk);
    secret_wipe(learn->plain, sizeof(learn->plain));
    free(learn);
}

static struct session *new_session(struct learn *learn, size_t peer, uint64_t now_ms)
{
    struct session *s = &learn->sessions[peer][0];
    for (size_t i = 0; i < LEARN_SAS_MAX; i++) {
        struct session *one = &learn->sessions[peer][i];
        if (!one->used || (s->used && one->begun_ms < s->begun_ms))
            s = one;
    }
    close_session(s);
    s->begun_ms = s->sent_ms = now_ms;
    return s;
}

static struct mm_params params_of(const struct learn *learn, size_t peer)
{
    return (struct mm_params){.policy = &learn->policy,
                              .psk = secret_view(&learn->psk),
                              .local_id = identity_from_addr(&learn->terms.local),
                              .peer_id = identity_from_addr(&learn->terms.peers[peer]),
                              .doi = learn->terms.doi,
                              .rng = learn->terms.rng};
}

static err_t keep(uint8_t **data, size_t *len, struct bytes from)
{
    uint8_t *copy = malloc(from.len + 1);
    if (copy == NULL)
        return E_NO_MEMORY;
    if (from.len != 0)
        memcpy(copy, from.data, from.len);
    free(*data);
    *data = copy;
    *len = from.len;
    return E_OK;
}

/* One event of main mode with the computations that it asks for. */
static err_t step(struct learn *learn, struct session *s, const struct mm_event *event, struct bytes *reply)
{
    struct mm_effects out;
    struct writer w = writer_over(learn->reply, sizeof(learn->reply));
    err_t err = main_mode_step(&s->mm, event, &w, &out);
    while (out.compute) {
        struct mm_job job = out.job;
        mm_job_run(&job);
        const struct mm_event done = {.kind = MM_EVENT_JOB_DONE, .job = &job};
        w = writer_over(learn->reply, sizeof(learn->reply));
        err = main_mode_step(&s->mm, &done, &w, &out);
    }
    *reply = out.send ? writer_bytes(&w) : (struct bytes){0};
    if (out.established) {
        main_mode_take_sa(&s->mm, &s->sa);
        s->established = true;
    }
    return err;
}

static struct session *find(struct learn *learn, size_t peer, const struct isakmp_header *header)
{
    for (size_t i = 0; i < LEARN_SAS_MAX; i++) {
        struct session *s = &learn->sessions[peer][i];
        if (s->used && memcmp(s->cookie_i, header->cookie_i, COOKIE_LEN) == 0)
            return s;
    }
    return NULL;
}

static void phase1(struct learn *learn, struct bytes datagram, uint64_t now_ms, struct learn_seen *seen,
                   struct bytes *reply)
{
    struct session *s = find(learn, seen->peer, &seen->header);
    if (s == NULL) {
        struct mm_params params = params_of(learn, seen->peer);
        if (!cookie_is_zero(seen->header.cookie_r)) {
            seen->err = E_BAD_COOKIE;
            return;
        }
        s = new_session(learn, seen->peer, now_ms);
        seen->err = main_mode_responder_init(&s->mm, &params);
        if (seen->err != E_OK)
            return;
        s->used = true;
        memcpy(s->cookie_i, seen->header.cookie_i, COOKIE_LEN);
    }
    if (bytes_equal(datagram, (struct bytes){s->asked, s->asked_len})) {
        *reply = (struct bytes){s->said, s->said_len}; /* the answer was lost */
        return;
    }
    if (s->established)
        return;
    const struct mm_event event = {.kind = MM_EVENT_DATAGRAM, .datagram = datagram, .now_s = now_ms / 1000};
    seen->err = step(learn, s, &event, reply);
    if (seen->err == E_OK)
        seen->err = keep(&s->asked, &s->asked_len, datagram);
    if (seen->err == E_OK)
        seen->err = keep(&s->said, &s->said_len, *reply);
    s->sent_ms = now_ms;
    seen->established = s->established;
    seen->suite = s->sa.suite;
    seen->doi = s->sa.doi;
}

static struct exchange *exchange_of(struct session *s, uint32_t message_id)
{
    for (size_t i = 0; i < LEARN_EXCHANGES_MAX; i++)
        if (s->exchanges[i].message_id == message_id)
            return &s->exchanges[i];
    struct exchange *e = &s->exchanges[s->next_exchange++ % LEARN_EXCHANGES_MAX];
    e->message_id = 0;
    return e;
}

static enum learn_hash look_at_hash(const struct session *s, const struct learn_seen *seen)
{
    struct payload_list list;
    if (payload_list_decode(&list, seen->header.next_payload, seen->clear) != E_OK || list.count == 0)
        return HASH_OTHER;
    if (list.items[0].type != PAYLOAD_HASH)
        return HASH_MISSING;
    size_t from = list.items[0].whole.len;
    struct bytes rest = bytes_slice(seen->clear, from, list.consumed - from),
                 padded = bytes_slice(seen->clear, from, seen->clear.len);
    if (isakmp_sa_check_hash(&s->sa, seen->header.message_id, &rest, 1, list.items[0].body) == E_OK)
        return HASH_GOOD;
    return isakmp_sa_check_hash(&s->sa, seen->header.message_id, &padded, 1, list.items[0].body) == E_OK
               ? HASH_PADDED
               : HASH_OTHER;
}

/* Signs of life get their answer, or the other side gives us up. */
static void answer_dpd(struct learn *learn, const struct session *s, struct bytes body,
                       struct learn_seen *seen, struct bytes *reply)
{
    struct informational info;
    uint32_t message_id;
    uint8_t *plain = malloc(body.len);
    if (plain == NULL || informational_open(&s->sa, &seen->header, body, plain, &info) != E_OK) {
        free(plain);
        return;
    }
    free(plain);
    seen->dpd = info.kind == INFO_DPD_REQUEST || info.kind == INFO_DPD_ACK;
    struct writer w = writer_over(learn->reply, sizeof(learn->reply));
    if (info.kind == INFO_DPD_REQUEST &&
        rng_fill(learn->terms.rng, (uint8_t *)&message_id, sizeof(message_id)) == E_OK &&
        informational_dpd(&s->sa, message_id | 1, true, info.dpd_seq, &w) == E_OK)
        *reply = writer_bytes(&w);
}

static void protected_message(struct learn *learn, struct bytes body, struct learn_seen *seen,
                              struct bytes *reply)
{
    struct session *s = find(learn, seen->peer, &seen->header);
    if (s == NULL || !s->established) {
        seen->err = E_BAD_COOKIE;
        return;
    }
    struct exchange *e = exchange_of(s, seen->header.message_id);
    uint8_t iv[CIPHER_BLOCK_MAX];
    memcpy(iv, e->iv, sizeof(iv));
    if (e->message_id == 0)
        seen->err = isakmp_sa_exchange_iv(&s->sa, seen->header.message_id, iv);
    if (seen->err == E_OK)
        seen->err = isakmp_sa_open(&s->sa, iv, body, learn->plain, &seen->clear);
    if (seen->err != E_OK)
        return;
    seen->opened = true;
    seen->hash = look_at_hash(s, seen);
    e->message_id = seen->header.message_id;
    memcpy(e->iv, iv, sizeof(iv));
    if (seen->header.exchange == EXCHANGE_INFORMATIONAL && seen->hash == HASH_GOOD)
        answer_dpd(learn, s, body, seen, reply);
}

err_t learn_datagram(struct learn *learn, const struct addr *from, struct bytes datagram, uint64_t now_ms,
                     struct learn_seen *seen, struct bytes *reply)
{
    struct bytes body;
    *seen = (struct learn_seen){0};
    *reply = (struct bytes){0};
    while (seen->peer < learn->terms.peer_count && !addr_equal(from, &learn->terms.peers[seen->peer]))
        seen->peer++;
    if (seen->peer == learn->terms.peer_count)
        return E_NOT_AUTHORIZED;
    err_t err = isakmp_header_decode(&seen->header, &body, datagram);
    if (err != E_OK)
        return err;
    if ((seen->header.flags & ISAKMP_FLAG_ENCRYPTED) == 0) {
        seen->opened = true;
        seen->clear = body;
    }
    if (seen->header.exchange == EXCHANGE_MAIN)
        phase1(learn, datagram, now_ms, seen, reply);
    else if (!seen->opened)
        protected_message(learn, body, seen, reply);
    return E_OK;
}

static bool begin(struct learn *learn, size_t peer, uint64_t now_ms, struct bytes *datagram)
{
    struct mm_params params = params_of(learn, peer);
    const struct mm_event start = {.kind = MM_EVENT_START};
    struct session *s = new_session(learn, peer, now_ms);
    if (main_mode_initiator_init(&s->mm, &params) != E_OK || step(learn, s, &start, datagram) != E_OK ||
        keep(&s->said, &s->said_len, *datagram) != E_OK) {
        close_session(s);
        return false;
    }
    s->used = true;
    memcpy(s->cookie_i, s->mm.sa.cookie_i, COOKIE_LEN);
    return true;
}

bool learn_tick(struct learn *learn, uint64_t now_ms, size_t *peer, struct bytes *datagram)
{
    for (*peer = 0; *peer < learn->terms.peer_count && learn->terms.begin; (*peer)++) {
        struct session *open = NULL;
        bool up = false;
        for (size_t i = 0; i < LEARN_SAS_MAX; i++) {
            struct session *s = &learn->sessions[*peer][i];
            up |= s->established;
            if (s->used && !s->established && now_ms - s->begun_ms < LEARN_BEGIN_MS)
                open = s;
        }
        if (up)
            continue;
        if (open == NULL)
            return begin(learn, *peer, now_ms, datagram);
        if (now_ms - open->sent_ms >= LEARN_REPEAT_MS && open->said_len != 0) {
            open->sent_ms = now_ms;
            *datagram = (struct bytes){open->said, open->said_len};
            return true;
        }
    }
    return false;
}
