"""The commands to the process of a simulated local cluster, and the files that it writes."""

from contextlib import closing
from http.client import HTTPConnection, HTTPException
from pathlib import Path
from typing import Literal

import msgspec

from swimnomad.base.faults import LinkFault
from swimnomad.base.names import Address
from swimnomad.base.values import Redacted, Value
from swimnomad.errors import OperationError, UsageError
from swimnomad.live.cluster.state import Condition, read_json
from swimnomad.live.runtime.whole_file import write_whole
from swimnomad.protocol.cluster_views import OutsideReport

TOKEN_HEADER = "x-control-token"
REPLY_TIME = 30.0
_PORT_FILE = "nodes/control.json"


class ReadStatus(Value, frozen=True, tag=True):
    """Return a `SimulatorStatus`. Counting members takes time for each pair of servers."""

    counts_members: bool = False


class ReadFaults(Value, frozen=True, tag=True):
    """Return the faults that were set through each node's own API."""


class SignalNode(Value, frozen=True):
    """Change the state of a node's process."""

    action: Literal["kill", "pause", "resume", "start", "remove"]
    node: str
    host: str = ""
    """With `start`, its address. The node may be new, or have had another address."""
    is_client: bool = False
    joins: bool = True


class SignalNodes(Value, frozen=True, tag=True):
    """Send signals in order, until one is refused. Return the number that were left unsent."""

    signals: list[SignalNode]
    time_limit: float | None = None
    """Seconds after which to leave the rest unsent, so that a busy simulator replies in time."""


class LinkRule(Value, frozen=True):
    """A fault that several nodes have."""

    name: str
    fault: LinkFault
    nodes: list[str]


class SetLinks(Value, frozen=True, tag=True):
    """Replace the faults of the previous `SetLinks`, on all nodes at the same instant."""

    rules: list[LinkRule]


Command = ReadStatus | ReadFaults | SignalNodes | SetLinks


class SimulatedTime(Value, frozen=True, kw_only=True):
    """The clock of a simulated cluster. Speeds are in simulated seconds per real second.

    `actual_speed` and `is_behind` describe the last second or two. `behind_seconds` is the
    simulated time that the machine was too slow for since the start.
    """

    seconds: float
    speed: float
    actual_speed: float
    is_behind: bool
    behind_seconds: float


class SimulatorStatus(Value, frozen=True):
    """The state of each process, the members that each server lists as alive, and the clock."""

    conditions: dict[str, Condition]
    alive_seen: dict[str, int]
    time: SimulatedTime
    outside: OutsideReport | None = None
    """None if the gossip ports are closed."""
    crashes: dict[str, str] = msgspec.field(default_factory=dict)
    """The exception of each node that is stopped because its code has raised one."""
    shed_requests: int = 0
    """The HTTP requests that were rejected because of overload, since the start."""


class ControlPort(Redacted, frozen=True):
    """Where the process takes commands, once its cluster is ready."""

    address: Address
    token: str

    def send(self, command: Command) -> bytes:
        """Execute a command, and return its reply as JSON.

        Raises:
            UsageError: If the command was refused.
            OperationError: If there was no reply.
        """
        try:
            with closing(HTTPConnection(*self.address, timeout=REPLY_TIME)) as connection:
                body = msgspec.json.encode(command)
                connection.request("POST", "/", body, {TOKEN_HEADER: self.token})
                response = connection.getresponse()
                reply = response.read()
        except (OSError, HTTPException) as error:
            text = f"the simulator does not respond: {error}; stop it with `swimnomad cluster down`"
            raise OperationError(text, may_have_happened=True) from None
        if response.status != 200:
            raise UsageError(reply.decode(errors="replace"))
        return reply


def write_control_port(directory: Path, port: ControlPort) -> None:
    """Store the port in a cluster's directory, readable only by its owner."""
    write_whole(directory / _PORT_FILE, msgspec.json.encode(port), 0o600)


def read_control_port(directory: Path) -> ControlPort | None:
    """Return the stored port, or None while the cluster is starting.

    Raises:
        UsageError: If the file is unreadable or invalid.
    """
    return read_json(directory / _PORT_FILE, ControlPort)


def node_log_path(directory: Path, name: str) -> Path:
    """Return the log file of a simulated node."""
    return directory / "nodes" / f"{name}.log"
