"""Logging to files and syslog, including failures of either."""

import json
import os
import re
import socket
import threading
from pathlib import Path

import pytest
import trio

from swimnomad.live.logs.log import AgentLog, Level, LogLine, text_form
from swimnomad.live.logs.log_file import LogFile, log_file_of
from swimnomad.live.logs.log_output import HELD_LINES_MAX, LogOutput, writing_to
from swimnomad.live.logs.syslog import Syslog
from swimnomad.nomad.config.agent import AgentConfig
from tests.live.live_support import until


def line(message: str = "hello", level: Level = Level.INFO) -> LogLine:
    return LogLine(1614119386.0, level, "nomad", message, {"server": "s 1"})


def messages(path: Path) -> list[str]:
    return re.findall(r"\] +\w+: ([^:]*):", path.read_text())


def files(folder: Path) -> list[Path]:
    """Log files, oldest first."""
    return sorted(folder.iterdir())


@pytest.mark.parametrize(
    ("log_file", "pattern"),
    [
        ("agent.log", r"agent-\d{19}\.log"),
        ("agent", r"agent-\d{19}\.log"),
        ("a.b.txt", r"a\.b-\d{19}\.txt"),
        ("", r"nomad-\d{19}\.log"),
    ],
)
def test_log_file_names_match_nomad(tmp_path: Path, log_file: str, pattern: str) -> None:
    log = LogFile(f"{tmp_path}/{log_file}")
    log.write(line())
    log.close()
    [path] = files(tmp_path)
    assert re.fullmatch(pattern, path.name)
    assert path.read_text() == f"{text_form(line())}\n"
    assert path.stat().st_mode & 0o777 == 0o640 & ~_umask()


def _umask() -> int:
    mask = os.umask(0)
    os.umask(mask)
    return mask


def test_log_file_rotates_at_size_limit(tmp_path: Path) -> None:
    size = len(text_form(line("0"))) + 1
    log = LogFile(f"{tmp_path}/a.log", bytes_max=2 * size)
    for number in range(5):
        log.write(line(str(number)))
    log.close()
    assert [messages(path) for path in files(tmp_path)] == [["0", "1"], ["2", "3"], ["4"]]


@pytest.mark.parametrize(("older_max", "left"), [(0, 6), (2, 3), (9, 6), (-1, 1)])
def test_rotation_keeps_configured_number_of_files(
    tmp_path: Path, older_max: int, left: int
) -> None:
    others = [tmp_path / name for name in ("a-1.txt", "a-old.log", "b-1.log")]
    for other in others:
        other.touch()
    log = LogFile(f"{tmp_path}/a.log", bytes_max=1, older_max=older_max)
    for number in range(6):
        log.write(line(str(number)))
    log.close()
    kept = [path for path in files(tmp_path) if path not in others]
    assert [messages(path) for path in kept] == [[str(number)] for number in range(6)][-left:]
    assert all(other.exists() for other in others)


def test_deleted_log_file_is_recreated(tmp_path: Path) -> None:
    log = LogFile(f"{tmp_path}/a.log")
    log.write(line("lost"))
    files(tmp_path)[0].unlink()
    log.write(line("kept"))
    log.close()
    assert [messages(path) for path in files(tmp_path)] == [["kept"]]


def test_log_configuration_is_applied(tmp_path: Path) -> None:
    assert log_file_of(AgentConfig()) is None
    config = AgentConfig(log_file=f"{tmp_path}/", log_json=True, log_rotate_duration="1ns")
    log = log_file_of(config)
    assert log is not None
    for _ in range(2):
        log.write(line())
    log.close()
    assert [json.loads(path.read_text())["@message"] for path in files(tmp_path)] == ["hello"] * 2


@pytest.fixture
def system_log(tmp_path: Path) -> socket.socket:
    """A socket that stands in for the syslog daemon."""
    listener = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
    listener.bind(f"{tmp_path}/log")
    listener.settimeout(5)
    return listener


def test_syslog_tag_and_priorities_match_nomad(tmp_path: Path, system_log: socket.socket) -> None:
    log = Syslog("Local3", sockets=(f"{tmp_path}/none", f"{tmp_path}/log"))
    found = []
    with system_log:
        for level in Level:
            log.write(line(level=level))
            found.append(system_log.recv(1000).decode().rstrip("\0"))
        log.close()
    local3 = 19 * 8
    assert found == [
        f'<{local3 + priority}>nomad[{os.getpid()}]: nomad: hello: server="s 1"'
        for priority in (7, 6, 5, 4, 3)
    ]


def test_missing_syslog_socket_is_distinguished_from_directory(tmp_path: Path) -> None:
    log = Syslog("LOCAL0", sockets=(str(tmp_path), f"{tmp_path}/none"))
    with pytest.raises(OSError, match=f"no syslog socket at {tmp_path} or {tmp_path}/none"):
        log.write(line())


def test_syslog_reconnects_after_daemon_restart(tmp_path: Path, system_log: socket.socket) -> None:
    log = Syslog("LOCAL0", sockets=(f"{tmp_path}/log",))
    log.write(line())
    system_log.close()
    with pytest.raises(OSError, match="refused"):
        log.write(line())
    (tmp_path / "log").unlink()
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as listener:
        listener.bind(f"{tmp_path}/log")
        listener.settimeout(5)
        log.write(line("again"))
        assert b"again" in listener.recv(1000)
    log.close()


class Hanging:
    """A log target that blocks until it is released."""

    name = "hanging"

    def __init__(self) -> None:
        self.go_on = threading.Event()
        self.has_caught_up = threading.Event()
        self.lines: list[LogLine] = []

    def open(self) -> None:
        self.go_on.wait(30)

    def write(self, line: LogLine) -> None:
        self.lines.append(line)
        if len(self.lines) == HELD_LINES_MAX:
            self.has_caught_up.set()

    def close(self) -> None:
        """Do nothing; there is nothing to close."""


def test_blocked_target_does_not_block_logging_and_gets_drop_count() -> None:
    target = Hanging()
    output = LogOutput(target, print)
    for number in range(HELD_LINES_MAX + 3):
        output.log(line(str(number)))
    target.go_on.set()
    assert target.has_caught_up.wait(30)
    output.log(line("last"))
    output.close()
    assert [each.message for each in target.lines[-3:]] == [
        str(HELD_LINES_MAX - 1),
        "dropped log lines because the output was too slow",
        "last",
    ]
    assert target.lines[-2].pairs == {"count": 3}


async def test_unwritable_log_file_is_reported_once(
    tmp_path: Path,
) -> None:
    lines: list[LogLine] = []
    log = AgentLog(Level.INFO, lines.append)
    path = tmp_path / "later" / "a.log"
    with trio.fail_after(10), writing_to([LogFile(str(path))], log):
        await until(lambda: len(lines) == 1)
        log.write(Level.INFO, "nomad", "one", n=1)
        log.write(Level.INFO, "nomad", "two", n=1)
        path.parent.mkdir()
        log.write(Level.INFO, "nomad", "three", n=1)
        await until(lambda: len(lines) == 5)
    assert (lines[0].level, lines[0].pairs) == (
        Level.WARN,
        {"output": str(path), "error": "no such file or directory"},
    )
    [file] = files(path.parent)
    *written, last = messages(file)
    assert last == lines[-1].message == "log output recovered"
    # How many of the first lines are lost depends on thread scheduling.
    assert written == [each.message for each in lines[:-1]][lines[-1].pairs["lost"] :]
