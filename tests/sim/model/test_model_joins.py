"""What a node gets from a join, on the model and on `sim`."""

import pytest

from swimnomad.scenario.backends.model import limits
from tests.sim.model.differences import run_on

BOTH = pytest.mark.parametrize("on", ["sim", "model"])
EVENT_WHILE_DOWN = """\
cluster: {{nodes: 5, start: converged, product: {product}}}
steps:
  - {{at: 0s, kill: {{target: node-3, for: 4s}}}}
  - {{at: 1s, event: {{name: deploy, target: node-1}}}}
duration: 5s
"""
WHO_LISTS_WHOM = (
    "{status: {of: new, as: alive}, at: 3s},"
    " {status: {of: node-1, as: alive, seen-by: new}, at: 3s}"
)


def run_start(on, cluster, expect=""):
    """Start one more node in a converged pool."""
    cluster = f"cluster: {{start: converged, {cluster}}}"
    return run_on(on, f"{cluster}\nsteps: [start: new]\nduration: 3s\nexpect: [{expect}]", 1)


@BOTH
@pytest.mark.parametrize("product", ["swimnomad", "consul"])
def test_restarted_node_ignores_an_event_that_was_sent_while_it_was_down(on, product) -> None:
    text = EVENT_WHILE_DOWN.format(product=product) + "expect: [{event-delivered: deploy}]"
    # Either the seed or a member from the snapshot answers first.
    outcomes = {run_on(on, text, seed).checks[0].outcome for seed in range(1, 7)}
    assert outcomes == {"failed"}


@BOTH
@pytest.mark.parametrize(("compat", "peak"), [("upstream", 13), ("safe", 8)])
def test_only_the_safe_rules_limit_the_queue_of_a_new_node(on, compat, peak) -> None:
    result = run_start(on, f"nodes: 12, compat: {compat}, overrides: {{broadcasts_max: 8}}")
    queue = result.queues.broadcasts
    assert (queue.peak, queue.dropped > 0) == (peak, compat == "safe")


@pytest.mark.slow
def test_new_node_among_66000_consul_agents_drops_no_broadcast() -> None:
    queue = run_start("model", "nodes: 66000, product: consul").queues.broadcasts
    assert (queue.peak, queue.dropped) == (66_001, 0)


@BOTH
@pytest.mark.parametrize(("nodes", "outcome"), [(12, "passed"), (16, "failed")])
def test_new_node_discards_a_state_above_the_limit(on, nodes, outcome, monkeypatch) -> None:
    settings = (*limits.SETTINGS, "decompressed_bytes_max")
    monkeypatch.setattr(limits, "SETTINGS", settings)
    # No push/pull can repair what gossip misses, so it is repeated more often.
    cluster = f"nodes: {nodes}, overrides: {{decompressed_bytes_max: 4000, retransmit_mult: 12}}"
    result = run_start(on, cluster, WHO_LISTS_WHOM)
    assert [check.outcome for check in result.checks] == ["passed", outcome]


@pytest.mark.slow
@pytest.mark.parametrize(("nodes", "outcome"), [(180_000, "passed"), (200_000, "failed")])
def test_join_fails_above_40_mib_of_consul_agents(nodes, outcome) -> None:
    result = run_start("model", f"nodes: {nodes}, product: consul", WHO_LISTS_WHOM)
    assert [check.outcome for check in result.checks] == ["passed", outcome]


@pytest.mark.slow
def test_join_intents_wait_behind_the_alive_messages_as_long_as_on_sim() -> None:
    # One byte of a name decides whether a seventh alive message takes the intents' space.
    text = "cluster: {nodes: 200, product: consul, start: converged}\nsteps: [start: 20]"
    exact, modelled = (
        run_on(on, f"{text}\nduration: 20s", 1).queues.intents.drained_s for on in ("sim", "model")
    )
    assert modelled == pytest.approx(exact, rel=0.15)


@BOTH
def test_leave_replaces_the_alive_message_that_a_new_node_has_queued(on) -> None:
    cluster = "cluster: {nodes: 16, start: converged, overrides: {retransmit_mult: 12}}"
    steps = "steps: [start: new, {after: 100ms, leave: 'node-1?'}]"
    assert run_on(on, f"{cluster}\n{steps}\nduration: 5s", 1).queues.broadcasts.peak == 17


SLOW_POOL = """\
cluster: {{nodes: 4, start: converged, {cluster}}}
network: {{latency: 10ms}}
steps: [{steps}]
duration: 1s
expect: [{check}]
"""


@BOTH
@pytest.mark.parametrize("fault", ["kill", "partition"])
@pytest.mark.parametrize(("delay", "status"), [("15ms", "none"), ("25ms", "alive")])
def test_join_arrives_only_if_its_handshake_has_ended_before_a_fault(on, fault, delay, status):
    steps = f"start: new, {{after: {delay}, {fault}: new}}"
    check = f"{{status: {{of: new, as: {status}, seen-by: node-1}}, at: 100ms}}"
    text = SLOW_POOL.format(cluster="profile: lan", steps=steps, check=check)
    assert run_on(on, text, 1).checks[0].outcome == "passed"


@BOTH
@pytest.mark.parametrize(("delay", "missed"), [("15ms", 3), ("25ms", 0)])
def test_update_over_tcp_arrives_only_if_its_handshake_has_ended_before_a_crash(on, delay, missed):
    steps = f"broadcast: {{size: 2kB, target: node-1}}, {{after: {delay}, kill: node-1}}"
    text = SLOW_POOL.format(cluster="product: alertmanager", steps=steps, check="")
    assert run_on(on, text, 1).updates_missed == missed
