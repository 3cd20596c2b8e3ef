/* datapath_xfrm_leave.c - what an agent leaves in the kernel when it ends: for the next one, which may never come, so the SAs get an end
 * that is near; and how all of it is taken away without an agent. */
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/err_errno.h"
#include "base/file_read.h"
#include "base/file_save.h"
#include "base/ignore.h"
#include "gm-agent/datapath/xfrm/datapath_xfrm.h"
#include "gm-agent/host/digest.h"

err_t xfrm_kernel_leave(struct xfrm_datapath *dp)
{
    err_t err = xfrm_kernel_read(dp);
    for (size_t i = 0; i < dp->kernel.sa_count && err == E_OK; i++) {
        struct xfrm_sa *sa = &dp->kernel.sas[i];
        uint64_t soon_ms = dp->kernel.now.mono_ms + 1000u * (uint64_t)XFRM_LEAVE_S;
        uint64_t soon_s = xfrm_ends_lifetime_s(soon_ms, dp->kernel.usage[i].made_s, &dp->kernel.now);
        if (sa->lifetime_s == 0 || sa->later_s != 0 || (int64_t)(sa->lifetime_s - soon_s) <= 0)
            continue; /* it ends before, or was left already */
        sa->later_s = sa->lifetime_s;
        sa->lifetime_s = soon_s;
        err = xfrm_sa_set_lifetime(dp, sa);
    }
    return err;
}

err_t xfrm_kernel_return(struct xfrm_datapath *dp)
{
    err_t err = E_OK;
    for (size_t i = 0; i < dp->kernel.sa_count && err == E_OK; i++) {
        struct xfrm_sa *sa = &dp->kernel.sas[i];
        if (sa->later_s == 0)
            continue;
        sa->lifetime_s = sa->later_s;
        sa->later_s = 0;
        err = xfrm_sa_set_lifetime(dp, sa);
    }
    return err;
}

/* The rules as batches for the kernel, which are no secret. The digest of the table follows them, so that the
 * next agent need not recreate an intact table, which can lose a packet. Earlier releases wrote no digest. */
struct kept_rules {
    uint32_t len, seq, fresh_len, fresh_seq;
};

err_t xfrm_rules_save(const struct xfrm_datapath *dp)
{
    const struct kept_rules head = {(uint32_t)dp->ruleset_len, dp->ruleset_seq, (uint32_t)dp->fresh_len,
                                    dp->fresh_seq};
    size_t len = sizeof(head) + dp->ruleset_len + dp->fresh_len + sizeof(struct nft_digest);
    const struct nft_digest digest = dp->table.known ? dp->table.digest : (struct nft_digest){0};
    if (dp->config->rules_file[0] == '\0')
        return E_OK;
    uint8_t *all = malloc(len);
    if (all == NULL)
        return E_NO_MEMORY;
    memcpy(all, &head, sizeof(head));
    memcpy(all + sizeof(head), dp->ruleset, dp->ruleset_len);
    memcpy(all + sizeof(head) + dp->ruleset_len, dp->fresh, dp->fresh_len);
    memcpy(all + len - sizeof(digest), &digest, sizeof(digest));
    err_t err = file_save(dp->config->rules_file, (struct bytes){all, len}, NULL);
    free(all);
    return err;
}

static err_t take_rules(struct xfrm_datapath *dp, struct bytes all)
{
    struct kept_rules head;
    if (all.len < sizeof(head))
        return E_CORRUPT;
    memcpy(&head, all.data, sizeof(head));
    const size_t len = sizeof(head) + head.len + head.fresh_len;
    if (head.len > NFT_RULESET_MAX || head.fresh_len > NFT_RULESET_MAX ||
        (all.len != len && all.len != len + sizeof(struct nft_digest)))
        return E_CORRUPT;
    memcpy(dp->ruleset, all.data + sizeof(head), head.len);
    memcpy(dp->fresh, all.data + sizeof(head) + head.len, head.fresh_len);
    dp->ruleset_len = head.len;
    dp->ruleset_seq = head.seq;
    dp->fresh_len = head.fresh_len;
    dp->fresh_seq = head.fresh_seq;
    dp->committed = digest_add(DIGEST_START, dp->fresh, dp->fresh_len);
    if (all.len == len) {
        nft_table_adopt(&dp->table, dp->nft); /* The first policy replaces that release's rules. */
    } else {
        memcpy(&dp->table.digest, all.data + len, sizeof(dp->table.digest));
        dp->table.known = true;
        dp->inherited_layout = xfrm_rules_layout(dp);
    }
    return E_OK;
}

err_t xfrm_rules_load(struct xfrm_datapath *dp)
{
    const size_t cap = sizeof(struct kept_rules) + 2 * NFT_RULESET_MAX + sizeof(struct nft_digest);
    size_t len = 0;
    if (dp->config->rules_file[0] == '\0')
        return E_NOT_FOUND;
    int fd = open(dp->config->rules_file, O_RDONLY | O_CLOEXEC | O_NOFOLLOW);
    if (fd < 0)
        return err_of_errno(errno);
    uint8_t *all = malloc(cap);
    err_t err = all == NULL ? E_NO_MEMORY : file_read(fd, all, cap, &len);
    close(fd);
    if (err == E_OK)
        err = take_rules(dp, (struct bytes){all, len});
    free(all);
    return err;
}

/* Ours are known by the instance's name. The route to the anchor needs the devices, without which it is gone. */
err_t datapath_xfrm_sweep(const struct gm_datapath_config *config)
{
    const char *why;
    struct xfrm_datapath *dp = calloc(1, sizeof(*dp));
    if (dp == NULL)
        return E_NO_MEMORY;
    dp->config = config;
    dp->scratch = calloc(1, NFT_RULESET_MAX);
    err_t err = dp->scratch == NULL ? E_NO_MEMORY : netlink_socket_open(&dp->nft, NETLINK_NETFILTER, 0);
    if (err == E_OK)
        err = netlink_socket_open(&dp->xfrm, NETLINK_XFRM, 0);
    if (err == E_OK)
        err = netlink_socket_open(&dp->route, NETLINK_ROUTE, 0);
    struct topology *topology = calloc(1, sizeof(*topology));
    if (err == E_OK)
        err = topology != NULL ? topology_read(topology, config, dp->route, NULL) : E_NO_MEMORY;
    if (err == E_OK) {
        IGNORE(xfrm_site_read(&dp->site, dp, topology, &why));
        xfrm_kernel_clear(dp);
        xfrm_anchor_remove(dp);
        xfrm_own_sweep(dp);
        err = xfrm_kernel_read(dp);
    }
    if (err == E_OK && dp->kernel.sa_count + dp->kernel.policy_count != 0)
        err = E_IO;
    netlink_socket_close(dp->xfrm);
    netlink_socket_close(dp->nft);
    netlink_socket_close(dp->route);
    xfrm_kernel_close(&dp->kernel);
    free(topology);
    free(dp->scratch);
    free(dp);
    return err;
}

struct key_search {
    struct xfrm_site site;
    bool found;
};

static bool on_sa(const struct nlmsghdr *message, void *context)
{
    struct key_search *search = context;
    struct xfrm_sa sa;
    struct xfrm_sa_usage usage;
    search->found = xfrm_parse_sa(&sa, &usage, message) == E_OK && xfrm_plan_owns_sa(&search->site, &sa);
    xfrm_sa_close(&sa);
    return !search->found;
}

bool datapath_xfrm_has_policy(const struct gm_datapath_config *config)
{
    uint8_t buffer[XFRM_MESSAGE_MAX];
    struct key_search search = {0};
    struct netlink_socket *xfrm = NULL;
    memcpy(search.site.instance, config->tun, sizeof(search.site.instance));
    if (config->backend != GM_BACKEND_USER && netlink_socket_open(&xfrm, NETLINK_XFRM, 0) == E_OK)
        IGNORE(netlink_socket_dump(xfrm, xfrm_build_dump(buffer, XFRM_MSG_GETSA), on_sa, NULL, &search));
    netlink_socket_close(xfrm);
    return search.found;
}

static bool on_policy(const struct nlmsghdr *message, void *context)
{
    struct key_search *search = context;
    struct xfrm_policy policy;
    search->found =
        xfrm_parse_policy(&policy, message) == E_OK && xfrm_plan_owns_policy(&search->site, &policy);
    return !search->found;
}

/* The policies outlast the SAs, and the dummy device may have been created before either. */
bool datapath_xfrm_has_leftovers(const struct gm_datapath_config *config)
{
    uint8_t buffer[XFRM_MESSAGE_MAX];
    struct key_search search = {0};
    struct link_info link;
    struct netlink_socket *xfrm = NULL, *route = NULL;
    memcpy(search.site.instance, config->tun, sizeof(search.site.instance));
    if (netlink_socket_open(&xfrm, NETLINK_XFRM, 0) == E_OK)
        IGNORE(
            netlink_socket_dump(xfrm, xfrm_build_dump(buffer, XFRM_MSG_GETPOLICY), on_policy, NULL, &search));
    const bool has_dummy = netlink_socket_open(&route, NETLINK_ROUTE, 0) == E_OK &&
                           netlink_link_info(route, config->tun, &link) == E_OK && link.dummy;
    netlink_socket_close(xfrm);
    netlink_socket_close(route);
    return search.found || has_dummy;
}
