#include "cluster/certs/node_key.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/conf/saved_text.h"
#include "base/err_errno.h"
#include "base/ignore.h"
#include "base/text/hex.h"
#include "cluster/log/backup_file.h"
#include "proto/crypto/cipher.h"

static const uint8_t data_key_magic[8] = {'Q', 'R', 'T', 'D', 'K', 'E', 'Y', '1'};
enum {
    DATA_KEY_FILE_LEN = 8 + 4 + 2 + KEYWRAP_KEY_LEN + KEYWRAP_OVERHEAD,
    HEX_FILE_MAX = 2 * KEYWRAP_KEY_LEN + 2,
    KEY_FILE_MAX = 1024, /* octets, however it is saved */
    CONTEXT_MAX = 64,
    NODE_KEY_VERSION = 0, /* of the key that wraps data.key: it is not a data key of the cluster */
};

static int nibble(uint8_t c)
{
    if (c >= '0' && c <= '9')
        return c - '0';
    if (c >= 'a' && c <= 'f')
        return c - 'a' + 10;
    return c >= 'A' && c <= 'F' ? c - 'A' + 10 : -1;
}

/* Exactly len octets in hex digits, perhaps with a line end. */
static err_t hex_parse(struct bytes text, uint8_t *out, size_t len)
{
    if (text.len > 0 && text.data[text.len - 1] == '\n')
        text.len--;
    if (text.len != 2 * len)
        return E_CORRUPT;
    for (size_t i = 0; i < len; i++) {
        int high = nibble(text.data[2 * i]), low = nibble(text.data[2 * i + 1]);
        if (high < 0 || low < 0)
            return E_CORRUPT;
        out[i] = (uint8_t)(high << 4 | low);
    }
    return E_OK;
}

static struct bytes hex_line(struct bytes raw, char out[HEX_FILE_MAX])
{
    char *end = hex_put(out, raw.data, raw.len);
    *end++ = '\n';
    return (struct bytes){(uint8_t *)out, (size_t)(end - out)};
}

err_t node_id_open(const char *dir, const struct disk *disk, const struct rng *rng, bool first,
                   uint8_t out[NODE_ID_LEN])
{
    uint8_t buf[HEX_FILE_MAX];
    struct reader file = disk_read_small(dir, "node.id", buf, sizeof(buf));
    err_t err = file.err == E_OK ? hex_parse(read_rest(&file), out, NODE_ID_LEN) : file.err;
    if (err != E_NOT_FOUND || !first)
        return err == E_LIMIT ? E_CORRUPT : err;
    err = rng_fill(rng, out, NODE_ID_LEN);
    out[0] |= 0x80; /* never zero in the part that Raft knows it by */
    return err == E_OK ? node_id_store(dir, disk, out) : err;
}

err_t node_id_store(const char *dir, const struct disk *disk, const uint8_t id[NODE_ID_LEN])
{
    char text[HEX_FILE_MAX];
    return disk_replace(disk, dir, "node.id", hex_line((struct bytes){id, NODE_ID_LEN}, text));
}

/* The directory and the name of a path; "." when it has no slash. */
static err_t split_path(const char *path, char dir[DISK_PATH_MAX], const char **name)
{
    const char *slash = strrchr(path, '/');
    *name = slash != NULL ? slash + 1 : path;
    int len = slash == NULL   ? snprintf(dir, DISK_PATH_MAX, ".")
              : slash == path ? snprintf(dir, DISK_PATH_MAX, "/")
                              : snprintf(dir, DISK_PATH_MAX, "%.*s", (int)(slash - path), path);
    return len < DISK_PATH_MAX && **name != '\0' ? E_OK : E_LIMIT;
}

static err_t node_key_make(const char *file, const struct disk *disk, const struct rng *rng,
                           struct secret *out)
{
    char dir[DISK_PATH_MAX], text[HEX_FILE_MAX];
    const char *name;
    err_t err = split_path(file, dir, &name);
    out->len = KEYWRAP_KEY_LEN;
    if (err == E_OK)
        err = rng_fill(rng, out->data, out->len);
    if (err == E_OK)
        err = disk_make_dir(dir);
    if (err == E_OK)
        err = disk_replace(disk, dir, name, hex_line(secret_view(out), text));
    secret_wipe(text, sizeof(text));
    return err;
}

/* What a key file means, and how it was saved. */
struct key_text {
    uint8_t file[KEY_FILE_MAX], text[KEY_FILE_MAX + KEY_FILE_MAX / 2 + 1];
    struct bytes saved, word;
    const char *undecodable; /* the result of saved_text */
};

/* Opened first, checked on the descriptor: no other file can slip in between. */
static err_t key_file_read(const char *file, uint8_t *text, size_t max, size_t *len)
{
    int fd = open(file, O_RDONLY | O_CLOEXEC | O_NOCTTY);
    if (fd < 0)
        return err_of_errno(errno);
    struct stat st = {0};
    err_t err = fstat(fd, &st) == 0 ? E_OK : E_IO;
    /* A credential of systemd is root's, and an access list for us shows in the group's bits. */
    mode_t others = st.st_uid == 0 && geteuid() != 0 ? 037 : 077;
    if (err == E_OK &&
        (!S_ISREG(st.st_mode) || (st.st_mode & others) != 0 || (st.st_uid != geteuid() && st.st_uid != 0)))
        err = E_PERMISSION;
    ssize_t got = err == E_OK ? pread(fd, text, max, 0) : 0;
    close(fd);
    if (got < 0)
        return err_of_errno(errno);
    *len = (size_t)got;
    return err;
}

static err_t key_text_read(const char *file, struct key_text *out)
{
    size_t len = 0;
    err_t err = key_file_read(file, out->file, sizeof(out->file), &len);
    if (err != E_OK)
        len = 0;
    out->saved = (struct bytes){out->file, len};
    out->undecodable = saved_text(out->saved, out->text, &len);
    out->word = saved_word((struct bytes){out->text, len});
    if (out->saved.len == sizeof(out->file)) { /* or longer */
        err = E_BAD_KEY;
        out->word.len = 0;
    }
    return err;
}

err_t node_key_open(const char *file, const struct disk *disk, const struct rng *rng, bool first,
                    struct secret *out)
{
    *out = (struct secret){.len = KEYWRAP_KEY_LEN};
    struct key_text key;
    err_t err = key_text_read(file, &key);
    if (err == E_OK && hex_parse(key.word, out->data, out->len) != E_OK)
        err = E_BAD_KEY;
    secret_wipe(&key, sizeof(key));
    if (err == E_NOT_FOUND && first)
        err = node_key_make(file, disk, rng, out);
    if (err != E_OK)
        secret_close(out);
    return err;
}

const char *key_file_why(const char *file, err_t err, char out[KEY_FILE_WHY_MAX])
{
    static const char hex[] = "expected a line of 64 hex digits",
                      text[] = "expected a line of 16 to 128 bytes";
    struct key_text key;
    const char *wanted = err == E_BAD_KEY ? hex : text;
    IGNORE(key_text_read(file, &key)); /* After a failure the word is empty, and err has the cause. */
    const char *kind = saved_kind(key.saved), *undecodable = key.undecodable;
    size_t len = key.word.len, digits = 0;
    while (digits < len && nibble(key.word.data[digits]) >= 0)
        digits++;
    secret_wipe(&key, sizeof(key));
    if (err != E_BAD_KEY && err != E_BAD_LENGTH)
        snprintf(out, KEY_FILE_WHY_MAX, "%s", err_text(err));
    else if (undecodable != NULL)
        snprintf(out, KEY_FILE_WHY_MAX, "the file is %s; save it as UTF-8", undecodable);
    else if (kind != NULL)
        snprintf(out, KEY_FILE_WHY_MAX, "%s, but the file is %s", wanted, kind);
    else if (err == E_BAD_KEY && digits < len)
        snprintf(out, KEY_FILE_WHY_MAX, "%s, but character %zu is not a hex digit", wanted, digits + 1);
    else
        snprintf(out, KEY_FILE_WHY_MAX, "%s, found %zu", wanted, len);
    return out;
}

static err_t backup_key_set(struct secret *out, struct bytes key)
{
    return key.len < BACKUP_KEY_MIN || key.len > SECRET_LEN_MAX ? E_BAD_LENGTH : secret_set(out, key);
}

err_t backup_key_open(const char *file, struct secret *out)
{
    struct key_text key;
    *out = (struct secret){0};
    err_t err = key_text_read(file, &key);
    if (err == E_OK || err == E_BAD_KEY) /* too long: so is the word */
        err = err == E_OK ? backup_key_set(out, key.word) : E_BAD_LENGTH;
    secret_wipe(&key, sizeof(key));
    return err;
}

err_t backup_key_open_first(const char *file, struct secret *out)
{
    struct key_text key;
    *out = (struct secret){0};
    err_t err = key_text_read(file, &key);
    if (key.saved.len > 0 && key.saved.data[key.saved.len - 1] == '\n')
        key.saved.len--;
    if (err == E_OK || err == E_BAD_KEY)
        err = err == E_OK ? backup_key_set(out, key.saved) : E_BAD_LENGTH;
    secret_wipe(&key, sizeof(key));
    return err;
}

/* Node and version are part of what the tag covers: a file of another node, or with another version, does not
 * open. */
static struct bytes data_key_context(const uint8_t node_id[NODE_ID_LEN], uint32_t version,
                                     uint8_t out[CONTEXT_MAX])
{
    struct writer w = writer_over(out, CONTEXT_MAX);
    write_bytes(&w, bytes_of_text("data key of node "));
    write_bytes(&w, (struct bytes){node_id, NODE_ID_LEN});
    write_u32(&w, version);
    return writer_bytes(&w);
}

static err_t data_key_read(struct bytes file, const uint8_t node_id[NODE_ID_LEN], const struct wrap_key *node,
                           struct wrap_key *out)
{
    struct wrapped wrapped = {0};
    struct reader r = reader_over(file);
    struct bytes magic = read_bytes(&r, sizeof(data_key_magic));
    out->version = read_u32(&r);
    wrapped.len = read_u16(&r);
    reader_require(&r, bytes_equal(magic, BYTES_OF(data_key_magic)) && wrapped.len <= WRAPPED_MAX);
    if (r.err == E_OK)
        read_into(&r, wrapped.data, wrapped.len);
    if (reader_end(&r) != E_OK)
        return E_CORRUPT;
    uint8_t context[CONTEXT_MAX];
    err_t err = keywrap_open(node, data_key_context(node_id, out->version, context), &wrapped, &out->key);
    if (err != E_OK)
        return err == E_CRYPTO || err == E_NO_MEMORY ? err : E_CORRUPT;
    return out->key.len == KEYWRAP_KEY_LEN ? E_OK : E_CORRUPT;
}

static err_t data_key_write(const char *dir, const struct disk *disk, const struct rng *rng,
                            const uint8_t node_id[NODE_ID_LEN], const struct wrap_key *node,
                            const struct wrap_key *key)
{
    struct wrapped wrapped;
    uint8_t context[CONTEXT_MAX];
    err_t err = keywrap_seal(node, rng, data_key_context(node_id, key->version, context),
                             secret_view(&key->key), &wrapped);
    if (err != E_OK)
        return err;
    uint8_t buf[DATA_KEY_FILE_LEN];
    struct writer w = writer_over(buf, sizeof(buf));
    write_bytes(&w, BYTES_OF(data_key_magic));
    write_u32(&w, key->version);
    write_u16(&w, wrapped.len);
    write_bytes(&w, (struct bytes){wrapped.data, wrapped.len});
    err = writer_end(&w);
    return err == E_OK ? disk_replace(disk, dir, "data.key", writer_bytes(&w)) : err;
}

static err_t data_key_make(const char *dir, const struct disk *disk, const struct rng *rng,
                           const uint8_t node_id[NODE_ID_LEN], const struct wrap_key *node,
                           struct wrap_key *out)
{
    out->version = 1;
    out->key.len = KEYWRAP_KEY_LEN;
    err_t err = rng_fill(rng, out->key.data, out->key.len);
    return err == E_OK ? data_key_write(dir, disk, rng, node_id, node, out) : err;
}

err_t data_key_store(const char *dir, const struct disk *disk, const struct rng *rng,
                     const uint8_t node_id[NODE_ID_LEN], const struct secret *node_key,
                     const struct wrap_key *key)
{
    struct wrap_key node = {.version = NODE_KEY_VERSION};
    secret_copy(&node.key, node_key);
    err_t err = data_key_write(dir, disk, rng, node_id, &node, key);
    secret_close(&node.key);
    return err;
}

err_t data_key_open(const char *dir, const struct disk *disk, const struct rng *rng,
                    const uint8_t node_id[NODE_ID_LEN], const struct secret *node_key, bool first,
                    struct wrap_key *out)
{
    *out = (struct wrap_key){0};
    uint8_t buf[DATA_KEY_FILE_LEN];
    struct wrap_key node = {.version = NODE_KEY_VERSION};
    secret_copy(&node.key, node_key);
    struct reader file = disk_read_small(dir, "data.key", buf, sizeof(buf));
    err_t err = file.err;
    if (err == E_OK)
        err = data_key_read(read_rest(&file), node_id, &node, out);
    else if (err == E_NOT_FOUND && first)
        err = data_key_make(dir, disk, rng, node_id, &node, out);
    else if (err == E_LIMIT)
        err = E_CORRUPT;
    secret_close(&node.key);
    if (err != E_OK)
        secret_close(&out->key);
    return err;
}
