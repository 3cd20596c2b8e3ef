#include "cluster/state/ks_member.h"

#include <stdlib.h>
#include <string.h>

struct ks_member *ks_member_new(const struct member_record *record)
{
    struct row_key key = member_row_key(record->group_id, &record->identity);
    size_t record_len = offsetof(struct member_record, identity.data) + record->identity.len;
    size_t len = offsetof(struct ks_member, record) + record_len;
    struct ks_member *member = calloc(1, len + key.len);
    if (member == NULL)
        return NULL;
    memcpy(&member->record, record, record_len);
    member->record.quarantine = NULL;
    member->record.quarantined_ms = 0;
    member->record.path = NULL;
    member->key_len = key.len;
    member->key = memcpy((uint8_t *)member + len, key.data, key.len);
    return member;
}

void ks_member_free(struct ks_member *member)
{
    if (member == NULL)
        return;
    ks_member_end_quarantine(member);
    free((void *)(uintptr_t)member->record.path);
    free(member->report);
    free(member);
}

struct bytes ks_member_key(const struct ks_member *member)
{
    return (struct bytes){member->key, member->key_len};
}

struct identity ks_member_copy_identity(const struct identity *identity)
{
    struct identity copy = {.type = identity->type, .len = identity->len};
    memcpy(copy.data, identity->data, identity->len);
    return copy;
}

err_t ks_member_set_path(struct ks_member *member, const struct x509_path *path)
{
    struct x509_path *copy = path->until_s != 0 ? x509_path_clone(path) : NULL;
    if (path->until_s != 0 && copy == NULL)
        return E_NO_MEMORY;
    free((void *)(uintptr_t)member->record.path);
    member->record.path = copy;
    member->record.cert_until_s = path->until_s;
    return E_OK;
}

err_t ks_member_set_report(struct ks_member *member, const struct member_status *report)
{
    if (member->report == NULL)
        member->report = malloc(sizeof(*report));
    if (member->report == NULL)
        return E_NO_MEMORY;
    *member->report = *report;
    return E_OK;
}

err_t ks_member_quarantine(struct ks_member *member, uint64_t since_ms, const char *reason)
{
    char *copy = strdup(reason);
    if (copy == NULL)
        return E_NO_MEMORY;
    ks_member_end_quarantine(member);
    member->record.quarantine = copy;
    member->record.quarantined_ms = since_ms;
    return E_OK;
}

void ks_member_end_quarantine(struct ks_member *member)
{
    free((char *)(uintptr_t)member->record.quarantine);
    member->record.quarantine = NULL;
    member->record.quarantined_ms = 0;
}
