"""Incidents recorded on real clusters: an archive of logs each, and `truth.json` for all."""

import json
import tarfile
from collections.abc import Iterator
from pathlib import Path

from reproduce.diagnosis.scoring import Incident

DIRECTORY = Path(__file__).resolve().parents[2] / "tests" / "tools" / "diagnose" / "incidents"
MIXED = DIRECTORY / "mixed"
"""Incidents that are not one clean gossip fault."""


def recorded_incidents(directory: Path = DIRECTORY) -> Iterator[Incident]:
    """Yield the incidents that are stored with the tests."""
    for name, truth in json.loads((directory / "truth.json").read_bytes()).items():
        with tarfile.open(directory / f"{name}.tar.gz") as archive:
            files = [(member.name, archive.extractfile(member)) for member in archive]
            texts = {path: file.read().decode() for path, file in files if file}
        yield Incident(name, truth["cause"], tuple(truth["nodes"]), texts)


def single_logs(incident: Incident) -> Iterator[Incident]:
    """Yield the incident once for each of its logs, with only that log."""
    for path, text in incident.texts.items():
        yield incident._replace(title=f"{incident.title}/{path}", texts={path: text})
