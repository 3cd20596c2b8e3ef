/* handlers_policy.c - the cluster's policy: what is asked for goes to the loop, which has all of it. */
#include <stdlib.h>
#include <string.h>

#include "api/handlers/handlers.h"
#include "api/handlers/policy_mail.h"
#include "api/view/conf_text.h"
#include "base/ignore.h"
#include "base/text/hex.h"

enum { HISTORY_DEFAULT = 64, HISTORY_MAX = 1024 };

static const char *const show_names[] = {"as", NULL};
static const char *const diff_names[] = {"from", "to", NULL};
static const char *const history_names[] = {"limit", NULL};
static const char *const act_names[] = {"dry_run", "author", "act", NULL};

/* NULL: refused. */
static struct policy_mail *new_mail(const struct call *call, struct reply *reply, enum policy_verb verb,
                                    const char *const *names)
{
    if (handler_refuses_query(call, reply, names))
        return NULL;
    struct policy_mail *mail = calloc(1, sizeof(*mail));
    if (mail == NULL)
        reply_error(reply, E_NO_MEMORY, "Policy");
    else
        mail->verb = verb;
    return mail;
}

/* To the loop, if nothing was refused so far. Takes mail. */
static void send_mail(struct reply *reply, struct policy_mail *mail)
{
    if (reply->is_problem) {
        policy_mail_free(mail);
        return;
    }
    handler_defer(reply, MAIL_POLICY);
    reply->mail.policy = mail;
}

static bool take_group(const struct call *call, struct reply *reply, struct policy_mail *mail)
{
    size_t len = strlen(call->params[0]);
    if (len >= sizeof(mail->group)) {
        reply_problem(reply, PROBLEM_NO_SUCH_GROUP, "%s", call->params[0]);
        return false;
    }
    memcpy(mail->group, call->params[0], len + 1);
    return true;
}

/* A revision's number: digits alone. */
static bool take_number(struct reply *reply, const char *text, const char *name, uint64_t *out)
{
    if (text == NULL || (content_length_parse(text, out) == E_OK && *out > 0))
        return true;
    reply_problem(reply, PROBLEM_BAD_REQUEST, "%s: expected a revision number", name);
    return false;
}

static void take_form(const struct call *call, struct reply *reply, struct policy_mail *mail)
{
    const char *as = request_parameter(call->request, "as");
    mail->as_file = as != NULL && strcmp(as, "file") == 0;
    if (as != NULL && !mail->as_file && strcmp(as, "json") != 0)
        reply_problem(reply, PROBLEM_BAD_REQUEST, "as: expected \"json\" or \"file\"");
}

void handle_policy_show(struct call *call, struct reply *reply)
{
    struct policy_mail *mail = new_mail(call, reply, POLICY_SHOW, show_names);
    if (mail == NULL)
        return;
    take_form(call, reply, mail);
    send_mail(reply, mail);
}

void handle_policy_group(struct call *call, struct reply *reply)
{
    struct policy_mail *mail = new_mail(call, reply, POLICY_SHOW, show_names);
    if (mail == NULL)
        return;
    take_form(call, reply, mail);
    IGNORE(take_group(call, reply, mail));
    send_mail(reply, mail);
}

void handle_policy_revision(struct call *call, struct reply *reply)
{
    struct policy_mail *mail = new_mail(call, reply, POLICY_SHOW, show_names);
    if (mail == NULL)
        return;
    take_form(call, reply, mail);
    IGNORE(take_number(reply, call->params[0], "path", &mail->revision));
    send_mail(reply, mail);
}

void handle_policy_revisions(struct call *call, struct reply *reply)
{
    struct policy_mail *mail = new_mail(call, reply, POLICY_HISTORY, history_names);
    if (mail == NULL)
        return;
    mail->to = HISTORY_DEFAULT;
    if (request_number(call->request, "limit", 1, HISTORY_MAX, &mail->to) != E_OK)
        reply_problem(reply, PROBLEM_BAD_REQUEST, "limit: expected a number from 1 to %d", HISTORY_MAX);
    send_mail(reply, mail);
}

void handle_policy_diff(struct call *call, struct reply *reply)
{
    struct policy_mail *mail = new_mail(call, reply, POLICY_DIFF, diff_names);
    if (mail == NULL)
        return;
    const char *to = request_parameter(call->request, "to");
    mail->file = to != NULL && strcmp(to, "file") == 0;
    if (take_number(reply, request_parameter(call->request, "from"), "from", &mail->revision) && !mail->file)
        IGNORE(take_number(reply, to, "to", &mail->to));
    send_mail(reply, mail);
}

/* ---- acts ---- */

/* If-Match: "7", or * for whatever there is. */
static void take_match(const struct call *call, struct reply *reply, struct policy_mail *mail)
{
    const char *text = call->if_match;
    if (text == NULL)
        return;
    char number[24];
    size_t len = strlen(text);
    mail->has_match = true;
    if (strcmp(text, "*") == 0)
        return;
    bool quoted = len > 2 && len < sizeof(number) && text[0] == '"' && text[len - 1] == '"';
    if (quoted) {
        memcpy(number, text + 1, len - 2);
        number[len - 2] = '\0';
    }
    if (!quoted || content_length_parse(number, &mail->match) != E_OK || mail->match == 0)
        reply_problem(reply, PROBLEM_BAD_REQUEST,
                      "If-Match: expected the ETag of the policy, such as \"7\", or *");
}

static void take_act(const struct call *call, struct reply *reply, struct policy_mail *mail)
{
    const char *dry = request_parameter(call->request, "dry_run");
    const char *author = request_parameter(call->request, "author");
    const char *act = request_parameter(call->request, "act");
    take_match(call, reply, mail);
    mail->dry_run = dry != NULL && strcmp(dry, "false") != 0;
    if (dry != NULL && *dry != '\0' && strcmp(dry, "true") != 0 && strcmp(dry, "false") != 0)
        reply_problem(reply, PROBLEM_BAD_REQUEST, "dry_run: expected true or false");
    if (author != NULL && strlen(author) >= sizeof(mail->author))
        reply_problem(reply, PROBLEM_BAD_REQUEST, "author: expected at most %zu bytes",
                      sizeof(mail->author) - 1);
    user_attribution(call->user, author, mail->author);
    mail->claims_author = author != NULL && author[0] != '\0';
    mail->groups_only = !user_may(call->user->role, NEED_CRYPTO_OFFICER);
    if (act == NULL)
        memcpy(mail->act, call->mark->key, POLICY_ACT_LEN); /* a request that may come again is one act */
    else if (strlen(act) != 2 * POLICY_ACT_LEN || !hex_read(mail->act, (const uint8_t *)act, POLICY_ACT_LEN))
        reply_problem(reply, PROBLEM_BAD_REQUEST, "act: expected 32 random hexadecimal digits");
}

static void take_body(const struct call *call, struct reply *reply, struct policy_mail *mail)
{
    json_error_t error;
    if (reply->is_problem)
        return;
    mail->body = json_loadb((const char *)call->body.data, call->body.len, JSON_REJECT_DUPLICATES, &error);
    if (mail->body == NULL)
        reply_problem(reply, PROBLEM_BAD_REQUEST, "The body is not valid JSON: line %d: %s", error.line,
                      error.text);
    else if (!json_is_object(mail->body))
        reply_problem(reply, PROBLEM_BAD_REQUEST, "The body must be a JSON object");
}

static struct policy_mail *new_act(const struct call *call, struct reply *reply, enum policy_verb verb)
{
    struct policy_mail *mail = new_mail(call, reply, verb, act_names);
    if (mail == NULL)
        return NULL;
    take_act(call, reply, mail);
    take_body(call, reply, mail);
    return mail;
}

void handle_policy_put(struct call *call, struct reply *reply)
{
    struct policy_mail *mail = new_act(call, reply, POLICY_PUT);
    if (mail != NULL)
        send_mail(reply, mail);
}

void handle_policy_patch(struct call *call, struct reply *reply)
{
    struct policy_mail *mail = new_act(call, reply, POLICY_PATCH);
    if (mail != NULL)
        send_mail(reply, mail);
}

void handle_policy_group_patch(struct call *call, struct reply *reply)
{
    struct policy_mail *mail = new_act(call, reply, POLICY_PATCH);
    if (mail == NULL)
        return;
    if (!reply->is_problem)
        IGNORE(take_group(call, reply, mail));
    send_mail(reply, mail);
}

void handle_policy_rollback(struct call *call, struct reply *reply)
{
    struct policy_mail *mail = new_act(call, reply, POLICY_ROLLBACK);
    if (mail == NULL)
        return;
    const json_t *revision = json_object_get(mail->body, "revision");
    json_int_t number = json_is_integer(revision) ? json_integer_value(revision) : 0;
    if (!reply->is_problem && (number < 1 || json_object_size(mail->body) != 1))
        reply_problem(reply, PROBLEM_BAD_REQUEST,
                      "The body must be {\"revision\": N}, where N is the revision to restore");
    mail->revision = (uint64_t)(number > 0 ? number : 0);
    send_mail(reply, mail);
}
