#include "base/trail/trail_map.h"

#include <errno.h>
#include <fcntl.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/err_errno.h"
#include "base/ignore.h"

enum { HEAD_SIZE = 4096 };

/* gm-agent validates a handover by the start time in its predecessor's file, so a new format must still read it. */
static const char magic[8] = "QTRAIL1";

struct slot {
    _Atomic uint64_t seq; /* 0 while the rest is written */
    struct trail_entry entry;
};

struct head {
    char magic[8];
    uint32_t slot_size;
    uint32_t entries[TRAIL_KIND_COUNT];
    uint64_t started_ms;
    uint64_t seq;
    _Atomic uint64_t written[TRAIL_KIND_COUNT]; /* since the file was made */
    _Atomic uint64_t shown;
};

struct trail_map {
    struct head *head;
    struct slot *rings[TRAIL_KIND_COUNT];
    uint32_t
        entries[TRAIL_KIND_COUNT]; /* as they were when it was mapped: the file may be changed under us */
    size_t size;
    int fd; /* -1: memory alone */
};

static size_t size_of(const uint32_t entries[TRAIL_KIND_COUNT])
{
    size_t size = HEAD_SIZE;
    for (int i = 0; i < TRAIL_KIND_COUNT; i++)
        size += entries[i] * sizeof(struct slot);
    return size;
}

static void place_rings(struct trail_map *map)
{
    uint8_t *at = (uint8_t *)map->head + HEAD_SIZE;
    for (int i = 0; i < TRAIL_KIND_COUNT; i++) {
        map->rings[i] = (struct slot *)at;
        at += map->entries[i] * sizeof(struct slot);
    }
}

static bool is_whole(const struct head *head, size_t size)
{
    if (memcmp(head->magic, magic, sizeof(magic)) != 0 || head->slot_size != sizeof(struct slot))
        return false;
    for (int i = 0; i < TRAIL_KIND_COUNT; i++)
        if (head->entries[i] < 1 || head->entries[i] > TRAIL_ENTRIES_MAX)
            return false;
    return size == size_of(head->entries);
}

/* Room is taken at once: a page that has none when it is written to would end the process. */
static err_t map_file(struct trail_map *map, const char *path)
{
    struct stat st;
    map->fd = open(path, O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600);
    if (map->fd < 0 || fstat(map->fd, &st) != 0)
        return err_of_errno(errno);
    if (!S_ISREG(st.st_mode) || flock(map->fd, LOCK_EX | LOCK_NB) != 0)
        return E_STATE;
    if ((size_t)st.st_size != map->size &&
        (ftruncate(map->fd, 0) != 0 || ftruncate(map->fd, (off_t)map->size) != 0))
        return err_of_errno(errno);
    int full = posix_fallocate(map->fd, 0, (off_t)map->size);
    if (full != 0) {
        IGNORE(ftruncate(map->fd, 0)); /* no half of it stays in the way of others */
        return err_of_errno(full);
    }
    void *at = mmap(NULL, map->size, PROT_READ | PROT_WRITE, MAP_SHARED, map->fd, 0);
    if (at == MAP_FAILED)
        return E_NO_MEMORY;
    map->head = at;
    return E_OK;
}

static err_t map_memory(struct trail_map *map)
{
    if (map->fd >= 0)
        close(map->fd);
    map->fd = -1;
    void *at = mmap(NULL, map->size, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    if (at == MAP_FAILED)
        return E_NO_MEMORY;
    map->head = at;
    return E_OK;
}

err_t trail_map_open(struct trail_map **out, const char *path, const uint32_t entries[TRAIL_KIND_COUNT],
                     uint64_t now_ms, err_t *why)
{
    struct trail_map *map = calloc(1, sizeof(*map));
    *out = NULL;
    *why = E_OK;
    if (map == NULL)
        return E_NO_MEMORY;
    map->fd = -1;
    map->size = size_of(entries);
    memcpy(map->entries, entries, sizeof(map->entries));
    if (path != NULL)
        *why = map_file(map, path);
    if ((path == NULL || *why != E_OK) && map_memory(map) != E_OK) {
        free(map);
        return E_NO_MEMORY;
    }
    struct head *head = map->head;
    if (!is_whole(head, map->size) || memcmp(head->entries, entries, sizeof(head->entries)) != 0) {
        memset(head, 0, map->size);
        memcpy(head->magic, magic, sizeof(magic));
        head->slot_size = sizeof(struct slot);
        memcpy(head->entries, entries, sizeof(head->entries));
    }
    head->started_ms = now_ms;
    place_rings(map);
    *out = map;
    return E_OK;
}

err_t trail_map_look(struct trail_map **out, const char *path)
{
    struct stat st;
    struct trail_map *map = calloc(1, sizeof(*map));
    *out = NULL;
    if (map == NULL)
        return E_NO_MEMORY;
    err_t err = E_OK;
    map->fd = open(path, O_RDWR | O_CLOEXEC | O_NOFOLLOW);
    if (map->fd < 0 || fstat(map->fd, &st) != 0)
        err = err_of_errno(errno);
    else if (!S_ISREG(st.st_mode) || st.st_size < HEAD_SIZE)
        err = E_CORRUPT;
    if (err == E_OK) {
        map->size = (size_t)st.st_size;
        void *at = mmap(NULL, map->size, PROT_READ | PROT_WRITE, MAP_SHARED, map->fd, 0);
        map->head = at != MAP_FAILED ? at : NULL;
        err = at == MAP_FAILED ? E_NO_MEMORY : is_whole(map->head, map->size) ? E_OK : E_CORRUPT;
    }
    if (err == E_OK)
        memcpy(map->entries, map->head->entries, sizeof(map->entries));
    if (err == E_OK && size_of(map->entries) != map->size)
        err = E_CORRUPT;
    if (err != E_OK) {
        trail_map_free(map);
        return err;
    }
    place_rings(map);
    *out = map;
    return E_OK;
}

void trail_map_free(struct trail_map *map)
{
    if (map == NULL)
        return;
    if (map->head != NULL)
        munmap(map->head, map->size);
    if (map->fd >= 0)
        close(map->fd);
    free(map);
}

void trail_map_put(struct trail_map *map, unsigned kinds, struct trail_entry *entry)
{
    entry->seq = ++map->head->seq;
    for (int i = 0; i < TRAIL_KIND_COUNT; i++) {
        if ((kinds >> i & 1) == 0)
            continue;
        uint64_t at = atomic_load_explicit(&map->head->written[i], memory_order_relaxed);
        struct slot *slot = &map->rings[i][at % map->entries[i]];
        atomic_store_explicit(&slot->seq, 0, memory_order_relaxed);
        atomic_thread_fence(memory_order_release);
        slot->entry = *entry;
        atomic_store_explicit(&slot->seq, entry->seq, memory_order_release);
        atomic_store_explicit(&map->head->written[i], at + 1, memory_order_release);
    }
}

uint32_t trail_map_entries(const struct trail_map *map, enum trail_kind kind)
{
    return map->entries[kind];
}

uint64_t trail_map_started_ms(const struct trail_map *map)
{
    return map->head->started_ms;
}

uint64_t trail_map_shown(const struct trail_map *map)
{
    return atomic_load(&map->head->shown);
}

void trail_map_show(struct trail_map *map, uint64_t seq)
{
    if (seq > trail_map_shown(map))
        atomic_store(&map->head->shown, seq);
}

static void begin(struct trail_cursor *cursor)
{
    cursor->begun = true;
    for (int i = 0; i < TRAIL_KIND_COUNT; i++) {
        uint64_t written = atomic_load_explicit(&cursor->map->head->written[i], memory_order_acquire);
        cursor->at[i] = written > cursor->map->entries[i] ? written - cursor->map->entries[i] : 0;
    }
}

/* False: it is being written, or was damaged. */
static bool copy(const struct slot *slot, struct trail_entry *out)
{
    uint64_t seq = atomic_load_explicit(&slot->seq, memory_order_acquire);
    *out = slot->entry;
    atomic_thread_fence(memory_order_acquire);
    if (seq == 0 || seq != out->seq || atomic_load_explicit(&slot->seq, memory_order_relaxed) != seq)
        return false;
    out->name[TRAIL_NAME_MAX - 1] = out->group[TRAIL_GROUP_MAX - 1] = '\0';
    out->text[TRAIL_TEXT_MAX - 1] = out->way[TRAIL_WAY_MAX - 1] = '\0';
    return true;
}

/* The next of one ring that counts; at stays on it. */
static bool peek(struct trail_cursor *cursor, int kind, struct trail_entry *out)
{
    const struct trail_map *map = cursor->map;
    uint64_t written = atomic_load_explicit(&map->head->written[kind], memory_order_acquire);
    uint64_t most = cursor->at[kind] + map->entries[kind]; /* a file that says nonsense ends too */
    for (; cursor->at[kind] < written && cursor->at[kind] < most; cursor->at[kind]++)
        if (copy(&map->rings[kind][cursor->at[kind] % map->entries[kind]], out) && out->seq > cursor->after &&
            out->wall_ms >= cursor->from_ms &&
            (cursor->peer.family == 0 || addr_equal(&cursor->peer, &out->peer)))
            return true;
    return false;
}

bool trail_next(struct trail_cursor *cursor, struct trail_entry *out, enum trail_kind *kind)
{
    struct trail_entry entry;
    bool found = false;
    if (!cursor->begun)
        begin(cursor);
    for (int i = 0; i < TRAIL_KIND_COUNT; i++) {
        if ((cursor->kinds >> i & 1) == 0 || !peek(cursor, i, &entry) || (found && entry.seq >= out->seq))
            continue;
        found = true;
        *out = entry;
        *kind = (enum trail_kind)i;
    }
    if (found)
        cursor->after = out->seq; /* an error stands in two rings: once is enough */
    return found;
}
