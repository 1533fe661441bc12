"""`/v1/agent/health?voter`, the readiness probe for rolling updates."""

import httpx
import msgspec
import pytest

from swimnomad.base.names import Address
from swimnomad.nomad.config.agent import AgentConfig
from swimnomad.nomad.interfaces.raft_api import RaftPeer, RaftStatus
from swimnomad.nomad.server_core.view import voter_problem
from swimnomad.nomad.state.store import StateStore
from swimnomad.testing import running_cluster
from tests.nomad.consensus_fakes import LoneRaft

LEADER, OWN, FORMER = (Address(f"10.0.0.{number}", 4647) for number in (1, 2, 3))


@pytest.mark.parametrize(
    ("changes", "problem"),
    [
        ({}, ""),
        ({"leader": None}, "no leader"),
        ({"status": RaftStatus(applied_index=9)}, "catching up with the leader"),
        ({"status": RaftStatus(settled_index=9, applied_index=8)}, "catching up with the leader"),
        ({"configuration": (RaftPeer("own", OWN, is_voter=False),)}, "not a voter"),
        ({"configuration": (RaftPeer("own", FORMER),)}, "not a voter"),
        ({"configuration": (RaftPeer("own", FORMER), RaftPeer("other", OWN))}, "not a voter"),
        ({"configuration": (RaftPeer(str(OWN), OWN),)}, ""),
    ],
)
def test_only_caught_up_voter_is_ready(changes: dict[str, object], problem: str) -> None:
    fields = {
        "leader": LEADER,
        "configuration": (RaftPeer("leader", LEADER), RaftPeer("own", OWN)),
        "status": RaftStatus(settled_index=9, applied_index=9),
    }
    assert voter_problem(LoneRaft(StateStore(), **fields | changes), "own", OWN) == problem


@pytest.mark.live
@pytest.mark.usefixtures("steady_threads")
def test_nonvoter_is_healthy_but_not_ready() -> None:
    def s1_bootstraps(config: AgentConfig) -> AgentConfig:
        is_first = config.name == "s1"
        server = msgspec.structs.replace(
            config.server, bootstrap_expect=int(is_first), non_voting_server=not is_first
        )
        return msgspec.structs.replace(config, server=server)

    with running_cluster(2, config=s1_bootstraps, raft_protocol=3) as cluster:

        def health(name: str, query: str) -> httpx.Response:
            return httpx.get(f"{cluster.http_url(name)}/v1/agent/health?{query}", trust_env=False)

        cluster.wait_until(lambda: health("s1", "type=server&voter").status_code == 200)
        cluster.wait_until(lambda: "not a voter" in health("s2", "voter").text)
        assert health("s2", "voter").status_code == 500
        assert health("s2", "type=server").status_code == 200
