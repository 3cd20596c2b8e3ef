/* input_file.h - a file that the user named, read into memory. It may contain secrets. */
#ifndef API_CLI_INPUT_FILE_H
#define API_CLI_INPUT_FILE_H

#include <stdbool.h>
#include <stddef.h>

struct input_file {
    char *text;
    size_t len;
};

/* On failure, prints the reason to standard error. */
bool input_file_open(struct input_file *out, const char *path);
/* The same for the file of a secret, where path may be the secret itself by mistake. */
bool input_file_open_secret(struct input_file *out, const char *path);
/* Wipes and frees the content. A zeroed struct is accepted. */
void input_file_close(struct input_file *file);

#endif
