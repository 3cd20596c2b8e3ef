/* command_import.c - "policy import": reads IOS configurations and saves what ios/import.h makes of them. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "tools/ios/import.h"
#include "tools/ksctl/command_ios.h"
#include "tools/ksctl/input_file.h"

static bool accept_codes(struct ios_request *request, char *codes)
{
    for (const char *code; (code = strsep(&codes, ",")) != NULL;) {
        size_t at = 0;
        while (at < IOS_DECISION_COUNT && strcmp(code, ios_decision_codes[at]) != 0)
            at++;
        if (at == IOS_DECISION_COUNT) {
            fprintf(stderr, "ksctl: --accept: unknown code \"%s\"; the codes are", code);
            for (at = 0; at < IOS_DECISION_COUNT; at++)
                fprintf(stderr, " %s", ios_decision_codes[at]);
            fputc('\n', stderr);
            return false;
        }
        request->accepted[at] = true;
    }
    return true;
}

static bool parse_arguments(struct ksctl *k, struct ios_request *out)
{
    const size_t first_file = 2;
    const char *address = option_of(k, "--address"), *group = option_of(k, "--group");
    out->group = group != NULL ? group : k->group;
    out->directory = option_of(k, "--out");
    if (k->word_count - first_file > IOS_INPUT_MAX) {
        fprintf(stderr,
                "ksctl: expected up to %d files of redundant key servers, or the file of one member\n",
                IOS_INPUT_MAX);
        return false;
    }
    if (address != NULL && addr_parse(&out->address, address) != E_OK) {
        fprintf(stderr, "ksctl: --address: expected an IP address, found \"%s\"\n", address);
        return false;
    }
    for (size_t i = 0; i < k->arguments->option_count; i++) {
        const struct command_option *option = &k->arguments->options[i];
        if (strcmp(option->name, "--accept") == 0 && !accept_codes(out, option->value))
            return false;
    }
    for (size_t i = first_file; i < k->word_count; i++)
        out->inputs[out->input_count++].name = k->words[i];
    return true;
}

static bool fail(const char *path)
{
    fprintf(stderr, "ksctl: %s: %s\n", path, strerror(errno));
    return false;
}

static int is_result(const struct dirent *entry)
{
    return entry->d_name[0] != '.' && strcmp(entry->d_name, "report.txt") != 0 &&
           strcmp(entry->d_name, "routers.txt") != 0;
}

/* Only the report of an unfinished import may be replaced. Other files may have been edited, or would be stale. */
static bool prepare_directory(const char *name, char path[PATH_MAX])
{
    struct dirent **entries = NULL;
    if ((mkdir(name, 0700) != 0 && errno != EEXIST) || realpath(name, path) == NULL)
        return fail(name);
    int count = scandir(path, &entries, is_result, alphasort);
    if (count < 0)
        return fail(name);
    if (count > 0)
        fprintf(stderr, "ksctl: %s already contains %s; choose a new directory\n", name, entries[0]->d_name);
    for (int i = 0; i < count; i++)
        free(entries[i]);
    free(entries);
    return count == 0;
}

static FILE *create(const char *directory, const char *name)
{
    char path[PATH_MAX + IOS_NAME_MAX];
    snprintf(path, sizeof(path), "%s/%.*s", directory, (int)strcspn(name, "/"), name);
    if (strchr(name, '/') != NULL && mkdir(path, 0700) != 0 && errno != EEXIST)
        return NULL;
    snprintf(path, sizeof(path), "%s/%s", directory, name);
    int fd = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_NOFOLLOW | O_CLOEXEC, 0600);
    return fd >= 0 ? fdopen(fd, "w") : NULL;
}

static bool finish(FILE *file)
{
    bool written = ferror(file) == 0;
    return fclose(file) == 0 && written;
}

static bool save(const struct ios_request *request, const struct ios_result *result)
{
    FILE *file = create(request->directory, "report.txt");
    if (file != NULL)
        ios_result_print(result, request, file);
    if (file == NULL || !finish(file))
        return fail("report.txt");
    for (size_t i = 0; i < result->file_count; i++) {
        file = create(request->directory, result->files[i].name);
        if (file != NULL)
            fwrite(result->files[i].text, 1, result->files[i].len, file);
        if (file == NULL || !finish(file))
            return fail(result->files[i].name);
    }
    return true;
}

static void print_as_json(struct ksctl *k, const struct ios_request *request, const struct ios_result *result)
{
    json_t *findings = json_array(), *files = json_array();
    for (size_t i = 0; i < result->finding_count; i++) {
        const struct ios_finding *f = &result->findings[i];
        json_array_append_new(
            findings, json_pack("{s:o?, s:I, s:s, s:s?, s:s}", "file",
                                json_string(request->inputs[f->input].name), "line", (json_int_t)f->line,
                                "verdict", ios_verdict_names[f->verdict], "code", f->code, "text", f->text));
    }
    for (size_t i = 0; i < result->file_count; i++)
        json_array_append_new(files, json_string(result->files[i].name));
    json_t *all = json_pack("{s:o, s:o}", "findings", findings, "files", files);
    print_response(k, all);
    json_decref(all);
}

static void print_summary(FILE *out, const struct ios_request *request, const struct ios_result *result)
{
    for (size_t i = 0; i < IOS_VERDICT_COUNT; i++)
        fprintf(out, "%s%s: %zu", i > 0 ? ", " : "\n", ios_verdict_names[i], result->totals[i]);
    fputc('\n', out);
    for (size_t i = 0; i < result->file_count; i++)
        if (strncmp(result->files[i].name, "secrets/", strlen("secrets/")) != 0)
            fprintf(out, "Wrote %s/%s\n", request->directory, result->files[i].name);
    if (result->totals[IOS_ERROR] > 0)
        fputs("No configuration was written. Correct the errors and repeat the command.\n", out);
    else if (result->totals[IOS_DECISION] > 0)
        fputs("No configuration was written. Review each decision, then add its code to --accept.\n", out);
}

static enum exit_code convert(struct ksctl *k, const struct ios_request *request)
{
    struct ios_result result;
    enum exit_code code = EXIT_USAGE;
    if (ios_import(request, &result) != E_OK) {
        fprintf(stderr, "ksctl: out of memory\n");
    } else if (save(request, &result)) {
        if (k->json) {
            print_as_json(k, request, &result);
        } else {
            ios_result_print(&result, request, k->out);
            print_summary(k->out, request, &result);
        }
        if (result.totals[IOS_ERROR] == 0)
            code = result.totals[IOS_DECISION] > 0 ? EXIT_REFUSED : EXIT_DONE;
    }
    ios_result_close(&result);
    return code;
}

enum exit_code policy_import(struct ksctl *k, json_t **out)
{
    struct ios_request request = {0};
    struct input_file files[IOS_INPUT_MAX] = {0};
    char directory[PATH_MAX];
    (void)out;
    bool ready = parse_arguments(k, &request);
    for (size_t i = 0; i < request.input_count && ready; i++) {
        ready = input_file_open(&files[i], request.inputs[i].name);
        request.inputs[i].text = (struct bytes){(const uint8_t *)files[i].text, files[i].len};
    }
    ready = ready && prepare_directory(request.directory, directory);
    request.directory = directory;
    enum exit_code code = ready ? convert(k, &request) : EXIT_USAGE;
    for (size_t i = 0; i < request.input_count; i++)
        input_file_close(&files[i]);
    return code;
}
