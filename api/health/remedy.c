/* remedy.c - fits the remedy of a cause to the evidence, and to the way in which the router was set up. */
#include <stdlib.h>
#include <string.h>

#include "api/health/health_internal.h"
#include "cluster/state/ks_rows.h"

#define ENROL_AGAIN                                                                                          \
    "Run ksctl enrol command GROUP ADDRESS, and run the printed command on the router with --force."

/* GROUP and NUMBER stand for the group of a router's enrolment. */
static const struct variant {
    enum health_cause cause;
    enum health_detail detail;
    const char *remedy;
} variants[] = {
    {CAUSE_WRONG_KEY, DETAIL_ENROLLED, ENROL_AGAIN},
    {CAUSE_UNKNOWN_PEER, DETAIL_ENROLLED, ENROL_AGAIN},
    {CAUSE_UNKNOWN_GROUP, DETAIL_ENROLLED,
     "It was enrolled in group GROUP. Set group.identity = NUMBER in its gm-agent.conf, and restart its "
     "agent."},
    {CAUSE_PHASE1, DETAIL_HALF_OPEN,
     "Its first packet arrives. Check the route back to ADDRESS, and filters on UDP 848 in both directions."},
    {CAUSE_PHASE1, DETAIL_CERTIFICATE,
     "Give the router a valid certificate for its identity, from a CA in trust_anchors, and make it register "
     "again."},
    {CAUSE_PHASE1, DETAIL_REVOKED, "Give the router a new certificate. If it is retired, remove its branch."},
    {CAUSE_PROTOCOL, DETAIL_NO_PPK,
     "Give the router a key from the servers' ike.ppk (ppk in gm-agent.conf), and make it register again."},
    {CAUSE_SILENT, DETAIL_REPORTING,
     "Its status reports arrive. Look for a filter on UDP 848 between the branch and the primary key "
     "server."},
    {CAUSE_MISSED_RESET, DETAIL_THIRD_PARTY,
     "If the router reaches a key server, make it register again, as with clear crypto gdoi. Until then, it "
     "may still exchange traffic with removed routers."},
    {CAUSE_CLEARTEXT, DETAIL_FAILS_OPEN, "Run gm-agent explain on the branch."},
    {CAUSE_STOPPED, DETAIL_NO_QUORUM, "Run gm-agent status on the branch, and start its agent if necessary."},
    {CAUSE_NO_REPORT, DETAIL_NO_QUORUM, "Restore the quorum. Until then, run gm-agent status on the branch."},
    {CAUSE_NEVER_CONNECTED, DETAIL_ENROLLED,
     "Run its enrolment command on the router, or remove the branch. ksctl enrol command GROUP ADDRESS "
     "prints a new one."},
    {CAUSE_NEVER_CONNECTED, DETAIL_UNLISTED,
     "Check the router's key server addresses, and routes and filters for UDP 848. If it is behind NAT, look "
     "for the translated address in ksctl status."},
    {CAUSE_ACCESS_WITHDRAWN, DETAIL_UNLISTED,
     "Switch it off, or stop its agent. To bring it back, authorize it again and give it a valid "
     "credential."},
};

static const char *find_variant(enum health_cause cause, enum health_detail detail)
{
    for (const struct variant *v = variants; v < variants + ARRAY_LEN(variants); v++)
        if (v->cause == cause && v->detail == detail)
            return v->remedy;
    return NULL;
}

static void fill(char remedy[REMEDY_MAX], const char *slot, const char *value)
{
    char rest[REMEDY_MAX], *at = strstr(remedy, slot);
    if (at == NULL)
        return;
    snprintf(rest, sizeof(rest), "%s", at + strlen(slot));
    snprintf(at, REMEDY_MAX - (size_t)(at - remedy), "%s%s", value, rest);
}

/* Writes nothing unless the address has an enrolment for an existing group. */
static void format_for_enrolled(struct store_txn *txn, const char *remedy, const struct addr *address,
                                char out[REMEDY_MAX])
{
    const struct prefix host = {*address, (uint8_t)(8 * addr_len(address))};
    struct psk_record key;
    char number[ID_TEXT_MAX];
    if (ks_rows_get_psk_record(txn, TABLE_PSK, psk_row_key(&host), &key) != E_OK || !key.enrolment.is_set)
        return;
    struct group_record *group = malloc(sizeof(*group));
    if (group != NULL &&
        ks_rows_get_group_record(txn, TABLE_GROUP, group_row_key(key.enrolment.group_id), group) == E_OK) {
        snprintf(out, REMEDY_MAX, "%s", remedy);
        fill(out, "NUMBER", identity_format(&group->config.identity, number));
        fill(out, "GROUP", group->config.name);
    }
    free(group);
}

static void format(const struct health *health, enum health_cause cause, const char *variant,
                   const struct addr *address, char out[REMEDY_MAX])
{
    const char *for_enrolled = find_variant(cause, DETAIL_ENROLLED);
    snprintf(out, REMEDY_MAX, "%s", variant != NULL ? variant : health_causes[cause].remedy);
    if (for_enrolled != NULL && health->txn != NULL && address->family != 0)
        format_for_enrolled(health->txn, for_enrolled, address, out);
}

const char *remedy_for_router(const struct health *health, const struct health_verdict *verdict,
                              const struct addr *address, char out[REMEDY_MAX])
{
    char text[ADDR_TEXT_MAX];
    out[0] = '\0';
    if (verdict->cause == CAUSE_NONE)
        return out;
    format(health, verdict->cause, find_variant(verdict->cause, verdict->detail), address, out);
    if (address->family != 0)
        fill(out, "ADDRESS", addr_format(address, text));
    return out;
}

const char *remedy_for_problem(const struct health *health, enum health_cause cause,
                               const struct health_problem *problem, char out[REMEDY_MAX])
{
    const char *variant = find_variant(cause, (enum health_detail)__builtin_ctz(problem->details));
    bool differs = problem->count > 1 && find_variant(cause, DETAIL_ENROLLED) != NULL;
    for (enum health_detail detail = DETAIL_NONE; problem->details >> detail != 0; detail++)
        differs |= (problem->details >> detail & 1) != 0 && find_variant(cause, detail) != variant;
    if (differs)
        snprintf(out, REMEDY_MAX,
                 "The remedy depends on the router. Run ksctl explain gm ADDRESS, and then for the others.");
    else
        format(health, cause, variant, &problem->network.addr, out);
    return out;
}
