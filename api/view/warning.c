#include "api/view/warning.h"

#include "api/view/view.h"

json_t *warning_json(const char *group, enum warning warning, json_t *text)
{
    static const char *const codes[] = {
#define WARNING(id, code, meaning) code,
#include "api/view/warning.def"
#undef WARNING
    };
    return json_pack("{s:o, s:s, s:o}", "group", view_text(group), "code", codes[warning], "text", text);
}
