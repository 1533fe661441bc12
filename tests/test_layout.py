"""Limits on the size of files and directories. `lint-imports` checks the import order."""

from __future__ import annotations

import re
import subprocess
from collections import Counter
from pathlib import Path

from tests.test_docs import tracked

ROOT = Path(__file__).resolve().parent.parent
PACKAGE = ROOT / "swimnomad"
SOURCES = sorted(PACKAGE.rglob("*.py"))

FILE_LINES_MAX = 600
DIRECTORY_FILES_MAX = 35


def test_no_source_file_is_too_long() -> None:
    assert not [path for path in SOURCES if path.read_text().count("\n") > FILE_LINES_MAX]


def test_no_directory_is_too_large() -> None:
    counts = Counter(path.parent for path in tracked("swimnomad", "tests"))
    assert not {folder: count for folder, count in counts.items() if count > DIRECTORY_FILES_MAX}


def test_documented_import_paths_are_aliases_of_the_moved_modules() -> None:
    from swimnomad.report.reader import read_record
    from swimnomad.report.record import RefutesLine

    from swimnomad.tools.report import reader, record

    assert (read_record, RefutesLine) == (reader.read_record, record.RefutesLine)


WORDS_OF_CORES = (
    "Answer Emit Event ForceLeave Log OperationDeadline Propose RequestFailed"
    " Server Shutdown Start Started"
)
"""Class names shared by the cores. Most are stored in journals and cannot be renamed."""


def test_public_class_names_are_unique() -> None:
    places: dict[str, list[str]] = {}
    for path in SOURCES:
        for name in re.findall(r"^class ([A-Z]\w*)[(:]", path.read_text(), re.MULTILINE):
            places.setdefault(name, []).append(str(path.relative_to(ROOT)))
    shared = {name: found for name, found in places.items() if len(found) > 1}
    known = WORDS_OF_CORES.split()
    assert {name: places for name, places in shared.items() if name not in known} == {}


def test_tracked_files_have_no_references_outside_the_project() -> None:
    listing = subprocess.run(
        ["git", "ls-files", "-z"], cwd=ROOT, capture_output=True, text=True, check=True
    )
    outside = re.compile(r"\.\./share[d]|/wor[k]/|/roo[t]/|index-ur[l]|extra-inde[x]")
    for name in filter(None, listing.stdout.split("\0")):
        path = ROOT / name
        if path.suffix == ".json" or not path.is_file():
            continue
        for number, line in enumerate(path.read_text(errors="replace").splitlines(), 1):
            if "no-emit-index-url" in line:
                continue
            assert not outside.search(line), f"{name}:{number}: {line.strip()}"
