/* command_member.c - members that are put out of a group, and let in again. */
#include <pwd.h>
#include <string.h>
#include <unistd.h>

#include "tools/ksctl/ksctl.h"

enum { BY_MAX = 64, USER_MAX = 31 };

/* "anna@noc1": what the log and the list say, nothing that proves anybody. */
static void who_am_i(char out[BY_MAX])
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

/* An older server reports neither known nor replaces_keys, and replaces the keys for every new bar. */
static void print_removal(FILE *out, const json_t *answer)
{
    const char *member = text_at(answer, "removed"), *group = text_at(answer, "group");
    fprintf(out, "%s removed and barred from group %s. %s\n", member, group,
            json_is_false(json_object_get(answer, "replaces_keys"))
                ? "This command starts no key change."
                : "The remaining members will change keys.");
    if (json_is_false(json_object_get(answer, "was_registered")))
        fprintf(out,
                "Warning: this member was NOT registered in the group%s. If you meant a different member, "
                "remove that one and undo this command with 'ksctl members admit %s %s'.\n",
                json_is_false(json_object_get(answer, "known")) ? ", and its identity is unknown there" : "",
                group, member);
    print_findings(answer);
}

static enum exit_code remove_member(struct ksctl *k, const char *argument)
{
    char by[BY_MAX];
    json_t *answer;
    who_am_i(by);
    json_t *body = json_pack("{s:s}", "by", by);
    enum exit_code code = client_post_to(k->client, PATH_member_remove, k->words[2], argument, body, &answer);
    long long others = (long long)number_at(answer, "others_with_that_key");
    json_decref(body);
    if (k->json && answer != NULL) {
        print_json(k, answer);
    } else if (code == EXIT_DONE) {
        print_removal(k->out, answer);
        if (others > 0)
            fprintf(k->out,
                    "It used the pre-shared key for %s, which %lld other member%s: change that key too.\n",
                    text_at(answer, "key_of"), others, others == 1 ? " has" : "s have");
        const json_t *peers = json_object_get(answer, "peers");
        print_peers(k->out, peers);
        if (json_array_size(peers) == 0 && follows_others(k, k->words[2]))
            fprintf(k->out, "External key servers generate this group's traffic keys. The member can decrypt "
                            "traffic until you also remove it and rekey on those servers.\n");
    }
    json_decref(answer);
    return code;
}

static enum exit_code admit_member(struct ksctl *k, const char *argument)
{
    json_t *answer;
    enum exit_code code = client_post_to(k->client, PATH_member_admit, k->words[2], argument, NULL, &answer);
    if (k->json && answer != NULL)
        print_json(k, answer);
    else if (code == EXIT_DONE)
        fprintf(k->out, "%s may register in group %s again\n", text_at(answer, "admitted"),
                text_at(answer, "group"));
    json_decref(answer);
    return code;
}

static enum exit_code show_barred(struct ksctl *k, const char *argument)
{
    json_t *answer;
    size_t i;
    const json_t *one;
    enum exit_code code = fetch_pages(k, PATH_barred, "", argument, &answer);
    if (k->json && answer != NULL)
        print_json(k, answer);
    else if (code == EXIT_DONE)
        json_array_foreach(value_at(answer, "barred"), i, one)
            fprintf(k->out, "%-39s since %s  %s\n", text_at(one, "identity"), text_at(one, "since"),
                    text_at(one, "by"));
    json_decref(answer);
    return code;
}

const struct command member_commands[] = {
    {"members remove GROUP MEMBER", remove_member,
     "Alternative to \"branch remove\" for one group\n"
     "Bars the member from registering in GROUP. MEMBER is an address, name or site.\n"
     "If it may hold the group's keys, the remaining members receive new keys\n"
     "before the old ones are deleted.",
     "members remove G1 10.1.13.2"},
    {"members admit GROUP MEMBER", admit_member,
     "Allow a barred member to register again\n"
     "A removed branch is admitted to this group only. The address of a router that\n"
     "is barred by name releases only that address.",
     "members admit G1 10.1.13.2"},
    {"members barred GROUP", show_barred, "List a group's barred members and the removed branches",
     "members barred G1"},
};
const size_t member_command_count = sizeof(member_commands) / sizeof(member_commands[0]);
