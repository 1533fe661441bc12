"""Help output, usage errors and startup time."""

import resource
import subprocess
import sys

import click
import pytest

from swimnomad import __version__
from swimnomad.cli.root import LINES, root
from tests.cli.cli_support import CommandLine

HEAVY = ("rich", "httpx", "trio", "msgspec", "yaml", "hypercorn", "starlette", "cryptography")
HELP_SECONDS_MAX = 0.3


@pytest.fixture
def swimnomad(capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch) -> CommandLine:
    return CommandLine(capsys, monkeypatch)


def test_help_lists_every_command_with_its_summary(swimnomad: CommandLine) -> None:
    outcome = swimnomad("--help")
    assert (outcome.status, outcome.err) == (0, "")
    width = max(map(len, LINES))
    for name, line in LINES.items():
        assert f"\n  {name.ljust(width)}  {line}\n" in outcome.out


def test_command_help_starts_with_its_summary(swimnomad: CommandLine) -> None:
    for name, line in LINES.items():
        assert root.get_command(click.Context(root), name).name == name
        outcome = swimnomad(name, "-h")  # test_golden.py covers --help.
        assert (outcome.status, outcome.err) == (0, ""), name
        usage, _, first = outcome.out.splitlines()[:3]
        assert usage.startswith(f"Usage: swimnomad {name} ")
        assert first.strip() == line


@pytest.mark.parametrize("flag", ["--version", "-version"])
def test_version_matches_the_package(swimnomad: CommandLine, flag: str) -> None:
    outcome = swimnomad(flag)
    assert (outcome.status, outcome.out) == (0, f"swimnomad {__version__}\n")


def test_missing_command_prints_help_and_exits_with_2(swimnomad: CommandLine) -> None:
    outcome = swimnomad()
    assert (outcome.status, outcome.out) == (2, "")
    assert outcome.err == swimnomad("--help").out


def test_unknown_command_error_lists_valid_commands(swimnomad: CommandLine) -> None:
    swimnomad("membres").assert_usage_error("'membres'", *LINES, "did you mean 'members'?")


@pytest.mark.parametrize("flag", ["--nope", "-nope", "--nope=3"])
def test_unknown_option_error_lists_valid_options(swimnomad: CommandLine, flag: str) -> None:
    outcome = swimnomad("members", flag)
    outcome.assert_usage_error("swimnomad members:", flag.partition("=")[0], "--address", "--json")


@pytest.mark.parametrize(
    ("words", "meant"),
    [
        (["members", "--adress=http://127.0.0.1"], "--address"),
        (["members", "-jsn"], "--json"),
        (["agent", "--node-clas", "x"], "--node-class"),  # A hidden option.
        (["acl", "polcy"], "policy"),
        (["monitor", "--level", "wran"], "warn"),
    ],
)
def test_misspelled_words_get_a_suggestion(
    swimnomad: CommandLine, words: list[str], meant: str
) -> None:
    swimnomad(*words).assert_usage_error(f"; did you mean {meant!r}?")


def test_hidden_options_are_not_listed(swimnomad: CommandLine) -> None:
    outcome = swimnomad("agent", "--nope")
    outcome.assert_usage_error("--serf-port")
    assert "--consul" not in outcome.err


@pytest.mark.parametrize(
    ("words", "named"),
    [
        (["join", ""], "ADDR is empty"),
        (["force-leave"], "NAME is missing"),
        (["force-leave", "a.global", "b.global"], ": unexpected argument: b.global\n"),
        (["cluster", "down", "3", "4"], "swimnomad cluster down: unexpected arguments: 3 4\n"),
        (["servers", "--set"], "--set requires at least one server address"),
        (["servers", "127.0.0.1"], "unexpected argument 127.0.0.1; use --set"),
        (["members", "--address"], "--address"),
        (["members", "--token", "two\nlines"], "--token: a token must be printable ASCII"),
    ],
)
def test_usage_error_is_one_line(swimnomad: CommandLine, words: list[str], named: str) -> None:
    swimnomad(*words).assert_usage_error(named)


@pytest.mark.parametrize(
    "address",
    [
        "127.0.0.1:4646",
        "ftp://127.0.0.1",
        "http://",
        "http://host:0",
        "http://host:99999",
        "http://host:x",
        "http://[::1",
        "http://host/path",
        "http://user@host",
        "http://two..dots:4646",
        " http://127.0.0.1:4646",
        "",
    ],
)
def test_invalid_address_is_rejected_before_any_request(
    swimnomad: CommandLine, address: str
) -> None:
    swimnomad("members", "--address", address).assert_usage_error(
        "--address", repr(address), "http://HOST:PORT"
    )
    if address:
        swimnomad.environment.setenv("NOMAD_ADDR", address)
        swimnomad("members").assert_usage_error(repr(address))


def test_undecodable_argument_is_a_usage_error(swimnomad: CommandLine) -> None:
    for words in (["event", "a\udcff"], ["rtt", "a\udcff"], ["acl", "policy", "info", "a\udcff"]):
        swimnomad(*words).assert_usage_error(r"'a\udcff' is not UTF-8 text")


def seconds_of(*words: str) -> float:
    """Return the CPU time in seconds of running Python with these arguments.

    Wall-clock time would be meaningless on a busy machine.
    """
    before = resource.getrusage(resource.RUSAGE_CHILDREN)
    subprocess.run([sys.executable, *words], check=True, stdout=subprocess.DEVNULL)
    after = resource.getrusage(resource.RUSAGE_CHILDREN)
    return after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime


def test_help_has_low_startup_overhead() -> None:
    limit = seconds_of("-c", "pass") + HELP_SECONDS_MAX
    assert any(seconds_of("-m", "swimnomad", "--help") < limit for _ in range(5))


def test_help_avoids_heavy_imports() -> None:
    lines = ["--help", "agent -h", "cluster -h", "demo -h", "run -h", "nodes -h"]
    lines += ["operator raft -h", "acl token create -h", "keygen"]
    script = f"""
import sys
from swimnomad.cli import main
for line in sys.argv[1:]:
    assert main(line.split()) == 0, line
    assert not (heavy := sys.modules.keys() & {HEAVY}), (line, heavy)
"""
    subprocess.run([sys.executable, "-c", script, *lines], check=True)


@pytest.mark.parametrize("unbuffered", ["", "1"])
def test_closed_stdout_does_not_crash(unbuffered: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PYTHONUNBUFFERED", unbuffered)
    with subprocess.Popen(
        [sys.executable, "-m", "swimnomad", "--help"],
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
    ) as program:
        assert program.stdout is not None
        assert program.stderr is not None
        program.stdout.close()  # Close it before the program starts writing.
        assert program.stderr.read() == b""
        assert program.wait(timeout=10) == 1


def test_full_disk_does_not_crash() -> None:
    with open("/dev/full", "wb") as full:
        done = subprocess.run(
            [sys.executable, "-m", "swimnomad", "keygen"],
            stdout=full,
            stderr=subprocess.PIPE,
            check=False,
        )
    assert done.returncode == 1
    assert done.stderr == b"swimnomad: cannot write the output: No space left on device\n"
