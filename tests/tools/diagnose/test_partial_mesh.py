"""Diagnosis of groups that cannot reach each other, in simulated logs."""

import re

import pytest

from swimnomad.tools.diagnose.analysis import analyse
from swimnomad.tools.diagnose.reading.reader import read_texts
from swimnomad.tools.diagnose.reasoning.groups import grouping_of
from swimnomad.tools.diagnose.reproduction import reproduce
from tests.tools.diagnose.simulated import logs_of

THREE_SIDES = "{at: 5s, partition: [['node-[1-3]'], ['node-[4-6]'], ['node-[7-9]']]}"


def read(cluster, steps, duration="90s"):
    """Return the logs of a simulated run at info level."""
    texts = logs_of(f"start: converged, {cluster}", steps, duration)
    return read_texts({path: re.sub(r".*\[DEBUG].*\n?", "", text) for path, text in texts.items()})


def numbers(finding):
    return [[int(re.search(r"\d+", node)[0]) for node in side] for side in finding.fault.sides]


@pytest.mark.slow
def test_regions_that_reach_only_a_hub_need_a_full_mesh():
    cluster = "product: nomad, regions: {hub: 3, a: 3, b: 3, c: 3, d: 3, e: 3}"
    (finding,) = analyse(read(cluster, "{partition: [[a], [b], [c], [d], [e]]}", "3m"))
    assert (finding.cause, finding.confidence) == ("partial-mesh", "high")
    assert finding.summary.startswith("5 regions (a, b, c, d and e) could not reach each other")
    assert "reached hub-1.hub, hub-2.hub and hub-3.hub. Gossip needs a full mesh" in finding.summary
    assert not finding.is_tunable


@pytest.mark.slow
@pytest.mark.parametrize("background", ["", ", {loss: {rate: 3%}}"])
def test_groups_are_inferred_without_regions(background):
    (finding,) = analyse(read("product: consul, nodes: 10", THREE_SIDES + background))
    assert finding.cause == "partial-mesh"
    assert numbers(finding) == [[1, 2, 3], [4, 5, 6], [7, 8, 9]]


@pytest.mark.slow
def test_crash_in_a_partial_mesh_is_a_separate_finding():
    logs = read("product: consul, nodes: 11", THREE_SIDES + ", {at: 40s, kill: node-11}")
    assert [(one.cause, len(one.nodes)) for one in analyse(logs)] == [
        ("partial-mesh", 9),
        ("crash", 1),
    ]


@pytest.mark.slow
def test_two_groups_with_a_bridge_are_reproduced_with_the_bridge():
    logs = read("product: consul, nodes: 9", "{partition: [['node-[1-4]'], ['node-[5-8]']]}")
    findings = analyse(logs)
    assert [one.cause for one in findings] == ["partial-mesh"]
    (step,) = reproduce(logs, findings).incident.scenario.steps
    assert step.args.side == ("node-1", "node-2", "node-3", "node-4")
    assert step.args.against == ("node-5", "node-6", "node-7", "node-8")


def test_three_groups_without_a_bridge_are_a_partition():
    (finding,) = analyse(read("product: consul, nodes: 9", THREE_SIDES))
    assert finding.cause == "partition"
    assert numbers(finding) == [[1, 2, 3], [4, 5, 6], [7, 8, 9]]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("scope", "cause"),
    [
        ("", "cluster-wide"),
        (", target: 'node-[1-7]'", "cluster-wide"),
        (", target: 'node-[1-4]', peers: 'node-[5-8]'", "packet-loss"),
    ],
)
def test_packet_loss_is_not_a_partial_mesh(scope, cause):
    steps = f"{{at: 5s, loss: {{rate: 60%, transport: both{scope}}}}}"
    assert [one.cause for one in analyse(read("product: consul, nodes: 9", steps))] == [cause]


def test_regions_are_not_groups_if_two_of_them_reach_each_other():
    regions = {f"{region}{number}": region for region in "abcd" for number in (1, 2)}
    cut = [(f"{x}{i}", f"{y}{j}") for x, y in ("ab", "cd") for i in (1, 2) for j in (1, 2)]
    assert grouping_of(cut * 20, [*regions, "hub"], regions) is None
