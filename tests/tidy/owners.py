"""owners.py ROOT - checks that each part of struct cluster is written only by the files that own it.

The parts are the structs that DIRECTORIES define and that can be reached from struct cluster. A struct in
X.h belongs to X.c unless OWNERS says otherwise. A write is an assignment, an increment, a decrement, or the
destination of one of WRITING_CALLS. The check follows pointers by their declared types, but not an address
that is passed to any other function. It ends by proving that it finds planted mistakes.
"""
import re
import sys
from pathlib import Path

DIRECTORIES = "node replication rollback services driver status recovery".split()
WRITING_CALLS = "memcpy|memmove|memset|snprintf|secret_wipe"
INITIALIZERS = ["lifecycle", "loader"]  # These open and close the whole cluster, and may write any part.
OWNERS_MAX = 3

# "STRUCT" or "STRUCT.FIELD FIELD...": the files that may write it. A field's row overrides its struct's row.
OWNERS = {
    "cluster.options": "own_address rejoin",
    "cluster.phase loop": "driver",
    "cluster.failure": "fatal",
    "cluster.heartbeat_due_ms": "peers driver",
    "cluster.state applied_index": "applier snapshots",
    "cluster.data_key has_data_key": "key_transfer",
    "cluster.term_start_index": "raft_update",
    "cluster.settled_term lost_entries": "history",
    "cluster.level_heard": "heartbeat",
    "cluster.conditions was_ready": "conditions",
    "cluster.was_diverged": "state_check",
    "clock_mark": "clock_mark timekeeper",
    "cluster_clock.trust": "cluster_clock timekeeper",
    # The peer table: which servers it holds, and then what is known about each.
    "peers": "peer_list peers_file",
    "peers.stale": "peers peer_list",
    "peer": "peer_list peers_file",
    "peer.connected connected_ms closed_ms stopped answered_ms last_byte_ms": "connections",
    "peer.applied_index commit_index healthy_ms intact rolled_back version sync_ms mark": "heartbeat",
    "peer.snapshot_received snapshot_total unreachable_ms unreachable_logged too_old": "heartbeat",
    "peer.wall": "clock_check",
    "peer.mismatch_index": "state_check",
    "confirmation": "heartbeat",
    # These describe one connection, so connections.c writes them too.
    "peer.has_heartbeat heard_ms leads": "heartbeat connections",
    "peer.level": "heartbeat connections peers",
    "location": "location connections",
    "rtt_meter.peer_stamp": "timing connections",
    # One component adds and advances each kind of request, and pending.c ends it.
    "proposal": "proposals",
    "proposals": "proposals pending",
    "forward": "forwarding pending",
    "forwards": "forwarding pending",
    "handover": "leadership pending",
    "step_down": "leadership pending",
    "removal_request": "removal_request pending",
    "pending.maintenance": "maintenance pending",
    # The state of the later modules.
    "replication.meta": "term_gate history",
    "replication.role leader_since_ms": "raft_update",
    "log_position": "log_mark history",
    "services.node_request_due_ms": "peer_list",
    "services.key_request_due_ms": "key_transfer connections",
    "services.removal_number": "removal_request",
    "services.removed_ms": "removed",
    "driver.own_row_proposed": "maintenance",
}

PATH = r"\b(\w+)(?:\([^()\n]*\))?((?:(?:->|\.)\w+|\[(?:[^][\n]|\[[^]]*\])*\])*)"
# This is a lookahead, so that it also finds a write inside the index or arguments of another.
WRITE = re.compile(rf"(?<![.>*])(?=(\*?){PATH}\)?\s*(?:(?:[-+*/%|&^]|<<|>>)?=(?!=)|\+\+|--))")
PREFIXED_WRITE = re.compile(rf"(?:\+\+|--|\b(?:{WRITING_CALLS})\((?:&|(?=(\w)))){PATH}")
ALIAS = re.compile(rf"(?<!const )struct \w+ \*\w+ = &(){PATH}")
DECLARATION = re.compile(r"\bstruct (\w+)\s+(\*?)(\w+)")


def without_comments(text):
    """Blanks comments and literals, and keeps the line numbers."""
    pattern = r"""/\*.*?\*/|"(?:\\.|[^"\\\n])*"|'(?:\\.|[^'\\\n])'"""
    return re.sub(pattern, lambda match: "\n" * match[0].count("\n"), text, flags=re.S)


def find_parts(headers):
    """Returns {struct: (header name, {field: its struct type or None})} for the parts of struct cluster."""
    structs = {}
    for path, text in headers.items():
        for name, body in re.findall(r"^struct (\w+) \{(.*?)^\};", text, re.M | re.S):
            fields = {}
            for member in re.sub(r"\[.*?\]|\)\(.*?\)", "", body).split(";"):
                kind = re.search(r"struct (\w+)", member)
                fields.update((field, kind and kind[1]) for field in re.findall(r"(\w+)(?:,|$)", member))
            structs[name] = (Path(path).stem, fields)
    parts, queue = {}, ["cluster"]
    for name in queue:
        if name in structs and name not in parts:
            parts[name] = structs[name]
            queue.extend(structs[name][1].values())
    return parts


def find_writes(text, parts, return_types):
    """Yields (line, struct, field) for each write to a part. The field is None if all of it is written."""
    declarations = list(DECLARATION.finditer(text))
    for write in [*WRITE.finditer(text), *PREFIXED_WRITE.finditer(text), *ALIAS.finditer(text)]:
        dereferenced, name, path = write.groups()
        function_start = text.rfind("\n}\n", 0, write.start())
        declared = [d for d in declarations if d[3] == name and function_start < d.start() < write.start(2)]
        if declared and (not declared[-1][2] and "->" not in path or declared[-1].start(3) == write.start(2)):
            continue  # This is a local copy, or the declaration itself.
        kind = declared[-1][1] if declared else return_types.get(name)
        if kind not in parts or not (path or dereferenced):
            continue
        for field in re.findall(r"\w+", re.sub(r"\[(?:[^][]|\[[^]]*\])*\]", "", path)):
            if parts[kind][1].get(field) not in parts:
                break
            kind = parts[kind][1][field]
        else:
            field = None
        # A writable pointer to a struct that is not a part cannot be followed, so it counts as a write.
        if write.re is not ALIAS or field:
            yield text.count("\n", 0, write.start()) + 1, kind, field


def check(sources, owners):
    """Yields a message for each mistake in the sources or in the table of owners."""
    headers = {path: text for path, text in sources.items() if path.endswith(".h")}
    files = {path: text for path, text in sources.items() if path.endswith(".c")}
    parts = find_parts(headers)
    rules = {}
    for key, names in owners.items():
        struct, _, fields = key.partition(".")
        rules.update(((struct, field), names.split()) for field in fields.split() or [None])
    for (struct, field), names in rules.items():
        if struct not in parts or (field and field not in parts[struct][1]):
            yield f"the listed part {struct}.{field or '*'} does not exist"
        if len(names) > OWNERS_MAX:
            yield f"{struct}.{field or '*'} has too many owners"
    for name in sorted(set(INITIALIZERS).union(*rules.values()) - {Path(path).stem for path in files}):
        yield f"the listed file {name}.c does not exist"
    for directory in DIRECTORIES:
        if not any(path.startswith(f"cluster/{directory}/") for path in files):
            yield f"the listed directory {directory} does not exist"

    prototypes = "\n".join(headers.values())
    for path, text in files.items():
        functions = re.findall(r"struct (\w+) \*(\w+)\(", prototypes + text)
        for line, struct, field in find_writes(text, parts, {name: kind for kind, name in functions}):
            allowed = rules.get((struct, field)) or rules.get((struct, None)) or [parts[struct][0]]
            if Path(path).stem not in allowed + INITIALIZERS:
                yield f"{path}:{line}: writes {struct}.{field or '*'}, which belongs to {', '.join(allowed)}"


def self_test(sources):
    # Only the planted file has any code, which keeps each run short.
    empty = {path: text if path.endswith(".h") else "" for path, text in sources.items()}

    def expect(count, code="", file="services/planted", extra_owners=()):
        planted = {f"cluster/{file}.c": f"void f(struct cluster *c, struct peer *p)\n{{\n{code}\n}}\n"}
        found = list(check(empty | planted, OWNERS | dict(extra_owners)))
        if len(found) != count:
            sys.exit(f"self-test: expected {count} findings for {code or extra_owners} in {file}: {found}")

    for directory in DIRECTORIES:
        expect(1, "c->services->leadership.hold_until_ms = 0;", f"{directory}/planted")
    expect(0, "c->services->leadership.hold_until_ms = 0;", "services/leadership")
    expect(1, "c->conditions |= 1;")
    expect(1, "c->peers.count++;")
    expect(1, "--c->peers.count;")
    expect(1, "c->peers.list[order[i]].connected = true;")
    expect(1, "p->location.answered = true;")
    expect(2, "c->peers.list[c->peers.count++] = other;")
    expect(1, "struct wal_meta *meta = &c->replication->meta;")
    expect(1, "*p = other;")
    expect(1, "struct snapshots *s = &c->replication->snapshots; s->index = 1;")
    expect(1, "pending_forward(c, 0)->sent_ms = 0;")
    expect(1, "memcpy(p->id, id, 16);")
    expect(1, "memset(&c->pending.handover, 0, 8);")
    expect(0, "struct peer copy = *p; copy.level = c->peers.count == 1; p++;")
    expect(1, extra_owners={"missing": "peers"})
    expect(1, extra_owners={"peer.missing": "peers"})
    expect(1, extra_owners={"peer.id": "missing"})
    expect(1, extra_owners={"peer.id": "peers node files timing"})


def main(root):
    paths = [path for directory in DIRECTORIES for path in (root / "cluster" / directory).rglob("*.[ch]")]
    paths += root.glob("cluster/*.c")
    sources = {str(path.relative_to(root)): without_comments(path.read_text()) for path in sorted(paths)}
    mistakes = list(check(sources, OWNERS))
    if mistakes:
        sys.exit("\n".join(mistakes))
    self_test(sources)
    print("owners: each part of struct cluster is written only by its owners")


if __name__ == "__main__":
    main(Path(sys.argv[1]))
