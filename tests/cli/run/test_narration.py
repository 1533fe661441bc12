"""Events printed during a run: `run --narrate`, and the scenario of `swimnomad demo`."""

import io
import re
import statistics
from pathlib import Path

import httpx
import pytest
from rich.console import Console

from swimnomad.cli.simulate.narrator import DemoNarrator, Narrator
from swimnomad.protocol.cluster_events import (
    ErrorOccurred,
    LeadershipChanged,
    LifeChanged,
    StepDone,
    ViewChanged,
)
from swimnomad.scenario.facts.events import (
    ApiListening,
    CheckDecided,
    CheckResult,
    RunClosed,
    RunStarted,
    StepStarted,
)
from swimnomad.scenario.files.loader import load_scenario
from swimnomad.scenario.files.shipped import library_folder
from swimnomad.scenario.launching.building import NO_JOURNAL
from swimnomad.scenario.run import run_scenario
from tests.cli.cli_support import CommandLine

DEMO = load_scenario(library_folder() / "demo.yaml")


@pytest.fixture
def swimnomad(capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch) -> CommandLine:
    return CommandLine(capsys, monkeypatch)


def screen(width: int = 80) -> tuple[Console, io.StringIO]:
    """A fake terminal that records its output."""
    drawn = io.StringIO()
    return Console(file=drawn, width=width, force_terminal=True, color_system=None), drawn


def told(swimnomad: CommandLine, *words: str) -> list[str]:
    """Return a run's output lines, without timestamps or the report."""
    outcome = swimnomad("run", *words, "--narrate")
    assert outcome.status == 0, outcome
    return [line[10:] for line in outcome.out.splitlines() if line[6:10] == " s  "]


def test_demo_has_one_line_per_event_with_each_cause_first(swimnomad: CommandLine) -> None:
    lines = told(swimnomad, "demo")
    patterns = (
        "starting 5 nodes",
        "all 5 nodes see each other as alive",
        "s. is the leader",
        "kill s3: .*",
        "s. sees s3 as suspect",
        "all 4 peers see s3 as suspect",
        "s. sees s3 as failed",
        "all 4 peers see s3 as failed",
        "force s3 to leave: .*",
        "s1 sees s3 as left",
        "all 4 peers see s3 as left",
        "stop s5 gracefully: .*",
        "s. sees s5 as left",
        "all 3 peers see s5 as left",
        "restart s3: .*",
        "s3 rejoins with incarnation 2",
        "s. sees s3 as alive",
        "all 3 peers see s3 as alive",
    )
    assert re.fullmatch("\n".join(patterns), "\n".join(lines)), lines
    assert max(map(len, lines)) <= 80 - len("  0.00 s  ")


def test_checks_that_passed_are_listed_after_the_events(swimnomad: CommandLine) -> None:
    assert "\nPASS  no false positives\n" in swimnomad("run", "demo", "--narrate").out


def test_step_with_a_selector_names_its_nodes_when_done(swimnomad: CommandLine) -> None:
    lines = told(swimnomad, "leader-frozen")
    place = next(number for number, line in enumerate(lines) if line.startswith("pause leader: "))
    leader = re.findall(r"(node-\d) (?:is|becomes) .*leader", "\n".join(lines[:place]))[-1]
    assert lines[place + 1] == f"done: pause {leader}"


def test_leave_during_the_joins_is_done_after_its_propagation_delay(swimnomad, tmp_path) -> None:
    file = tmp_path / "early.yaml"
    file.write_text(
        "cluster: {product: serf-library, nodes: 4}\n"
        "network: {latency: 60ms}\n"
        "steps: [{at: 100ms, leave: random}]\n"
        "duration: 5s\n"
    )
    lines = swimnomad("run", str(file), "--narrate").out.splitlines()
    assert "  1.10 s  done: stop node-1 gracefully" in lines
    assert sum("see each other as alive" in line for line in lines) == 1


def test_every_built_in_step_can_be_described_before_it_runs() -> None:
    for file in library_folder().glob("*.yaml"):
        assert all(step.planned_text() for step in load_scenario(file).steps), file


def test_late_event_does_not_turn_the_clock_back() -> None:
    console, drawn = screen()
    teller = Narrator(console)
    teller(LeadershipChanged(2.0, "s1", 2, "global"))
    teller(ViewChanged(0.0, "s1", "s2", "alive"))
    teller(ViewChanged(1.9, "s1", "s2", "suspect"))
    assert {line[:8] for line in drawn.getvalue().splitlines()} == {"  2.00 s"}


def test_demo_continues_if_its_query_fails(monkeypatch: pytest.MonkeyPatch) -> None:
    def time_out(url: str, **_: object) -> None:
        raise httpx.ReadTimeout("timed out")

    monkeypatch.setattr(httpx, "get", time_out)
    console, drawn = screen(120)
    teller = DemoNarrator(console)
    teller(ApiListening("s1", "http://127.0.0.1:4646"))
    teller(StepStarted(1.0, "force-leave", "force s3 to leave"))
    assert "/v1/agent/members failed: timed out" in drawn.getvalue()
    assert "force s3 to leave" in drawn.getvalue()


def test_large_cluster_narrates_only_the_first_and_last_observer(
    swimnomad: CommandLine, tmp_path: Path
) -> None:
    file = tmp_path / "large.yaml"
    file.write_text(
        "cluster: {nodes: 12, start: converged}\n"
        "steps: [{after: 1s, kill: node-3, id: crash},"
        " {after: 20s, partition: {side: node-1}, id: cut}, {after: 5s, heal: cut}]\n"
        "expect: [{detected: , within: 30s, of: crash}]\n"
    )
    lines = told(swimnomad, str(file), "--report", str(tmp_path / "report"))
    assert "all 12 nodes see each other as alive" in lines
    assert "all 11 peers see node-3 as failed" in lines
    assert sum("sees node-3 as suspect" in line for line in lines) == 1
    assert "node-1 cannot reach most other nodes" in lines
    assert "node-1 can reach most other nodes again" in lines
    assert (tmp_path / "report" / "record.jsonl").exists()  # The two options can be combined.


def test_failed_step_is_not_narrated_as_done() -> None:
    console, drawn = screen()
    teller = Narrator(console)
    teller(StepStarted(1.0, "leave", "stop s5 gracefully"))
    teller(CheckDecided(6.0, CheckResult("step 3 (leave)", False, "is done", "s5 did not stop")))
    teller(StepDone(1.0, "step-3", "leave", "let nobody leave", (), None))
    assert "FAIL  step 3 (leave): s5 did not stop" in drawn.getvalue()
    assert "done: " not in drawn.getvalue()


@pytest.mark.parametrize("words", [["--seeds", "1..2"], ["--json", "-"]], ids=" ".join)
def test_narration_requires_single_run_and_no_json_on_stdout(
    swimnomad: CommandLine, words: list[str]
) -> None:
    swimnomad("run", "demo", "--narrate", *words).assert_usage_error(
        "--narrate requires a single run"
    )


@pytest.mark.parametrize("width", [60, 80])
def test_terminal_shows_a_live_membership_table(width: int) -> None:
    console, drawn = screen(width)
    teller = Narrator(console)
    teller(RunStarted(DEMO, "live", 1))
    for number in (1, 2):
        teller(LifeChanged(0.0, f"s{number}", "global", "running"))
        teller(ApiListening(f"s{number}", f"http://127.0.0.{number}:4646"))
    teller(ViewChanged(1.0, "s1", "s2", "suspect"))
    teller(LeadershipChanged(1.0, "s1", 2, "global"))
    teller(ViewChanged(2.0, "s1", "s2", "failed"))
    teller(RunClosed())
    lines = re.sub(r"\x1b\[[0-9;?]*[A-Za-z]", "", drawn.getvalue()).splitlines()
    rows = [line.split() for line in lines if line.startswith("s1 ")]
    address = ["http://127.0.0.1:4646"] if width == 80 else []
    assert rows[-1] == ["s1", *address, "-", "failed", "yes"]
    assert max(map(len, lines)) <= width


def test_control_characters_in_member_names_are_escaped() -> None:
    console, drawn = screen()
    teller = Narrator(console)
    teller(RunStarted(DEMO, "sim", 1))
    for seen in ("alive", "failed"):
        teller(ViewChanged(1.0, "s1", "\x1b]0;gotcha\x07[red]", seen))
    teller(ErrorOccurred(1.0, "s1", "\x1b[2J"))
    teller(CheckDecided(1.0, CheckResult("status", False, "this", "that")))
    assert "\x1b" not in drawn.getvalue()
    assert "[red]" in drawn.getvalue()
    assert "FAIL  status: that" in drawn.getvalue()
    assert "expected: this" in drawn.getvalue()


def test_demo_finishes_quickly() -> None:
    results = [run_scenario(DEMO, seed, NO_JOURNAL) for seed in range(1, 4)]
    assert all(result.passed for result in results)
    assert statistics.median(result.cluster_seconds for result in results) < 10
