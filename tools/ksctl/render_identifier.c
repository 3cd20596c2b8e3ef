/* render_identifier.c - 'show crypto gdoi ks identifier [detail]', '... ks coop identifier [detail]': sender ids, which members need with
 * counter modes (AES-GCM). Routers share a range out among their key servers; ours give them from one that is the cluster's, so no key
 * server has ids of its own. */
#include "tools/ksctl/ksctl.h"

enum { SIZE_TEXT_MAX = 32 };

/* Routers name the same size when they need no ids at all. */
static const char *size_text(const json_t *group, char out[SIZE_TEXT_MAX])
{
    int bits = (int)number_at(group, "sender_ids.bits");
    snprintf(out, SIZE_TEXT_MAX, bits != 0 ? "%d bits (SMALL)" : "24 bits (MEDIUM)", bits);
    return out;
}

static void put_last(FILE *out, const char *label, const json_t *group)
{
    if (is_there(group, "sender_ids.last"))
        fprintf(out, "    %-25s: %lld\n", label, (long long)number_at(group, "sender_ids.last"));
    else
        fprintf(out, "    %-25s: none\n", label);
}

static void put_detail(FILE *out, const json_t *group)
{
    static const char *const labels[] = {"KSSID(s) Assigned", "KSSID(s) Used", "KSSID(s) Used (Old)",
                                         "Available KSSID(s)"};
    fputc('\n', out);
    for (size_t i = 0; i < sizeof(labels) / sizeof(labels[0]); i++)
        fprintf(out, "    %-25s: none\n", labels[i]);
    if (is_there(group, "sender_ids"))
        fprintf(out, "\n    REMAINING SIDs: %lld\n",
                (long long)(number_at(group, "sender_ids.of") - number_at(group, "sender_ids.given")));
    else
        fprintf(out, "\n    REMAINING SIDs: none\n");
}

static void put_groups(FILE *out, const struct shown *shown, bool detail)
{
    size_t i;
    json_t *entry;
    char size[SIZE_TEXT_MAX];
    json_array_foreach(shown->groups, i, entry)
    {
        const json_t *group = value_at(entry, "group");
        bool counts = is_there(group, "sender_ids");
        fprintf(out, "%sKS Sender ID (KSSID) Information for Group %s:\n\n", i > 0 ? "\n\n" : "",
                text_at(group, "name"));
        fprintf(out, "    %-25s: %s\n", "Transform Mode",
                counts ? "Counter (Suite-B)" : "Non-Counter (Non-Suite-B)");
        fprintf(out, "    %-25s: No\n", "Re-initializing");
        fprintf(out, "    %-25s: %s\n", "SID Length (Group Size)", size_text(group, size));
        fprintf(out, "    %-25s: none\n", "Current KSSID In-Use");
        put_last(out, "Last GMSID Used", group);
        if (detail)
            put_detail(out, group);
    }
}

void render_identifier(FILE *out, const struct shown *shown)
{
    put_groups(out, shown, false);
}

void render_identifier_detail(FILE *out, const struct shown *shown)
{
    put_groups(out, shown, true);
}

static void put_node(FILE *out, const json_t *group, const json_t *node)
{
    char size[SIZE_TEXT_MAX];
    const char *who = true_at(node, "self") ? "Local" : "Peer";
    size_text(group, size);
    fprintf(out, "\n%s KS Role: %s , %s KS Status: %s\n", who, node_role(node), who, node_status(node));
    fprintf(out, "%s Address : %s\n", who, text_at(node, "address"));
    fprintf(out, "Next SID Client Operation : NOTIFY\nRe-initializing : No\nKSSID Overlap : No\n");
    fprintf(out, "SID Length (Group Size) Cfg : %s\nSID Length (Group Size) Used : %s\n", size, size);
    fprintf(out, "Current KSSID In-Use : none\n");
    fprintf(out, "KSSID(s) Assigned : none\nKSSID(s) Used : none\nOld KSSID(s) Used : none\n");
}

/* The server that is asked stands first. */
void render_coop_identifier(FILE *out, const struct shown *shown)
{
    size_t i, k;
    json_t *entry, *node;
    json_array_foreach(shown->groups, i, entry)
    {
        const json_t *group = value_at(entry, "group");
        fprintf(out, "%sCOOP-KS Sender ID (SID) Information for Group %s:\n", i > 0 ? "\n" : "",
                text_at(group, "name"));
        if (node_self(shown->cluster) != NULL)
            put_node(out, group, node_self(shown->cluster));
        json_array_foreach(value_at(shown->cluster, "nodes"), k, node) if (!true_at(node, "self"))
            put_node(out, group, node);
    }
}
