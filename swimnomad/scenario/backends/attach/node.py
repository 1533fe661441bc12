"""A node of a running cluster, which is observed in whichever way it allows."""

from __future__ import annotations

from collections import deque
from collections.abc import Sequence
from contextlib import suppress

import msgspec

from swimnomad.base.faults import LinkFault
from swimnomad.clusters.api import AgentApi
from swimnomad.clusters.docker.engine import run_command
from swimnomad.clusters.program_node import TAIL_LINES, ProgramNode
from swimnomad.errors import OperationError, UsageError
from swimnomad.live.cluster.http_probe import NoAnswer
from swimnomad.live.cluster.local import Condition
from swimnomad.products.configuration.documents import ConfigDocument
from swimnomad.products.configuration.values import configured_keys, last_value, port_in
from swimnomad.products.joining import Joining
from swimnomad.products.launch import MemberSource
from swimnomad.products.program import Program
from swimnomad.protocol.wire.keyring import Keyring
from swimnomad.scenario.backends.attach.settings import is_enabled

_PUSH_PULL = MemberSource()


class AttachedNode(ProgramNode):
    """A process of `cluster up`, or a container.

    Attributes:
        condition: The state of its process when that was last read or changed.
        container: The name of its container, if it has one.
        command: The command line of its program in that container.
        member: Its name in member lists, as far as that is known.
        documents: Its configuration files, and then its command line.
        is_client: Whether it is a Nomad client, which does not gossip.
        is_server: Whether it runs Raft.
        has_api: Whether its member list is read through its own API, and not with a push/pull.
        problem: Why its member list could not be read; empty if it could.
        tail: The latest lines of its log.
    """

    def __init__(self, name: str, host: str, program: Program) -> None:
        super().__init__(name, host, program)
        self.condition: Condition = "running"
        self.container = self.command = self.problem = ""
        self.member = name
        self.documents: Sequence[ConfigDocument] = ()
        self.is_client = self.is_server = False
        self.has_api = True
        self.tail: deque[str] = deque(maxlen=TAIL_LINES)
        self._values = {"name": name, "port": str(self.port)}

    def configure(self, documents: Sequence[ConfigDocument], keys: Sequence[bytes]) -> None:
        """Take the ports, role, label and, unless `keys` are given, the key from its settings."""
        product = self.program.definition
        self.documents, joining = documents, product.joining if product else Joining()
        for usual, places in {self.port: joining.port_at, **joining.other_ports_at}.items():
            self.ports[usual] = port_in(last_value(documents, places)) or usual
        self.is_server = "raft" in self.program.features and is_enabled(documents, "server")
        self.is_client = (
            "nomad" in joining.roles and not self.is_server and is_enabled(documents, "client")
        )
        self.label = last_value(documents, joining.label_at)
        with suppress(UsageError):  # The key is needed only if the API cannot be used.
            keys = keys or configured_keys(documents, joining)
        self.keyring = Keyring(keys, next(iter(keys), None))
        self._values = {**self._values, "binary": self.command.split()[0]}

    @property
    def is_own(self) -> bool:
        """Whether it is swimnomad's agent, and its event stream can be read."""
        return super().is_own and self.has_api

    @property
    def source(self) -> MemberSource:
        """Where the member list is read."""
        return super().source if self.has_api else _PUSH_PULL

    @property
    def logs_members(self) -> bool:
        """Whether the log has the member list. That of a product may be filtered or turned off."""
        return bool(self.program.members.log)

    async def shim_faults(self, url: str) -> dict[str, LinkFault] | None:
        """Return the link faults that the agent at `url` injects itself; None if it cannot."""
        if self.is_own and self.condition == "running":
            with suppress(OperationError, msgspec.DecodeError):
                found = await AgentApi(self.client).request("GET", f"{url}/v1/swimnomad/faults")
                return msgspec.convert(found, dict[str, LinkFault])
        return None

    async def check_running(self) -> None:
        """Do nothing: a node that has exited does not respond, which is reported."""

    async def _output_of(self, command: list[str]) -> bytes:
        try:
            return await run_command(["docker", "exec", self.container, *command])
        except OperationError as error:
            raise NoAnswer(str(error)) from None

    def _last_lines(self) -> list[str]:
        return list(self.tail)
