#include "tools/ksctl/command.h"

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

enum exit_code command_fetch_group(struct ksctl *k, json_t **out)
{
    const char *name = argument_find(k, "GROUP") != NULL ? argument_of(k, "GROUP") : k->group;
    json_t *response = NULL;
    if (name != NULL)
        return client_get(k->client, PATH_group, name, "", "", false, out);
    enum exit_code code = client_get(k->client, PATH_groups, "", "", "", false, &response);
    const json_t *groups = value_at(response, "groups");
    *out = json_incref(json_array_get(groups, 0));
    if (code == EXIT_DONE && *out == NULL)
        code = refuse(k, "no-such-group", 404,
                      json_string("there is no group; add one with ksctl policy apply"));
    else if (code == EXIT_DONE && json_array_size(groups) > 1)
        code = refuse(
            k, "bad-request", 400,
            json_sprintf("there are %zu groups (see ksctl show groups); name one, as in: ksctl %s %s %s %s",
                         json_array_size(groups), k->words[0], k->words[1], text_at(*out, "name"),
                         last_argument(k)));
    json_decref(response);
    return code;
}

enum exit_code command_run(struct ksctl *k)
{
    const struct command *command = k->command;
    json_t *response = NULL;
    const enum exit_code code =
        command->run != NULL
            ? command->run(k, &response)
            : command_send(k, command->body != NULL ? json_loads(command->body, 0, NULL) : NULL, &response);
    if (!print_refusal(k) && (code == EXIT_DONE || (command->flags & IS_CHECK) != 0))
        print_response(k, response);
    json_decref(response);
    return code;
}
