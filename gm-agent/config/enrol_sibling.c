/* enrol_sibling.c - finds another enrolled agent instance of this router, so that removing one removes both. */
#include <glob.h>
#include <ifaddrs.h>
#include <stdio.h>
#include <string.h>

#include "base/text/hex.h"
#include "gm-agent/config/enrol.h"

static bool is_local(const struct addr *address, const struct ifaddrs *list)
{
    for (; list != nullptr; list = list->ifa_next) {
        const struct endpoint own =
            list->ifa_addr != nullptr ? endpoint_from_sockaddr(list->ifa_addr) : (struct endpoint){};
        if (own.addr.family != 0 && addr_equal(&own.addr, address))
            return true;
    }
    return false;
}

/* A file whose address is not on this host was copied from another router. */
static void try_instance(struct enrol_job *job, const char *path, const struct ifaddrs *addresses)
{
    struct enrol_sibling *sibling = &job->token.sibling;
    struct gm_config other;
    struct conf_error error;
    uint8_t token_id[ENROL_ID_LEN];
    if (strcmp(path, job->config_path) == 0 || gm_config_load(&other, path, &error) != E_OK)
        return;
    if (other.enrolled && !addr_equal(&other.local.addr, &job->token.member) &&
        is_local(&other.local.addr, addresses) &&
        hex_read(token_id, (const uint8_t *)job->site.token_id, sizeof(token_id)) &&
        enrol_sibling_prove(&other.psk, token_id, sibling->proof) == E_OK)
        sibling->address = other.local.addr;
    gm_config_close(&other);
}

void enrol_find_sibling(struct enrol_job *job, const struct ifaddrs *addresses)
{
    char pattern[ENROL_PATH_MAX + sizeof("*.conf.psk")];
    const char *slash = strrchr(job->config_path, '/');
    glob_t keys = {};
    snprintf(pattern, sizeof(pattern), "%.*s*.conf.psk",
             slash != nullptr ? (int)(slash + 1 - job->config_path) : 0, job->config_path);
    const size_t count = glob(pattern, 0, nullptr, &keys) == 0 ? keys.gl_pathc : 0;
    for (size_t i = 0; i < count && job->token.sibling.address.family == 0; i++) {
        *strrchr(keys.gl_pathv[i], '.') = '\0';
        try_instance(job, keys.gl_pathv[i], addresses);
    }
    globfree(&keys);
}
