"""coverage.py SOCKET SEED CHANGES - makes random policy changes through every route, and checks the coverage in each reply with the oracle.

It also corrupts correct replies, to show that the oracle rejects them."""
import copy
import http.client
import json
import random
import socket
import sys
import time
from collections import Counter, namedtuple

from coverage_acls import edited, large_acl, small_acl
from coverage_oracle import ALWAYS_COMPLETE_ENTRIES, KINDS, Entry, Group, Mismatch, Prefix, Selector, check_classes, check_packets, expect

PACKETS = 100  # per changed group and reply
PREVIEWS = 2  # additional dry runs per change
MUTANTS = 25  # per kind of corruption
DEADLINE_S = 60
GROUPS_MAX = 64
NAMES = [f"G{n}" for n in range(1, 7)]
IDENTITIES = (0, 1, 2, 3, 2147483647, "0.0.0.1", "10.0.0.1", "vpn.example")
MODES = ("encrypt", "encrypt", "encrypt", "passive", "receive-only")
PROTOCOL_NUMBERS = {"icmp": 1, "tcp": 6, "udp": 17, "ospf": 89, "sctp": 132}

# "after" is the resulting policy, or None if the key server decides it.
Change = namedtuple("Change", "label method path body after")


def acl_json(acl):
    return [{"action": "permit" if permit else "deny", "src": str(selector.src), "dst": str(selector.dst),
             **{field: getattr(selector, field) for field in Selector._fields[2:] if getattr(selector, field)}} for permit, selector in acl]


def group_json(identity, group):
    return {"name": group.name, "identity": identity, "server_address": "127.0.0.1", "mode": group.mode, "policy": acl_json(group.acl)}


def policy_json(policy):
    return {"groups": [group_json(*item) for item in policy.items()]}


def parse_entry(item):
    protocol = item.get("protocol", 0)
    return Entry(item.get("action", "permit") == "permit",
                 Selector.parse({"src_port": 0, "dst_port": 0, **item, "protocol": int(PROTOCOL_NUMBERS.get(protocol, protocol))}))


class Server:
    def __init__(self, path):
        self.path = path
        self.last_event = self.last_record = 0
        self.read_policy()

    def request(self, method, path, body=None):
        connection = http.client.HTTPConnection("localhost")
        with socket.socket(socket.AF_UNIX) as connection.sock:
            connection.sock.settimeout(DEADLINE_S)
            connection.sock.connect(self.path)
            headers = {} if method == "GET" else {"Content-Type": "application/json", "If-Match": f'"{self.revision}"'}
            connection.request(method, path, None if body is None else json.dumps(body), headers)
            response = connection.getresponse()
            reply = json.load(response)
        expect(response.status in (200, 201), f"{method} {path}: {reply}")
        return reply

    def read_policy(self):
        reply = self.request("GET", "/v1/policy")
        self.revision = reply["revision"]
        self.policy = {g["identity"]: Group(g["name"], g.get("mode", "encrypt"), tuple(map(parse_entry, g["policy"]))) for g in reply["groups"]}

    def new_events(self):
        events = self.request("GET", f"/v1/events?after={self.last_event}&limit=512")["events"]
        self.last_event = events[-1]["seq"] if events else self.last_event
        return [event["name"] for event in events]

    def new_audit_text(self):
        """Waits for the record of the last change's outcome, and returns the text of all records since the previous call."""
        deadline = time.monotonic() + DEADLINE_S
        while True:
            records = self.request("GET", f"/v1/audit?after={self.last_record}&limit=1000")["records"]
            if records and records[-1]["kind"] == "done":
                self.last_record = records[-1]["number"]
                return "\n".join(record["text"] for record in records)
            expect(time.monotonic() < deadline, "the audit log has no outcome of the change")
            time.sleep(0.01)


def next_acl(rng, acl):
    if rng.random() < 0.25:
        return small_acl(rng)
    for _ in range(rng.choice((1, 1, 2, 4))):
        acl = edited(rng, acl)
    return acl


def acl_change(policy, identity, acl, label="PUT ACL"):
    group = policy[identity]
    return Change(label, "PUT", f"/v1/policy/groups/{group.name}/acl", {"entries": acl_json(acl)}, {**policy, identity: group._replace(acl=acl)})


def policy_change(rng, policy):
    """Changes several groups at once. Names and identities may move between groups."""
    groups = [(identity, group._replace(acl=next_acl(rng, group.acl), mode=rng.choice((group.mode, rng.choice(MODES)))))
              if rng.random() < 0.6 else (identity, group) for identity, group in policy.items() if rng.random() < 0.85]
    if rng.random() < 0.3:
        groups = [(identity, group._replace(name=name)) for (identity, group), name in zip(groups, rng.sample(NAMES, len(groups)))]
    if rng.random() < 0.2:
        groups = [(identity, group) for (_, group), identity in zip(groups, rng.sample(IDENTITIES, len(groups)))]
    rng.shuffle(groups)
    return Change("PUT policy", "PUT", "/v1/policy", policy_json(dict(groups)), dict(groups))


def random_changes(rng, server):
    """Returns one possible change of each kind."""
    policy = server.policy
    free_names = [name for name in NAMES if name not in [group.name for group in policy.values()]]
    free_identity = rng.choice([identity for identity in IDENTITIES if identity not in policy])
    changes = []
    if free_names:
        new = Group(rng.choice(free_names), rng.choice(MODES), small_acl(rng))
        changes.append(Change("add group", "PUT", f"/v1/policy/groups/{new.name}", group_json(free_identity, new), {**policy, free_identity: new}))
    if server.revision > 2:
        changes.append(Change("undo", "POST", "/v1/policy/undo", {"revision": server.revision}, None))
        changes.append(Change("rollback", "POST", "/v1/policy/rollback", {"revision": max(2, server.revision - rng.randint(1, 5))}, None))
    if not policy:
        return changes
    identity, group = rng.choice(list(policy.items()))
    others = {key: value for key, value in policy.items() if key != identity}
    path = f"/v1/policy/groups/{group.name}"
    acl, mode = next_acl(rng, group.acl), rng.choice(MODES[2:])
    replaced = Group(group.name, rng.choice(MODES), acl)
    if free_names:
        changes.append(Change("rename", "PATCH", path, {"name": new.name}, {**policy, identity: group._replace(name=new.name)}))
    return changes + [
        policy_change(rng, policy),
        acl_change(policy, identity, acl),
        Change("PATCH policy", "PATCH", "/v1/policy", {"groups": {group.name: {"policy": acl_json(acl)}}},
               {**policy, identity: group._replace(acl=acl)}),
        Change("PUT group", "PUT", path, group_json(identity, replaced), {**policy, identity: replaced}),
        Change("mode", "PATCH", path, {"mode": mode}, {**policy, identity: group._replace(mode=mode)}),
        Change("renumber", "PATCH", path, {"identity": free_identity}, {**others, free_identity: group}),
        Change("DELETE group", "DELETE", path, None, others),
        Change("DELETE ACL", "DELETE", path + "/acl", None, None)]


def corruptions(rng, coverage):
    """Yields the name of each applicable corruption, with a corrupted copy of the coverage."""
    def regions(c, kinds=KINDS[:2]):
        return [group[kind] for group in c["groups"] for kind in kinds if group[kind]]

    def exceptions(c):
        return [region["except"] for items in regions(c) for region in items if region["except"]]

    def drop(items):
        items.pop(rng.randrange(len(items)))

    def widen(items):
        region = rng.choice(items)
        region.update(dict.fromkeys(("src", "dst"), str(Prefix.parse(region["src"]).any())), protocol=0, src_port=0, dst_port=0)

    for name, targets, corrupt in (
            ("dropped region", regions, drop),
            ("dropped exception", exceptions, drop),
            ("widened region", regions, widen),
            ("dropped one-way regions", lambda c: regions(c, ["one_way"]), list.clear),
            ("dropped group", lambda c: [c["groups"]] if c["groups"] else [], drop),
            ("empty region", regions, lambda items: items.append({**items[0], "except": [items[0]]})),
            ("inverted accepts_cleartext", lambda c: c["groups"], lambda g: g.update(accepts_cleartext=not g["accepts_cleartext"])),
            ("inverted loses_protection", lambda c: [c], lambda c: c.update(loses_protection=not c["loses_protection"]))):
        if targets(coverage):
            mutant = copy.deepcopy(coverage)
            corrupt(rng.choice(targets(mutant)))
            yield name, mutant


# These corruptions can leave a reply correct, because regions and exceptions may overlap. The others are always wrong.
SOMETIMES_HARMLESS = ("dropped region", "dropped exception", "widened region", "dropped one-way regions")
ALWAYS_WRONG = ("dropped group", "empty region", "inverted accepts_cleartext", "inverted loses_protection")


def rejects(check, *arguments):
    try:
        check(*arguments)
    except Mismatch:
        return True
    return False


class Test:
    def __init__(self, server, seed):
        self.server = server
        self.rng = random.Random(seed)
        self.check_rng = random.Random(seed)  # Separate, so that the sequence of changes does not depend on the replies.
        self.seen, self.mutants, self.rejected_by_classes, self.rejected_by_packets = Counter(), Counter(), Counter(), Counter()

    def check_reply(self, before, after, reply):
        coverage = reply["coverage"]
        check_packets(before, after, coverage, self.check_rng, PACKETS)
        check_classes(before, after, coverage)
        warned = any(warning["code"] == "protection-lost" for warning in reply["warnings"])
        expect(warned == coverage["loses_protection"], f"the protection-lost warning is {'present' if warned else 'missing'}")
        expect(coverage["summary"] or not warned, "protection is lost, but the summary is empty")
        self.seen.update(["replies", "loss" if warned else "no loss", "complete" if coverage["complete"] else "incomplete"])
        self.seen.update(key for group in coverage["groups"] for key in (*KINDS, "deleted", "accepts_cleartext", "drops_cleartext") if group[key])
        if sum(len(group.acl) for group in (*before.values(), *after.values())) < ALWAYS_COMPLETE_ENTRIES:
            self.try_mutants(before, after, coverage)

    def try_mutants(self, before, after, coverage):
        if min(self.mutants[name] for name in SOMETIMES_HARMLESS + ALWAYS_WRONG) == MUTANTS:
            return
        for name, mutant in corruptions(self.check_rng, coverage):
            if self.mutants[name] < MUTANTS:
                by_classes = rejects(check_classes, before, after, mutant)
                by_packets = name in SOMETIMES_HARMLESS and rejects(check_packets, before, after, mutant, self.check_rng, PACKETS)
                expect(by_classes or not (by_packets or name in ALWAYS_WRONG), f"the exact check accepts a corrupted reply: {name}")
                self.mutants[name] += 1
                self.rejected_by_classes[name] += by_classes
                self.rejected_by_packets[name] += by_packets

    def check_records(self, coverage):
        audit = self.server.new_audit_text()
        logged = "POLICY_PROTECTION_LOST" in self.server.new_events()
        expect(logged == coverage["loses_protection"], f"POLICY_PROTECTION_LOST was {'logged' if logged else 'not logged'}")
        for line in coverage["summary"] if coverage["loses_protection"] else []:
            expect(line in audit, f"the audit log lacks the line '{line}'. It has: {audit}")
        if coverage["loses_protection"]:
            expect(f"\n{coverage['summary'][0]}" in audit, f"the outcome does not begin with the effect on traffic: {audit}")

    def run(self, change, apply=True):
        server, before, after, preview = self.server, self.server.policy, change.after, {}
        try:
            preview = server.request(change.method, change.path + "?dry_run=true", change.body)
            if apply:
                expect("POLICY_PROTECTION_LOST" not in server.new_events(), "a dry run logged POLICY_PROTECTION_LOST")
                reply = server.request(change.method, change.path + "?readmit=true", change.body)
                server.read_policy()
                expect(after in (None, server.policy), f"the stored policy is not the requested one: {policy_json(server.policy)}")
                after = server.policy
                expect(reply["coverage"] == preview["coverage"], f"the real change differs from the dry run: {reply['coverage']}")
                expect(reply["warnings"] == preview["warnings"], f"the warnings differ from the dry run: {reply['warnings']}")
            self.check_reply(before, after, preview)
            if apply:
                self.check_records(reply["coverage"])
        except Mismatch:
            print(f"# before: {json.dumps(policy_json(before))}\n# request: {change.method} {change.path} {json.dumps(change.body)}")
            print(f"# coverage: {json.dumps(preview.get('coverage'))}")
            raise
        self.seen[change.label] += 1

    def replace_policy(self, policy):
        self.run(Change("PUT policy", "PUT", "/v1/policy", policy_json(policy), policy))

    def small_changes(self, count):
        for _ in range(count):
            policy = self.server.policy
            for identity in self.rng.choices(list(policy), k=PREVIEWS) if policy else []:
                self.run(acl_change(policy, identity, next_acl(self.rng, policy[identity].acl)), apply=False)
            self.run(self.rng.choice(random_changes(self.rng, self.server)))

    def large_changes(self):
        acl = large_acl(self.rng)
        self.replace_policy({1: Group("G1", "encrypt", acl)})
        for _ in range(PREVIEWS):
            self.run(acl_change(self.server.policy, 1, edited(self.rng, acl), "large ACL"), apply=False)
        self.run(acl_change(self.server.policy, 1, large_acl(self.rng), "large ACL"))
        # Deleting this many groups gives a long summary, which the audit log must hold in full.
        self.replace_policy({n: Group(f"{n}-" + "long-name-" * 2, "encrypt", small_acl(self.rng)) for n in range(GROUPS_MAX)})
        self.replace_policy({})

    def limits(self):
        """Neither the length of the summary nor the budget of comparisons may hide a loss or invent one."""
        def permit(src, dst="10.0.0.0/8"):
            return (Entry(True, Selector(Prefix.parse(src), Prefix.parse(dst))),)

        def groups(count, acl):
            return {n: Group(f"G{n}", "encrypt", acl) for n in range(count)}

        def preview(policy):
            return self.server.request("PUT", "/v1/policy?dry_run=true", policy_json(policy))["coverage"]

        def install(policy):
            self.server.request("PUT", "/v1/policy?readmit=true", policy_json(policy))
            self.server.read_policy()

        everywhere, wide = Prefix.parse("0.0.0.0/0"), permit("10.0.0.0/7")
        denies = tuple(Entry(False, Selector(everywhere, everywhere, 6, 0, 100 + n)) for n in range(50))
        permits = sum((permit(f"10.{n}.0.0/16") for n in range(100)), ())
        install(groups(1, permits[:5] + permit("172.16.0.0/12")))
        expect("172.16.0.0/12" in preview({})["summary"][0], "the summary does not begin with the widest region")
        for count, head, tail in ((1, denies, permits), (GROUPS_MAX, denies[:10], permits[:30])):
            install(groups(count, head + tail))
            for name, acl in (("appending a permit", head + tail + wide), ("merging permits", head + wide), ("removing a deny", head[1:] + tail)):
                expect(not preview(groups(count, acl))["loses_protection"], f"{name} in {count} groups is reported as a loss")
        coverage = preview(groups(GROUPS_MAX - 1, head[::-1] + tail[::-1]))
        expect(not coverage["complete"], "reordering all groups no longer exhausts the budget")
        expect(any(group["deleted"] and group["stops"] for group in coverage["groups"]), "other groups hide the traffic of a deleted group")

    def check_totals(self):
        """Fails if the run was too uniform to show anything."""
        print("# " + ", ".join(f"{name}: {count}" for name, count in sorted(self.seen.items())))
        for name in (*KINDS, "deleted", "accepts_cleartext", "loss", "no loss", "add group", "undo", "rollback", "rename", "PUT policy", "PUT ACL",
                     "PATCH policy", "PUT group", "mode", "renumber", "DELETE group", "DELETE ACL", "drops_cleartext"):
            expect(self.seen[name], f"no case of: {name}")
        for name in SOMETIMES_HARMLESS + ALWAYS_WRONG:
            exact, sampled = self.rejected_by_classes[name], self.rejected_by_packets[name]
            print(f"# {name}: {exact} of {self.mutants[name]} rejected" + (f", {sampled} also by packets" if name in SOMETIMES_HARMLESS else ""))
            expect(exact > MUTANTS // 2 and (sampled or name in ALWAYS_WRONG), f"too few corrupted replies were rejected: {name}")


def main():
    path, seed, count = sys.argv[1], int(sys.argv[2]), int(sys.argv[3])
    print(f"# to repeat: tests/e2e/api/coverage.sh {seed} {count}")
    test = Test(Server(path), seed)
    try:
        test.small_changes(count)
        for _ in range(1 + count // 500):
            test.large_changes()
        test.limits()
        test.check_totals()
    except Mismatch as mismatch:
        sys.exit(f"NOT OK - {mismatch}")


main()
