#include "api/view/view_path_check.h"

#include <sys/param.h>

#include "api/view/view.h"
#include "api/view/view_doc.h"
#include "cluster/paths/path_check.h"

/* From best to worst. The worse direction decides the check. */
enum outcome { WORKS, UNVERIFIED, LIMITED, CLEARTEXT, BROKEN, PENDING };

struct direction {
    const struct check_end *from, *to;
    char from_name[ID_TEXT_MAX], to_name[ID_TEXT_MAX];
    const struct path_check_result *sender; /* NULL: none has reported */
    /* What the receiving routers have answered: */
    bool is_key_known, has_key, can_record;
    unsigned longest;
    bool is_receive_only; /* Only the probes are encrypted. */
    enum outcome outcome;
    json_t *detail, *remedy;
};

static void conclude(struct direction *d, enum outcome outcome, json_t *detail, json_t *remedy)
{
    d->outcome = outcome;
    d->detail = detail;
    d->remedy = remedy;
}

static json_t *explain_remedy(const char *router)
{
    return json_sprintf("run 'ksctl explain gm %s'", router);
}

/* True for a host that is in no reported network. Its address takes the place of the branch. */
static bool is_unlocated(const struct check_end *end)
{
    return end->obstacle == CHECK_NO_REPORT && end->hosts.addr.family != 0;
}

static void judge_obstacle(struct direction *d, const struct check_end *end, const char *name)
{
    if (is_unlocated(end))
        conclude(d, UNVERIFIED, json_sprintf("no branch reports a network that contains %s", name),
                 json_string("check the address; third-party routers and older agents report no networks"));
    else if (end->obstacle == CHECK_NO_REPORT)
        conclude(d, UNVERIFIED,
                 json_sprintf("%s has sent no status report; third-party routers cannot probe", name),
                 json_string("ping between two hosts; to check the ACL, give their addresses"));
    else if (end->obstacle == CHECK_OLD_AGENT)
        conclude(
            d, UNVERIFIED, json_sprintf("%s has not reported its site; older agents cannot probe", name),
            json_string("upgrade gm-agent there, or wait for its next report if you have just upgraded"));
    else
        conclude(
            d, UNVERIFIED,
            json_sprintf("%s has no address of this family inside the ACL, so it cannot probe", name),
            json_sprintf("see its networks with 'ksctl branch show %s', and set datapath.site_address there",
                         name));
}

/* Returns true after naming a router that has not reported its burst, or has not answered the query. */
static bool judge_silence(struct direction *d, const struct check_end *end, bool is_query)
{
    char name[ID_TEXT_MAX];
    for (const struct check_router *router = end->routers; router < end->routers + end->router_count;
         router++) {
        if (is_query ? router->result.is_answered : router->result.id != 0)
            continue;
        identity_format(&router->identity, name);
        conclude(d, UNVERIFIED, json_sprintf("the agent on %s did not answer the key servers", name),
                 explain_remedy(name));
        return true;
    }
    return false;
}

static void judge_unsent(struct direction *d)
{
    if (judge_silence(d, d->from, false))
        return;
    const enum path_sending sending = d->sender != NULL ? d->sender->sending : SENDING_UNABLE;
    if (sending == SENDING_UNPROTECTED)
        conclude(d, UNVERIFIED,
                 json_sprintf("%s sent no probes, because its ACL would not encrypt them", d->from_name),
                 json_string("run 'gm-agent trace' on that router for the traffic in question"));
    else if (sending == SENDING_NO_UPLINK)
        conclude(d, UNVERIFIED,
                 json_sprintf("%s sent no probes, because its route does not lead through an uplink",
                              d->from_name),
                 json_string("check that router's route to the other site"));
    else
        conclude(d, UNVERIFIED,
                 json_sprintf("%s cannot probe: it has no key or no working data path", d->from_name),
                 explain_remedy(d->from_name));
}

static void judge_loss(struct direction *d)
{
    char address[ADDR_TEXT_MAX];
    if (judge_silence(d, d->to, true))
        return;
    if (d->is_key_known && !d->has_key)
        conclude(d, BROKEN,
                 json_sprintf("%s lacks the key with which %s sends (SPI 0x%08x)", d->to_name, d->from_name,
                              d->sender->spi),
                 json_string("run 'ksctl explain gm' for both routers"));
    else if (!d->can_record)
        conclude(d, UNVERIFIED, json_sprintf("%s cannot record probes", d->to_name),
                 explain_remedy(d->to_name));
    else
        conclude(
            d, BROKEN, json_sprintf("no probe from %s arrives at %s", d->from_name, d->to_name),
            json_sprintf("check the routes to %s, and that the WAN and both firewalls pass ESP (IP "
                         "protocol 50) in this direction; if that address is not meant to be routed, set "
                         "datapath.site_address there",
                         addr_format(&d->to->probe.addr, address)));
}

static void judge_limit(struct direction *d)
{
    const unsigned mtu_min = path_curable_len_min(&d->to->probe.addr);
    conclude(
        d, LIMITED,
        json_sprintf("packets of %u bytes from %s arrive at %s, but full-size packets of %u bytes are lost",
                     d->longest, d->from_name, d->to_name, d->sender->sent),
        d->longest >= mtu_min
            ? json_sprintf(
                  "lower the uplink MTU to %u on %s and %s, or raise the MTU of the WAN; if both use "
                  "the user backend, set datapath.mtu = %u on %s and restart its agent instead",
                  path_uplink_mtu(&d->to->probe.addr, d->longest), d->from_name, d->to_name, d->longest,
                  d->from_name)
            : json_sprintf("raise the MTU of the WAN, because datapath.mtu cannot be less than %u", mtu_min));
}

static struct direction judge(const struct path_check *check, size_t side, bool is_running)
{
    const struct check_router *sender = path_check_sender(&check->ends[side]);
    struct direction d = {&check->ends[side], &check->ends[1 - side],
                          .sender = sender != NULL ? &sender->result : NULL,
                          .is_receive_only = check->mode == GROUP_MODE_RECEIVE_ONLY};
    const bool is_one_of_several =
        d.from->router_count > 1 && sender != NULL && d.sender->sending == SENDING_YES;
    identity_format(is_one_of_several ? &sender->identity : &d.from->branch, d.from_name);
    identity_format(&d.to->branch, d.to_name);
    for (size_t i = 0; d.sender != NULL && i < d.to->router_count; i++) {
        const struct path_check_result *result = &d.to->routers[i].result;
        if (!result->is_answered)
            continue;
        d.is_key_known = d.sender->spi != 0;
        d.has_key |= result->has_peer_key;
        d.can_record |= result->sending != SENDING_UNABLE;
        d.longest = MAX(d.longest, result->longest);
    }
    if (d.from->acl == CHECK_ACL_NONE)
        conclude(&d, CLEARTEXT, json_string("the ACL does not encrypt this traffic"),
                 json_string("permit it in the group's ACL; see 'ksctl show crypto gdoi ks acl'"));
    else if (d.from->obstacle != CHECK_READY)
        judge_obstacle(&d, d.from, d.from_name);
    else if (d.to->obstacle != CHECK_READY)
        judge_obstacle(&d, d.to, d.to_name);
    else if (is_running)
        conclude(&d, PENDING, json_string("waiting for the agents"), NULL);
    else if (d.sender == NULL || d.sender->sending != SENDING_YES)
        judge_unsent(&d);
    else if (d.longest == 0)
        judge_loss(&d);
    else if (d.longest < d.sender->sent)
        judge_limit(&d);
    else
        conclude(&d, WORKS, json_sprintf("full-size packets of %u bytes arrive", d.longest), NULL);
    return d;
}

/* Null unless one of the two is established. */
static json_t *answer_json(bool is_true, bool is_false)
{
    return is_true || is_false ? json_boolean(!is_false) : json_null();
}

static json_t *direction_json(const struct direction *d)
{
    static const char *const states[] = {"works", "unverified", "limited", "unverified", "broken", "pending"};
    static const char *const shares[] = {"unknown", "none", "part", "all"};
    const bool arrives = d->outcome == WORKS || d->outcome == LIMITED;
    return json_pack(
        "{s:s, s:s, s:s, s:o, s:s, s:o?, s:o?, s:o, s:o?}", "from", d->from_name, "to", d->to_name, "acl",
        shares[d->from->acl], "protected",
        answer_json(d->from->acl == CHECK_ACL_ALL, d->outcome == CLEARTEXT || d->is_receive_only), "state",
        states[d->outcome], "largest_packet", arrives ? json_integer(d->longest) : NULL, "full_size",
        d->sender != NULL && d->sender->sent != 0 ? json_integer(d->sender->sent) : NULL, "detail", d->detail,
        "remedy", d->remedy);
}

static json_t *end_json(const struct check_end *end)
{
    char text[ADDR_TEXT_MAX];
    const struct prefix *hosts = &end->hosts;
    const char *address = hosts->bits == 8 * addr_len(&hosts->addr) ? addr_format(&hosts->addr, text)
                                                                    : prefix_format(hosts, text);
    json_t *routers = json_array();
    for (size_t i = 0; i < end->router_count; i++)
        routers =
            view_append(routers, json_pack("{s:o, s:b}", "identity", view_identity(&end->routers[i].identity),
                                           "answered", end->routers[i].result.id != 0));
    return json_pack("{s:o?, s:s?, s:o?, s:o}", "branch",
                     is_unlocated(end) ? NULL : view_identity(&end->branch), "address",
                     hosts->addr.family != 0 ? address : NULL, "probe_address",
                     end->router_count != 0 ? view_addr(&end->probe.addr) : NULL, "routers", routers);
}

static json_t *summary_json(const struct path_check *check, const struct direction *worst)
{
    static const char *const titles[] = {NULL,     "Not verified", "Size limit", "Not protected",
                                         "Broken", "Running"};
    static const char *const modes[] = {
        [GROUP_MODE_ENCRYPT] = "",
        [GROUP_MODE_PASSIVE] = " The group is in passive mode, so cleartext is accepted too.",
        [GROUP_MODE_RECEIVE_ONLY] = " The group is in receive-only mode, so hosts still send cleartext."};
    bool is_partial = false, is_elsewhere = false;
    if (worst->outcome != WORKS)
        return worst->detail != NULL
                   ? json_sprintf("%s: %s.%s", titles[worst->outcome], json_string_value(worst->detail),
                                  worst->is_receive_only ? modes[check->mode] : "")
                   : NULL;
    for (const struct check_end *end = check->ends; end < check->ends + 2; end++) {
        const struct prefix lan = site_address_lan(&end->probe);
        is_partial |= end->acl != CHECK_ACL_ALL;
        is_elsewhere |= !prefix_covers(&lan, &end->hosts);
    }
    return json_sprintf(
        "Encrypted packets arrive in both directions.%s%s%s",
        is_partial ? " The ACL leaves some protocols, ports or hosts of this pair in cleartext." : "",
        modes[check->mode],
        is_elsewhere ? " A named host is not on the probed LAN, so the route to its network was not tested."
                     : "");
}

json_t *view_path_check(const struct path_check *check, const char *group, uint64_t now_ms)
{
    const bool is_running = path_check_is_running(check, now_ms);
    const struct direction out = judge(check, 0, is_running), back = judge(check, 1, is_running);
    const struct direction *worst = back.outcome > out.outcome ? &back : &out;
    const bool lacks_key = (out.is_key_known && !out.has_key) || (back.is_key_known && !back.has_key);
    json_t *summary = summary_json(check, worst);
    return json_pack("{s:I, s:s, s:o, s:o, s:o, s:o, s:o, s:o, s:[o, o], s:i}", "id", (json_int_t)check->id,
                     "state", is_running ? "running" : "done", "group", view_text(group), "from",
                     end_json(out.from), "to", end_json(out.to), "ok",
                     answer_json(worst->outcome == WORKS, !is_running && worst->outcome > UNVERIFIED),
                     "summary", summary, "shared_key",
                     answer_json(out.is_key_known && back.is_key_known, lacks_key), "directions",
                     direction_json(&out), direction_json(&back), "turns",
                     (int)MAX(1, MAX(out.from->router_count, out.to->router_count)));
}
