"""The size of directories, and old import paths. `lint-imports` checks the import order."""

from __future__ import annotations

import re
import subprocess
from collections import Counter
from pathlib import Path

from tests.test_docs import tracked

ROOT = Path(__file__).resolve().parent.parent

DIRECTORY_FILES_MAX = 35


def test_no_directory_is_too_large() -> None:
    counts = Counter(path.parent for path in tracked("swimnomad", "tests"))
    assert not {folder: count for folder, count in counts.items() if count > DIRECTORY_FILES_MAX}


def test_documented_import_paths_are_aliases_of_the_moved_modules() -> None:
    from swimnomad.report.reader import read_record
    from swimnomad.report.record import RefutesLine

    from swimnomad.tools.report import reader, record

    assert (read_record, RefutesLine) == (reader.read_record, record.RefutesLine)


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
