"""Generates valid ACLs, and small edits of them, from few enough addresses and ports that entries overlap. See coverage_oracle.py for the types."""
from coverage_oracle import ANY, PORT_PROTOCOLS, Entry, Prefix, Selector

ENTRIES_MAX = 256
PREFIXES = {family: [Prefix.parse(text) for text in texts.split()] for family, texts in zip(ANY, (
    "0.0.0.0/0 0.0.0.0/1 128.0.0.0/1 0.0.0.0/32 10.0.0.0/8 10.0.0.0/9 10.128.0.0/9 10.0.0.0/30 10.0.0.0/31 10.0.0.2/31 10.0.0.2/32 10.0.0.3/32 "
    "192.168.0.0/15 192.168.0.0/16 192.169.0.0/16 192.168.1.0/24 224.0.0.0/3 224.0.0.0/4 240.0.0.0/4 239.1.1.1/32 255.255.255.255/32",
    "::/0 ::/1 8000::/1 ::/128 ::ffff:a00:0/104 a00::/8 2001:db8::/32 2001:db8::/33 2001:db8:8000::/33 2001:db8::/63 2001:db8::/64 2001:db8::/65 "
    "2001:db8:0:1::/64 2001:db8::/127 2001:db8::/128 2001:db8::1/128 e000::/4 fe00::/7 fe00::/8 ff00::/8 ff02::5/128"))}
PROTOCOLS = (0, 0, 0, 0, 0, 6, 6, 6, 17, 17, 132, 1, 89, 255)
PORTS = (0, 0, 0, 1, 848, 849, 65535)


def covers(outer, inner):
    return (all(a.has(b.first) and a.has(b.last) for a, b in zip(outer[:2], inner[:2]))
            and all(a in (0, b) for a, b in zip(outer[2:], inner[2:])))


def valid(entries):
    """Removes what the key server rejects: a duplicate, or an entry that an earlier one covers with the opposite action. Ensures a permit."""
    acl = []
    for entry in entries:
        if len(acl) < ENTRIES_MAX and not any(e == entry or (e.permit != entry.permit and covers(e.selector, entry.selector)) for e in acl):
            acl.append(entry)
    return tuple(acl) if any(entry.permit for entry in acl) else (Entry(True, acl[0].selector),)


def service(rng):
    protocol = rng.choice(PROTOCOLS)
    return (protocol, rng.choice(PORTS), rng.choice(PORTS)) if protocol in PORT_PROTOCOLS else (protocol, 0, 0)


def halves(prefix):
    middle = (prefix.first + prefix.last) // 2
    return [Prefix(prefix.first, middle), Prefix(middle + 1, prefix.last)] if prefix.first != prefix.last else [prefix]


def small_acl(rng):
    pools = []
    for family in rng.choice((ANY[:1], ANY[:1], ANY[1:], ANY)):
        start = rng.randrange(len(PREFIXES[family]) - 2)  # Neighbours in the list are nested or adjacent.
        pools.append([family, rng.choice(PREFIXES[family]), *PREFIXES[family][start:start + 5]])
    entries = []
    for _ in range(rng.choice((1, 2, 3, 5, 8, 12))):
        entry = Entry(rng.random() < 0.6, Selector(*rng.choices(rng.choice(pools), k=2), *service(rng)))
        entries += [entry, Entry(entry.permit, entry.selector.mirrored())] if rng.random() < 0.3 else [entry]
    return valid(entries)


def large_acl(rng):
    """Returns ENTRIES_MAX entries, in which narrow sources cross narrow destinations."""
    networks = [Prefix.parse(f"10.{n}.0.0/16") for n in range(48)]
    wide = [Prefix.parse(text) for text in ("10.0.0.0/8", "10.0.0.0/11", "10.0.0.0/12", "10.16.0.0/12", "10.32.0.0/12")]
    selectors = [Selector(*pair, *ports) for narrow in networks for other in wide for pair in ((narrow, other), (other, narrow))
                 for ports in ((6, 0, 848), (6, 848, 0), (17, 0, 0))]
    entries = [Entry(rng.random() < 0.5, selector) for selector in rng.sample(selectors, 2 * ENTRIES_MAX)]
    return valid(valid(entries)[:ENTRIES_MAX - 1] + (Entry(True, Selector(ANY[0], ANY[0])),))


def edited(rng, acl):
    """Returns the ACL after one edit of the kind that an operator makes. Some edits leave the coverage unchanged."""
    entries = list(acl)
    index = rng.randrange(len(entries))
    permit, selector = entry = entries[index]
    side = rng.choice(("src", "dst"))
    prefix = getattr(selector, side)
    size = prefix.last - prefix.first + 1

    def with_prefix(new, action=permit):
        return Entry(action, selector._replace(**{side: new}))

    sibling = prefix if prefix in ANY else Prefix(prefix.first ^ size, prefix.last ^ size)
    split = [with_prefix(half) for half in halves(prefix)]
    replacement = rng.choice((
        [with_prefix(sibling)],
        [with_prefix(rng.choice(PREFIXES[prefix.any()]))],
        [Entry(permit, Selector(selector.src, selector.dst, *service(rng)))],
        [Entry(not permit, selector)],
        [Entry(permit, selector.mirrored())],
        [entry, Entry(permit, selector.mirrored())],
        split,
        split[:1],
        [with_prefix(rng.choice(halves(prefix)), not permit), entry],
        [with_prefix(half, not permit) for half in halves(prefix)] + [entry],
        [Entry(not permit, Selector(selector.src, selector.dst, *service(rng))), entry],
        [entry, Entry(True, Selector(prefix.any(), prefix.any()))],
        [],
        None))
    if replacement is None:
        entries.insert(rng.randrange(len(entries)), entries.pop(index))
    else:
        entries[index:index + 1] = replacement
    return valid(entries or acl)
