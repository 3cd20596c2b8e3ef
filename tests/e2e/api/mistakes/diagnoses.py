"""Collects what each command says about a branch, and checks that the answers agree."""
from __future__ import annotations

import re
from dataclasses import dataclass
from typing import Any

from network import Server, Site, require


@dataclass
class Diagnosis:
    source: str
    state: str
    finding: str
    remedy: str
    is_shared: bool = False  # Status prints one remedy for all branches with the same cause.

    @property
    def text(self) -> str:
        return f"{self.finding}\n{self.remedy}"

    def __str__(self) -> str:
        return f"{self.source} ({self.state}): {self.text}".replace("\n", " | ")


def steps(explanation: Any, verdict: str) -> set[str]:
    return {step["step"] for step in explanation["steps"] if step["verdict"] == verdict}


def problems_of(report: Any, address: str) -> list[Any]:
    return [problem for problem in report["problems"] if any(example.get("address") == address for example in problem["examples"])]


def _join(items: list[Any], *keys: str) -> str:
    return "\n".join(dict.fromkeys(item[key] for item in items for key in keys if item.get(key)))


def _suspect_steps(explanation: Any) -> list[Any]:
    failing = [step for step in explanation["steps"] if step["verdict"] == "fails"]
    return failing or [step for step in explanation["steps"] if step["verdict"] not in ("good", "open")]


def _verdict(explanation: Any) -> tuple[Any, ...]:
    health = explanation.get("health") or {}
    return steps(explanation, "fails"), health.get("state"), health.get("cause")


def _check_consistency(source: str, explanation: Any, state: str | None) -> None:
    failing = steps(explanation, "fails")
    require(explanation["fails"] == bool(failing), f"{source}: 'fails' contradicts the steps")
    require(not (failing and state == "healthy"), f"{source}: {failing} FAILS, but the branch is healthy")
    require(failing or state != "failed", f"{source}: the branch has failed, but no step FAILS")


def explain_by_api(servers: list[Server], address: str) -> Any:
    answers = [server.api(f"/v1/branches/{address}/explain") for server in servers]
    verdicts = [_verdict(answer) for answer in answers]
    require(verdicts.count(verdicts[0]) == len(servers), f"the servers disagree about {address}: {verdicts}")
    _check_consistency("the API", answers[0], verdicts[0][1])
    return answers


def ask_servers(servers: list[Server], address: str) -> tuple[list[Diagnosis], Any]:
    """Returns the diagnoses of status and of each server's explanation, and the first server's steps."""
    explanations, diagnoses = explain_by_api(servers, address), []
    failing, state, cause = _verdict(explanations[0])
    for server in servers:
        listed = [(problem["state"], problem["cause"]) for problem in problems_of(server.api("/v1/health"), address)]
        require(listed == [(state, cause)] or not (listed or state in ("degraded", "failed")) or state is None,
                f"explain says {state} ({cause}), but /v1/health on {server.address} lists {listed}")
        for branch in server.api(f"/v1/branches?q={address}")["branches"]:
            require(branch["identity"] != address or (branch["health"]["state"], branch["health"].get("cause")) == (state, cause),
                    f"explain says {state} ({cause}), but the branch list has {branch['health']}")

    printed = servers[0].run(f"ksctl explain gm {address}", check=False).stdout
    require(printed and set(re.findall(r"^(\S.*?) +FAILS ", printed, re.MULTILINE)) == failing,
            f"the API fails {failing}, but ksctl prints {printed}")
    require(all(step["remedy"] in printed for step in _suspect_steps(explanations[0])), f"ksctl omits the API's remedy: {printed}")

    for problem in problems_of(servers[1].json("ksctl status"), address):
        examples = [example for example in problem["examples"] if example["address"] == address]
        diagnoses.append(Diagnosis("ksctl status", problem["state"], _join([problem, *examples], "summary", "detail"),
                                   problem["remedy"], problem["count"] > 1))
        state = state or problem["state"]
    for explanation in explanations:
        parts = [*_suspect_steps(explanation), explanation.get("health") or {}]
        diagnoses.append(Diagnosis("ksctl explain", state or "", _join(parts, "found", "summary", "reason"), _join(parts, "remedy")))
    return diagnoses, explanations[0]


def ask_agent(site: Site) -> tuple[list[Diagnosis], Any]:
    explanation, status = site.json("gm-agent explain"), site.json("gm-agent status")
    _check_consistency("gm-agent", explanation, status["state"])
    suspects = _suspect_steps(explanation)
    return [Diagnosis("gm-agent status", status["state"], status["reason"] or "", status["remedy"] or ""),
            Diagnosis("gm-agent explain", status["state"], _join(suspects, "found"), _join(suspects, "remedy"))], explanation


def require_same_steps(server: Any, agent: Any) -> None:
    for one, other in (server, agent), (agent, server):
        disputed = steps(one, "fails") & steps(other, "good")
        require(not disputed, f"{disputed} FAILS on the {'agent' if one is agent else 'server'}, but is ok on the other side")
