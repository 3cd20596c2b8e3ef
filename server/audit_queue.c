#include "server/audit_queue.h"

#include <pthread.h>
#include <stdlib.h>
#include <sys/queue.h>
#include <unistd.h>

#include "cluster/log/disk.h"
#include "storage/record_part.h"

/* The file is a sequence of audit rows, each preceded by its length in two bytes. */
const char audit_queue_file[] = "audit-pending";
enum { FILE_MAX = (AUDIT_QUEUE_CHANGES_MAX + AUDIT_QUEUE_MAX) * (2 + AUDIT_ROW_MAX) };

struct entry {
    STAILQ_ENTRY(entry) link;
    struct audit_record record;
};

struct list {
    STAILQ_HEAD(, entry) entries;
    size_t count;
};

struct audit_queue {
    pthread_mutex_t lock;
    struct list changes, others;
};

err_t audit_queue_open(struct audit_queue **out)
{
    struct audit_queue *queue = calloc(1, sizeof(*queue));
    *out = queue;
    if (queue == NULL)
        return E_NO_MEMORY;
    pthread_mutex_init(&queue->lock, NULL);
    STAILQ_INIT(&queue->changes.entries);
    STAILQ_INIT(&queue->others.entries);
    return E_OK;
}

void audit_queue_free(struct audit_queue *queue)
{
    struct audit_record record;
    if (queue == NULL)
        return;
    while (audit_queue_pop(queue, &record)) {
    }
    pthread_mutex_destroy(&queue->lock);
    free(queue);
}

err_t audit_queue_push(struct audit_queue *queue, const struct audit_record *record)
{
    struct list *list = record->is_change ? &queue->changes : &queue->others;
    pthread_mutex_lock(&queue->lock);
    bool full = list->count == (record->is_change ? AUDIT_QUEUE_CHANGES_MAX : AUDIT_QUEUE_MAX);
    struct entry *entry = full ? NULL : malloc(sizeof(*entry));
    err_t err = full ? E_FULL : E_NO_MEMORY;
    if (entry != NULL) {
        entry->record = *record;
        STAILQ_INSERT_TAIL(&list->entries, entry, link);
        list->count++;
        err = E_OK;
    }
    pthread_mutex_unlock(&queue->lock);
    return err;
}

bool audit_queue_pop(struct audit_queue *queue, struct audit_record *out)
{
    pthread_mutex_lock(&queue->lock);
    struct list *list = queue->changes.count > 0 ? &queue->changes : &queue->others;
    struct entry *entry = STAILQ_FIRST(&list->entries);
    bool found = entry != NULL;
    if (found) {
        STAILQ_REMOVE_HEAD(&list->entries, link);
        list->count--;
        *out = entry->record;
    }
    pthread_mutex_unlock(&queue->lock);
    free(entry);
    return found;
}

err_t audit_queue_save(struct audit_queue *queue, const char *dir)
{
    struct audit_record record;
    uint8_t buf[AUDIT_ROW_MAX];
    if (!audit_queue_pop(queue, &record))
        return E_OK;
    size_t size = (1 + queue->changes.count + queue->others.count) * (2 + AUDIT_ROW_MAX);
    uint8_t *data = malloc(size);
    if (data == NULL)
        return E_NO_MEMORY;
    struct writer file = writer_over(data, size);
    do {
        struct writer row = writer_over(buf, sizeof(buf));
        record.sealed = true; /* this row format includes is_change */
        audit_record_encode(&row, &record);
        blob_encode(&file, buf, row.len);
    } while (audit_queue_pop(queue, &record));
    err_t err = writer_end(&file);
    if (err == E_OK)
        err = disk_replace(&disk_real, dir, audit_queue_file, writer_bytes(&file));
    free(data);
    return err;
}

err_t audit_queue_load(struct audit_queue *queue, const char *dir)
{
    char path[DISK_PATH_MAX];
    uint8_t *data = NULL;
    size_t len = 0;
    err_t err = disk_path(path, dir, audit_queue_file);
    if (err == E_OK)
        err = disk_read(path, FILE_MAX, &data, &len);
    if (err != E_OK)
        return err == E_NOT_FOUND ? E_OK : err;
    struct reader r = reader_over((struct bytes){data, len});
    while (err == E_OK && reader_left(&r) > 0) {
        struct audit_record record;
        err = audit_record_decode(&record, read_bytes(&r, read_u16(&r)));
        record.sealed = false;
        if (err == E_OK)
            err = audit_queue_push(queue, &record);
    }
    free(data);
    return unlink(path) == 0 ? err : E_IO;
}
