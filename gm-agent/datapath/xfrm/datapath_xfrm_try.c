/* datapath_xfrm_try.c - what this kernel takes of all that the XFRM back end needs. */
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "gm-agent/datapath/kernel/tun.h"
#include "gm-agent/datapath/xfrm/datapath_xfrm.h"
#include "gm-agent/datapath/xfrm/xfrm_try.h"

void xfrm_find_rules(struct xfrm_datapath *dp)
{
    struct xfrm_site trial = xfrm_try_site(dp->config);
    bool works = xfrm_try_rules(dp->nft, &trial, AF_INET) == E_OK; /* a failure is reported by apply */
    dp->track = works && trial.track;
    dp->labels = trial.labels;
    dp->duplicates = trial.duplicates;
}

static err_t try_tun(const struct xfrm_datapath *dp)
{
    char name[GM_DEVICE_MAX];
    int fd = -1;
    if (dp->probe_tun >= 0)
        return E_OK; /* in use */
    snprintf(name, sizeof(name), "%.*st", GM_TUN_NAME_MAX, dp->site.instance);
    err_t err = tun_open(name, &fd);
    if (err == E_OK)
        close(fd);
    return err;
}

size_t xfrm_abilities(struct datapath *datapath, struct datapath_ability out[DATAPATH_ABILITY_MAX])
{
    struct xfrm_datapath *dp = (struct xfrm_datapath *)datapath;
    struct xfrm_site trial = xfrm_try_site(dp->config);
    size_t count = 0;
    for (; count < xfrm_try_count(); count++) {
        struct esp_suite suite = xfrm_try_suite(count);
        xfrm_try_name(&suite, out[count].name);
        out[count].err = xfrm_try(dp->xfrm, &dp->site, AF_INET, &suite);
    }
    snprintf(out[count].name, DATAPATH_ABILITY_NAME_MAX, "nftables");
    out[count++].err = xfrm_try_rules(dp->nft, &trial, AF_INET);
    snprintf(out[count].name, DATAPATH_ABILITY_NAME_MAX, "sender ids for esp-gcm (tun)");
    out[count++].err = try_tun(dp);
    return count;
}
