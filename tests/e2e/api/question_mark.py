#!/usr/bin/env python3
"""Appends ? at every position of every command. question_mark.sh provides the lab and the working directory.

usage: question_mark.py ksctl|gm-agent|control SERVER_SOCKET AGENT_SOCKET AGENT_PID
"""
import re
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from itertools import groupby, product
from pathlib import Path

from command_line import TAILS, VALUES

MODE, SERVER_SOCKET, AGENT_SOCKET, AGENT_PID = sys.argv[1:]
OPTIONS = {"ksctl": ["-s", SERVER_SOCKET], "gm-agent": ["-c", "gm2.conf", "-s", AGENT_SOCKET]}
SAMPLES = VALUES | {"NODE": "10.1.11.2", "--server": "10.1.11.2"}
SAMPLE_TAILS = TAILS | {"branch add": "10.1.15.3 --group G1"}
KEYWORD = r"[a-z][a-z0-9-]*"
LISTED_LINE = rf" *({KEYWORD}|[A-Z][^ a-z]*|--?[A-Za-z][a-z-]*|<cr>)(  +\S.*)?"
ARGUMENT_VALUES = ("tcp", "icmp", "esp", "ipv4")  # These look like keywords, but a placeholder may stand for them.
WALK_DEPTH_MAX, REPORTED_MAX = 7, 5
# Commands that show the state, and the part of their output that does not vary with time.
STATE = {
    "ksctl audit": ".+", "ksctl policy history": ".+", "ksctl token list": ".+", "ksctl enrol list": ".+", "ksctl show operations": ".+",
    "ksctl branch list --json": '"(?:identity|site)": .*', "ksctl show crypto gdoi ks policy --json": '"spi": .*',
    "gm-agent show crypto gdoi --json": '"(?:spi|attempts|registrations)": .*',
    **{f"{name} show {what}": r"(?m)^[^(\n]+" for name in OPTIONS for what in ("debug", "crypto gdoi debug-condition")},
    "nft -s list ruleset": ".+", f"nsenter -t {AGENT_PID} -n nft -s list ruleset": ".+",
}
CONTROLS = ("ksctl branch add 10.1.15.4 --group G1", "ksctl debug crypto gdoi ks rekey", "ksctl policy export new.conf",
            "gm-agent undebug all", "gm-agent close", "gm-agent clear crypto gdoi")
faults = {}


def run(name, *words, check=False):
    command = ["timeout", "20", name, *OPTIONS.get(name, []), *words]
    return subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=check)


def state():
    shown = pool.map(lambda command: re.findall(STATE[command], run(*command.split(), check=True).stdout), STATE)
    return dict(zip(STATE, shown)) | {f"file {path}": path.is_dir() or path.read_bytes() for path in Path().rglob("*")}


def changes():
    """Names the parts of the state that differ from the previous call."""
    global known
    before, known = known, state()
    return [key for key in before | known if before.get(key) != known.get(key)]


def fault(kind, words, detail):
    faults.setdefault(kind, []).append(f"{' '.join(words)}: {detail}"[:200])


def ask(words, expected=()):
    result = run(MODE, *words)
    lines = [re.fullmatch(LISTED_LINE, line) for line in result.stdout.splitlines()]
    listed = tuple(line[1] for line in lines if line)
    if result.returncode != 0 or not lines:
        fault("failed or listed nothing", words, f"status {result.returncode}, {result.stderr!r}")
    elif not all(lines) or len(set(listed)) != len(listed):
        fault("not a list of distinct single words", words, repr(result.stdout))
    elif set(expected) - set(listed):
        fault("next word missing", words, set(expected) - set(listed))
    return listed


def ask_all(cases):
    lists = list(pool.map(ask, cases, cases.values()))
    if changed := changes():
        fault("state changed", [next(iter(cases))[0], "... ?"], changed)
    return lists


def sample(first, before, word):
    return SAMPLES.get(before if before.startswith("--") else "") or SAMPLES.get(f"{first} {word}") or SAMPLES.get(word)


def complete_lines(synopsis):
    """Yields the synopsis with sample values: with and without each optional argument, and with each optional option in turn."""
    options = re.findall(r"\[(--[^]]+)\]", synopsis)
    required = re.sub(r" \[(--[^]]+|OPTIONS)\](\.\.\.)?", "", synopsis)
    head = required.split(" ...")[0]
    required = required.replace("...", SAMPLE_TAILS.get(head, ""))
    for *parts, option in product(*([word.strip("[]"), ""] if word[0] == "[" else [word] for word in required.split()), ["", *options]):
        words = " ".join([*parts, option]).split()
        yield [sample(words[0], before, word) or sys.exit(f"# no sample for {word} in {synopsis}") if word[0].isupper() else word
               for before, word in zip(["", *words], words)]


def add_cases(cases, synopsis, words):
    """Maps each line that ends in ? to the words that it must list."""
    own_words = re.findall(r"[a-z0-9-]+", synopsis)
    for index, (before, word) in enumerate(zip(["", *words], words)):
        expected = cases.setdefault((*words[:index], "?"), set())
        if re.search(rf"{re.escape(before)} [A-Z]", synopsis) and before.startswith("--"):
            cases[(*words[:index - 1], f"{before}=?")] = set()
        elif word.startswith("--"):
            expected.add(word)
        elif re.fullmatch(KEYWORD, word) and (word in own_words and word != before or " ..." in synopsis and word not in ARGUMENT_VALUES):
            expected.add(word)
            cases.setdefault((*words[:index], f"{word[:2]}?"), set()).add(word)
    return cases.setdefault((*words, "?"), set())


def check_commands():
    forms = re.findall(r"(?m)^  (\S.*?) +[A-Z][a-z]", run(MODE, "help", "all").stdout)
    commands = {re.split(r" [-[A-Z.]", form)[0] for form in forms}
    helps = "".join(pool.map(lambda command: run(MODE, *command.split(), "--help").stdout, sorted(commands - {"help"})))
    usages = [(" ".join(usage.split()), example) for usage, example in
              re.findall(rf"(?m)^usage: {MODE} (.*(?:\n {{8}}.*)*)(?:\n.*)*?\n  Example: {MODE} (.*)", helps)]
    assert len(forms) >= 40 and len(usages) >= len(commands) - 1, (forms, usages)
    cases = {}
    for synopsis in [*forms, *dict(usages)]:
        for words in complete_lines(synopsis):
            add_cases(cases, synopsis, words)
    for synopsis, example in usages:
        # Files belong in the working directory, and the lab has one key server.
        add_cases(cases, synopsis, re.sub(r" /\S*/", " ", example).replace("10.1.12.2", SAMPLES["NODE"]).split()).add("<cr>")
    # One comparison per first word prevents undebug from hiding the effect of debug.
    for _, group in groupby(sorted(cases), lambda words: words[0] if len(words) > 1 else ""):
        ask_all({words: cases[words] for words in group})
    print(f"# {len(forms)} commands, {len(cases)} lines")


def check_tree():
    """Follows the keywords and arguments that ? lists. Each distinct list is followed once per first word."""
    level, seen = [()], set()
    for _ in range(WALK_DEPTH_MAX):
        lists = ask_all({(*words, "?"): () for words in level}) if level else []
        parents, level = level, []
        for words, listed in zip(parents, lists):
            if (words[:1], listed) not in seen:
                seen.add((words[:1], listed))
                following = (word if word[0].islower() else word[0].isupper() and sample([*words, ""][0], "", word) for word in listed)
                level += [(*words, word) for word in dict.fromkeys(following) if word]
    print(f"# {len(seen)} lists in the tree")


pool = ThreadPoolExecutor(4)
known = state()
if MODE == "control":
    for control in map(str.split, CONTROLS):
        if changes() or run(*control).returncode != 0 or not changes():
            fault("control failed", control, "the state must change with this command, and only then")
else:
    check_commands()
    check_tree()
for kind, lines in faults.items():
    print(f"# {kind}: {len(lines)}", *lines[:REPORTED_MAX], sep="\n#   ")
sys.exit(bool(faults))
