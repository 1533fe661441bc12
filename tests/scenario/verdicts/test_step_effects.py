"""A result says what the steps have done, and not what the file has planned."""

import pytest

from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.launching.building import RunOptions
from swimnomad.scenario.launching.sim import simulated_run
from swimnomad.scenario.running.actions import Action
from swimnomad.scenario.running.reporting import result_so_far
from tests.scenario.gossip.runs import converged, run, scenario_text

BOTH = pytest.mark.parametrize("on", ["sim", "model"])
POOL, SERF = converged(4, "memberlist"), converged(4)
SERVERS = "nodes: 3, raft: true, start: ready"
STREAM = "rate: 5, size: 20B, for: 10s"


def ineffective(result):
    return [(step.step, step.count) for step in result.ineffective_steps]


@BOTH
@pytest.mark.parametrize("target", ["'*'", "node-1", "'node-?'", "random 2"])
def test_stream_continues_from_the_replacements_of_its_senders(target, on):
    steps = (
        f"broadcast: {{{STREAM}, target: {target}}}",
        "at: 1100ms, replace: {target: '*', how: kill}",
    )
    result = run(POOL, *steps, seconds=11, on=on)
    assert (result.updates_sent, ineffective(result)) == (50, [])
    assert "at 5 per second for 10 s (50 updates)" in result.notes[0]


@BOTH
def test_stream_continues_from_a_node_that_starts_later(on):
    steps = f"broadcast: {{{STREAM}}}", "at: 1s, start: late", "at: 2s, kill: node-*"
    assert run(POOL, *steps, seconds=11, on=on).updates_sent == 50


@BOTH
def test_updates_without_a_sender_are_named_and_not_counted(on):
    steps = (
        f"broadcast: {{{STREAM}, target: node-1}}",
        "at: 1100ms, pause: {target: node-1, for: 2s}",
    )
    result = run(POOL, *steps, seconds=11, on=on)
    assert "(40 updates)" in result.notes[0]
    assert result.notes[1] == (
        "Step 1 (broadcast) had no effect 10 times, first at 1.2 s:"
        " no node of its target was running."
    )


def test_broadcast_that_sent_nothing_is_not_described_as_sent():
    result = run(POOL, "kill: node-1", "broadcast: {count: 3, target: node-1}", seconds=1)
    assert "sent" not in result.notes[0]
    assert ineffective(result) == [("step 2 (broadcast)", 3)]


@BOTH
@pytest.mark.parametrize(
    ("steps", "named"),
    [
        (["leave: node-3", "after: 5s, force-leave: node-3"], [("step 2 (force-leave)", 1)]),
        (["kill: node-3", "after: 5s, force-leave: node-3"], []),
        (["leave: node-3", "prune: node-3", "after: 9s, prune: node-3"], [("step 3 (prune)", 1)]),
        (["loss: {rate: 1%, for: 1s}", "after: 2s, heal: true"], [("step 2 (heal)", 1)]),
        (
            ["loss: {rate: 1%, for: 1s}, id: a", "loss: 1%", "at: 2s, heal: a"],
            [("step 3 (heal)", 1)],
        ),
        (["loss: {rate: 1%, for: 1s, every: 5s}", "after: 2s, heal: true"], []),
        (["loss: 1%", "after: 2s, heal: true"], []),
        (["join: node-1"], [("step 1 (join)", 1)]),
        (["start: late", "join: late"], []),
        (
            ["pause: {target: node-2, for: 1s, every: 3s, times: 4}", "at: 5s, kill: node-2"],
            [("step 1 (pause)", 2)],
        ),
        (["kill: node-2", "churn: {target: node-2, every: 1s, for: 3s}"], [("step 2 (churn)", 3)]),
    ],
)
def test_only_steps_without_an_effect_are_named(steps, named, on):
    result = run(SERF, *steps, seconds=25, on=on)
    assert result.passed
    assert ineffective(result) == named


@pytest.mark.parametrize(
    ("steps", "named"),
    [
        (["transfer-leadership: leader"], "step 1 (transfer-leadership)"),
        (["kill: leader", "remove-peer: random"], "step 2 (remove-peer)"),
        (["await-raft: {event: election, limit: 1s}"], "step 1 (await-raft)"),
        (["write: {rate: 1, for: 100ms}"], "step 1 (write)"),
        (["kill: node-1", "announce: node-1"], "step 2 (announce)"),
    ],
)
def test_request_to_the_servers_without_an_effect_is_named(steps, named):
    assert ineffective(run(SERVERS, *steps, seconds=2)) == [(named, 1)]


@BOTH
def test_summary_counts_the_nodes_that_were_replaced_at_a_rate(on):
    result = run(converged(12), "replace: {target: '*', rate: 0.2, for: 10s}", seconds=15, on=on)
    phrase = result.notes[0].partition("; ")[2]
    assert phrase.count("node-") == 2
    assert phrase.endswith("at 0.2 per second for 10 s (2 replacements).")


@pytest.mark.parametrize(
    ("step", "phrase"),
    [
        ("broadcast: {rate: 1, for: 30m}", "per second for 14.5 s (15 updates)"),
        ("churn: {every: 4s, down: 1s, for: 30m}", "every 4 s for 14.5 s (3 departures)"),
        ("kill: {target: node-1, for: 30m}", "killed node-1 for 14.5 s"),
        ("flood: {target: node-1, rate: 1, for: 30m}", "per second for 14.5 s"),
    ],
)
def test_summary_during_a_step_has_only_the_time_so_far(step, phrase):
    scenario = load_text(scenario_text(SERF, step))
    running = simulated_run(scenario, 1, RunOptions(has_journal=False))

    async def play():
        await running.open()
        await running.submit(Action(0.0, scenario.steps[0], "1"))
        await running.wait_until(14.5)
        return result_so_far(running)

    assert running.backend.complete(play()).notes[0].endswith(f"{phrase}.")


def test_summary_has_the_length_of_a_crash_that_a_restart_has_cut_short():
    result = run(SERF, "kill: {target: node-1, for: 20s}", "after: 3s, restart: node-1", seconds=25)
    assert "killed node-1 for 3 s" in result.notes[0]


@BOTH
@pytest.mark.parametrize(
    ("groups", "steps", "has_estimate"),
    [
        ("groups: {all: {nodes: 100%, cpu: 50%}}", [], True),
        ("groups: {all: {nodes: 100%, cpu: 0.3%}}", [], False),
        ("", ["starve: {target: '*', cpu: 0.3%}"], False),
    ],
)
def test_no_cpu_estimate_exceeds_a_limit(groups, steps, has_estimate, on):
    stream = "broadcast: {rate: 20, size: 200B, for: 6s}"
    result = run(converged(4, "memberlist", groups), *steps, stream, seconds=7, on=on)
    assert (result.load.cpu is not None) == has_estimate
