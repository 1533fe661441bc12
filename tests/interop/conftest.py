"""Fixtures for third-party programs."""

import json
import subprocess
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

Ask = Callable[..., dict[str, dict[str, Any]]]
"""Runs the program with these arguments; returns each call's outcome by name."""


@pytest.fixture(scope="session")
def ask_in_go(tmp_path_factory: pytest.TempPathFactory) -> Ask:
    """A wrapper program for HashiCorp's client library, built from `goclient`."""
    program = tmp_path_factory.mktemp("go") / "goclient"
    source = Path(__file__).parent / "goclient"
    built = subprocess.run(
        ["go", "build", "-o", str(program), "."], cwd=source, capture_output=True, text=True
    )
    assert built.returncode == 0, built.stderr

    def ask(*arguments: str) -> dict[str, dict[str, Any]]:
        done = subprocess.run(
            [str(program), *arguments], capture_output=True, text=True, timeout=60
        )
        assert done.returncode == 0, done.stderr
        found: dict[str, dict[str, Any]] = json.loads(done.stdout)
        return found

    return ask
