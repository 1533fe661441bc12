"""The writer of all output files."""

import os
import signal
import stat
import subprocess
import sys
from pathlib import Path

import pytest

from swimnomad.base import output_kinds as kinds
from swimnomad.base.output_kinds import OutputKind
from swimnomad.base.outputs import Output, OutputFile, check_outputs, is_output, write_output
from swimnomad.errors import UsageError

TABLE = OutputKind("table", b"table:")
LOG = TABLE._replace(is_log=True)
KINDS = {name: kind for name, kind in vars(kinds).items() if isinstance(kind, OutputKind)}
RELEASED = Path(__file__).parents[1] / "released"


@pytest.fixture
def path(tmp_path):
    return tmp_path / "out"


def contents(directory):
    return {path.name: path.read_text() for path in directory.iterdir()}


@pytest.mark.parametrize("earlier", ["", "table: 1"])
def test_empty_file_and_earlier_output_are_replaced(path, earlier):
    path.write_text(earlier)
    write_output(path, TABLE, "table: 2")
    assert contents(path.parent) == {"out": "table: 2"}


@pytest.mark.parametrize(
    "text",
    [
        "mine\n",
        '{"scenario":"mine"}',
        "name,runs\na,1\n",
        "Ran 5 tests in 0.1s\n",
        '<!doctype html>\n<html lang="en"><head><meta charset="utf-8"><title>3 runs</title>',
        '<?xml version="1.0"?>\n<testsuites name="pytest tests">',
    ],
)
def test_no_kind_replaces_a_foreign_file(path, text):
    path.write_text(text)
    for kind in KINDS.values():
        with pytest.raises(FileExistsError):
            write_output(path, kind, "new")
    assert contents(path.parent) == {"out": text}


def test_what_cannot_be_produced_again_is_not_replaced_by_its_own_kind(path):
    kind = TABLE._replace(is_replaced=False)
    write_output(path, kind, "table: 1")
    write_output(path, kind, "table: 1")
    with pytest.raises(FileExistsError):
        write_output(path, kind, "table: 2")
    assert path.read_text() == "table: 1"


def test_file_that_appears_during_the_write_is_kept(path):
    file = OutputFile(path, TABLE)
    path.write_text("mine")
    with pytest.raises(FileExistsError):
        file.finish()
    assert contents(path.parent) == {"out": "mine"}


def write_until_interrupted(path, kind):
    with OutputFile(path, kind) as file:
        file.write(b"table: cut")
        raise KeyboardInterrupt


@pytest.mark.parametrize("kind", [TABLE, LOG])
def test_interrupted_write_keeps_the_earlier_file(path, kind):
    path.write_text("table: 1")
    with pytest.raises(KeyboardInterrupt):
        write_until_interrupted(path, kind)
    assert contents(path.parent) == {"out": "table: 1"}


@pytest.mark.parametrize(("kind", "left"), [(TABLE, {}), (LOG, {"out": "table: cut"})])
def test_only_a_new_log_is_left_incomplete(path, kind, left):
    with pytest.raises(KeyboardInterrupt):
        write_until_interrupted(path, kind)
    assert contents(path.parent) == left


@pytest.mark.live
@pytest.mark.parametrize(("action", "status"), [("SIG_DFL", -signal.SIGXFSZ), ("SIG_IGN", 1)])
def test_kill_or_full_disk_during_the_write_keeps_the_earlier_file(path, action, status):
    path.write_text("table: 1")
    script = f"""if True:
        import pathlib, resource, signal
        from swimnomad.base.outputs import OutputKind, write_output
        signal.signal(signal.SIGXFSZ, signal.{action})
        resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
        resource.setrlimit(resource.RLIMIT_FSIZE, (100, 100))
        write_output(pathlib.Path({str(path)!r}), OutputKind("table", b"table:"), bytes(1000))
    """
    done = subprocess.run([sys.executable, "-c", script], capture_output=True, timeout=120)
    assert (done.returncode, path.read_text()) == (status, "table: 1")


def test_symbolic_link_is_kept_and_its_target_follows_the_rule(path):
    link = path.with_name("link")
    link.symlink_to("out")
    with pytest.raises(FileExistsError, match="broken symbolic link"):
        write_output(link, kinds.PRIVATE_KEY, "key")
    for text in ("table: 1", "mine"):
        write_output(link, TABLE, text)
    with pytest.raises(FileExistsError):
        write_output(link, TABLE, "table: 2")
    assert (link.is_symlink(), path.read_text()) == (True, "mine")


@pytest.mark.parametrize(("is_private", "mode"), [(False, 0o640), (True, 0o600)])
def test_replaced_file_keeps_its_mode_unless_it_is_private(path, is_private, mode):
    path.write_text("table: 1")
    path.chmod(0o640)
    write_output(path, TABLE._replace(is_private=is_private), "table: 2")
    assert stat.S_IMODE(path.stat().st_mode) == mode


def test_read_only_file_is_not_replaced(path, monkeypatch):
    path.write_text("table: 1")
    monkeypatch.setattr(os, "access", lambda *_: False)  # Root may write to any file.
    with pytest.raises(UsageError, match="permission denied"):
        check_outputs([], [Output("--out", path, TABLE)])


def test_named_pipe_is_written_to_directly(path):
    os.mkfifo(path)
    check_outputs([], [Output("--out", path, kinds.SCENARIO)])
    with open(os.open(path, os.O_RDONLY | os.O_NONBLOCK), "rb") as reader:
        write_output(path, kinds.SCENARIO, "text")
        assert (reader.read(), path.is_fifo()) == (b"text", True)


def test_redirected_descriptor_is_appended_to(path, capfd):
    with path.open("ab", buffering=0) as log:
        log.write(b"mine, ")
        write_output(Path(f"/dev/fd/{log.fileno()}"), TABLE, "table")
    os.write(1, b"mine, ")
    write_output(Path("/dev/stdout"), TABLE, "table")
    assert path.read_text() == capfd.readouterr().out == "mine, table"


def test_check_leaves_nothing_behind(tmp_path):
    check_outputs([], [Output("--out", tmp_path / "new/out", TABLE, makes_directory=True)])
    with pytest.raises(UsageError, match=r"directory \S*new does not exist"):
        check_outputs([], [Output("--out", tmp_path / "new/out", TABLE)])
    assert not contents(tmp_path)


@pytest.mark.parametrize(
    ("name", "kind"),
    [
        ("*result.json", "RUN_JSON"),
        ("sweep.json", "SWEEP_JSON"),
        ("sweep.csv", "SWEEP_CSV"),
        ("tune.json", "TUNE_JSON"),
        ("*diagnos*.json", "DIAGNOSIS_JSON"),
        ("probe.json", "PROBE_JSON"),
    ],
)
def test_outputs_of_the_last_release_are_of_exactly_their_kind(name, kind):
    files = list(RELEASED.glob(f"*/{name}"))
    assert files
    for file in files:
        assert [one for one in KINDS if is_output(file, KINDS[one])] == [kind], file
