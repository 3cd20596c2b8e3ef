/* command_member.c - bars members from a group and admits them again. */
#include <pwd.h>
#include <string.h>
#include <unistd.h>

#include "tools/ksctl/command.h"

enum { BY_MAX = 64, USER_MAX = 31 };

/* Formats USER@HOST for the log and the list of bars. It is not used for authentication. */
static void format_author(char out[BY_MAX])
{
    char host[BY_MAX] = "";
    const struct passwd *user = getpwuid(getuid());
    if (gethostname(host, sizeof(host) - 1) != 0)
        host[0] = '\0';
    snprintf(out, BY_MAX, "%.*s@%.*s", USER_MAX, user != NULL ? user->pw_name : "?", BY_MAX - USER_MAX - 2,
             host);
}

static void print_peers(FILE *out, const json_t *peers)
{
    for (size_t i = 0; i < json_array_size(peers); i++) {
        const json_t *peer = json_array_get(peers, i);
        if (json_is_true(json_object_get(peer, "propagates")))
            fprintf(out,
                    "The removal is being announced to peer %s, which does not relay it to other clusters.\n",
                    text_at(peer, "address"));
        else
            fprintf(out,
                    "Warning: peer %s may still admit the member: this server has no contact with it, or one "
                    "side does not support shared removals. Remove the member there too, then run 'ksctl "
                    "rekey GROUP replace-now' on the cluster that generates keys.\n",
                    text_at(peer, "address"));
    }
}

static void render_removal(FILE *out, const json_t *answer)
{
    const char *member = text_at(answer, "removed"), *group = text_at(answer, "group");
    fprintf(out, "%s removed and barred from group %s. %s\n", member, group,
            json_is_false(json_object_get(answer, "replaces_keys"))
                ? "This command starts no key change."
                : "The remaining members will change keys.");
    if (true_at(answer, "replaces_keys") && is_there(answer, "expected"))
        fprintf(out, "Access is expected to end by %s.\n", text_at(answer, "expected"));
    if (json_is_false(json_object_get(answer, "was_registered")))
        fprintf(out,
                "Warning: this member was NOT registered in the group%s. If you meant a different member, "
                "remove that one and undo this command with 'ksctl members admit %s %s'.\n",
                json_is_false(json_object_get(answer, "known")) ? ", and its identity is unknown there" : "",
                group, member);
    print_findings(answer);
}

static enum exit_code remove_member(struct ksctl *k, json_t **out)
{
    char by[BY_MAX];
    format_author(by);
    return command_send(k, json_pack("{s:s}", "by", by), out);
}

static void print_remaining_access(struct ksctl *k, const json_t *answer)
{
    const long long others = (long long)number_at(answer, "others_with_that_key");
    const json_t *peers = value_at(answer, "peers");
    if (others > 0)
        fprintf(k->out,
                "It used the pre-shared key for %s, which %lld other member%s: change that key too.\n",
                text_at(answer, "key_of"), others, others == 1 ? " has" : "s have");
    print_peers(k->out, peers);
    if (json_array_size(peers) == 0 && follows_others(k, argument_of(k, "GROUP")))
        fprintf(k->out, "External key servers generate this group's traffic keys. The member can decrypt "
                        "traffic until you also remove it and rekey on those servers.\n");
}

static void render_barred(FILE *out, const json_t *answer)
{
    size_t i;
    const json_t *bar;
    json_array_foreach(value_at(answer, "barred"), i, bar) fprintf(
        out, "%-39s since %s  %s\n", text_at(bar, "identity"), text_at(bar, "since"), text_at(bar, "by"));
}

const struct command member_commands[] = {
    {"members remove [GROUP] MEMBER",
     "Alternative to \"branch remove\" for one group\n"
     "Bars the member from registering in GROUP. MEMBER is an address, name or site.\n"
     "If it may hold the group's keys, the remaining members receive new keys\n"
     "before the old ones are deleted.",
     "members remove G1 10.1.13.2", .route = PATH_member_remove, .run = remove_member,
     .render = render_removal, .print = print_remaining_access, .name = NAME_BAR},
    {"members admit [GROUP] MEMBER",
     "Allow a barred member to register again\n"
     "A removed branch is admitted to this group only. The address of a router that\n"
     "is barred by name releases only that address.",
     "members admit G1 10.1.13.2", .route = PATH_member_admit,
     .message = "{admitted} may register in group {group} again", .name = NAME_ADMISSION},
    {"members barred [GROUP]", "List a group's barred members and the removed branches", "members barred G1",
     .route = PATH_barred, .list = "barred", .render = render_barred},
    {0},
};
