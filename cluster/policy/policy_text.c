#include "cluster/policy/policy_text.h"

#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include "base/text/ip_protocol.h"
#include "base/text/text_append.h"
#include "storage/group_setting.h"

static void PRINTF_LIKE(2, 3) print(char out[POLICY_TEXT_MAX], const char *format, ...)
{
    va_list args;
    va_start(args, format);
    vsnprintf(out, POLICY_TEXT_MAX, format, args);
    va_end(args);
}

struct policy_text *policy_text_new(size_t capacity)
{
    struct policy_text *text = malloc(sizeof(*text) + capacity * sizeof(text->lines[0]));
    if (text != NULL)
        *text = (struct policy_text){.capacity = capacity};
    return text;
}

void policy_text_add(struct policy_text *text, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    if (text->count++ < text->capacity)
        vsnprintf(text->lines[text->listed++], POLICY_TEXT_MAX, format, args);
    va_end(args);
}

bool policy_text_has(const struct policy_text *text, const char *line)
{
    for (size_t i = 0; i < text->listed; i++)
        if (strcmp(text->lines[i], line) == 0)
            return true;
    return false;
}

/* ---- Edits ---- */

static const char *added_or_removed(const struct policy_edit *edit)
{
    return edit->after.any != NULL ? "added" : "removed";
}

const char *policy_text_signing(const struct signing_kind *kind, char out[ID_TEXT_MAX])
{
    static const char *const names[] = {"none", "rsa", "ecdsa256", "ecdsa384"};
    snprintf(out, ID_TEXT_MAX, "rsa %u", kind->bits);
    return kind->alg == SIGN_RSA ? out : names[kind->alg];
}

static const char *format_endpoint(const struct prefix *prefix, uint16_t port, char out[POLICY_TEXT_MAX])
{
    prefix_format(prefix, out);
    if (port != 0)
        text_append(out, POLICY_TEXT_MAX, " port %u", port);
    return out;
}

static const char *format_setting(const struct group_setting *setting, const struct group_config *group,
                                  char out[SETTING_TEXT_MAX])
{
    const bool is_unset =
        strncmp(setting->name, "replay.", strlen("replay.")) == 0 && !group_sets_replay(group);
    return is_unset ? "default" : setting_format(setting, group, out);
}

static void describe_acl_entry(const struct policy_edit *edit, char out[POLICY_TEXT_MAX])
{
    const struct group_config *group = edit->after.any != NULL ? edit->group_after : edit->group_before;
    const struct selector *entry = policy_diff_item(edit).acl_entry;
    char protocol[IP_PROTOCOL_TEXT_MAX], src[POLICY_TEXT_MAX], dst[POLICY_TEXT_MAX];
    print(out, "group %s: ACL entry %td %s: %s %s %s %s", group->name, entry - group->selectors + 1,
          added_or_removed(edit), entry->deny ? "deny" : "permit",
          ip_protocol_format(entry->protocol, protocol), format_endpoint(&entry->src, entry->src_port, src),
          format_endpoint(&entry->dst, entry->dst_port, dst));
}

/* Replacing a key evicts nobody. Its members are rejected only when they next register, perhaps hours later,
 * so the text warns of that. */
static void describe_psk(const struct policy_edit *edit, const struct policy *from, char out[POLICY_TEXT_MAX])
{
    char peer[PREFIX_TEXT_MAX], wider[PREFIX_TEXT_MAX];
    const struct policy_psk *psk = policy_diff_item(edit).psk;
    bool is_added = edit->part == POLICY_PSK && edit->before.psk == NULL;
    const struct policy_psk *enclosing = is_added ? policy_find_enclosing_psk(from, &psk->peer) : NULL;
    prefix_format(&psk->peer, peer);
    if (edit->part == POLICY_PSK_NAMES)
        print(out, "pre-shared key for %s may claim %s", peer,
              psk->names[0] != '\0' ? psk->names : "no name");
    else if (enclosing != NULL)
        print(out, "pre-shared key for %s added; those members must use it instead of the key for %s", peer,
              prefix_format(&enclosing->peer, wider));
    else if (is_added || edit->after.psk == NULL)
        print(out, "pre-shared key for %s %s", peer, added_or_removed(edit));
    else
        print(out, "pre-shared key for %s changed; those members need the new key to register", peer);
}

static void describe_anchor(const struct policy_edit *edit, char out[POLICY_TEXT_MAX])
{
    const char *name = policy_diff_item(edit).anchor->name;
    if (edit->before.anchor == NULL || edit->after.anchor == NULL)
        print(out, "trust anchor %s %s", name, added_or_removed(edit));
    else if (policy_diff_keeps_certificate(edit))
        print(out, "trust anchor %s: CRL changed", name);
    else if (bytes_equal(edit->before.anchor->cert, edit->after.anchor->cert))
        print(out, "trust anchor %s: intermediate CAs changed", name);
    else
        print(out, "trust anchor %s: certificate replaced%s", name,
              x509_other_authority(edit->before.anchor->cert, edit->after.anchor->cert)
                  ? " with a new key; certificates issued under the old key are no longer accepted"
                  : "");
}

static void describe_edit(const struct policy_edit *edit, const struct policy *from,
                          char out[POLICY_TEXT_MAX])
{
    char value[SETTING_TEXT_MAX], old[SETTING_TEXT_MAX];
    const struct group_config *group = edit->group_after;
    union policy_item item = policy_diff_item(edit);
    if (edit->part == POLICY_GROUP && edit->after.group == NULL)
        print(out, "group %s removed", item.group->name);
    else if (edit->part == POLICY_GROUP)
        print(out, "group %s added, identity %s", item.group->name,
              identity_format(&item.group->identity, value));
    else if (edit->part == POLICY_SETTING)
        print(out, "group %s: %s %s, was %s", group->name, item.setting->name,
              format_setting(item.setting, group, value),
              format_setting(item.setting, edit->group_before, old));
    else if (edit->part == POLICY_ACL_ENTRY)
        describe_acl_entry(edit, out);
    else if (edit->part == POLICY_MEMBER_LIST)
        print(out, "group %s: member list %s; %s may register", group->name, added_or_removed(edit),
              edit->after.any != NULL ? "only listed peers" : "any authenticated peer");
    else if (edit->part == POLICY_MEMBER)
        print(out, "group %s: member %s %s", group->name, member_rule_format(item.member, value),
              added_or_removed(edit));
    else if (edit->part == POLICY_ANCHOR)
        describe_anchor(edit, out);
    else if (edit->part == POLICY_SIGNING)
        print(out, "signing key %s, was %s", policy_text_signing(item.signing, value),
              policy_text_signing(edit->before.signing, old));
    else
        describe_psk(edit, from, out);
}

err_t policy_text_changes(const struct policy_diff *diff, size_t max_lines, struct policy_text **out)
{
    struct policy_text *text = *out =
        policy_text_new(diff->change_count < max_lines ? diff->change_count : max_lines);
    if (text == NULL)
        return E_NO_MEMORY;
    text->count = diff->change_count;
    for (size_t i = 0; text->listed < text->capacity; i++)
        if (!policy_diff_is_heading(&diff->edits[i]))
            describe_edit(&diff->edits[i], &diff->from, text->lines[text->listed++]);
    return E_OK;
}

err_t policy_text_compare(const struct policy *from, const struct policy *to, size_t max_lines,
                          struct policy_text **out)
{
    struct policy_diff diff;
    *out = NULL;
    err_t err = policy_diff_init(&diff, from, to);
    if (err == E_OK)
        err = policy_text_changes(&diff, max_lines, out);
    policy_diff_close(&diff);
    return err;
}

/* ---- Grants ---- */

void policy_text_grant(const struct policy_grant *grant, char out[POLICY_TEXT_MAX])
{
    static const char *const admitted[] = {
        [GRANT_UNLISTED] = "every authenticated peer (member list removed)",
        [GRANT_NON_BRANCHES] = "peers that are not branches (branches_only off)",
        [GRANT_ROUTER_CERTIFICATES] = "router certificates (router_certificates on)",
        [GRANT_NON_ENROLLED] = "peers that were not enrolled for it (enrolled_only off)",
        [GRANT_WITHOUT_PPK] = "members without a PPK (require_ppk off)",
        [GRANT_GDOI] = "GDOI members (protocol)",
        [GRANT_GIKEV2] = "G-IKEv2 members (protocol)",
    };
    char peer[ID_TEXT_MAX], wider[PREFIX_TEXT_MAX];
    const struct policy_edit *edit = grant->edit;
    union policy_item item = policy_diff_item(edit);
    const char *past_change = edit->before.any == NULL ? "deleted" : "replaced";
    if (grant->kind == GRANT_SECRET)
        print(out, "%s pre-shared key for %s", past_change, prefix_format(&item.psk->peer, peer));
    else if (grant->kind == GRANT_NAME)
        print(out, "pre-shared key for %s: name %.*s", prefix_format(&item.psk->peer, peer),
              (int)grant->name.len, (const char *)grant->name.data);
    else if (grant->kind == GRANT_ADDRESS)
        print(out, "pre-shared key for %s: use by %.*s under its address",
              prefix_format(&item.psk->peer, peer), (int)grant->name.len, (const char *)grant->name.data);
    else if (grant->kind == GRANT_ENCLOSING_KEY)
        print(out, "pre-shared key for %s: use by %s", prefix_format(&grant->enclosing->peer, wider),
              prefix_format(&item.psk->peer, peer));
    else if (grant->kind == GRANT_ANCHOR)
        print(out, "%s trust anchor %s", past_change, item.anchor->name);
    else if (grant->kind == GRANT_GROUP)
        print(out, "deleted group %s", item.group->name);
    else if (grant->kind == GRANT_MEMBER)
        print(out, "group %s: member %s", edit->group_after->name, member_rule_format(item.member, peer));
    else
        print(out, "group %s: %s", item.group->name, admitted[grant->kind]);
}

err_t policy_text_grants(const struct policy_diff *diff, struct policy_text **out)
{
    struct policy_grants grants;
    *out = policy_grants_list(diff, &grants) == E_OK ? policy_text_new(grants.count) : NULL;
    for (struct policy_text *text = *out; text != NULL && text->count < grants.count;)
        policy_text_grant(&grants.items[text->count++], text->lines[text->listed++]);
    free(grants.items);
    return *out != NULL ? E_OK : E_NO_MEMORY;
}

/* ---- Joining lines ---- */

/* The bytes that stay free for a separator and the count of the remaining lines. */
enum { JOIN_RESERVE = 26, SUMMARY_RESERVE = 32 };

static const char *join(const struct policy_text *text, const char *separator, size_t reserve, char *out,
                        size_t size)
{
    size_t len = 0, shown = 0;
    out[0] = '\0';
    for (; shown < text->listed && len + strlen(text->lines[shown]) + reserve <= size; shown++)
        len +=
            (size_t)snprintf(out + len, size - len, "%s%s", shown > 0 ? separator : "", text->lines[shown]);
    if (shown > 0 && shown < text->count)
        snprintf(out + len, size - len, "%sand %zu more", separator, text->count - shown);
    else if (shown < text->count)
        snprintf(out, size, "%zu more", text->count);
    return out;
}

const char *policy_text_join(const struct policy_text *text, char *out, size_t size)
{
    return join(text, "; ", JOIN_RESERVE, out, size);
}

size_t policy_text_summary(const struct policy_text *text, char out[POLICY_SUMMARY_MAX])
{
    return strlen(join(text, "\n", SUMMARY_RESERVE, out, POLICY_SUMMARY_MAX));
}
