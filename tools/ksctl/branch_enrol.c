#include "tools/ksctl/branch_enrol.h"

enum exit_code branch_enrol_request(struct ksctl *k, const char *group, const char *address, json_t **out)
{
    json_t *body = json_pack("{s:s}", "member", address);
    enum exit_code code = client_post(k->client, PATH_enrol_token, group, body, out);
    json_decref(body);
    if (code != EXIT_DONE || is_there(*out, "command"))
        return code;
    fputs("ksctl: this key server is too old to provide the enrolment command; upgrade it, or use "
          "'ksctl enrol token'\n",
          stderr);
    return EXIT_REFUSED;
}
