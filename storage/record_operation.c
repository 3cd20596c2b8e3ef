#include "storage/record_operation.h"

#include "storage/record_fields.h"

bool operation_mark_is_set(const struct operation_mark *mark)
{
    static const uint8_t none[OPERATION_MARK_LEN];
    return !bytes_equal(BYTES_OF(mark->key), BYTES_OF(none));
}

void codec_operation_mark(struct codec *c, struct operation_mark *mark)
{
    codec_bytes(c, mark->key, sizeof(mark->key));
    codec_bytes(c, mark->request, sizeof(mark->request));
}

void operation_record_fields(struct codec *c, struct operation *r)
{
    codec_first_version(c);
    codec_u64(c, &r->number);
    codec_u64(c, &r->asked_ms);
    codec_operation_mark(c, &r->mark);
    codec_u32(c, &r->group_id);
    codec_enum(c, &r->kind, REQUEST_KIND_COUNT - 1);
    codec_u32(c, &r->request_number);
    codec_u32(c, &r->seq);
    codec_u32(c, &r->generation);
    codec_u64(c, &r->made_ms);
    codec_u64(c, &r->in_use_ms);
    codec_u64(c, &r->delivered_ms);
    codec_u32(c, &r->members);
    codec_u32(c, &r->acked);
    codec_u32(c, &r->silent);
    codec_blob(c, r->answer, &r->answer_len, sizeof(r->answer));
    codec_require(c, r->number != 0);
}
