#include "cluster/keys/tek_runway.h"

#include "cluster/keys/key_material.h"
#include "cluster/keys/tek_follow.h"
#include "cluster/keys/timing.h"
#include "storage/record_part.h"

size_t tek_runway_wanted(const struct group_config *config)
{
    return config->sid_bits != 0 ? 0 : config->runway;
}

size_t tek_runway_usable(const struct group_record *r)
{
    size_t count = 0;
    while (count < r->runway_count && count < tek_runway_wanted(&r->config) &&
           suite_equal(&r->runway[count].suite, &r->config.suite) &&
           r->runway[count].lifetime_s == r->config.tek_lifetime_s)
        count++;
    return count;
}

bool tek_runway_is_due(const struct group_record *r)
{
    if (!r->has_kek || r->tek_count == 0)
        return false;
    size_t wanted = tek_runway_wanted(&r->config);
    return r->runway_count != wanted || tek_runway_usable(r) != wanted;
}

const struct tek_record *tek_runway_find(const struct group_record *r, uint32_t spi)
{
    for (size_t i = 0; i < r->runway_count; i++)
        if (r->runway[i].spi == spi)
            return &r->runway[i];
    return NULL;
}

/* Returns when key i is due for renewal if it starts at start_ms. */
static uint64_t renewal_ms(const struct group_record *r, size_t i, uint64_t start_ms)
{
    const struct tek_record tek = {.created_ms = start_ms, .lifetime_s = r->runway[i].lifetime_s};
    return timing_tek_renewal_ms(r, &tek);
}

uint64_t tek_runway_start_ms(const struct group_record *r, size_t i)
{
    uint64_t start_ms = timing_tek_renewal_ms(r, &r->teks[r->tek_count - 1]);
    for (size_t k = 0; k <= i; k++) {
        if (k < r->runway_count && r->runway[k].created_ms != 0)
            start_ms = r->runway[k].created_ms; /* A peer's key keeps the peer's schedule. */
        if (k < i)
            start_ms = renewal_ms(r, k, start_ms);
    }
    return start_ms;
}

uint64_t tek_runway_end_ms(const struct group_record *r, size_t count)
{
    if (count == 0)
        return tek_end_ms(&r->teks[r->tek_count - 1]);
    return tek_runway_start_ms(r, count - 1) + 1000 * (uint64_t)r->runway[count - 1].lifetime_s;
}

/* Most members fetch key i only just before its predecessor expires, so no member may send with it sooner. A
 * message has one activation delay, which must reach that far, and which applies only to its last key. */
static bool is_released(const struct group_record *r, size_t i, uint64_t now_ms)
{
    return tek_runway_start_ms(r, i) <= now_ms &&
           timing_until_s(tek_runway_end_ms(r, i), now_ms) <= KEYS_DELAY_S_MAX &&
           (i == 0 || timing_switch_ms(&r->config, tek_runway_end_ms(r, i - 1)) <= now_ms);
}

size_t tek_runway_list(const struct group_record *r, enum ks_contact contact, uint64_t now_ms,
                       struct tek_record out[RUNWAY_MAX])
{
    size_t usable = contact == CONTACT_MINORITY && r->tek_count > 0 ? tek_runway_usable(r) : 0, count = 0;
    for (; count < usable && is_released(r, count, now_ms); count++) {
        out[count] = r->runway[count];
        out[count].created_ms = tek_runway_start_ms(r, count);
    }
    return count;
}

const struct tek_record *tek_runway_next(const struct group_record *r, uint64_t now_ms, bool keep_start,
                                         uint64_t *created_ms)
{
    size_t usable = r->tek_count > 0 ? tek_runway_usable(r) : 0;
    for (size_t i = 0; i < usable; i++) {
        uint64_t start_ms = tek_runway_start_ms(r, i);
        if (renewal_ms(r, i, start_ms) <= now_ms)
            continue; /* Its slot has passed without a rekey. */
        *created_ms = start_ms <= now_ms || keep_start ? start_ms : now_ms;
        return &r->runway[i];
    }
    return NULL;
}

static err_t append_new_tek(const struct ks_state *state, const struct ks_group *group,
                            const struct wrap_key *wrap, const struct rng *rng, struct cmd_runway_set *c)
{
    struct tek clear;
    struct tek_record *tek = &c->teks[c->count];
    err_t err = key_material_new_tek(state, group, false, wrap, rng, tek, &clear);
    secret_close(&clear.key);
    secret_close(&clear.integrity);
    for (size_t i = 0; i < c->count && err == E_OK; i++)
        if (c->teks[i].spi == tek->spi)
            err = E_CRYPTO; /* A repeated SPI suggests a broken random number generator. */
    c->count++;
    return err;
}

err_t tek_runway_refill(const struct ks_state *state, uint32_t group_id, const struct wrap_key *wrap,
                        const struct rng *rng, uint64_t now_ms, struct command *out)
{
    const struct ks_group *group = ks_state_group(state, group_id);
    *out = (struct command){.type = CMD_RUNWAY_SET, .time_ms = now_ms};
    if (group == NULL)
        return E_UNKNOWN_GROUP;
    const struct group_record *r = &group->record;
    if (!tek_runway_is_due(r) || tek_follow_is_on(group))
        return E_STATE;
    struct cmd_runway_set *c = &out->u.runway_set;
    *c = (struct cmd_runway_set){.group_id = group_id,
                                 .epoch = state->cluster.coop_epoch,
                                 .generation = r->generation,
                                 .policy_version = r->policy_version,
                                 .count = tek_runway_usable(r)};
    for (size_t i = 0; i < c->count; i++)
        c->teks[i] = r->runway[i];
    err_t err = E_OK;
    while (err == E_OK && c->count < tek_runway_wanted(&r->config))
        err = append_new_tek(state, group, wrap, rng, c);
    return err;
}
