"""Raft leaders in scenarios: targets, checks and disk faults."""

from types import SimpleNamespace

import pytest

from swimnomad.errors import ConfigError
from swimnomad.features.servers import running
from swimnomad.features.servers.access import leading
from swimnomad.features.servers.history import (
    AccessKind,
    AccessOutcome,
    KeyAccess,
    OperationStarted,
)
from swimnomad.protocol.cluster_views import RaftInfo
from swimnomad.scenario.facts.events import CheckResult
from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.launching.building import NO_JOURNAL, RunOptions
from swimnomad.scenario.launching.sim import simulated_run
from swimnomad.scenario.results.result import Result
from swimnomad.scenario.run import run_scenario
from swimnomad.scenario.running.playing import Player
from swimnomad.scenario.spec.capabilities import capabilities
from swimnomad.scenario.steps.base.backend import run_to_end
from swimnomad.scenario.steps.links import PartitionStep

FIVE = "cluster: {nodes: 5, profile: local, raft: true}\n"
THREE = "cluster: {nodes: 3, profile: local, raft: true}\n"


def run(text: str, seed: int = 1) -> Result:
    return run_scenario(load_text(text), seed, NO_JOURNAL)


def checks(text: str, seed: int = 1) -> list[CheckResult]:
    return list(run(text, seed).checks)


def only_check(text: str) -> CheckResult:
    (check,) = checks(text)
    return check


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("expect: [leader: ]\n", "expect[0].leader: leader requires Raft"),
        ("expect: [peers: ]\n", "peers requires Raft; set cluster.raft: true"),
        ("steps: [kill: leader]\nexpect: [agree: ]\n", "kill.target: leader requires Raft"),
        ("steps: [write: ]\nexpect: [agree: ]\n", "write requires Raft"),
        (
            "cluster: {cleanup: true}\nexpect: [agree: ]\n",
            "cluster.cleanup: requires raft: true, because the leader performs the cleanup",
        ),
        (
            "cluster: {nodes: 65, raft: true}\nexpect: [agree: ]\n",
            "supports up to 64 servers per region, got 65 in global",
        ),
        (
            "cluster: {nodes: [leader, b]}\nexpect: [agree: ]\n",
            "expected a name of letters, digits and hyphens, got 'leader'",
        ),
        (
            FIVE + "steps: [kill: leader eu]\nexpect: [agree: ]\n",
            "unknown region in 'leader eu'; expected one of global",
        ),
        (
            "steps:\n  - {restart: of crash, id: crash}\nexpect: [agree: ]\n",
            "unknown step in 'of crash'; expected one of (no earlier step has an ID)",
        ),
        (
            FIVE + "steps: [{kill: leader, id: x}]\nexpect: [status: {of: leader, as: failed}]\n",
            "cannot use 'leader' here; a check takes node names, globs, zones, regions, groups and",
        ),
        (
            FIVE + "steps: [disk: leader]\nexpect: [agree: ]\n",
            "expected at least one of slow, frozen, full and crash",
        ),
        (FIVE + "steps: [write: 0]\nexpect: [agree: ]\n", "write.rate: expected 1 to 1000, got 0"),
        (
            "cluster: {regions: {a: 1, b: 1}, raft: true}\nsteps: [write: ]\nexpect: [agree: ]\n",
            "not supported with several regions or labelled clusters",
        ),
        (FIVE + "expect: [linearizable: ]\n", "expect[0].linearizable: requires a `write` step"),
        (
            FIVE + "steps: [write: ]\nexpect:\n  - {no-lost-writes: , always: true}\n",
            "checks the whole history; use `at`, or omit the timing to check at the end",
        ),
        ("expect: [transitions: {of: node-1, as: alive}]\n", "expected at least two statuses"),
        (
            "expect:\n  - {transitions: {of: node-1, as: [alive, left]}, always: true}\n",
            "not supported by transitions; use within or at",
        ),
    ],
)
def test_invalid_or_meaningless_raft_scenario_is_rejected(text: str, message: str) -> None:
    with pytest.raises(ConfigError) as caught:
        load_text(text)
    assert message in str(caught.value)


def test_disk_fault_requires_the_simulator() -> None:
    text = FIVE + "steps: [disk: {target: leader, full: true}]\nexpect: [agree: ]\n"
    with pytest.raises(ConfigError, match="disk: not supported on live"):
        load_text(text, "live")


def test_leader_and_step_targets_are_resolved_when_the_step_starts() -> None:
    scenario = load_text(
        FIVE
        + """
steps:
  - {after: leader, kill: leader, id: first}
  - {after: {leader: }, pause: leader, id: second}
  - {after: {leader: }, restart: of first}
  - {kill: not of second, id: others}
expect: [{leader: {none: true}, within: 5s, of: others}]
"""
    )
    run = simulated_run(scenario, 1, NO_JOURNAL)
    backend, facts = run.backend, run.facts
    result = backend.complete(Player(run).play())
    assert (
        "there was nothing to check" in result.checks[0].measured
    )  # Every running node is paused.
    ((first,), (second,)) = facts.nodes.hits["first"], facts.nodes.hits["second"]
    assert first != second
    assert facts.nodes.hits["others"] == tuple(name for name in facts.nodes.lives if name != second)
    assert facts.nodes.lives == {**dict.fromkeys(facts.nodes.lives, "killed"), second: "paused"}


def test_leader_that_steps_down_during_a_slow_step_counts_as_changed(monkeypatch) -> None:
    partition = PartitionStep.do

    async def slow_partition(step, run, place):
        nodes = await partition(step, run, place)
        await run.backend.wait_until(run.backend.now + 2)
        return nodes

    monkeypatch.setattr(PartitionStep, "do", slow_partition)
    check = only_check(
        THREE
        + """
steps:
  - {after: leader, partition: {side: leader}, id: cut}
  - {after: 1s, heal: cut}
expect: [{leader: {seen-by: of cut, none: true}, within: 10s, of: cut}]
"""
    )
    assert check.passed, check
    assert 0 < check.after_s < 1


def test_step_targeting_the_leader_fails_without_a_leader() -> None:
    failed, _ = checks(
        FIVE
        + """
steps: [{after: leader, kill: random 3}, {after: 3s, kill: leader}]
expect: [leader: {none: true}]
"""
    )
    assert failed.name == "step 2 (kill)"
    assert failed.measured == "leader: there is no leader at this point of the run"


def test_step_keeps_the_leader_that_it_waited_for_if_real_agents_are_then_too_busy(monkeypatch):
    answers = iter(["node-2"])

    async def leading(*_):
        return next(answers, None)

    monkeypatch.setattr(running, "leading", leading)
    monkeypatch.setattr(running, "capabilities", lambda _: capabilities("hosts"))
    result = run(FIVE + "steps: [{kill: leader}]\nexpect: [{detected: node-2, within: 1m}]")
    assert result.passed


def test_leader_checks_report_no_leader_without_a_quorum() -> None:
    text = """
steps: [{after: leader, kill: random 3, id: crash}]
duration: 20s
expect: [{leader: {none: NONE}, of: crash}]
"""
    none = only_check(FIVE + text.replace("NONE", "true"))
    assert none.passed
    assert none.measured.startswith("all servers knew no leader; observed for 18.6 s")
    some = only_check(FIVE + text.replace("NONE", "false"))
    assert not some.passed
    assert some.measured.startswith("node-3, node-4 follow no leader; observed for 18.6 s")


def test_regions_elect_and_lose_leaders_independently() -> None:
    result = run(
        """
cluster: {regions: {eu: 3, us: [a, b, c]}, profile: local, raft: true}
steps:
  - {after: leader, kill: leader us, id: crash}
  - {after: 5s, kill: [eu-1, eu-2], id: end}
expect:
  - {leader: , within: 5s, of: crash}
  - {leader: {seen-by: [a, b, c]}, always: true, of: end}
  - {leader: {seen-by: eu-3, none: true}, within: 5s, of: end}
"""
    )
    assert result.passed, result.checks
    assert "eu-" in result.checks[0].measured


def test_partitioned_leader_does_not_count_for_the_majority() -> None:
    """Followers report the old leader until they time out, although they cannot reach it."""
    check = only_check(
        FIVE
        + """
steps: [{after: leader, partition: {side: leader}, id: cut}]
expect: [{leader: {seen-by: not of cut}, within: 100ms, of: cut}]
"""
    )
    assert not check.passed


@pytest.mark.parametrize(("cleanup", "passed"), [("true", True), ("false", False)])
def test_dead_servers_stay_raft_peers_without_cleanup(cleanup: str, passed: bool) -> None:
    check = only_check(
        f"cluster: {{nodes: 3, profile: local, raft: true, cleanup: {cleanup}}}\n"
        "steps: [{after: leader, kill: node-3, id: crash}]\n"
        "expect: [{peers: , within: 30s, of: crash}]\n"
    )
    assert check.passed is passed
    assert passed or "unexpected Raft peers: node-3" in check.measured


def test_server_with_full_disk_counts_as_killed() -> None:
    result = run(
        THREE
        + """
steps:
  - {after: leader, disk: {target: node-1, full: true}, id: full}
  - {write: 5}
  - {after: 40s, restart: node-1, id: back}
expect:
  - {status: {of: node-1, as: failed, seen-by: [node-2, node-3]}, within: 38s, of: full}
  - {leader: , within: 20s, of: back}
"""
    )
    # The server can be restarted, but its disk is still full, so it stops again.
    assert [check.name for check in result.checks if not check.passed] == []
    assert result.detection.count >= 2


def test_server_does_not_start_with_a_corrupt_log() -> None:
    failed = checks(
        THREE
        + """
steps:
  - {after: leader, disk: {target: node-1, crash: tear}}
  - {after: 5s, kill: node-1}
  - {after: 1s, restart: node-1}
expect: [leader: ]
"""
    )[0]
    assert failed.name == "step 3 (restart)"
    assert "the Raft log is damaged" in failed.measured


def access(
    action: AccessKind, value: str | None, begin: float, *, key: str = "register"
) -> KeyAccess:
    return KeyAccess("client", key, action, value, begin, begin + 0.5)


@pytest.mark.parametrize(
    ("read", "passed", "found"),
    [
        ("new", True, "are linearizable"),
        ("old", False, "no order of these operations explains the read"),
    ],
)
def test_stale_read_is_not_linearizable(read: str, passed: bool, found: str) -> None:
    operations = [(AccessKind.WRITE, "old"), (AccessKind.WRITE, "new"), (AccessKind.READ, read)]
    history = [access(*operation, float(time)) for time, operation in enumerate(operations)]
    check = run_check(history, "linearizable")
    assert check.passed is passed
    assert found in check.measured


@pytest.mark.parametrize(
    ("outcome", "found"),
    [(AccessOutcome.DONE, "lost: kept-invented"), (AccessOutcome.UNKNOWN, "")],
)
def test_missing_acknowledged_write_is_reported_as_lost(outcome: AccessOutcome, found: str) -> None:
    written = KeyAccess("client", "x", AccessKind.WRITE, "kept-invented", 0.0, 1.0, outcome)
    check = run_check([written], "no-lost-writes")
    assert check.passed is (found == "")
    assert found in check.measured


def run_check(history: list[KeyAccess], word: str) -> CheckResult:
    """Return a check's result for a run with a fabricated client history."""
    text = f"{THREE}steps: [{{after: leader, write: {{rate: 10, for: 1s}}}}]\nexpect: [{word}: ]\n"
    run = simulated_run(load_text(text), 1)
    for number, one in enumerate(history, 1):
        run.stream.emit(OperationStarted(one.invoked, number, one, word == "no-lost-writes"))
    result = run.backend.complete(Player(run).play())
    (check,) = result.checks
    return check


def test_transitions_check_requires_the_exact_sequence() -> None:
    text = """
cluster: {nodes: 4, profile: local}
steps:
  - {after: converged, kill: node-4, id: crash}
  - {after: {status: {of: node-4, as: failed}}, force-leave: node-4}
  - {after: {status: {of: node-4, as: left}}, heal: }
expect:
  - {transitions: {of: node-4, as: SEQUENCE}, of: crash}
"""
    whole = only_check(text.replace("SEQUENCE", "[alive, failed, left]"))
    assert whole.passed, whole
    for sequence in ("[alive, left]", "[alive, failed]", "[failed, left]"):
        part = only_check(text.replace("SEQUENCE", sequence))
        assert not part.passed
        assert "saw alive, then failed, then left" in part.measured


@pytest.mark.live
@pytest.mark.real_clock
@pytest.mark.long
def test_real_agents_fail_over_without_losing_writes() -> None:
    # The limits only detect a hang. The container tests time an election, on idle CPUs.
    text = (
        THREE
        + """
steps:
  - {after: leader, write: {rate: 20, for: 12s}}
  - {after: 2s, kill: leader, id: crash}
  - {after: {leader: }, restart: of crash, id: back}
  - {after: {peers: }, partition: {side: leader}, id: cut}
  - {after: {leader: {seen-by: not of cut}}, write: {rate: 10, for: 5s}}
  - {after: 5s, heal: cut, id: healed}
expect:
  - {leader: , within: 60s, of: crash}
  - {leader: {seen-by: not of cut}, within: 60s, of: cut}
  - {leader: {seen-by: of cut, none: true}, within: 60s, of: cut}
  - {peers: , within: bound, of: healed}
  - {linearizable: }
  - {no-lost-writes: }
"""
    )
    result = run_scenario(load_text(text, "live"), options=RunOptions(on="live"))
    assert result.passed, result.checks


def test_cloned_server_exiting_during_leave_counts_as_left(
    capfd: pytest.CaptureFixture[str],
) -> None:
    text = """
cluster: {nodes: 1, profile: local, raft: true, raft-protocol: '3'}
steps:
  - {starve: {target: node-1, delay: 2s, for: 1m}}
  - {start: {target: extra-2, copy-of: node-1}}
  - {after: 2s, leave: extra-2}
expect: [{invariants: , always: true}]
"""
    assert run_scenario(load_text(text)).passed
    assert capfd.readouterr().err == ""


@pytest.mark.parametrize(("running", "leader"), [(["a", "b"], "a"), (["b"], None)])
def test_running_leader_that_does_not_reply_is_known_from_its_followers(running, leader):
    async def raft_views(_names):
        return {"b": RaftInfo("a", 2, ("a", "b"))}

    servers = SimpleNamespace(raft_views=raft_views, ask=lambda: None)
    backend = SimpleNamespace(ability=lambda _kind: servers)
    assert run_to_end(leading(backend, running)) == leader
