/* policy_act.c - an act on its way: its parts go one after the other, then the command that makes them true. Whatever is lost on the way
 * is sent again once, as an act that is sent twice happens once. */
#include "cluster/policy/policy_propose.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/access/bar_lineage.h"
#include "cluster/policy/policy_commands.h"
#include "cluster/policy/policy_fingerprint.h"
#include "cluster/policy/policy_verify.h"
#include "cluster/state/ks_parts.h"
#include "cluster/state/ks_revision.h"

enum { TRIES = 2 };

struct going {
    struct policy_port port;
    policy_done_fn done;
    void *context;
    struct policy_commands parts;
    size_t next; /* part; all are there: the act itself */
    unsigned tries;
    struct cmd_policy_commit act;
    char words[POLICY_SUMMARY_MAX];
};

struct policy_maker policy_port_maker(const struct policy_port *port)
{
    return (struct policy_maker){port->state(port->context), port->wrap_key(port->context), port->rng};
}

uint64_t policy_revision(const struct ks_state *state)
{
    return ks_revision_now(state);
}

static const char *reason(err_t err, uint64_t revision, char out[POLICY_TEXT_MAX])
{
    if (err == E_STALE)
        snprintf(out, POLICY_TEXT_MAX, "the policy has changed; the current revision is %llu",
                 (unsigned long long)revision);
    else
        snprintf(out, POLICY_TEXT_MAX, "%s", err == E_OK ? "" : err_text(err));
    return out;
}

/* A server that stops does not know what becomes of it either. */
static void end(struct going *going, const struct apply_result *result)
{
    struct policy_result answer = {.err = result->err == E_CANCELED ? E_NO_QUORUM : result->err,
                                   .revision = result->revision,
                                   .changed = result->changed,
                                   .hits = result->evictions};
    reason(answer.err, answer.revision, answer.why);
    if (answer.err == E_STALE && answer.revision == going->act.revision)
        snprintf(answer.why, sizeof(answer.why),
                 "a branch or enrolment that this change affects was just added");
    if (answer.err == E_FULL && bar_lineage_is_full(going->port.state(going->port.context)))
        snprintf(answer.why, sizeof(answer.why),
                 "too many deleted groups have barred members; restore one and readmit its members");
    else if (answer.err == E_FULL && !bars_have_room(going->port.state(going->port.context), 1))
        snprintf(answer.why, sizeof(answer.why), BARS_FULL);
    policy_commands_close(&going->parts);
    policy_done_fn done = going->done;
    void *context = going->context;
    free(going);
    done(context, &answer);
}

static void on_done(void *context, const struct apply_result *result);

static err_t send_next(struct going *going)
{
    struct command *command = calloc(1, sizeof(*command));
    if (command == NULL)
        return E_NO_MEMORY;
    command->time_ms = going->port.cluster_now_ms(going->port.context);
    if (going->next < going->parts.count) {
        command->type = CMD_POLICY_PART;
        memcpy(command->u.policy_part.change_id, going->act.change_id, POLICY_CHANGE_ID_LEN);
        command->u.policy_part.index = (uint16_t)going->next;
        command->u.policy_part.blob = going->parts.blobs[going->next];
    } else {
        command->type = CMD_POLICY_COMMIT;
        command->u.policy_commit = going->act;
    }
    err_t err = going->port.propose(going->port.context, command, on_done, going);
    free(command);
    return err;
}

/* The way to the leader was lost, or a part of the act: all of it again. */
static bool may_help(err_t err)
{
    return err == E_NO_QUORUM || err == E_MISSING || err == E_REPLAY;
}

static void on_done(void *context, const struct apply_result *result)
{
    struct going *going = context;
    struct apply_result why = *result;
    bool over = going->next >= going->parts.count;
    if (result->err == E_OK && over) {
        end(going, result);
        return;
    }
    if (result->err == E_OK)
        going->next++;
    else if (may_help(result->err) && ++going->tries < TRIES)
        going->next = 0;
    else {
        end(going, &why);
        return;
    }
    why = (struct apply_result){.err = send_next(going)};
    if (why.err == E_STATE || why.err == E_NOT_PRIMARY)
        why.err = E_NO_QUORUM;
    if (why.err != E_OK)
        end(going, &why);
}

/* As many changes as there is room for. */
static void fill_words(struct going *going, const struct policy_submission *ask,
                       const struct policy_text *changes)
{
    size_t len = 0;
    if (ask->words != NULL) {
        len = strnlen(ask->words, sizeof(going->words));
        memcpy(going->words, ask->words, len);
    }
    if (ask->words == NULL)
        len = policy_text_summary(changes, going->words);
    going->act.summary = (struct bytes){(const uint8_t *)going->words, len};
}

static err_t fill_act(struct going *going, const struct policy_submission *ask, const struct policy *now,
                      const struct policy *to)
{
    static const uint8_t none[POLICY_CHANGE_ID_LEN];
    const struct policy_maker maker = policy_port_maker(&going->port);
    struct cmd_policy_commit *act = &going->act;
    err_t err = E_OK;
    memcpy(act->change_id, ask->id, sizeof(act->change_id));
    if (memcmp(ask->id, none, sizeof(none)) == 0)
        err = rng_fill(maker.rng, act->change_id, sizeof(act->change_id));
    memcpy(act->node_id, going->port.node_id(going->port.context), NODE_ID_LEN);
    act->revision = ask->revision != 0 ? ask->revision : policy_revision(maker.state);
    act->origin = ask->way;
    snprintf(act->author, sizeof(act->author), "%s",
             ask->author != NULL && ask->author[0] != '\0' ? ask->author : "?");
    act->part_count = (uint16_t)going->parts.count;
    for (size_t i = 0; i < going->parts.count; i++)
        act->part_digest = ks_parts_digest(act->part_digest, going->parts.blobs[i]);
    if (maker.state->policy_psk_count > POLICY_PSK_MANY || to->psk_count > POLICY_PSK_MANY)
        return err; /* The digests are only diagnostic, and the documents may be excerpts. */
    if (err == E_OK && maker.state->policy.revision_count == 0)
        err = policy_make_digest(&maker, now, act->before);
    return err == E_OK ? policy_make_digest(&maker, to, act->after) : err;
}

/* Known before anything is sent? */
static bool is_settled(const struct policy_port *port, const struct policy_submission *ask,
                       const struct policy_text *changes, const struct policy *to,
                       struct policy_result *answer)
{
    const struct ks_state *state = port->state(port->context);
    const struct ks_revision *same = ks_revision_of_change(state, ask->id);
    *answer = (struct policy_result){.revision = policy_revision(state)};
    if (same != NULL) {
        answer->changed = true;
        answer->revision = same->number;
        answer->hits = same->evictions;
        return true;
    }
    if (answer->revision == 0)
        answer->err = E_UNSUPPORTED;
    else if (ask->revision > answer->revision)
        answer->err =
            E_NO_QUORUM; /* this server is behind: whoever asks again is told what became of the act */
    else if (ask->revision != 0 && ask->revision != answer->revision)
        answer->err = E_STALE;
    reason(answer->err, answer->revision, answer->why);
    if (answer->err == E_OK)
        answer->err = policy_verify(state, to, to, answer->why);
    return answer->err != E_OK || changes->count == 0;
}

static err_t begin(const struct policy_port *port, const struct policy_submission *ask,
                   const struct policy *now, const struct policy *to, const struct policy_text *changes,
                   policy_done_fn done, void *context)
{
    struct going *going = calloc(1, sizeof(*going));
    if (going == NULL)
        return E_NO_MEMORY;
    going->port = *port;
    going->done = done;
    going->context = context;
    uint32_t level = port->state(port->context)->level;
    struct policy_diff diff;
    err_t err = policy_diff_init(&diff, now, to);
    if (err == E_OK)
        err = policy_commands_encode(&diff, level, port->node_id(port->context), &going->parts);
    policy_diff_close(&diff);
    if (err == E_OK)
        err = fill_act(going, ask, now, to);
    if (err == E_OK) {
        fill_words(going, ask, changes);
        err = send_next(going);
        if (err == E_OK)
            return E_OK;
    }
    struct apply_result result = {.err = err == E_STATE || err == E_NOT_PRIMARY ? E_NO_QUORUM : err};
    end(going, &result);
    return E_OK;
}

err_t policy_propose(const struct policy_port *port, const struct policy_submission *ask, policy_done_fn done,
                     void *context)
{
    const struct policy_maker maker = policy_port_maker(port);
    struct policy *built = NULL;
    struct policy_text *compared = NULL;
    struct policy_result answer;
    err_t err = ask->now == NULL ? policy_make_current(&maker, &built) : E_OK;
    if (err != E_OK)
        return err;
    const struct policy *now = ask->now != NULL ? ask->now : built;
    const struct policy to = policy_complete(ask->policy, now);
    if (ask->changes == NULL)
        err = policy_text_compare(now, &to, POLICY_CHANGE_MAX, &compared);
    const struct policy_text *changes = ask->changes != NULL ? ask->changes : compared;
    if (err == E_OK && is_settled(port, ask, changes, &to, &answer))
        done(context, &answer);
    else if (err == E_OK)
        err = begin(port, ask, now, &to, changes, done, context);
    policy_free(built);
    free(compared);
    return err;
}

/* A noted print begins with an entry that has an all-zero name and the revision at which the file was read. Releases
 * that do not write this entry never look it up. */
enum { READ_NAME_LEN = POLICY_FINGERPRINT_LEN / 2, READ_VALUE_LEN = POLICY_FINGERPRINT_LEN - READ_NAME_LEN };

static bool has_read_entry(struct bytes print)
{
    static const uint8_t name[READ_NAME_LEN];
    return print.len >= POLICY_FINGERPRINT_LEN && memcmp(print.data, name, sizeof(name)) == 0;
}

uint64_t policy_file_read_at(const struct policy_file *file)
{
    if (!has_read_entry(file->fingerprints))
        return file->revision;
    uint64_t revision = 0;
    for (size_t i = READ_NAME_LEN; i < POLICY_FINGERPRINT_LEN; i++)
        revision = revision << 8 | file->fingerprints.data[i];
    return revision;
}

struct bytes policy_file_print(const struct policy_file *file)
{
    struct bytes print = file->fingerprints;
    return has_read_entry(print)
               ? (struct bytes){print.data + POLICY_FINGERPRINT_LEN, print.len - POLICY_FINGERPRINT_LEN}
               : print;
}

err_t policy_file_note_read(const struct policy_port *port, const struct policy_file *file, uint64_t read_at,
                            cluster_done_fn done, void *context)
{
    struct bytes parts = policy_file_print(file);
    size_t head = read_at != 0 ? POLICY_FINGERPRINT_LEN : 0;
    if (head + parts.len > (size_t)POLICY_FINGERPRINT_MAX * POLICY_FINGERPRINT_LEN)
        parts.len = 0; /* as for any file that has too many parts */
    struct command *command = calloc(1, sizeof(*command));
    uint8_t *print = calloc(1, POLICY_FINGERPRINT_LEN + parts.len);
    err_t err = command != NULL && print != NULL ? E_OK : E_NO_MEMORY;
    if (err == E_OK) {
        for (size_t i = 0; i < READ_VALUE_LEN; i++)
            print[POLICY_FINGERPRINT_LEN - 1 - i] = (uint8_t)(read_at >> (8 * i));
        if (parts.len > 0)
            memcpy(print + head, parts.data, parts.len);
        command->type = CMD_POLICY_FILE;
        command->time_ms = port->cluster_now_ms(port->context);
        command->u.policy_file.file = *file;
        command->u.policy_file.file.fingerprints = (struct bytes){print, head + parts.len};
        err = port->propose(port->context, command, done, context);
    }
    free(print);
    free(command);
    return err;
}

/* Sections that the file has not are printed as the cluster has them: when they come into the file, it is known what they change. */
err_t policy_file_note(const struct policy_port *port, const struct policy *policy, const uint8_t *digest,
                       uint64_t revision, bool refused, cluster_done_fn done, void *context)
{
    const struct policy_maker maker = policy_port_maker(port);
    struct policy *now = NULL;
    uint8_t *print = NULL;
    size_t len = 0;
    err_t err =
        policy->has_psks ? policy_make_excerpt(&maker, NULL, 0, &now) : policy_make_current(&maker, &now);
    if (err == E_OK) {
        const struct policy all = policy_complete(policy, now);
        err = policy_fingerprint(&all, &print, &len);
    }
    if (err == E_LIMIT)
        err = E_OK; /* a merge is refused then */
    struct policy_file file = {.revision = revision, .refused = refused, .fingerprints = {print, len}};
    memcpy(file.node_id, port->node_id(port->context), NODE_ID_LEN);
    if (digest != NULL)
        memcpy(file.digest, digest, sizeof(file.digest));
    else if (err == E_OK)
        err = policy_make_digest(&maker, policy, file.digest);
    if (err == E_OK)
        err = policy_file_note_read(port, &file, policy->read_at, done, context);
    free(print);
    policy_free(now);

    return err;
}
