"""The writer of all output files."""

import errno
import os
import signal
import stat
import subprocess
import sys
from contextlib import nullcontext
from pathlib import Path

import pytest

from swimnomad.base import output_kinds as kinds
from swimnomad.base.output_kinds import OutputKind
from swimnomad.base.outputs import Output, OutputFile, check_outputs, write_output
from swimnomad.errors import UsageError

TABLE = OutputKind("table")
LOG = TABLE._replace(is_log=True)
KINDS = {name: kind for name, kind in vars(kinds).items() if isinstance(kind, OutputKind)}


@pytest.fixture
def path(tmp_path):
    return tmp_path / "out"


def contents(directory):
    return {path.name: path.read_text() for path in directory.iterdir()}


@pytest.fixture(params=["attribute", "cache"])
def seals(request, monkeypatch, tmp_path_factory):
    """Store the seals in extended attributes, or in the cache as on a file system without them."""

    def unsupported(*_):
        raise OSError(errno.ENOTSUP, "not supported")

    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path_factory.mktemp("cache")))
    if request.param == "cache":
        monkeypatch.setattr(os, "setxattr", unsupported, raising=False)


@pytest.mark.parametrize("kind", [TABLE, LOG])
def test_empty_file_and_unchanged_output_are_replaced(path, kind, seals, caplog):
    path.touch()
    for text in (b"table: 1", b"table: 2"):
        with OutputFile(path, kind) as file:
            file.write(text)
    assert contents(path.parent) == {"out": "table: 2"}
    assert not caplog.messages


def test_changed_output_is_kept_under_another_name(path, seals, caplog):
    for number in (1, 2):
        write_output(path, TABLE, f"table: {number}")
        with path.open("a") as file:
            file.write(", mine")
    write_output(path, TABLE, "table: 3")
    expected = {"out": "table: 3", "out-1": "table: 1, mine", "out-2": "table: 2, mine"}
    assert contents(path.parent) == expected
    notice = f"note: moved {path} to {path}-2, because only an unchanged table is replaced"
    assert caplog.messages[1:] == [notice]


def test_seal_survives_a_fresh_home_directory(path, monkeypatch):
    try:
        os.setxattr(path.parent, "user.test", b"")
    except AttributeError, OSError:
        pytest.skip("the file system has no extended attributes")
    for number in (1, 2):
        monkeypatch.setenv("XDG_CACHE_HOME", str(path.parent / f"home-{number}"))
        write_output(path, TABLE, f"table: {number}")
    assert contents(path.parent) == {"out": "table: 2"}


def test_file_with_the_new_content_is_not_kept(path):
    path.write_text("table: 1")
    write_output(path, TABLE, "table: 1")
    assert contents(path.parent) == {"out": "table: 1"}


@pytest.mark.parametrize("name", KINDS)
def test_no_kind_destroys_a_foreign_file(path, name):
    path.write_text("mine")
    if KINDS[name].needs_new_path:
        with pytest.raises(FileExistsError):
            write_output(path, KINDS[name], "new")
        assert contents(path.parent) == {"out": "mine"}
    else:
        write_output(path, KINDS[name], "new")
        assert contents(path.parent) == {"out": "new", "out-1": "mine"}


@pytest.mark.parametrize("later", [TABLE, TABLE.of_real_agents()])
def test_output_of_real_agents_is_never_replaced(path, later):
    write_output(path, TABLE.of_real_agents(), "table: 1")
    write_output(path, later, "table: 2")
    assert contents(path.parent) == {"out": "table: 2", "out-1": "table: 1"}


def test_kind_that_needs_a_new_path_refuses_its_own_earlier_file(path):
    kind = TABLE._replace(needs_new_path=True)
    write_output(path, kind, "table: 1")
    write_output(path, kind, "table: 1")
    with pytest.raises(FileExistsError):
        write_output(path, kind, "table: 2")
    assert path.read_text() == "table: 1"


def test_file_that_appears_during_the_write_is_kept(path):
    with OutputFile(path, TABLE) as file:
        file.write(b"table")
        path.write_text("mine")
    assert contents(path.parent) == {"out": "table", "out-1": "mine"}


def test_line_that_is_appended_to_a_growing_log_is_kept(path):
    with OutputFile(path, LOG) as file:
        file.write(b"table")
        file.flush()
        with path.open("a") as same:
            same.write(", mine")
    write_output(path, LOG, "new")
    assert contents(path.parent) == {"out": "new", "out-1": "table, mine"}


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
    write_output(path, kind, "table: 2")
    assert contents(path.parent) == {"out": "table: 2"}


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
        write_output(pathlib.Path({str(path)!r}), OutputKind("table"), bytes(1000))
    """
    done = subprocess.run([sys.executable, "-c", script], capture_output=True, timeout=120)
    assert (done.returncode, path.read_text()) == (status, "table: 1")


def test_symbolic_link_is_kept_and_its_target_follows_the_rule(path):
    link = path.with_name("link")
    link.symlink_to("out")
    with pytest.raises(FileExistsError, match="broken symbolic link"):
        write_output(link, kinds.PRIVATE_KEY, "key")
    path.write_text("mine")
    for text in ("table: 1", "table: 2"):
        write_output(link, TABLE, text)
    assert link.is_symlink()
    assert contents(path.parent) == {"link": "table: 2", "out": "table: 2", "out-1": "mine"}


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
    ("output", "inputs", "is_refused"),
    [
        ("logs/a.log", [], True),
        ("s.yaml", [], True),
        ("logs/a.json", ["logs/b.json"], True),
        ("logs/messages", ["logs/syslog"], True),
        ("result.json", ["logs/b.json"], False),
        ("result.json", ["s.yaml"], False),
        ("result", ["s.yaml", "logs"], False),
    ],
)
def test_file_that_is_named_like_an_input_is_refused(tmp_path, output, inputs, is_refused):
    (tmp_path / "logs").mkdir()
    for name in {output, *inputs} - {"logs"}:
        write_output(tmp_path / name, kinds.SIMULATED_LOG, "line")
    arguments = [tmp_path / one for one in inputs], [Output("--json", tmp_path / output, TABLE)]
    with pytest.raises(UsageError, match="named like an input") if is_refused else nullcontext():
        check_outputs(*arguments)
    # An earlier output of the command is no slip, whatever its name.
    write_output(tmp_path / output, TABLE, "table")
    check_outputs(*arguments)
