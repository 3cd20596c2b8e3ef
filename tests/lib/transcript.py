"""transcript.py PAGE - runs the commands in a page's console blocks, and compares their output with the page.

Shell variables carry over from one command to the next. A request that changes nothing is repeated until its output matches.
"""
import difflib
import re
import subprocess
import sys
import tempfile
import time
from pathlib import Path
from typing import Iterator

DEADLINE_S = 30
# The values that differ between runs. Each must still have the right form.
VARYING = (
    r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d{3})?Z",
    r'(?<=_remaining_s": )\d+|(?<=_in_s": )\d+',
    r'(?<="applied_index": )\d+|(?<="operation": )\d+',
)


def masked(text: str) -> list[str]:
    return re.sub("|".join(VARYING), "*", text).splitlines()


def steps(page: str) -> Iterator[tuple[str, str]]:
    """Yields each command with its expected output."""
    for block in re.findall(r"^```console\n(.*?)^```", page, re.S | re.M):
        for step in re.split(r"^\$ ", block, flags=re.M)[1:]:
            command, output = step.split("\n", 1)
            yield command, output


def run(command: str, variables: str) -> str:
    script = f"set -a -o pipefail; . {variables}\n{command}\nstatus=$?; export -p > {variables}; exit $status"
    result = subprocess.run(["bash", "-c", script], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=DEADLINE_S)
    return result.stdout + (f"exit status {result.returncode}\n" if result.returncode else "")


def differences(command: str, expected: str, variables: str) -> list[str]:
    is_read = command.startswith("curl") and not re.search(r" (-X|--json) ", command)
    end = time.monotonic() + (DEADLINE_S if is_read else 0)
    while True:
        found = list(difflib.unified_diff(masked(expected), masked(run(command, variables)), "page", "output", lineterm=""))
        if not found or time.monotonic() >= end:
            return found
        time.sleep(0.2)


def main() -> int:
    commands = list(steps(Path(sys.argv[1]).read_text(encoding="utf-8")))
    wrong = 0
    with tempfile.NamedTemporaryFile() as variables:
        for command, expected in commands:
            if found := differences(command, expected, variables.name):
                print(f"$ {command}", *found, sep="\n")
                wrong += 1
    print(f"# {len(commands)} commands, {wrong} with other output")
    return 1 if wrong or not commands else 0


if __name__ == "__main__":
    sys.exit(main())
