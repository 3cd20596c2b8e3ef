#include "base/text/json_lines.h"

#include <fcntl.h>
#include <stdbool.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/ignore.h"

err_t json_lines_begin(struct json_lines *lines)
{
    const int fd = memfd_create("stdout", MFD_CLOEXEC);
    if (fd < 0)
        return E_IO;
    lines->buffer = fdopen(fd, "r");
    if (lines->buffer == NULL) {
        close(fd);
        return E_IO;
    }
    lines->stdout_fd = fcntl(STDOUT_FILENO, F_DUPFD_CLOEXEC, 0);
    if (lines->stdout_fd >= 0 && fflush(stdout) == 0 && dup2(fd, STDOUT_FILENO) >= 0)
        return E_OK;
    if (lines->stdout_fd >= 0)
        close(lines->stdout_fd);
    fclose(lines->buffer);
    return E_IO;
}

static void print_escaped(int c)
{
    if (c == '"' || c == '\\')
        printf("\\%c", c);
    else if (c < ' ')
        printf("\\u%04x", (unsigned)c);
    else
        putchar(c);
}

void json_lines_end(struct json_lines *lines)
{
    fflush(stdout);
    IGNORE(dup2(lines->stdout_fd, STDOUT_FILENO));
    close(lines->stdout_fd);
    fputs("{\n  \"lines\": [", stdout);
    int c = fseek(lines->buffer, 0, SEEK_SET) == 0 ? getc(lines->buffer) : EOF;
    for (bool is_first = true; c != EOF; is_first = false) {
        printf("%s\n    \"", is_first ? "" : ",");
        for (; c != EOF && c != '\n'; c = getc(lines->buffer))
            print_escaped(c);
        putchar('"');
        if (c != EOF)
            c = getc(lines->buffer);
    }
    fputs("\n  ]\n}\n", stdout);
    fclose(lines->buffer);
}
