"""Check Markdown links and anchors, and documentation paths in messages, comments and man pages."""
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


def self_test() -> None:
    with tempfile.TemporaryDirectory() as folder:
        root = Path(folder)
        (root / "docs").mkdir()
        (root / "docs/a.md").write_text("# A `b.c`\n```\n# code\n```\n[x](#a-bc) [x](../x.c) [x](https://example.net) [x](#code) [x](b.md)")
        (root / "x.c").write_text('"docs/a.md#a-bc" "docs/a.md#z" /* docs/c.md OLD.md decisions/0001 */')
        found = {report.split()[-1] for report in broken(root)}
        if found != {"#code", "b.md", "docs/a.md#z", "docs/c.md", "OLD.md", "decisions/0001"}:
            sys.exit(f"links: self-test failed: {sorted(found)}")


if __name__ == "__main__":
    self_test()
    reports = list(broken(Path(sys.argv[1]).resolve()))
    print("\n".join(reports) or "links: all resolve")
    sys.exit(bool(reports))
