"""Steps that overlap in time do not share their nodes or faults."""

from swimnomad.protocol.cluster_events import StepDone
from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.launching.building import RunOptions
from swimnomad.scenario.run import run_scenario


def nodes_of(word, steps):
    """Run steps on six nodes, and return the nodes of each execution of one kind of step."""
    events = []
    scenario = load_text(f"cluster: {{nodes: 6}}\nsteps:{steps}")
    assert run_scenario(scenario, options=RunOptions(watched_by=events.append)).passed
    return [one.nodes for one in events if isinstance(one, StepDone) and one.word == word]


def test_background_step_does_not_replace_the_nodes_of_a_later_step():
    steps = """
      - {at: 5s, id: a, background: true, leave: node-2}
      - {after: 500ms, id: b, leave: node-3}
      - {after: 10s, restart: of b}
      - restart: of a
    """
    assert nodes_of("restart", steps) == [("node-3",), ("node-2",)]


def test_concurrent_rolling_steps_have_separate_batches():
    steps = """
      - at: 5s
        background: true
        rolling: {target: [node-1, node-2], steps: [kill: each, {after: 2s, restart: each}]}
      - after: 1s
        rolling: {target: [node-5, node-6], steps: [pause: each, {after: 2s, resume: each}]}
    """
    assert nodes_of("restart", steps) == [("node-1",), ("node-2",)]
    assert nodes_of("resume", steps) == [("node-5",), ("node-6",)]


def test_churn_keeps_all_its_nodes_after_a_departure():
    steps = """
      - {at: 5s, id: a, churn: {target: [node-1, node-2], every: 1s, down: 1s, for: 1s}}
      - {after: 5s, kill: of a}
    """
    assert nodes_of("kill", steps) == [("node-1", "node-2")]


def test_restart_waits_for_a_node_that_is_still_leaving():
    steps = " [{at: 5s, background: true, leave: node-2}, {after: 10ms, restart: node-2}]"
    assert nodes_of("restart", steps) == [("node-2",)]
