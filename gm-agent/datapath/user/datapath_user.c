/* datapath_user.c - the user back end: TUN on one side, raw ESP on the other, esp_path between them. */
#include <errno.h>
#include <netinet/in.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/event.h"
#include "gm-agent/datapath/kernel/packet_tap.h"
#include "gm-agent/datapath/kernel/tun.h"
#include "gm-agent/datapath/user/datapath_user_parts.h"

err_t datapath_user_check(const struct group_policy *policy, const char **why)
{
    *why = NULL;
    for (size_t i = 0; i < policy->selector_count; i++) {
        const struct selector *entry = &policy->selectors[i];
        if (!entry->deny && entry->dst.addr.family == AF_INET6 && addr_is_multicast(&entry->dst.addr))
            *why = "IPv6 multicast selectors are not supported by this data path";
    }
    for (size_t i = 0; i < policy->tek_count; i++)
        if (esp_key_len(&policy->teks[i].suite) == 0)
            *why = "the transform is not supported by this data path";
    return *why == NULL ? E_OK : E_UNSUPPORTED;
}

void user_count_lost(struct user_datapath *dp, const uint8_t *packet)
{
    struct addr src = {.family = AF_INET}, dst = {.family = AF_INET};
    if (packet[0] >> 4 == 6) {
        src.family = dst.family = AF_INET6;
        memcpy(src.bytes, packet + 8, 16);
        memcpy(dst.bytes, packet + 24, 16);
    } else {
        memcpy(src.bytes, packet + 12, 4);
        memcpy(dst.bytes, packet + 16, 4);
    }
    esp_path_count(&dp->path, DP_SEND_ERROR, &src, &dst);
}

static void flush_wan(struct user_datapath *dp)
{
    for (size_t done = 0; done < dp->queued;) {
        size_t sent = raw_send(&dp->wan_out, dp->to_wan + done, dp->queued - done);
        if (sent == 0)
            user_count_lost(dp, dp->out[done++]);
        done += sent;
    }
    dp->queued = 0;
}

void user_queue_wan(struct user_datapath *dp, size_t len, struct raw_route route)
{
    dp->to_wan[dp->queued] = (struct raw_packet){dp->out[dp->queued], len, route};
    if (++dp->queued == BATCH)
        flush_wan(dp);
}

/* Groups come by a socket of their own; a machine that is a member gets them by the other one as well. */
static bool is_of(const struct user_datapath *dp, int fd, struct bytes packet)
{
    bool group = packet.len >= IP_HEADER_LEN && (packet.data[16] & 0xf0) == 0xe0;
    return group == (fd == dp->wan_group);
}

void user_take_esp(struct user_datapath *dp, struct bytes packet)
{
    struct esp_note note;
    size_t len = 0;
    uint8_t *room = user_lan_room(dp);
    enum esp_verdict verdict = esp_path_decapsulate(&dp->path, packet, room, PACKET_MAX, &len, &note);
    if (verdict == ESP_PASS &&
        !addr_is_multicast(&note.dst)) { /* groups have their own way: multicast routes */
        memcpy(room, packet.data, packet.len);
        user_to_lan(dp, room, packet.len);
    } else if (verdict == ESP_TO_LAN) {
        user_to_lan(dp, room, len);
    } else if (verdict == ESP_DROP) {
        user_log_note(dp, &note);
    }
    if (note.why == DP_INVALID_SPI)
        dp->unknown_spi = note.spi;
}

static bool from_esp(struct user_datapath *dp, int fd)
{
    struct mmsghdr messages[BATCH];
    struct iovec parts[BATCH];
    struct user_control control[BATCH];
    memset(messages, 0, sizeof(messages));
    for (size_t i = 0; i < BATCH; i++) {
        messages[i].msg_hdr.msg_control = control[i].bytes;
        messages[i].msg_hdr.msg_controllen = sizeof(control[i].bytes);
        parts[i] = (struct iovec){dp->in[i], PACKET_MAX};
        messages[i].msg_hdr.msg_iov = &parts[i];
        messages[i].msg_hdr.msg_iovlen = 1;
    }
    int got = recvmmsg(fd, messages, BATCH, MSG_DONTWAIT, NULL);
    for (int i = 0; i < got; i++) {
        struct bytes packet = {dp->in[i], messages[i].msg_len};
        if (is_of(dp, fd, packet) && (fd == dp->wan_group || user_wan_accepts(dp, &messages[i].msg_hdr)))
            user_take_esp(dp, packet);
    }
    return got == BATCH;
}

static bool from_wan(struct user_datapath *dp)
{
    return from_esp(dp, dp->wan_in);
}

static bool from_group(struct user_datapath *dp)
{
    return from_esp(dp, dp->wan_group);
}

static bool from_guard(struct user_datapath *dp)
{
    for (unsigned i = 0; i < BATCH; i++) {
        ssize_t got = read(dp->guard, dp->in[dp->to_lan.packet_count], PACKET_MAX);
        if (got <= 0)
            return false;
        struct esp_note note;
        enum esp_verdict verdict =
            esp_path_guard(&dp->path, (struct bytes){dp->in[dp->to_lan.packet_count], (size_t)got}, &note);
        if (verdict == ESP_PASS)
            user_to_lan(dp, dp->in[dp->to_lan.packet_count], (size_t)got);
        else if (verdict == ESP_DROP)
            user_log_note(dp, &note);
    }
    return true;
}

/* Returns true if all input has been read and some of it was coalesced, which indicates a bulk transfer. */
static bool serve(struct user_datapath *dp, bool (*batch)(struct user_datapath *))
{
    bool more = true;
    esp_path_tick(&dp->path);
    for (unsigned i = 0; i < BATCHES_MAX && more; i++)
        more = batch(dp);
    const bool coalesced = dp->to_lan.frame_count < dp->to_lan.packet_count;
    flush_wan(dp);
    user_flush_lan(dp);
    return coalesced && !more;
}

void user_serve(struct user_datapath *dp, int fd)
{
    if (fd == dp->moderation.ready_fd)
        moderation_rearm(&dp->moderation, serve(dp, from_wan));
    else if (fd == dp->moderation6.ready_fd)
        moderation_rearm(&dp->moderation6, serve(dp, user_six_batch));
    else
        serve(dp, fd == dp->tun         ? user_from_lan
                  : fd == dp->wan_group ? from_group
                  : fd == dp->wan_icmp  ? user_mtu_batch
                  : fd == dp->wan_icmp6 ? user_mtu_batch_6
                                        : from_guard);
}

static void user_ready(struct datapath *datapath, int fd)
{
    struct user_datapath *dp = (struct user_datapath *)datapath;
    if (fd == dp->dhcp.replies) {
        dhcp_mirror_serve(&dp->dhcp, dp->netlink, dp->topology, dp->config->tun, dp->uplinks.primary);
        return;
    }
    if (dp->table != NULL && fd == packet_queue_fd(dp->caught))
        serve(dp, user_from_caught);
    else if (dp->table != NULL && fd == packet_queue_fd(dp->marked))
        serve(dp, user_from_marked);
    else
        user_serve(dp, fd);
}

static size_t user_fds(const struct datapath *datapath, int out[DATAPATH_FD_MAX])
{
    const struct user_datapath *dp = (const struct user_datapath *)datapath;
    out[0] = dp->tun;
    out[1] = dp->moderation.ready_fd;
    out[2] = dp->guard;
    out[3] = dp->wan_group;
    out[4] = dp->wan_icmp;
    out[5] = dp->dhcp.replies;
    size_t count = 6;
    if (dp->ipv6) {
        out[count++] = dp->moderation6.ready_fd;
        out[count++] = dp->wan_icmp6;
    }
    if (dp->table != NULL) {
        out[count++] = packet_queue_fd(dp->caught);
        out[count++] = packet_queue_fd(dp->marked);
    }
    return count;
}

/* Multicast routes from the TUN device do not make the uplink accept all groups, so the packet socket does.
 * It also receives their ESP if the kernel has no queues. Once started, it keeps listening. */
static err_t hear_groups(struct user_datapath *dp, const struct policy_list *rules)
{
    if (dp->hears_groups || !queue_table_wants_multicast(rules))
        return E_OK;
    err_t err = packet_tap_all_multicast(dp->wan_group, dp->uplinks.primary);
    if (err == E_OK && dp->table == NULL)
        err = packet_tap_listen(TAP_GROUP_ESP, dp->wan_group, dp->uplinks.primary);
    dp->hears_groups = err == E_OK;
    return err;
}

static err_t follow_uplinks(struct user_datapath *dp, const struct datapath_state *state, const char **why)
{
    err_t err = user_wan_follow(dp, why);
    if (err != E_OK)
        return err;
    if ((err = hear_groups(dp, state->rules)) != E_OK)
        *why = "cannot receive multicast on the WAN interface";
    else if ((err = user_mtu_choose(dp, user_six_wanted(state))) != E_OK)
        *why = "the WAN MTU is too small for protected IPv6 packets of 1280 bytes";
    return err;
}

err_t user_steer(struct user_datapath *dp)
{
    struct steering_limits limits;
    user_mtu_limits(dp, &limits);
    return steering_apply(dp->steering,
                          &(struct steering_input){.config = dp->config,
                                                   .topology = dp->topology,
                                                   .rules = &dp->rules,
                                                   .limits = &limits,
                                                   .devices = {dp->tun_index, dp->filter_index, dp->ipv6},
                                                   .catches = dp->catches});
}

/* The queues come first, because the routing rules may leave traffic to them. */
static err_t divert(struct user_datapath *dp, const struct datapath_state *state, const char **why)
{
    const err_t queues =
        dp->table != NULL ? queue_table_apply(dp->table, state, dp->ipv6, &dp->catches) : E_OK;
    dp->base.guards_outbound = dp->catches;
    dp->rules.count = 0;
    for (size_t i = 0; i < state->rules->count; i++)
        policy_list_add(&dp->rules, &state->rules->entries[i]);
    const err_t rules = user_steer(dp);
    if (rules != E_OK || queues != E_OK)
        *why = rules != E_OK ? "the kernel rejected the routing policy rules"
                             : "the kernel rejected the nftables rules for the packet queues";
    return rules != E_OK ? rules : queues;
}

static err_t user_apply(struct datapath *datapath, const struct datapath_state *state, const char **why)
{
    struct user_datapath *dp = (struct user_datapath *)datapath;
    const char *diversion = NULL;
    *why = NULL;
    dp->base.guards_outbound = false; /* After an error, the queue table may be outdated. */
    snprintf(dp->group, sizeof(dp->group), "%s", state->group != NULL ? state->group : "");
    esp_path_tick(&dp->path);
    err_t err = user_six_check(dp, state, why);
    if (err != E_OK)
        return err;
    err = user_lanes_apply(dp, state);
    if (err != E_OK) {
        *why = "cannot install the keys";
        return err;
    }
    if (dp->table != NULL &&
        memcmp((void *)dp->topology, (const void *)state->topology, sizeof(*dp->topology)) != 0)
        queue_table_invalidate(dp->table);
    memcpy(dp->topology, state->topology, sizeof(*dp->topology));
    /* The rules follow the policy even without an uplink. Keys are in place before packets are led to them. */
    const err_t uplinks = follow_uplinks(dp, state, why);
    if ((err = user_devices_sync(dp)) != E_OK) {
        *why = err == E_NOT_FOUND ? "a TUN interface was deleted or renamed"
                                  : "cannot configure the TUN interfaces";
        return err;
    }
    if ((err = divert(dp, state, &diversion)) != E_OK && uplinks == E_OK) {
        *why = diversion;
        return err;
    }
    if (!dp->applied)
        dp->applied = user_delete_old_table(dp->nft, dp->config) == E_OK;
    return uplinks;
}

static const struct datapath_counter *user_counters(const struct datapath *datapath)
{
    return user_lanes_counters((struct user_datapath *)(uintptr_t)datapath);
}

static void user_close(struct datapath *datapath)
{
    struct user_datapath *dp = (struct user_datapath *)datapath;
    user_lanes_close(dp);
    user_queues_close(dp);
    flow_classes_free(dp->classes);
    steering_free(dp->steering, datapath->keep && !dp->config->fail_open);
    free(dp->topology);
    netlink_socket_close(dp->nft);
    netlink_socket_close(dp->netlink);
    user_fds_close(dp);
    send_store_close(&dp->store);
    esp_path_close(&dp->path);
    free(dp);
}

static void user_replay(const struct datapath *datapath, struct datapath_replay *out)
{
    struct user_datapath *dp = (struct user_datapath *)datapath;
    struct esp_path *path = &dp->path;
    pthread_mutex_lock(&path->fresh_lock);
    dp->time_seen = path->time;
    *out = (struct datapath_replay){.time = &dp->time_seen,
                                    .window = path->replay.window,
                                    .senders = replay_table_count(&path->replay),
                                    .evicted = path->replay.evicted};
    pthread_mutex_unlock(&path->fresh_lock);
}

static const struct datapath_ops user_ops = {
    .name = "user",
    .check = datapath_user_check,
    .apply = user_apply,
    .fds = user_fds,
    .ready = user_ready,
    .counters = user_counters,
    .close = user_close,
    .replay = user_replay,
    .fits = user_mtu_fits,
    .dscp = user_lanes_dscp,
    .lacks = user_lanes_lack,
    .needs_sids = user_lanes_need_sids,
    .lanes = user_lanes_list,
};

err_t datapath_user_open(const struct gm_datapath_config *config, const struct topology *topology,
                         struct datapath **out, const char **why)
{
    struct user_datapath *dp = calloc(1, sizeof(*dp));
    *out = NULL;
    *why = NULL;
    if (dp == NULL)
        return E_NO_MEMORY;
    dp->base.ops = &user_ops;
    dp->config = config;
    user_fds_none(dp);
    dp->topology = malloc(sizeof(*dp->topology));
    if (dp->topology != NULL)
        memcpy(dp->topology, topology, sizeof(*dp->topology));
    dp->classes = flow_classes_new();
    err_t err = dp->topology != NULL && dp->classes != NULL ? user_open_path(dp, why) : E_NO_MEMORY;
    if (err == E_OK)
        err = user_open_devices(dp, why);
    if (err != E_OK) {
        user_close(&dp->base);
        return err;
    }
    if (!tun_forwarding(AF_INET))
        event(DATAPATH_STATE, "user", "net.ipv4.ip_forward is 0: LAN traffic is not forwarded");
    *out = &dp->base;
    return E_OK;
}
