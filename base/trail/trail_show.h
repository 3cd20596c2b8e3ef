/* trail_show.h - "show monitor event-trace gdoi ...": which traces, and each as a router prints it. Pure. */
#ifndef BASE_TRAIL_TRAIL_SHOW_H
#define BASE_TRAIL_TRAIL_SHOW_H

#include "base/trail/trail_map.h"

enum { TRAIL_LINE_MAX = 640, TRAIL_SAID_MAX = 200 /* bytes with NUL */ };

struct trail_request {
    unsigned kinds;
    bool latest;      /* since the last time that somebody asked so */
    bool from_boot;   /* from_ms counts from the start of the daemon */
    uint64_t from_ms; /* wall clock; 0: from the beginning */
    bool detail;
    bool parameters; /* how many there may be, instead */
};

/* What stands behind "gdoi": [coop | exit | infra | registration | rekey | merged] [all | back TIME | clock TIME | from-boot [SECONDS] |
 * latest | parameters] [detail]. TIME: 15 (minutes), 2:30 (hours and minutes), 14:05:10 (clock, of today or yesterday, UTC). E_RANGE. */
err_t trail_request_parse(struct trail_request *out, char *const *words, size_t count, uint64_t now_ms,
                          char said[TRAIL_SAID_MAX]);
/* "*Nov  6 15:55:16.117: GDOI_REKEY_EVENT: ACK_SENT: ...", with more lines for detail. Returns out. */
const char *trail_line(const struct trail_entry *entry, enum trail_kind kind, bool detail,
                       char out[TRAIL_LINE_MAX]);
const char *trail_kind_name(enum trail_kind kind); /* "coop" */
err_t trail_kind_parse(enum trail_kind *out, const char *name);

#endif
