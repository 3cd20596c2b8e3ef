#!/usr/bin/env python3
"""Generated checks of the command lines of ksctl and gm-agent. command_line.sh provides the server and the agent.

usage: command_line.py orders|released|record PROGRAM SOCKET DIRECTORY

orders    Runs each command of "help all" with all its options, and then in shuffled orders and spellings. The first run reaches
          the real server through a recording proxy. The others receive the recorded responses, and must send the same requests
          and print the same output. ksctl must also use -g or warn that it has no effect, and print a refusal of any request as JSON.
released  Runs each form of tests/vectors/*-commands.tsv, and compares the change that it requests with that of the release.
record    Prints the rows for the forms that those files lack, given the programs of a release in QUORATE_BIN.
"""
import json
import os
import random
import re
import shutil
import socket
import socketserver
import subprocess
import sys
import threading
from collections import namedtuple
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
VECTORS = sorted(ROOT.glob("tests/vectors/*-commands.tsv"))
SHUFFLES = 3  # of a command that has options of its own; the others get one
OPTIONS_OF_OTHERS = {"ksctl": ("--dry-run", "--removed"), "gm-agent": ("--force", "--revert-forwarding")}
# command_line.sh checks -g with the revocations. The other commands contact no server.
WITHOUT_GROUP_CHECK = ("branch remove", "enrol revoke", "terminal", "completion", "version")

# Sample values: by "FIRST_WORD PLACEHOLDER", by option, or by placeholder.
VALUES = {
    "GROUP": "G1", "NAME": "noc", "show NAME": "suite-b", "IP": "10.1.13.2", "ADDRESS": "10.1.15.2", "IDENTITY": "10.1.13.2",
    "ROUTER": "10.1.13.2", "MEMBER": "10.1.15.2", "show MEMBER": "10.1.13.2", "explain MEMBER": "10.1.13.2", "NODE": "ab" * 16,
    "SERVER": "10.1.11.9", "TOKEN": "qj1.invalid", "N": "1", "M": "1", "SEQ": "1", "SECONDS": "1", "DAYS": "90", "DURATION": "12h", "MIB": "64",
    "TEXT": "Leeds", "TIME": "2026-12-24T18:00:00Z", "FILE": "groups.conf", "cluster FILE": "backup", "upstream FILE": "members.txt",
    "capture FILE": "packets.pcapng", "token ROLE": "viewer", "cluster ROLE": "witness", "DIR": "imported",
    "FROM": "10.1.13.2", "TO": "192.168.99.10", "MODE": "passive", "PREFIX": "172.16.0.0/12", "group NAME": "G2", "INTERFACE": "eth9",
    "--expires": "1d", "--state": "attention", "--sort": "-site", "--label": "a=b", "--credential": "psk", "--secret-file": "secret",
    "--enrol-commands": "commands.csv", "--csv": "branches.csv", "--group": "G1", "--accept": "unknown", "--interface": "Gi0/1",
    "--for": "ios", "--ike": "aes256-sha256-ecp256", "--left": "1", "--server": "127.0.0.1:9", "--token": os.environ.get("ENROL_TOKEN"),
    "--lan": "lan0", "--wan": "wan0", "--vrf": "wan0", "--backend": "user", "--protocol": "gdoi",
}
# What stands for the "..." of a command.
TAILS = {
    "show monitor event-trace gdoi": "all", "debug crypto gdoi": "condition peer add ipv4 192.0.2.1", "debug crypto isakmp": "error",
    "undebug crypto": "isakmp", "trace": "lan icmp 192.168.13.10 192.168.14.10", "capture FILE": "host 192.0.2.1 seconds 1",
    "repeat N every SECONDS show": "debug", "branch add": "", "policy import FILE": "",
}
# The "..." of these released forms stood for their options.
RELEASED_TAILS = TAILS | {
    "branch add": "10.1.15.2 --group G1 --site Leeds --label a=b --credential psk --secret-file secret --replace",
    "policy import": "ks1.cfg --out imported --address IP", "policy router-config GROUP": "--member IP --interface Gi0/1 --fail-close",
    "upstream probe GROUP SERVER": "--identity 7 --wait-kek 5", "upstream result GROUP": "--report report.json",
    "enrol": "--server HOST --token TOKEN --lan INTERFACE --force",
}

Result = namedtuple("Result", "status stdout stderr requests files")


class Proxy(socketserver.ThreadingUnixStreamServer):
    """Forwards requests and records the responses, or replays them if replay is set."""
    daemon_threads = True

    def __init__(self, path, upstream, is_http):
        super().__init__(path, Exchange)
        self.upstream, self.is_http = upstream, is_http
        self.requests, self.responses, self.replay = [], [], False
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def respond(self, request, description):
        index = len(self.requests)
        self.requests.append(description)
        if self.replay:
            return self.responses[index] if index < len(self.responses) else b""
        with socket.socket(socket.AF_UNIX) as upstream:
            upstream.connect(self.upstream)
            upstream.sendall(request)
            self.responses.append(b"".join(iter(lambda: upstream.recv(65536), b"")))
        return self.responses[-1]


class Exchange(socketserver.StreamRequestHandler):
    def handle(self):
        request = self.rfile.readline()
        description = request.decode().removesuffix(" HTTP/1.1\r\n").strip()
        if self.server.is_http:
            head = b"".join(iter(lambda: self.rfile.readline() or b"\r\n", b"\r\n"))
            headers = dict(line.split(": ", 1) for line in head.decode().splitlines())
            body = self.rfile.read(int(headers.get("Content-Length", 0)))
            request += head + b"Connection: close\r\n\r\n" + body
            fields = json.loads(body or "{}")
            fields.pop("by", None)  # the user and the host, like author
            description = re.sub(r"act=\w+&author=[^&]*", "", description)
            description = f"{description} {json.dumps(fields, sort_keys=True)} {headers.get('If-Match', '')}".strip()
        self.wfile.write(self.server.respond(request, description))


class Program:
    def __init__(self, name, upstream, directory):
        self.name = name
        self.path = Path(os.environ["QUORATE_BIN"]) / name
        self.work = Path(directory) / "work"
        path = Path(directory) / f"{name}.proxy"
        path.unlink(missing_ok=True)
        self.proxy = Proxy(str(path), upstream, name == "ksctl")
        self.options = [("-s", str(path))]
        if name == "gm-agent":
            self.options.append(("-c", f"{directory}/gm2.conf"))
            for traces in Path(upstream).parent.glob(Path(upstream).name + "?*"):
                shutil.copy(traces, str(path) + str(traces).removeprefix(upstream))

    def reset_files(self):
        shutil.rmtree(self.work, ignore_errors=True)
        self.work.mkdir()
        shutil.copy(ROOT / "tests/unit/ios/samples/plain.cfg", self.work / "ks1.cfg")
        for name, text in (("groups.conf", 'groups = ( { name = "G1"; identity = 0; } );\n'), ("secret", "a secret of a branch router\n"),
                           ("branches.csv", "identity\n10.1.16.2\n"), ("members.txt", "Group Member ID : 10.1.17.2\n")):
            (self.work / name).write_text(text)

    def run(self, arguments, replay=False):
        self.reset_files()
        self.proxy.requests, self.proxy.replay = [], replay
        if not replay:
            self.proxy.responses = []
        done = subprocess.run([self.path, *arguments], cwd=self.work, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=60)
        require(0 <= done.returncode <= 3, arguments, done)
        stderr = re.sub(r"(?m)^(Time source|No time source).*\n", "", done.stderr)
        return Result(done.returncode, done.stdout, stderr, self.proxy.requests, sorted(os.listdir(self.work)))

    def forms(self):
        """The first column of "help all". A summary begins with a capital letter and a lowercase one."""
        return re.findall(r"(?m)^  (\S.*?) +[A-Z][a-z]", self.run(["help", "all"]).stdout.replace("[GROUP]", "GROUP"))


def require(condition, arguments, *details):
    if not condition:
        sys.exit("\n".join(f"# {line}"[:2000] for line in (" ".join(arguments), *details)))


def sample(form, placeholder, option=None):
    if form.startswith("policy import") and placeholder == "FILE":
        return "ks1.cfg"
    if form.startswith("upstream probe") and placeholder == "GROUP":
        return "G9"  # A real probe would wait for its timeout.
    if form.startswith("branch remove"):
        return "10.1.15.9"  # A real removal would wait for the end of a key change.
    return VALUES.get(option) or VALUES.get(f"{form.split()[0]} {placeholder}") or VALUES[placeholder]


def fill(form, tails):
    if form.endswith(" ..."):
        form = f"{form[:-4]} {tails[form[:-4]]}"
    words = form.split()
    return [sample(form, word, before if before.startswith("--") else None) if re.fullmatch("[A-Z]+", word) else word
            for before, word in zip(["", *words], words)]


def flatten(groups):
    return [word for group in groups for word in group]


def shuffled(dice, words, options):
    """The words keep their order. Each option goes anywhere, with its value attached or apart."""
    groups = [(word,) for word in words]
    for option in options:
        if len(option) == 2 and dice.random() < 0.5:
            option = (("=" if option[0].startswith("--") else "").join(option),)
        groups.insert(dice.randint(0, len(groups)), option)
    return flatten(groups)


def is_usage_error(result):
    return not result.requests and re.search(r"--help'|did you mean|usage:|expected", result.stderr) is not None


def is_json(text, form):
    try:
        documents = text.splitlines() if form.startswith("audit export") else [text]
        return all(isinstance(json.loads(document), (dict, list)) for document in documents)
    except ValueError:
        return False


def declared_options(program, dice, form, positional, words):
    """Checks --help, whose usage line has the options that "help all" abridges. Returns their names and placeholders."""
    arguments = shuffled(dice, words, [*program.options, ("--help",)])
    result = program.run(arguments, replay=True)
    require(result.status == 0 and not result.requests and result.stdout.startswith(f"usage: {program.name} "), arguments, result)
    if form.endswith("[OPTIONS]"):
        form = re.search(rf"usage: \S+ ({re.escape(positional)} .*(\n {{8}}.*)*)", result.stdout.replace("[GROUP]", "GROUP"))[1]
    return re.findall(r"(--[a-z-]+)(?: ([A-Z]+))?", form)


def check_group_option(program, arguments, plain):
    """Unless the command names the same group, -g either changes the requests or adds only a warning."""
    result = program.run(["-g", "G1", *arguments], replay=True)
    warning = "ksctl: warning: -g G1 has no effect on this command\n"
    is_ignored = result.requests == plain.requests and "G1" not in arguments
    require((warning in result.stderr) == is_ignored, arguments, result)
    require(not is_ignored or result._replace(stderr=result.stderr.replace(warning, "")) == plain, arguments, result, plain)


def check_refusals(program, form, arguments, plain):
    """The server refuses everything from the Nth request on. Only the refusal of a later request may leave the result intact."""
    problem = {"type": "urn:quorate:problem:forbidden", "title": "Insufficient permissions", "status": 403}
    refusal = b"HTTP/1.1 403 Forbidden\r\nConnection: close\r\n\r\n" + json.dumps(problem).encode()
    recorded = program.proxy.responses
    for first in range(1 if form == "show tech" else len(recorded)):
        program.proxy.responses = recorded[:first] + [refusal] * 100
        result = program.run(arguments, replay=True)
        require(is_json(result.stdout, ""), arguments, first, result)
        output = json.loads(result.stdout)
        if form == "show tech":
            require(output and all(section == problem for section in output.values()), arguments, result)
        elif isinstance(output, dict) and problem.items() <= output.items():
            require(result.status != 0 and problem["title"] in result.stderr, arguments, first, result)
        else:
            require(first > 0 and result.status == plain.status, arguments, first, result)
    program.proxy.responses = recorded


def check_command(program, dice, form):
    positional = re.split(r" [-[]", form)[0]
    words = fill(positional, TAILS)
    own = [(name, sample(form, placeholder, name)) if placeholder else (name,)
           for name, placeholder in declared_options(program, dice, form, positional, words)]
    if positional == "branch list":
        own = [option for option in own if option != ("--removed",)]  # It excludes the others.
    options = [*program.options, *own, ("--json",)]

    foreign = next(name for name in OPTIONS_OF_OTHERS[program.name] if (name,) not in own)
    arguments = shuffled(dice, words, [*options, (foreign,)])
    rejected = program.run(arguments, replay=True)
    require(rejected.status != 0 and not rejected.stdout and not rejected.requests, arguments, rejected)
    require("unknown option" in rejected.stderr and len(rejected.files) == 5, arguments, rejected)

    arguments = [*words, *flatten(options)]
    first = program.run(arguments)
    require(not is_usage_error(first), arguments, first)
    require(is_json(first.stdout, form) or (first.status != 0 and not first.stdout), arguments, first)
    if program.name == "ksctl":
        check_refusals(program, form, arguments, first)
    if program.name == "ksctl" and not form.startswith(WITHOUT_GROUP_CHECK):
        check_group_option(program, arguments, first)
    orders = [shuffled(dice, words, options) for _ in range(SHUFFLES if own else 1)]
    if own:
        orders += [[*flatten(options), "--", *words], ["json", *words, *flatten(options[:-1])], [*flatten(options[:-1]), *words, "json"]]
    for arguments in orders:
        result = program.run(arguments, replay=True)
        require(result == first, arguments, result, first)


def requested_change(program, form):
    arguments = [*flatten(program.options), *fill(form, RELEASED_TAILS)]
    result = program.run(arguments)
    require(not is_usage_error(result), arguments, result)
    return next((request for request in result.requests if not request.startswith(("GET ", "check contact"))), "-")


def with_consent(form, request):
    """After 0.7.0, --yes confirms a policy change to the server, and only --readmit readmits a branch with a pre-shared key."""
    if " /v1/policy" in request and "--yes" in form and "--dry-run" not in form and "confirm=" not in request:
        return request.replace("? ", "?&confirm=true ", 1)
    if form.startswith("branch add") and "--readmit" not in form and '"credential": "psk"' in request:
        return request.replace(', "readmit": true', "")
    return request


def variants(program, form):
    """Yields the form without its optional parts, and then with all its options."""
    yield re.sub(r" \[.*?\]| \.\.\.(?= -)", "", form)
    if "[" in form:
        positional = re.split(r" [-[]", form)[0]
        options = declared_options(program, random.Random(0), form, positional, fill(positional, TAILS))
        if positional == "branch list":
            options.remove(("--removed", ""))  # It excludes the others.
            yield "branch list --removed"
        yield " ".join(filter(None, [positional.removesuffix(" ..."), *flatten(options)]))


def main(mode, name, upstream, directory):
    program = Program(name, upstream, directory)
    released = [line.split("\t") for path in VECTORS for line in path.read_text().splitlines() if line.startswith(name)]
    if mode == "record":
        for form in flatten(variants(program, listed) for listed in program.forms()):
            if form not in (row[1] for row in released):
                print(name, form, requested_change(program, form), sep="\t")
        return
    if mode == "orders":
        seed = int(os.environ.get("QUORATE_SEED", 1))
        rows, dice = program.forms(), random.Random(seed)
        for form in rows:
            check_command(program, dice, form)
    else:
        rows = released
        for _, form, expected in rows:
            actual, expected = requested_change(program, form), with_consent(form, expected)
            require(actual == expected, [form], actual, expected)
    require(len(rows) >= 40, [name], rows)
    print(f"# {len(rows)} commands")


if __name__ == "__main__":
    main(*sys.argv[1:])
