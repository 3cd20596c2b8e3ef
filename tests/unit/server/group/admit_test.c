/* admit_test.c - which kinds of member a group admits. */
#include "server/group/admit.h"

#include "cluster/state/ks_claim.h"
#include "tests/unit/server/member.h"

static enum admit_result begin_at(struct rig *rig, enum peer_level level)
{
    static struct group_policy policy;
    struct admit_offer offer;
    const struct addr addr = addr_v4(10, 1, 13, 2);
    const struct group_peer peer = {.claimed = identity_from_addr(&addr),
                                    .identity = identity_from_addr(&addr),
                                    .endpoint = {addr, GDOI_PORT},
                                    .proof = PROOF_PSK,
                                    .proof_tag = ks_claim_tag(&rig->state, PROOF_PSK, &addr),
                                    .level = level};
    policy = (struct group_policy){};
    rig_pass(rig, 60000); /* Each refusal is logged, despite the rate limit. */
    events_mark();
    const enum admit_result result = admit_begin(rig->core, &peer, &rig->groups[0].identity, &offer, &policy);
    group_policy_close(&policy);
    return result;
}

static void only_old_agents_and_routers_under_anti_replay_are_refused(UNUSED void **state)
{
    struct rig *rig = rig_ready();
    assert_int_equal(begin_at(rig, PEER_FOREIGN), ADMIT_DENIED); /* It cannot end the default. */
    for (uint32_t window_ms = 0; window_ms <= 8000; window_ms += 8000) {
        rig->groups[0].replay_window_ms = window_ms;
        rig->groups[0].replay_attribute = SAT_ATTR_REPLAY_DEFAULT;
        rig_reload(rig);
        for (unsigned level = PEER_FOREIGN; level <= PEER_LEVEL + 1; level++) {
            /* Release 0.5.0 announces level 7. */
            const bool is_refused = level == PEER_FOREIGN ? window_ms != 0 : level < 7;
            assert_int_equal(begin_at(rig, level), is_refused ? ADMIT_DENIED : ADMIT_GRANTED);
            assert_int_equal(events_since(KS_GM_TOO_OLD), is_refused);
        }
    }
    rig_free(rig);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_old_agents_and_routers_under_anti_replay_are_refused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
