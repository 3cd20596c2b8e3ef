"""What an operator does with a printed remedy. Commands and settings come from the text; a manual action must be named by it."""
from __future__ import annotations

import json
import re
from dataclasses import dataclass
from typing import Any, Callable

from scene import Scene


@dataclass(frozen=True)
class Remedy:
    pattern: str
    apply: Callable[[Scene, re.Match[str]], Any]

    def find(self, text: str) -> re.Match[str] | None:
        return re.search(self.pattern, text, re.IGNORECASE)


def manual(pattern: str, action: Callable[[Scene], Any]) -> Remedy:
    return Remedy(pattern, lambda scene, _: action(scene))


def _run_ksctl(scene: Scene, match: re.Match[str]) -> str:
    return scene.server.run(match[0].replace("GROUP", scene.group).replace("ADDRESS", scene.address)).stdout.strip()


def _enrol(scene: Scene, match: re.Match[str]) -> None:
    scene.subject.run(_run_ksctl(scene, match) + (" --force" if "--force" in match.string else ""))


def _add_firewall_rules(scene: Scene, match: re.Match[str]) -> None:
    text = scene.subject.run("gm-agent -t 2>&1").stdout if "gm-agent -t" in match.string else match.string
    for command in re.findall(FIREWALL_RULES.pattern, text):
        scene.subject.run(command)


def _extend_acl(scene: Scene, match: re.Match[str]) -> None:
    acl = scene.server.api(f"/v1/policy/groups/{scene.group}")["groups"][0]["policy"]
    scene.set_group(policy=[*acl, {"src": match[1], "dst": acl[0]["dst"]}, {"src": acl[0]["src"], "dst": match[1]}])


def _correct_group_number(scene: Scene, match: re.Match[str]) -> None:
    number = int(match[1] or re.search(rf"\b{scene.group}\s+(\d+)", _run_ksctl(scene, match))[1])
    if scene.third_party:
        scene.subject.identity = number
    else:
        scene.subject.edit(r"identity = \d+", f"identity = {number}")


def parse_group_settings(text: str) -> dict[str, Any]:
    patch: dict[str, Any] = {}
    for name, value in re.findall(GROUP_SETTINGS.pattern, text):
        *sections, key = name.split(".")
        (patch.setdefault(sections[0], {}) if sections else patch)[key] = json.loads(value)
    return patch


def _set_in_group(scene: Scene, match: re.Match[str]) -> None:
    """Applies every group setting in the first sentence that has one."""
    scene.set_group(**parse_group_settings(re.split(r"\. |\n", match.string[match.start():])[0]))


def _set_on_servers(scene: Scene, match: re.Match[str]) -> None:
    for server in scene.servers:
        server.configure(f"{match[1]} = {{ {match[2]}; }};")
        server.run("systemctl reload ksd")


_ARGUMENTS = r"(G\d+|GROUP) ([\d.]+\d|ADDRESS)"
START_SERVICE = Remedy(r"systemctl (start|restart|enable --now) gm-agent", lambda scene, match: scene.subject.run(match[0]))
ENROL = Remedy(f"ksctl enrol command {_ARGUMENTS}", _enrol)
ADMIT = Remedy(f"ksctl members admit {_ARGUMENTS}", _run_ksctl)
FIREWALL_RULES = Remedy(r"nft (?:add|insert) rule .*? accept", _add_firewall_rules)
EXTEND_ACL = Remedy(r"(?s)([\d.]+/\d+).*add [^.]*networks to the group's ACL", _extend_acl)
GROUP_NUMBER = Remedy(r"group\.identity = (\d+)|ksctl show groups", _correct_group_number)
GROUP_SETTINGS = Remedy(r'\b(profile|protocol|(?:kek|dialect|replay)\.\w+) = ("\w+"|\w+)', _set_in_group)
SERVER_SETTING = Remedy(r"\b(ike)\.(\w+ = \w+)", _set_on_servers)
AGENT_SETTING = Remedy(r"(\w+ = \w+) in gm-agent\.conf", lambda scene, match: scene.subject.edit(r"\Z", f"{match[1]};\n"))
DISABLE_ANTI_REPLAY = Remedy(r"(replay\.window_ms) = (0)", _set_in_group)
ALLOW_GDOI = manual(r"UDP (port )?848", Scene.repair_wan)
