#include "tools/ios/import.h"

#include <stdlib.h>

#include "tools/ios/accounting.h"
#include "tools/ios/output.h"
#include "tools/ios/parser.h"
#include "tools/ios/roles.h"

/* Returns false if the file cannot be parsed or has no group to import. */
static bool read_input(struct ios_report *report, size_t index, bool *is_key_server)
{
    const struct ios_request *request = report->request;
    struct ios_config *config = &report->configs[index];
    const struct ios_statement *file = &config->root;
    bool has_group = false;
    err_t err = ios_parse(config, request->inputs[index].name, request->inputs[index].text);
    if (err == E_OK && (report->marks[index] = calloc(config->count + 1, 1)) == NULL)
        err = E_NO_MEMORY;
    report->out_of_memory |= err == E_NO_MEMORY;
    if (config->kind != NULL)
        ios_note(report, file, IOS_ERROR, "the file is %s; save it as plain text in UTF-8", config->kind);
    else if (err != E_OK)
        ios_note(report, file, IOS_ERROR, "expected plain text of at most %d lines", IOS_LINE_MAX);
    if (err != E_OK)
        return false;
    if (config->open_banner != 0)
        ios_note(report, file, IOS_ERROR, "the banner on line %u has no closing delimiter",
                 config->open_banner);
    if (config->second_version != 0)
        ios_note(report, file, IOS_ERROR,
                 "a second configuration begins on line %u; keep one configuration in each file",
                 config->second_version);
    if (!config->has_end)
        ios_note(report, file, IOS_WARNING,
                 "the final \"end\" is missing, so the configuration may be incomplete");
    IOS_EACH (group, file, IOS_GROUP) {
        has_group |= ios_is_selected(report, group);
        *is_key_server |= ios_is_selected(report, group) && ios_child(group, IOS_SERVER) != NULL;
    }
    if (!has_group)
        ios_note(report, file, IOS_ERROR, "\"crypto gdoi group %s\" was not found",
                 request->group != NULL ? request->group : "NAME");
    return has_group;
}

err_t ios_import(const struct ios_request *request, struct ios_result *out)
{
    struct ios_report report = {.request = request, .result = out};
    struct ios_text routers;
    bool readable = true, is_key_server = false;
    *out = (struct ios_result){0};
    if (!ios_text_open(&report, &routers))
        return E_NO_MEMORY;
    report.routers = routers.out;
    for (size_t i = 0; i < request->input_count; i++)
        readable &= read_input(&report, i, &is_key_server);
    if (readable && is_key_server) {
        fputs("! What each router needs before it moves to Quorate. Not tested on a router.\n", routers.out);
        ios_key_server_import(&report);
    } else if (readable && request->input_count > 1) {
        ios_note(&report, &report.configs[1].root, IOS_ERROR, "import one member at a time");
    } else if (readable) {
        ios_member_import(&report, &report.configs[0]);
    }
    for (size_t i = 0; i < request->input_count; i++)
        if (report.marks[i] != NULL)
            ios_account(&report, &report.configs[i]);
    ios_report_finish(&report);
    ios_text_save(&report, &routers, "routers.txt");
    for (size_t i = 0; i < request->input_count; i++) {
        ios_config_close(&report.configs[i]);
        free(report.marks[i]);
    }
    return report.out_of_memory ? E_NO_MEMORY : E_OK;
}
