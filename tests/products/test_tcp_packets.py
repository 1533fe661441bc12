"""dskit's transport: every packet needs a TCP connection, and there is no fallback ping."""

import random

import numpy as np
import pytest

from swimnomad.base.fault_table import FaultTable
from swimnomad.base.faults import LinkFault
from swimnomad.base.latency import Latency
from swimnomad.base.names import Address
from swimnomad.errors import ConfigError
from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.files.writing import to_yaml
from swimnomad.scenario.launching.building import NO_JOURNAL, RunOptions
from swimnomad.scenario.run import run_scenario
from swimnomad.sim.model.loops.network import packet_arrival
from swimnomad.sim.model.network import ModelLink
from swimnomad.sim.network import Link, Network
from swimnomad.sim.schedule import new_schedule
from swimnomad.sim.tcp_packets import TcpPackets, TcpSettings
from tests.sim.model.clusters import cluster_of

ONE_WAY = 0.001
PACKETS = 4000


class Machine:
    def __init__(self, network, number):
        self.name, self.region = f"node-{number}", "global"
        self.address = Address(f"10.0.0.{number}", 7946)
        self.faults = FaultTable()
        self.arrivals = []
        self._schedule = network.schedule
        network.attach(self)

    def receive_datagram(self, data, source):
        self.arrivals.append(self._schedule.now)


def pair(loss=0.0):
    network = Network(new_schedule(), random.Random(1), None)
    network.default_link = Link(Latency("constant", ONE_WAY), loss)
    network.send_over_tcp = TcpPackets(network).send
    return network, Machine(network, 1), Machine(network, 2)


def simulated_arrivals(loss):
    network, sender, receiver = pair(loss)
    for _ in range(PACKETS):
        network.send_datagram(sender, receiver.address, b"ping")
    network.schedule.run_until(1000)
    assert network.datagrams_lost == PACKETS - len(receiver.arrivals)
    return receiver.arrivals


def modelled_arrivals(loss):
    link = ModelLink(Latency(a=ONE_WAY), loss)
    pool = cluster_of(2, paths=link, tcp=TcpSettings()).tables.pool
    arrivals = (packet_arrival(pool, 0.0, 0, 1) for _ in range(PACKETS))
    return [at for at in arrivals if at < np.inf]


@pytest.mark.parametrize("arrivals", [simulated_arrivals, modelled_arrivals])
def test_loss_becomes_delay_until_the_dial_times_out(arrivals):
    assert arrivals(0.0) == pytest.approx([3 * ONE_WAY] * PACKETS)
    times = arrivals(0.1)
    # The handshake has two segments and survives one loss; the data is resent until it arrives.
    assert len(times) / PACKETS == pytest.approx(0.9**2 * (1 + 2 * 0.1), abs=0.01)
    assert sum(at < 0.1 for at in times) / PACKETS == pytest.approx(0.9**3, abs=0.02)
    assert sum(1 < at < 1.1 for at in times) / PACKETS == pytest.approx(0.2 * 0.9**3, abs=0.02)


@pytest.mark.parametrize("direction", ["in", "out"])
@pytest.mark.parametrize(("seconds", "expected"), [(0.5, [1 + 3 * ONE_WAY]), (1.5, [])])
def test_block_in_either_direction_allows_one_syn_retransmission(direction, seconds, expected):
    network, sender, receiver = pair()
    receiver.faults.set_fault("block", LinkFault(direction=direction, blocked=True))
    network.send_datagram(sender, receiver.address, b"ping")
    network.schedule.run_until(seconds)
    receiver.faults.clear_faults()
    network.schedule.run_until(100)
    assert receiver.arrivals == pytest.approx(expected)


def test_data_on_established_connection_survives_a_block():
    network, sender, receiver = pair()
    network.send_datagram(sender, receiver.address, b"ping")
    receiver.faults.set_fault("block", LinkFault(blocked=True))
    network.schedule.run_until(5)
    receiver.faults.clear_faults()
    network.schedule.run_until(100)
    assert receiver.arrivals == pytest.approx([0.2 + 0.4 + 0.8 + 1.6 + 3.2 + 3 * ONE_WAY])


def sent_with(settings, count):
    """Return the arrival times of packets that are all sent at once."""
    network, sender, receiver = pair()
    packets = TcpPackets(network)
    packets.start(sender.name, settings)
    for _ in range(count):
        packets.send(sender, receiver.address, b"ping")
    network.schedule.run_until(100)
    assert network.datagrams_lost == count - len(receiver.arrivals)
    return [round(at / ONE_WAY) for at in receiver.arrivals]


@pytest.mark.parametrize(
    ("settings", "arrivals"),
    [
        (TcpSettings(), [3, 3, 3, 5, 5]),
        (TcpSettings(max_concurrent_writes=5), [3] * 5),
        (TcpSettings(max_concurrent_writes=0), [3, 5, 7, 9, 11]),
        (TcpSettings(max_concurrent_writes=1, acquire_writer_timeout=0.005), [3, 5, 7]),
        (TcpSettings(packet_dial_timeout=0.001), []),
        (TcpSettings(packet_dial_timeout=0.0), [3, 3, 3, 5, 5]),
    ],
)
def test_packet_waits_for_a_free_writer_and_then_the_dial(settings, arrivals):
    assert sent_with(settings, 5) == arrivals


@pytest.mark.parametrize(("writers", "is_refuting"), [(3, True), (100, False)])
def test_cross_partition_dials_starve_same_side_probes(writers, is_refuting):
    text = f"""
    cluster: {{nodes: 6, product: loki, overrides: {{max_concurrent_writes: {writers}}}}}
    steps: [{{at: 10s, partition: {{side: [node-5, node-6]}}}}]
    duration: 2m
    expect: [flaps: 0]
    """
    assert bool(run_scenario(load_text(text), options=NO_JOURNAL).close_calls) == is_refuting


@pytest.mark.parametrize(("product", "seed"), [("loki", 5), ("loki", 6), ("alertmanager", 1)])
def test_graceful_leave_needs_no_serf_intent(product, seed):
    text = f"""
    cluster: {{nodes: 6, product: {product}, start: converged}}
    steps:
      - repeat:
          times: 3
          every: 30s
          steps: [rolling: {{wait: converged, steps: [leave: each, restart: each]}}]
    expect: [flaps: 0]
    """
    assert run_scenario(load_text(text), seed, NO_JOURNAL).passed


def scenario(product, step, on="sim"):
    cluster = f"{{nodes: 5, product: {product}, start: converged}}"
    check = "[{status: {of: node-3, as: alive}, always: true}]"
    return load_text(f"steps: [{step}]\nexpect: {check}\ncluster: {cluster}", on)


@pytest.mark.parametrize(
    ("on", "product", "transport", "survives"),
    [
        ("sim", "loki", "udp", True),
        ("sim", "loki", "tcp", False),
        ("model", "loki", "tcp", False),
        ("model", "nomad", "tcp", True),
    ],
)
def test_dskit_uses_only_tcp(on, product, transport, survives):
    step = f"{{block: {{target: node-3, transport: {transport}}}}}"
    assert (
        run_scenario(
            scenario(product, step, on), options=RunOptions(on=on, has_journal=False)
        ).passed
        == survives
    )


def test_loss_step_applies_to_tcp_by_default():
    lossy = scenario("loki", "{loss: 50%}")
    assert lossy.steps[0].args.transport == "both"
    assert load_text(to_yaml(lossy)) == lossy
    assert scenario("consul", "{loss: 50%}").steps[0].args.transport == "udp"
    with pytest.raises(ConfigError, match=r"loss\.transport: Loki sends no UDP packets"):
        scenario("loki", "{loss: {rate: 50%, transport: udp}}")


def test_real_agents_cannot_send_packets_over_tcp():
    with pytest.raises(ConfigError, match=r"cluster\.product: .* over TCP.*use --on sim"):
        load_text("cluster: {product: tempo}\nexpect: [converged]", "live")
