"""before_init.py routes|commands DIRECTORY - called by founding.sh while key server 1 waits for a cluster.

Requests every path of docs/openapi.json with every method, or runs every command of "ksctl help all". Prints each wrong answer.
"""
import json
import re
import sys

from command_line import TAILS, Program, fill, flatten
from request_bodies import EXAMPLES, OPENAPI, Server

server = Server(sys.argv[2])
BRANCH = {"credential": "enrolment", "groups": ["G1"]}
BODIES = EXAMPLES | {"policy_acl_put": {"entries": [{"src": "10.0.0.0/8"}]}, "branch_put": BRANCH,
                     "branches_add": {"branches": [{"identity": "192.0.2.1", **BRANCH}]}}
PARAMETERS = {"g": "G1", "n": "1", "check": "1", "node": "1" * 32, "token": "noc"}
QUERIES = {"audit_holders": "?group=G1", "health": "?address=192.0.2.1", "explain": "?group=G1", "policy_patch": "?dry_run=true"}
# The routes and commands that have an answer without a cluster. All others must report that there is none.
STATUSES = dict.fromkeys("livez health events event_traces debug_show debug cluster ip_traffic metrics explain user openapi".split(), 200)
STATUSES |= {"cluster_certs": 200, "readyz": 503, "reload": 202, "cluster_join": 409}
ANSWERED = re.compile(r"status|reload|explain|(un)?debug|repeat|terminal|completion|policy import|group acl|version|cluster (status|join)|"
                      r"show (tech|logging|ip|events|readyz|voting|metrics|livez|user|monitor|debug|crypto gdoi debug-condition)")


def routes():
    for template, methods in OPENAPI["paths"].items():
        path = re.sub(r"{(\w+)}", lambda match: PARAMETERS.get(match[1], "192.0.2.1"), template)
        for method in "get", "head", "put", "post", "patch", "delete":
            name = methods.get("get" if method == "head" else method, {}).get("operationId")
            if name == "cluster_init":
                continue
            body = None if method in ("get", "head") else json.dumps(BODIES.get(name, {}))
            status, response = server.request(method.upper(), path + QUERIES.get(name, ""), body)
            names_cause = name is None or name in STATUSES or method == "head" or "no-cluster" in str(response)
            if status != STATUSES.get(name, 409 if name else 405) or not names_cause:
                yield f"{method} {path}: {status} {response}"


def commands():
    ksctl = Program("ksctl", server.socket, sys.argv[2])
    for form in ksctl.forms():
        if form == "cluster init":
            continue
        words = fill(re.split(r" \[|(?<=import FILE \.\.\.) ", form)[0], TAILS | {"branch add": "192.0.2.1 -g G1", "policy import FILE": "--out new"})
        result = ksctl.run([*flatten(ksctl.options), *words])
        is_expected = result.status == 1 and re.search("not in a cluster yet.*show readyz", result.stderr)
        if form == "cluster certs":  # Its list is empty.
            is_expected = result.status == 0 and not result.stdout
        if not (result.stdout or "token" in result.stderr if ANSWERED.match(form) else is_expected):
            yield f"{form}: {result}"


sys.exit("\n".join(f"# {line:.300}" for line in {"routes": routes, "commands": commands}[sys.argv[1]]()) or 0)
