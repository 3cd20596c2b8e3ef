#include "gm-agent/datapath/xfrm/xfrm_abilities.h"

#include <stdio.h>
#include <unistd.h>

#include "gm-agent/datapath/kernel/tun.h"
#include "gm-agent/datapath/xfrm/xfrm_try.h"

struct xfrm_features xfrm_abilities_features(const struct xfrm_host *host)
{
    struct xfrm_site trial = xfrm_try_site(host->config);
    const bool works = xfrm_try_rules(host->nft, &trial, AF_INET) == E_OK; /* Apply reports a failure. */
    return (struct xfrm_features){works && trial.track, trial.labels, trial.duplicates, trial.has_fib};
}

static err_t try_tun(const struct xfrm_host *host)
{
    char name[GM_DEVICE_MAX];
    int fd = -1;
    snprintf(name, sizeof(name), "%.*st", GM_TUN_NAME_MAX, host->site.instance);
    err_t err = tun_open(name, &fd);
    if (err == E_OK)
        close(fd);
    return err;
}

size_t xfrm_abilities_list(const struct xfrm_host *host, bool has_tun,
                           struct datapath_ability out[DATAPATH_ABILITY_MAX])
{
    struct xfrm_site trial = xfrm_try_site(host->config);
    size_t count = 0;
    for (; count < xfrm_try_count(); count++) {
        struct esp_suite suite = xfrm_try_suite(count);
        xfrm_try_name(&suite, out[count].name);
        out[count].err = xfrm_try(host->xfrm, &host->site, AF_INET, &suite);
    }
    snprintf(out[count].name, DATAPATH_ABILITY_NAME_MAX, "nftables");
    out[count++].err = xfrm_try_rules(host->nft, &trial, AF_INET);
    snprintf(out[count].name, DATAPATH_ABILITY_NAME_MAX, "sender ids for esp-gcm (tun)");
    out[count++].err = has_tun ? E_OK : try_tun(host);
    return count;
}
