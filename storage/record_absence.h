/* record_absence.h - a router that was dropped from a group, although it still belongs there. The row lasts
 * until the router registers again or loses its access, so that health keeps reporting it. */
#ifndef STORAGE_RECORD_ABSENCE_H
#define STORAGE_RECORD_ABSENCE_H

#include "storage/record_holder.h"

enum { ABSENCE_ROW_MAX = HOLDER_ROW_MAX + 64 }; /* bytes */

struct absence_record {
    bool is_anonymous;   /* Only an address identified it, and no key or rule was for that address alone. */
    uint64_t contact_ms; /* its last registration or report, in cluster time */
    struct vendor_build build;        /* from its last report */
    char backend[REPORT_BACKEND_MAX]; /* likewise; empty if it sent none */
    /* Its last registration, whose group and identity form a member_row_key. Last, for the same reason as
     * the identity in it. */
    struct holder_record registration;
};
void absence_record_encode(struct writer *w, const struct absence_record *r);
err_t absence_record_decode(struct absence_record *out, struct bytes row); /* leaves the path NULL */
/* If the row has a certificate path, it is decoded into *path, which out then borrows. */
err_t absence_record_decode_path(struct absence_record *out, struct x509_path *path, struct bytes row);

#endif
