/* status_server.h - the status socket, a Unix socket of mode 0600. A client sends one line and receives one answer. */
#ifndef GM_AGENT_DAEMON_STATUS_SERVER_H
#define GM_AGENT_DAEMON_STATUS_SERVER_H

#include <uv.h>

#include "gm-agent/health/traffic.h"
#include "gm-agent/show/status.h"

struct status_request {
    struct status_server *server;
    uv_pipe_t pipe;
    uv_timer_t timer;
    uv_write_t write;
    unsigned open_handles;
    bool is_closing;
    char line[STATUS_COMMAND_MAX];
    size_t line_len;
    char answer[STATUS_ANSWER_MAX];

    /* For the handler of the request. */
    bool json;
    uint64_t started_ms;
    struct traffic_sample before;
    void (*resume)(void *context, struct status_request *request);
    void *context;
};

struct status_server {
    uv_loop_t *uv;
    /* The owner must either answer or defer the request. */
    void (*on_request)(void *context, struct status_request *request);
    void *context;
    uv_pipe_t pipe;
    unsigned client_count;
};

/* Does nothing if the path is empty. Returns E_PERMISSION or E_IO, and the cause in why. */
err_t status_server_open(struct status_server *server, const char *path, char *why, size_t why_size);
/* Sends the first len bytes of request->answer, and then frees the request. */
void status_server_answer(struct status_request *request, size_t len);
/* Calls resume after the delay. It must then answer or defer again. */
void status_server_defer(struct status_request *request, uint64_t delay_ms,
                         void (*resume)(void *context, struct status_request *request), void *context);

#endif
