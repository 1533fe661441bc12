"""Says why a packet of a journal was never read, from the faults that the journal records."""

from bisect import bisect_right
from collections.abc import Iterator
from operator import itemgetter

from swimnomad.base.faults import Transport
from swimnomad.base.names import Address
from swimnomad.base.values import Value

PROCESS_STATES = {
    "kill": "lost: {} is killed",
    "stop": "lost: {} has stopped",
    "pause": "not read: {} is paused",
    "starve": "not read: {} is starved",
    "limit-cpu": "not read: {} is short of CPU",
    "resume": "",
    "feed": "",
    "boot": "",
}
"""The faults that change the state of a process, each with its effect on a packet."""
_PLACES = {
    "link": "lost on the network link",
    "writer": "lost: the sender had no idle TCP writer",
    "dial": "lost: the sender could not connect",
}
"""The places at which the network reports a loss that no fault of a node has caused."""


class LinkRule(Value, frozen=True):
    """The fields of a journal's `LinkFault` that can explain a loss."""

    hosts: tuple[str, ...]
    direction: str
    transport: str
    blocked: bool
    loss: float
    burst: object = None
    bandwidth: object = None
    mtu: int = 0
    held: bool = False


class Machine:
    """A node at one address, with its link faults and the history of its process."""

    def __init__(self, name: str, address: Address) -> None:
        self.name, self.address = name, address
        self.faults: dict[str, LinkRule] = {}
        self._states: list[tuple[float, str]] = []
        self.booted_at = 0.0
        self.packets: Transport = "udp"
        """The transport of its probes and gossip."""

    @property
    def absence(self) -> str:
        """Why no process is listening at its address now; empty if one is."""
        problem = self._states[-1][1] if self._states else ""
        return problem if problem.startswith("lost") else ""

    def note_state(self, time: float, problem: str) -> None:
        """Record what happens to a packet that arrives from now on."""
        self._states.append((time, problem.format(self.name)))

    def state_problem(self, sent: float) -> str:
        """Return the fault of the process at the time of sending, or else its next fault."""
        current = max(bisect_right(self._states, sent, key=itemgetter(0)) - 1, 0)
        return next((problem for _, problem in self._states[current : current + 2] if problem), "")

    def matching(
        self, transport: Transport, peer: Machine, *, inbound: bool
    ) -> Iterator[tuple[str, LinkRule]]:
        """Yield the faults on the traffic with a peer, each with the ID of its step."""
        directions = ("in" if inbound else "out", "both")
        transports = (transport, "both")
        for name, fault in self.faults.items():
            is_on_link = not fault.hosts or peer.address.host in fault.hosts
            if is_on_link and fault.direction in directions and fault.transport in transports:
                yield name.rpartition(".")[0] or name, fault


def blockage(sender: Machine, receiver: Machine, transport: Transport) -> str:
    """Return the fault that stops all packets on a link now, or an empty string."""
    ways = [(sender, receiver)]
    if transport == "tcp":  # The handshake needs both directions.
        ways.append((receiver, sender))
    for source, target in ways:
        for step, fault in (
            *source.matching(transport, target, inbound=False),
            *target.matching(transport, source, inbound=True),
        ):
            if fault.blocked:
                return f"lost: the link is blocked ({step})"
            if fault.held:
                return f"held by a fault ({step})"
    return ""


def loss_reason(where: str, node: Machine, peer: Machine) -> str:
    """Return the reason for a `datagram-lost` line of a node.

    If several of its faults drop packets at random, the journal does not say which one did.
    """
    is_dialed = node.packets == "tcp" and where != "writer"
    if is_dialed and (cause := blockage(node, peer, "tcp") or peer.absence):
        return cause  # The network reports only that the connection has failed.
    if where in _PLACES:
        return _PLACES[where]
    faults = list(node.matching("udp", peer, inbound=where == "in"))
    if blocking := [step for step, fault in faults if fault.blocked]:
        return f"lost: the link is blocked ({blocking[0]})"
    causes = [f"{cause} ({step})" for step, fault in faults if (cause := _cause(fault))]
    return f"lost: {' or '.join(causes)}" if causes else "lost"


def _cause(fault: LinkRule) -> str:
    if fault.loss or fault.burst:
        return "packet loss"
    if fault.mtu:
        return f"larger than the MTU of {fault.mtu} bytes"
    return "the link's queue is full" if fault.bandwidth else ""
