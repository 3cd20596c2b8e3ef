/* runway.c - shares the pre-generated TEKs, so that separated clusters renew to the same keys. */
#include "cluster/keys/key_material.h"
#include "cluster/keys/tek_follow.h"
#include "cluster/keys/tek_runway.h"
#include "proto/coop/shared.h"
#include "server/announce/announce_parts.h"
#include "storage/record_part.h"

void runway_add(const struct core *core, const struct ks_group *group, struct announcement *a,
                struct writer *w)
{
    const struct group_record *r = &group->record;
    uint64_t now_ms = core_cluster_now(core);
    size_t start = w->len;
    if (r->tek_count == 0)
        return;
    for (size_t i = 0; i < tek_runway_usable(r); i++) {
        const struct tek_record *record = &r->runway[i];
        uint64_t end_ms = tek_runway_start_ms(r, i) + 1000 * (uint64_t)record->lifetime_s;
        struct tek tek;
        err_t err = key_material_open_tek(core_state(core), group, record, core_wrap_key(core), now_ms, &tek);
        if (err == E_OK && end_ms > now_ms)
            coop_future_key_encode(w, &(struct coop_future_key){record->spi, record->lifetime_s,
                                                                end_ms - now_ms, secret_view(&tek.key),
                                                                secret_view(&tek.integrity)});
        secret_wipe(&tek, sizeof(tek));
    }
    a->runway_base = r->teks[r->tek_count - 1].spi;
    a->runway = (struct bytes){w->buf + start, w->len - start};
    a->sections |= 1u << COOP_RUNWAY;
}

static bool is_usable(const struct core *core, const struct group_config *config,
                      const struct coop_future_key *key)
{
    uint64_t life_ms = 1000 * (uint64_t)key->lifetime_s;
    return key->spi >= TEK_SPI_MIN && !key_material_spi_is_used(core_state(core), key->spi) &&
           key->lifetime_s == config->tek_lifetime_s && key->key.len == esp_key_len(&config->suite) &&
           key->integrity.len == esp_integrity_len(&config->suite) &&
           key->end_ms <= (RUNWAY_MAX + 2) * life_ms && core_cluster_now(core) + key->end_ms > life_ms;
}

static err_t import(const struct core *core, const struct group_record *r, const struct coop_future_key *key,
                    struct tek_record *out)
{
    const struct tek_record *known = tek_runway_find(r, key->spi);
    struct tek tek = {.spi = key->spi};
    if (known != NULL) {
        *out = *known;
        return E_OK;
    }
    if (!is_usable(core, &r->config, key))
        return E_REFUSED;
    *out = (struct tek_record){.spi = key->spi,
                               .suite = r->config.suite,
                               .sid_epoch = r->sid_epoch,
                               .lifetime_s = key->lifetime_s,
                               .created_ms =
                                   core_cluster_now(core) + key->end_ms - 1000 * (uint64_t)key->lifetime_s};
    err_t err = secret_set(&tek.key, key->key);
    if (err == E_OK)
        err = secret_set(&tek.integrity, key->integrity);
    if (err == E_OK)
        err = key_material_wrap_tek(core_state(core), r->id, core_wrap_key(core), core->rng, &tek, out);
    secret_wipe(&tek, sizeof(tek));
    return err;
}

err_t runway_receive(struct core *core, const struct ks_group *group, const struct announcement *a)
{
    const struct group_record *r = &group->record;
    const struct tek_record *base = tek_follow_find(group, (uint32_t)a->runway_base);
    struct command command = {.type = CMD_RUNWAY_SET,
                              .time_ms = core_cluster_now(core),
                              .u.runway_set = {.group_id = r->id,
                                               .epoch = core_state(core)->cluster.coop_epoch,
                                               .generation = r->generation,
                                               .policy_version = r->policy_version}};
    struct cmd_runway_set *set = &command.u.runway_set;
    struct reader in = reader_over(a->runway);
    bool changed = false;
    if (base == NULL || !suite_equal(&base->suite, &r->config.suite) ||
        tek_follow_next(group, command.time_ms) != NULL)
        return E_OK;
    while (reader_left(&in) != 0 && set->count < tek_runway_wanted(&r->config)) {
        struct coop_future_key key;
        coop_future_key_decode(&in, &key);
        if (in.err != E_OK)
            return in.err;
        if (import(core, r, &key, &set->teks[set->count]) != E_OK)
            break; /* A peer may have another lifetime. Its live keys are shared regardless. */
        changed |= r->runway[set->count++].spi != key.spi;
    }
    if (changed || set->count != r->runway_count)
        sync_propose(core, &command);
    return E_OK;
}
