/* many_proposals_test.c - only the length of IKE_SA_INIT limits an offer, not its number of proposals or transforms. */
#include "tests/lib/test.h"

#include "proto/ikev2/ike2_session.h"
#include "proto/ikev2/ike2_suite.h"
#include "proto/wire/ike2_numbers.h"

/* Unknown groups fill the earlier proposals, and the start of the last one. */
static void choose_last(uint8_t proposals, size_t transforms)
{
    static uint8_t offer[IKE2_INIT_LEN_MAX];
    static struct ike2_proposal proposal;
    struct ike_policy policy;
    struct ike2_choice choice;
    ike_policy_default(&policy);
    struct writer w = writer_over(offer, sizeof(offer));
    ike2_offer_write(&w, &policy, true);
    struct reader r = reader_over(writer_bytes(&w));
    ike2_proposal_read(&r, &proposal);
    const struct ike2_transforms good = proposal.transforms;

    w = writer_over(offer, sizeof(offer));
    proposal.transforms = (struct ike2_transforms){.items = {{.type = IKE2_KE, .id = 2000}}, .count = 1};
    for (proposal.number = 1; proposal.number < proposals; proposal.number++)
        ike2_proposal_write(&w, &proposal, false);
    for (size_t i = 1; i < transforms - good.count; i++)
        ike2_transforms_add(&proposal.transforms, IKE2_KE, (uint16_t)(2000 + i), 0);
    for (const struct ike2_transform *t = good.items; t < good.items + good.count; t++)
        ike2_transforms_add(&proposal.transforms, t->type, t->id, t->key_bits);
    assert_int_equal(proposal.transforms.count, transforms);
    ike2_proposal_write(&w, &proposal, true);
    assert_ok(writer_end(&w));
    assert_ok(ike2_choose(&policy, writer_bytes(&w), IKE_GROUP_ECP256, true, &choice));
    assert_int_equal(choice.number, proposals);
}

static void the_last_of_200_proposals_is_chosen(void **state)
{
    (void)state;
    choose_last(200, 30);
}

static void a_proposal_may_have_255_transforms(void **state)
{
    (void)state;
    choose_last(1, 255);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_last_of_200_proposals_is_chosen),
        cmocka_unit_test(a_proposal_may_have_255_transforms),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
