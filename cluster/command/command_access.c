/* command_access.c - the fields of commands about users of the REST API. */
#include <string.h>

#include "cluster/command/command_internal.h"
#include "storage/record_part.h"

/* Rows inside commands carry their length, as they have a format version of their own. */
static size_t begin_row(struct writer *w)
{
    return write_reserve(w, 2);
}

static void end_row(struct writer *w, size_t length)
{
    if (w->err == E_OK)
        writer_patch_u16(w, length, (uint16_t)(w->len - length - 2));
}

void cmd_access_token_set_encode(struct writer *w, const struct cmd_access_token_set *c)
{
    size_t length = begin_row(w);
    access_record_encode(w, &c->token);
    end_row(w, length);
}

void cmd_access_token_set_decode(struct reader *r, struct cmd_access_token_set *out)
{
    struct bytes row = read_bytes(r, read_u16(r));
    if (r->err == E_OK)
        reader_require(r, access_record_decode(&out->token, row) == E_OK);
}

void cmd_access_token_drop_encode(struct writer *w, const struct cmd_access_token_drop *c)
{
    name_encode(w, c->name, sizeof(c->name));
}

void cmd_access_token_drop_decode(struct reader *r, struct cmd_access_token_drop *out)
{
    name_decode(r, out->name, sizeof(out->name));
}

void cmd_audit_encode(struct writer *w, const struct cmd_audit *c)
{
    size_t length = begin_row(w);
    audit_record_encode(w, &c->record);
    end_row(w, length);
    operation_mark_encode(w, &c->mark);
    blob_encode(w, c->answer.data, c->answer.len);
}

void cmd_audit_decode(struct reader *r, struct cmd_audit *out)
{
    struct bytes row = read_bytes(r, read_u16(r));
    if (r->err == E_OK)
        reader_require(r, audit_record_decode(&out->record, row) == E_OK);
    operation_mark_decode(r, &out->mark);
    out->answer = read_bytes(r, read_u16(r));
    reader_require(r, out->answer.len <= OPERATION_ANSWER_MAX);
}

void cmd_audit_classified_encode(struct writer *w, const struct cmd_audit_classified *c)
{
    cmd_audit_encode(w, &c->audit);
    bool_encode(w, c->is_change);
}

void cmd_audit_classified_decode(struct reader *r, struct cmd_audit_classified *out)
{
    cmd_audit_decode(r, &out->audit);
    out->is_change = bool_decode(r);
}

void cmd_audit_retention_encode(struct writer *w, const struct cmd_audit_retention *c)
{
    write_u16(w, c->days);
    write_u16(w, c->max_mib);
}

void cmd_audit_retention_decode(struct reader *r, struct cmd_audit_retention *out)
{
    out->days = read_u16(r);
    out->max_mib = read_u16(r);
}
