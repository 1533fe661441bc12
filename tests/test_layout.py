"""Directory sizes, a run's imports, and old import paths. `lint-imports` checks the layers."""

import os
import re
import subprocess
import sys
from collections import Counter
from pathlib import Path

from tests.test_docs import tracked

ROOT = Path(__file__).resolve().parent.parent

DIRECTORY_FILES_MAX = 35
RUN_MODULES_MAX = 322
UNUSED_BY_GOSSIP = re.compile(
    r"""swimnomad\.(
        nomad\.(?!config|gossip|timings)
        | protocol\.raft\.node
        | features
        | sim\.model\.
        | live
        | clusters\.(?!places$|places\.catalog$)  # The help of --attach lists the places.
        | scenario\.(files\.like|backends\.(?!sim|shared))
    )""",
    re.VERBOSE,
)


def test_no_directory_is_too_large() -> None:
    counts = Counter(path.parent for path in tracked("swimnomad", "tests"))
    assert not {folder: count for folder, count in counts.items() if count > DIRECTORY_FILES_MAX}


def test_gossip_run_imports_no_server_internals_or_cluster_tools() -> None:
    script = (
        "import sys; from swimnomad.cli import main;"
        "assert main(['run', 'kill-one']) == 0;"
        "print(*sys.modules, file=sys.stderr)"
    )
    done = subprocess.run(
        [sys.executable, "-c", script],
        env={**os.environ, "PYTHONHASHSEED": "0"},
        capture_output=True,
        text=True,
        check=True,
    )
    modules = [name for name in done.stderr.split() if name.partition(".")[0] == "swimnomad"]
    assert "swimnomad.sim.world" in modules
    assert not list(filter(UNUSED_BY_GOSSIP.match, modules))
    assert len(modules) <= RUN_MODULES_MAX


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
