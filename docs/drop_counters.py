"""Writes reference/drop-counters.md from the comments on the counters of gm-agent.

Usage: drop_counters.py OUT ROOT (see generate.sh).
"""
import re
import sys
from pathlib import Path

from generate import MADE, cell, markdown, read

DATAPATH = "gm-agent/datapath"
# A comment on its own lines, and the enumerator after it.
DOCUMENTED = re.compile(r"^ +/\* ((?:(?!\*/).)*) \*/\n +(\w+),", re.M | re.S)
LABELLED = re.compile(r'"([^"]+)": (.*)')

INTRODUCTION = """\
# Drop counters

## Data path

`gm-agent show crypto ipsec sa detail` shows these counters by label, and by name with `--json`. Queue drops are in
`gm-agent show crypto gdoi gm dataplane counters`.

| Label | Name | Meaning |
|---|---|---|"""

GUARD_INTRODUCTION = """
## Egress guard

`nft list counters` shows what the [egress guard](../design/egress-guard.md) has dropped. `gm-agent explain` names the interface and the remedy.

| Counter | Meaning |
|---|---|"""


def counters(root: str, header: str, enum: str, source: str) -> list[tuple[str, str]]:
    """Returns the name and comment of each documented enumerator. The source file has the table of names."""
    names = dict(re.findall(r'\[(\w+)\] = "(\w+)"', read(root, f"{DATAPATH}/{source}")))
    body = read(root, f"{DATAPATH}/{header}").partition(f"enum {enum} {{")[2].partition("};")[0]
    comments = {enumerator: re.sub(r"\n +\* ", " ", comment) for comment, enumerator in DOCUMENTED.findall(body)}
    # An enumerator with a trailing comment counts no drop.
    undocumented = (set(re.findall(r"^ +(\w+),$", body, re.M)) & names.keys()) - comments.keys()
    if problems := undocumented | (comments.keys() - names.keys()):
        sys.exit(f"docs/drop_counters.py: {header}: no comment or no name for {', '.join(sorted(problems))}")
    return [(names[enumerator], comment) for enumerator, comment in comments.items()]


def page(root: str) -> str:
    shown = "".join(path.read_text(encoding="utf-8") for path in Path(root).glob("gm-agent/show/*.c"))
    out = [MADE, INTRODUCTION]
    for name, comment in counters(root, "packet/counters.h", "datapath_counter_id", "packet/counters.c"):
        parts = LABELLED.fullmatch(comment)
        if parts is None or parts[1] not in shown:
            sys.exit(f"docs/drop_counters.py: the comment on {name} does not begin with a label of gm-agent/show")
        out.append(f"| `{parts[1]}` | `{name}` | {cell(markdown(parts[2]))} |")
    out.append(GUARD_INTRODUCTION)
    out += [f"| `{name}` | {cell(markdown(comment))} |" for name, comment in counters(root, "datapath.h", "guard_drop", "guard/guard_table.c")]
    return "\n".join(out) + "\n"


def main() -> None:
    out, root = sys.argv[1:3]
    Path(out, "reference/drop-counters.md").write_text(page(root), encoding="utf-8")


if __name__ == "__main__":
    main()
