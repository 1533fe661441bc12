"""Links and files referenced in the documentation exist."""

import re
import runpy
import subprocess
from collections.abc import Iterator
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
LINK = re.compile(r"\]\((?!https?://|mailto:)([^)#\s]*)(?:#([^)\s]+))?\)")
NAMED = re.compile(r"(?<![\w/.-])((?:docs|swimnomad|tests|scenarios|scripts)/[\w./-]+\.\w+)\b")
FENCED = re.compile(r"^```.*?^```", re.MULTILINE | re.DOTALL)


def tracked(*patterns: str) -> list[Path]:
    """Return the project's files, including uncommitted ones."""
    command = ["git", "ls-files", "-z", "-co", "--exclude-standard", *patterns]
    listing = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=True)
    paths = [ROOT / name for name in listing.stdout.split("\0") if name]
    return [path for path in paths if path.is_file()]


def anchors(page: Path) -> set[str]:
    """Return the anchors that GitHub generates for a page's headings."""
    headings = re.findall(r"^#+ (.+)$", FENCED.sub("", page.read_text()), re.MULTILINE)
    return {re.sub(r"[^\w\- ]", "", heading.lower()).replace(" ", "-") for heading in headings}


def dead_links(page: Path) -> Iterator[str]:
    for target, anchor in LINK.findall(FENCED.sub("", page.read_text())):
        file = page.parent / target if target else page
        if not file.exists():
            yield f"{page.relative_to(ROOT)}: no file {target}"
        elif anchor and anchor not in anchors(file):
            yield f"{page.relative_to(ROOT)}: no heading #{anchor} in {file.name}"


def missing_files(path: Path) -> Iterator[str]:
    for name in sorted(set(NAMED.findall(path.read_text()))):
        # tests/conformance.md gives paths relative to tests/.
        if not (ROOT / name).exists() and not (ROOT / "tests" / name).exists():
            yield f"{path.relative_to(ROOT)}: no file {name}"


def test_links_are_not_broken() -> None:
    pages = tracked("*.md")
    assert len(pages) > 10
    assert not [problem for page in pages for problem in dead_links(page)]


def test_files_referenced_in_docs_and_sources_exist() -> None:
    paths = tracked("*.md", "swimnomad/*.py")
    assert not [problem for path in paths for problem in missing_files(path)]


def test_broken_link_and_missing_file_are_detected(tmp_path: Path) -> None:
    page = ROOT / "docs" / "how-to" / "recovery.md"
    assert "a-damaged-log" in anchors(page)
    assert LINK.findall("[a](b.md#c) [d](#e) [f](https://g.h)") == [("b.md", "c"), ("", "e")]
    assert NAMED.findall("`docs/gone.md`, not/docs/this.md") == ["docs/gone.md"]


def test_list_of_rpc_methods_is_current():
    script = runpy.run_path(str(ROOT / "scripts/rpc_methods.py"))
    assert script["page"]() == script["PAGE"].read_text(), "run `make generate`"
