/* user.h - who asks, and what that role may. */
#ifndef API_HTTP_USER_H
#define API_HTTP_USER_H

#include "storage/record_access.h"

struct api_user {
    char name[ACCESS_NAME_MAX]; /* of the token, or of this machine's user; empty: nobody proven */
    enum access_role role;
    bool by_token;
    bool by_certificate;
    bool is_unconfirmed; /* It has no role, because its credential cannot be checked without a quorum. */
    struct addr from;    /* family 0: by the socket */
};

/* What a route asks for: the role column of routes.def. */
enum need { NEED_ANYONE, NEED_VIEWER, NEED_AUDITOR, NEED_OPERATOR, NEED_CRYPTO_OFFICER };

bool user_may(enum access_role role, enum need need);
/* Whether the user presented a token or certificate, rather than being identified by the kernel. */
bool user_has_credential(const struct api_user *user);
/* The name to record for a change: the authenticated user. Local accounts are shared through sudo, so for
 * them the name claimed in the request (may be NULL) is added: "root (claims ada@ks1)". */
void user_attribution(const struct api_user *user, const char *claimed, char out[ACCESS_NAME_MAX]);
const char *need_name(enum need need);

#endif
