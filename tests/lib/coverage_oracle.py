"""Checks the "coverage" field of a reply against the policies before and after the change. It shares no algorithm with the key server.

A member encrypts a packet if the first matching ACL entry is a permit, unless it is an agent and the mode is receive-only. Routers ignore
the mode. The reply must list what changes for either kind of member. Two independent checks apply this
definition: check_packets to random and boundary packets, and check_classes to every class of packets that the selectors can distinguish.

A policy is a dictionary from group identity to Group."""
import functools
import ipaddress
from collections import namedtuple

PORT_PROTOCOLS = (6, 17, 132)
KINDS = ("stops", "starts", "one_way")
ALWAYS_COMPLETE_ENTRIES = 100  # A change that involves fewer ACL entries must be calculated completely.
IPV6 = 1 << 129  # Added to IPv6 addresses, so that both families are disjoint ranges of integers.


class Mismatch(Exception):
    """The reply contradicts the oracle."""


def expect(condition, text):
    if not condition:
        raise Mismatch(text)


def address(number):
    return ipaddress.IPv6Address(number - IPV6) if number >= IPV6 else ipaddress.IPv4Address(number)


class Prefix(namedtuple("Prefix", "first last")):
    @staticmethod
    @functools.cache
    def parse(text):
        network = ipaddress.ip_network(text)
        offset = IPV6 if network.version == 6 else 0
        return Prefix(offset + int(network[0]), offset + int(network[-1]))

    def __str__(self):
        first = address(self.first)
        return f"{first}/{first.max_prefixlen - (self.last - self.first).bit_length()}"

    def has(self, number):
        return self.first <= number <= self.last

    def any(self):
        return ANY[self.first >= IPV6]


ANY = (Prefix.parse("0.0.0.0/0"), Prefix.parse("::/0"))
MULTICAST = (Prefix.parse("224.0.0.0/4"), Prefix.parse("ff00::/8"))


class Packet(namedtuple("Packet", "src dst protocol src_port dst_port")):
    """The ports are 0 if the protocol has none."""

    def __str__(self):
        return f"protocol {self.protocol} from {address(self.src)} port {self.src_port} to {address(self.dst)} port {self.dst_port}"

    def reply(self):
        return Packet(self.dst, self.src, self.protocol, self.dst_port, self.src_port)


class Selector(namedtuple("Selector", "src dst protocol src_port dst_port", defaults=(0, 0, 0))):
    """A protocol or port of 0 matches any."""

    @staticmethod
    def parse(item):
        selector = Selector(Prefix.parse(item["src"]), Prefix.parse(item["dst"]), item["protocol"], item["src_port"], item["dst_port"])
        expect(selector.src.any() == selector.dst.any(), f"a selector mixes address families: {item}")
        return selector

    def mirrored(self):
        return Selector(self.dst, self.src, self.protocol, self.dst_port, self.src_port)

    def matches(self, packet):
        return (self.src.has(packet.src) and self.dst.has(packet.dst) and self.protocol in (0, packet.protocol)
                and self.src_port in (0, packet.src_port) and self.dst_port in (0, packet.dst_port))


Entry = namedtuple("Entry", "permit selector")
Region = namedtuple("Region", "selector exceptions")


class Group(namedtuple("Group", "name mode acl")):
    def on_router(self):
        return self._replace(mode="encrypt") if self.mode == "receive-only" else self

    def encrypts(self, packet):
        return self.mode != "receive-only" and next((entry.permit for entry in self.acl if entry.selector.matches(packet)), False)

    def is_one_way(self, packet):
        multicast = any(prefix.has(packet.src) or prefix.has(packet.dst) for prefix in MULTICAST)
        return not multicast and self.encrypts(packet) and not self.encrypts(packet.reply())


ABSENT = Group(None, None, ())


class Comparison:
    """One group identity before and after the change, with the item that the reply has for it, if any."""

    def __init__(self, old, new, item):
        self.old, self.new, self.item = old, new, item
        self.name = new.name or old.name
        self.accepts_cleartext = old.mode == "encrypt" and new.mode in ("passive", "receive-only")
        self.drops_cleartext = new.mode == "encrypt" and old.mode in ("passive", "receive-only")
        self.regions = {kind: [Region(Selector.parse(region), [Selector.parse(exception) for exception in region["except"]])
                               for region in (item[kind] if item else [])] for kind in KINDS}
        selectors = [entry.selector for entry in old.acl + new.acl]
        for regions in self.regions.values():
            selectors += [selector for region in regions for selector in (region.selector, *region.exceptions)]
        self.selectors = list(dict.fromkeys(selectors))

    def expected(self, encrypted, one_way):
        """Returns the packets that each list may and must include. Both functions map a group to a set of packets, as bits."""
        allowed, newly_one_way = dict.fromkeys(KINDS, 0), 0
        for old, new in {(self.old, self.new), (self.old.on_router(), self.new.on_router())}:
            was, now, unanswered = encrypted(old), encrypted(new), one_way(new)
            allowed["stops"] |= was & ~now
            allowed["starts"] |= now & ~was
            allowed["one_way"] |= unanswered
            newly_one_way |= unanswered & ~one_way(old)
        return allowed, {**allowed, "one_way": newly_one_way}


def comparisons(before, after, coverage):
    """A renumbered group appears twice under one name: as deleted, and as new."""
    items = {(item["group"], item["deleted"]): item for item in coverage["groups"]}
    expect(len(items) == len(coverage["groups"]), "a group is listed twice")
    result = []
    for identity in {**before, **after}:
        old, new = before.get(identity, ABSENT), after.get(identity, ABSENT)
        result.append(Comparison(old, new, items.pop((new.name or old.name, new is ABSENT), None)))
    expect(not items, f"listed as (name, deleted), but no such group: {list(items)}")
    return result


def random_packet(rng, selectors):
    """Returns a packet inside one selector, at its boundary or just outside it. Some fields come from a second selector, to reach overlaps."""
    base = rng.choice(selectors)
    family = base.src.any()
    other = rng.choice(selectors)

    def pick_address(prefix, second):
        if prefix.has(second.first) and rng.random() < 0.5:
            prefix = second
        inside = rng.randint(*prefix)
        number = rng.choice((inside, inside, inside, prefix.first, prefix.last, prefix.first - 1, prefix.last + 1, rng.randint(*family)))
        return number if family.has(number) else inside

    def pick_number(number, second, limit):
        number = number or second
        return rng.choice((number, number, number, number, number - 1, number + 1, rng.randrange(limit))) % limit

    protocol = pick_number(base.protocol, other.protocol, 256)
    ports = (pick_number(base.src_port, other.src_port, 65536), pick_number(base.dst_port, other.dst_port, 65536))
    packet = Packet(pick_address(base.src, other.src), pick_address(base.dst, other.dst), protocol,
                    *(ports if protocol in PORT_PROTOCOLS else (0, 0)))
    return packet.reply() if rng.random() < 0.2 else packet


def check_packets(before, after, coverage, rng, count):
    """Evaluates count packets for each group that changed or is listed."""
    for group in comparisons(before, after, coverage):
        if group.old == group.new and not group.item:
            continue
        for _ in range(count):
            packet = random_packet(rng, group.selectors)
            allowed, required = group.expected(lambda g: int(g.encrypts(packet)), lambda g: int(g.is_one_way(packet)))
            for kind, regions in group.regions.items():
                if any(region.selector.matches(packet) and not any(e.matches(packet) for e in region.exceptions) for region in regions):
                    expect(allowed[kind], f"group {group.name}: {kind} wrongly includes {packet}")
                else:
                    expect(not (required[kind] and coverage["complete"]), f"group {group.name}: {kind} omits {packet}")


class Classes:
    """All classes of packets that some selectors and their mirror images distinguish. A set of classes is an integer with one bit for each.

    A class is a source address, a destination address and a service (protocol and ports), each represented by one value."""

    def __init__(self, selectors):
        prefixes = {*ANY, *MULTICAST, *(s.src for s in selectors), *(s.dst for s in selectors)}
        boundaries = sorted({p.first for p in prefixes} | {p.last + 1 for p in prefixes if p.last != p.any().last})
        self.addresses = list({frozenset(p for p in prefixes if p.has(number)): number for number in boundaries}.values())
        self.services = []
        for protocol in sorted({0, *PORT_PROTOCOLS, *(s.protocol for s in selectors)}):  # 0 represents every value that no selector names.
            ports = {0}
            if protocol in PORT_PROTOCOLS:
                ports.update(port for s in selectors if s.protocol in (0, protocol) for port in (s.src_port, s.dst_port))
            self.services += [(protocol, src_port, dst_port) for src_port in sorted(ports) for dst_port in sorted(ports)]
        size = len(self.addresses)
        self.sources = {p: self._bits([p.has(a) for a in self.addresses], size, len(self.services)) for p in prefixes}
        self.destinations = {p: self._bits([p.has(a) for a in self.addresses], 1, size * len(self.services)) for p in prefixes}
        self.by_service = {}

    @staticmethod
    def _bits(flags, width, repeats):
        """Returns the bit pattern that has width bits for each flag, repeated."""
        pattern = int("".join("01"[flag] * width for flag in reversed(flags)), 2)
        period = len(flags) * width
        for doubling in range(repeats.bit_length()):
            pattern |= pattern << (period << doubling)
        return pattern & ((1 << period * repeats) - 1)

    def matching(self, selector):
        wanted = selector[2:]
        if wanted not in self.by_service:
            flags = [all(want in (0, value) for want, value in zip(wanted, service)) for service in self.services]
            self.by_service[wanted] = self._bits(flags, len(self.addresses) ** 2, 1)
        return self.sources[selector.src] & self.destinations[selector.dst] & self.by_service[wanted]

    def in_region(self, region):
        bits = self.matching(region.selector)
        for exception in region.exceptions:
            bits ^= bits & self.matching(exception)
        return bits

    def encrypted(self, group, replies=False):
        bits = 0
        for entry in reversed(group.acl if group.mode != "receive-only" else ()):
            matching = self.matching(entry.selector.mirrored() if replies else entry.selector)
            bits = bits | matching if entry.permit else bits & ~matching
        return bits

    def one_way(self, group):
        bits = self.encrypted(group) & ~self.encrypted(group, replies=True)
        for prefix in MULTICAST:
            bits &= ~(self.sources[prefix] | self.destinations[prefix])
        return bits

    def expect_none(self, bits, text):
        if bits:
            rest, dst = divmod(bits.bit_length() - 1, len(self.addresses))
            service, src = divmod(rest, len(self.addresses))
            raise Mismatch(f"{text} {Packet(self.addresses[src], self.addresses[dst], *self.services[service])}")


def check_group(group, complete):
    """Returns whether the group loses protection."""
    classes = Classes(group.selectors)
    allowed, required = group.expected(classes.encrypted, classes.one_way)
    for kind, regions in group.regions.items():
        listed = 0
        routers_only = (group.old if kind == "stops" else group.new).mode == "receive-only"
        for index, region in enumerate(regions):
            bits = classes.in_region(region)
            expect(bits, f"group {group.name}: {kind}[{index}] is empty")
            expect(group.item[kind][index]["text"], f"group {group.name}: {kind}[{index}] has no text")
            expect(("ignore receive-only" in group.item[kind][index]["text"]) == routers_only,
                   f"group {group.name}: {kind}[{index}] names the wrong members")
            listed |= bits
        classes.expect_none(listed & ~allowed[kind], f"group {group.name}: {kind} wrongly includes")
        if complete:
            classes.expect_none(required[kind] & ~listed, f"group {group.name}: {kind} omits")
    for flag in ("accepts_cleartext", "drops_cleartext"):
        reported = bool(group.item) and group.item[flag]
        expect(reported == getattr(group, flag), f"group {group.name}: {flag} is {reported}")
    if complete and group.item:
        expect(allowed["stops"] or allowed["starts"] or group.accepts_cleartext or group.drops_cleartext,
               f"group {group.name} is listed without a difference")
    return bool(allowed["stops"]) or group.accepts_cleartext


def check_classes(before, after, coverage):
    """Checks the regions and the flags exactly."""
    groups = [group for group in comparisons(before, after, coverage) if group.old != group.new or group.item]
    loses = any([check_group(group, coverage["complete"]) for group in groups])
    if coverage["complete"]:
        expect(coverage["loses_protection"] == loses, f"loses_protection is {coverage['loses_protection']}")
    else:
        entries = sum(len(group.old.acl) + len(group.new.acl) for group in groups)
        expect(entries >= ALWAYS_COMPLETE_ENTRIES, f"the result is incomplete with only {entries} entries")
        expect(coverage["loses_protection"] or not loses, "an incomplete result hides a loss of protection")
