"""Servers that restart at each other's addresses, as containers do."""

import random

import pytest

from swimnomad.features.servers.sim.settings import RaftSettings
from swimnomad.nomad.api.operators import AutopilotConfig
from swimnomad.nomad.config.agent import AgentConfig
from swimnomad.nomad.config.blocks import GossipConfig
from swimnomad.nomad.gossip.core import NomadCore
from swimnomad.nomad.server_core.view import voter_problem
from swimnomad.nomad.state.commands import Written
from swimnomad.sim.cluster import node_id_of, server_settings
from tests.features.servers.sim.server_regions import Region

# The settings of docker-compose.yml.
AUTOPILOT = AutopilotConfig(cleanup_dead_servers=False, server_stabilization_time=2.0)
GOSSIP = GossipConfig(
    profile="lan", dead_node_reclaim_time=1.0, push_pull_interval=5.0, coordinates=False
)
RECOVERY_SECONDS = 120.0


def make_core(spec, rng):
    server = server_settings(spec)
    config = AgentConfig(name=spec.name, bind_addr=spec.address, server=server, gossip=GOSSIP)
    return NomadCore(config, rng, node_id=node_id_of(spec, rng))


def is_whole(region):
    """Return whether every server votes at its address, and can reach the leader."""
    return all(
        not voter_problem(server, server.node.config.id, server.address)
        and (server.is_ready or server.forwarding_address())
        for server in region.running()
    )


@pytest.mark.seeds(4)
def test_region_recovers_from_swapped_addresses_with_every_write(seed):
    rng = random.Random(seed)
    settings = RaftSettings(protocol=3, autopilot=AUTOPILOT)
    region = Region(rng.choice([3, 5]), seed, settings, make_core=make_core)
    region.written("first")
    free, writes = [region.world.new_address()], {}

    def write_and_run(seconds):
        for server in region.running():
            name = f"write-{len(writes)}"
            writes[name] = region.write(server, name)
        region.run(seconds)

    for _ in range(4):
        stopped = rng.sample(region.names, rng.randint(2, len(region.names)))
        for name in stopped:
            region.cluster.kill(name)
            free.append(region.cluster.host(name).address)
        rng.shuffle(free)
        for name in stopped:
            write_and_run(rng.choice([0.1, 1.0, 3.0]))
            region.cluster.host(name).move(free.pop())
            region.restart(name)
        write_and_run(rng.choice([2.0, 8.0, 30.0]))
    deadline = region.world.now + RECOVERY_SECONDS
    while not (is_whole(region) and region.agree()):
        assert region.world.now < deadline
        region.run(1.0)
    assert not region.violations
    stored = {policy.name for policy in region.leader().state.policies()}
    assert stored >= {name for name, done in writes.items() if Written in map(type, done)}
