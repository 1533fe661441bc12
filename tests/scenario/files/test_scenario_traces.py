"""Latency trace files: path resolution, error locations and serialization."""

import os
import re
from pathlib import Path

import pytest

from swimnomad.base.fault_json import fault_to_json
from swimnomad.base.latency import Latency
from swimnomad.base.yaml_nodes import TEXT_BYTES_MAX
from swimnomad.errors import ConfigError, UsageError
from swimnomad.scenario.files import traces
from swimnomad.scenario.files.loader import load_scenario, load_text
from swimnomad.scenario.files.traces import read_trace
from swimnomad.scenario.files.writing import to_yaml
from swimnomad.scenario.run import run_file
from swimnomad.scenario.steps.base.links import LinkRule
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.scenario.steps.links import LatencyStep
from swimnomad.scenario.steps.machines import StarveStep

EXPECT = "duration: 20s\nexpect: [{false-positives: 0, always: true}]\n"
HTTP_BODY_BYTES_MAX = 1024 * 1024


@pytest.fixture
def directory(tmp_path: Path) -> Path:
    (tmp_path / "traces").mkdir()
    (tmp_path / "traces" / "line").write_text("# a line\n0.01\n0.03\n")
    return tmp_path


def load(directory: Path, text: str, on: str = "sim") -> Scenario:
    path = directory / "try.yaml"
    path.write_text(text + EXPECT)
    return load_scenario(path, on)


def test_trace_is_accepted_wherever_a_latency_is(directory: Path) -> None:
    loaded = load(
        directory,
        """
network:
  latency: {trace: traces/line}
  links: [{between: [node-1, node-2], latency: {shuffled: traces/line}}]
steps:
  - {latency: {delay: {trace: traces/line}}}
  - {starve: {target: node-1, delay: {shuffled: traces/line}, for: 1s}}
""",
    )
    in_order = Latency("trace", values=(0.01, 0.03))
    shuffled = Latency("trace", values=(0.01, 0.03), shuffled=True)
    assert loaded.network.latency == in_order
    assert loaded.network.links[0].latency == shuffled
    delayed, starved = (step.args for step in loaded.steps)
    assert isinstance(delayed, LatencyStep)
    assert isinstance(starved, StarveStep)
    assert (delayed.delay, starved.delay) == (in_order, shuffled)


def test_traces_are_supported_on_live(directory: Path) -> None:
    load(directory, "steps: [{latency: {delay: {trace: traces/line}}}]\n", on="live")
    load(directory, "network: {latency: {trace: traces/line}}\n", on="live")


def test_trace_file_and_inline_delays_give_the_same_run(directory: Path) -> None:
    def journal_of(delays: str) -> str | None:
        step = f"steps: [{{latency: {{delay: {{trace: {delays}}}}}}}]\n"
        (directory / "same.yaml").write_text(step + EXPECT)
        return run_file(directory / "same.yaml", seed=5).journal_sha256

    assert journal_of("traces/line") == journal_of("[10ms, 30ms]") != journal_of("[30ms, 10ms]")


def test_trace_path_may_be_absolute_and_ignores_the_working_directory(
    directory: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    text = f"network: {{latency: {{trace: {directory / 'traces' / 'line'}}}}}\n"
    assert load(directory, text).network.latency == Latency("trace", values=(0.01, 0.03))
    monkeypatch.chdir(directory / "traces")
    with pytest.raises(ConfigError, match="No such file"):
        load(directory, "network: {latency: {trace: line}}\n")


@pytest.mark.parametrize(
    ("value", "message"),
    [
        ("{trace: nowhere}", "cannot load 'nowhere': DIRECTORY/nowhere: No such file"),
        ("{shuffled: traces}", "cannot load 'traces': DIRECTORY/traces: not a regular file"),
        ("{trace: bad}", "cannot load 'bad': DIRECTORY/bad:3: expected a number of seconds"),
        ("{trace: none}", "cannot load 'none': DIRECTORY/none: expected 1 to 1000000"),
        ("{trace: 5ms}", "cannot load '5ms': DIRECTORY/5ms: No such file"),
        ("{trace: }", "expected a list of durations or the name of a trace file, got nothing"),
        ("{trace: []}", "expected a list of durations or the name of a trace file, got nothing"),
        (
            "{trace: {file: bad}}",
            "expected a list of durations or the name of a trace file, got a mapping",
        ),
        (
            "{trace: [0.1]}",
            "expected a duration such as 200ms, 5s, 2m or 1h, at most a week, got '0.1'",
        ),
    ],
)
def test_trace_error_includes_the_referencing_scenario_line(
    directory: Path, value: str, message: str
) -> None:
    (directory / "bad").write_text("0.1\n\nfast\n")
    (directory / "none").write_text("# later\n")
    with pytest.raises(ConfigError) as caught:
        load(directory, f"steps:\n  - latency:\n      delay: {value}\n")
    kind = value[1:].partition(":")[0]
    text = str(caught.value)
    assert text.startswith(f"{directory / 'try.yaml'}:3: steps[0].latency.delay.{kind}")
    assert message.replace("DIRECTORY", str(directory)) in text


def test_scenario_loaded_from_text_cannot_refer_to_a_trace_file() -> None:
    with pytest.raises(ConfigError, match=r"scenario:1: network.latency.trace: cannot load 'line'"):
        load_text("network: {latency: {trace: line}}\n" + EXPECT)


def test_serialized_scenario_inlines_the_trace(directory: Path) -> None:
    text = to_yaml(load(directory, "network: {latency: {shuffled: traces/line}}\n"))
    assert "network: {latency: {shuffled: [10ms, 30ms]}}" in text
    assert load_text(text).network.latency == Latency("trace", values=(0.01, 0.03), shuffled=True)


@pytest.mark.slow
def test_maximum_length_trace_fits_size_limits_and_longer_is_rejected(
    directory: Path,
) -> None:
    longest = "\n".join(f"3599.{number:09d}" for number in range(traces.DELAYS_MAX))
    (directory / "long").write_text(longest)
    loaded = load(directory, "steps: [{latency: {delay: {trace: long}}}]\n")
    text = to_yaml(loaded)
    assert len(text) < TEXT_BYTES_MAX * 0.9
    assert load_text(text, source="try") == loaded
    (step,) = loaded.steps
    assert isinstance(step.args, LatencyStep)
    rule = LinkRule(step.args.fault(), ("a",), ("b",))
    (fault, *_) = rule.faults({"a": "10.0.0.1", "b": "10.0.0.2"}.__getitem__, "ab").values()
    assert len(fault_to_json(fault)) < HTTP_BODY_BYTES_MAX * 0.9
    first = "  - latency: {delay: {trace: long}}\n"
    for other in ("trace: long", "trace: [1ms]"):
        two = f"steps:\n{first}  - starve: {{target: node-1, delay: {{{other}}}}}\n"
        with pytest.raises(ConfigError, match=re.escape("try.yaml:3: steps[1].starve.delay.trace")):
            load(directory, two)


def test_reused_trace_file_is_read_once(directory: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    read: list[Path] = []

    def noted(path: Path) -> Latency:
        read.append(path)
        return Latency("trace", values=(0.01,))

    monkeypatch.setattr(traces, "read_trace", noted)
    first = "  - latency: {delay: {trace: traces/line}}\n"
    load(directory, "steps:\n" + first * 50)
    assert read == [directory / "traces" / "line"]


def test_trace_file_may_contain_comments(tmp_path: Path) -> None:
    path = tmp_path / "trace"
    path.write_bytes("\ufeff# seconds, ü\r\n0.1\r\n\r\n0.25 # slow\r\n-0\n1e-3".encode())
    latency = read_trace(path)
    assert latency == Latency("trace", values=(0.1, 0.25, 0.0, 0.001))
    assert "-" not in str(latency.values)
    assert read_trace(path, shuffled=True).shuffled


@pytest.mark.parametrize(
    "data",
    ["# ü\n0.1\n0.2\n".encode("utf-16"), "# ü\r0.1 # slow\r0.2\r".encode()],
    ids=["utf-16", "old line ends"],
)
def test_trace_file_may_use_utf16_or_cr_line_endings(tmp_path: Path, data: bytes) -> None:
    path = tmp_path / "trace"
    path.write_bytes(data)
    assert read_trace(path).values == (0.1, 0.2)


@pytest.mark.parametrize(
    ("data", "problem"),
    [
        (b"0.1\nfast\n", ":2: expected a number of seconds from 0 to 3600, got 'fast'"),
        (b"0.1\n# x\n-1\n", ":3: expected a number of seconds from 0 to 3600, got '-1'"),
        (b"nan\n", ":1: expected a number of seconds from 0 to 3600, got 'nan'"),
        (b"3601\n", ":1: expected a number of seconds from 0 to 3600, got '3601'"),
        (b"0.1 0.2\n", ":1: expected a number of seconds from 0 to 3600, got '0.1 0.2'"),
        (b"# nothing\n", ": expected 1 to 1000000 delays, one per line, got 0"),
        (b"0.1\n\xff\n", ":2: invalid UTF-8 bytes (ff); save the file as UTF-8"),
        (b"# x\r0.1\r#DIV/0!\r", ":3: expected a number of seconds from 0 to 3600, got '#DIV/0!'"),
        (b"#" * (traces.TRACE_BYTES_MAX + 1), ": the file is larger than 16777216 bytes"),
    ],
    ids=["word", "below", "nan", "above", "two", "empty", "binary", "sheet", "long"],
)
def test_trace_file_error_includes_file_line_and_expected_value(
    tmp_path: Path, data: bytes, problem: str
) -> None:
    path = tmp_path / "trace"
    path.write_bytes(data)
    with pytest.raises(UsageError, match=re.escape(f"{path}{problem}")):
        read_trace(path)


def test_non_regular_trace_file_is_rejected_without_blocking(tmp_path: Path) -> None:
    os.mkfifo(tmp_path / "pipe")
    for name, problem in (
        ("nowhere", "No such file"),
        ("pipe", "expected a text file"),
        (".", "expected a text file"),
        ("a\0b", "null byte"),
        ("n" * 5000, "too long"),
    ):
        with pytest.raises(UsageError, match=problem):
            read_trace(tmp_path / name)
