#include "gm-agent/check/finding.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

const struct finding_info finding_table[HOST_FINDING_COUNT] = {
#define HOST_FINDING(name, condition, evidence, scope) {COND_##condition, EVIDENCE_##evidence, CHECK_##scope},
#include "gm-agent/check/finding.def"
#undef HOST_FINDING
};

const struct host_finding *finding_find(const struct finding_list *list, const char *text)
{
    for (size_t i = 0; i < list->count; i++)
        if (strcmp(list->items[i].text, text) == 0)
            return &list->items[i];
    return nullptr;
}

struct host_finding *finding_add(struct finding_list *list, enum host_finding_id id, const char *format, ...)
{
    struct host_finding finding = {.id = id};
    va_list args;
    va_start(args, format);
    vsnprintf(finding.text, sizeof(finding.text), format, args);
    va_end(args);
    if (list->count == FINDING_LIST_MAX || finding_find(list, finding.text) != nullptr)
        return nullptr;
    list->items[list->count] = finding;
    return &list->items[list->count++];
}

bool finding_awaits_traffic(const struct host_finding *finding)
{
    const enum finding_evidence evidence = finding_table[finding->id].evidence;
    return evidence == EVIDENCE_TRAFFIC || evidence == EVIDENCE_TRAFFIC_OR_IDLE;
}

static bool is_fast(const struct host_finding *finding)
{
    return finding_table[finding->id].scope == CHECK_FAST;
}

static bool has_fast_findings_of(const struct finding_list *list, const struct finding_list *other)
{
    for (size_t i = 0; i < other->count; i++) {
        const struct host_finding *found = finding_find(list, other->items[i].text);
        if (is_fast(&other->items[i]) && (found == nullptr || found->id != other->items[i].id))
            return false;
    }
    return true;
}

bool finding_replace_fast(struct finding_list *list, const struct finding_list *fresh)
{
    if (has_fast_findings_of(list, fresh) && has_fast_findings_of(fresh, list))
        return false;
    size_t count = 0;
    for (size_t i = 0; i < list->count; i++)
        if (!is_fast(&list->items[i]))
            list->items[count++] = list->items[i];
    for (size_t i = 0; i < fresh->count && count < FINDING_LIST_MAX; i++)
        if (is_fast(&fresh->items[i]))
            list->items[count++] = fresh->items[i];
    list->count = count;
    return true;
}
