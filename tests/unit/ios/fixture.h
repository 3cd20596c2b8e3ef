/* fixture.h - imports text and reads the result back with the parser of ksd. */
#ifndef TESTS_UNIT_IOS_FIXTURE_H
#define TESTS_UNIT_IOS_FIXTURE_H

#include <stdlib.h>
#include <string.h>

#include "server/config/config.h"
#include "tests/lib/test.h"
#include "tools/ios/import.h"

enum { TEXT_MAX = 32768 };

static struct ios_result result;
static char report[TEXT_MAX];

/* The samples were written for these tests, and their expected results are model-labelled. */
static inline char *sample(char out[TEXT_MAX], const char *name, const char *appendix)
{
    snprintf(out, TEXT_MAX, QUORATE_SOURCE_DIR "/tests/unit/ios/samples/%s.cfg", name);
    FILE *file = fopen(out, "r");
    assert_non_null(file);
    size_t len = fread(out, 1, TEXT_MAX - 1, file);
    fclose(file);
    snprintf(out + len, TEXT_MAX - len, "%s", appendix);
    return out;
}

/* Returns the exit status that ksctl would have. second may be NULL. */
static inline int import_files(const char *first, const char *second, bool accept)
{
    struct ios_request request = {
        .inputs = {{"a", bytes_of_text(first)}, {"b", bytes_of_text(second != NULL ? second : "")}},
        .input_count = second != NULL ? 2 : 1,
        .directory = "/out",
        .address = addr_v4(192, 0, 2, 50)};
    memset(request.accepted, accept, sizeof(request.accepted));
    ios_result_close(&result);
    assert_ok(ios_import(&request, &result));
    FILE *out = fmemopen(report, sizeof(report), "w");
    ios_result_print(&result, &request, out);
    fclose(out);
    assert_null(strstr(report, "example-only"));
    assert_null(strstr(report, "example!only"));
    return result.totals[IOS_ERROR] > 0 ? 2 : result.totals[IOS_DECISION] > 0;
}

static inline void import_accepting(const char *text)
{
    if (import_files(text, NULL, true) != 0)
        fail_msg("%s\n%s", text, report);
}

/* Returns "" for a file that was not written. */
static inline const char *file_text(const char *name)
{
    for (size_t i = 0; i < result.file_count; i++)
        if (strcmp(result.files[i].name, name) == 0)
            return result.files[i].text;
    return "";
}

static inline struct ksd_config *imported_groups(void)
{
    const char *policy = file_text("policy.conf"), *end = strstr(policy, "\n);\n");
    struct config_text text = {
        .name = "policy.conf", .text = policy, .len = (size_t)(end - policy) + 4, .sign_alg = SIGN_RSA};
    struct ksd_config *config = NULL;
    struct conf_error error;
    assert_non_null(end);
    assert_ok(config_policy_read(&config, &text, &error));
    return config;
}

static inline void assert_contains(const char *text, const char *part)
{
    if (strstr(text, part) == NULL)
        fail_msg("\"%s\" is missing from:\n%s", part, text);
}

#endif
