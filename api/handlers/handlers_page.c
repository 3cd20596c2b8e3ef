/* handlers_page.c - the page for a browser: files that the build put into the program (page/, cmake/embed.cmake). */
#include <stdio.h>
#include <string.h>

#include "api/handlers/handlers.h"
#include "api/handlers/page_files.h"

static const char *media_of(const char *name)
{
    static const struct {
        const char *end, *media;
    } rows[] = {{".html", "text/html; charset=utf-8"},
                {".js", "text/javascript; charset=utf-8"},
                {".css", "text/css; charset=utf-8"},
                {".svg", "image/svg+xml"},
                {".json", "application/json"}};
    size_t len = strlen(name);
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        size_t end = strlen(rows[i].end);
        if (len > end && strcmp(name + len - end, rows[i].end) == 0)
            return rows[i].media;
    }
    return "application/octet-stream";
}

/* NULL: none lies there. */
static const struct page_file *file_at(const struct request *request)
{
    bool is_file = request->segment_count == 2 && strcmp(request->segments[0], "page") == 0;
    bool is_api = request->segment_count == 2 && strcmp(request->segments[0], "v1") == 0 &&
                  strcmp(request->segments[1], "openapi.json") == 0;
    if (!is_file && !is_api && request->segment_count != 0)
        return NULL;
    const char *name = request->segment_count != 0 ? request->segments[1] : "index.html";
    for (size_t i = 0; i < page_file_count; i++)
        if (strcmp(page_files[i].name, name) == 0)
            return &page_files[i];
    return NULL;
}

bool page_has(const struct request *request)
{
    return file_at(request) != NULL;
}

bool page_give(struct call *call, struct reply *reply)
{
    const struct page_file *file = call->method == METHOD_GET ? file_at(call->request) : NULL;
    if (file == NULL)
        return false;
    reply->status = 200;
    reply->octets = (struct bytes){file->data, file->len};
    reply->media = media_of(file->name);
    /* The web UI would otherwise have to find this out from a refused request, which is logged. */
    if (strcmp(file->name, "access.js") == 0 && call->user->role == ROLE_NOBODY &&
        !call->user->is_unconfirmed) {
        reply->octets = bytes_of_text("export const needsToken = true;\n");
        return true;
    }
    snprintf(reply->tag, sizeof(reply->tag), "\"%s\"", page_files_tag);
    reply_apply_if_none_match(reply, call->if_none_match);
    return true;
}
