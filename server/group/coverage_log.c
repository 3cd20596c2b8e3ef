#include "server/group/coverage_log.h"

#include <stdio.h>

#include "api/view/view_coverage.h"

void coverage_log(uint64_t revision, const json_t *coverage)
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

void coverage_audit(struct core *core, const char *origin, const char *what, const json_t *coverage)
{
    if (core->ports.audit != NULL && json_is_true(json_object_get(coverage, "loses_protection")))
        core->ports.audit(core->ports.context, origin, what, json_object_get(coverage, "summary"));
}

void coverage_log_and_audit(struct core *core, uint64_t revision, const char *origin, const json_t *coverage)
{
    char what[sizeof("policy revision 18446744073709551615")];
    snprintf(what, sizeof(what), "policy revision %llu", (unsigned long long)revision);
    coverage_log(revision, coverage);
    coverage_audit(core, origin, what, coverage);
}
