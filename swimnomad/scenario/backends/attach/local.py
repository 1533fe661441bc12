"""The agent processes of `cluster up`, which inject their own link faults."""

from __future__ import annotations

import shutil
from collections.abc import Mapping, Sequence
from contextlib import suppress
from pathlib import Path

import trio  # noqa: TID251 - real agents run in real time

from swimnomad.base.faults import LinkFault
from swimnomad.errors import OperationError, UsageError
from swimnomad.live.cluster.agent_addresses import SHARED_ADDRESS
from swimnomad.live.cluster.local import LocalCluster
from swimnomad.live.cluster.registry import base_of
from swimnomad.live.cluster.state import Role
from swimnomad.nomad.config.blocks import Ports
from swimnomad.products.program import OWN_AGENT
from swimnomad.scenario.backends.attach.fleet import AttachedFleet
from swimnomad.scenario.backends.attach.ledger import Ledger
from swimnomad.scenario.backends.attach.node import AttachedNode
from swimnomad.scenario.backends.attach.settings import read_settings

REGISTRATION_TIME = 5.0
"""Seconds to wait for the servers to mark a restarted client as ready."""


class LocalFleet(AttachedFleet):
    """The agents of a `LocalCluster`."""

    def adopt(self, cluster: LocalCluster, names: Sequence[str] = ()) -> LocalFleet:
        """Take over a cluster. With `names` for its agents, no other command shares it."""
        self.cluster = cluster
        self._agents = dict(zip(names or cluster.nodes, cluster.nodes, strict=True))
        """Agent names in the local cluster, by node name."""
        self._log_starts: dict[str, int] = {}
        nodes, usual = [], Ports()
        for name, agent in self._agents.items():
            record = cluster.nodes[agent]
            node, ports = AttachedNode(name, record.place.host, OWN_AGENT), record.place.ports
            node.ports = {usual.http: ports.http, usual.rpc: ports.rpc, usual.serf: ports.serf}
            node.member, node.is_client = f"{agent}.global", record.role is Role.CLIENT
            node.condition, node.is_server = cluster.condition(agent), not node.is_client
            nodes.append(node)
            if cluster.log_path(agent).exists():
                self._log_starts[name] = cluster.log_path(agent).stat().st_size
        self.ledger = Ledger(None if names else cluster.directory, [str(cluster.owner)])
        base = base_of(cluster)
        self.title, self.target = f"the local cluster at {base}", f"local:{base}"
        self._adopt(nodes)
        return self

    async def read_settings(self) -> None:
        """Read the command line and the configuration files of each server."""
        for name, node in self.nodes.items():
            line = " ".join(self.cluster.nodes[self._agents[name]].command)
            node.documents = await read_settings(line, OWN_AGENT, _read_file, {}, self.notes)

    async def refresh(self) -> None:
        self.cluster.refresh()
        for name, node in self.all_nodes.items():
            node.condition = self.cluster.condition(self._agents[name])

    async def _control(self, verb: str, node: AttachedNode) -> None:
        cluster, agent = self.cluster, self._agents[node.name]
        if verb in ("pause", "resume"):
            (cluster.pause if verb == "pause" else cluster.resume)(agent)
        else:
            await getattr(cluster, verb)(agent)

    async def prepare_start(self, names: Sequence[str]) -> None:
        self.cluster.check_free(names)

    async def _wait_ready(self, node: AttachedNode) -> None:
        """Wait for a client to register. `LocalCluster.start` has waited for a response."""
        if node.is_client:
            with suppress(OperationError):  # A client cannot register while there is no leader.
                await self.cluster.wait_registered(REGISTRATION_TIME, [self._agents[node.name]])

    @property
    def _shares_address(self) -> bool:
        return len({node.host for node in self.nodes.values()}) < len(self.nodes)

    def _agent_part(self, fault: LinkFault) -> LinkFault:
        if fault.hosts and self._shares_address:
            raise UsageError(SHARED_ADDRESS)
        return fault

    async def refusals(self) -> dict[str, str]:
        found = {"tcp-loss": "the agents cannot drop TCP segments; use latency"}
        if self._shares_address:
            found["links"] = SHARED_ADDRESS
        for node in self._running():
            if await node.shim_faults(self.http_url(node.name)) is None:
                found["links"] = f"{node.name} was started without --allow-faults"
        for name, node in self.running_clients().items():
            if await node.shim_faults(self.http_url(name)) is None:
                found["client-links"] = f"{name} was started without --allow-faults"
        return found

    def close(self) -> None:
        self.cluster.detach()

    def process_of(self, name: str) -> str:
        return f"process {self.cluster.pid(self._agents[name])}"

    def client_at(self, registered: str, address: str) -> str | None:
        """Return the node with this agent name. The agents may share one address."""
        return next((name for name, agent in self._agents.items() if agent == registered), None)

    def public_url(self, name: str) -> str:
        return self.http_url(name)

    async def save_logs(self, directory: Path, *, is_whole: bool) -> None:
        for name, start in self._log_starts.items():
            source = self.cluster.log_path(self._agents[name])
            with source.open("rb") as log, (directory / f"{name}.log").open("wb") as copy:
                log.seek(0 if is_whole else start)
                shutil.copyfileobj(log, copy)


async def _read_file(path: str) -> Mapping[str, str]:
    return {path: await trio.Path(path).read_text()}
