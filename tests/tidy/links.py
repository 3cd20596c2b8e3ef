"""Check Markdown links and anchors, and documentation paths in messages, comments and man pages.

Also check that every page of the manual is in an index.
"""
import os
import re
import sys
import tempfile
from functools import cache
from pathlib import Path
from typing import Iterator

SKIPPED = {".git", ".lab", "build", "node_modules", "__pycache__", "run"}
FIXTURES = {"tests/tidy/links.py", "tests/tidy/banned.py", "tests/tidy/docs.sh"}
FENCE = re.compile(r"^ *```.*?^ *```", re.S | re.M)
LINK = re.compile(r"\]\((?![a-z]+:)([^)\s]+)\)")
# A path and its anchor. It may contain shell wildcards and lists in braces, and ends before a sentence's full stop.
TARGET = r"(?P<target>(?:[\w/*-]|\.(?=[\w{])|\{[\w./-]+,[\w,./-]+\})+(?:#[\w-]+)?)"
# Each form of reference, and the folder that it is relative to. REVISION:docs/... names a file of an older release.
PATHS = ((re.compile(r"(?<![\w-])(?<![\w}]:)docs/" + TARGET), "docs"),
         (re.compile(r"(?<![\w/-])(?P<target>[A-Z][A-Z-]+\.md\b(?:#[\w-]+)?)"), "."),
         (re.compile(r"(?<![\w/-])(?=[\w-]+/)" + TARGET + r"\s+(?:in|of)\s+the\s+manual"), "docs"),
         (re.compile(r"share/doc/quorate/(?!docs/|examples\b|copyright\b)" + TARGET), "."),
         (re.compile(r"share/doc/quorate[\w-]*/examples/" + TARGET), "deploy/config"))
# The manual is installed only in share/doc/quorate.
WRONG_PACKAGE = re.compile(r"share/doc/quorate-[\w-]+/(?:docs\b|[\w/-]+\.md)")
HEADING = re.compile(r'"(?P<heading>[A-Z][^"\n]*)" (?:in|of) (?P<page>docs/[\w/-]+\.md|[A-Z]+\.md)')
URL = re.compile(r"https?://[^\s\"']+")
# The gap between two parts of a string in C, Python or JavaScript.
STRING_GAP = re.compile(r"""(?<!\\)(["'`])[\s\\]*(?:\s|\+\s*)\1""")
# For each folder, the pages that list it. Every other page belongs in docs/README.md.
INDEXES = {"docs/design/decisions": ("docs/design/decisions/README.md",),
           "docs/reference/man": ("docs/reference/settings.md", "docs/reference/commands.md")}


def prose(text: str) -> str:
    """Blank out code blocks, preserving line numbers."""
    return FENCE.sub(lambda block: "\n" * block[0].count("\n"), text)


def slug(heading: str) -> str:
    return re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-")


@cache
def anchors(page: Path) -> set[str]:
    """Return the anchors that GitHub generates for the page's headings."""
    found: set[str] = set()
    for heading in re.findall(r"^#+ (.*)", prose(page.read_text(encoding="utf-8")), re.M):
        anchor = slug(heading)
        count = 0
        while anchor in found:
            count += 1
            anchor = f"{slug(heading)}-{count}"
        found.add(anchor)
    return found


def resolves(base: Path, source: Path, target: str) -> bool:
    name, _, anchor = target.partition("#")
    path = base / name if name else source
    return path.exists() and (not anchor or path.suffix == ".md" and anchor in anchors(path))


def exists(base: Path, target: str) -> bool:
    """Check a path in a message or script, where ".md" is optional."""
    if choices := re.search(r"\{(.*?)\}", target):
        return all(exists(base, target.replace(choices[0], choice, 1)) for choice in choices[1].split(","))
    name, _, anchor = target.partition("#")
    if "*" in name:
        return any(base.glob(name))
    return any(resolves(base, base, f"{name}{suffix}#{anchor}") for suffix in ("", ".md"))


def join_strings(code: str) -> str:
    """Return the code with its strings as they are printed. Line breaks move to the end of a joined line, which preserves line numbers."""
    joined = STRING_GAP.sub(lambda gap: "\0" * gap[0].count("\n"), code)
    text = "\n".join(line.replace("\0", "") + "\n" * line.count("\0") for line in joined.split("\n"))
    return re.sub(r"\\[nt]", " ", text)


def broken_in(root: Path, source: Path) -> Iterator[re.Match[str]]:
    text = source.read_text(encoding="utf-8", errors="replace")
    if source.suffix == ".md":
        yield from (m for m in LINK.finditer(prose(text)) if not resolves(source.parent, source, m[1]))
        text = LINK.sub("]", text)
    elif source.suffix in (".c", ".h", ".def", ".js", ".py"):
        text = join_strings(text)
    if any(word in text for word in ("docs/", "share/doc/", ".md", "manual")):
        text = URL.sub("", text).replace('\\"', '"')
        for pattern, folder in PATHS:
            yield from (m for m in pattern.finditer(text) if not exists(root / folder, m["target"]))
        yield from (m for m in HEADING.finditer(text) if not exists(root, f"{m['page']}#{slug(m['heading'])}"))
        yield from WRONG_PACKAGE.finditer(text)


def broken(root: Path) -> Iterator[str]:
    for folder, folders, names in os.walk(root):
        folders[:] = sorted(set(folders) - SKIPPED)
        for source in (Path(folder, name) for name in sorted(names)):
            if source.is_file() and str(source.relative_to(root)) not in FIXTURES:
                for match in broken_in(root, source):
                    line = match.string.count("\n", 0, match.start()) + 1
                    yield f"{source.relative_to(root)}:{line}: broken reference {match[0].strip(']()')}"


def linked_from(index: Path) -> set[Path]:
    text = prose(index.read_text(encoding="utf-8")) if index.exists() else ""
    return {(index.parent / target.partition("#")[0]).resolve() for target in LINK.findall(text)}


def unlisted(root: Path) -> Iterator[str]:
    for page in sorted(root.glob("docs/**/*.md")):
        name = page.relative_to(root)
        indexes = INDEXES.get(str(name.parent), ())
        if not indexes or str(name) in indexes:
            indexes = ("docs/README.md",)
        if str(name) not in indexes and not any(page.resolve() in linked_from(root / index) for index in indexes):
            yield f"{name}: add this page to {' or '.join(indexes)}"


def test_messages() -> None:
    """Each form must resolve with @ replaced by "good", and be reported on line 2 with "gone"."""
    forms = (("x.c", '"see docs/plan/@."'), ("x.c", '"see do"\n    "cs/plan/"\n    "@.md"'), ("x.c", r'"see\ndocs/plan/@.md\n"'),
             ("x.h", '"docs/plan/" \\\n    "good.md#@"'), ("x.c", '"(plan/@ in the "\n    "manual)"'),
             ("x.def", '"see \\"A @ heading\\" in "\n    "docs/plan/good.md"'), ("x.js", "'docs/plan/' +\n    '@.md'"),
             ("x.postinst", 'echo "See plan/@ in the manual."'), ("x.sh", "cp docs/plan/{good,@}.md ."), ("x.sh", "ls docs/*/@.md"),
             ("x.sh", "/usr/share/doc/quorate/docs/plan/@.md"), ("x.install", "usr/share/doc/quorate/deploy/config/@.conf"),
             ("x.5", ".Pa /usr/share/doc/quorate-server/examples/@.conf"))
    cases = [(name, "\n" + form.replace("@", word), lines) for name, form in forms for word, lines in (("good", []), ("gone", [2]))]
    cases += [("x.c", '"a"\n"b";\n"docs/gone"', [3]), ("x.sh", "/usr/share/doc/quorate-doc/docs/plan/good.md", [1]),
              ("x.sh", "git show $old:docs/gone.md; curl https://example.net/docs/gone", [])]
    with tempfile.TemporaryDirectory() as folder:
        root = Path(folder)
        for path in (root / "docs/plan/good.md", root / "deploy/config/good.conf"):
            path.parent.mkdir(parents=True)
            path.write_text("# Good\n## A good heading\n")
        for name, text, lines in cases:
            (root / name).write_text(text)
            if [int(report.split(":")[1]) for report in broken(root)] != lines:
                sys.exit(f"links: self-test failed for {text!r}")
            (root / name).unlink()


def self_test() -> None:
    with tempfile.TemporaryDirectory() as folder:
        root = Path(folder)
        (root / "docs").mkdir()
        (root / "docs/a.md").write_text("# A `b.c`\n```\n# code\n```\n[x](#a-bc) [x](../x.c) [x](https://example.net) [x](#code) [x](b.md)")
        (root / "x.c").write_text('"docs/a.md#a-bc", "docs/a.md#z" /* docs/c.md OLD.md */')
        found = {report.split()[-1] for report in broken(root)}
        if found != {"#code", "b.md", "docs/a.md#z", "docs/c.md", "OLD.md"}:
            sys.exit(f"links: self-test failed: {sorted(found)}")
        (root / "docs/design/decisions").mkdir(parents=True)
        for name, text in {"README": "[x](a.md#a-bc) [x](design/decisions/README.md)", "new": "[x](new.md)",
                           "design/decisions/README": "[x](1.md)", "design/decisions/1": "[x](2.md)", "design/decisions/2": ""}.items():
            (root / f"docs/{name}.md").write_text(text)
        found = {report.split(":")[0] for report in unlisted(root)}
        if found != {"docs/new.md", "docs/design/decisions/2.md"}:
            sys.exit(f"links: self-test of the indexes failed: {sorted(found)}")


if __name__ == "__main__":
    self_test()
    test_messages()
    top = Path(sys.argv[1]).resolve()
    reports = [*broken(top), *unlisted(top)]
    print("\n".join(reports) or "links: all resolve")
    sys.exit(bool(reports))
