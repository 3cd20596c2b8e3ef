/* http_server_user.c - who asks. From another machine a token has to prove it. On this one the kernel does, and a token counts as well. */
#include <string.h>
#include <strings.h>

#include "api/http/api_calendar.h"
#include "api/http/http_peer.h"
#include "api/http/http_server_internal.h"
#include "proto/crypto/prf.h"

static const char bearer[] = "Bearer ";
enum { TOKEN_LEN_MAX = 256 };

static int fd_of(const struct exchange *x)
{
    const union MHD_ConnectionInfo *info =
        MHD_get_connection_info(x->connection, MHD_CONNECTION_INFO_CONNECTION_FD);
    return info != NULL ? info->connect_fd : -1;
}

/* Only the last address in X-Forwarded-For was added by the proxy. The client can forge the others. */
static enum MHD_Result read_proxy_header(void *context, enum MHD_ValueKind kind, const char *name,
                                         const char *value)
{
    struct exchange *x = context;
    struct addr client;
    bool has_client = strcasecmp(name, "X-Forwarded-For") == 0;
    (void)kind;
    x->is_remote |= has_client || strcasecmp(name, "Forwarded") == 0 || strcasecmp(name, "X-Real-IP") == 0;
    if (!has_client || !x->by_trusted_proxy || value == NULL)
        return MHD_YES;
    const char *last = strrchr(value, ',') != NULL ? strrchr(value, ',') + 1 : value;
    if (addr_parse(&client, last + strspn(last, " \t")) == E_OK)
        x->user.from = client;
    return MHD_YES;
}

void http_find_client(struct exchange *x)
{
    const union MHD_ConnectionInfo *info =
        MHD_get_connection_info(x->connection, MHD_CONNECTION_INFO_CLIENT_ADDRESS);
    if (!x->door->is_socket && info != NULL && info->client_addr != NULL)
        x->user.from = endpoint_from_sockaddr(info->client_addr).addr;
    for (size_t i = 0; i < HTTP_PROXY_MAX && x->user.from.family != 0; i++)
        x->by_trusted_proxy |= prefix_has(&x->server->options.proxies[i], &x->user.from);
    x->is_remote = x->door->is_remote || x->by_trusted_proxy;
    MHD_get_connection_values(x->connection, MHD_HEADER_KIND, read_proxy_header, x);
}

/* Unknown, revoked and expired tokens are all E_NOT_FOUND, so that a client cannot tell them apart. */
static err_t find_token(const struct exchange *x, struct access_token *out)
{
    const struct api_options *options = &x->server->options;
    struct bytes row;
    struct store_txn *txn;
    struct store *store = options->store;
    err_t err = store != NULL ? store_begin_read(store, &txn) : E_NO_CLUSTER;
    if (err != E_OK)
        return err;
    struct row_key key = node_row_key(x->token_hash);
    err = store_get(txn, TABLE_ACCESS, (struct bytes){key.data, key.len}, &row);
    if (err == E_OK)
        err = access_record_decode(out, row);
    if (err == E_OK && (memcmp(out->hash, x->token_hash, ACCESS_HASH_LEN) != 0 ||
                        out->expires_ms <= api_calendar_ms(options->now_ms(options->context))))
        err = E_NOT_FOUND;
    store_abort(txn);
    return err;
}

/* Only failures are throttled: clients with valid tokens may share the address of a misconfigured one. */
static void reject_credential(struct exchange *x)
{
    struct http_server *server = x->server;
    uint64_t now_ms = http_now_ms();
    pthread_mutex_lock(&server->lock);
    unsigned wait_s = guess_wait_s(&server->guess, &x->user.from, now_ms);
    if (wait_s == 0)
        guess_wrong(&server->guess, &x->user.from, now_ms);
    pthread_mutex_unlock(&server->lock);
    reply_problem(&x->reply, wait_s > 0 ? PROBLEM_TOO_MANY_TRIES : PROBLEM_NOT_PROVEN,
                  "The token is invalid, expired or revoked; create one with 'ksctl token create'");
    x->reply.retry_after_s = wait_s;
}

static void take_token(struct exchange *x, const char *token)
{
    struct access_token found;
    struct bytes text = {(const uint8_t *)token, strnlen(token, TOKEN_LEN_MAX)};
    err_t err = hash_parts(HASH_SHA256, &text, 1, x->token_hash);
    if (err == E_OK)
        err = find_token(x, &found);
    if (err == E_OK) {
        memcpy(x->user.name, found.name, sizeof(x->user.name));
        x->user.role = found.role;
        x->user.by_token = true;
    } else if (err == E_NOT_FOUND) {
        reject_credential(x);
    } else {
        reply_error(&x->reply, err, "Cannot verify the token");
    }
}

struct name_search {
    const char *name;
    struct access_token *out;
    bool found;
};

static bool find_name(void *context, struct bytes key, struct bytes value)
{
    struct name_search *search = context;
    (void)key;
    search->found =
        access_record_decode(search->out, value) == E_OK && strcmp(search->out->name, search->name) == 0;
    return !search->found;
}

/* A certificate says who it is; what that one may is said by the token of the same name, which also ends it. */
static void take_certificate(struct exchange *x)
{
    const struct api_options *options = &x->server->options;
    struct access_token token;
    struct store_txn *txn;
    struct store *store = options->store;
    char name[ACCESS_NAME_MAX];
    struct name_search search = {.name = name, .out = &token};
    if (!http_tls_user(x, name) || store == NULL || store_begin_read(store, &txn) != E_OK)
        return;
    err_t err = store_each(txn, TABLE_ACCESS, (struct bytes){0}, find_name, &search);
    store_abort(txn);
    if (err != E_OK || !search.found ||
        token.expires_ms <= api_calendar_ms(options->now_ms(options->context)))
        return;
    memcpy(x->user.name, name, sizeof(x->user.name));
    memcpy(x->token_hash, token.hash, ACCESS_HASH_LEN);
    x->user.role = token.role;
    x->user.by_certificate = true;
}

err_t http_credential_status(struct exchange *x)
{
    const struct api_options *options = &x->server->options;
    struct access_token token;
    struct api_health health;
    char name[ACCESS_NAME_MAX];
    if (!user_has_credential(&x->user))
        return E_OK;
    if (x->user.by_certificate && !http_tls_user(x, name))
        return E_NOT_FOUND;
    err_t err = find_token(x, &token);
    if (err != E_OK)
        return err;
    options->health(options->context, &health);
    return health.credentials_stale && !route_has_flag(x->method, &x->request, ROUTE_WITHOUT_QUORUM)
               ? E_NO_QUORUM
               : E_OK;
}

void http_check_credential(struct exchange *x)
{
    err_t err = http_credential_status(x);
    if (err == E_OK)
        return;
    if (route_need(x->method, &x->request) == NEED_ANYONE) {
        x->user = (struct api_user){.is_unconfirmed = err == E_NO_QUORUM, .from = x->user.from};
    } else if (err == E_NOT_FOUND) {
        reject_credential(x);
    } else if (err == E_NO_QUORUM) {
        reply_problem(&x->reply, PROBLEM_NO_QUORUM,
                      "This key server has no quorum and cannot check whether the token was revoked; use "
                      "another key server, or run ksctl locally on this one");
    } else {
        reply_error(&x->reply, err, "Cannot verify the token");
    }
}

static bool changes(const struct exchange *x)
{
    return x->method != METHOD_GET && x->method != METHOD_OTHER;
}

/* Any user of this machine reaches the port: root and the server's own user may do everything there, others look. */
static void look_who(struct exchange *x)
{
    const struct api_options *options = &x->server->options;
    bool ours = http_peer_is_ours(fd_of(x), x->door->is_socket, x->user.name);
    bool unrestricted = x->door->is_socket || options->port_writes || options->socket == NULL;
    bool privileged = unrestricted || (ours && !(options->port_read_only && changes(x)));
    x->user.role = privileged ? ROLE_CRYPTO_OFFICER : ROLE_VIEWER;
}

static void take_local(struct exchange *x)
{
    const struct api_options *options = &x->server->options;
    x->user.role = ROLE_VIEWER;
    if (!changes(x))
        return; /* probes come often, and to look costs the more the more connections this machine has */
    look_who(x);
    if (x->user.role == ROLE_CRYPTO_OFFICER)
        return;
    reply_problem(&x->reply, PROBLEM_SOCKET_ONLY,
                  "Send changes to the Unix socket %s, as ksctl does, or with a token", options->socket);
    reply_add(&x->reply, "socket", json_string(options->socket));
}

void http_find_user(struct exchange *x)
{
    const char *shown = MHD_lookup_connection_value(x->connection, MHD_HEADER_KIND, "Authorization");
    if (shown != NULL && strncasecmp(shown, bearer, sizeof(bearer) - 1) == 0)
        take_token(x, shown + sizeof(bearer) - 1);
    else if (shown != NULL)
        reply_problem(&x->reply, PROBLEM_NOT_PROVEN, "Authorization: expected Bearer and a token");
    else if (!x->is_remote)
        take_local(x);
    else if (x->door->is_remote && !x->by_trusted_proxy) /* a proxy's certificate is not its clients' */
        take_certificate(x);
}

void http_check_role(struct exchange *x)
{
    enum need need = route_need(x->method, &x->request);
    /* Local users are identified only where it matters. */
    if ((!user_may(x->user.role, need) || route_has_flag(x->method, &x->request, ROUTE_VARIES_BY_ROLE)) &&
        !x->user.by_token && !x->is_remote)
        look_who(x);
    if (user_may(x->user.role, need))
        return;
    if (x->user.role == ROLE_NOBODY && x->subject_problem != NULL) {
        reply_problem(&x->reply, PROBLEM_NOT_PROVEN,
                      "The client certificate %s; use one whose only CN is the user's name, or send a token",
                      x->subject_problem);
        return;
    }
    if (x->user.role == ROLE_NOBODY) {
        reply_problem(
            &x->reply, PROBLEM_NOT_PROVEN,
            "Send a token in the header 'Authorization: Bearer TOKEN'; create one with 'ksctl token create'");
        return;
    }
    reply_problem(&x->reply, PROBLEM_ROLE, "%s has the role %s; this request requires %s",
                  x->user.name[0] != '\0' ? x->user.name : "An anonymous user",
                  access_role_name(x->user.role), need_name(need));
    reply_add(&x->reply, "role", json_string(access_role_name(x->user.role)));
    reply_add(&x->reply, "needs", json_string(need_name(need)));
}
