/* access.c - API tokens and audit retention. */
#include <string.h>

#include "base/text/hex.h"
#include "proto/crypto/prf.h"
#include "server/rest/rest.h"

enum { TOKEN_RANDOM_LEN = 32 };
enum { LIFE_DEFAULT_S = 90 * 86400, LIFE_MIN_S = 60, LIFE_MAX_S = 3650 * 86400 };
/* The lower bounds keep a stolen token from erasing its own records. The upper size must fit in a backup. */
enum { DAYS_MIN = 30, DAYS_MAX = 3660, MIB_MIN = 16, MIB_MAX = 256 };

struct token_request {
    struct access_token token;
    uint64_t lifetime_ms;
    char secret[sizeof("ksd_") + (size_t)2 * TOKEN_RANDOM_LEN];
};

/* Token names appear in log lines and headers. */
static bool is_name(const char *text)
{
    static const char letters[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._@+-";
    size_t len = text != NULL ? strlen(text) : 0;
    return len > 0 && len < ACCESS_NAME_MAX && strspn(text, letters) == len;
}

static void parse_create(struct op *op, struct call *call)
{
    struct token_request *request = op->data;
    const char *name = json_string_value(json_object_get(call->json, "name"));
    const char *role = json_string_value(json_object_get(call->json, "role"));
    const json_t *life = json_object_get(call->json, "lifetime_s");
    json_int_t life_s = life == NULL ? LIFE_DEFAULT_S : json_integer_value(life);
    if (!is_name(name))
        reply_problem(&op->reply, PROBLEM_BAD_REQUEST, "name: expected 1 to %d letters, digits or ._@+-",
                      ACCESS_NAME_MAX - 1);
    else if (role == NULL || !access_role_parse(&request->token.role, role))
        reply_problem(&op->reply, PROBLEM_BAD_REQUEST,
                      "role: expected viewer, operator, crypto-officer or auditor");
    else if (life_s < LIFE_MIN_S || life_s > LIFE_MAX_S)
        reply_problem(&op->reply, PROBLEM_BAD_REQUEST, "lifetime_s: expected %d to %d seconds", LIFE_MIN_S,
                      LIFE_MAX_S);
    else
        memcpy(request->token.name, name, strlen(name) + 1);
    request->lifetime_ms = (uint64_t)life_s * 1000;
}

static err_t run_create(struct op *op)
{
    struct token_request *request = op->data;
    struct access_token *token = &request->token;
    uint8_t random[TOKEN_RANDOM_LEN];
    err_t err = rng_fill(&rng_system, random, sizeof(random));
    hex_text(stpcpy(request->secret, "ksd_"), random, sizeof(random));
    secret_wipe(random, sizeof(random));
    struct bytes text = bytes_of_text(request->secret);
    token->expires_ms = cluster_calendar_ms(op->cluster) + request->lifetime_ms;
    memcpy(token->by, op->audit.who, sizeof(token->by));
    if (err == E_OK)
        err = hash_parts(HASH_SHA256, &text, 1, token->hash);
    struct command command = {.type = CMD_ACCESS_TOKEN_SET, .u.access_token_set.token = *token};
    return err == E_OK ? op_propose(op, &command) : err;
}

static json_t *render_create(struct op *op)
{
    const struct token_request *request = op->data;
    const struct access_token *token = &request->token;
    const char *role = access_role_name(token->role);
    char until[TIME_TEXT_MAX];
    event(API_TOKEN_MADE, token->name, token->by, role, time_text_seconds(token->expires_ms, until));
    return json_pack("{s:s, s:s, s:s, s:o}", "token", request->secret, "name", token->name, "role", role,
                     "expires", view_date(token->expires_ms / 1000 * 1000));
}

static void explain_create(struct op *op, err_t err)
{
    const struct token_request *request = op->data;
    if (err == E_EXISTS)
        op_cause(op, "a token named %s already exists; remove it first with 'ksctl token revoke'",
                 request->token.name);
    else if (err == E_FULL && cluster_state(op->cluster)->api_token_count == ACCESS_TOKEN_MAX)
        op_cause(op, "at most %d API tokens can exist; remove one with 'ksctl token revoke'",
                 ACCESS_TOKEN_MAX);
}

const struct op_def op_token_create = {
    .subject = "Token",
    .flags = OP_QUORUM,
    .size = sizeof(struct token_request),
    .fields = "name role lifetime_s",
    .parse = parse_create,
    .run = run_create,
    .render = render_create,
    .explain = explain_create,
};

static void parse_revoke(struct op *op, struct call *call)
{
    struct command *command = op->data;
    command->type = CMD_ACCESS_TOKEN_DROP;
    if (is_name(call->params[0]))
        memcpy(command->u.access_token_drop.name, call->params[0], strlen(call->params[0]) + 1);
    else
        reply_problem(&op->reply, PROBLEM_NO_SUCH_TOKEN, "%s", call->params[0]);
}

static err_t run_command(struct op *op)
{
    return op_propose(op, op->data);
}

static json_t *render_revoke(struct op *op)
{
    const struct command *command = op->data;
    event(API_TOKEN_REVOKED, command->u.access_token_drop.name, op->audit.who);
    return json_pack("{s:s}", "revoked", command->u.access_token_drop.name);
}

static void explain_revoke(struct op *op, err_t err)
{
    if (err == E_NOT_FOUND)
        op_cause(op, "no token has that name; see 'ksctl token list'");
}

const struct op_def op_token_revoke = {
    .subject = "Token",
    .flags = OP_QUORUM,
    .size = sizeof(struct command),
    .parse = parse_revoke,
    .run = run_command,
    .render = render_revoke,
    .explain = explain_revoke,
    .not_found = PROBLEM_NO_SUCH_TOKEN,
};

static void parse_retention(struct op *op, struct call *call)
{
    struct command *command = op->data;
    command->type = CMD_AUDIT_RETENTION;
    command->u.audit_retention.days = (uint16_t)handler_number(call, &op->reply, "days", DAYS_MIN, DAYS_MAX);
    command->u.audit_retention.max_mib =
        (uint16_t)handler_number(call, &op->reply, "max_mib", MIB_MIN, MIB_MAX);
}

const struct op_def op_audit_retention = {
    .subject = "Cluster",
    .flags = OP_QUORUM,
    .size = sizeof(struct command),
    .fields = "days max_mib",
    .parse = parse_retention,
    .run = run_command,
};
