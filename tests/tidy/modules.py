"""modules.py ROOT BUILD - checks the product's dependencies against the ordered list in modules.txt.

1. A file includes only headers of its own module, or of earlier modules that the list allows.
2. An object uses only symbols of its own module or of earlier ones in the allowed layers, wherever they are declared.
3. The upward dependencies and the call cycles between files are exactly those in cycles.txt, and within CYCLE_LIMITS.
4. Each arrow in the architecture page's diagram is a real call.

Objects do not show calls through pointers, so a reviewer must still reject callbacks that only hide a cycle.
"""
import json
import os
import re
import subprocess
import sys
from collections import defaultdict
from pathlib import Path

PAGE = "docs/design/architecture.md"
# The most files that a call cycle may have if it touches the directory, even if cycles.txt lists it. 1 allows no cycle.
CYCLE_LIMITS = {
    "cluster": 7,
    "cluster/keys": 1,
    "cluster/node": 4,
    "cluster/replication": 4,
    "cluster/services": 4,
    "cluster/driver": 4,
    "gm-agent/cli": 1,
    "gm-agent/daemon": 1,
    "gm-agent/member": 1,
    "gm-agent/show": 1,
}
INCLUDE = re.compile(r'^[ \t]*#[ \t]*include[ \t]*"([^"]*)"', re.M)


def covers(name, path):
    """A name is a directory, a file, or a file without its extension."""
    return path == name or path.startswith((name + "/", name + "."))


def layer_of(path):
    return path.split("/")[0]


def read_lines(path):
    """Returns the lines without comments. An indented line continues the previous one."""
    text = re.sub(r"\n +", " ", re.sub(r"#.*", "", path.read_text()))
    return [" ".join(line.split()) for line in text.splitlines() if line.strip()]


def reachable(graph, start):
    seen, pending = {start}, [start]
    while pending:
        new = set(graph.get(pending.pop(), ())) - seen
        seen |= new
        pending += new
    return seen


class Modules:
    """The module list. A module is identified by its position."""

    def __init__(self, path):
        rows = [line.split(":") for line in read_lines(path)]
        self.names = [names.split() for names, _ in rows]
        self.allowed = [allowed.split() for _, allowed in rows]
        self.layers = defaultdict(set)  # Each layer, with the layers that it may use.
        for names, allowed in zip(self.names, self.allowed):
            self.layers[layer_of(names[0])].update(map(layer_of, names + allowed))
        self.positions = {name: module for module, names in enumerate(self.names) for name in names}

    def of(self, path):
        """Returns the module of a file, or None. A compat directory belongs to its parent unless it is listed."""
        directory = os.path.dirname(path)
        candidates = (path, os.path.splitext(path)[0], directory, directory.removesuffix("/compat"))
        return next((self.positions[name] for name in candidates if name in self.positions), None)

    def may_include(self, module, path):
        other = self.of(path)
        return other == module or (other is not None and other < module and any(covers(name, path) for name in self.allowed[module]))

    def may_call(self, module, path):
        """A header can declare the functions of several modules, so only the order and the layer restrict a call."""
        return self.of(path) <= module and layer_of(path) in self.layers[layer_of(self.names[module][0])]


def read_includes(root, layers):
    """Returns {file: included paths}."""
    return {path.relative_to(root).as_posix(): INCLUDE.findall(path.read_text(encoding="utf-8"))
            for layer in layers for path in sorted((root / layer).rglob("*")) if path.suffix in (".c", ".h", ".def")}


def find_objects(root, build, files):
    """Returns {object: source}. The compilation database omits the stale objects of deleted sources."""
    objects = {}
    for entry in json.loads((build / "compile_commands.json").read_text()):
        source = os.path.relpath(os.path.realpath(entry["file"]), root)
        if source in files:  # The tests compile some sources again, later in the database.
            objects.setdefault(source, os.path.join(entry["directory"], re.search(r" -o (\S+)", entry["command"])[1]))
    missing = [path for path in files if path.endswith(".c") and not os.path.exists(objects.get(path, ""))]
    if missing:
        sys.exit(f"modules: {build} has no object for {missing[0]}; build it first")
    return {path: source for source, path in objects.items()}


def read_calls(objects):
    """Returns {source: {source that it uses: symbols}}."""
    definers, uses = defaultdict(list), []
    for line in subprocess.check_output(["nm", "-A", "-P", "-g", *objects], text=True).splitlines():
        path, fields = line.rsplit(": ", 1)
        symbol, kind = fields.split()[:2]
        if kind in "Uwv":
            uses.append((objects[path], symbol))
        else:
            definers[symbol].append(objects[path])
    calls = {source: defaultdict(list) for source in objects.values()}
    for source, symbol in uses:
        if symbol in definers:  # If two programs define a name, the nearer definition is meant.
            target = max(definers[symbol], key=lambda other: len(os.path.commonpath([source, other])))
            calls[source][target].append(symbol)
    return calls


def upward_dependencies(modules, includes, calls):
    """Returns {line for cycles.txt: a file that causes it}."""
    found = {}
    for path, headers in includes.items():
        module = modules.of(path)
        name = modules.names[module][0]
        found.update({f"{name} includes {header}": path for header in headers if not modules.may_include(module, header)})
        found.update({f"{name} calls {symbol}": path for target, symbols in calls.get(path, {}).items()
                      if not modules.may_call(module, target) for symbol in symbols})
    return found


def find_cycles(calls):
    reach = {source: reachable(calls, source) for source in calls}
    groups = {tuple(sorted(other for other in reach[source] if source in reach[other])) for source in calls}
    return sorted(group for group in groups if len(group) > 1)


def describe_cycle(cycle):
    directory = os.path.commonpath(cycle) or "."
    return f"cycle in {directory}: " + " ".join(os.path.relpath(path, directory).removesuffix(".c") for path in cycle)


def check_dependencies(modules, includes, calls, known):
    cycles = find_cycles(calls)
    found = upward_dependencies(modules, includes, calls) | {describe_cycle(cycle): cycle[0] for cycle in cycles}
    yield from (f"{path}: not allowed: {line}" for line, path in found.items() if line not in known)
    yield from (f"cycles.txt: no longer true, so remove or shorten it: {line}" for line in known if line not in found)
    for cycle in cycles:
        limit = min((limit for name, limit in CYCLE_LIMITS.items() for path in cycle if covers(name, path)), default=len(cycle))
        if len(cycle) > limit:
            yield f"{cycle[0]}: {len(cycle)} files exceed the limit of {limit}: {describe_cycle(cycle)}"


def check_page(calls, page):
    section = page.partition("\n## Modules\n")[2].partition("\n## ")[0]
    arrows = re.findall(r"([\w/-]+) --> (?=([\w/-]+))", section)
    if not arrows:
        yield f"{PAGE}: the diagram of the modules is missing"
    for caller, callee in arrows:
        if not any(covers(callee, target) for source in calls if covers(caller, source) for target in calls[source]):
            yield f"{PAGE}: the diagram has an arrow, but {caller} does not call {callee}"


def check(root, build):
    modules = Modules(root / "tests/tidy/modules.txt")
    includes = read_includes(root, modules.layers)
    problems = [f"{path}: modules.txt has no module for this file" for path in includes if modules.of(path) is None]
    problems += [f"modules.txt: {name} does not exist" for name in modules.positions if not any(covers(name, path) for path in includes)]
    if problems:
        return problems
    calls = read_calls(find_objects(root, build, includes))
    return [*check_dependencies(modules, includes, calls, read_lines(root / "tests/tidy/cycles.txt")),
            *check_page(calls, (root / PAGE).read_text(encoding="utf-8"))]


if __name__ == "__main__":
    report = check(Path(sys.argv[1]).resolve(), Path(sys.argv[2]).resolve())
    print("\n".join(report) or "modules: includes and symbols follow modules.txt, and the diagram shows real calls")
    sys.exit(1 if report else 0)
