/* seen.h - what the checks remember of a run: commits, rekeys, keys; what is counted; the planted bugs. */
#ifndef TESTS_SIM_PRODUCT_SEEN_H
#define TESTS_SIM_PRODUCT_SEEN_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum {
    SIM_SERVER_MAX = 8,  /* of all clusters together */
    SIM_CLUSTER_MAX = 5, /* servers of one cluster */
    SIM_MEMBER_MAX = 6,
    SIM_OTHER_PUSH_MAX = 64,
    SIM_PUSH_MAX = 256, /* committed rekeys of a run */
    SIM_SECRET_MAX = 256,
    SIM_SID_MAX = 1024,
    SIM_TERM_MAX = 1024,
    SIM_PAST_MAX = 16, /* servers that one place has had */
    SIM_KEY_MAX = 16,  /* of a member, at a time */
    SIM_USE_MAX = 1024,
    SIM_RECORD_MAX = 2 * SIM_PUSH_MAX,
    SIM_SIGNING_MAX = 64, /* signing keys of a run */
};

struct sim_commit { /* one command at its place in the log */
    uint64_t index;
    uint32_t k;
    uint64_t hash;
};

struct sim_hash { /* of the state after an index */
    bool known;
    uint8_t hash[8];
};

struct sim_push {
    uint64_t hash; /* of the datagram, 0: REKEY_INITIAL */
    uint32_t seq;
    uint32_t tek_spi;
    bool expires_early; /* Its TEK has sequence-number anti-replay, and expires before an older TEK. */
    uint64_t at_ms;
    uint64_t repeats_ms;   /* until the last copy is on its way */
    uint64_t awaited_ms;   /* until the last one that a key's turn waits for has come */
    unsigned activation_s; /* as it tells */
    unsigned sent[SIM_MEMBER_MAX];
    bool came[SIM_MEMBER_MAX], lost[SIM_MEMBER_MAX]; /* a copy, or one at least */
    uint64_t fragments[SIM_MEMBER_MAX];              /* of its G-IKEv2 form that have arrived, by bit */
    unsigned primaries; /* servers and lives that have sent it */
    uint64_t last_sender;
    bool calls; /* of a new beginning: it is repeated until all have registered */
};

struct sim_spi {
    uint32_t spi;
    bool kek, ahead;   /* of the runway, not used yet */
    uint64_t index;    /* of the command that brought it */
    uint64_t start_ms; /* cluster time at which its life begins, as planned or as it came */
    uint64_t moved_ms; /* simulated time at which that last changed; 0: never */
    uint32_t lifetime_s;
    uint64_t key_hash;
};

struct sim_sid {
    uint32_t epoch, sid;
    int member, server;
};

/* What a member reads and sends on. */
struct sim_keys {
    uint32_t in[SIM_KEY_MAX];
    size_t in_count;
    bool has_out;
    uint32_t out;
    bool counts;      /* a counter mode: under which sender id, and by which of its counters */
    uint32_t sid;
    unsigned counter;
};

struct sim_use { /* who counts under a key and a sender id */
    uint32_t spi, sid, who;
};

struct sim_record { /* a push, as everybody on the WAN can keep it */
    uint8_t *data;
    size_t len;
    int server;
};

struct sim_secret {
    uint8_t data[16];
};

struct sim_counts {
    unsigned long events, commits, rekeys, pushes, casts, transports, pulls, pulls_checked, registrations, crashes,
        powers, elections, primaries, snapshots, cuts, pauses, calls, unknown, reads, refused_disk, lost_syncs,
        mangled, histories, too_long, runways, minorities, times, pairs, upgrades, levels, waits, acts, beginnings,
        gsa_auths, in_band, gsa_rekeys, failovers;
};

enum sim_plant {
    PLANT_NONE,
    PLANT_I1,
    PLANT_I2,
    PLANT_I3,
    PLANT_I4,
    PLANT_I5,
    PLANT_I6,
    PLANT_I7,
    PLANT_LINEAR,
    PLANT_MINORITY,
    PLANT_BOUND,
    PLANT_SCHEDULE,
    PLANT_PRIMARY,
    PLANT_PSEUDOTIME,
    PLANT_SHARED_KEY,
    PLANT_LEVEL,
    PLANT_SAME_FILE,
    PLANT_NEWEST,
    PLANT_EARLY,
    PLANT_GONE,
    PLANT_IDS,
    PLANT_RETURNS,
    PLANT_SAME_KEK,
    PLANT_ONCE,
    PLANT_KEPT,
    PLANT_RESTART,
    PLANT_TWICE,
    PLANT_PART,
    PLANT_FIXED_TIMEOUT,
    PLANT_RESEND,
    PLANT_EARLY_VOTE,
    PLANT_HASTY_AUTH,
    PLANT_HASTY_REKEY,
    PLANT_OPEN_CHANNEL,
    PLANT_NO_PPK,
    PLANT_SAME_MESSAGE_ID,
    PLANT_RESEALED,
    PLANT_NO_LIVENESS,
    PLANT_SHORT_KEY,
    PLANT_EARLY_SWITCH,
    PLANT_NO_HANDOVER,
    PLANT_OVERSTATED,
    PLANT_UNDERSTATED,
    PLANT_FALSE_NO_KEY,
    PLANT_STILL_HEALTHY,
    PLANT_LOSSY_RETURN,
    PLANT_UNNOTICED_PAUSE,
    PLANT_IGNORED_NOTICE,
    PLANT_NEW_FILE,
    PLANT_KEPT_KEY,
    PLANT_NO_RECEIPT,
    PLANT_NO_TERMS,
    PLANT_UNASKED_CONFIRM,
    PLANT_UNASKED_READMIT,
    PLANT_UNNOTICED_EXPIRY,
    PLANT_NO_SKIP,
    PLANT_HIDDEN_CAUSE,
    PLANT_FALSE_CAUSE,
    PLANT_HIDDEN_PATH,
    PLANT_FLAPPING_PATH,
    PLANT_FALSE_PATH,
    PLANT_REVERSED_PATH,
    PLANT_WRONG_SITE,
    PLANT_WRONG_SIZE,
    PLANT_PROBE_FLOOD,
    PLANT_UNLOGGED_CLEARING,
    PLANT_FALSE_CLEARING,
    PLANT_UNDAMPED_LOG,
    PLANT_HIDDEN_GAP,
    PLANT_COUNT,
};

#endif
