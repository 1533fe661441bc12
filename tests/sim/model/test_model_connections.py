"""Joins and push/pulls that meet a fault, on the model and on `sim`."""

from statistics import fmean, median

import pytest

from tests.sim.model.differences import run_on

BOTH = pytest.mark.parametrize("on", ["sim", "model"])


def failed_checks(on, steps, *checks, cluster="nodes: 3", seeds=(1,)):
    text = "\n".join(
        [
            f"cluster: {{{cluster}, start: converged}}",
            f"steps: [{', '.join(steps)}]",
            f"expect: [{', '.join(checks)}]",
        ]
    )
    results = [run_on(on, text, seed) for seed in seeds]
    return [check.measured for one in results for check in one.checks if check.outcome != "passed"]


@BOTH
@pytest.mark.parametrize(
    "steps",
    [
        ["{at: 0s, block: {target: node-1, for: 2s}}", "{at: 0s, start: new}"],
        ["{at: 0s, block: {target: node-1}}", "{at: 0s, start: new}", "{at: 2s, heal: {}}"],
    ],
    ids=["for", "heal"],
)
def test_join_continues_with_the_first_syn_after_a_block(on, steps) -> None:
    # The first seed is blocked. Its SYN is repeated after 1 s and after 3 s.
    alone = "{status: {of: new, as: none, seen-by: node-2}, at: 2900ms}"
    joined = "{status: {of: new, as: alive, seen-by: node-2}, at: 3100ms}"
    assert failed_checks(on, steps, alone, joined, cluster="nodes: 3, profile: lan") == []


@BOTH
def test_seed_that_resumes_before_the_timeout_answers_a_join(on) -> None:
    steps = ["{at: 0s, start: new}", "{at: 0s, pause: {target: node-1, for: 2s}}"]
    alone = "{status: {of: node-2, as: none, seen-by: new}, at: 1900ms}"
    joined = "{status: {of: node-2, as: alive, seen-by: new}, at: 2100ms}"
    assert failed_checks(on, steps, alone, joined, cluster="nodes: 3, profile: lan") == []


@BOTH
@pytest.mark.parametrize("one_way", ["false", "true"])
def test_join_of_a_replacement_does_not_cross_a_partition(on, one_way) -> None:
    steps = [
        f"{{at: 0s, partition: {{side: east, one-way: {one_way}, for: 20s}}}}",
        "{at: 1s, replace: {target: west-1, how: kill}}",
    ]
    unknown = "{status: {of: west-1-r1, as: none, seen-by: east}, at: 10s}"
    assert failed_checks(on, steps, unknown, cluster="zones: {east: 3, west: 1}") == []


@BOTH
def test_restarted_node_tries_its_snapshot_until_a_member_answers(on) -> None:
    # All three seeds are on the other side, and the other node does not dial.
    cluster = (
        "nodes: 5, profile: local, overrides: {reconnect_interval: 0s, push_pull_interval: 0s}"
    )
    steps = [
        "{at: 0s, kill: {target: node-5, for: 30s}}",
        "{at: 29s, partition: {side: [node-4, node-5], for: 10s}}",
    ]
    rejoined = "{status: {of: node-4, as: alive, seen-by: node-5}, at: 35s}"
    failed = failed_checks(on, steps, rejoined, cluster=cluster, seeds=range(1, 9))
    # The model picks each member afresh, so its four attempts miss node-4 in a third of the runs.
    assert len(failed) <= 3


@BOTH
def test_restarted_node_rejoins_a_member_that_still_lists_it_as_left(on) -> None:
    # Only the last node sees all leaves, and the last restarts do not have it among their seeds.
    cluster = "product: memberlist, nodes: 6"
    steps = [f"{{at: {n}s, leave: node-{n}, background: true}}" for n in range(1, 6)]
    steps += [f"{{at: {15 + n}s, restart: node-{n}}}" for n in range(1, 6)]
    converged = "{converged: true, at: 23s}"
    assert failed_checks(on, steps, converged, cluster=cluster, seeds=range(1, 5)) == []


@BOTH
def test_overdue_push_pull_does_not_revive_a_member_that_left_during_the_pause(on) -> None:
    steps = ["{at: 0s, pause: {target: node-1, for: 40s}}", "{at: 1s, leave: node-2}"]
    left = "{status: {of: node-2, as: left, seen-by: [node-3, node-4]}, at: 40100ms}"
    assert failed_checks(on, steps, left, cluster="nodes: 4, profile: lan", seeds=(1, 2, 3)) == []


@BOTH
def test_resumed_node_handles_its_input_at_once(on) -> None:
    steps = ["{at: 0s, pause: {target: node-1, for: 2s}}", "{at: 0s, event: {name: deploy}}"]
    assert failed_checks(on, steps, "{event-delivered: {name: deploy}, at: 2s}") == []


@pytest.mark.slow
def test_push_pull_on_a_slow_link_does_not_spread_suspicions_faster_than_gossip() -> None:
    text = """\
cluster: {nodes: 16, start: converged, product: memberlist}
steps: [{at: 0s, latency: {target: random 30%, delay: 2s}}]
duration: 60s
"""
    exact, modelled = (
        fmean(run_on(on, text, seed).flaps for seed in range(1, runs + 1))
        for on, runs in (("sim", 16), ("model", 40))
    )
    assert modelled == pytest.approx(exact, rel=0.4)


@BOTH
def test_partition_fails_if_a_random_side_has_a_node_of_the_other(on) -> None:
    steps = ["{partition: {side: random 3, against: [node-1, node-2], for: 1s}}"]
    failed = failed_checks(on, steps, "{converged: true}", cluster="nodes: 4")
    assert "cannot be on both sides of a partition" in failed[0]


@BOTH
def test_membership_converges_only_when_a_resumed_node_has_read_its_input(on) -> None:
    text = """\
cluster: {nodes: 12, start: converged, profile: lan}
steps: [{at: 0s, kill: node-2}, {at: 4500ms, pause: {target: node-1, for: 4s}}]
"""
    # The other nodes usually agree during the pause. The time counts from its end.
    assert median(run_on(on, text, seed).convergence_s for seed in range(1, 6)) < 0.1
