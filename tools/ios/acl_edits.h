/* acl_edits.h - replays the lines of an ACL, which insert and remove entries, into its final entries. */
#ifndef IOS_ACL_EDITS_H
#define IOS_ACL_EDITS_H

#include "tools/ios/acl_entry.h"

enum {
    IOS_ACL_MAX = 16384,         /* Entries of one ACL, before and after expansion. */
    IOS_ACL_TOTAL_MAX = 1 << 20, /* Expanded entries of one import. An ACL counts once for each reference. */
};

struct ios_acl_edits {
    struct ios_acl_edit {
        struct ios_acl_entry entry;
        bool is_removed;
        struct ios_acl_edit *equal; /* Another entry that matches the same packets. */
        struct ios_acl_edit *older; /* All allocations form a list. */
    } **sorted, *newest;            /* sorted has the remaining entries, by sequence number. */
    size_t count;
    void *by_content; /* A tsearch tree. */
};

/* Problems are reported as errors. The caller closes *out in every case. */
void ios_acl_edits_replay(struct ios_report *report, const struct ios_statement *acl,
                          struct ios_acl_edits *out);
void ios_acl_edits_close(struct ios_acl_edits *edits);

#endif
