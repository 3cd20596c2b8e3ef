#include "cluster/node/files.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/err_errno.h"
#include "cluster/node/node.h"

static void batch_close(struct file_batch *batch)
{
    for (size_t i = 0; i < batch->count; i++) {
        secret_wipe(batch->writes[i].data, batch->writes[i].len);
        free(batch->writes[i].data);
    }
    *batch = (struct file_batch){0};
}

static err_t batch_add(struct file_batch *batch, const char *name, const struct bytes *content)
{
    struct file_write file = {0};
    if (batch->count == FILE_BATCH_MAX || strlen(name) >= FILE_NAME_MAX)
        return E_LIMIT;
    memcpy(file.name, name, strlen(name) + 1);
    if (content != NULL) {
        file.len = content->len;
        file.data = malloc(file.len + 1); /* Empty content must not look like a removal. */
        if (file.data == NULL)
            return E_NO_MEMORY;
        if (file.len > 0)
            memcpy(file.data, content->data, file.len);
    }
    batch->writes[batch->count++] = file;
    return E_OK;
}

static bool supersedes(const struct file_batch *a, const struct file_batch *b)
{
    bool same = a->done == b->done && a->count == b->count;
    for (size_t i = 0; i < a->count && same; i++)
        same = strcmp(a->writes[i].name, b->writes[i].name) == 0;
    return same;
}

static void dequeue(struct file_queue *queue, size_t at)
{
    batch_close(&queue->batches[at]);
    queue->count--;
    memmove(queue->batches + at, queue->batches + at + 1, (queue->count - at) * sizeof(queue->batches[0]));
}

static err_t remove_file(const char *dir, const char *name)
{
    char path[DISK_PATH_MAX];
    err_t err = disk_path(path, dir, name);
    return err == E_OK && unlink(path) != 0 && errno != ENOENT ? err_of_errno(errno) : err;
}

/* Runs on the file worker. */
static void write_batch(struct cluster *c)
{
    const struct file_batch *batch = &c->files.batches[0];
    c->files.err = E_OK;
    for (size_t i = 0; i < batch->count && c->files.err == E_OK; i++) {
        const struct file_write *file = &batch->writes[i];
        struct bytes content = {file->data, file->len};
        c->files.err = file->data != NULL ? disk_replace(c->disk, c->data_dir, file->name, content)
                                          : remove_file(c->data_dir, file->name);
    }
}

static void on_written(struct cluster *c)
{
    cluster_saved_fn done = c->files.batches[0].done;
    err_t err = c->files.err;
    dequeue(&c->files, 0);
    if (c->files.count > 0)
        cluster_loop_run(c->loop, DISK_WORKER_FILES, write_batch, on_written);
    if (done != NULL)
        done(c, err);
}

static err_t collect(void *context, const char *dir, const char *name, struct bytes content)
{
    struct cluster *c = context;
    return strcmp(dir, c->data_dir) == 0 ? batch_add(&c->files.draft, name, &content) : E_RANGE;
}

const struct disk *files_begin(struct cluster *c)
{
    batch_close(&c->files.draft);
    c->files.collector = (struct disk){.context = c, .replace = collect};
    return &c->files.collector;
}

err_t files_remove(struct cluster *c, const char *name)
{
    return batch_add(&c->files.draft, name, NULL);
}

err_t files_commit(struct cluster *c, err_t err, cluster_saved_fn done)
{
    struct file_queue *queue = &c->files;
    queue->draft.done = done;
    if (err == E_OK && c->phase == NODE_CLOSED)
        err = E_CANCELED; /* The cluster has stopped, and its threads are gone. */
    for (size_t i = 1; i < queue->count && err == E_OK; i++)
        if (supersedes(&queue->draft, &queue->batches[i]))
            dequeue(queue, i);
    if (err == E_OK && queue->count == FILE_QUEUE_MAX)
        err = E_FULL;
    if (err != E_OK || queue->draft.count == 0) {
        batch_close(&queue->draft);
        return err;
    }
    queue->batches[queue->count++] = queue->draft;
    queue->draft = (struct file_batch){0};
    if (queue->count == 1)
        cluster_loop_run(c->loop, DISK_WORKER_FILES, write_batch, on_written);
    return E_OK;
}

static void submit_one(struct cluster *c, const char *name, const struct bytes *content,
                       cluster_saved_fn done)
{
    files_begin(c);
    err_t err = files_commit(c, batch_add(&c->files.draft, name, content), done);
    if (err != E_OK && done != NULL)
        done(c, err);
}

void cluster_save(struct cluster *c, const char *name, struct bytes content, cluster_saved_fn done)
{
    submit_one(c, name, &content, done);
}

void cluster_unlink(struct cluster *c, const char *name, cluster_saved_fn done)
{
    submit_one(c, name, NULL, done);
}

bool files_is_pending(const struct cluster *c, const char *name)
{
    for (size_t i = 0; i < c->files.count; i++)
        for (size_t j = 0; j < c->files.batches[i].count; j++)
            if (strcmp(c->files.batches[i].writes[j].name, name) == 0)
                return true;
    return false;
}

void files_close(struct cluster *c)
{
    while (c->files.count > 0)
        dequeue(&c->files, c->files.count - 1);
}
