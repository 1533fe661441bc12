"""The services with planted bugs, which must pass as long as there is no fault."""

import os
import sys
from pathlib import Path

import pytest

from reproduce.service_bugs.catalog import SERVERS, write_scenario
from swimnomad.scenario.run import run_file

pytestmark = pytest.mark.live


@pytest.mark.parametrize("name", SERVERS)
def test_buggy_service_passes_without_faults(name, monkeypatch, tmp_path):
    monkeypatch.setenv("PATH", str(Path(sys.executable).parent), prepend=os.pathsep)
    result = run_file(write_scenario(name, tmp_path, is_fixed=False), allow_commands=True)
    assert result.passed
