/* record_paths.h - what the cluster stores about the paths of one member, as part of its status. */
#ifndef STORAGE_RECORD_PATHS_H
#define STORAGE_RECORD_PATHS_H

#include "proto/group/path_report.h"
#include "storage/codec.h"

/* What key servers remember about the path from one neighbour, because an agent forgets it when it restarts. */
struct path_history {
    uint32_t fault_s; /* report clock: when the current fault was reported, which is also its ID; 0: none */
    bool has_worked;
    bool is_accepted; /* An operator has accepted the current fault. */
};

struct member_paths {
    struct path_report report;
    struct path_history history[PATH_PEER_MAX]; /* for each observation */
    /* Its inbound paths were confirmed as broken, and none has worked or been accepted since. New neighbours are
     * then expected to reach it, so that a change of the ring does not end the alarm. */
    bool is_cut_off[SITE_FAMILIES];
};

enum { MEMBER_PATHS_LEN_MAX = PATH_REPORT_LEN_MAX + (6 * PATH_PEER_MAX) + SITE_FAMILIES };

void codec_site(struct codec *c, struct site *site);
void codec_member_paths(struct codec *c, struct member_paths *paths);
bool member_paths_equal(const struct member_paths *a, const struct member_paths *b);
bool member_paths_is_confirmed(const struct member_paths *paths, size_t at); /* the fault of an observation */
/* Returns the index of the observation of that LAN, or report->count if there is none. */
size_t path_report_find(const struct path_report *report, const struct prefix *lan);

#endif
