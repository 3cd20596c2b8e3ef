/* Compares the condition table with the rules of the manual, which are restated here by name: nothing below
 * reads the table's order or columns. With --all, the test visits every combination.
 *
 * A condition is a fact, such as a lost quorum, that limits a server's service or deserves a warning.
 * readiness_of() derives the service from a set of conditions, and names the most important as the cause. */
#include <string.h>

#include "cluster/status/readiness.h"
#include "tests/lib/test.h"

#define C(name) CONDITION_BIT(name)
#define DAEMON_WAITS (C(WAIT_ADDRESS) | C(WAIT_NAME) | C(WAIT_CLUSTER))
#define BAD_IDENTITY (C(FENCED) | C(REMOVED) | C(CLONED) | C(MOST_ROLLED_BACK) | C(ROLLED_BACK))
#define BAD_STORED_STATE                                                                                     \
    (C(MOVED) | C(NO_STATE) | C(UNCONVERTED) | C(LOST_ENTRIES) | C(WAS_DIVERGED) | C(STORE_REBUILT) |        \
     C(REBOOTED))
#define UNTRUSTED (C(STOPPING) | DAEMON_WAITS | BAD_IDENTITY | C(DIVERGED))
#define UNUSABLE (UNTRUSTED | C(STANDBY) | C(SEEKING_OLD_CLUSTER) | C(STARTING) | BAD_STORED_STATE)
#define OUT_OF_QUORUM (C(NO_QUORUM) | C(NO_QUORUM_YET) | C(STEPPED_DOWN) | C(INSTALLING))
#define IN_MINORITY (C(MINORITY) | C(MINORITY_EXPIRED))
#define GROUP_FAULT                                                                                          \
    (C(NO_SIGNING_KEY) | C(NO_GROUP_KEYS) | C(NEEDS_IKEV1) | C(NEEDS_PPK) | C(CERTIFICATE_UNUSABLE))
#define UPKEEP (C(CRL_REJECTED) | C(CRL_OVERDUE) | C(CRL_TIMER) | C(BACKUP_TIMER))
#define WARNING                                                                                              \
    (UPKEEP | C(UNCONFIRMED) | C(UNVERIFIED) | C(DISK_SPACE) | C(NO_CERTIFICATE) | C(CERTIFICATE_REJECTED) | \
     C(CERTIFICATE_EXPIRES))
#define NOTE                                                                                                 \
    (C(WITNESS) | C(CERTIFICATE_INVALID) | C(REKEY_STALLED) | C(UNFENCED) | C(CONFIG_REJECTED) | WARNING)

static const condition_set every_condition = ((condition_set)1 << CONDITION_NONE) - 1;

/* For each condition, those that are more important to the operator. */
static const condition_set outranked_by[CONDITION_NONE + 1] = {
    [CONDITION_NONE] = ~(condition_set)0,
    [CONDITION_CERTIFICATE_EXPIRES] = ~C(CERTIFICATE_EXPIRES),
    [CONDITION_BACKUP_TIMER] = ~(C(CERTIFICATE_EXPIRES) | C(BACKUP_TIMER)),
    [CONDITION_CRL_TIMER] = ~(C(CERTIFICATE_EXPIRES) | C(BACKUP_TIMER) | C(CRL_TIMER)),
    [CONDITION_CRL_OVERDUE] = ~(C(CERTIFICATE_EXPIRES) | UPKEEP) | C(CRL_REJECTED),
    [CONDITION_CRL_REJECTED] = ~(C(CERTIFICATE_EXPIRES) | UPKEEP),
    [CONDITION_CERTIFICATE_REJECTED] = ~(UPKEEP | C(CERTIFICATE_EXPIRES) | C(CERTIFICATE_REJECTED)),
    [CONDITION_NO_CERTIFICATE] =
        ~(UPKEEP | C(CERTIFICATE_REJECTED) | C(CERTIFICATE_EXPIRES) | C(NO_CERTIFICATE)),
    [CONDITION_DISK_SPACE] = ~WARNING | C(UNCONFIRMED) | C(UNVERIFIED),
    [CONDITION_UNVERIFIED] = ~WARNING | C(UNCONFIRMED),
    [CONDITION_UNCONFIRMED] = ~WARNING,
    [CONDITION_CONFIG_REJECTED] = ~(C(CONFIG_REJECTED) | WARNING),
    [CONDITION_UNFENCED] = ~(C(UNFENCED) | C(CONFIG_REJECTED) | WARNING),
    [CONDITION_REKEY_STALLED] = ~NOTE | C(WITNESS) | C(CERTIFICATE_INVALID),
    [CONDITION_CERTIFICATE_INVALID] = ~NOTE | C(WITNESS),
    [CONDITION_WITNESS] = ~NOTE,
    [CONDITION_CERTIFICATE_UNUSABLE] = ~(NOTE | C(CERTIFICATE_UNUSABLE)),
    [CONDITION_NEEDS_PPK] = ~(NOTE | C(CERTIFICATE_UNUSABLE) | C(NEEDS_PPK)),
    [CONDITION_NEEDS_IKEV1] = ~(NOTE | GROUP_FAULT) | C(NO_SIGNING_KEY) | C(NO_GROUP_KEYS),
    [CONDITION_NO_GROUP_KEYS] = ~(NOTE | GROUP_FAULT) | C(NO_SIGNING_KEY),
    [CONDITION_NO_SIGNING_KEY] = ~(NOTE | GROUP_FAULT),
    [CONDITION_POLICY_PENDING] = UNUSABLE | C(WORKERS_STALLED) | IN_MINORITY | OUT_OF_QUORUM,
    [CONDITION_NO_QUORUM] = UNUSABLE | C(WORKERS_STALLED) | IN_MINORITY | (OUT_OF_QUORUM & ~C(NO_QUORUM)),
    [CONDITION_STEPPED_DOWN] = UNUSABLE | C(WORKERS_STALLED) | IN_MINORITY | C(INSTALLING) | C(NO_QUORUM_YET),
    [CONDITION_NO_QUORUM_YET] = UNUSABLE | C(WORKERS_STALLED) | IN_MINORITY | C(INSTALLING),
    [CONDITION_INSTALLING] = UNUSABLE | C(WORKERS_STALLED) | IN_MINORITY,
    [CONDITION_MINORITY] = UNUSABLE | C(WORKERS_STALLED) | C(MINORITY_EXPIRED),
    [CONDITION_MINORITY_EXPIRED] = UNUSABLE | C(WORKERS_STALLED),
    [CONDITION_WORKERS_STALLED] = UNUSABLE,
    [CONDITION_REBOOTED] = UNUSABLE & ~C(REBOOTED),
    [CONDITION_STORE_REBUILT] = UNUSABLE & ~(C(REBOOTED) | C(STORE_REBUILT)),
    [CONDITION_WAS_DIVERGED] =
        (UNUSABLE & ~BAD_STORED_STATE) | C(MOVED) | C(NO_STATE) | C(UNCONVERTED) | C(LOST_ENTRIES),
    [CONDITION_LOST_ENTRIES] = (UNUSABLE & ~BAD_STORED_STATE) | C(MOVED) | C(NO_STATE) | C(UNCONVERTED),
    [CONDITION_UNCONVERTED] = (UNUSABLE & ~BAD_STORED_STATE) | C(MOVED) | C(NO_STATE),
    [CONDITION_NO_STATE] = (UNUSABLE & ~BAD_STORED_STATE) | C(MOVED),
    [CONDITION_MOVED] = UNUSABLE & ~BAD_STORED_STATE,
    [CONDITION_STARTING] = UNTRUSTED | C(STANDBY) | C(SEEKING_OLD_CLUSTER),
    [CONDITION_SEEKING_OLD_CLUSTER] = UNTRUSTED | C(STANDBY),
    [CONDITION_STANDBY] = UNTRUSTED,
    [CONDITION_DIVERGED] = C(STOPPING) | DAEMON_WAITS | BAD_IDENTITY,
    [CONDITION_ROLLED_BACK] = C(STOPPING) | DAEMON_WAITS | (BAD_IDENTITY & ~C(ROLLED_BACK)),
    [CONDITION_MOST_ROLLED_BACK] = C(STOPPING) | DAEMON_WAITS | C(FENCED) | C(REMOVED) | C(CLONED),
    [CONDITION_CLONED] = C(STOPPING) | DAEMON_WAITS | C(FENCED) | C(REMOVED),
    [CONDITION_REMOVED] = C(STOPPING) | DAEMON_WAITS | C(FENCED),
    [CONDITION_FENCED] = C(STOPPING) | DAEMON_WAITS,
    [CONDITION_WAIT_CLUSTER] = C(STOPPING) | C(WAIT_ADDRESS) | C(WAIT_NAME),
    [CONDITION_WAIT_NAME] = C(STOPPING) | C(WAIT_ADDRESS),
    [CONDITION_WAIT_ADDRESS] = C(STOPPING),
};

/* Derives the expected readiness from the rules, and compares it with the table's. */
static void assert_follows_rules(condition_set set)
{
    bool no_service = (set & (UNUSABLE | C(POLICY_PENDING) | C(WITNESS))) != 0;
    bool quorum = (set & (OUT_OF_QUORUM | IN_MINORITY)) == 0;
    bool minority = (set & C(MINORITY)) != 0;
    bool broken = (set & (UNUSABLE | C(WORKERS_STALLED) | C(MINORITY_EXPIRED))) != 0;
    bool complete = (set & (C(POLICY_PENDING) | GROUP_FAULT)) == 0;
    enum service service = no_service ? SERVE_NONE : quorum ? SERVE_ALL : SERVE_COMMITTED;

    struct readiness actual = readiness_of(set);
    bool cause_holds = actual.cause == CONDITION_NONE || (set >> actual.cause & 1) != 0;
    if (actual.service != service || actual.ready != (!broken && (minority || (quorum && complete))) ||
        actual.accepts_registrations != (!no_service && (quorum || minority)) || !cause_holds ||
        (set & outranked_by[actual.cause]) != 0)
        fail_msg("conditions %#llx: service %d, ready %d, accepts %d, \"%s\"", (unsigned long long)set,
                 actual.service, actual.ready, actual.accepts_registrations, condition_text(actual.cause));
}

/* Visits every subset of varied, together with fixed. */
static void assert_subsets_follow_rules(condition_set varied, condition_set fixed)
{
    condition_set subset = 0;
    do {
        assert_follows_rules(subset | fixed);
        subset = (subset - varied) & varied;
    } while (subset != 0);
}

static void the_rules_name_every_condition(void **state)
{
    (void)state;
    assert_int_equal(UNUSABLE | C(WORKERS_STALLED) | IN_MINORITY | OUT_OF_QUORUM | C(POLICY_PENDING) |
                         GROUP_FAULT | NOTE,
                     every_condition);
}

static void every_combination_follows_the_rules(void **state)
{
    (void)state;
    assert_subsets_follow_rules(every_condition, 0);
}

/* The halves are the UNUSABLE conditions and all others. Any UNUSABLE condition decides the result, so only
 * some combinations across the halves are tested. */
static void every_combination_within_each_half_follows_the_rules(void **state)
{
    (void)state;
    const condition_set others = every_condition & ~UNUSABLE;
    assert_subsets_follow_rules(UNUSABLE, 0);
    assert_subsets_follow_rules(UNUSABLE, others);
    assert_subsets_follow_rules(others, 0);
    for (condition_set one = 1; one <= UNUSABLE; one <<= 1) {
        assert_subsets_follow_rules(others & ~NOTE, one & UNUSABLE);
        assert_subsets_follow_rules(NOTE, one & UNUSABLE);
    }
}

static void the_detail_replaces_the_placeholder(void **state)
{
    (void)state;
    char text[READINESS_TEXT_MAX], detail[2 * READINESS_TEXT_MAX] = "";
    assert_string_equal(condition_format(CONDITION_WAIT_ADDRESS, "fe80::1%s", text),
                        "waiting for address fe80::1%s to appear on an interface");
    assert_string_equal(condition_format(CONDITION_NO_QUORUM, "unused", text), "no quorum of key servers");
    assert_string_equal(condition_format(CONDITION_NONE, "unused", text), "");
    memset(detail, 'x', sizeof(detail) - 1);
    assert_int_equal(strlen(condition_format(CONDITION_WAIT_CLUSTER, detail, text)), READINESS_TEXT_MAX - 1);
    for (enum condition condition = 0; condition < CONDITION_NONE; condition++)
        assert_in_range(strlen(condition_text(condition)), 1, READINESS_TEXT_MAX - 1);
}

int main(int argc, char **argv)
{
    const struct CMUnitTest all[] = {cmocka_unit_test(every_combination_follows_the_rules)};
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_rules_name_every_condition),
        cmocka_unit_test(every_combination_within_each_half_follows_the_rules),
        cmocka_unit_test(the_detail_replaces_the_placeholder),
    };
    if (argc == 2 && strcmp(argv[1], "--all") == 0)
        return cmocka_run_group_tests(all, NULL, NULL);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
