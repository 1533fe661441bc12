"""Help pages, errors and the command reference match their committed copies."""

import runpy
from pathlib import Path

import pytest

from tests.cli.transcripts import GOLDEN, TRANSCRIPTS


@pytest.mark.parametrize("name", TRANSCRIPTS)
def test_output_matches_golden_file(name: str) -> None:
    expected = (GOLDEN / name).read_text(encoding="utf-8")
    remedy = "run `make generate` and review the diff"
    assert TRANSCRIPTS[name]().splitlines() == expected.splitlines(), remedy


def test_command_reference_is_up_to_date() -> None:
    script = runpy.run_path(str(Path(__file__).parents[2] / "scripts" / "commands.py"))
    expected = script["FILE"].read_text(encoding="utf-8")
    remedy = "run `make generate`"
    assert script["render"]().splitlines() == expected.splitlines(), remedy
