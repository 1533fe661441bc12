"""Data directories and backups from released versions load without data loss."""

from __future__ import annotations

import json
import tarfile
from collections.abc import AsyncIterator, Callable, Iterable
from contextlib import AsyncExitStack, asynccontextmanager
from datetime import UTC, datetime
from operator import itemgetter
from pathlib import Path
from typing import Any

import pytest
import trio
from httpx import AsyncClient

from swimnomad.live.agent.agent import LiveAgent, open_agent
from swimnomad.live.storage.identity import client_ids
from swimnomad.nomad.config.load import load_config
from swimnomad.testing import local_cluster
from tests.live.live_support import until
from tests.released import (
    EIGHTH,
    ELEVENTH,
    FIFTH,
    FIRST,
    FOURTH,
    NINTH,
    SECOND,
    SEVENTH,
    SIXTH,
    TENTH,
    THIRD,
)

LIMIT = 60.0


def unpack(release: Path, directory: Path) -> dict[str, Any]:
    """Extract a release's data directories and return its `expected.json`."""
    with tarfile.open(release / "servers.tar.gz") as archive:
        # `filter` was added in Python 3.11.4; Debian 12 has 3.11.2.
        archive.extraction_filter = getattr(tarfile, "data_filter", None)
        archive.extractall(directory)
    return json.loads((directory / "expected.json").read_text())


@asynccontextmanager
async def servers(
    directory: Path, network: str, settings: dict[str, object]
) -> AsyncIterator[list[LiveAgent]]:
    """Start s1 to s3 without join addresses, so they must rejoin from persisted state."""
    async with AsyncExitStack() as stack:
        agents = []
        for number in (1, 2, 3):
            flags = {
                "name": f"s{number}",
                "bind_addr": f"{network}.{number}",
                "data_dir": str(directory / f"s{number}"),
                "server.enabled": True,
                "server.bootstrap_expect": 3,
                "gossip.profile": "local",
                "acl.enabled": True,
                **settings,
            }
            config = load_config((), flags).config
            agents.append(await stack.enter_async_context(open_agent(config)))
        names = {"s1.global", "s2.global", "s3.global"}
        await until(lambda: set(agents[0].core.serf.members) == names)
        yield agents


def client_with(token: str) -> AsyncClient:
    return AsyncClient(trust_env=False, timeout=LIMIT, headers={"X-Nomad-Token": token})


async def listed(http: AsyncClient, agent: LiveAgent, what: str, count: int) -> list[Any]:
    """Return a list from the agent's own state, once it has at least `count` entries."""
    while True:
        answer = await http.get(f"{agent.http_url}/v1/{what}?stale")
        found = answer.json() if answer.status_code == 200 else []
        if len(found) >= count:
            return found
        await trio.sleep(0.05)


async def assert_holds(http: AsyncClient, agent: LiveAgent, what: str, expected: list[Any]) -> None:
    """Assert that a list has exactly these records, comparing only the given fields."""

    def rows(records: Iterable[Any]) -> list[str]:
        return sorted(json.dumps([one[key] for key in expected[0]]) for one in records)

    assert rows(await listed(http, agent, what, len(expected))) == rows(expected)


@pytest.mark.live
async def test_first_release_server_data_is_preserved(tmp_path: Path) -> None:
    expected = unpack(FIRST, tmp_path)
    assert [len(expected[what]) for what in ("tokens", "policies", "nodes")] == [66, 2, 1]
    with trio.fail_after(LIMIT):
        async with (
            client_with(expected["management_token"]) as http,
            servers(tmp_path, "127.0.95", {}) as agents,
        ):
            for agent in agents:
                await assert_holds(http, agent, "acl/tokens", expected["tokens"])
                await assert_holds(http, agent, "acl/policies", expected["policies"])
                await assert_holds(http, agent, "nodes", expected["nodes"])
                assert agent.config.server.raft_protocol == 2


@pytest.mark.live
async def test_second_release_server_data_is_preserved(tmp_path: Path) -> None:
    expected = unpack(SECOND, tmp_path)
    settings = {"server.fake_jobs": True, "server.raft_protocol": 3}
    with trio.fail_after(LIMIT):
        async with (
            client_with(expected["management_token"]) as http,
            servers(tmp_path, "127.0.96", settings) as agents,
        ):
            for agent in agents:
                await assert_holds(http, agent, "acl/tokens", expected["tokens"])
                await assert_holds(http, agent, "acl/policies", expected["policies"])
                for what in ("nodes", "jobs", "allocations"):
                    await assert_holds(http, agent, what, [{"ID": one} for one in expected[what]])
                for job, version in expected["jobs"].items():
                    answer = await http.get(f"{agent.http_url}/v1/job/{job}/versions?stale")
                    versions = [one["Version"] for one in answer.json()["Versions"]]
                    assert versions == list(range(version, -1, -1))


async def assert_holds_jobs_and_tokens(
    http: AsyncClient, agent: LiveAgent, expected: dict[str, Any]
) -> None:
    for what in ("nodes", "jobs", "allocations"):
        await assert_holds(http, agent, what, [{"ID": one} for one in expected[what]])
    expiry = {one["AccessorID"]: one.get("ExpirationTime") for one in expected["tokens"]}
    now = datetime.now(UTC).isoformat()
    valid = {accessor for accessor, end in expiry.items() if end is None or end > now}
    tokens = await listed(http, agent, "acl/tokens", len(valid))
    found = {one["AccessorID"]: one.get("ExpirationTime") for one in tokens}
    assert valid <= found.keys()
    assert found.items() <= expiry.items()


@pytest.mark.live
@pytest.mark.parametrize(
    ("release", "network"),
    [
        (THIRD, "127.0.98"),
        (FOURTH, "127.0.99"),
        (FIFTH, "127.0.100"),
        (SIXTH, "127.0.101"),
        (SEVENTH, "127.0.102"),
        (EIGHTH, "127.0.103"),
        (NINTH, "127.0.104"),
        (TENTH, "127.0.105"),
        (ELEVENTH, "127.0.106"),
    ],
    ids=[*"3456789", "10", "11"],
)
async def test_later_release_server_data_is_preserved(
    release: Path, network: str, tmp_path: Path
) -> None:
    expected = unpack(release, tmp_path)
    settings = {"server.fake_jobs": True}
    with trio.fail_after(LIMIT):
        async with (
            client_with(expected["management_token"]) as http,
            servers(tmp_path, network, settings) as agents,
        ):
            for agent in agents:
                await assert_holds_jobs_and_tokens(http, agent, expected)


@pytest.mark.live
@pytest.mark.parametrize(
    "release",
    [THIRD, FOURTH, FIFTH, SIXTH, SEVENTH, EIGHTH, NINTH, TENTH, ELEVENTH],
    ids=[*"3456789", "10", "11"],
)
async def test_later_release_backup_can_be_restored(release: Path, tmp_path: Path) -> None:
    expected, backup = unpack(release, tmp_path), (release / "backup.snap").read_bytes()
    with trio.fail_after(LIMIT):
        async with local_cluster(1, fake_jobs=True, acl={}) as cluster:
            agent = cluster["s1"]
            async with client_with(cluster.token()) as http:
                answer = await http.put(f"{agent.http_url}/v1/operator/snapshot", content=backup)
                assert answer.status_code == 200, answer.text
            async with client_with(expected["management_token"]) as http:
                await assert_holds_jobs_and_tokens(http, agent, expected)


@pytest.mark.parametrize(
    ("release", "node_id"),
    [
        (FIRST, lambda nodes: nodes[0]["ID"]),
        *(
            (one, itemgetter(0))
            for one in (SECOND, THIRD, FOURTH, FIFTH, SIXTH, SEVENTH, EIGHTH, NINTH)
        ),
    ],
    ids=list("123456789"),
)
def test_client_identity_is_preserved(
    release: Path, node_id: Callable[[list[Any]], str], tmp_path: Path
) -> None:
    expected = unpack(release, tmp_path)
    settings = {"client.enabled": True, "client.servers": ("127.0.95.1",)}
    config = load_config((), {**settings, "data_dir": str(tmp_path / "c1")}).config
    secret = (tmp_path / "c1" / "client" / "secret-id").read_text()
    assert client_ids(config) == (node_id(expected["nodes"]), secret)


@pytest.mark.live
async def test_backup_restores_into_new_cluster(tmp_path: Path) -> None:
    expected = unpack(SECOND, tmp_path)
    tokens = [one for one in expected["tokens"] if not one["Name"].startswith("after-")]
    assert len(tokens) == 11
    backup = (SECOND / "backup.snap").read_bytes()
    with trio.fail_after(LIMIT):
        async with local_cluster(1, fake_jobs=True, acl={}) as cluster:
            agent = cluster["s1"]
            async with client_with(cluster.token()) as http:
                answer = await http.put(f"{agent.http_url}/v1/operator/snapshot", content=backup)
                assert answer.status_code == 200, answer.text
            async with client_with(expected["management_token"]) as http:
                await assert_holds(http, agent, "acl/tokens", tokens)
                await assert_holds(http, agent, "acl/policies", expected["policies"])
                jobs = {one["ID"] for one in await listed(http, agent, "jobs", 3)}
                assert len(jobs) == 3
                assert jobs < set(expected["jobs"])
