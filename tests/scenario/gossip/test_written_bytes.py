"""Traffic counts only the requests that are written, on both simulators and on a real agent."""

import pytest

from swimnomad.protocol.cluster_events import TrafficSampled
from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.launching.building import RunOptions
from swimnomad.scenario.run import run_scenario
from swimnomad.testing import local_cluster

PAIR = "product: serf, nodes: 2, start: converged, overrides: {reconnect_interval: 1s}"


def run(cluster, step, seconds, on="sim", watched_by=lambda _: None):
    text = f"cluster: {{{cluster}}}\nsteps: [{step}]\nduration: {seconds}s"
    options = RunOptions(on=on, has_journal=False, watched_by=watched_by)
    return run_scenario(load_text(text, on), 1, options)


@pytest.mark.parametrize("on", ["sim", "model"])
@pytest.mark.parametrize("fault", ["kill: node-2", "partition: node-2"])
def test_reconnect_that_is_refused_or_blocked_adds_no_bytes(on, fault):
    earlier, later = (run(PAIR, fault, seconds, on) for seconds in (100, 200))
    assert later.messages > earlier.messages
    assert later.bytes == earlier.bytes


@pytest.mark.parametrize("on", ["sim", "model"])
def test_reconnect_to_a_paused_node_is_written(on):
    earlier, later = (run(PAIR, "pause: node-2", seconds, on) for seconds in (100, 200))
    assert later.bytes > earlier.bytes


def test_simulators_agree_on_the_bytes_of_a_pool_with_dead_nodes():
    cluster = "product: swarm, nodes: 6, start: converged"
    sim, model = (run(cluster, "kill: [node-5, node-6]", 120, on) for on in ("sim", "model"))
    assert model.bytes == pytest.approx(sim.bytes, rel=0.15)


@pytest.mark.parametrize(
    "step",
    [
        "kill: node-3",
        "pause: node-3",
        "partition: node-3",
        "starve: {target: node-3, cpu: 1%}",
        "restart: {target: node-3, data: empty}",
    ],
)
def test_bytes_by_kind_add_up_to_the_total(step):
    events = []
    result = run("nodes: 3, start: converged", step, 60, watched_by=events.append)
    samples = [event.kinds for event in events if isinstance(event, TrafficSampled)]
    assert sum(size for kinds in samples for _, size in kinds.values()) == result.bytes


@pytest.mark.real_clock
async def test_counters_of_a_real_agent_have_the_bytes_that_its_sockets_took():
    async with local_cluster(2, elects=False, scale=0.2) as cluster:
        agent = cluster["s2"]
        swim, sockets = agent.core.serf.swim, agent.endpoint.counters
        await cluster.kill("s1")
        await cluster.wait_until(lambda: cluster.statuses("s2")["s1"] == "failed")
        assert sockets.stream_failures > 0  # The TCP ping was refused.
        counters = swim.counters
        assert counters["tcp.sent"] == sockets.stream_bytes_out > 0
        by_kind = sum(size for name, size in counters.items() if name.endswith(".bytes"))
        assert by_kind == counters["tcp.sent"] + counters["udp.sent"]
