#include "storage/reset_cause.h"

#include "base/text/text_append.h"

const char *reset_causes_format(uint32_t causes, char out[RESET_CAUSES_TEXT_MAX])
{
    static const char *const texts[] = {
#define RESET_CAUSE(name, is_precaution, text) text,
#include "storage/reset_cause.def"
#undef RESET_CAUSE
    };
    out[0] = '\0';
    for (unsigned cause = 0; cause < RESET_CAUSE_COUNT; cause++)
        if (causes & 1U << cause)
            text_append(out, RESET_CAUSES_TEXT_MAX, "%s%s", out[0] != '\0' ? "; " : "", texts[cause]);
    return out;
}

const char *obstacle_text(enum obstacle obstacle)
{
    static const char *const texts[OBSTACLE_COUNT] = {
        [OBSTACLE_NONE] = "",
        [OBSTACLE_CERTIFICATE] =
            "a key server's IKE certificate or its CA is missing, revoked or out of date",
        [OBSTACLE_NO_IKEV1] = "members use GDOI, but ike.ikev1 is false on a key server",
        [OBSTACLE_NO_PPK] = "members use a PPK, but ike.ppk is empty on a key server",
        [OBSTACLE_NOT_SERVING] = "a key server is unreachable or accepts no registrations",
    };
    return texts[obstacle];
}
