/* archive.h - unpacks a recorded archive for one test, and reads the values that were recorded with it. */
#ifndef TESTS_VECTORS_ARCHIVE_H
#define TESTS_VECTORS_ARCHIVE_H

#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/text/hex.h"
#include "tests/lib/test.h"

static char archive_dir[64];

/* Unpacks tests/vectors/NAME.tar.gz into a new directory in parent, and enters it. Returns 0 on success. */
static inline int archive_enter_in(const char *parent, const char *name)
{
    char command[1024];
    snprintf(archive_dir, sizeof(archive_dir), "%s/released-data-XXXXXX", parent);
    if (mkdtemp(archive_dir) == NULL || chdir(archive_dir) != 0)
        return -1;
    snprintf(command, sizeof(command),
             "tar --no-same-owner --warning=no-timestamp -xzf '%s/tests/vectors/%s.tar.gz'",
             QUORATE_SOURCE_DIR, name);
    return system(command); /* NOLINT(cert-env33-c) */
}

static inline int archive_enter(const char *name)
{
    return archive_enter_in("/tmp", name);
}

static const struct files_release {
    const char *archive;
    uint32_t level;
} *files_release;

static inline int archive_enter_files(void **state)
{
    (void)state;
    return archive_enter(files_release->archive);
}

/* Advances files_release to the next release that has a COMMIT-files archive. Returns false after the last. */
static inline bool archive_next_files(void)
{
    static const struct files_release releases[] = {
        {"99b79a41-files", 4}, {"80276ad2-files", 5}, {"e5e6998d-files", 6}, {"ca5a5827-files", 7}};
    files_release = files_release == NULL ? releases : files_release + 1;
    if (files_release == releases + ARRAY_LEN(releases))
        return false;
    print_message("archive %s\n", files_release->archive);
    return true;
}

/* A cmocka teardown function, which removes that directory. */
static inline int archive_leave(void **state)
{
    (void)state;
    return chdir("/") == 0 ? test_remove_tree(archive_dir) : -1;
}

/* Returns the first word of a file. It is valid until the next call. */
static inline const char *archive_word(const char *path)
{
    static char word[256];
    FILE *file = fopen(path, "r");
    assert_non_null(file);
    assert_int_equal(fscanf(file, "%255s", word), 1);
    fclose(file);
    return word;
}

static inline uint64_t archive_number(const char *path)
{
    return strtoull(archive_word(path), NULL, 0);
}

/* The file holds this node ID or cluster ID in hexadecimal. */
static inline void archive_assert_id(const char *path, const uint8_t id[16])
{
    char text[2 * 16 + 1];
    assert_string_equal(hex_text(text, id, 16), archive_word(path));
}

#endif
