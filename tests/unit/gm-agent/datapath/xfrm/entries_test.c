/* The group's deny entries among its permits: whatever carries the policy out, the compiled list of the user
 * back end or the kernel's policies, the first entry that matches decides. Random
 * lists and packets, held against the plain reading of policy_model.h. */
#include <stdlib.h>

#include "gm-agent/datapath/packet/ip_packet.h"
#include "gm-agent/datapath/packet/policy.h"
#include "tests/lib/policy_model.h"
#include "tests/lib/with_rules.h"
#include "tests/unit/gm-agent/datapath/xfrm/xfrm_fixture.h"

#if defined(__OPTIMIZE__) && !defined(__SANITIZE_ADDRESS__)
enum { SEEDS = 1000, PACKETS = 1000 };
#else
enum { SEEDS = 250, PACKETS = 4000 }; /* 10^6 either way */
#endif
enum { ENTRIES = 24, LOCALS = 3, RAW = 44 };

/* One member: its own exceptions, then what the group says. all: both, as they count. */
struct lists {
    struct selector local[LOCALS], group[ENTRIES], all[LOCALS + ENTRIES];
    size_t locals, groups, count;
};

static struct lists draw_lists(struct model_random *r, bool six)
{
    struct lists l = {.locals = model_draw(r, LOCALS + 1), .groups = 1 + model_draw(r, ENTRIES)};
    for (size_t i = 0; i < l.locals; i++) {
        l.local[i] = model_entry(r, six);
        l.local[i].deny = false; /* as the file has them: the place says it */
        l.all[l.count] = l.local[i];
        l.all[l.count++].deny = true;
    }
    for (size_t i = 0; i < l.groups; i++)
        l.all[l.count++] = l.group[i] = model_entry(r, six);
    return l;
}

static struct bytes raw_of(const struct model_packet *p, uint8_t out[RAW])
{
    bool six = p->src.family == AF_INET6;
    struct writer w = writer_over(out, RAW);
    memset(out, 0, RAW);
    if (six) {
        write_reserve(&w, IP6_HEADER_LEN);
        ip6_header_write(out, &p->src, &p->dst, 0, p->protocol, RAW - IP6_HEADER_LEN);
    } else {
        write_u16(&w, 0x4500);
        write_u16(&w, IP_HEADER_LEN + 4);
        write_u32(&w, 0);
        write_u8(&w, 64);
        write_u8(&w, p->protocol);
        write_u16(&w, 0);
        write_bytes(&w, addr_bytes(&p->src));
        write_bytes(&w, addr_bytes(&p->dst));
    }
    write_u16(&w, p->src_port);
    write_u16(&w, p->dst_port);
    assert_ok(writer_end(&w));
    return writer_bytes(&w);
}

static void differs(uint32_t seed, unsigned packet, const char *what, bool wanted)
{
    fail_msg("seed %u, packet %u: %s %s it", seed, packet, what, wanted ? "lets pass" : "protects");
}

static void the_user_back_end_does_what_the_list_says(void **state)
{
    (void)state;
    static struct policy_program program;
    size_t protected = 0;
    for (uint32_t seed = 1; seed <= SEEDS; seed++) {
        struct model_random r = model_seed(seed);
        bool six = seed % 4 == 0;
        struct lists l = draw_lists(&r, six);
        struct datapath_state acl = {
            .denies = l.local, .deny_count = l.locals, .selectors = l.group, .selector_count = l.groups};
        policy_compile(with_rules(&acl)->rules, &program);
        for (unsigned i = 0; i < PACKETS; i++) {
            uint8_t raw[RAW];
            struct ip_packet packet;
            struct model_packet p = model_packet(&r, six);
            bool wanted = model_protects(l.all, l.count, &p);
            assert_ok(ip_packet_decode(&packet, raw_of(&p, raw)));
            struct policy_verdict verdict = policy_run(&program, &packet, POLICY_FORWARD_OUT);
            if ((verdict.action == POLICY_PROTECT) != wanted)
                differs(seed, i, "the compiled list", wanted);
            size_t by = model_decides(l.all, l.count, &p);
            assert_int_equal(verdict.entry,
                             by == l.count ? POLICY_ENTRY_MAX : acl.rules->count - l.count + by);
            protected += wanted;
        }
    }
    assert_true(protected > SEEDS * PACKETS / 20);
}

/* The kernel's choice: the lowest number, and of equal ones the first that came. NULL: no policy has it. */
static const struct xfrm_policy *chosen(const struct xfrm_policy *policies, size_t count, uint8_t dir,
                                        uint32_t ifindex, const struct model_packet *p)
{
    const struct xfrm_policy *best = NULL;
    for (size_t i = 0; i < count; i++) {
        const struct xfrm_policy *policy = &policies[i];
        struct selector match = {policy->src,      policy->dst,      policy->protocol,
                                 policy->src_port, policy->dst_port, false};
        if (policy->dir == dir && policy->mark == 0 && (policy->ifindex == 0 || policy->ifindex == ifindex) &&
            model_matches(&match, p) && (best == NULL || policy->priority < best->priority))
            best = policy;
    }
    return best;
}

static struct fixture fixture_of(const struct lists *l)
{
    struct fixture f;
    fixture_init(&f);
    f.state.selectors = l->group;
    f.state.selector_count = l->groups;
    f.state.denies = l->local;
    f.state.deny_count = l->locals;
    return f;
}

/* fixture_init points into itself. */
static void fixture_keys(struct fixture *f)
{
    f->state.in[0] = f->state.out = &f->teks[0];
}

static bool protects(const struct xfrm_policy *policy)
{
    return policy != NULL && policy->action == XFRM_PROTECT;
}

static void the_kernel_s_policies_say_what_the_list_says(void **state)
{
    (void)state;
    for (uint32_t seed = 1; seed <= SEEDS; seed++) {
        struct model_random r = model_seed(seed);
        struct lists l = draw_lists(&r, seed % 2 == 0);
        struct fixture f = fixture_of(&l);
        struct xfrm_plan plan;
        fixture_keys(&f);
        assert_ok(xfrm_plan_build(&plan, &f.site, with_rules(&f.state)));
        for (unsigned i = 0; i < PACKETS / 10; i++) {
            struct model_packet p = model_packet(&r, seed % 2 == 0);
            bool wanted = model_protects(l.all, l.count, &p);
            if (protects(chosen(plan.policies, plan.policy_count, XFRM_POLICY_OUT, 3, &p)) != wanted)
                differs(seed, i, "the way out", wanted);
            if (wanted && !protects(chosen(plan.policies, plan.policy_count, XFRM_POLICY_FWD, 5, &p)))
                differs(seed, i, "the way in", wanted);
        }
        xfrm_plan_close(&plan);
    }
}

static bool encrypts(const struct xfrm_plan *plan, const struct model_packet *packet)
{
    return protects(chosen(plan->policies, plan->policy_count, XFRM_POLICY_OUT, 3, packet));
}

static bool list_protects(const struct policy_list *rules, const struct model_packet *p)
{
    uint8_t raw[RAW];
    struct ip_packet packet;
    assert_ok(ip_packet_decode(&packet, raw_of(p, raw)));
    return policy_interpret(rules, &packet, POLICY_FORWARD_OUT).action == POLICY_PROTECT;
}

static struct selector draw_wide_entry(struct model_random *r)
{
    static const char *const sources[] = {"0.0.0.0/0", "10.0.0.0/8", "100.64.1.1/32"};
    static const char *const destinations[] = {"0.0.0.0/0",   "128.0.0.0/1",  "224.0.0.0/4",
                                               "239.0.0.0/8", "239.1.1.1/32", "10.0.0.0/8"};
    struct selector entry = fixture_selector(sources[model_draw(r, ARRAY_LEN(sources))],
                                             destinations[model_draw(r, ARRAY_LEN(destinations))]);
    entry.deny = model_draw(r, 2) == 0;
    entry.protocol = model_draw(r, 2) == 0 ? IPPROTO_UDP : 0;
    entry.dst_port = entry.protocol != 0 && model_draw(r, 2) == 0 ? 5000 : 0;
    return entry;
}

/* The kernel looks up forwarded multicast as IP-in-IP from the uplink's address. */
static void exemptions_pass_and_every_protected_group_is_selected(void **state)
{
    (void)state;
    const struct addr uplink = addr_v4(100, 64, 1, 1), link_local = addr_v4(224, 0, 0, 5);
    const struct addr sources[] = {uplink, addr_v4(10, 0, 0, 1), addr_v4(192, 0, 2, 1)};
    const struct addr groups[] = {link_local, addr_v4(239, 1, 1, 1), addr_v4(239, 2, 2, 2),
                                  addr_v4(232, 0, 0, 1)};
    static const uint8_t protocols[] = {IPPROTO_UDP, IPPROTO_IGMP, IPPROTO_ICMP};
    static const uint16_t ports[] = {5000, 5001, GDOI_PORT};
    for (uint32_t seed = 1; seed <= SEEDS; seed++) {
        struct model_random r = model_seed(seed);
        struct lists l = {.groups = 1 + model_draw(&r, 5)};
        for (size_t i = 0; i < l.groups; i++)
            l.group[i] = draw_wide_entry(&r);
        struct fixture f = fixture_of(&l);
        struct xfrm_plan plan;
        fixture_keys(&f);
        f.state.rekey_group = (struct endpoint){groups[1], GDOI_PORT};
        assert_ok(xfrm_plan_build(&plan, &f.site, with_rules(&f.state)));
        for (unsigned i = 0; i < 60; i++) {
            struct model_packet p = {.src = sources[model_draw(&r, ARRAY_LEN(sources))],
                                     .dst = groups[model_draw(&r, ARRAY_LEN(groups))],
                                     .protocol = protocols[model_draw(&r, ARRAY_LEN(protocols))],
                                     .dst_port = ports[model_draw(&r, ARRAY_LEN(ports))]};
            const struct model_packet lookup = {.src = uplink, .dst = p.dst, .protocol = IPPROTO_IPIP};
            bool wanted = list_protects(f.state.rules, &p);
            if (encrypts(&plan, &p) != wanted)
                differs(seed, i, "the router's own lookup", wanted);
            if (wanted ? !encrypts(&plan, &lookup)
                       : addr_equal(&p.dst, &link_local) && encrypts(&plan, &lookup))
                differs(seed, i, "multicast forwarding", wanted);
        }
        xfrm_plan_close(&plan);
    }
}

/* A policy is put into the kernel's list, or takes the place of its own kind. */
static void put(struct xfrm_kernel *kernel, const struct xfrm_policy *policy)
{
    size_t at = 0;
    while (at < kernel->policy_count && !xfrm_policy_same_place(&kernel->policies[at], policy))
        at++;
    if (at < kernel->policy_count)
        memmove(&kernel->policies[at], &kernel->policies[at + 1],
                (--kernel->policy_count - at) * sizeof(*policy));
    kernel->policies[kernel->policy_count++] = *policy;
}

static void take_out(struct xfrm_kernel *kernel, const struct xfrm_policy *policy)
{
    for (size_t i = 0; i < kernel->policy_count; i++)
        if (xfrm_policy_same_place(&kernel->policies[i], policy)) {
            memmove(&kernel->policies[i], &kernel->policies[i + 1],
                    (--kernel->policy_count - i) * sizeof(*policy));
            return;
        }
    fail_msg("the kernel has no such policy");
}

enum { PROBES = 40 };

struct probes {
    struct model_packet packets[PROBES];
    bool before[PROBES], after[PROBES];
};

/* Who is treated alike by both lists is treated so in between. */
static void assert_steady(const struct xfrm_kernel *kernel, const struct probes *probes, uint32_t seed,
                          size_t step)
{
    for (unsigned i = 0; i < PROBES; i++) {
        bool now =
            protects(chosen(kernel->policies, kernel->policy_count, XFRM_POLICY_OUT, 3, &probes->packets[i]));
        if (probes->before[i] == probes->after[i] && now != probes->after[i])
            fail_msg("seed %u, step %zu, packet %u: for a moment it is %s", seed, step, i,
                     now ? "protected" : "clear");
    }
}

static void a_new_list_takes_over_without_a_moment_of_neither(void **state)
{
    (void)state;
    static struct xfrm_kernel kernel;
    static struct xfrm_diff diff;
    static struct probes probes;
    size_t second = 0;
    kernel.policies = calloc(XFRM_KERNEL_POLICY_MAX, sizeof(*kernel.policies));
    assert_non_null(kernel.policies);
    for (uint32_t seed = 1; seed <= SEEDS; seed++) {
        struct model_random r = model_seed(seed);
        struct lists l = draw_lists(&r, false);
        l.locals = 0;
        kernel.policy_count = 0;
        for (size_t change = 0; change < 4; change++) {
            struct fixture f = fixture_of(&l);
            struct xfrm_plan plan;
            size_t step = 0;
            fixture_keys(&f);
            assert_ok(xfrm_plan_build(&plan, &f.site, with_rules(&f.state)));
            for (unsigned i = 0; i < PROBES; i++) {
                probes.packets[i] = model_packet(&r, false);
                probes.before[i] = change != 0 && protects(chosen(kernel.policies, kernel.policy_count,
                                                                  XFRM_POLICY_OUT, 3, &probes.packets[i]));
                probes.after[i] = model_protects(l.group, l.groups, &probes.packets[i]);
            }
            xfrm_plan_order(&plan, &kernel);
            xfrm_plan_diff(&diff, &plan, &kernel);
            struct xfrm_policy drops[GM_DENY_MAX + 8 * ENTRIES];
            assert_true(diff.drop_policy_count <= ARRAY_LEN(drops));
            for (size_t i = 0; i < diff.drop_policy_count; i++)
                drops[i] = kernel.policies[diff.drop_policies[i]];
            for (size_t i = 0; i < diff.put_policy_count; i++) {
                put(&kernel, &plan.policies[diff.put_policies[i]]);
                if (change != 0)
                    assert_steady(&kernel, &probes, seed, ++step);
            }
            for (size_t i = 0; i < diff.drop_policy_count; i++) {
                take_out(&kernel, &drops[i]);
                assert_steady(&kernel, &probes, seed, ++step);
            }
            second += plan.policies[0].second;
            xfrm_plan_order(&plan, &kernel);
            xfrm_plan_diff(&diff, &plan, &kernel);
            assert_int_equal(diff.put_policy_count + diff.drop_policy_count, 0); /* and is what was wanted */
            xfrm_plan_close(&plan);
            /* the next one: an entry goes, one comes, two change places */
            size_t at = model_draw(&r, (uint32_t)l.groups);
            if (change == 0 && l.groups > 1)
                memmove(&l.group[at], &l.group[at + 1], (--l.groups - at) * sizeof(l.group[0]));
            else if (change == 1 && l.groups < ENTRIES) {
                memmove(&l.group[at + 1], &l.group[at], (l.groups++ - at) * sizeof(l.group[0]));
                l.group[at] = model_entry(&r, false);
            } else {
                struct selector moved = l.group[0];
                l.group[0] = l.group[at];
                l.group[at] = moved;
            }
        }
    }
    assert_true(second > SEEDS / 2);
    free(kernel.policies);
    memset(&kernel, 0, sizeof(kernel));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_user_back_end_does_what_the_list_says),
        cmocka_unit_test(the_kernel_s_policies_say_what_the_list_says),
        cmocka_unit_test(exemptions_pass_and_every_protected_group_is_selected),
        cmocka_unit_test(a_new_list_takes_over_without_a_moment_of_neither),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
