#include "tests/sim/product/revocation/keyring.h"

#include <stdlib.h>
#include <string.h>

#include "tests/sim/product/sim.h"

enum { EXCHANGE_OFFSET = 18 };

static struct known_key *find_or_add(struct keyring *ring, struct bytes material, uint32_t spi)
{
    uint64_t id = sim_hash(material.data, material.len, 0);
    for (size_t i = 0; i < ring->key_count; i++)
        if (ring->keys[i].id == id)
            return &ring->keys[i];
    if (ring->key_count == KEYRING_KEY_MAX)
        abort();
    ring->keys[ring->key_count] = (struct known_key){.id = id, .spi = spi};
    return &ring->keys[ring->key_count++];
}

static struct known_key *note_kek(struct keyring *ring, const struct kek *kek, bool gikev2)
{
    struct known_key *key = find_or_add(ring, BYTES_OF(kek->spi), check_short_spi(kek->spi));
    if (key->forms[gikev2] != NULL)
        return key;
    struct push_member *form = key->forms[gikev2] = sim_alloc(sizeof(*form));
    if (gikev2)
        form->kek = *kek;
    else if (push_member_open(form, kek, 0, false) != E_OK)
        abort();
    return key;
}

/* An eavesdropper would ignore the signature. The product's decoder does not, so it is offered every signing key. */
static err_t open_push(const struct keyring *ring, const struct push_member *form, struct bytes datagram,
                       struct push_received *out)
{
    uint8_t plain[ISAKMP_MESSAGE_MAX];
    struct push_member other = *form;
    err_t err = push_member_open_message(form, datagram, plain, out);
    for (size_t i = ring->key_count; i-- > 0 && err == E_BAD_SIGNATURE;) {
        if (ring->keys[i].forms[0] != NULL) {
            other.verify = ring->keys[i].forms[0]->verify;
            err = push_member_open_message(&other, datagram, plain, out);
        }
    }
    return err;
}

static bool decrypt(struct keyring *ring, struct recorded_rekey *rekey, struct known_key *key)
{
    struct bytes datagram = {rekey->data, rekey->len};
    bool gikev2 = gikev2_is_rekey(datagram);
    struct push_member *form = key->forms[gikev2];
    if (form == NULL || memcmp(datagram.data, form->kek.spi, KEK_SPI_LEN) != 0)
        return false;
    struct push_received message = {0};
    struct group_policy *policy = &message.policy;
    err_t err = gikev2 ? gikev2_open_rekey(&form->kek, &ring->reassembly, datagram, &message)
                       : open_push(ring, form, datagram, &message);
    if (err == E_BAD_SIGNATURE) /* No party knows its signing key yet. */
        return false;
    if (err != E_OK && err != E_AGAIN) { /* A rekey that stayed unread could hide a leak. */
        fprintf(stderr, "cannot read a rekey under KEK %08x: %s\n", key->spi, err_text(err));
        abort();
    }
    rekey->under = key;
    for (size_t i = 0; i < policy->tek_count; i++)
        rekey->carries[rekey->carried++] =
            find_or_add(ring, secret_view(&policy->teks[i].key), policy->teks[i].spi);
    if (policy->has_kek && policy->kek.public_len == 0) { /* The signing key is unchanged. */
        policy->kek.public_len = form->kek.public_len;
        memcpy(policy->kek.public_key, form->kek.public_key, form->kek.public_len);
    }
    if (policy->has_kek)
        rekey->carries[rekey->carried++] = note_kek(ring, &policy->kek, gikev2);
    push_received_close(&message);
    return true;
}

/* Passes keys on to the holders of the KEK that they were sent under, until nothing changes. */
static void propagate(struct keyring *ring)
{
    for (bool changed = true; changed;) {
        changed = false;
        for (struct recorded_rekey *rekey = ring->rekeys; rekey < ring->rekeys + ring->rekey_count; rekey++) {
            for (size_t i = 0; i < ring->key_count && rekey->under == NULL; i++)
                changed |= decrypt(ring, rekey, &ring->keys[i]);
            for (size_t i = 0; rekey->under != NULL && i < rekey->carried; i++) {
                changed |= (rekey->under->holders & ~rekey->carries[i]->holders) != 0;
                rekey->carries[i]->holders |= rekey->under->holders;
            }
        }
    }
}

const struct known_key *keyring_add_tek(struct keyring *ring, const struct tek *tek, int party)
{
    struct known_key *key = find_or_add(ring, secret_view(&tek->key), tek->spi);
    key->holders |= 1U << party;
    return key;
}

const struct known_key *keyring_add_kek(struct keyring *ring, const struct kek *kek, bool gikev2, int party)
{
    struct known_key *key = note_kek(ring, kek, gikev2);
    key->holders |= 1U << party;
    propagate(ring);
    return key;
}

void keyring_overhear(struct keyring *ring, struct bytes datagram)
{
    if (datagram.len < ISAKMP_HEADER_LEN ||
        !(ike2_is_version(datagram) ? gikev2_is_rekey(datagram)
                                    : datagram.data[EXCHANGE_OFFSET] == EXCHANGE_PUSH))
        return;
    for (size_t i = 0; i < ring->rekey_count; i++)
        if (bytes_equal(datagram, (struct bytes){ring->rekeys[i].data, ring->rekeys[i].len}))
            return;
    if (ring->rekey_count == KEYRING_REKEY_MAX)
        abort();
    ring->rekeys[ring->rekey_count++] =
        (struct recorded_rekey){.data = sim_copy(datagram), .len = datagram.len};
    propagate(ring);
}
