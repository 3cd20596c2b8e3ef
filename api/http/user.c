#include "api/http/user.h"

#include <stdio.h>
#include <string.h>

#include "base/event.h"

bool user_may(enum access_role role, enum need need)
{
    switch (need) {
    case NEED_ANYONE:
        return true;
    case NEED_VIEWER:
        return role != ROLE_NOBODY;
    case NEED_AUDITOR:
        return role == ROLE_AUDITOR || role == ROLE_CRYPTO_OFFICER;
    case NEED_OPERATOR:
        return role == ROLE_OPERATOR || role == ROLE_CRYPTO_OFFICER;
    case NEED_CRYPTO_OFFICER:
        return role == ROLE_CRYPTO_OFFICER;
    }
    return false;
}

bool user_has_credential(const struct api_user *user)
{
    return user->by_token || user->by_certificate;
}

void user_attribution(const struct api_user *user, const char *claimed, char out[ACCESS_NAME_MAX])
{
    int len = snprintf(out, ACCESS_NAME_MAX, "%s", user->name[0] != '\0' ? user->name : "anonymous");
    int room = ACCESS_NAME_MAX - len - (int)sizeof(" (claims )");
    if (!user_has_credential(user) && claimed != NULL && claimed[0] != '\0' && strcmp(claimed, out) != 0 &&
        room > 0)
        snprintf(out + len, (size_t)(ACCESS_NAME_MAX - len), " (claims %.*s)", room, claimed);
    event_make_printable(out);
}

const char *need_name(enum need need)
{
    static const char *const names[] = {"anyone", "viewer", "auditor", "operator", "crypto-officer"};
    return names[need];
}
