"""Building the optional C modules on other platforms."""

import runpy
import sys
import sysconfig
from pathlib import Path

import pytest

SCRIPT = Path(__file__).resolve().parents[2] / "scripts" / "compile_core.py"


@pytest.mark.parametrize(("platform", "is_deferred"), [("darwin", True), ("linux", False)])
def test_undefined_python_symbols_are_allowed_only_on_macos(
    platform, is_deferred, tmp_path, monkeypatch
):
    script = runpy.run_path(str(SCRIPT))
    sysconfig.get_paths()  # Load the settings of the real platform first.
    monkeypatch.setenv("CC", "sh -c 'echo \"$@\"; echo second line; exit 1' cc")
    with monkeypatch.context() as patch, pytest.raises(script["CompileError"]) as failure:  # noqa: PT012
        patch.setattr(sys, "platform", platform)
        script["compile_native"](tmp_path)
    assert ("-undefined dynamic_lookup" in str(failure.value)) == is_deferred


def test_build_failure_includes_full_compiler_output(tmp_path, monkeypatch, capsys):
    copy = tmp_path / "scripts" / SCRIPT.name  # Run a copy: the script deletes built modules.
    for path, text in ((copy, SCRIPT.read_text()), (tmp_path / "swimnomad" / "_one.c", "")):
        path.parent.mkdir()
        path.write_text(text)
    monkeypatch.setenv("CC", "sh -c 'echo first; echo undefined symbols >&2; exit 1' cc")
    monkeypatch.setattr(sys, "argv", [SCRIPT.name])
    runpy.run_path(str(copy), run_name="__main__")
    warning = capsys.readouterr().err
    assert warning.startswith("warning: the C modules were not built")
    assert warning.endswith("first\nundefined symbols\n")
