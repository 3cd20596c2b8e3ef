#include "base/conf/conf_notes.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "base/conf/saved_text.h"
#include "base/event.h"
#include "base/ignore.h"

void conf_notes_add(struct conf_notes *notes, const struct conf_node *node, const char *format, ...)
{
    const size_t at = notes->count++;
    if (at >= CONF_NOTE_MAX)
        return; /* Finding the place of a node costs a search of its list. */
    char message[sizeof(notes->note[at].message)];
    va_list args;
    va_start(args, format);
    vsnprintf(message, sizeof(message), format, args);
    va_end(args);
    IGNORE(conf_fail(node, &notes->note[at], "%s", message)); /* It always returns E_CONFIG. */
}

void conf_notes_key(struct conf_notes *notes, const struct conf_node *node, const char *what,
                    struct bytes key)
{
    char odd[SAVED_ODD_MAX];
    if (saved_key_odd(key, odd) != NULL)
        conf_notes_add(
            notes, node,
            "%s: the key %s; it is used as is, so the peer's key must match exactly. If you correct "
            "it, change both ends",
            what, odd);
}

void conf_notes_acl_entry(struct conf_notes *notes, const struct conf_node *list, size_t index,
                          const char *list_name)
{
    static const char *const ends[] = {"src", "dst"};
    const struct conf_node *entry = conf_item(list, index);
    for (size_t i = 0; i < ARRAY_LEN(ends); i++) {
        char text[CONF_TEXT_MAX] = "";
        struct prefix host;
        struct conf_error ignored;
        if (conf_text(entry, ends[i], false, text, sizeof(text), &ignored) == E_OK &&
            strchr(text, '/') == NULL && conf_prefix(entry, ends[i], true, &host, &ignored) == E_OK &&
            prefix_is_network_like_host(&host))
            conf_notes_add(
                notes, conf_at(entry, ends[i]),
                "%s: entry %zu: %s \"%s\" has no prefix length, so it matches one host and not a network; "
                "add the network's length, or /%u for a host",
                list_name, index + 1, ends[i], text, host.bits);
    }
}

const char *conf_notes_message(const struct conf_notes *notes, size_t index)
{
    if (index >= notes->count || index > CONF_NOTE_MAX)
        return NULL;
    return index < CONF_NOTE_MAX ? notes->note[index].message
                                 : "further warnings about this configuration are not shown";
}

void conf_notes_tell(const struct conf_notes *notes)
{
    for (size_t i = 0; conf_notes_message(notes, i) != NULL; i++) {
        const struct conf_error *place = &notes->note[i < CONF_NOTE_MAX ? i : CONF_NOTE_MAX - 1];
        event(CONFIG_ODD, place->file, place->line, conf_notes_message(notes, i));
    }
}
