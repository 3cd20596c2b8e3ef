/* datapath.c - operations on any backend, and the backend "none", which handles no packets. */
#include "gm-agent/datapath/datapath.h"

#include <assert.h>
#include <stdlib.h>

#include "gm-agent/datapath/guard/guard.h"
#include "gm-agent/datapath/xfrm/xfrm_try.h"

struct none_datapath {
    struct datapath base;
    struct datapath_counter counters[DP_COUNTER_COUNT];
};

static err_t none_apply(struct datapath *datapath, const struct datapath_state *state, const char **why)
{
    (void)datapath;
    (void)state;
    (void)why;
    return E_OK;
}

static size_t none_fds(const struct datapath *datapath, int out[DATAPATH_FD_MAX])
{
    (void)datapath;
    (void)out;
    return 0;
}

static void none_ready(struct datapath *datapath, int fd)
{
    (void)datapath;
    (void)fd;
}

static const struct datapath_counter *none_counters(const struct datapath *datapath)
{
    return ((const struct none_datapath *)datapath)->counters;
}

static void none_close(struct datapath *datapath)
{
    free(datapath);
}

static const struct datapath_ops none_ops = {
    .name = "none",
    .check = datapath_user_check,
    .apply = none_apply,
    .fds = none_fds,
    .ready = none_ready,
    .counters = none_counters,
    .close = none_close,
};

err_t datapath_open(const struct gm_datapath_config *config, enum gm_backend backend,
                    const struct topology *topology, struct datapath **out, const char **why)
{
    assert(backend != GM_BACKEND_AUTO);
    *out = NULL;
    *why = NULL;
    if (backend == GM_BACKEND_USER)
        return datapath_user_open(config, topology, out, why);
    if (backend == GM_BACKEND_XFRM)
        return datapath_xfrm_open(config, topology, out, why);
    struct none_datapath *none = calloc(1, sizeof(*none));
    if (none == NULL)
        return E_NO_MEMORY;
    none->base.ops = &none_ops;
    *out = &none->base;
    return E_OK;
}

/* Both backends are swept, because an earlier run may have used the other one. A kernel without XFRM has no
 * XFRM state, so that failure matters only if xfrm is in use. */
err_t datapath_sweep(const struct gm_datapath_config *config, enum gm_backend backend)
{
    if (backend == GM_BACKEND_NONE)
        return E_OK;
    err_t xfrm = datapath_xfrm_sweep(config); /* First, while it can still identify its routing rules. */
    const err_t user = datapath_user_sweep(config);
    if (backend != GM_BACKEND_XFRM && xfrm != E_PERMISSION)
        xfrm = E_OK;
    return user != E_OK ? user : xfrm != E_OK ? xfrm : guard_remove(config);
}

/* A key of zeros is enough to test whether the library has the cipher. */
static err_t try_library(const struct esp_suite *suite)
{
    static const uint8_t key[SECRET_LEN_MAX];
    struct esp_context *context = NULL;
    err_t err = esp_context_open(ESP_ENGINE_OPENSSL, suite, (struct bytes){key, esp_key_len(suite)},
                                 (struct bytes){key, esp_integrity_len(suite)}, &context);
    esp_context_free(context);
    return err;
}

size_t datapath_abilities(struct datapath *datapath, struct datapath_ability out[DATAPATH_ABILITY_MAX])
{
    if (datapath != NULL && datapath->ops->abilities != NULL)
        return datapath->ops->abilities(datapath, out);
    for (size_t i = 0; i < xfrm_try_count(); i++) {
        struct esp_suite suite = xfrm_try_suite(i);
        xfrm_try_name(&suite, out[i].name);
        out[i].err = try_library(&suite);
    }
    return xfrm_try_count();
}

struct datapath_engine datapath_engine(const struct datapath *datapath)
{
    return datapath != NULL && datapath->ops->engine != NULL ? datapath->ops->engine(datapath)
                                                             : (struct datapath_engine){.name = "none"};
}
