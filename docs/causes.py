"""Writes monitor/causes.md from the health causes and notes of ksd, and the conditions of gm-agent.

Usage: causes.py OUT ROOT (see generate.sh).
"""
import sys
from pathlib import Path

from generate import MADE, cell, markdown, table_rows, warning_rows

SCOPES = {"SERVER": "Key servers", "GROUP": "Groups", "CREDENTIAL": "Credentials", "REGISTRATION": "Registration",
          "MEMBER": "Branches", "PATH": "Paths"}
AGENT_STATES = {"FAILED": "Failed", "DEGRADED": "Degraded", "UNKNOWN": "Unknown", "INACTIVE": "Inactive", "HEALTHY": "Notes"}
# The programs print a remedy after the reason, and fill in its placeholders. This page has neither.
CONTEXT = {"{credential}": "correct the key or certificate and restart the agent, or enrol the branch again with --force",
           "that setting": "the reported setting", "this finding": "the reported finding", "after that date": "after it expires",
           "that part": "the reported part", "these networks": "the reported networks"}

INTRODUCTION = """\
# Causes and remedies

Look up a cause from a status report or an alert. The programs also print the reason, and adapt the remedy to the router.
To start from a symptom, see [Troubleshooting](troubleshooting.md).

## Reported by the key servers

These causes appear in `ksctl status`, `GET /v1/health`, the metrics and the web UI. A *member* is a branch's router, and `ADDRESS` is its address."""

WARNING_INTRODUCTION = """
## Notes from the key servers

A note does not affect the health state. The API lists notes in `warnings`, each with one of these codes and a text that gives the details.

| Code | Meaning |
|---|---|"""

AGENT_INTRODUCTION = """
## Reported by a branch

`gm-agent status --json` gives these names in `cause`. Where a name has several rows, the reported reason shows which applies.
Notes do not affect the branch's state."""


def remedy_text(remedy: str) -> str:
    for phrase, replacement in CONTEXT.items():
        remedy = remedy.replace(phrase, replacement)
    if "{" in remedy:
        sys.exit(f"docs/causes.py: add the placeholder to CONTEXT: {remedy}")
    if not remedy.startswith(("ksctl ", "gm-agent ")):
        remedy = remedy[0].upper() + remedy[1:]
    return markdown(remedy.removesuffix(".") + ".")


def tables(titles: dict[str, str], columns: list[str], rows: list[tuple[str, list[str]]]) -> list[str]:
    """Returns a table for each title. A row is the key of its title and its cells."""
    if unknown := {key for key, _ in rows} - titles.keys():
        sys.exit(f"docs/causes.py: no heading for {', '.join(sorted(unknown))}")
    out = []
    for key, title in titles.items():
        if body := [cells for row_key, cells in rows if row_key == key]:
            out += ["", f"### {title}", ""]
            header, *lines = ("| " + " | ".join(map(cell, cells)) + " |" for cells in (columns, *body))
            out += [header, "|---" * len(columns) + "|", *lines]
    return out


def page(root: str) -> str:
    causes = [(scope, [f"`{name}` ({state.lower()})", f"**{summary}.** {remedy_text(remedy)}"])
              for _, name, scope, state, _, summary, remedy in table_rows(root, "api/health/cause.def", "CAUSE", "wtwwwtt")]
    conditions = [(state, [f"`{name}`", remedy_text(remedy)])
                  for _, name, state, *_, remedy in table_rows(root, "gm-agent/member/agent_condition.def", "AGENT_CONDITION", "wtwwwwt")]
    warnings = [f"| `{code}` | {cell(markdown(meaning))} |" for _, code, meaning in warning_rows(root)]
    return "\n".join([MADE, INTRODUCTION, *tables(SCOPES, ["Cause", "Meaning and remedy"], causes), WARNING_INTRODUCTION, *warnings,
                      AGENT_INTRODUCTION, *tables(AGENT_STATES, ["Cause", "Remedy"], conditions)]) + "\n"


def main() -> None:
    out, root = sys.argv[1:3]
    path = Path(out, "monitor/causes.md")
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(page(root), encoding="utf-8")


if __name__ == "__main__":
    main()
