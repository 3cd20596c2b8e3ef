#include "tools/ksctl/branch_enrol.h"

#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/ignore.h"
#include "base/secret.h"
#include "tools/ksctl/branch_csv.h"
#include "tools/ksctl/input_file.h"

/* The byte order mark makes Excel read the file as UTF-8. */
static const char header[] = "\xef\xbb\xbfidentity,group,site,command\r\n";

enum exit_code branch_enrol_request(struct ksctl *k, const char *group, const char *address, bool readmit,
                                    json_t **out)
{
    json_t *body = json_pack("{s:s, s:o*}", "member", address, "readmit", readmit ? NULL : json_false());
    enum exit_code code =
        client_send(k->client, (struct client_request){PATH_enrol_token, group, .body = body}, out);
    json_decref(body);
    if (code == EXIT_DONE ? is_there(*out, "command")
                          : strstr(text_at(*out, "detail"), "Unknown field") == NULL)
        return code;
    fputs("ksctl: this key server is too old to provide the enrolment command; upgrade it, or use "
          "'ksctl enrol token'\n",
          stderr);
    return EXIT_REFUSED;
}

static bool fail(const struct command_file *file, const char *reason)
{
    fprintf(stderr, "ksctl: %s: %s\n", file->path, reason);
    return false;
}

/* Writes all of the text or none of it. */
static bool append_text(struct command_file *file, const char *text, size_t len)
{
    const off_t size = lseek(file->fd, 0, SEEK_END);
    errno = ENOSPC; /* A short write sets no error. */
    if (size >= 0 && write(file->fd, text, len) == (ssize_t)len && fdatasync(file->fd) == 0)
        return true;
    fail(file, strerror(errno));
    if (size >= 0)
        IGNORE(ftruncate(file->fd, size));
    return false;
}

static bool read_listed(struct command_file *file)
{
    struct input_file input;
    struct branch_table table = {0};
    const size_t header_len = strlen(header);
    if (!input_file_open(&input, file->path))
        return false;
    const bool valid = input.len >= header_len && memcmp(input.text, header, header_len) == 0 &&
                       input.text[input.len - 1] == '\n' &&
                       (input.len == header_len ||
                        branch_csv_read(&table, (struct bytes){(const uint8_t *)input.text, input.len}));
    for (size_t i = 0; i < json_array_size(table.branches); i++)
        json_object_set_new(file->listed, text_at(json_array_get(table.branches, i), "identity"),
                            json_true());
    json_decref(table.branches);
    json_decref(table.rows);
    input_file_close(&input);
    return valid || fail(file, "this file was not written by --enrol-commands, or has been edited");
}

bool command_file_open(struct command_file *file, const char *path, bool append)
{
    struct stat status;
    *file = (struct command_file){.path = path, .listed = json_object()};
    file->fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, S_IRUSR | S_IWUSR);
    file->is_new = file->fd >= 0;
    if (!file->is_new && errno == EEXIST) {
        if (!append)
            return fail(file, "the file exists; choose another name, or complete it with --append");
        file->fd = open(path, O_WRONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
    }
    if (file->fd < 0 || fstat(file->fd, &status) != 0)
        return fail(file, strerror(errno));
    if (!S_ISREG(status.st_mode) || (status.st_mode & (S_IRWXG | S_IRWXO)) != 0)
        return fail(file, "tokens are secret, so this must be a regular file with mode 0600");
    if (flock(file->fd, LOCK_EX | LOCK_NB) != 0 && errno == EWOULDBLOCK)
        return fail(file, "another ksctl is writing this file");
    return status.st_size == 0 ? append_text(file, header, strlen(header)) : read_listed(file);
}

void command_file_close(struct command_file *file)
{
    if (file->is_new && file->written == 0)
        unlink(file->path);
    if (file->fd >= 0)
        close(file->fd);
    json_decref(file->listed);
}

/* U+FF00 and above, whose encoding starts with 0xef, include the full-width forms of the formula characters. */
static bool starts_with_letter(const char *text)
{
    const unsigned char first = (unsigned char)text[0];
    return isalpha(first) || (first >= 0xc3 && first != 0xef);
}

/* These start with a letter, but an English spreadsheet converts them to a Boolean or a date. */
static bool is_spelled_value(const char *text)
{
    return fnmatch("@(true|false|@(jan?(uary)|feb?(ruary)|mar?(ch)|apr?(il)|may|jun?(e)|jul?(y)|aug?(ust)|"
                   "sep?(t|tember)|oct?(ober)|nov?(ember)|dec?(ember))?([ ./-])[0-9]*)",
                   text, FNM_EXTMATCH | FNM_CASEFOLD) == 0;
}

/* A leading apostrophe stops a spreadsheet from reading a formula, a number or a date. Some locales split a
 * line at semicolons instead of commas, so the text after one is a cell too. */
static void put_text_cell(FILE *row, const char *text)
{
    fputs(*text == '\0' || (starts_with_letter(text) && !is_spelled_value(text)) ? ",\"" : ",\"'", row);
    for (const char *at = text; *at != '\0'; at++) {
        fputc(*at, row);
        const char *next = at + 1 + strspn(at + 1, " ");
        if (*at == '"')
            fputc('"', row);
        else if ((*at == ';' || *at == '\t') && *next != '\0' && !starts_with_letter(next))
            fputc('\'', row);
    }
    fputc('"', row);
}

static bool write_row(struct command_file *file, const json_t *branch, const char *group, const char *command)
{
    char *text = NULL;
    size_t len = 0;
    FILE *row = open_memstream(&text, &len);
    if (row == NULL)
        return fail(file, "out of memory");
    fputs(text_at(branch, "identity"), row);
    put_text_cell(row, group);
    put_text_cell(row, text_at(branch, "site"));
    put_text_cell(row, command);
    fputs("\r\n", row);
    const bool written = fclose(row) == 0 ? append_text(file, text, len) : fail(file, "out of memory");
    if (text != NULL)
        secret_wipe(text, len);
    free(text);
    return written;
}

/* Skips a branch that is removed, enrolled or already in the file. */
static enum exit_code add_branch(struct command_file *file, struct ksctl *k, const char *identity)
{
    json_t *branch = NULL, *response = NULL;
    enum exit_code code = client_get(k->client, PATH_branch, "", identity, "", true, &branch);
    const char *group = json_string_value(json_array_get(value_at(branch, "groups"), 0));
    if (code == EXIT_REFUSED && number_at(branch, "status") == 404) {
        code = EXIT_DONE;
    } else if (code == EXIT_REFUSED) {
        client_explain(k->client, branch);
    } else if (code == EXIT_DONE && group != NULL &&
               strcmp(text_at(branch, "status.state"), "not-enrolled") == 0 &&
               json_object_get(file->listed, text_at(branch, "identity")) == NULL) {
        code = branch_enrol_request(k, group, identity, false, &response);
        if (code == EXIT_DONE && !write_row(file, branch, group, text_at(response, "command")))
            code = EXIT_REFUSED;
        file->written += code == EXIT_DONE;
    }
    json_decref(response);
    json_decref(branch);
    return code;
}

enum exit_code command_file_fill(struct command_file *file, struct ksctl *k, const json_t *branches)
{
    for (size_t i = 0; i < json_array_size(branches); i++) {
        const json_t *branch = json_array_get(branches, i);
        if (strcmp(text_at(branch, "credential"), "enrolment") != 0)
            continue;
        const enum exit_code code = add_branch(file, k, text_at(branch, "identity"));
        if (code == EXIT_DONE)
            continue;
        fprintf(stderr,
                "ksctl: stopped at %s. The branches are added, and the commands already in %s are valid. To "
                "continue, repeat the command with --append\n",
                text_at(branch, "identity"), file->path);
        return code;
    }
    return EXIT_DONE;
}
