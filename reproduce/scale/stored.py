"""The figures of the exact simulator, kept in a file because they take hours."""

import json
from pathlib import Path

from reproduce.scale.trials import Figures

FILE = Path(__file__).with_name("exact.json")
Stored = dict[str, list[Figures]]
"""The key of each case to the figures of its seeds, from 0."""


def read_stored(path: Path = FILE) -> Stored:
    """What is there; nothing if there is no file."""
    found = json.loads(path.read_text()) if path.exists() else {}
    return {key: [Figures(*run) for run in runs] for key, runs in found.items()}


def write_stored(stored: Stored, path: Path = FILE) -> None:
    """Write a line for each case. An interruption leaves the old file."""
    lines = [f'"{key}":{json.dumps(runs, separators=(",", ":"))}' for key, runs in stored.items()]
    new = path.with_suffix(".new")
    new.write_text("{\n" + ",\n".join(lines) + "\n}\n")
    new.replace(path)
