#include "tools/ios/acl.h"

#include <stdlib.h>

#include "base/text/ip_protocol.h"
#include "tools/ios/output.h"

enum { SEQUENCE_STEP = 10 };

/* The entries of an ACL, sorted by sequence number, while its statements are replayed. */
struct entries {
    struct ios_acl_entry *at;
    size_t count;
};

static bool is_equal(const struct ios_acl_entry *a, const struct ios_acl_entry *b)
{
    for (size_t i = 0; i < a->count && i < b->count; i++)
        if (!selector_equal(&a->selectors[i], &b->selectors[i]))
            return false;
    return a->count == b->count;
}

static void remove_entry(struct ios_report *report, struct entries *list, const struct ios_acl_entry *entry)
{
    size_t kept = 0;
    for (size_t i = 0; i < list->count; i++) {
        if (entry->sequence != 0 ? list->at[i].sequence == entry->sequence : is_equal(&list->at[i], entry))
            ios_note(report, list->at[i].source, IOS_CHANGED, "removed by line %u",
                     entry->source->line.number);
        else
            list->at[kept++] = list->at[i];
    }
    list->count = kept;
}

static void insert_entry(struct ios_report *report, struct entries *list, struct ios_acl_entry *entry)
{
    uint32_t last = list->count > 0 ? list->at[list->count - 1].sequence : 0;
    if (entry->sequence == 0)
        entry->sequence = last + SEQUENCE_STEP;
    if (entry->sequence > INT32_MAX || list->count == IOS_ACL_MAX) {
        ios_note(report, entry->source->parent, IOS_ERROR, "expected at most %d entries, numbered up to %d",
                 IOS_ACL_MAX, INT32_MAX);
        return;
    }
    if (ios_append(report, &list->at, &list->count, sizeof(*entry)) == NULL)
        return;
    size_t at = list->count - 1;
    for (; at > 0 && list->at[at - 1].sequence > entry->sequence; at--)
        list->at[at] = list->at[at - 1];
    list->at[at] = *entry;
    if (at > 0 && list->at[at - 1].sequence == entry->sequence && !is_equal(&list->at[at - 1], entry))
        ios_note(report, entry->source, IOS_ERROR, "line %u already has sequence number %u",
                 list->at[at - 1].source->line.number, entry->sequence);
}

static void replay(struct ios_report *report, const struct ios_statement *block, struct entries *out)
{
    for (const struct ios_statement *line = block->first; line != NULL; line = line->next) {
        struct ios_acl_entry entry = {.source = line, .sequence = ios_arg_number(line, 0, 0)};
        if (line->kind != IOS_ACL_DELETE &&
            (line->kind != IOS_ACL_ENTRY || !ios_acl_entry_parse(report, line, &entry)))
            continue;
        if (ios_is_negated(line))
            remove_entry(report, out, &entry);
        else
            insert_entry(report, out, &entry);
    }
}

const struct ios_rule *ios_acl_add(struct ios_report *report, struct ios_acl *acl, struct ios_rule rule)
{
    for (size_t i = 0; i < acl->count; i++)
        if (selector_covers(&acl->rules[i].selector, &rule.selector))
            return &acl->rules[i];
    if (acl->count == IOS_ACL_MAX)
        ios_note(report, rule.source->parent, IOS_ERROR, "the ACL expands to more than %d entries",
                 IOS_ACL_MAX);
    else if (ios_append(report, &acl->rules, &acl->count, sizeof(rule)) != NULL)
        acl->rules[acl->count - 1] = rule;
    return NULL;
}

bool ios_acl_read(struct ios_report *report, const struct ios_statement *reference, bool ipv6,
                  struct ios_acl *out)
{
    size_t errors = report->result->totals[IOS_ERROR];
    struct entries list = {0};
    const struct ios_statement *block =
        ios_resolve(report, reference, ipv6 ? IOS_ACL6 : IOS_ACL, "access list");
    if (block == NULL)
        return false;
    ios_note(report, ios_named(block->parent, IOS_RESEQUENCE, block->arg[0]), IOS_ERROR,
             "\"resequence\" is not supported; import the output of \"show running-config\"");
    replay(report, block, &list);
    for (size_t i = 0; i < list.count; i++) {
        const struct ios_acl_entry *entry = &list.at[i];
        for (size_t k = 0; k < entry->count; k++) {
            const struct ios_rule *cover =
                ios_acl_add(report, out, (struct ios_rule){entry->selectors[k], entry->source});
            if (cover != NULL)
                ios_note(report, entry->source, IOS_CHANGED, "%sdropped: line %u matches its packets first",
                         entry->count > 1 ? "partly " : "", cover->source->line.number);
        }
    }
    free(list.at);
    return report->result->totals[IOS_ERROR] == errors;
}

void ios_acl_put(FILE *out, int indent, const char *name, const struct ios_acl *acl)
{
    char src[PREFIX_TEXT_MAX], dst[PREFIX_TEXT_MAX], protocol[IP_PROTOCOL_TEXT_MAX];
    fprintf(out, "%*s%s = (\n", indent, "", name);
    for (size_t i = 0; i < acl->count; i++) {
        const struct selector *entry = &acl->rules[i].selector;
        fprintf(out, "%*s    { %ssrc = \"%s\"; dst = \"%s\";", indent, "",
                entry->deny ? "action = \"deny\"; " : "", prefix_format(&entry->src, src),
                prefix_format(&entry->dst, dst));
        if (entry->protocol != 0)
            fprintf(out, " protocol = \"%s\";", ip_protocol_format(entry->protocol, protocol));
        if (entry->src_port != 0)
            fprintf(out, " src_port = %u;", entry->src_port);
        if (entry->dst_port != 0)
            fprintf(out, " dst_port = %u;", entry->dst_port);
        fputs(i + 1 < acl->count ? " }," : " }", out);
        ios_put_source(out, acl->rules[i].source);
    }
    fprintf(out, "%*s);\n", indent, "");
}
