#include "tools/ksctl/branch_wait.h"

#include <string.h>
#include <unistd.h>

#include "base/clock.h"

enum {
    POLL_S = 1,
    OUTAGE_MS_MAX = 60000, /* without a usable response; enough for an election or a restart */
    WAIT_MS_MAX = 3600000, /* longer than the reset of the largest group */
};

static bool has_state(const json_t *eviction, const char *state)
{
    return strcmp(text_at(eviction, "state"), state) == 0;
}

void branch_print_eviction(FILE *out, const json_t *eviction)
{
    fprintf(out, "Group %s: %s\n", text_at(eviction, "group"), text_at(eviction, "summary"));
    fflush(out);
}

/* The handle identifies a group even if it is renamed. */
static json_t *find_group(const json_t *groups, const json_t *eviction)
{
    for (size_t i = 0; i < json_array_size(groups); i++)
        if (number_at(json_array_get(groups, i), "handle") == number_at(eviction, "handle"))
            return json_array_get(groups, i);
    return NULL;
}

/* Returns false if the group cannot be followed. */
static bool update(json_t *eviction, const json_t *groups, FILE *out)
{
    json_t *progress = find_group(groups, eviction);
    if (progress == NULL)
        return false;
    /* A server that has not applied the removal yet describes an earlier key replacement. */
    if (number_at(progress, "request") < number_at(eviction, "request"))
        return true;
    bool changed = strcmp(text_at(progress, "summary"), text_at(eviction, "summary")) != 0;
    json_object_del(eviction, "cut_off"); /* Those branches may have returned. */
    json_object_update(eviction, progress);
    if (changed)
        branch_print_eviction(out, eviction);
    return true;
}

/* The keys of a deleted group can last for hours, so the command reports them instead of waiting. */
static bool is_expiring(const json_t *eviction)
{
    return has_state(eviction, "expiring");
}

static bool has_second_credential(const json_t *eviction)
{
    return has_state(eviction, "second-credential");
}

static bool is_pending(const json_t *eviction)
{
    return !has_state(eviction, "done") && !has_state(eviction, "external") && !is_expiring(eviction);
}

static bool any(const json_t *evictions, bool (*test)(const json_t *eviction))
{
    for (size_t i = 0; i < json_array_size(evictions); i++)
        if (test(json_array_get(evictions, i)))
            return true;
    return false;
}

static bool is_unfinished(const json_t *eviction)
{
    return !has_state(eviction, "done");
}

static bool poll_groups(struct ksctl *k, json_t *evictions, FILE *out)
{
    json_t *response;
    bool usable = client_get(k->client, PATH_evictions, "", "", "", true, &response) == EXIT_DONE;
    const json_t *groups = usable ? value_at(response, "evictions") : NULL;
    for (size_t i = 0; groups != NULL && i < json_array_size(evictions); i++)
        if (is_pending(json_array_get(evictions, i)))
            usable &= update(json_array_get(evictions, i), groups, out);
    json_decref(response);
    return usable;
}

static enum exit_code give_up(enum exit_code code, const char *reason)
{
    fprintf(stderr, "ksctl: the branch was removed, but may still hold valid keys: %s\n", reason);
    return code;
}

enum exit_code branch_wait(struct ksctl *k, json_t *evictions, FILE *out)
{
    uint64_t start_ms = clock_mono_ms(&clock_system), answered_ms = start_ms;
    if (!json_is_array(evictions))
        return give_up(EXIT_REFUSED, "this key server is too old to report the progress");
    if (any(evictions, has_second_credential))
        return give_up(EXIT_REFUSED,
                       "its pre-shared key still admits it; delete that key and repeat the command");
    while (any(evictions, is_pending)) {
        uint64_t now_ms = clock_mono_ms(&clock_system);
        if (now_ms - answered_ms > OUTAGE_MS_MAX)
            return give_up(EXIT_UNREACHABLE, "no key server has reported on its groups for a minute; run "
                                             "the command above to continue waiting");
        if (now_ms - start_ms > WAIT_MS_MAX)
            return give_up(EXIT_REFUSED, "the keys were not replaced within an hour; see 'ksctl status'");
        sleep(POLL_S);
        if (poll_groups(k, evictions, out))
            answered_ms = clock_mono_ms(&clock_system);
    }
    if (any(evictions, is_expiring))
        return give_up(
            EXIT_REFUSED,
            "the old keys of a group cannot be deleted and have not expired; see the remedy for that group");
    if (any(evictions, is_unfinished))
        return give_up(EXIT_REFUSED, "remove it on the external key servers too, and replace the keys there");
    return EXIT_DONE;
}
