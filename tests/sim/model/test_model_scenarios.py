"""Scenarios give the same results on the model as on `sim`, or report what is unsupported."""

import re
from pathlib import Path

import pytest

from swimnomad.errors import ConfigError
from swimnomad.scenario.backends.model.limits import SETTINGS, modelled
from swimnomad.scenario.expect import CHECKS
from swimnomad.scenario.files.loader import load_scenario, load_text
from swimnomad.scenario.launching.building import RunOptions
from swimnomad.scenario.run import run_scenario
from swimnomad.scenario.steps import STEPS
from tests.sim.model.mixed_scenarios import MEMBERSHIP_CHECKS

ROOT = Path(__file__).parents[3]
PARTS = {"cluster": "nodes: 8", "network": "", "steps": "kill: node-1", "expect": "converged"}
TEXT = """\
cluster: {{start: converged, {cluster}}}
network: {{{network}}}
steps: [{steps}]
expect: [{expect}]
"""


def on_both(**parts):
    text = TEXT.format(**PARTS | parts)
    return [
        run_scenario(load_text(text, on), options=RunOptions(on=on, has_journal=False))
        for on in ("sim", "model")
    ]


@pytest.mark.slow
def test_builtin_scenarios_pass_or_are_rejected_as_unsupported() -> None:
    passed, refusals = {}, []
    for file in sorted((ROOT / "scenarios").glob("*.yaml")):
        try:
            scenario = load_scenario(file, "model")
        except ConfigError as error:
            refusals.append(str(error))
            continue
        if sum(scenario.cluster.sizes.values()) < 1000:  # `test_model_storms.py` has the others.
            options = RunOptions(on="model")
            passed[file.stem] = sum(
                run_scenario(scenario, seed, options).passed for seed in range(5)
            )
    # Under random loss, a scenario such as `zone-loss` also fails for some seeds on `sim`.
    assert [name for name, count in passed.items() if count < 3] == []
    assert len(passed) >= 25
    assert all("model" in one for one in refusals)


def test_every_check_can_pass_and_fail() -> None:
    checks = [
        *("{converged: , at: 15s}", "{converged: , always: true, of: crash}"),
        *("{detected: , within: 15s, of: crash}", "{detected: , within: 2s, of: crash}"),
        "{status: {of: of crash, as: failed, seen-by: not of crash}, at: 15s}",
        "{status: {of: node-2, as: alive}, always: true}",
        "{dissemination: {of: of crash, as: failed, max: 2s}, at: 15s}",
        "{dissemination: {of: of crash, as: failed, max: 1ms}, at: 15s}",
        *("{false-positives: 0, at: 15s}", "{false-positives: 0, at: 30s}"),
        *("{flaps: 0, at: 15s}", "{flaps: 0, at: 30s}"),
        *("{queues: {broadcasts: 9}, at: 15s}", "{queues: {broadcasts: 0}, at: 15s}"),
        *("{event-delivered: early, at: 15s}", "{event-delivered: late, at: 20s}"),
        *("{agree: , at: 15s}", "{agree: , at: 30s}"),
        *("{health-score: 3, at: 15s}", "{health-score: 2, at: 30s}"),
    ]
    steps = (
        "event: early, {kill: node-1, id: crash}, {at: 15s, stall: {for: 16s, target: node-2}},"
        " event: {name: late, target: node-3}"
    )
    cluster = "nodes: 8, overrides: {retransmit_mult: 8}"  # So that every peer hears of the crash.
    for result in on_both(cluster=cluster, steps=steps, expect=", ".join(checks)):
        # The tests of updates and of the ring have the other checks, also on both simulators.
        assert {check.name for check in result.checks} == set(MEMBERSHIP_CHECKS)
        assert [check.passed for check in result.checks] == [True, False] * 10
        assert result.detection.count == 7


def test_partition_is_detected_on_both_sides_without_false_positives() -> None:
    steps, expect = "partition: 'node-[1-2]'", "{detected: , within: 60s}"
    for result in on_both(cluster="nodes: 5", steps=steps, expect=expect):
        assert result.checks[0].measured.startswith("all 5 peers marked ")
        assert (result.false_positives, result.excused_reports) == (0, 12)


@pytest.mark.parametrize(
    "parts",
    [
        {"network": "sites: {a: 1, b: 1}, links: {between: [a, b], latency: 20s}"},
        {"cluster": "regions: {a: 3, b: 3}", "network": "links: {from: a, to: b, latency: 20s}"},
        {"network": "sites: {a: 1, b: 1}, stalls: {every: 1s, for: 20s, between: [a, b]}"},
        {"network": "stalls: {every: 5s, for: 20s, of: one, packets: late}"},
        {
            "cluster": "nodes: 5, overrides: {retransmit_mult: 8}",  # So that every peer hears it.
            "steps": "latency: {target: node-1, delay: 20s, direction: in}",
        },
    ],
)
def test_bad_network_causes_false_positives(parts) -> None:
    for result in on_both(
        **{"cluster": "nodes: 5", "steps": "", "expect": "{false-positives: 0, at: 15s}", **parts}
    ):
        assert result.false_positives >= 4


def test_same_seed_picks_same_node_and_invalid_step_fails() -> None:
    sim, model = on_both(steps="{kill: random, id: crash}, pause: of crash")
    assert model.checks[0] == sim.checks[0]
    assert "is killed; it must be running" in model.checks[0].measured


def test_traffic_matches_exact_simulator() -> None:
    sim, model = on_both(cluster="nodes: 15", steps="", expect="{converged: , at: 30s}")
    assert model.messages == pytest.approx(sim.messages, rel=0.01)
    assert model.bytes == pytest.approx(sim.bytes, rel=0.05)


@pytest.mark.parametrize(
    ("part", "text", "named"),
    [
        ("cluster", "nodes: 999999999", "expected 2 to 1000000 nodes, got 999999999"),
        (
            "cluster",
            "raft: true",
            "cluster.raft: not supported on model, which supports nodes, regions, zones, product",
        ),
        ("cluster", "overrides: {query_buffer: 1}", "cluster.overrides.query_buffer: not"),
        (
            "cluster",
            "overrides: {gossip_nodes: 500}",
            "gossip_nodes must be at most 100 in the model, got 500",
        ),
        ("network", "loss: 1%, burst: 3", "network.burst: not"),
        ("network", "latency: {trace: [1ms, 2ms]}", "use shuffled"),
        ("network", "links: {between: [node-1, '*'], loss: 1%}", "between sites, zones or regions"),
        ("steps", "repeat: {times: 1, steps: [conflict: node-1]}", "steps[0].conflict: not"),
        ("steps", "restart: {target: node-1, address: new}", "steps[0].restart.address: not"),
        ("steps", "start: {target: 1, join: false}", "steps[0].start.join: not"),
        ("steps", "loss: {rate: 1%, burst: 3}", "steps[0].loss.burst: not"),
        ("expect", "invariants", "expect[0].invariants: not"),
    ],
)
def test_unsupported_keys_are_rejected(part, text, named) -> None:
    with pytest.raises(ConfigError, match=re.escape(named)):
        load_text(TEXT.format(**PARTS | {part: text}), "model")


def test_manual_lists_all_supported_keys() -> None:
    page = (ROOT / "docs" / "explanation" / "scale.md").read_text()
    words = (*modelled(STEPS), *modelled(CHECKS), *SETTINGS)
    assert not [word for word in words if f"`{word}`" not in page]


def test_push_pull_in_its_handshake_leaves_the_pool_at_rest():
    """With so many push/pulls, some handshake is in progress at nearly every moment."""
    text = """
    cluster: {product: memberlist, nodes: 30, start: converged,
              overrides: {push_pull_interval: 200ms}}
    network: {latency: 20ms}
    steps: [pause: {target: node-1, for: 2s}]
    expect: [converged]
    duration: 30s
    """
    assert run_scenario(load_text(text, "model"), 1, RunOptions(on="model")).passed
