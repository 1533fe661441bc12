"""Live agents log UDP packet loss and emit the documented metrics."""

import pytest
import trio

from swimnomad.base.faults import LinkFault
from swimnomad.nomad.config.blocks import ClientConfig, GossipConfig, ServerConfig
from tests.live.live_support import until
from tests.live.rpc_clusters import pool_of, server_config
from tests.metrics_page import untold

pytestmark = pytest.mark.live


async def test_member_unreachable_over_udp_is_logged_with_its_address() -> None:
    gossip = GossipConfig(profile="local", allow_faults=True, coordinates=True)
    both = server_config(
        "s1",
        gossip=gossip,
        server=ServerConfig(enabled=True, bootstrap_expect=1),
        client=ClientConfig(enabled=True),
        dev_mode=True,
    )
    with trio.fail_after(30.0):
        async with pool_of([both, server_config("s2", gossip=gossip)]) as (one, other):
            faults = one.agent.facade.faults
            assert other.agent.endpoint is not None
            faults.set_fault("lost", LinkFault(transport="udp", blocked=True))
            told = (
                "nomad: memberlist: Was able to connect to s2.global over TCP but UDP probes "
                f"failed, network may be misconfigured: address={other.agent.endpoint.address}"
            )
            await until(lambda: told in one.texts("nomad"))
            meters = [agent.agent.facade.meter for agent in (one, other)]
            assert untold(meter.metrics.since_start() for meter in meters) == []
