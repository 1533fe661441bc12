"""The search finds known memberlist bugs, and no violations with `compat: safe`."""

from collections.abc import Callable
from pathlib import Path

import msgspec
import pytest

from swimnomad.scenario.backends.sim import backend as sim_backend
from swimnomad.scenario.files.loader import load_scenario, load_text
from swimnomad.scenario.files.writing import to_yaml
from swimnomad.scenario.run import run_scenario
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.tools.engines.local import SerialEngine
from swimnomad.tools.explore.search import schedule_of, search
from swimnomad.tools.explore.trial import BUG, run_trial

ROOT = Path(__file__).resolve().parents[3]
RUNS = 12
"""Number of runs needed to find two invariant violations with `SEED`."""
SEED = 11


def base(compat: str = "safe") -> Scenario:
    scenario = load_scenario(ROOT / "scenarios" / "explore-base.yaml")
    cluster = msgspec.structs.replace(scenario.cluster, compat=compat)
    return msgspec.structs.replace(scenario, cluster=cluster)


def ctrl_c_at(number: int) -> Callable[..., None]:
    """Return a progress callback that raises KeyboardInterrupt at this count."""

    def callback(*arguments: object) -> None:
        if arguments[-1] == number:
            raise KeyboardInterrupt

    return callback


@pytest.mark.parametrize("runs", [2, pytest.param(RUNS, marks=pytest.mark.slow)])
def test_safe_rules_have_no_violations(runs: int) -> None:
    progress: list[int] = []
    report = search(base(), runs, SEED, SerialEngine(), on_progress=progress.append)
    assert (report.found, report.cut_short) == ((), 0)
    assert progress == list(range(1, runs + 1))


@pytest.mark.slow
@pytest.mark.seeds(1)
@pytest.mark.parametrize("name", ["explore-base", "explore-servers"])
def test_search_finds_no_violation_in_our_agent(name: str, seed: int) -> None:
    scenario = load_scenario(ROOT / "scenarios" / f"{name}.yaml")
    assert search(scenario, RUNS, seed, SerialEngine()).found == ()


class ReversedEngine(SerialEngine):
    """Returns the last result first, as parallel workers may."""

    def run(self, work, jobs):
        yield from reversed(list(super().run(work, jobs)))


@pytest.mark.slow
def test_ctrl_c_keeps_reproducible_findings_in_any_result_order() -> None:
    report = search(base("upstream"), RUNS, SEED, SerialEngine(), on_shrink=ctrl_c_at(10))
    assert (report.was_interrupted, report.runs) == (True, RUNS)
    assert [found.invariant for found in report.found] == ["revival", "agreement"]
    revival, agreement = (found.shrunk for found in report.found)
    assert (revival.runs, agreement.runs) == (10, 0)
    whole = schedule_of(base("upstream"), SEED, report.found[0].runs[0])
    assert len(revival.scenario.steps) < len(whole.steps)
    result = run_scenario(load_text(to_yaml(revival.scenario)), revival.seed)
    assert "to return only with a higher incarnation" in result.checks[0].measured
    assert not run_scenario(load_text(to_yaml(agreement.scenario)), agreement.seed).passed

    first = min(report.found, key=lambda found: found.runs[0])
    number = first.runs[0]
    early = search(base("upstream"), number + 1, SEED, ReversedEngine(), ctrl_c_at(number))
    assert (early.was_interrupted, early.runs) == (True, number)
    (found,) = early.found
    assert (found.invariant, found.runs, found.shrunk.runs) == (first.invariant, (number,), 0)


def test_schedules_differ_by_run_number_and_seed() -> None:
    made = [schedule_of(base(), seed, number).steps for seed in (1, 2) for number in (1, 2, 3)]
    assert all(one not in made[:place] for place, one in enumerate(made))


def test_impossible_step_aborts_the_run_without_a_finding() -> None:
    text = "steps: [{kill: node-1}, {kill: node-1}]\nexpect: [{invariants: , always: true}]"
    outcome = run_trial(load_text(f"cluster: {{nodes: 3}}\nduration: 5s\n{text}"), 1)
    assert outcome.failure is None
    assert outcome.cut_short.startswith("step 2 (kill)")


def test_exception_outside_the_protocol_core_is_a_finding(monkeypatch: pytest.MonkeyPatch) -> None:
    def broken(self: object, name: str) -> None:
        raise AssertionError("a mistake of ours")

    monkeypatch.setattr(sim_backend.SimBackend, "kill", broken)
    text = "steps: [{kill: node-1}]\nexpect: [{invariants: , always: true}]"
    outcome = run_trial(load_text(f"cluster: {{nodes: 3}}\nduration: 5s\n{text}"), 1)
    assert outcome.failure is not None
    assert (outcome.failure.invariant, outcome.cut_short) == (BUG, "")
    assert outcome.failure.text == "AssertionError: a mistake of ours"
