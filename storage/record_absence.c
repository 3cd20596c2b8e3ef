#include "storage/record_absence.h"

#include "storage/record_fields.h"

void absence_record_fields(struct codec *c, struct absence_record *r)
{
    holder_record_fields(c, &r->registration); /* It begins with the version. */
    codec_bool(c, &r->is_anonymous);
    codec_u64(c, &r->contact_ms);
    codec_u8(c, &r->build.level);
    codec_bytes(c, r->build.version, sizeof(r->build.version));
    codec_printable(c, r->backend, sizeof(r->backend));
}

err_t absence_record_decode_path(struct absence_record *out, struct x509_path *path, struct bytes row)
{
    struct reader r = reader_over(row);
    struct codec c = codec_decoder(&r);
    *path = (struct x509_path){0};
    *out = (struct absence_record){.registration.path = path};
    absence_record_fields(&c, out);
    return reader_end(&r);
}
