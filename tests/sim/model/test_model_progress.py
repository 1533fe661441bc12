"""A long run on the model reports its progress, also without a terminal."""

import threading

import pytest

from swimnomad.cli.common.progress import RunProgress
from swimnomad.cli.simulate import single_progress
from swimnomad.cli.simulate.single_progress import SingleProgress
from swimnomad.scenario import run
from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.forecast import least_length, run_cost
from tests.cli.cli_support import CommandLine

ZONES = "cluster: {product: consul, zones: {a: 1200, b: 1200, c: 1200}, start: converged}\n"


def lines_of(capsys, length, readings):
    """Return what is printed if the simulated time has these values, one for each second."""
    progress, clock = SingleProgress(RunProgress(), length), iter(readings)
    progress.sample(-60.0)  # The time for compiling does not count.
    progress.set_clock(lambda: next(clock))
    progress.set_status("step 1")
    for second in range(len(readings)):
        progress.sample(float(second))
    return capsys.readouterr().err.splitlines()


def test_short_run_prints_nothing(capsys) -> None:
    assert lines_of(capsys, 100, [0, 1, 2, 3, 4]) == []


def test_estimate_follows_the_recent_speed(capsys) -> None:
    calm, storm = [2.0 * second for second in range(6)], [10 + n / 10 for n in range(1, 21)]
    assert lines_of(capsys, 72, calm + storm) == [
        "progress: 10.0 s simulated; about 31 s to reach 72 s [step 1]",
        "progress: 12.0 s simulated; about 10 min to reach 72 s [step 1]",
    ]


@pytest.mark.parametrize(
    ("readings", "text"),
    [
        ([0, 2, 4, 6, 8, 10], "10.0 s simulated; about 30 s per simulated minute"),
        ([1] * 6, "1.0 s simulated; the simulated time has not advanced recently"),
    ],
)
def test_speed_is_reported_if_the_end_cannot_be_estimated(capsys, readings, text) -> None:
    assert lines_of(capsys, 3, readings) == [f"progress: {text} [step 1]"]


@pytest.mark.parametrize(
    ("text", "length"),
    [
        ("steps: [{at: 5s, partition: {side: c, for: 2m}}]", 125),
        ("steps: [{at: 5s, kill: a-1}, {after: 3s, pause: {target: a-2, for: 4s}}]", 12),
        ("steps: [{at: 1s, churn: {every: 1s, down: 2s, for: 60s}}]\nduration: 30s", 63),
        ("duration: 10m", 600),
    ],
)
def test_least_length_includes_the_faults(text, length) -> None:
    assert least_length(load_text(ZONES + text, "model")) == length


def test_long_partition_raises_the_estimate_for_many_runs() -> None:
    brief, long = (
        run_cost(
            load_text(f"{ZONES}steps: [partition: {{side: c, for: {time}}}]", "model"), "model"
        )
        for time in ("1s", "2m")
    )
    assert long > 20 * brief


def test_run_prints_progress_to_a_pipe(capsys, monkeypatch) -> None:
    has_sampled, sample, run_scenario = threading.Event(), SingleProgress.sample, run.run_scenario

    def sample_and_notify(progress, now):
        sample(progress, now)
        has_sampled.set()

    def run_until_sampled(*arguments):
        result = run_scenario(*arguments)
        for _ in range(2):  # The first sample may have started before the clock was set.
            has_sampled.clear()
            assert has_sampled.wait(60)
        return result

    monkeypatch.setattr(single_progress, "FIRST_ESTIMATE", 0.0)
    monkeypatch.setattr(single_progress, "SAMPLE_INTERVAL", 0.01)
    monkeypatch.setattr(SingleProgress, "sample", sample_and_notify)
    monkeypatch.setattr("swimnomad.cli.simulate.runs.run_scenario", run_until_sampled)
    done = CommandLine(capsys, monkeypatch)("run", "kill-one", "--on", "model", "--json", "-")
    assert done.json()["passed"]
    assert done.err.startswith("progress: ")


def test_restarts_on_sim_are_estimated_to_cost_less_than_half_as_much_as_replacements() -> None:
    cluster = "cluster: {nodes: 40, start: converged}"
    repeat = "{repeat: {times: 200, every: 100ms, steps: [%s]}}"
    restarts, replacements = (
        run_cost(load_text(f"{cluster}\nsteps: [{repeat % step}]"), "sim")
        for step in ("{restart: random}", "{replace: {target: random, how: kill}}")
    )
    assert restarts < replacements / 2
