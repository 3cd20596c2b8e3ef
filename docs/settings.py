"""Derives API schemas and the group sections of ksd.conf(5) from storage/group_settings.def.

Usage: settings.py OUT ROOT (see generate.sh).
"""
import os
import re
import sys
import textwrap
from dataclasses import dataclass
from typing import Any

from generate import STRING, read, unquote

SCHEMA = "storage/group_settings.def"
TEXT = r"((?:" + STRING + r"\s*)+)"
ROW = r'^(?:FIXED\(|SETTING\((\d+),)\s*"([\w.]+)",\s*[\w.]+,\s*(\w+)(?:\(([^"]*)\))?,\s*([\w\s|]+),\s*' + TEXT + r"\)"
Schema = dict[str, Any]
PLAIN: dict[str, tuple[str, Schema]] = {
    "NAME": ("String, 1 to 63 characters", {"type": "string"}),
    "IDENTITY": ("Integer, 0 to 2147483647, IPv4 address or domain name", {"anyOf": [{"type": "integer"}, {"type": "string"}]}),
    "ADDRESS": ("IP address", {"type": "string"}),
    "BOOLEAN": ("Boolean", {"type": "boolean"}),
}


@dataclass
class Setting:
    section: str
    key: str
    kind: str
    default: str
    required: bool
    description: str
    schema: Schema


def settings(root: str) -> list[Setting]:
    source = read(root, SCHEMA)
    source = re.sub(r'^DIALECT\((\d+, "[\w.]+", [\w.]+),', r"SETTING(\1, BOOLEAN, DIALECT,", source, flags=re.M)
    out = []
    for _, name, macro, arguments, flags, literal in re.findall(ROW, source, re.M):
        text = unquote(literal)
        if macro in PLAIN:
            kind, schema = PLAIN[macro]
            default = "false" if macro == "BOOLEAN" else "none"
        elif macro in ("NUMBER", "TIMER"):
            low, high, default, *lab = arguments.split(", ")
            kind = f"Integer, {low} to {high}"
            schema = {"type": "integer", "minimum": int(lab[0] if lab else low), "maximum": int(high)}
        else:
            choices, value = arguments.split(", ", 1)
            words = {v: word for word, v in re.findall(rf'^CHOICE\({choices}, "(.*)", (.*), \d+\)', source, re.M)}
            kind, default = "One of " + ", ".join(words.values()), words[value]
            schema = {"type": "string", "enum": list(words.values())}
        schema = {**schema, "description": text, **({"deprecated": True} if "DEPRECATED" in flags else {})}
        section, _, key = name.rpartition(".")
        out.append(Setting(section, key, kind, default, "REQUIRED" in flags, text, schema))
    if len(out) != len(re.findall(r"^(?:FIXED|SETTING)\(", source, re.M)):
        sys.exit(SCHEMA + ": cannot parse a row")
    return out


def or_null(schema: Schema) -> Schema:
    if "type" not in schema or "enum" in schema:
        return {"anyOf": [schema, {"type": "null"}]}
    return {**schema, "type": [schema["type"], "null"]}


def merge_patch(schema: Schema) -> Schema:
    """The schema of a merge patch (RFC 7396): every property is optional, and null removes it."""
    if "properties" not in schema:
        return schema
    return {"type": "object", "properties": {key: or_null(merge_patch(one)) for key, one in schema["properties"].items()}}


def add_property(group: Schema, setting: Setting, schema: Schema, required: bool) -> None:
    if setting.section:
        group = group["properties"].setdefault(setting.section, {"type": "object", "properties": {}})
    group["properties"][setting.key] = schema
    if required:
        group.setdefault("required", []).append(setting.key)


def add_settings(root: str, schemas: dict[str, Schema]) -> dict[str, Schema]:
    """Completes the schemas of a group in a policy document, in a patch and in the status."""
    status = schemas["group_config"]
    for setting in settings(root):
        add_property(schemas["policy_group"], setting, setting.schema, setting.required)
        if setting.section or not setting.required:
            # The status shows an unused setting as 0 or null.
            schema = {key: value for key, value in setting.schema.items() if key != "minimum"}
            add_property(status, setting, or_null(schema) if setting.kind == "IP address" else schema, True)
    status["required"] = list(status["properties"])
    return {**schemas, "policy_group_patch": merge_patch(schemas["policy_group"])}


def mdoc(text: str) -> str:
    text = re.sub(r"(?<=\.) (?=[A-Z])", "\n", text)
    text = re.sub(r"\s*`([^`]+)`([.,;:]?)\s*", r"\n.Cm \1 \2\n", text)
    return "".join(line + "\n" for part in text.split("\n") for line in textwrap.wrap(part, 78, break_on_hyphens=False))


def items(root: str, section: str) -> str:
    return "".join(
        f".It Cm {s.key}\n" + mdoc(f"{s.kind}. {'Required' if s.required else 'Default: ' + s.default}.")
        + ".Pp\n" + mdoc(s.description) for s in settings(root) if s.section == section)


def manual(root: str) -> str:
    sections = re.findall(r'^SECTION\("(\w+)",\s*' + TEXT, read(root, SCHEMA), re.M)
    blocks = iter([items(root, ""), "".join(
        f".Ss groups: {name}\n{mdoc(unquote(text))}.Bl -tag -width Ds\n{items(root, name)}.El\n" for name, text in sections)])
    return re.sub(r'(BEGIN generated[^\n]*\n).*?(?=\.\\" END generated)', lambda match: match.group(1) + next(blocks),
                  read(root, "docs/man/ksd.conf.5"), flags=re.S)


def main() -> None:
    out, root = sys.argv[1:3]
    page = manual(root) if os.path.exists(os.path.join(root, SCHEMA)) else ""
    os.makedirs(os.path.join(out, "man"), exist_ok=True)
    with open(os.path.join(out, "man/ksd.conf.5"), "w", encoding="utf-8") as file:
        file.write(page)


if __name__ == "__main__":
    main()
