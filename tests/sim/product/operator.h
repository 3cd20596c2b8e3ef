/* operator.h - a run with an operator in it, who does all that an operator may do, in any order, while servers restart and members
 * come and go. check_traffic.c says what he may expect of it.
 *
 * Every act draws from a dice of its own number: leaving some out changes nothing of what the others are, so that a find can be
 * made short (sim --operator --seed N --shrink). A new act is a row in operator_acts.c and its function. */
#ifndef TESTS_SIM_PRODUCT_OPERATOR_H
#define TESTS_SIM_PRODUCT_OPERATOR_H

#include "tests/sim/product/sim.h"

enum { OPERATOR_ACT_MAX = 40 }; /* of one run */
enum { OPERATOR_TEK_S = 300 };  /* the shortest lifetime that a file may have */

struct operator_act {
    const char *name;
    unsigned weight;
    bool (*possible)(struct sim *sim); /* now */
    void (*act)(struct sim *sim);
};

struct sim_operator {
    unsigned number; /* of the act that is being done */
    uint64_t dice;
    /* The policy as it was asked for last, and taken. */
    struct group_config policy;
    uint32_t policy_version;
    bool unsure;            /* the last one's answer was lost: it came true, or not */
    uint64_t gap_until_ms;  /* all keys were deleted, as the answer said: no traffic until then */
    unsigned asking;        /* edits that have no answer yet */
    uint64_t power_cut_ms;  /* the start of the last power cut of all servers, or 0 */
    uint64_t power_back_ms; /* its end, or 0 */
    bool removing;          /* The removal of a server has no answer yet. */
    unsigned edits;         /* all that were asked for */
    uint64_t decided_ms;    /* the last answer */
};

extern const struct operator_act operator_acts[], operator_power_cut;
extern const size_t operator_act_count;

uint32_t operator_below(struct sim *sim, uint32_t bound);
void operator_run(struct sim *sim);

/* For acts: a server that works, of those by the dice; NULL. */
struct sim_server *operator_server(struct sim *sim);
struct sim_server *operator_primary(struct sim *sim); /* or NULL */
/* Now, or so short ago that it may not know what the others decided. */
bool operator_is_cut_off(const struct sim *sim, const struct sim_server *server);
bool operator_whole(struct sim *sim); /* all servers are up, ready, and reach each other */

void operator_repair(struct sim *sim); /* a new server for one that is gone */

/* operator_edit.c: something of the group's policy is another. */
void operator_edit(struct sim *sim, struct group_config *config);
/* What a server shows is written into its file, edited, and reloaded there. The file stays, for all its later starts. */
void operator_reload(struct sim *sim);

#endif
