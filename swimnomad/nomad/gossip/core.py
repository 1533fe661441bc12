"""A Nomad server's gossip stack: Serf, plus the server tables that it maintains.

Source: nomad v1.0.4, nomad/serf.go, serfEventHandler.
"""

import random
from collections.abc import Iterable

from swimnomad.nomad.config.agent import AgentConfig
from swimnomad.nomad.config.tags import parse_server
from swimnomad.nomad.gossip.peers import ServerTables
from swimnomad.protocol.serf.events import Member, MemberEvent
from swimnomad.protocol.serf.inputs import SerfInput
from swimnomad.protocol.serf.keys import KeepKeys
from swimnomad.protocol.serf.node import SerfNode
from swimnomad.protocol.swim.effects import Effect, Emit
from swimnomad.protocol.swim.inputs import Converge
from swimnomad.protocol.wire.keyring import Keyring


class ServersOnly:
    """A member filter that rejects a pool if any member is not a Nomad server."""

    is_fixed = True

    def refuse(self, members: Iterable[Member]) -> str:
        """Return Nomad's error message if these members are rejected, or else ""."""
        for member in members:
            if parse_server(member) is None:
                return f"member '{member.name}' is not a server"
        return ""


class NomadCore:
    """A `Core` that wraps `SerfNode` and maintains the server tables.

    Every effect of the gossip layers passes through unchanged. A `ServerAdded`, `ServerRemoved` or
    `NonServerSeen` follows the member event that caused it.
    """

    def __init__(
        self,
        config: AgentConfig,
        rng: random.Random,
        *,
        node_id: str = "",
        keyring: Keyring | None = None,
        keep_keys: KeepKeys | None = None,
    ) -> None:
        self.serf = SerfNode(
            config.serf_config(node_id),
            rng,
            member_filter=None if config.gossip.allow_any_serf else ServersOnly(),
            keyring=keyring,
            keep_keys=keep_keys,
        )
        self.region = config.region
        self.allow_any_serf = config.gossip.allow_any_serf
        self.servers = _server_tables(self.serf, config.region)

    @classmethod
    def around(cls, serf: SerfNode, region: str, *, allow_any_serf: bool) -> NomadCore:
        """Wrap a new `SerfNode`, whose member filter must match `allow_any_serf`."""
        core = cls.__new__(cls)
        core.serf = serf
        core.region = region
        core.allow_any_serf = allow_any_serf
        core.servers = _server_tables(serf, region)
        return core

    def handle(self, incoming: SerfInput, now: float) -> list[Effect]:
        """Apply one input at `now` (seconds, monotonic); return the effects in order."""
        if type(incoming) is Converge:
            self.servers.fill(incoming.roster)
            return self.serf.handle(incoming, now)
        effects: list[Effect] = []
        for effect in self.serf.handle(incoming, now):
            effects.append(effect)
            if type(effect) is Emit and isinstance(effect.event, MemberEvent):
                change = self.servers.apply(effect.event)
                if change is not None:
                    effects.append(Emit(change))
        return effects


def _server_tables(serf: SerfNode, region: str) -> ServerTables:
    return ServerTables(region, removes_reaped=serf.config.swim.compat == "safe")
