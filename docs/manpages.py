"""Converts the man pages to Markdown, and writes the indexes of settings and commands.

Usage: manpages.py OUT ROOT (see generate.sh).

Only the mdoc macros that the pages need are supported, and any other is an error. mandoc's Markdown output is not used, because it
turns the body of each list item into a code block and gives the items no anchors.
"""
import re
import sys
from dataclasses import dataclass, field
from pathlib import Path

from generate import MADE

LITERAL = {"Cm", "Dv", "Ev", "Ic", "Li", "Nm", "Pa", "Va"}
CALLABLE = LITERAL | {"Ar", "Fl", "Ns", "Oc", "Oo", "Op"}
EMPHASIS = {"Sy": "**", "Em": "*", "Dq": '"'}
CLOSING = set(".,:;)]?!")


class Unsupported(Exception):
    pass


def unescape(text: str) -> str:
    escapes = {r"\&": "", r"\(dq": '"', r"\e": "\\", r"\-": "-"}

    def replace(match: re.Match[str]) -> str:
        if match[0] not in escapes:
            raise Unsupported(f"the escape {match[0]}")
        return escapes[match[0]]
    return re.sub(r"\\(?:\(..|.)", replace, text)


def prose(text: str) -> str:
    return re.sub(r"[\\`*<\[]|(?<![A-Za-z0-9])_|^[-+>#]|(?<=^\d)\.", r"\\\g<0>", unescape(text))


def slug(heading: str) -> str:
    return re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-")


def syntax(words: list[str]) -> str:
    """Renders a macro and its arguments as plain text, with placeholders in upper case."""
    text, macro, space, pending = "", "", "", ""
    for word in words:
        if word in ("Oo", "Op"):
            text, macro, space = text + space + "[", "", ""
            pending += "]" if word == "Op" else ""
        elif word == "Oc":
            text += "]"
        elif word == "Ns":
            macro = space = ""
        elif word in CALLABLE:
            macro = word
        elif re.fullmatch(r"[A-Z][a-z]", word):
            raise Unsupported(f"the macro {word} in this position")
        elif word in CLOSING or word == "|":
            text += word if word in CLOSING and not text.endswith("[") else space + word
            space = " "
        else:
            word = unescape(word)
            text += space + {"Fl": "-" + word, "Ar": word.upper()}.get(macro, word)
            space = " "
    return text + pending


@dataclass
class Page:
    name: str
    known: set[str]
    summary: str = ""
    lines: list[str] = field(default_factory=list)
    anchors: list[str] = field(default_factory=list)
    # For each section, the names and anchors of its settings or commands.
    entries: dict[str, list[tuple[str, str]]] = field(default_factory=dict)
    section: str = ""
    subsection: str = ""
    # For each open list, its type and the indentation outside it.
    lists: list[tuple[str, str]] = field(default_factory=list)
    indent: str = ""
    literal: bool = False

    def write(self, text: str) -> None:
        self.lines.append(self.indent + text if text else "")

    def heading(self, level: int, text: str) -> str:
        anchor, count = slug(text), 0
        while anchor in self.anchors:
            count += 1
            anchor = f"{slug(text)}-{count}"
        self.anchors.append(anchor)
        self.lines += ["", "#" * level + " " + text, ""]
        return anchor

    def inline(self, macro: str, words: list[str]) -> str:
        after = ""
        while words and words[-1] in CLOSING:
            after = words.pop() + after
        text = unescape(" ".join(words))
        if macro == "Xr":
            label = f"{words[0]}({words[1]})"
            return (f"[{label}]({words[0]}.md)" if words[0] in self.known else label) + after
        if macro == "Sx":
            return f"[{text.capitalize() if text.isupper() else text}](#{slug(text)}){after}"
        if macro in EMPHASIS:
            return EMPHASIS[macro] + text + EMPHASIS[macro] + after
        if macro == "Pa" and re.fullmatch(r"docs/\S+\.md(#\S+)?", text):
            return f"[{text}](../../{text.removeprefix('docs/')}){after}"
        if macro == "Ql":
            return f"`{text}`{after}"
        if macro in CALLABLE:
            return f"`{syntax([macro, *words]) or self.name}`{after}"
        raise Unsupported(f"the macro {macro}")

    def item(self, words: list[str]) -> None:
        """A setting or command becomes a heading, so that it can be linked. Other items become list entries."""
        kind, self.indent = self.lists[-1]
        tag = f"`{syntax(words)}`" if words and words[0] in CALLABLE else f"**{prose(' '.join(words))}**"
        if len(self.lists) == 1 and words[:1] == ["Cm"]:
            anchor = self.heading(4 if self.subsection else 3, tag)
            self.entries.setdefault(self.subsection or self.section, []).append((tag, anchor))
            return
        marker = "1. " if kind == "-enum" else "- "
        self.write("")
        self.write(f"{marker}{tag}:" if words else marker.strip())
        self.indent += " " * len(marker)

    def code(self, lines: list[str]) -> None:
        for line in ("", "```text", *lines, "```", ""):
            self.write(line)

    def macro(self, macro: str, words: list[str]) -> None:
        text = " ".join(words)
        if macro == "Sh":
            self.section, self.subsection = text.capitalize(), ""
            if text != "NAME":
                self.heading(2, self.section)
        elif macro == "Ss":
            self.subsection = text
            self.heading(3, text)
            if self.section == "Commands":
                self.entries[text] = []  # Some subsections describe their command in prose.
        elif macro == "Nd":
            self.summary = text[0].upper() + text[1:]
            self.write(self.summary + ".")
        elif macro in ("Dd", "Os") or self.section == "Name":
            pass
        elif macro == "Dt":
            self.heading(1, f"{self.name}({words[1]})")
        elif macro == "Pp":
            self.write("")
        elif macro == "Bl" and words[0] in ("-tag", "-bullet", "-enum"):
            self.lists.append((words[0], self.indent))
        elif macro == "El":
            self.indent = self.lists.pop()[1]
            self.write("")
        elif macro == "It":
            self.item(words)
        elif macro == "Dl":
            self.code([unescape(text)])
        elif self.section == "Synopsis" and macro == "Nm":
            self.code([text or self.name])
        elif self.section == "Synopsis":
            self.lines[-3] += " " + syntax([macro, *words])  # The last line of the code block.
        else:
            self.write(self.inline(macro, words))

    def line(self, line: str) -> None:
        if line.startswith('.\\"'):
            return
        if line.startswith((".Bd -literal", ".Ed")):
            self.literal = not self.literal
            for text in ("", "```text") if self.literal else ("```", ""):
                self.write(text)
        elif self.literal:
            self.write(unescape(line))
        elif line.startswith("."):
            macro, *words = (quoted or word for quoted, word in re.findall(r'"([^"]+)"(?= |$)|(\S+)', line[1:]))
            self.macro(macro, words)
        else:
            self.write(prose(line))

    def markdown(self) -> str:
        text = re.sub(r"\n{3,}", "\n\n", "\n".join(self.lines))
        return MADE + text.rstrip() + "\n"


def convert(source: Path, known: set[str]) -> Page:
    page = Page(source.stem, known)
    for number, line in enumerate(source.read_text(encoding="utf-8").splitlines(), 1):
        try:
            page.line(line)
        except Unsupported as error:
            sys.exit(f"docs/man/{source.name}:{number}: docs/manpages.py does not support {error}")
    return page


def keywords(tag: str) -> str:
    """Returns a command or setting without its arguments and options."""
    while (shorter := re.sub(r" \[[^][]*\]", "", tag)) != tag:
        tag = shorter
    return re.sub(r" (\| )?(--|[A-Z])[^,`]*", "", tag)


def index(title: str, introduction: str, pages: list[Page]) -> str:
    out = [MADE, f"# {title}", "", introduction]
    for page in pages:
        path = f"man/{page.name}.md"
        out += ["", f"## {page.name}", "", f"{page.summary}. See the [full description]({path})."]
        for section, entries in page.entries.items():
            anchors: dict[str, str] = {}
            for tag, anchor in entries:
                anchors.setdefault(keywords(tag), anchor)
            links = ",\n".join(f"[{words}]({path}#{anchor})" for words, anchor in anchors.items())
            out += ["", f"### {section}", "", links or f"See [{section}]({path}#{slug(section)})."]
    return "\n".join(out) + "\n"


def main() -> None:
    out, root = (Path(argument) for argument in sys.argv[1:3])
    # settings.py has written a newer ksd.conf.5 to OUT.
    sources = [out / "man" / path.name if path.name == "ksd.conf.5" else path for path in root.glob("docs/man/*.[1-8]")]
    sources.sort(key=lambda path: (not path.name.startswith("ks"), not path.name.startswith("gm"), path.name))
    pages = [convert(source, {path.stem for path in sources}) for source in sources]
    files = {f"man/{page.name}.md": page.markdown() for page in pages}
    files["settings.md"] = index("Settings", "Each link gives the setting's type, default and meaning. Each page says when changes take effect.",
                                 [page for page in pages if page.name.endswith(".conf")])
    files["commands.md"] = index("Commands", "These pages are also installed as man pages.",
                                 [page for page in pages if not page.name.endswith(".conf")])
    (out / "reference/man").mkdir(parents=True, exist_ok=True)
    for old in out.glob("reference/man/*.md"):
        old.unlink()
    for name, text in files.items():
        (out / "reference" / name).write_text(text, encoding="utf-8")


if __name__ == "__main__":
    main()
