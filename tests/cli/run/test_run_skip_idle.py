"""`swimnomad run --skip-idle`."""

import json

import pytest

from swimnomad.scenario.results import skipping
from tests.cli.cli_support import CommandLine

QUIET = "cluster: {nodes: 3, product: consul, start: converged}\n"


@pytest.fixture
def swimnomad(capsys, monkeypatch):
    return CommandLine(capsys, monkeypatch)


def test_flag_skips_idle_time_in_every_run(swimnomad, tmp_path):
    (path := tmp_path / "day.yaml").write_text(QUIET + "duration: 1d")
    ran = swimnomad(
        "run", str(path), "--skip-idle", "--seeds", "1..2", "--jobs", "1", "--json", "-"
    )
    assert [result["skipped"]["jumps"] for result in json.loads(ran.out)] == [1, 1]
    assert "hint" not in ran.err


def test_flag_is_rejected_on_other_backends(swimnomad):
    ran = swimnomad("run", "kill-one", "--skip-idle", "--on", "model")
    assert ran.status == 2
    assert "--skip-idle requires the sim backend" in ran.err


def test_long_run_suggests_the_flag(swimnomad, tmp_path, monkeypatch):
    monkeypatch.setattr(skipping, "LONG_NODE_SECONDS", 10)
    (path := tmp_path / "long.yaml").write_text(QUIET + "duration: 50s")
    assert "hint: this run simulates 50 s; --skip-idle" in swimnomad("run", str(path)).err
