/* policy_coverage.c - records what a committed policy change does to traffic. */
#include <stdio.h>

#include "api/view/view_coverage.h"
#include "server/policy/policy_parts.h"

void policy_coverage_log(uint64_t revision, const json_t *coverage)
{
    size_t i;
    json_t *warning, *warnings = view_coverage_warnings(json_array(), coverage);
    json_array_foreach(warnings, i, warning)
    {
        event(POLICY_PROTECTION_LOST, (unsigned long long)revision,
              json_string_value(json_object_get(warning, "group")),
              json_string_value(json_object_get(warning, "text")));
    }
    json_decref(warnings);
}

void policy_coverage_record(struct core *core, uint64_t revision, const char *origin, const json_t *coverage)
{
    char what[sizeof("policy revision 18446744073709551615")];
    snprintf(what, sizeof(what), "policy revision %llu", (unsigned long long)revision);
    policy_coverage_log(revision, coverage);
    if (core->ports.audit != NULL && json_is_true(json_object_get(coverage, "loses_protection")))
        core->ports.audit(core->ports.context, origin, what, json_object_get(coverage, "summary"));
}
