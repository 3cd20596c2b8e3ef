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
