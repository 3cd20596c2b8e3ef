"""Check Markdown links and anchors, and documentation paths in messages, comments and man pages.

Also check that every page of the manual is in an index.
"""
import os
import re
import sys
import tempfile
from pathlib import Path
from typing import Iterator

SKIPPED = {".git", ".lab", "build", "node_modules", "__pycache__", "run"}
FIXTURES = {"tests/tidy/links.py", "tests/tidy/banned.py"}
FENCE = re.compile(r"^ *```.*?^ *```", re.S | re.M)
LINK = re.compile(r"\]\((?![a-z]+:)([^)\s]+)\)")
PATH = re.compile(r"\bdocs/[\w/-]+\.md(?:#[\w-]+)?|(?<![\w/-])[A-Z][A-Z-]+\.md\b")
# For each folder, the pages that list it. Every other page belongs in docs/README.md.
INDEXES = {"docs/design/decisions": ("docs/design/decisions/README.md",),
           "docs/reference/man": ("docs/reference/settings.md", "docs/reference/commands.md")}
DECISION = re.compile(r"\b(docs/[\w/]*)?decisions/(\d{4})")


def prose(text: str) -> str:
    """Blank out code blocks, preserving line numbers."""
    return FENCE.sub(lambda block: "\n" * block[0].count("\n"), text)


def anchors(page: Path) -> set[str]:
    """Return the anchors that GitHub generates for the page's headings."""
    found: set[str] = set()
    for heading in re.findall(r"^#+ (.*)", prose(page.read_text(encoding="utf-8")), re.M):
        anchor = slug = re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-")
        count = 0
        while anchor in found:
            count += 1
            anchor = f"{slug}-{count}"
        found.add(anchor)
    return found


def resolves(base: Path, source: Path, target: str) -> bool:
    name, _, anchor = target.partition("#")
    path = base / name if name else source
    return path.exists() and (not anchor or path.suffix == ".md" and anchor in anchors(path))


def broken_in(root: Path, source: Path) -> Iterator[re.Match[str]]:
    text = source.read_text(encoding="utf-8", errors="replace")
    if source.suffix == ".md":
        yield from (m for m in LINK.finditer(prose(text)) if not resolves(source.parent, source, m[1]))
        text = LINK.sub("]", text)
    if ".md" in text:
        yield from (m for m in PATH.finditer(text) if not resolves(root, source, m[0]))
    if "decisions/" in text:
        yield from (m for m in DECISION.finditer(text) if not any(root.glob(f"{m[1] or 'docs/design/'}decisions/{m[2]}-*.md")))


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


def self_test() -> None:
    with tempfile.TemporaryDirectory() as folder:
        root = Path(folder)
        (root / "docs").mkdir()
        (root / "docs/a.md").write_text("# A `b.c`\n```\n# code\n```\n[x](#a-bc) [x](../x.c) [x](https://example.net) [x](#code) [x](b.md)")
        (root / "x.c").write_text('"docs/a.md#a-bc" "docs/a.md#z" /* docs/c.md OLD.md decisions/0001 */')
        found = {report.split()[-1] for report in broken(root)}
        if found != {"#code", "b.md", "docs/a.md#z", "docs/c.md", "OLD.md", "decisions/0001"}:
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
    top = Path(sys.argv[1]).resolve()
    reports = [*broken(top), *unlisted(top)]
    print("\n".join(reports) or "links: all resolve")
    sys.exit(bool(reports))
