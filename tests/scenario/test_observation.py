"""No check, record, journal or log changes a simulated run. A check may only make it longer."""

import json
import re
from itertools import takewhile

import pytest
from hypothesis import given, note, settings
from hypothesis import strategies as st
from msgspec.structs import replace

from swimnomad.scenario.backends.sim.node_logs import NodeLogs
from swimnomad.scenario.facts.events import RunStarted
from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.launching.building import NO_JOURNAL, RunOptions
from swimnomad.scenario.launching.model import modelled_run
from swimnomad.scenario.launching.sim import simulated_run
from swimnomad.scenario.run import run_scenario
from swimnomad.scenario.running.playing import Player
from swimnomad.tools.report.recorder import Recorder
from tests.scenario.verdicts.scenarios import NODES, TIMES, scenarios

SEEDS = st.integers(1, 10**6)
MOVED_VOTERS = """
cluster: {nodes: 3, raft: true, start: ready, product: nomad}
steps:
  - {at: 1s, restart: {target: [node-1, node-2], address: new}, id: f0}
expect:
  - {leader-changes: 0}
  - {invariants: }
duration: 20s
"""


def journal_of(scenario, seed, path):
    """Return the lines of a run's journal, without the end marker."""
    run_scenario(scenario, seed, RunOptions(journal_path=path))
    return path.read_text().splitlines()[:-1]


def assert_checks_change_nothing(scenario, seed, path):
    checked = journal_of(scenario, seed, path)
    unchecked = journal_of(replace(scenario, expect=()), seed, path)
    # Either run may be the longer one, since a file without checks waits for convergence.
    pairs = list(zip(checked, unchecked, strict=False))
    same = len(list(takewhile(lambda pair: pair[0] == pair[1], pairs)))
    assert pairs[same : same + 1] == []


def outcome_of(scenario, seed, options):
    """Return a run's result, and the state that shows any difference in its packets."""
    run = simulated_run(scenario, seed, options)
    result = run.backend.complete(Player(run).play())
    world = run.backend.world
    traffic = [(host.traffic.sendings, host.traffic.bytes_sent) for host in world.hosts.values()]
    return replace(result, journal_sha256=None), traffic, world.network.rng.getstate()


@st.composite
def observed_scenarios(draw):
    """Add the checks that read from the nodes, and the steps and settings that they can disturb."""
    document = draw(scenarios())
    cluster, steps, expect = document["cluster"], document["steps"], document["expect"]
    expect += [{"invariants": {}}, {"load": {"messages-per-second": 50}, "at": draw(TIMES)}]
    if "raft" in cluster:
        steps.insert(0, {"write": {"rate": 2, "for": draw(st.sampled_from([3, 15]))}})
        expect += [{word: {}, "at": draw(TIMES)} for word in ("no-lost-writes", "linearizable")]
    if draw(st.booleans()):
        move = {"restart": {"target": NODES[-2:], "address": "new"}}
        steps.append(move | {"after": draw(TIMES)})
    if draw(st.booleans()):
        late = {"at": 200.5 + draw(TIMES)}
        steps.append({"at": 300, "event": {"name": "late", "target": NODES[-1]}})
        expect += [{"no-lost-writes" if "raft" in cluster else "converged": {}} | late]
        document |= {"skip-idle": True, "duration": 305}
    text = re.sub(
        r'("(?:at|after|for|within|duration)": |", "max": )([\d.]+)',
        r'\1"\2s"',
        json.dumps(document),
    )
    note(text)
    return load_text(text)


@pytest.mark.long
@settings(max_examples=settings().max_examples // 10)
@given(observed_scenarios(), SEEDS)
def test_checks_do_not_change_the_journal(tmp_path_factory, scenario, seed):
    assert_checks_change_nothing(scenario, seed, tmp_path_factory.getbasetemp() / "checked.journal")


@pytest.mark.long
@settings(max_examples=settings().max_examples // 10)
@given(observed_scenarios(), SEEDS)
def test_journal_record_and_logs_do_not_change_the_result(tmp_path_factory, scenario, seed):
    directory = tmp_path_factory.getbasetemp()
    lines = []
    options = RunOptions(
        journal_path=directory / "observed.journal",
        watched_by=(recorder := Recorder(directory / "observed.jsonl")),
        logs=NodeLogs(lambda _, line: lines.append(line)),
    )
    recorder(RunStarted(scenario, "sim", seed))
    try:
        assert outcome_of(scenario, seed, options) == outcome_of(scenario, seed, NO_JOURNAL)
    finally:
        recorder.close()
    assert lines


def test_invariants_check_does_not_change_how_servers_accept_moved_voters(tmp_path):
    scenario = load_text(MOVED_VOTERS)
    assert_checks_change_nothing(scenario, 1, tmp_path / "journal")
    checked = run_scenario(scenario)
    unchecked = run_scenario(replace(scenario, expect=scenario.expect[:1]))
    assert checked.journal_sha256 == unchecked.journal_sha256
    assert checked.checks[:1] == unchecked.checks


def test_no_lost_writes_check_sends_no_messages(tmp_path):
    scenario = load_text("""
cluster: {nodes: 3, raft: true, start: ready}
steps: [{write: {rate: 5, for: 4s}}]
expect: [{no-lost-writes: , at: 2s}]
duration: 5s
""")
    assert run_scenario(scenario).passed
    assert_checks_change_nothing(scenario, 1, tmp_path / "journal")


def test_late_check_does_not_prevent_skipping_on_a_lossy_network():
    scenario = load_text("""
cluster: {nodes: 3, profile: lan, start: converged}
network: {loss: 1%}
skip-idle: true
duration: 60s
expect: [{converged: , at: 5m}]
""")
    unchecked = run_scenario(replace(scenario, expect=()))
    assert run_scenario(scenario).skipped.seconds >= unchecked.skipped.seconds > 0


MODEL_STEPS = """
cluster: {nodes: 20, profile: lan, start: converged}
network: {loss: 5%, stalls: [{every: 7s, for: 300ms}]}
steps:
  - {at: 1.234s, kill: node-3, id: crash}
  - {at: 3.21s, pause: {target: node-4, for: 2.345s}}
  - {at: 30s, kill: node-5}
"""


def model_changes(text, seed):
    """Return the rows in the log of a model run."""
    run = modelled_run(load_text(text, on="model"), seed)
    changes = []
    fields = "time", "kind", "observer", "subject", "value"
    run.backend.cluster.listeners.append(
        lambda rows: changes.extend(zip(*(rows[name].tolist() for name in fields), strict=True))
    )
    run.backend.tasks.run(Player(run).play())
    return changes


@pytest.mark.parametrize(
    "check",
    [
        "{converged: , at: 2.013s}",
        "{detected: , of: crash, within: 3.333s}",
        "{health-score: {max: 6}, always: true}",
        "{flaps: 0}",
    ],
)
def test_checks_do_not_change_a_model_run(check):
    unchecked = model_changes(MODEL_STEPS, seed=1)
    checked = model_changes(f"{MODEL_STEPS}expect: [{check}]", seed=1)
    common = min(len(checked), len(unchecked))
    assert common > 60
    assert checked[:common] == unchecked[:common]


@pytest.mark.parametrize("seed", [1, 2, 3])
@pytest.mark.parametrize("word", ["detected", "converged"])
def test_model_check_compares_its_limit_with_the_exact_time(word, seed):
    def check_within(seconds):
        text = f"""
        cluster: {{nodes: 30, profile: lan, start: converged}}
        steps: [{{at: 1s, kill: node-3}}]
        expect: [{{{word}: , within: {seconds:.4f}s}}]
        """
        return run_scenario(load_text(text, on="model"), seed, RunOptions(on="model")).checks[0]

    needed = check_within(60).after_s
    assert check_within(needed + 0.001).after_s == needed
    assert not check_within(needed - 0.001).passed
