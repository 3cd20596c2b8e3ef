#include "gm-agent/datapath/xfrm/xfrm_rules.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/netfilter/nf_tables.h>
#include <linux/netfilter/nfnetlink.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/err_errno.h"
#include "base/event.h"
#include "base/file_read.h"
#include "base/file_save.h"
#include "base/ignore.h"
#include "gm-agent/datapath/xfrm/nft_tally.h"
#include "gm-agent/host/digest.h"

enum { FIRST_SEQ = 1 }; /* constant, so that batches can be compared */

/* ---- Counters ---- */

struct tally {
    const char *table;
    struct dscp_table sum;
};

static bool on_tally(const struct nlmsghdr *message, void *context)
{
    struct tally *tally = context;
    struct nft_counter counter;
    if (nft_parse_counter(&counter, message) == E_OK && strcmp(counter.table, tally->table) == 0)
        nft_tally_add_default(&tally->sum, &counter);
    IGNORE(nft_tally_parse(&tally->sum, tally->table, message)); /* It rejects unrelated messages. */
    return true;
}

static void reset_tally(void *context)
{
    struct tally *tally = context;
    *tally = (struct tally){.table = tally->table};
}

static void read_dscp(struct xfrm_rules *rules)
{
    const char *table = rules->table.kernel.name;
    struct netlink_socket *nft = rules->host->nft;
    struct tally all = {.table = table};
    if (nft_dump(nft, (struct nft_query){.type = NFT_MSG_GETOBJ}, on_tally, reset_tally, &all) != E_OK)
        return;
    /* Each address family has a set for each direction. */
    for (int i = 0; i < ((rules->installed_parts & NFT_PART_IPV6) != 0 ? 4 : 2); i++) {
        struct tally tally = {.table = table};
        const struct nft_query query = {NFT_MSG_GETSETELEM, i < 2 ? AF_INET : AF_INET6, table,
                                        nft_tally_set(i % 2 == 0)};
        if (nft_dump(nft, query, on_tally, reset_tally, &tally) != E_OK)
            return;
        dscp_add(&all.sum, &tally.sum);
    }
    rules->dscp = all.sum;
}

void xfrm_rules_read_counters(struct xfrm_rules *rules)
{
    managed_table_read_counters(&rules->table);
    read_dscp(rules);
}

uint64_t xfrm_rules_drops(const struct xfrm_rules *rules, enum nft_counter_id id)
{
    return rules->table.packets[id];
}

void xfrm_rules_dscp(const struct xfrm_rules *rules, struct dscp_table *out)
{
    *out = rules->dscp_carried;
    dscp_add(out, &rules->dscp);
}

/* ---- The table ---- */

static err_t select_batch(struct nft_batch *b, bool recreate, void *context, struct managed_batch *out)
{
    struct xfrm_rules *rules = context;
    const struct xfrm_batch *batch = recreate ? &rules->recreate : &rules->update;
    (void)b;
    if (recreate)
        read_dscp(rules);
    *out = (struct managed_batch){{batch->data, batch->len}, batch->last_seq, rules->layout};
    return E_OK;
}

static const char *counter_name(unsigned index)
{
    return nft_counter_name(index);
}

static const struct managed_table_type table_type = {
    .build = select_batch,
    .component = "xfrm",
    .repaired = "the nftables table was changed externally; restored",
    .counter_name = counter_name,
    .counter_count = NFT_COUNTER_COUNT,
    .counts_while_changed = true, /* Some drops occur only while the table is damaged. */
};

err_t xfrm_rules_init(struct xfrm_rules *rules, const struct xfrm_host *host)
{
    char name[NFT_NAME_MAX];
    *rules = (struct xfrm_rules){.host = host, .logs_save_error = true};
    nft_ruleset_table(&host->site, name);
    managed_table_init(&rules->table, &table_type, host->nft, name);
    rules->update.data = calloc(1, NFT_RULESET_MAX);
    rules->recreate.data = calloc(1, NFT_RULESET_MAX);
    return rules->update.data != NULL && rules->recreate.data != NULL ? E_OK : E_NO_MEMORY;
}

void xfrm_rules_close(struct xfrm_rules *rules)
{
    free(rules->update.data);
    free(rules->recreate.data);
}

static uint64_t digest_of(const struct xfrm_batch *batch)
{
    return digest_add(DIGEST_START, batch->data, batch->len);
}

/* Returns a digest of the hooks, sets and counters that the batch creates. */
static uint64_t layout_of(const struct xfrm_batch *batch)
{
    struct bytes left = {batch->data, batch->len};
    uint64_t digest = DIGEST_START;
    bool in_rules = false; /* What follows a table's first rule is also created by an update in place. */
    for (const struct nlmsghdr *message; (message = netlink_reply_next(&left)) != NULL;) {
        const unsigned type = NFNL_MSG_TYPE(message->nlmsg_type);
        in_rules = type == NFT_MSG_NEWRULE || (in_rules && type != NFT_MSG_NEWTABLE);
        if (type ==
            NFT_MSG_DELTABLE) /* The batch starts by deleting tables, which is no part of the layout. */
            digest = DIGEST_START;
        else if (!in_rules && type != NFT_MSG_NEWSETELEM &&
                 (type != NFT_MSG_NEWCHAIN || nft_attribute(message, NFTA_CHAIN_HOOK) != NULL))
            digest = digest_add(digest, message + 1, message->nlmsg_len - sizeof(*message));
    }
    return digest;
}

static err_t build_batch(struct xfrm_rules *rules, const struct datapath_state *state, bool recreate)
{
    struct xfrm_batch *batch = recreate ? &rules->recreate : &rules->update;
    struct bytes built = {0};
    const err_t err = nft_ruleset_build(&rules->host->site, state, recreate, FIRST_SEQ, batch->data,
                                        NFT_RULESET_MAX, &built, &batch->last_seq);
    batch->len = (uint32_t)built.len;
    return err;
}

err_t xfrm_rules_build(struct xfrm_rules *rules, const struct datapath_state *state)
{
    err_t err = build_batch(rules, state, false);
    if (err == E_OK)
        err = build_batch(rules, state, true);
    if (err != E_OK)
        return err;
    rules->parts = nft_ruleset_parts(&rules->host->site, state);
    rules->layout = layout_of(&rules->recreate);
    if (rules->state == XFRM_RULES_NONE)
        rules->state = XFRM_RULES_PREPARED;
    return E_OK;
}

static err_t commit_table(struct xfrm_rules *rules)
{
    const err_t err = managed_table_commit(&rules->table, rules);
    if (err == E_OK && rules->table.was_recreated) {
        dscp_add(&rules->dscp_carried, &rules->dscp);
        memset(&rules->dscp, 0, sizeof(rules->dscp));
    }
    return err;
}

err_t xfrm_rules_commit(struct xfrm_rules *rules)
{
    if (rules->state == XFRM_RULES_NONE)
        return E_OK;
    const uint64_t wanted = digest_of(&rules->recreate);
    const enum nft_table_state found = nft_table_check(&rules->table.kernel, rules->host->nft);
    const err_t err = found == NFT_TABLE_INTACT && wanted == rules->committed ? E_OK : commit_table(rules);
    if (err != E_OK) {
        if (found == NFT_TABLE_CHANGED && rules->committed != 0)
            event(DATAPATH_STATE, "xfrm", "the nftables table was changed externally and cannot be restored");
        rules->committed = 0;
        return err;
    }
    rules->state = XFRM_RULES_INSTALLED;
    rules->committed = wanted;
    rules->installed_parts = rules->parts;
    rules->table.layout = rules->layout; /* The previous run may have committed these rules. */
    return E_OK;
}

err_t xfrm_rules_remove(const struct xfrm_host *host)
{
    _Alignas(struct nlmsghdr) uint8_t buffer[2 * NFT_BATCH_MIN] = {0};
    struct bytes batch;
    uint32_t last_seq;
    const err_t err = nft_ruleset_remove(&host->site, netlink_socket_next_seq(host->nft), buffer,
                                         sizeof(buffer), &batch, &last_seq);
    return err == E_OK ? netlink_socket_batch(host->nft, batch, last_seq) : err;
}

/* ---- The file ---- */

/* The two batches follow, and then the table's digest. With it, the next agent need not recreate an intact
 * table, which can lose a packet. */
struct file_header {
    uint32_t update_len, update_seq, recreate_len, recreate_seq;
};

static err_t write_file(const struct xfrm_rules *rules)
{
    const struct file_header head = {rules->update.len, rules->update.last_seq, rules->recreate.len,
                                     rules->recreate.last_seq};
    size_t len = sizeof(head) + rules->update.len + rules->recreate.len + sizeof(struct nft_digest);
    const struct nft_digest digest =
        rules->table.kernel.known ? rules->table.kernel.digest : (struct nft_digest){0};
    if (rules->host->config->rules_file[0] == '\0')
        return E_OK;
    uint8_t *all = malloc(len);
    if (all == NULL)
        return E_NO_MEMORY;
    memcpy(all, &head, sizeof(head));
    memcpy(all + sizeof(head), rules->update.data, rules->update.len);
    memcpy(all + sizeof(head) + rules->update.len, rules->recreate.data, rules->recreate.len);
    memcpy(all + len - sizeof(digest), &digest, sizeof(digest));
    err_t err = file_save(rules->host->config->rules_file, (struct bytes){all, len}, NULL);
    free(all);
    return err;
}

void xfrm_rules_save(struct xfrm_rules *rules)
{
    if (rules->saved != rules->committed && write_file(rules) != E_OK && rules->logs_save_error)
        event(DATAPATH_STATE, "xfrm", "cannot save the rules for the next agent process");
    rules->saved = rules->committed;
    rules->logs_save_error = false;
}

void xfrm_rules_mark_unsaved(struct xfrm_rules *rules)
{
    rules->saved = 0;
}

static err_t adopt_file(struct xfrm_rules *rules, struct bytes all)
{
    struct file_header head;
    if (all.len < sizeof(head))
        return E_CORRUPT;
    memcpy(&head, all.data, sizeof(head));
    const size_t len = sizeof(head) + head.update_len + head.recreate_len;
    if (head.update_len > NFT_RULESET_MAX || head.recreate_len > NFT_RULESET_MAX ||
        (all.len != len && all.len != len + sizeof(struct nft_digest)))
        return E_CORRUPT;
    memcpy(rules->update.data, all.data + sizeof(head), head.update_len);
    memcpy(rules->recreate.data, all.data + sizeof(head) + head.update_len, head.recreate_len);
    rules->update.len = head.update_len;
    rules->update.last_seq = head.update_seq;
    rules->recreate.len = head.recreate_len;
    rules->recreate.last_seq = head.recreate_seq;
    rules->committed = digest_of(&rules->recreate);
    rules->state = XFRM_RULES_PREPARED;
    rules->logs_save_error = false;
    if (all.len == len) {
        /* The layout stays unknown, so the first policy replaces that release's table. */
        nft_table_adopt(&rules->table.kernel, rules->host->nft);
    } else {
        memcpy(&rules->table.kernel.digest, all.data + len, sizeof(rules->table.kernel.digest));
        rules->table.kernel.known = true;
        rules->table.layout = rules->layout = layout_of(&rules->recreate);
    }
    return E_OK;
}

err_t xfrm_rules_load(struct xfrm_rules *rules)
{
    const size_t cap = sizeof(struct file_header) + 2 * (size_t)NFT_RULESET_MAX + sizeof(struct nft_digest);
    size_t len = 0;
    if (rules->host->config->rules_file[0] == '\0')
        return E_NOT_FOUND;
    int fd = open(rules->host->config->rules_file, O_RDONLY | O_CLOEXEC | O_NOFOLLOW);
    if (fd < 0)
        return err_of_errno(errno);
    uint8_t *all = malloc(cap);
    err_t err = all == NULL ? E_NO_MEMORY : file_read(fd, all, cap, &len);
    close(fd);
    if (err == E_OK)
        err = adopt_file(rules, (struct bytes){all, len});
    free(all);
    return err;
}
