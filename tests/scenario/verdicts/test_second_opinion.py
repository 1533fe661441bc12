"""Generated scenarios get the oracle's verdicts and figures, and the same ones from every caller.

For a long search, with the counts: `pytest THIS_FILE --hypothesis-profile verdicts -s`.
"""

import json
import math
from collections import Counter
from contextlib import suppress

import pytest
from hypothesis import assume, given, note, settings
from hypothesis import strategies as st
from msgspec.structs import astuple

from swimnomad import ExpectationFailed, Simulation
from swimnomad.features.servers.bounds import election_bound
from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.launching.building import NO_JOURNAL, RunOptions, probe_timing
from swimnomad.scenario.run import run_scenario
from swimnomad.scenario.running.reporting import preview
from swimnomad.scripting.arguments import CheckSpec, python_name
from swimnomad.tools.lab.sim_stage import SimStage
from swimnomad.tools.report.recorder import Recorder
from tests.scenario.verdicts.figures import Figures, Timing
from tests.scenario.verdicts.history import RESOLUTION, History
from tests.scenario.verdicts.oracle import Bounds, Oracle, longest_time_without_leader, origin_of
from tests.scenario.verdicts.scenarios import NODES, scenarios, with_units

pytestmark = pytest.mark.slow
SEEDS = st.integers(1, 10**6)


def run_as_file(document, seed, options=NO_JOURNAL):
    note(f"seed {seed}: {with_units(document)}")
    scenario = load_text(with_units(document))
    result = run_scenario(scenario, seed, options)
    assume(len(result.checks) == len(scenario.expect))  # A leave may time out.
    return scenario, result


def bounds_of(scenario, nodes):
    bound = scenario.cluster.bound(nodes)
    election = election_bound(scenario.cluster.agent_values["raft_multiplier"])
    return Bounds(bound.detection, bound.total, election, probe_timing(scenario).grace)


def compare_figures(result, opinions, history, counts):
    """Require each figure to be that of one opinion. They differ only next to a threshold."""

    def near(value):
        return pytest.approx(value, abs=2 * RESOLUTION)

    def episodes(figures):
        return [
            (one.node, one.is_across, len(one.marked), near(one.start), near(one.end))
            for one in figures.episodes
        ]

    def detection(figures):
        times = figures.detection_times
        ranks = (math.ceil(rate * len(times)) - 1 for rate in (0.5, 0.9, 0.99, 1))
        return len(times), *(near(times[rank]) if times else None for rank in ranks)

    flaps = [
        (history.numbers[one.node], one.across_partition, one.observers, one.start_s, one.end_s)
        for one in result.flap_episodes
    ]
    assert flaps in [episodes(one) for one in opinions]
    assert result.flaps in [len(one.flap_starts) for one in opinions]
    assert result.false_positives in [len(one.false_positives) for one in opinions]
    assert result.excused_reports in [one.excused for one in opinions]
    assert result.close_calls in [one.close_calls for one in opinions]
    assert astuple(result.detection) in [detection(one) for one in opinions]
    assert result.convergence_s in [near(one.convergence()) for one in opinions]
    assert result.nodes == len(history.numbers)
    counts["flaps"] += result.flaps
    counts["false positives"] += result.false_positives
    counts["close calls"] += result.close_calls
    counts["detections"] += result.detection.count


def compare_with_oracle(document, seed, path, counts):
    options = RunOptions(has_journal=False, watched_by=Recorder(path))
    scenario, result = run_as_file(document, seed, options)
    history = History(path)
    assume(
        len({step.id for step in history.steps} & {step.id for step in scenario.steps})
        == len(scenario.steps)
    )
    timing, origin = Timing(*probe_timing(scenario)), origin_of(history, document)
    figures = [Figures(history, timing, origin, margin) for margin in (-RESOLUTION, RESOLUTION)]
    compare_figures(result, figures, history, counts)
    bounds = [bounds_of(scenario, nodes) for nodes in (len(NODES), len(history.numbers))]
    for written, check in zip(document["expect"], result.checks, strict=True):
        opinion = Oracle(history, document, written, bounds, figures).opinion()
        counts[opinion.passed] += 1
        if check.unknown:  # `test_longer_runs.py` judges whether `duration` was long enough.
            assert opinion.passed is not False, (written, check)
            counts["unknown"] += 1
            continue
        assert opinion.passed in (check.passed, None), (written, check)
        if opinion.times:
            time = check.after_s if check.passed else history.decided_at[check.measured]
            assert pytest.approx(time, abs=RESOLUTION) in opinion.times, (written, check)
    for step in scenario.steps:
        if length := step.args.length:
            recorded = history.step(step.id)
            lasted = history.fault_end(recorded) - recorded.start
            assert lasted == pytest.approx(length, abs=RESOLUTION), step
    if scenario.cluster.raft:
        expected = longest_time_without_leader(history)
        assert result.leaderless_s == pytest.approx(expected, abs=RESOLUTION)


def test_verdicts_times_and_fault_lengths_match_the_oracle(tmp_path):
    counts = Counter()

    @settings(deadline=None)
    @given(scenarios(), SEEDS)
    def search(document, seed):
        compare_with_oracle(document, seed, tmp_path / "record.jsonl", counts)

    search()
    print(f"{counts[True]} passed, {counts[False]} failed, {counts[None]} undecidable")
    print({name: count for name, count in counts.items() if isinstance(name, str)})
    assert counts[None] < 0.05 * (counts[True] + counts[False])
    assert counts["unknown"] < 0.25 * counts[True]


def play_script(document, seed, end, stride):
    """Run the steps, and add each check at some later time. Return the positions that it has."""
    sim = Simulation(**document["cluster"], seed=seed)
    origin, added = sim.now, []
    timed = [(one["at"] + origin, n) for n, one in enumerate(document["expect"]) if "at" in one]

    def expect(number):
        (word, arguments), *timing = json.loads(with_units(document["expect"][number])).items()
        added.append(number)
        with suppress(ExpectationFailed):
            sim.expect(CheckSpec(word, arguments), **{k: v for k, v in timing if k != "at"})

    def run_until(time):
        stops = [(at, n) for at, n in sorted(timed) if sim.now < at <= time]
        for at, number in [*stops, (time, None)]:
            while sim.now < at - 1e-8:
                with suppress(ExpectationFailed):
                    sim.run(until=min(sim.now + stride, at))
            if number is not None:
                expect(number)

    for step, spelled in zip(
        document["steps"], json.loads(with_units(document["steps"])), strict=True
    ):
        run_until(sim.now + step.get("at", step.get("after")))
        word, arguments = next(iter(spelled.items()))
        options = {key: step[key] for key in ("id", "background") if key in step}
        getattr(sim, word)(**{python_name(key): one for key, one in arguments.items()}, **options)
    run_until(end)
    for number, check in enumerate(document["expect"]):
        if "at" not in check:
            expect(number)
    return sim, added


def outcomes(checks):
    """A script judges a final state `at` its time, and so passes where a file may be unknown."""
    return [
        (one.name, one.outcome == "failed", pytest.approx(one.after_s, abs=2e-6)) for one in checks
    ]


def compare_callers(document, seed, stride):
    # A file may end at a step or with a check. Here all callers stop in a quiet moment.
    _, result = run_as_file(document, seed)
    document = document | {"duration": round(result.cluster_seconds) + 1.234}
    scenario, result = run_as_file(document, seed)
    end = result.cluster_seconds

    stage = SimStage(scenario, seed)
    stage.advance(end)
    assert stage.sim.complete(preview(stage.run)).checks == result.checks
    stage.close()

    sim, added = play_script(document, seed, end, stride)
    scripted = sim.result()
    expected = outcomes(result.checks[number] for number in added)
    found = [(one.name, one.outcome == "failed", one.after_s) for one in scripted.checks]
    assert found == expected
    assert scripted.leaderless_s == pytest.approx(result.leaderless_s, abs=2e-6)
    assert run_scenario(load_text(sim.scenario()), seed, NO_JOURNAL).checks == scripted.checks


@settings(max_examples=settings().max_examples // 4, deadline=None)
@given(scenarios(), SEEDS, st.sampled_from([0.37, 1.013, 100]))
def test_file_lab_script_and_saved_file_have_the_same_results(document, seed, stride):
    compare_callers(document, seed, stride)
