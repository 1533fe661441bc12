"""Steps that would form a second Raft cluster, or merge two, are refused."""

import pytest

from swimnomad.errors import UsageError
from tests.scenario.gossip.runs import run

ONE = "product: consul, nodes: [a-1, a-2, a-3, a-c1], servers: [a-1, a-2, a-3], start: ready"
TWO = (
    "product: consul, nodes: [a-1, a-2, a-3, a-c1, b-1, b-2, b-3, b-c1],"
    " servers: [a-1, a-2, a-3, b-1, b-2, b-3], labels: {red: a-*, blue: b-*}, start: ready"
)
START_ALONE = "start: {target: [b-1, b-2, b-3], join: false, server: true}"
JOIN_EACH_OTHER = "join: {target: [b-2, b-3], to: b-1}"
SECOND_CLUSTER = "b-1, b-2 and b-3 would form a second Raft cluster"
MERGE = "b-1 would bring the log of its own Raft cluster to the cluster of a-1"
ONE_CLUSTER = ("leader: true", "converged: true")


def test_servers_that_join_only_each_other_are_a_validation_error():
    with pytest.raises(UsageError, match=rf"steps\[1\]\.join: {SECOND_CLUSTER}.*cluster\.labels"):
        run(ONE, START_ALONE, JOIN_EACH_OTHER)


def test_join_fails_if_the_servers_are_still_alone_after_other_steps():
    result = run(ONE, START_ALONE, "kill: a-c1", JOIN_EACH_OTHER)
    (step,) = result.checks
    assert (step.name, step.outcome) == ("step 3 (join)", "failed")
    assert SECOND_CLUSTER in step.measured


def test_servers_cannot_form_a_second_cluster_through_a_client():
    steps = "start: {target: b-c1, join: false}", "kill: a-c1", "join: {target: b-1, to: b-c1}"
    (step,) = run(ONE, START_ALONE, *steps).checks
    assert "b-1 would form a second Raft cluster" in step.measured


def test_servers_cannot_start_under_a_label_that_had_none():
    cluster = f"{ONE}, labels: {{red: a-*, blue: b-*}}"
    with pytest.raises(UsageError, match=SECOND_CLUSTER):
        run(cluster, "start: {target: [b-1, b-2, b-3], server: true}")


@pytest.mark.parametrize(
    "joins",
    [
        ["join: {target: b-*, to: a-1}"],
        ["join: {target: b-*, to: a-c1}"],
        ["join: {target: b-*}"],
        ["join: {target: b-1, to: a-1}", JOIN_EACH_OTHER],
    ],
)
def test_servers_that_start_alone_can_join_the_cluster(joins):
    assert run(ONE, START_ALONE, *joins, seconds=60, expect=ONE_CLUSTER).passed


def test_clients_can_form_a_second_pool():
    steps = "start: {target: [b-1, b-2, b-3], join: false}", JOIN_EACH_OTHER
    expect = ["status: {of: b-*, as: alive, seen-by: b-1}"]
    assert run(ONE, *steps, expect=expect).passed


def test_labels_give_two_raft_clusters():
    assert run(TWO, seconds=30, expect=ONE_CLUSTER).passed


def test_merge_of_two_raft_clusters_is_a_validation_error():
    relabel = "at: 5s, restart: {target: [b-1, b-2, b-3, b-c1], label: red, join: false}"
    with pytest.raises(UsageError, match=rf"steps\[0\]\.restart\.label: {MERGE}.*data: empty"):
        run(TWO, relabel)


@pytest.mark.parametrize(
    "steps",
    [
        ["restart: {target: b-*, label: red}"],
        ["restart: {target: a-*, label: green}", "restart: {target: b-1, label: green}"],
    ],
)
def test_restart_fails_if_it_would_merge_two_raft_clusters(steps):
    (step,) = run(TWO, *steps).checks
    assert step.outcome == "failed"
    assert MERGE in step.measured


@pytest.mark.parametrize(
    "steps",
    [
        ["restart: {target: b-*, label: red, data: empty}"],
        ["restart: {target: b-c1, label: red}"],
        ["restart: {target: b-*, label: green}"],
    ],
)
def test_relabelling_without_a_merge_is_accepted(steps):
    assert run(TWO, *steps, seconds=60, expect=["leader: true"]).passed
