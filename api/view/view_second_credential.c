#include "api/view/view_second_credential.h"

#include "cluster/access/second_credential.h"

enum { FINDINGS_MAX = 100 };

void view_second_credential(json_t *findings, const struct psk_record *key, const struct addr *router)
{
    char text[SECOND_CREDENTIAL_TEXT_MAX];
    if (json_array_size(findings) < FINDINGS_MAX)
        json_array_append_new(findings, json_string(second_credential_format(key, router, text)));
}

json_t *view_second_credentials(json_t *findings, const struct ks_state *state)
{
    const struct ks_psk *psk;
    for (size_t at = 0; (psk = map_next(&state->psks, &at)) != NULL;)
        if (psk->record.is_second)
            view_second_credential(findings, &psk->record, &psk->record.peer.addr);
    return findings;
}
