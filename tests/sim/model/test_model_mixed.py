"""Generated scenarios do not crash the model, and give the same results as on `sim`."""

from statistics import median

import pytest
from msgspec.structs import replace

from tests.cpu_budget import cpu_budget
from tests.sim.model.differences import differences, run_on, run_watched
from tests.sim.model.mixed_scenarios import scenario_text

SMALL = (4, 6, 9)


@pytest.mark.slow
@pytest.mark.seeds(40)
def test_mixed_scenario_gives_the_same_result_with_and_without_an_observer(seed) -> None:
    text = scenario_text(seed)
    plain, watched = run_on("model", text, 1), run_watched(text, 1)
    assert replace(watched, wall_seconds=0) == replace(plain, wall_seconds=0), text


@pytest.mark.slow
def test_observer_does_not_change_the_rounding_of_the_load() -> None:
    text = (
        "cluster: {zones: {east: 2, west: 2}, start: converged, product: consul, name-length: 60,"
        " groups: {some: {nodes: 25%, cpu: 1%}}}\n"
        "steps: [join: some, {after: 3s, pause: {target: east-1, for: 40s}}]"
    )
    assert run_watched(text, 1).load == run_on("model", text, 1).load


@pytest.mark.slow
@pytest.mark.seeds(6)
def test_small_mixed_scenario_does_not_differ_from_sim(seed) -> None:
    text = scenario_text(seed, SMALL)
    assert differences(text) == [], text


@pytest.mark.long
@pytest.mark.seeds(12)
def test_mixed_scenario_does_not_differ_from_sim(seed) -> None:
    text = scenario_text(seed)
    assert differences(text) == [], text


@pytest.mark.slow
def test_leave_during_a_join_is_taken_for_a_crash_as_on_sim() -> None:
    text = """
        cluster: {product: serf-library, nodes: 4, start: empty}
        network: {latency: 60ms}
        steps: [{after: 100ms, leave: node-3}]
        duration: 10s
    """
    for on in ("sim", "model"):
        assert run_on(on, text, 1).leave_failure_events == 3, on


@pytest.mark.slow
def test_joining_node_masks_a_leave_for_its_later_seeds_as_on_sim() -> None:
    # node-2 joins node-1, node-3 and node-4, while node-3 starts to leave.
    text = """
        cluster: {product: serf-library, nodes: 4, start: converged}
        steps: [rollout: {target: [node-2, node-3], how: leave, pause: 0s}]
    """
    for on in ("sim", "model"):
        assert run_on(on, text, 1).leave_failure_events == 2, on


@pytest.mark.slow
def test_resumed_node_relays_an_intent_that_arrived_after_an_expired_push_pull() -> None:
    text = """
        cluster: {product: serf-library, nodes: 6, start: converged,
                  overrides: {push_pull_interval: 1s, tcp_timeout: 2s}}
        steps:
          - {at: 1s, pause: {target: node-5, for: 25s}}
          - {at: 15s, restart: node-1}
        duration: 40s
    """
    for on in ("sim", "model"):
        drain_times = [run_on(on, text, seed).queues.intents.drained_s for seed in range(10)]
        assert median(drain_times) == pytest.approx(11.5, abs=1), on


@pytest.mark.slow
def test_clock_just_before_a_whole_second_does_not_repeat_the_sample_of_the_ring() -> None:
    # The run stops at 4.999999999999983 s, where the sample of 5 s is already due.
    text = """
        cluster: {product: tempo, nodes: 6, start: converged}
        network: {latency: 2ms, loss: 1%, stalls: [{every: 30s, for: 2s, of: one}]}
        steps:
          - {after: 100ms, stall: {target: random 30%, packets: late, for: 15s}, id: stall-1}
          - {after: 1s, pause: {target: random, for: 6s, every: 16s, times: 2}, id: pause-2}
          - {after: 100ms, partition: {side: random, for: 6s}, id: partition-3}
          - {after: 3s, replace: {target: node-1, how: leave, overlap: 3s}, background: true}
        duration: 10s
    """
    with cpu_budget(150):
        assert run_on("model", text, 1).cluster_seconds >= 10


def test_node_that_two_steps_replace_at_once_has_space_for_both_successors() -> None:
    text = """
        cluster: {product: memberlist, nodes: 4, start: converged}
        steps:
          - replace: {target: node-1, rate: 1, for: 1s}
          - {after: 100ms, replace: {target: node-1, how: kill, overlap: 3s}}
          - {after: 8s, replace: {target: '*', how: kill}}
        duration: 10s
    """
    assert run_on("model", text, 1).nodes == run_on("sim", text, 1).nodes
