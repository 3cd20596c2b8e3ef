/* A valid document is rejected if it conflicts with state that is stored outside the policy.
 *
 * A model is a policy as an array of numbers (flat_model.h). Each group has GROUP_VALUES of them, of which
 * the first says whether it exists. Keys, CAs and the signing key size start at PSKS, CAS and SIGNING. */
#include "cluster/policy/policy_verify.h"
#include "cluster/state/ks_branch.h"
#include "tests/unit/cluster/policy/flat_model.h"

static void settings_must_suit_tek_sharing_and_the_cluster_level(void **state)
{
    struct ks *ks = *state;
    char why[POLICY_TEXT_MAX];
    struct group_config config = test_config("blue", 1);
    assert_ok(set_group(ks, &config));
    config.suite = (struct esp_suite){ESP_AES_GCM_16, 256, AUTH_NONE};
    config.sid_bits = 16;
    struct policy *policy = policy_with_groups(ks, &config, 1);
    struct upstream_record *shared = &ks->state.groups[0]->upstream;
    shared->coop.peer_count = 1;
    assert_err(policy_verify(&ks->state, policy, policy, why), E_CONFIG);
    assert_non_null(strstr(why, "coop requires an AES-CBC"));
    shared->coop.peer_count = 0;
    shared->leader = LEADER_THERE; /* An upstream key server generates the TEKs. */
    assert_err(policy_verify(&ks->state, policy, policy, why), E_CONFIG);
    assert_non_null(strstr(why, "upstream requires an AES-CBC"));
    shared->leader = LEADER_OWN; /* This cluster generates them. */
    assert_ok(policy_verify(&ks->state, policy, policy, why));
    ks->state.level = 2;
    policy->groups[0].mode = GROUP_MODE_PASSIVE;
    assert_err(policy_verify(&ks->state, policy, policy, why), E_CONFIG);
    assert_non_null(strstr(why, "mode requires cluster level 3"));
    policy_free(policy);
}

static struct branch_edit concurrent_branch;

/* Commits a branch after the proposer's checks and before the policy change. */
static err_t propose_after_branch(void *context, const struct command *command, cluster_done_fn done,
                                  void *done_context)
{
    uint8_t buffer[BRANCH_EDIT_MAX];
    struct writer w = writer_over(buffer, sizeof(buffer));
    branch_edit_encode(&w, &concurrent_branch);
    struct command add = {.type = CMD_BRANCH_CHANGE, .u.branch_change.edits = writer_bytes(&w)};
    if (command->type == CMD_POLICY_COMMIT)
        assert_ok(apply(context, &add));
    return port_propose(context, command, done, done_context);
}

/* Proposes the model's policy while a branch is added at 10.2.2.host, with an enrolment or with its own key.
 * The change must fail, also when it is repeated, and must leave the branch's key intact. */
static void assert_branch_wins(struct ks *ks, const struct model *model, unsigned host, bool enrols)
{
    struct policy_port port = port_of(ks);
    struct policy_result result = {.err = E_INTERNAL};
    struct policy *policy = build_policy(ks, model);
    struct prefix peer = host_entry(host).prefix;
    struct psk_record own = {0};
    if (!enrols)
        assert_ok(ks_psk_seal(&ks->state, &ks->wrap, &ks->rng, &peer, bytes_of_text("own"), &own));
    concurrent_branch = (struct branch_edit){.psk = own.psk,
                                             .branch = {.identity = identity_from_addr(&peer.addr),
                                                        .credential = enrols ? BRANCH_ENROLMENT : BRANCH_PSK,
                                                        .group_count = 1,
                                                        .groups = {1}}};
    port.propose = propose_after_branch;
    assert_ok(
        policy_submit(&port, &(struct policy_submission){.policy = policy}, save_policy_result, &result));
    assert_err(result.err, E_STALE);
    assert_err(commit_and_free(ks, policy).err, E_CONFIG);
    const struct psk_record *key = ks_branch_key(&ks->state, &concurrent_branch.branch);
    assert_true(key == NULL ? enrols
                            : key->of_branch && memcmp(key->psk.data, own.psk.data, own.psk.len) == 0);
}

static void a_policy_change_never_overrides_a_concurrent_branch(void **state)
{
    struct ks *ks = *state;
    assert_ok(apply(ks, &(struct command){.type = CMD_CLUSTER_LEVEL_SET, .u.cluster_level_set.level = 4}));
    assert_ok(commit_and_free(ks, build_policy(ks, &(struct model){{[EXISTS] = 1}})).err);
    assert_branch_wins(ks, &(struct model){{0}}, 0, false);
    assert_branch_wins(ks, &(struct model){{[EXISTS] = 1, [PSKS + 1] = 1}}, 1, false);
    assert_branch_wins(ks, &(struct model){{[EXISTS] = 1, [PSKS + 2] = 1}}, 2, true);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        POLICY_TEST(settings_must_suit_tek_sharing_and_the_cluster_level),
        POLICY_TEST(a_policy_change_never_overrides_a_concurrent_branch),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
