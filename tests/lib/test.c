#include "tests/lib/test.h"

#include <ctype.h>
#include <fcntl.h>
#include <ftw.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static int nibble(char c)
{
    if (c >= '0' && c <= '9')
        return c - '0';
    c = (char)tolower((unsigned char)c);
    return c >= 'a' && c <= 'f' ? c - 'a' + 10 : -1;
}

struct bytes hex(const char *text, uint8_t *out, size_t cap)
{
    size_t len = 0;
    while (*text != '\0') {
        if (isspace((unsigned char)*text) || *text == ':') {
            text++;
            continue;
        }
        int high = nibble(text[0]);
        int low = high < 0 ? -1 : nibble(text[1]);
        if (low < 0 || len == cap)
            fail_msg("bad hex or too long at \"%.8s\"", text);
        out[len++] = (uint8_t)(high << 4 | low);
        text += 2;
    }
    return (struct bytes){out, len};
}

static int remove_one(const char *path, const struct stat *info, int type, struct FTW *where)
{
    (void)info;
    (void)where;
    return unlinkat(AT_FDCWD, path, type == FTW_DP ? AT_REMOVEDIR : 0);
}

int test_make_lab_dir(char *out, size_t size, const char *name)
{
    const char *parent = getenv("QUORATE_LAB_PARENT");
    int len = snprintf(out, size, "%s/%s-XXXXXX", parent != NULL && parent[0] != '\0' ? parent : "/tmp", name);
    return len > 0 && (size_t)len < size && mkdtemp(out) != NULL ? 0 : -1;
}

int test_remove_tree(const char *dir)
{
    enum { OPEN_DIRECTORIES = 8 };
    return nftw(dir, remove_one, OPEN_DIRECTORIES, FTW_DEPTH | FTW_PHYS);
}

void test_snapshot_tree(const char *from, const char *to)
{
    enum { ATTEMPTS_MAX = 200 };
    char command[1024];
    int len = snprintf(command, sizeof(command), "a='%s' b='%s'; rm -rf \"$b\" && cp -a \"$a\" \"$b\" && diff -rq \"$a\" \"$b\"",
                       from, to);
    assert_in_range(len, 1, sizeof(command) - 1);
    for (int i = 0; i < ATTEMPTS_MAX; i++)
        if (system(command) == 0)
            return;
    fail_msg("cannot take a snapshot of %s", from);
}
