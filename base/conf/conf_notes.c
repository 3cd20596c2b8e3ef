#include "base/conf/conf_notes.h"

#include "base/conf/saved_text.h"
#include "base/event.h"

struct conf_error *conf_notes_next(struct conf_notes *notes)
{
    size_t at = notes->count++;
    return &notes->note[at < CONF_NOTE_MAX ? at : CONF_NOTE_MAX];
}

void conf_notes_key(struct conf_notes *notes, const struct conf_node *node, const char *what,
                    struct bytes key)
{
    char odd[SAVED_ODD_MAX];
    if (saved_key_odd(key, odd) == NULL)
        return;
    if (notes->count >= CONF_NOTE_MAX)
        notes->count++; /* Finding the place of a key costs a search of its list. */
    else
        conf_fail(node, conf_notes_next(notes),
                  "%s: the key %s; it is used as is, so the peer's key must match exactly. If you correct "
                  "it, change both ends",
                  what, odd);
}

void conf_notes_tell(const struct conf_notes *notes)
{
    for (size_t i = 0; i < notes->count && i < CONF_NOTE_MAX; i++)
        event(CONFIG_ODD, notes->note[i].file, notes->note[i].line, notes->note[i].message);
}
