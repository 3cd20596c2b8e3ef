/* render_group.c - 'show crypto gdoi', '... group NAME', '... ks', '... ks detail'. */
#include <string.h>

#include "tools/ksctl/ksctl.h"

static void put(FILE *out, const char *label, const char *value)
{
    fprintf(out, "    %-25s: %s\n", label, value);
}

static void put_seconds(FILE *out, const char *indent, int width, const char *label, long long seconds)
{
    fprintf(out, "%s%-*s: %lld secs\n", indent, width, label, seconds);
}

static const char *path_word(const json_t *group)
{
    return strchr(text_at(group, "server_address"), ':') != NULL ? "ipv6" : "ipv4";
}

static void put_type(FILE *out, const json_t *group)
{
    bool both = strcmp(text_at(group, "config.protocol"), "both") == 0;
    if (!both && strcmp(text_at(group, "config.protocol"), "gikev2") != 0) {
        put(out, "Group Type", "GDOI (ISAKMP)");
        return;
    }
    put(out, "Group Type", both ? "GDOI (ISAKMP) and G-IKEv2 (experimental)" : "G-IKEv2 (experimental)");
    fprintf(out, "    %-25s: %lld of %lld\n", "G-IKEv2 Members", (long long)number_at(group, "members_gikev2"),
            (long long)number_at(group, "member_count"));
    put(out, "PPK Required", true_at(group, "config.require_ppk") ? "Yes" : "No");
}

/* The window is shown in whole seconds. */
static void put_replay(FILE *out, const json_t *entry, const json_t *tek)
{
    long long window_ms = tek_replay_window_ms(entry, tek);
    fprintf(out, "      %-23s: %s\n", "Replay method", window_ms != 0 ? "Time Based" : "Disabled");
    fprintf(out, "      %-23s: %lld\n", "Replay Window Size", (window_ms + 999) / 1000);
    fprintf(out, "      %-23s: Disabled\n", "Tagging method");
}

static void put_sa(FILE *out, const json_t *entry)
{
    const json_t *teks = value_at(entry, "policy.teks");
    const json_t *newest = json_array_get(teks, json_array_size(teks) - 1); /* stands last */
    fprintf(out, "\n      %-23s: 1\n", "IPSec SA Number");
    put_seconds(out, "      ", 23, "IPSec SA Rekey Lifetime", number_at(entry, "group.config.tek.lifetime_s"));
    fprintf(out, "      %-23s: %s\n", "Profile Name", text_at(entry, "group.name"));
    put_replay(out, entry, newest);
    if (newest != NULL) {
        fprintf(out, "      SA Rekey\n");
        put_seconds(out, "         ", 20, "Remaining Lifetime", life_left(newest));
    }
    fprintf(out, "      %-23s: access-list %s\n", "ACL Configured", text_at(entry, "group.name"));
}

static void put_members(FILE *out, const json_t *group)
{
    fprintf(out, "    %-25s: %lld\n", "Group Members", (long long)number_at(group, "member_count"));
}

static void put_mode(FILE *out, const json_t *group)
{
    const char *mode = text_at(group, "config.mode");
    put(out, "IPSec SA Direction",
        strcmp(mode, "receive-only") == 0 ? "Inbound Only" : strcmp(mode, "passive") == 0 ? "Inbound Optional" : "Both");
    if (strstr(text_at(group, "config.tek.transform"), "sha1") != NULL ||
        strcmp(text_at(group, "config.kek.hash"), "sha1") == 0)
        put(out, "Legacy algorithms", "SHA-1");
}

/* What routers have and we have not is Disabled, or 0, as there. */
static void put_off(FILE *out)
{
    put(out, "IP D3P Window", "Disabled");
    put(out, "Split Resiliency Factor", "0");
    put(out, "CKM status", "Disabled");
}

void render_gdoi_group(FILE *out, const struct shown *shown)
{
    size_t i;
    json_t *entry;
    json_array_foreach(shown->groups, i, entry)
    {
        const json_t *group = value_at(entry, "group");
        fprintf(out, "    %-25s: %s (%s)\n", "Group Name", text_at(group, "name"), transport_text(group));
        put(out, "Re-auth on new CRL", "Disabled");
        put(out, "Group Identity", text_at(group, "identity"));
        put_type(out, group);
        put(out, "Crypto Path", path_word(group));
        put(out, "Key Management Path", path_word(group));
        put_members(out, group);
        put_mode(out, group);
        put_off(out);
        put_seconds(out, "    ", 25, "Group Rekey Lifetime", number_at(group, "config.kek.lifetime_s"));
        if (is_there(entry, "policy.kek")) {
            fprintf(out, "    Group Rekey\n");
            put_seconds(out, "        ", 21, "Remaining Lifetime", number_at(entry, "policy.kek.remaining_s"));
        }
        put_seconds(out, "    ", 25, "Rekey Retransmit Period", number_at(group, "config.rekey.retransmit_s"));
        fprintf(out, "    %-25s: %lld\n", "Rekey Retransmit Attempts",
                (long long)number_at(group, "config.rekey.retransmit_count"));
        put_sa(out, entry);
        fprintf(out, "\n     %-24s: Local\n\n", "Group Server list");
    }
}

void render_gdoi(FILE *out, const struct shown *shown)
{
    fputs("GROUP INFORMATION\n\n", out);
    render_gdoi_group(out, shown);
}

static void put_group(FILE *out, const json_t *group)
{
    bool acked = strcmp(text_at(group, "config.kek.ack"), "none") != 0;
    put(out, "Group Name", text_at(group, "name"));
    put(out, "Re-auth on new CRL", "Disabled");
    put(out, "Group Identity", text_at(group, "identity"));
    put_type(out, group);
    put_members(out, group);
    put(out, "Rekey Acknowledgement Cfg", acked ? "RFC8263" : "None");
    if (is_there(group, "rekey_address"))
        put(out, "Rekey Multicast Address", text_at(group, "rekey_address"));
    if (is_there(group, "sender_ids"))
        fprintf(out, "    %-25s: %lld of %lld\n", "Sender IDs Assigned",
                (long long)number_at(group, "sender_ids.given"),
                (long long)number_at(group, "sender_ids.of"));
    put_mode(out, group);
        put_off(out);
    fprintf(out, "    ACL Configured: \n        access-list %s\n", text_at(group, "name"));
}

static void put_server(FILE *out, const json_t *group, const struct shown *shown)
{
    const json_t *self = node_self(shown->cluster);
    if (is_there(shown->server, "raft.voters"))
        put(out, "Redundancy", number_at(shown->server, "raft.voters") > 1 ? "Configured" : "Not configured");
    fprintf(out, "        %-21s: %s\n", "Local Address", own_address(shown, group));
    fprintf(out, "        %-21s: %lld\n", "Local Priority", (long long)number_at(self, "priority"));
    fprintf(out, "        %-21s: %s\n", "Local KS Status", true_at(shown->server, "live") ? "Alive" : "Dead");
    fprintf(out, "        %-21s: %s\n", "Local KS Role", server_role(shown->server));
    fprintf(out, "        %-21s: %s\n", "Local KS Version", text_at(shown->server, "version"));
    fprintf(out, "        %-21s: %lld.0.0\n", "Local COOP Version", (long long)number_at(self, "level"));
}

static void put_all(FILE *out, const struct shown *shown, bool detail)
{
    size_t i;
    json_t *entry;
    long long here = 0;
    json_array_foreach(shown->groups, i, entry) here += number_at(entry, "group.members_registered_here");
    fprintf(out, "Total group members registered to this box: %lld\n\n", here);
    json_array_foreach(shown->groups, i, entry)
    {
        fprintf(out, "Key Server Information For Group %s:\n", text_at(entry, "group.name"));
        put_group(out, value_at(entry, "group"));
        if (detail)
            put_server(out, value_at(entry, "group"), shown);
        fputc('\n', out);
    }
}

void render_ks(FILE *out, const struct shown *shown)
{
    put_all(out, shown, false);
}

void render_ks_detail(FILE *out, const struct shown *shown)
{
    put_all(out, shown, true);
}
