/* command_accept.c - accepts a restored group, or one that has left encrypt mode. */
#include "tools/ksctl/command.h"

static enum exit_code accept_group(struct ksctl *k, json_t **out)
{
    return command_send(k, json_pack("{s:b}", "readmit", option_of(k, "--readmit") != NULL), out);
}

static void render_accepted(FILE *out, const json_t *answer)
{
    const char *group = text_at(answer, "group");
    if (true_at(answer, "restore"))
        fprintf(out, "The restored state of group %s is accepted.\n", group);
    if (true_at(answer, "mode"))
        fprintf(out, "The mode of group %s is accepted.\n", group);
    if (!true_at(answer, "restore") && !true_at(answer, "mode"))
        fprintf(out, "Group %s has no restored state or lowered mode to accept.\n", group);
}

const struct command accept_commands[] = {
    {"group accept [GROUP] [--readmit]",
     "Accept a group's restored state, or its lowered mode\n"
     "Ends the alarms restore-unconfirmed and encryption-off. Receipts that arrive\n"
     "later are still merged.\n"
     "  --readmit  also admit the routers that a restore has barred for lack of a\n"
     "             recent receipt, although some of them may have been removed,\n"
     "             and stop waiting for newer CRLs in all groups",
     "group accept G1", .route = PATH_group_accept, .run = accept_group, .render = render_accepted},
    {},
};
