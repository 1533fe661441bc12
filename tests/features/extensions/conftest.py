import textwrap

import pytest

from tests.cli.cli_support import CommandLine


@pytest.fixture
def swimnomad(capsys, monkeypatch):
    return CommandLine(capsys, monkeypatch)


@pytest.fixture
def files(tmp_path, monkeypatch):
    """Return a function that writes `own.py` and `s.yaml` into the working directory."""
    monkeypatch.chdir(tmp_path)

    def write(module, scenario=""):
        (tmp_path / "own.py").write_text(f"from swimnomad import *\n{textwrap.dedent(module)}")
        path = tmp_path / "s.yaml"
        path.write_text(f"modules: own.py\n{textwrap.dedent(scenario).strip()}\n")
        return path

    return write
