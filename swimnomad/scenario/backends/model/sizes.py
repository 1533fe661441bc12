"""Message sizes for the model, measured on a small cluster in the exact simulator."""

from __future__ import annotations

from functools import lru_cache
from typing import Literal

from swimnomad.protocol.wire.codec import encode
from swimnomad.protocol.wire.messages import Ack, Alive, IndirectPing, Ping, Suspect
from swimnomad.scenario.backends.sim.backend import SimBackend
from swimnomad.scenario.runtime.backend import run_to_end
from swimnomad.scenario.runtime.facts import Facts
from swimnomad.scenario.spec.cluster import NetworkSpec, ScenarioCluster
from swimnomad.sim.cores import gossip_node
from swimnomad.sim.model.members import MessageSizes

SAMPLE_MAX = 200
"""Maximum sample size. The LZW dictionary is full at this size, so compression levels off."""


@lru_cache(maxsize=32)
def message_sizes(
    nodes: int, *, is_compressed: bool, compat: Literal["safe", "upstream"] = "safe"
) -> MessageSizes:
    """Return message sizes for a cluster of `nodes` servers. Only push/pull is compressed."""
    count = min(nodes, SAMPLE_MAX)
    settings: dict[str, object] = {"compression": is_compressed, "probe_interval": 0.0}
    sample = ScenarioCluster(nodes=count, overrides=settings, start="converged", compat=compat)
    backend = SimBackend(Facts(0.0), 0, None, has_journal=False, has_invariants=False)
    run_to_end(backend.open(sample, NetworkSpec()))
    hosts = list(backend.world.hosts.values())
    while not (state := max(host.traffic.stream_bytes_sent for host in hosts)):
        backend.world.schedule.step()
    own = gossip_node(hosts[-1].core).own
    name = own.name.replace(str(count), str(nodes // 2))
    run_to_end(backend.close())
    return MessageSizes(
        ping=len(encode(Ping(1, name, own.ip, own.port, name))),
        ack=len(encode(Ack(1))),
        indirect_ping=len(
            encode(IndirectPing(1, name, own.ip, own.port, True, own.ip, own.port, name))
        ),
        alive=len(encode(Alive(name, 1, own.ip, own.port, own.meta, own.versions))),
        accusation=len(encode(Suspect(name, 1, name))),
        record=state / count,
    )
