#include "server/rest/enrol_command.h"

#include <stdio.h>

#include "base/text/text_append.h"

/* Enrolment uses the address that members register with, and the port after the cluster port. */
static void append_server(char out[ENROL_COMMAND_MAX], const struct node_record *node)
{
    char text[HOST_PORT_TEXT_MAX];
    struct host_port at = node->advertised;
    if (at.host[0] == '\0')
        addr_format(&node->address, at.host);
    at.port = (uint16_t)(node->cluster.port + 1);
    const char *server = at.port == ENROL_PORT ? at.host : host_port_format(&at, text);
    const char *quote = server[0] == '[' ? "'" : ""; /* A shell expands the brackets of an IPv6 address. */
    text_append(out, ENROL_COMMAND_MAX, " --server %s%s%s", quote, server, quote);
}

void enrol_command_format(const struct node_record *nodes, size_t node_count, const char *token,
                          char out[ENROL_COMMAND_MAX])
{
    static const enum node_role roles[] = {NODE_VOTER, NODE_STANDBY};
    size_t listed = 0;
    snprintf(out, ENROL_COMMAND_MAX, "gm-agent enrol");
    for (size_t role = 0; role < ARRAY_LEN(roles); role++)
        for (size_t i = 0; i < node_count && listed < ENROL_ASK_MAX; i++)
            if (nodes[i].role == roles[role]) {
                append_server(out, &nodes[i]);
                listed++;
            }
    text_append(out, ENROL_COMMAND_MAX, " --token %s --start", token);
}
