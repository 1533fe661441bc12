"""Checks that a script adds late get the results of a file, without a second simulation."""

from contextlib import suppress

import pytest

from swimnomad import ExpectationFailed, Simulation, checks
from swimnomad.scripting import sim_playback
from tests.scripting.test_simulation import assert_replays


@pytest.fixture
def runs(monkeypatch):
    """Return a list that gets an item for each simulation that a script starts."""
    started, build = [], sim_playback.simulated_run

    def counted(*arguments):
        started.append(build(*arguments))
        return started[-1]

    monkeypatch.setattr(sim_playback, "simulated_run", counted)
    return started


@pytest.mark.parametrize(
    ("check", "timing", "passes"),
    [
        (checks.detected(), {"within": 30, "of": "crash"}, True),
        (checks.detected(), {"within": 1, "of": "crash"}, False),
        (checks.status("of crash", "failed"), {"within": 30, "of": "crash"}, True),
        (checks.status("node-3", "alive"), {"always": True}, False),
        (checks.converged(), {"within": "bound", "of": "crash"}, True),
        (checks.converged(), {}, True),
        (checks.transitions("node-3", ["alive", "failed", "alive"]), {}, True),
        (checks.dissemination("node-3", "failed", 5), {"of": "crash"}, True),
        (checks.event_delivered("deploy"), {"within": 5, "of": "event"}, True),
        (checks.false_positives(0), {"of": "crash"}, True),
        (checks.load(bytes_per_second=10), {}, False),
        (checks.agree(), {}, True),
        (checks.agree(), {"always": True}, False),
        (checks.agree(), {"within": 30, "of": "crash"}, True),
        (checks.health_score(0), {"within": 30, "of": "crash"}, True),
    ],
)
def test_check_of_earlier_steps_needs_no_replay(runs, tmp_path, check, timing, passes):
    sim = Simulation(4, start="converged")
    sim.kill("node-3", at=1, id="crash")
    sim.restart("node-3", after=20)
    sim.event("deploy", after=5, id="event")
    sim.run(10)
    with suppress(ExpectationFailed):
        sim.expect(check, **timing)
    assert [one.passed for one in sim.result().checks] == [passes]
    assert len(runs) == 1
    assert_replays(sim, 1, tmp_path)


@pytest.mark.parametrize("wait", [0, 3, 30])
def test_limit_counts_from_the_end_of_a_timed_fault(runs, tmp_path, wait):
    sim = Simulation(4, start="converged")
    sim.pause("node-3", duration=12)
    sim.run(wait)
    assert 0 < sim.expect(checks.converged(), within=60).after_s < 60
    assert len(runs) == 1
    assert_replays(sim, 1, tmp_path)


def test_leader_check_has_the_same_result_after_a_wait(runs, tmp_path):
    sim = Simulation(3, raft=True, start="ready")
    sim.kill("leader")
    at_once = sim.expect(checks.leader(), within=30)
    assert len(runs) == 1
    assert sim.expect(checks.leader(), within=30) == at_once
    assert len(runs) == 1
    assert_replays(sim, 1, tmp_path)


def test_state_before_the_next_fault_counts_as_in_a_file(tmp_path):
    sim = Simulation(5, raft=True, start="ready")
    sim.leave("leader", id="gone")
    sim.partition("leader")
    assert sim.expect(checks.leader(), within=20, of="gone").passed
    assert_replays(sim, 1, tmp_path)


def test_deadline_between_two_nanoseconds_does_not_stop_the_time():
    sim = Simulation(4, start="converged")
    sim.kill("node-4")
    assert sim.expect(checks.status("node-1", "alive"), within=1.0000000004).passed


def test_condition_by_name_two_sides_and_role_names():
    sim = Simulation(4)
    assert sim.run(until="converged") > 0
    assert sim.partition(["s1", "s2"], "node-3").nodes == ("node-1", "node-2")
    assert sim.events("step")[0]["detail"].endswith("from node-3")
    assert sim.members("s4") == sim.members("node-4")


def test_check_that_fails_during_another_fails_when_the_file_does(tmp_path):
    sim = Simulation(4)
    sim.expect(checks.health_score(0), always=True)
    sim.partition("node-3", at=1, duration=12)
    sim.run(0.25)  # The file does not stop here.
    with pytest.raises(ExpectationFailed, match="health-score") as failure:
        sim.expect(checks.converged(), within=60)
    assert failure.value.check == sim.result().checks[0]
    assert_replays(sim, 1, tmp_path)


def test_failure_at_the_time_of_a_step_is_the_same_in_the_saved_file(tmp_path):
    sim = Simulation(4, start="converged")
    event = sim.event("deploy", at=1)
    sim.restart("node-3", at=10)
    with pytest.raises(ExpectationFailed):
        sim.expect(checks.converged(), always=True)
    sim.expect(checks.status("node-1", "alive", seen_by="node-2"), within=5, of=event.id)
    sim.run(1)
    sim.expect(checks.flaps())
    assert_replays(sim, 1, tmp_path)


def test_load_with_always_does_not_fail_before_time_has_passed():
    sim = Simulation(4, start="converged")
    assert sim.expect(checks.load(messages_per_second=100), always=True).passed
    sim.run(3)
    assert sim.result().outcome == "unknown"
    sim.run(30)
    assert sim.result().passed


@pytest.mark.parametrize("check", [checks.converged(), checks.agree()])
def test_check_reaches_back_beyond_a_change_of_address(runs, tmp_path, check):
    sim = Simulation(4, start="converged")
    sim.restart("node-3", address="new", at=1)
    sim.run(90)
    assert sim.expect(check, within=90).after_s > 0
    assert len(runs) == 1
    assert_replays(sim, 1, tmp_path)


def test_count_that_has_failed_in_the_past_gets_the_time_of_the_file(tmp_path):
    sim = Simulation(4, start="converged")
    sim.pause("node-3", duration=12)
    sim.run(30)
    with pytest.raises(ExpectationFailed, match="first wrong at"):
        sim.expect(checks.flaps(0), always=True)
    assert_replays(sim, 1, tmp_path)
