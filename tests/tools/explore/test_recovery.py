"""The servers pass `explore explore-recovery`, which finds planted bugs and earlier ones."""

import re
from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

import pytest

from swimnomad.errors import UsageError
from swimnomad.features.servers.sim import region as simulated_servers
from swimnomad.protocol.raft.node import RaftNode
from swimnomad.scenario.files.loader import load_scenario, load_text
from swimnomad.scenario.files.writing import to_yaml
from swimnomad.scenario.launching.building import NO_JOURNAL, RunOptions
from swimnomad.scenario.launching.sim import simulated_run
from swimnomad.scenario.run import run_scenario
from swimnomad.scenario.running.playing import Player
from swimnomad.sim.invariants import INVARIANTS, RAFT_INVARIANTS
from swimnomad.tools.engines import open_engine
from swimnomad.tools.explore.recovery_schedules import COMPOSE_SETTINGS
from swimnomad.tools.explore.repertoire import RECOVERY_FAULTS
from swimnomad.tools.explore.search import schedule_of, search
from swimnomad.tools.explore.trial import run_trial
from swimnomad.tools.explore.verdict import doubts
from tests.features.servers.sim.server_regions import Region, refusal
from tests.protocol.raft import raft_sabotage as sabotage
from tests.tools.explore import undone_fixes

ROOT = Path(__file__).parents[3]
BASE = load_scenario(ROOT / "scenarios" / "explore-recovery.yaml")
FOUND = Path(__file__).with_name("found")
RUNS = 20
RUNS_TRIED = 1000
"""Maximum number of schedules to try before a bug must be found."""

BROKEN: dict[str, tuple[Callable[[RaftNode], None], int]] = {
    "election-safety": (sabotage.lets_its_term_fall, 85),
    "one-vote": (sabotage.votes_twice, 30),
    "terms": (sabotage.lets_its_term_fall, 7),
    "log-matching": (sabotage.ignores_the_previous_term, 7),
    "leader-completeness": (sabotage.commits_alone, 4),
    "state-machine-safety": (sabotage.believes_the_whole_log, 7),
    "commit-index": (sabotage.takes_back_commits, 5),
    "acknowledged-write": (sabotage.reports_before_the_commit, 1),
    "kept-writes": (sabotage.votes_for_short_logs, 21),
    "certainly-not": (sabotage.calls_the_unknown_certain, 26),
}
"""Invariant -> the planted bug that violates it, and the first seed to try."""

UNDONE = {
    undone_fixes.empty_disk_votes: 37,
    undone_fixes.upgraded_server_keeps_its_address_id: 7,
    undone_fixes.address_conflict_removes_a_voter: 17,
    undone_fixes.uncommitted_cluster_id_counts: 163,
    undone_fixes.moved_server_votes_twice: 29,
}
"""A run that finds each earlier bug. The test starts there."""


@pytest.mark.seeds(2)
@pytest.mark.slow
def test_servers_keep_their_promise(seed):
    with open_engine(1) as engine:
        report = search(BASE, RUNS, seed, engine)
    assert not [to_yaml(one.shrunk.scenario, f"seed {one.shrunk.seed}") for one in report.found]
    # A rare schedule lets three empty servers bootstrap a second cluster, which is beyond the
    # promise. `kept-writes` still applies to that run, so a violation would be in `found`.
    assert report.excessive_failures <= 1
    assert not doubts(replace(report, excessive_failures=0))
    assert report.stayed_down < RUNS / 2


@pytest.mark.parametrize("path", sorted(FOUND.iterdir()), ids=lambda path: path.stem)
def test_schedule_that_once_failed_passes(path):
    seed = int(re.search(r"--seed (\d+)", path.read_text())[1])
    assert run_scenario(load_scenario(path), seed, NO_JOURNAL).passed


@pytest.mark.parametrize("seed", range(6))
def test_bootstrap_is_within_the_promise(seed):
    cluster = "nodes: 5, raft: true, raft-protocol: 3"
    move = "after: 0.5s, restart: {target: node-2, address: new}"
    scenario = load_text(f"{{cluster: {{{cluster}}}, steps: [{{{move}}}], duration: 5s}}")
    run = simulated_run(scenario, seed, RunOptions(has_journal=False, has_invariants=True))
    run.backend.complete(Player(run).play())
    assert not run.backend.excesses()


def test_second_bootstrap_is_beyond_the_promise_but_keeps_the_stored_writes():
    scenario = load_text("""
        cluster: {nodes: 3, raft: true}
        steps:
        - await-raft:
        - write: {rate: 4, for: 1s}
        - {after: 2s, kill: [node-1, node-3]}
        - restart: {target: node-2, data: empty}
        - start: {target: extra-1, server: true}
        - start: {target: extra-2, server: true}
        - {after: 20s, recover: 30s}
    """)
    outcome = run_trial(scenario, 1)
    assert outcome.cut_short.endswith("there are several leaders")
    assert outcome.failure is None
    assert outcome.is_excessive_failure


def test_run_that_ends_while_a_clock_is_stopped_is_extended():
    steps = "await-raft: ", "after: 1s, skew: {target: follower, jump: -6s}", "recover: "
    listed = ", ".join(f"{{{step}}}" for step in steps)
    text = f"{{cluster: {{nodes: 3, raft: true, profile: lan}}, steps: [{listed}], duration: 1s}}"
    assert run_trial(load_text(text), 1, may_extend=False).is_undecided
    assert not run_trial(load_text(text), 1).is_undecided


@pytest.mark.slow
@pytest.mark.parametrize("undo", UNDONE)
def test_search_finds_an_earlier_bug(monkeypatch, undo):
    undo(monkeypatch)
    numbers = range(UNDONE[undo], RUNS_TRIED + 1)
    number = next(one for one in numbers if run_trial(schedule_of(BASE, 1, one), one).failure)
    monkeypatch.undo()
    assert not run_trial(schedule_of(BASE, 1, number), number).failure


@pytest.mark.slow
def test_failed_recovery_is_shrunk_to_a_file_that_passes_after_the_fix(monkeypatch):
    undone_fixes.upgraded_server_keeps_its_address_id(monkeypatch)
    base = load_text("{cluster: {nodes: 3, raft: true, raft-protocol: 2}, steps: [recover: 20s]}")
    others = set(RECOVERY_FAULTS) - {"upgrade", "pause"}
    with open_engine(1) as engine:
        (found,) = search(base, RUNS, 1, engine, exclude=others, stops_at_first=True).found
    saved = load_text(to_yaml(found.shrunk.scenario, ""))
    assert found.invariant == "recovery"
    assert [step.word for step in saved.steps][-2:] == ["restart", "recover"]
    assert not run_scenario(saved, found.shrunk.seed).passed
    monkeypatch.undo()
    assert run_scenario(saved, found.shrunk.seed).passed


@pytest.mark.parametrize("cluster", ["nodes: 1", "regions: {a: 3, b: 3}"])
def test_search_refuses_a_cluster_that_it_cannot_judge(cluster):
    base = load_text(f"{{cluster: {{{cluster}, raft: true}}, steps: [recover: ]}}")
    with pytest.raises(UsageError, match="one region of at least two servers"):
        schedule_of(base, 1, 1)


def test_compose_settings_are_those_of_its_configuration_file():
    text = (ROOT / "containers" / "compose.hcl").read_text()
    written = dict(re.findall(r'(?m)^  (\w+) += "?(\w+)', text))
    assert (written.pop("profile"), written.pop("allow_faults")) == (BASE.cluster.profile, "true")
    assert written == {k: "true" if v is True else f"{v:g}s" for k, v in COMPOSE_SETTINGS.items()}


def violated_invariants(number):
    run = simulated_run(schedule_of(BASE, 1, number), number, NO_JOURNAL)
    with suppress(AssertionError, UsageError):  # A broken node may also trip over its own state.
        run.backend.complete(Player(run).play())
    return (
        set()
        if run.backend.excesses()
        else {one.invariant for one in run.backend.invariants.violations}
    )


def plant(monkeypatch, bug):
    def broken_node(*arguments):
        bug(node := RaftNode(*arguments))
        return node

    monkeypatch.setattr(simulated_servers, "RaftNode", broken_node)


@pytest.mark.slow
@pytest.mark.parametrize("invariant", BROKEN)
def test_planted_raft_bug_is_detected(monkeypatch, invariant):
    bug, first = BROKEN[invariant]
    plant(monkeypatch, bug)
    assert any(invariant in violated_invariants(number) for number in range(first, RUNS_TRIED))


def read_from_resumed_leader(broken: Callable[[RaftNode], None] | None) -> Region:
    """Read from a resumed leader that is not yet aware of its successor."""
    region = Region(3, sabotage=broken)
    old = region.leader()
    region.cluster.host(old.name).pause()
    region.world.partition([old.name], [one.name for one in region.running() if one is not old])
    region.leader(other_than=old.name)
    new = region.find_leader(other_than=old.name)
    assert new is not None
    outcomes = region.write(new, "new")
    region.run_until(lambda: outcomes)
    reads: list[object] = []
    old.read(2.0, reads.append)
    region.cluster.host(old.name).resume()
    region.run_until(lambda: reads)
    if broken is None:
        refusal(reads)
    return region


def test_resumed_leader_does_not_serve_stale_read() -> None:
    assert not read_from_resumed_leader(None).violations
    violations = read_from_resumed_leader(sabotage.reads_without_asking).violations
    assert violations[0][0] == "fresh-reads"


def test_every_invariant_has_a_planted_bug() -> None:
    assert {*BROKEN, "fresh-reads"} == set(RAFT_INVARIANTS)
    assert set(RAFT_INVARIANTS) <= set(INVARIANTS)
