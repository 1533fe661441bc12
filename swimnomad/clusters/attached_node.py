"""A node of a running cluster, observed through the interfaces that it offers."""

from collections import deque
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from typing import NamedTuple

import msgspec

from swimnomad.base.faults import LinkFault
from swimnomad.base.names import Address
from swimnomad.clusters.api import request_json
from swimnomad.clusters.program_node import TAIL_LINES, NoAnswer, ProgramNode
from swimnomad.errors import OperationError, UsageError
from swimnomad.live.cluster.state import Condition
from swimnomad.products.configuration.command_line import is_enabled
from swimnomad.products.configuration.documents import ConfigDocument
from swimnomad.products.configuration.values import configured_keys, last_value, port_in, values_at
from swimnomad.products.joining import Fact, Joining, Places
from swimnomad.products.launch import MemberSource
from swimnomad.products.listings import entry_of
from swimnomad.products.product import version_in
from swimnomad.products.program import Program
from swimnomad.products.state.views import Contact, NodeView
from swimnomad.protocol.cluster_events import QueueName
from swimnomad.protocol.cluster_views import MemberEntry, RaftInfo
from swimnomad.protocol.wire.keyring import Keyring

_PUSH_PULL = MemberSource()
_CONDITIONS: dict[Contact, Condition] = {"answered": "running", "hung": "paused"}


class NodeExit(NamedTuple):
    """The end of a node's process, as its place has seen it."""

    text: str
    is_planned: bool
    """Whether it got SIGTERM."""


class AttachedNode(ProgramNode):
    """A node that a place has found, such as a process of `cluster up` or a container.

    Attributes:
        condition: The state of its process when that was last read or changed.
        container: The name of its container, if it has one.
        command: The command line of its program in that container.
        networks: Its IP address on each of the container's networks, also while it is stopped.
        execute: Runs a command next to its program and returns the output; None if that cannot be
            done. It raises `OperationError`.
        documents: Its configuration files, and then its command line.
        is_server: Whether it runs Raft.
        joins: Whether its next start gets join addresses, in a place that chooses them.
        has_api: Whether its member list is read through its own API, and not with a push/pull.
        problem: Why its member list could not be read; empty if it could.
        raft_problem: Why its Raft state could not be read although it is a server.
        datacenter: Its Consul datacenter, if its place can have several.
        view: Its latest answers, if its place reads all nodes at once. It is then asked nothing.
        exit: The latest exit that its place has seen, until a caller resets this.
    """

    def __init__(self, name: str, host: str, program: Program) -> None:
        super().__init__(name, host, program)
        self.condition: Condition = "running"
        self.container = self.command = self.problem = ""
        self.raft_problem = self.datacenter = ""
        self.networks: dict[str, str] = {}
        self.execute: Callable[[Sequence[str]], Awaitable[bytes]] | None = None
        self.documents: Sequence[ConfigDocument] = ()
        self.is_server = False
        self.has_api = self.joins = True
        self.view: NodeView | None = None
        self.exit: NodeExit | None = None
        self._tail: deque[str] = deque(maxlen=TAIL_LINES)
        self._values = {"name": name, "port": str(self.port)}

    def configure(self, documents: Sequence[ConfigDocument], keys: Sequence[bytes]) -> None:
        """Read the ports, role, label and gossip key from its settings. `keys` override the key."""
        self.documents, joining = documents, self.joining
        for default, places in {self.port: joining.port_at, **joining.other_ports_at}.items():
            self.ports[default] = port_in(last_value(documents, places)) or default
        self.is_server = "raft" in self.program.features and is_enabled(documents, "server")
        self.is_client = self.is_nomad and not self.is_server and is_enabled(documents, "client")
        self.label = last_value(documents, joining.label_at)
        with suppress(UsageError):  # The key is needed only if the API cannot be used.
            keys = keys or configured_keys(documents, joining)
        self.keyring = Keyring(keys, next(iter(keys), None))
        self._values = {**self._values, "binary": self.command.split()[0]}

    def take_view(self, view: NodeView) -> None:
        """Update the node from the latest replies of its API."""
        self.view, self.condition = view, _CONDITIONS.get(view.contact, "stopped")
        self.is_server = self.is_server or view.peers is not None
        self.is_client = self.is_client or view.known_servers is not None
        if view.gossip_port:
            self.ports[self.joining.port] = view.gossip_port
        if view.raft_address:
            self.aliases = [view.raft_address]

    @property
    def leaves_on_sigterm(self) -> bool:
        """Whether it leaves the cluster gracefully on SIGTERM."""
        if (product := self.program.definition) is None:
            return self.program.leave_signal == "TERM"
        if self.view and self.view.leaves_on_sigterm is not None:
            return self.view.leaves_on_sigterm
        shutdown = product.shutdown
        if not shutdown.setting:
            return True
        value = self._setting((shutdown.setting,)).lower()
        return value == "true" if value else shutdown.clients_leave and not self.is_server

    @property
    def joining(self) -> Joining:
        """Where its product's configuration has the ports, key and label."""
        product = self.program.definition
        return product.joining if product else Joining()

    @property
    def is_nomad(self) -> bool:
        """Whether it is an agent of Nomad or of swimnomad."""
        return "nomad" in self.joining.roles

    @property
    def region(self) -> str:
        """Its Nomad region, which is the end of its member name."""
        return self.member.rpartition(".")[2] if self.is_nomad and "." in self.member else "global"

    @property
    def configured_datacenter(self) -> str:
        """The Consul datacenter in its settings; empty for other products."""
        if self.is_nomad or not self.joining.datacenter_at:
            return ""
        return self._setting(self.joining.datacenter_at).lower() or "dc1"

    @property
    def pool(self) -> str:
        """The datacenter or region whose servers it belongs to."""
        if self.is_client:
            return self._setting(self.joining.facts_at[Fact.REGION]) or self.region
        return self.datacenter or self.region

    @property
    def has_advertise_setting(self) -> bool:
        """Whether it is configured to announce an address, which need not be its own."""
        return bool(self._setting(self.joining.facts_at.get(Fact.ADVERTISE, ())))

    @property
    def hosts(self) -> list[str]:
        """All its IP addresses."""
        return [self.host, *self.networks.values()]

    @property
    def is_own(self) -> bool:
        """Whether it is swimnomad's agent, and its event stream can be read."""
        return super().is_own and self.has_api and self.view is None

    def api_url(self, host: str) -> str:
        """Return the root of its product's HTTP API, which the product must have."""
        product = self.program.definition
        assert product is not None
        assert product.api is not None
        default = product.hints.http_port
        port = port_in(self._setting(product.api.port_at)) or self.ports.get(default, default)
        tls = self._setting(product.api.tls_at)
        is_http_off = self._setting(self.joining.other_ports_at.get(default, ())) == "-1"
        if tls.lower() == "true" or (is_http_off and port_in(tls)):
            return f"https://{Address(host, port_in(tls) or port)}"
        return f"http://{Address(host, port)}"

    def _setting(self, places: Places) -> str:
        """Return a value, in which variables may remain."""
        return ["", *values_at(self.documents, places)][-1]

    @property
    def source(self) -> MemberSource:
        """Where the member list is read."""
        return super().source if self.has_api else _PUSH_PULL

    @property
    def logs_members(self) -> bool:
        """Whether the member list can be read from the log. A product's log may be filtered."""
        return bool(self.program.members.log)

    async def members(self) -> list[MemberEntry]:
        if self.view is None:
            return await super().members()
        if self.view.members is None:
            raise NoAnswer(self.view.problem or "; ".join(gap.problem for gap in self.view.gaps))
        if not self.view.members:
            raise NoAnswer("its clustering is turned off")
        return list(map(entry_of, self.view.members))

    async def leader(self) -> RaftInfo:
        if self.view is None:
            return await super().leader()
        if not self.view.has_answered:
            raise NoAnswer(self.view.problem)
        peers, raft = self.view.peers or (), self.view.raft
        addresses = tuple(peer.address for peer in peers)
        non_voters = tuple(peer.address for peer in peers if not peer.is_voter)
        return RaftInfo(self.view.leader or None, raft.term if raft else 0, addresses, non_voters)

    async def version(self) -> str:
        return await super().version() if self.view is None else version_in(self.view.version)

    async def queue_depths(self) -> dict[QueueName, int]:
        return await super().queue_depths() if self.view is None and self.has_api else {}

    def note_line(self, line: str) -> None:
        self._tail.append(line)
        super().note_line(line)

    async def shim_faults(self) -> dict[str, LinkFault] | None:
        """Return the link faults that the agent injects itself; None if it cannot inject any.

        swimnomad's agent can with `--allow-faults`, which puts a shim in front of its sockets.
        """
        if self.is_own and self.condition == "running":
            with suppress(OperationError, msgspec.DecodeError):
                faults = await request_json(self.client, "GET", self._shim_url)
                return msgspec.convert(faults, dict[str, LinkFault])
        return None

    async def check_running(self) -> None:
        """Do nothing: a node that has exited does not respond, which is reported."""

    async def _output_of(self, command: list[str]) -> bytes:
        if self.execute is None:
            raise NoAnswer("no command can be run on it")
        try:
            return await self.execute(command)
        except OperationError as error:
            raise NoAnswer(str(error)) from None

    def _last_lines(self) -> list[str]:
        return list(self._tail)
