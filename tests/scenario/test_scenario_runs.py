import hashlib
import json
from io import StringIO
from pathlib import Path

import msgspec
import pytest
from rich.console import Console

from swimnomad.errors import ConfigError, UsageError
from swimnomad.live.cluster import spec as cluster_spec
from swimnomad.live.hosts import network
from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.launching.building import NO_JOURNAL, RunOptions
from swimnomad.scenario.results.result import Result
from swimnomad.scenario.results.terminal import print_report, report_lines
from swimnomad.scenario.run import run_file, run_scenario
from swimnomad.scenario.spec.quantities import LOCAL_NODES_MAX
from swimnomad.sim.world import World

RESULT_KEYS = [
    "scenario",
    "backend",
    "seed",
    "passed",
    "checks",
    "wall_seconds",
    "cluster_seconds",
    "nodes",
    "journal_sha256",
    "detection",
    "false_positives",
    "messages",
    "bytes",
    "load",
    "busy_seconds",
    "close_calls",
    "closest_call",
    "convergence_s",
    "excused_reports",
    "reserve_s",
]


class Lab:
    """Writes a scenario, runs it on the simulator and keeps the result."""

    def __init__(self, directory: Path) -> None:
        self.path = directory / "lab.yaml"

    def run(self, text: str, seed: int = 1, on: str = "sim") -> Result:
        self.path.write_text(text)
        return run_file(self.path, on=on, seed=seed)

    def check_results(self, text: str, seed: int = 1) -> list[tuple[str, bool]]:
        return [(check.name, check.passed) for check in self.run(text, seed).checks]


@pytest.fixture
def lab(tmp_path: Path) -> Lab:
    return Lab(tmp_path)


KILL = """
cluster: {nodes: 4, profile: local}
steps:
  - {after: converged, kill: node-4, id: crash}
expect:
  - detected:
    within: WITHIN
    of: crash
"""


def test_result_serializes_to_the_cli_json_object(lab: Lab) -> None:
    result = lab.run(KILL.replace("WITHIN", "60s"), seed=3)
    found = json.loads(result.to_json())
    released = [*RESULT_KEYS, "flaps", "flap_episodes", "warnings", "summary"]
    assert list(found)[: len(released)] == released  # tests/cli/run/test_run.py lists every field.
    assert list(found["checks"][0]) == [
        "name",
        "passed",
        "expected",
        "measured",
        "after_s",
        "limit_s",
        "step",
        "late_s",
        "limit_from",
        "unknown",
    ]
    assert list(found["detection"]) == ["count", "p50_s", "p90_s", "p99_s", "max_s"]
    assert (found["scenario"], found["backend"], found["seed"]) == ("lab", "sim", 3)
    assert (found["passed"], found["nodes"], found["false_positives"]) == (True, 4, 0)
    assert found["detection"]["count"] == 3
    assert 3.0 < found["detection"]["p50_s"] < 20.0
    assert found["convergence_s"] == pytest.approx(found["detection"]["max_s"])
    assert found["wall_seconds"] < found["cluster_seconds"]
    assert found["messages"] > 0
    assert found["bytes"] > found["messages"]


def test_persistently_wrong_views_never_converge(lab: Lab) -> None:
    result = lab.run("""
cluster: {nodes: 3, profile: local, start: converged}
steps:
  - {after: 1s, partition: node-3}
duration: 60s
""")
    assert result.convergence_s is None
    assert result.headline.startswith("Membership had not converged")


def test_failed_check_fails_the_run_and_reports_the_measurement(lab: Lab) -> None:
    result = lab.run(KILL.replace("WITHIN", "100ms"))
    assert not result.passed
    assert "node-1, node-2, node-3 did not mark node-4 failed" in result.checks[0].measured


def test_journal_hash_matches_the_written_file(lab: Lab, tmp_path: Path) -> None:
    lab.path.write_text(KILL.replace("WITHIN", "60s"))
    journal = tmp_path / "run.jsonl"
    result = run_file(lab.path, seed=2, journal_path=journal)
    assert hashlib.sha256(journal.read_bytes()).hexdigest() == result.journal_sha256
    assert result.journal_sha256 != run_file(lab.path, seed=5).journal_sha256
    assert run_file(lab.path, seed=2, has_hash=False).journal_sha256 is None


def test_condition_timeout_fails_its_step_and_ends_the_run(lab: Lab) -> None:
    result = lab.run("""
cluster: {nodes: 2, profile: local}
steps:
  - {after: {status: {of: node-2, as: failed}}, timeout: 7s, kill: node-1, id: never}
expect:
  - converged:
  - detected:
    within: 5s
    of: never
""")
    assert [(c.name, c.passed) for c in result.checks] == [
        ("step 1 (kill)", False),
        ("converged", True),
        ("detected", False),
    ]
    assert result.cluster_seconds == pytest.approx(7.0, abs=0.2)


def test_step_fails_with_a_reason_if_node_is_in_wrong_state(lab: Lab) -> None:
    result = lab.run("""
cluster: {nodes: 3, profile: local}
duration: 1s
steps:
  - kill: node-3
  - pause: node-3
expect:
  - false-positives: 0
""")
    assert result.checks[0].name == "step 2 (pause)"
    assert "node-3 is killed; it must be running" in result.checks[0].measured


def test_steps_run_on_schedule_and_in_order(lab: Lab, tmp_path: Path) -> None:
    lab.path.write_text("""
cluster: {nodes: 3, profile: local}
duration: 20s
steps:
  - {at: 5s, pause: node-2}
  - {after: 2s, resume: node-2}
  - {at: 10s, kill: node-3}
expect:
  - false-positives: 0
""")
    journal = tmp_path / "run.jsonl"
    result = run_file(lab.path, journal_path=journal)
    lines = [json.loads(line) for line in journal.read_text().splitlines()]
    found = [
        (line["fault"], round(line["time"], 6), line["node"])
        for line in lines
        if line.get("fault") in ("pause", "resume", "kill")
    ]
    assert found == [("pause", 5.0, "node-2"), ("resume", 7.0, "node-2"), ("kill", 10.0, "node-3")]
    assert result.cluster_seconds == pytest.approx(20.0)


def test_repeat_runs_its_steps_several_times(lab: Lab, tmp_path: Path) -> None:
    lab.path.write_text("""
cluster: {nodes: 3, profile: local}
steps:
  - repeat: {times: 3, every: 5s, steps: [{pause: node-2}, {after: 100ms, resume: node-2}]}
expect:
  - false-positives: 0
""")
    journal = tmp_path / "run.jsonl"
    assert run_file(lab.path, journal_path=journal).passed
    lines = [json.loads(line) for line in journal.read_text().splitlines()]
    pauses = [line["time"] for line in lines if line.get("fault") == "pause"]
    assert [round(after - pauses[0], 6) for after in pauses] == [0.0, 5.0, 10.0]


def test_every_link_fault_is_applied_and_removed_by_heal(lab: Lab, tmp_path: Path) -> None:
    lab.path.write_text("""
cluster: {nodes: 3, profile: local}
steps:
  - {loss: 10%, id: one}
  - latency: 20ms
  - {duplicate: {rate: 20%, target: node-1, direction: out}}
  - {reorder: {rate: 5%, peers: node-2}}
  - corrupt: 1%
  - {block: {target: node-3, transport: tcp}}
  - {after: 1s, heal: one}
  - {after: 1s, heal: }
expect:
  - converged:
    within: bound
""")
    journal = tmp_path / "run.jsonl"
    result = run_file(lab.path, journal_path=journal)
    assert result.passed
    lines = [json.loads(line) for line in journal.read_text().splitlines()]
    set_at = {(line["node"], line["name"]) for line in lines if line.get("fault") == "set-fault"}
    cleared = {
        (line["node"], line["name"]) for line in lines if line.get("fault") == "clear-faults"
    }
    assert set_at == cleared
    assert {("node-1", "one.in"), ("node-2", "one.in"), ("node-3", "one.in")} <= set_at
    # Every node is a target, so the loss must not apply at both sender and receiver.
    assert ("node-1", "one.out") not in set_at


def test_one_way_partition_blocks_one_direction(lab: Lab, tmp_path: Path) -> None:
    lab.path.write_text("""
cluster: {nodes: 2, profile: local}
duration: 1s
steps:
  - partition: {side: node-1, one-way: true}
expect:
  - false-positives: 0
""")
    journal = tmp_path / "run.jsonl"
    run_file(lab.path, journal_path=journal)
    lines = [json.loads(line) for line in journal.read_text().splitlines()]
    rules = {line["node"]: line["rule"] for line in lines if line.get("fault") == "set-fault"}
    assert rules["node-1"]["direction"] == "out"
    assert rules["node-2"]["direction"] == "in"


def test_nodes_start_join_leave_and_restart(lab: Lab) -> None:
    assert lab.check_results("""
cluster: {nodes: 3, profile: lan}
steps:
  - {after: converged, start: {target: late, join: false}}
  - {after: 1s, join: {target: late, to: node-1}, id: joined}
  - {after: converged, leave: late, id: gone}
  - {after: 5s, restart: {target: late, data: empty, address: new}, id: back}
expect:
  - converged:
    within: bound
    of: joined
  - status: {of: late, as: left}
    within: 10s
    of: gone
  - status: {of: late, as: alive}
    within: 60s
    of: back
  - false-positives: 0
    always: true
""") == [("converged", True), ("status", True), ("status", True), ("false-positives", True)]


def test_join_step_fails_if_no_node_is_reachable(lab: Lab) -> None:
    result = lab.run("""
cluster: {nodes: 2, profile: local}
steps:
  - kill: node-2
  - join: {target: node-1, to: node-2}
expect:
  - false-positives: 0
""")
    assert result.checks[0].name == "step 2 (join)"
    assert "node-1 could not join" in result.checks[0].measured


def test_events_and_tags_reach_all_nodes(lab: Lab) -> None:
    assert lab.check_results("""
cluster: {nodes: 4, profile: lan}
steps:
  - {after: converged, tags: {target: node-2, set: {colour: red}}}
  - {event: {name: deploy, payload: v2, target: node-1}, id: sent}
expect:
  - event-delivered: deploy
    within: 30s
    of: sent
  - no-errors:
""") == [("event-delivered", True), ("no-errors", True)]


def test_corrupted_messages_are_counted_as_errors(lab: Lab) -> None:
    result = lab.run("""
cluster: {nodes: 3, profile: local}
steps:
  - {after: converged, corrupt: 50%}
  - {after: 20s, heal: }
expect:
  - no-errors:
""")
    assert not result.passed
    assert int(result.checks[0].measured.split()[0]) > 0


def test_load_health_dissemination_and_agreement_are_measured(lab: Lab) -> None:
    result = lab.run("""
cluster: {nodes: 5, profile: lan}
steps:
  - {after: converged, kill: node-5, id: crash}
expect:
  - dissemination: {of: node-5, as: failed, max: 30s}
    of: crash
  - load: {messages-per-second: 100, bytes-per-second: 1}
    of: crash
  - health-score: 6
  - agree:
  - detected: {of: node-5}
    within: 60s
""")
    assert [(c.name, c.passed) for c in result.checks] == [
        ("dissemination", True),
        ("load", False),
        ("health-score", True),
        ("agree", True),
        ("detected", True),
    ]
    assert "bytes/s" in result.checks[1].measured
    assert result.checks[3].measured.endswith("have the same member list")


def test_always_check_catches_a_brief_violation(lab: Lab) -> None:
    text = """
cluster: {nodes: 3, profile: local}
steps:
  - {after: converged, kill: node-3, id: crash}
  - {after: {status: {of: node-3, as: failed}}, restart: node-3, id: back}
expect:
  - status: {of: node-3, as: [alive, failed], seen-by: node-1}
    always: true
    of: crash
  - status: {of: node-3, as: alive, seen-by: node-1}
    always: true
    of: crash
  - status: {of: node-3, as: alive}
    within: 60s
    of: back
"""
    assert [passed for _, passed in lab.check_results(text)] == [True, False, True]


def test_regions_with_slow_links_form_one_cluster(lab: Lab) -> None:
    result = lab.run("""
cluster: {regions: {eu: 2, us: 2}, profile: wan}
network:
  latency: 1ms
  links: [{between: [eu, us], latency: {normal: [80ms, 5ms]}, loss: 1%}]
steps:
  - {after: converged, kill: us-2}
expect:
  - detected:
    within: 4m
  - false-positives: 0
    always: true
""")
    assert result.passed
    assert result.nodes == 4


def test_report_shows_all_checks_and_metrics(lab: Lab) -> None:
    result = lab.run(KILL.replace("WITHIN", "60s"))
    out = StringIO()
    print_report(result, Console(file=out, width=160), verbose=True)
    text = out.getvalue()
    for wanted in ("passed: lab on sim, seed 1", "PASS  all 3 peers", "3 failure events", "p99"):
        assert wanted in text
    assert f"{result.journal_sha256}" in text
    assert result.busy_seconds is None
    assert "CPU" not in text


def test_report_warns_about_cpu_saturation(lab: Lab) -> None:
    result = lab.run(KILL.replace("WITHIN", "60s"))
    busy = msgspec.structs.replace(result, busy_seconds=42.5)
    assert "the CPU was saturated for 42.5 s" in "\n".join(report_lines(busy))


def test_link_rules_apply_to_nodes_that_were_paused_or_dead_when_set(
    lab: Lab, tmp_path: Path
) -> None:
    lab.path.write_text("""
cluster: {nodes: 3, profile: local}
steps:
  - pause: node-1
  - kill: node-2
  - {loss: 10%, id: rain}
  - {after: 1s, resume: node-1}
  - {after: 1s, restart: node-2}
  - {after: 1s, pause: node-1}
  - heal: rain
  - {after: 1s, resume: node-1}
expect:
  - false-positives: 0
""")
    journal = tmp_path / "run.jsonl"
    assert run_file(lab.path, journal_path=journal).passed
    lines = [json.loads(line) for line in journal.read_text().splitlines()]
    found = [
        (line["fault"], round(line["time"]), line["node"])
        for line in lines
        if line.get("name") == "rain.in"
    ]
    assert found == [
        *(("set-fault", 0, f"node-{number}") for number in (1, 2, 3)),
        ("set-fault", 2, "node-2"),
        *(("clear-faults", 3, f"node-{number}") for number in (1, 3, 2)),
    ]


TOO_LARGE = "cluster: {nodes: 251}\nexpect:\n  - converged:\n"


@pytest.mark.parametrize("backend", ["live", "hosts"])
def test_oversized_cluster_is_rejected_at_load_time(backend: str) -> None:
    """A backend comparison must fail early, before it starts the simulated runs."""
    with pytest.raises(ConfigError, match=r"scenario:1: cluster: expected 1 to 250 nodes, got 251"):
        load_text(TOO_LARGE, on=backend)


def test_oversized_live_cluster_is_a_plain_usage_error() -> None:
    """No process starts, and the live backend raises no exception group."""
    with pytest.raises(UsageError, match="1 to 250 nodes, got 251"):
        run_scenario(load_text(TOO_LARGE), options=RunOptions(on="live"))


def test_loader_enforces_the_node_limit_of_real_backends() -> None:
    assert LOCAL_NODES_MAX == cluster_spec.NODES_MAX == network.HOSTS_MAX


@pytest.mark.live
@pytest.mark.real_clock
def test_flood_starve_and_churn_work_on_real_agents(lab: Lab) -> None:
    result = lab.run(
        """
cluster: {nodes: 3, profile: local}
steps:
  - {after: converged, flood: {target: node-1, rate: 500, for: 2s}}
  - {starve: {target: node-2, delay: {uniform: [50ms, 300ms]}, for: 2s}}
  - {loss: {rate: 20%, burst: 3}}
  - {after: 2s, churn: {target: node-3, every: 1s, down: 1s, for: 1s}}
  - {after: 4s, heal: , id: calm}
expect:
  - load: {bytes-per-second: 100000}
  - load: {bytes-per-second: 1}
  - converged:
    within: bound
    of: calm
""",
        on="live",
    )
    assert [check.passed for check in result.checks] == [True, False, True], result.checks
    assert (result.messages, result.bytes) == (None, None)


def test_observer_is_called_after_every_event_without_affecting_the_run() -> None:
    scenario = load_text(KILL.replace("WITHIN", "60s"))
    seen: list[int] = []

    def observe(world: World) -> None:
        seen.append(world.schedule.executed)

    watched = run_scenario(scenario, 3, RunOptions(observe=observe))
    assert seen == list(range(1, len(seen) + 1))
    assert len(seen) > 100
    assert watched.journal_sha256 == run_scenario(scenario, 3).journal_sha256


def test_exception_in_an_observer_ends_the_run() -> None:
    def observe(world: World) -> None:
        assert world.now < 2.0, "too late"

    with pytest.raises(AssertionError, match="too late"):
        run_scenario(load_text(KILL.replace("WITHIN", "60s")), options=RunOptions(observe=observe))


def test_disabling_the_journal_does_not_change_the_outcome() -> None:
    scenario = load_text(KILL.replace("WITHIN", "60s"))
    with_journal, without = run_scenario(scenario, 3), run_scenario(scenario, 3, NO_JOURNAL)
    assert without.journal_sha256 is None
    assert without.checks == with_journal.checks
    assert without.messages == with_journal.messages
