/* ios_import_fuzz.c - any input gives findings, or well-formed files that stay inside the output directory.
 * A NUL byte separates the configurations of two servers. */
#include <stdlib.h>
#include <string.h>

#include "base/conf/conf.h"
#include "tools/ios/import.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_file(const struct ios_file *file)
{
    struct conf_file *conf = NULL;
    struct conf_error error;
    if (strchr("./", file->name[0]) != NULL || strstr(file->name, "/.") != NULL)
        abort();
    if (strcmp(file->name, "policy.conf") != 0 && strcmp(file->name, "node.conf") != 0 &&
        strstr(file->name, "/gm-agent.conf") == NULL)
        return;
    if (conf_open_text(&conf, file->name, file->text, file->len, &error) != E_OK)
        abort();
    conf_free(conf);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct ios_request request = {
        .inputs = {{"a", {data, size}}, {.name = "b"}}, .input_count = 1, .directory = "/out"};
    struct ios_result result;
    const uint8_t *nul = size > 0 ? memchr(data, 0, size) : NULL;
    if (nul != NULL) {
        request.inputs[0].text.len = (size_t)(nul - data);
        request.inputs[request.input_count++].text = (struct bytes){nul + 1, size - (size_t)(nul - data) - 1};
    }
    memset(request.accepted, true, sizeof(request.accepted));
    if (ios_import(&request, &result) != E_OK || result.finding_count == 0)
        abort();
    for (size_t i = 0; i < result.file_count; i++)
        check_file(&result.files[i]);
    ios_result_close(&result);
    return 0;
}
