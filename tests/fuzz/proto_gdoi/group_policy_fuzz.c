/* group_policy_fuzz.c - the body of an SA payload, and that of a KD payload for it: [octet][length
 * u16][SA][KD]. What is taken is written again and read to be the same. */
#include "tests/lib/gdoi_fixture.h"
#include "tests/lib/gdoi_inspect.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { ANY_DIALECT = 1, OLD_SPI = 2 };

static uint8_t buf[4 * MESSAGE_CAP];

static void copy_by_wire(const struct group_policy *policy, const struct gdoi_dialect *dialect, struct group_policy *out)
{
    struct writer w = writer_over(buf, sizeof(buf));
    must(group_policy_encode_sa(policy, dialect, &w));
    must(group_policy_from_sa(out, writer_bytes(&w), true, &(struct gdoi_notes){0}));
    w = writer_over(buf, sizeof(buf));
    must(group_policy_encode_kd(policy, policy->kek.spi, &w));
    must(group_policy_add_kd(out, writer_bytes(&w), policy->kek.spi, &(struct gdoi_notes){0}));
}

/* The first copy may have its selectors in another order (by key); the second must be the first. */
static void check_round_trip(const struct group_policy *policy, const struct gdoi_dialect *dialect)
{
    struct group_policy first = {0}, second = {0};
    if (policy->tek_count == 0 && !policy->has_kek)
        return;
    copy_by_wire(policy, dialect, &first);
    copy_by_wire(&first, NULL, &second);
    if (first.tek_count != policy->tek_count || first.selector_count != policy->selector_count ||
        !fixture_same_policy(&first, &second))
        abort();
    group_policy_close(&first);
    group_policy_close(&second);
}

static err_t decode(const uint8_t *data, size_t size, struct unsupported_list *unsupported)
{
    static const uint8_t old_spi[KEK_SPI_LEN] = "the old one, 16";
    struct group_policy policy = {0};
    size_t sa_len = (size_t)data[1] << 8 | data[2];
    struct bytes rest = {data + 3, size - 3};
    struct gdoi_notes notes = {.place.unsupported = unsupported};
    err_t err = group_policy_from_sa(&policy, bytes_slice(rest, 0, sa_len), (data[0] & ANY_DIALECT) != 0, &notes);
    if (err != E_OK) {
        if (!fixture_is_zero(&policy, sizeof(policy)))
            abort();
        return err;
    }
    err = group_policy_add_kd(&policy, bytes_slice(rest, sa_len, rest.len),
                              (data[0] & OLD_SPI) != 0 ? old_spi : NULL, &notes);
    if (err == E_OK && unsupported == NULL)
        check_round_trip(&policy, &notes.observed.used);
    group_policy_close(&policy);
    return err;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct unsupported_list list = {0};
    if (size >= 3 && !inspect_agrees(decode(data, size, NULL), decode(data, size, &list), &list))
        abort();
    return 0;
}
