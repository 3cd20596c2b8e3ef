#include "server/core/audit_text.h"

#include <stdio.h>
#include <string.h>

#include "base/event.h"

bool audit_text_append(struct audit_record *record, const char *label, const char *line)
{
    size_t len = strlen(record->text);
    if (len > 0 && len + strlen(label) + strlen(line) + 2 >= AUDIT_TEXT_MAX - AUDIT_DELAY_NOTE_MAX)
        return false;
    snprintf(record->text + len, sizeof(record->text) - len, "%s%s%s", len > 0 ? "; " : "", label, line);
    return true;
}

void audit_text_log(const struct audit_record *record, uint64_t request)
{
    char text[ADDR_TEXT_MAX];
    event(API_AUDIT, (unsigned long long)request, audit_kind_name(record->kind),
          record->who[0] != '\0' ? record->who : "an unauthenticated client",
          record->from.family != 0 ? addr_format(&record->from, text) : "this machine", record->what,
          record->text[0] != '\0' ? ": " : "", record->text);
}
