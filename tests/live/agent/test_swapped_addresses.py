"""Servers that restart at each other's addresses, or with data of Raft protocol 2."""

import json
import tarfile
from contextlib import closing

import pytest
import trio
from msgspec.structs import replace

from swimnomad.live.storage import raft_ids
from swimnomad.live.storage.identity import node_id
from swimnomad.live.storage.raft_directory import DiskStore, raft_directory
from swimnomad.nomad.config.load import load_config
from swimnomad.nomad.interfaces.raft_api import RaftPeer
from tests.live.agent.test_raft_agents import (
    PATIENCE,
    at,
    known_leader,
    policies_of,
    region_of,
    write_policy,
)
from tests.live.live_support import fresh_host, until
from tests.live.rpc_clusters import logged_agent
from tests.released import SEVENTH

pytestmark = pytest.mark.live
FIVE = ["s1", "s2", "s3", "s4", "s5"]


def server(directory, name, host, *, expect=3, region="global"):
    flags = {
        "name": name,
        "region": region,
        "bind_addr": host,
        "data_dir": str(directory / name),
        "server.enabled": True,
        "server.bootstrap_expect": expect,
        "server.raft_protocol": 3,
        "server.migrate_raft_ids": True,
        "gossip.profile": "local",
    }
    return load_config((), flags).config


def released_servers(directory, state):
    with tarfile.open(SEVENTH / "compose-volumes.tar.gz") as archive:
        archive.extraction_filter = getattr(tarfile, "data_filter", None)
        archive.extractall(directory)
    return [server(directory / state, name, fresh_host()) for name in FIVE]


def migrate(config):
    raft_ids.migrate_raft_ids(config, lambda *_, **__: None)


def stored(config):
    with closing(DiskStore(raft_directory(config.data_dir))) as store:
        return store.load()


def has_logged(logged, text):
    return any(text in line for line in logged.texts("nomad.raft"))


async def test_server_at_a_stopped_voters_address_does_not_vote_twice(tmp_path):
    hosts = [fresh_host() for _ in FIVE]
    configs = [server(tmp_path, *pair, expect=5) for pair in zip(FIVE, hosts, strict=True)]
    async with region_of(configs) as agents:
        await until(lambda: known_leader(agents) is not None)
        await write_policy(at(agents, known_leader(agents)), "before")
        await until(lambda: all(map(policies_of, agents)))
    moved = server(tmp_path, "s2", hosts[2])
    with trio.fail_after(PATIENCE):
        async with logged_agent(moved) as s2, logged_agent(configs[0]) as s1:
            await s1.agent.facade.join([hosts[2]])
            await until(lambda: s1.agent.raft.consensus.core.moved)
            await until(lambda: has_logged(s1, f"now belongs to server {node_id(moved)}"))
            assert known_leader([s1.agent, s2.agent]) is None


async def test_new_server_refuses_the_log_of_another_region(tmp_path):
    hosts = [fresh_host(), fresh_host()]
    configs = [server(tmp_path, f"s{n}", host, expect=2) for n, host in enumerate(hosts)]
    async with region_of(configs) as agents:
        await until(lambda: known_leader(agents) is not None)
    stranger = server(tmp_path, "e1", hosts[1], region="europe")
    with trio.fail_after(PATIENCE):
        async with logged_agent(configs[0]) as s0, logged_agent(stranger) as e1:
            await until(lambda: has_logged(s0, "now belongs to a server of region europe"))
            assert e1.agent.raft.consensus.status.last_log_index == 0


async def test_region_without_a_quorum_of_disks_waits_for_peers_json(tmp_path):
    hosts = [fresh_host(), fresh_host()]
    configs = [server(tmp_path, f"s{n}", host, expect=2) for n, host in enumerate(hosts)]
    async with region_of(configs) as agents:
        await until(lambda: known_leader(agents) is not None)
        await write_policy(at(agents, known_leader(agents)), "before")
    survivor, emptied = configs[0], server(tmp_path / "empty", "s1", hosts[1], expect=2)
    with trio.fail_after(PATIENCE):
        async with logged_agent(survivor) as s0, logged_agent(emptied) as s1:
            await s1.agent.facade.join([hosts[0]])
            await until(lambda: has_logged(s0, "follow server/raft/peers.info"))
            assert known_leader([s0.agent, s1.agent]) is None
    peers = [{"id": node_id(survivor), "address": str(survivor.raft_address)}]
    (raft_directory(survivor.data_dir) / "peers.json").write_text(json.dumps(peers))
    async with region_of([survivor, emptied]) as agents:
        await until(lambda: policies_of(agents[1]) == ["before"])


async def test_server_with_default_settings_leads_at_a_new_address(tmp_path):
    for host in (fresh_host(), fresh_host()):
        config = server(tmp_path, "s1", host, expect=1)
        default = replace(config.server, raft_protocol=0, migrate_raft_ids=False)
        async with region_of([replace(config, server=default)]) as agents:
            await until(lambda: known_leader(agents) is not None)


@pytest.mark.parametrize("state", ["down", "leaderless", "swapped"])
async def test_migrated_servers_keep_their_votes_and_data_at_new_addresses(tmp_path, state):
    configs = released_servers(tmp_path, state)
    for config in configs:
        migrate(config)
        # Only loopback may be contacted, so forget the containers' addresses.
        (tmp_path / state / config.name / "server" / "serf" / "snapshot").unlink()
        with closing(DiskStore(raft_directory(config.data_dir))) as store:
            raft_ids.rewrite_configurations(store, store.load(), on_loopback)
    voters = {RaftPeer(node_id(config), config.raft_address) for config in configs}
    assert all(stored(config).configuration.is_voter(node_id(config)) for config in configs)
    async with region_of(configs) as agents:
        await until(lambda: all(voters <= set(one.raft.consensus.configuration) for one in agents))
        await until(lambda: all(len(policies_of(agent)) == 3 for agent in agents))


def on_loopback(peers):
    servers = [replace(one, address=one.address.replace("172.", "127.")) for one in peers.servers]
    return replace(peers, servers=tuple(servers))


def test_interrupted_migration_is_completed_at_the_next_start(tmp_path, monkeypatch):
    whole = released_servers(tmp_path / "whole", "down")[0]
    interrupted = released_servers(tmp_path / "interrupted", "down")[0]
    migrate(whole)

    def crash(*_):
        raise SystemExit

    with monkeypatch.context() as patch:
        patch.setattr(DiskStore, "write", crash)
        with pytest.raises(SystemExit):
            migrate(interrupted)
    migrate(interrupted)
    assert node_id(interrupted) == node_id(whole)
    assert stored(interrupted).configuration == stored(whole).configuration
    assert stored(interrupted).marks == stored(whole).marks
    assert node_id(whole) in [mark.server for mark in stored(whole).marks]


def test_migration_does_not_claim_an_address_that_another_server_took(tmp_path):
    config = released_servers(tmp_path, "down")[0]
    with (tmp_path / "down" / "s1" / "server" / "serf" / "snapshot").open("a") as snapshot:
        snapshot.write("alive: s1.global 172.18.0.99:4648\nalive: s2.global 172.18.0.7:4648\n")
    before = node_id(config)
    migrate(config)
    assert node_id(config) == before


@pytest.mark.parametrize("setting", [{"migrate_raft_ids": False}, {"raft_protocol": 2}])
def test_migration_needs_its_setting_and_protocol_3(tmp_path, setting):
    config = released_servers(tmp_path, "down")[0]
    before = node_id(config), stored(config).configuration
    migrate(replace(config, server=replace(config.server, **setting)))
    assert (node_id(config), stored(config).configuration) == before


async def test_emptied_server_does_not_elect_a_leader_that_lacks_writes(tmp_path):
    hosts = [fresh_host() for _ in range(3)]
    first, second, stale = (server(tmp_path, f"s{n}", host) for n, host in enumerate(hosts))
    for name, configs in (("before", [first, second, stale]), ("later", [first, second])):
        async with region_of(configs) as agents:
            await until(lambda: known_leader(agents) is not None)
            await write_policy(at(agents, known_leader(agents)), name)
            await until(lambda: all(map(policies_of, agents)))
    emptied = server(tmp_path / "empty", "s1", hosts[1])
    with trio.fail_after(PATIENCE):
        async with logged_agent(stale) as candidate, logged_agent(emptied) as voter:
            await voter.agent.facade.join([hosts[2]])
            await until(lambda: has_logged(candidate, f"belongs to server {node_id(emptied)}"))
            assert known_leader([candidate.agent, voter.agent]) is None
            async with logged_agent(first):
                await until(lambda: "later" in policies_of(candidate.agent))
