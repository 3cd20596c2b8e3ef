#include "tools/ksctl/command.h"

#include <string.h>

enum exit_code command_send(struct ksctl *k, json_t *body, json_t **out)
{
    const struct command *command = k->command;
    const struct client_request request = {command->route, argument_of(k, NULL), last_argument(k),
                                           command->query, .body = body};
    const enum exit_code code = command->list != NULL ? fetch_pages(k, request, command->list, out)
                                                      : client_send(k->client, request, out);
    json_decref(body);
    return code;
}

enum exit_code command_send_fixed(struct ksctl *k, json_t **out)
{
    return command_send(k, k->command->body != NULL ? json_loads(k->command->body, 0, NULL) : NULL, out);
}

/* NOLINTNEXTLINE(misc-no-recursion): the JSON parser bounds the depth. */
static void abridge(struct abridgement *limit, const char *name, json_t *value)
{
    const char *key;
    json_t *child;
    for (size_t i = 0; i < ARRAY_LEN(limit->lists) && limit->lists[i] != NULL; i++) {
        if (!json_is_array(value) || strcmp(name, limit->lists[i]) != 0)
            continue;
        while (json_array_size(value) > limit->room)
            limit->has_omitted |= json_array_remove(value, json_array_size(value) - 1) == 0;
        limit->room -= json_array_size(value);
    }
    json_object_foreach(value, key, child)
    {
        if (strcmp(key, "config") != 0) /* A group's configuration has its own list of members. */
            abridge(limit, key, child);
    }
    for (size_t i = 0; i < json_array_size(value); i++)
        abridge(limit, "", json_array_get(value, i));
}

enum exit_code command_run(struct ksctl *k)
{
    const struct command *command = k->command;
    json_t *response = NULL;
    const enum exit_code code =
        command->run != NULL ? command->run(k, &response) : command_send_fixed(k, &response);
    if (k->abridgement != NULL)
        abridge(k->abridgement, "", response);
    if (!print_refusal(k) && (code == EXIT_DONE || (command->flags & IS_CHECK) != 0))
        print_response(k, response);
    json_decref(response);
    return code;
}
