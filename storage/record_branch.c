#include "storage/record_branch.h"

#include <string.h>

#include "base/host.h"
#include "storage/record_fields.h"

const char *branch_credential_name(enum branch_credential credential)
{
    static const char *const names[] = {"enrolment", "psk", "certificate"};
    return names[credential];
}

bool branch_identity_parse(struct identity *out, const char *text)
{
    struct addr addr;
    if (addr_parse(&addr, text) != E_OK)
        return host_is_name(text) && text[strlen(text) - 1] != '.' &&
               identity_from_text(out, ID_FQDN, text) == E_OK;
    *out = identity_from_addr(&addr);
    return !addr_is_multicast(&addr) && !addr_equal(&addr, &(struct addr){.family = addr.family});
}

struct row_key branch_row_key(const struct identity *identity)
{
    struct row_key key = {.len = (uint16_t)(1 + identity->len), .data = {identity->type}};
    memcpy(key.data + 1, identity->data, identity->len);
    for (size_t i = 1; i < key.len && identity->type == ID_FQDN; i++)
        if (key.data[i] >= 'A' && key.data[i] <= 'Z')
            key.data[i] += 'a' - 'A';
    return key;
}

int branch_order(const struct identity *a, const struct identity *b)
{
    struct row_key x = branch_row_key(a), y = branch_row_key(b);
    int order = memcmp(x.data, y.data, x.len < y.len ? x.len : y.len);
    return order != 0 ? order : x.len - y.len;
}

bool branch_has_group(const struct branch_record *branch, uint32_t group_id)
{
    for (size_t i = 0; i < branch->group_count; i++)
        if (branch->groups[i] == group_id)
            return true;
    return false;
}

bool branch_same_access(const struct branch_record *a, const struct branch_record *b)
{
    return a->credential == b->credential && a->group_count == b->group_count &&
           memcmp(a->groups, b->groups, a->group_count * sizeof(a->groups[0])) == 0;
}

bool branch_host(const struct branch_record *branch, struct prefix *out)
{
    *out = (struct prefix){.bits = (uint8_t)(8 * branch->identity.len)};
    return identity_addr(&branch->identity, &out->addr) == E_OK;
}

void branch_record_fields(struct codec *c, struct branch_record *r)
{
    codec_constant(c, RECORD_VERSION);
    codec_identity(c, &r->identity);
    codec_enum(c, &r->credential, BRANCH_CERTIFICATE);
    codec_u64(c, &r->modified_ms);
    for (size_t i = 0, n = codec_count(c, &r->group_count, GROUP_MAX); i < n; i++)
        codec_u32(c, &r->groups[i]);
    codec_view16(c, &r->site);
    codec_view16(c, &r->labels);
    codec_require(c, r->site.len <= BRANCH_SITE_MAX && r->labels.len <= BRANCH_LABELS_MAX);
}

void codec_branch_edit(struct codec *c, struct branch_edit *edit)
{
    branch_record_fields(c, &edit->branch);
    enum { SET, REMOVE, READMIT };
    uint8_t action = edit->remove                                           ? REMOVE
                     : codec_refuse_below(c, REMOVALS_LEVEL, edit->readmit) ? READMIT
                                                                            : SET;
    action = codec_u8_max(c, &action, READMIT);
    codec_implied(c, &edit->remove, action == REMOVE);
    codec_implied(c, &edit->readmit, action == READMIT);
    codec_wrapped(c, &edit->psk);
}
