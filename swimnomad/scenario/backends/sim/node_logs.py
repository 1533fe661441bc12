"""The log lines that real memberlist and Serf would write for the events of simulated nodes.

A line appears only where upstream logs one: a refused TCP ping and a suspicion learnt by gossip
leave no trace. Routine debug lines, such as one per connection, are omitted.

Source: memberlist v0.5.1, state.go, net.go, memberlist.go; Serf v0.10.1, serf/serf.go.
"""

import re
from collections.abc import Callable, Iterable, Iterator
from datetime import timedelta

from swimnomad.base.names import Address, Stream, host_of_ip
from swimnomad.base.texts import printable
from swimnomad.base.values import Value
from swimnomad.protocol.serf import events as serf
from swimnomad.protocol.serf.node import SerfNode
from swimnomad.protocol.swim import events as swim
from swimnomad.protocol.swim import remarks
from swimnomad.sim.clock import EPOCH
from swimnomad.sim.streams import EPHEMERAL_PORT
from swimnomad.sim.world import World

BANNER = "==> Simulated Serf agent running!"
APP_BANNER = "==> Simulated application running!"
_Line = tuple[str, str]
"""A level and a message."""
_MEMBER_EVENTS = {
    serf.MemberJoined: "EventMemberJoin",
    serf.MemberFailed: "EventMemberFailed",
    serf.MemberLeft: "EventMemberLeave",
}
_WRONG_LABEL = re.compile(r"label b'(.*)' is not ours")
_UNEXPECTED_PING = re.compile(r"ping for '(.*)'")
_UNDECRYPTABLE = ("No installed keys", "Unsupported encryption", "Payload is too small")


class NodeLogs:
    """Passes each node's log lines to `write`, together with the node's name."""

    def __init__(self, write: Callable[[str, str], None]) -> None:
        self._write = write
        self._world: World
        self._processes: dict[str, _Process] = {}
        self._early: set[str] = set()
        """The nodes whose application has logged before its first member started."""

    def watch(self, world: World) -> None:
        """Log the events and diagnostics of a world."""
        self._world = world
        world.observers.append(lambda _now, node, event: self.note(node, event))
        world.remark_observers.append(lambda _now, node, remark: self.note(node, remark))

    def note_start(self, node: str, core: SerfNode, product: str = "") -> None:
        """Log that a process is about to boot, and which product it simulates."""
        self._processes[node] = _Process(self._world, node, core)
        if node not in self._early:
            self._write(node, BANNER)
        self._early.discard(node)
        self._write(node, f"    Node name: '{printable(core.name)}'")
        if product:
            self._write(node, f"    Simulated product: {product}")
        self._log(node, "INFO", "agent: Serf agent starting")

    def note_app(self, node: str, level: str, text: str) -> None:
        """Log a line of a node's application."""
        if node not in self._processes and node not in self._early:
            self._early.add(node)
            self._write(node, APP_BANNER)
        self._log(node, level, text)

    def note_leave(self, nodes: Iterable[str]) -> None:
        """Log that nodes were asked to leave."""
        for node in nodes:
            if node in self._processes:
                self._log(node, "INFO", "agent: requesting graceful leave from Serf")

    def note(self, node: str, event: Value) -> None:
        """Log an event or a diagnostic, if upstream has a line for it."""
        if process := self._processes.get(node):
            for level, text in process.lines(event):
                self._log(node, level, text)

    def _log(self, node: str, level: str, text: str) -> None:
        time = EPOCH + timedelta(seconds=self._world.hosts[node].clock_time)
        stamp = time.isoformat(timespec="milliseconds").replace("+00:00", "Z")
        self._write(node, f"{stamp} [{level}] {printable(text)}")  # Corruption garbles names.


class _Process:
    """Words the events of one process."""

    def __init__(self, world: World, node: str, core: SerfNode) -> None:
        self._host = world.hosts[node]
        self._core = core
        self._departed: set[str] = set()
        """The members that have failed or left."""
        self._was_connected = False
        """Whether the last connection that timed out had been established."""

    def lines(self, event: Value) -> Iterator[_Line]:
        """Yield the lines for an event or a diagnostic."""
        if isinstance(event, serf.MemberEvent):
            yield from self._member_lines(event)
        elif isinstance(event, remarks.Remark):
            yield from self._probe_lines(event)
            yield from self._join_lines(event)
        elif isinstance(event, swim.InputDropped):
            yield from _drop_lines(event)
        else:
            yield from self._claim_lines(event)

    def _member_lines(self, event: serf.MemberEvent) -> Iterator[_Line]:
        name, host = event.member.name, host_of_ip(event.member.ip)
        if isinstance(event, serf.MemberFailed | serf.MemberLeft):
            self._departed.add(name)
        elif isinstance(event, serf.MemberJoined):
            self._departed.discard(name)
        if title := _MEMBER_EVENTS.get(type(event)):
            forced = " (forced)" if isinstance(event, serf.MemberLeft) and event.forced else ""
            yield "INFO", f"serf: {title}{forced}: {name} {host}"
        elif isinstance(event, serf.MemberReaped):
            yield "INFO", f"serf: EventMemberReap: {name}"
        else:
            yield "INFO", f"serf: EventMemberUpdate: {name}"

    def _probe_lines(self, remark: remarks.Remark) -> Iterator[_Line]:
        fallback = "memberlist: Failed fallback TCP ping:"
        match remark:
            case remarks.DirectPingTimedOut(node):
                yield "DEBUG", f"memberlist: Failed UDP ping: {node} (timeout reached)"
            # Upstream logs a failed TCP ping only if the connection was established.
            case remarks.StreamPingFailed(address, reason):
                if not (error := self._go_error(address, reason)).startswith("dial"):
                    yield "ERR", f"{fallback} {error}"
            case remarks.ProbeFailed(node, stream):
                if stream is not None and self._is_connected(stream):
                    peer = self._host.streams[stream].remote
                    yield "ERR", f"{fallback} {self._read_error(peer, 'i/o timeout')}"
                yield "INFO", f"memberlist: Suspect {node} has failed, no acks received"
            case remarks.StreamOnlyContact(node):
                text = f"Was able to connect to {node} over TCP but UDP probes failed"
                yield "WARN", f"memberlist: {text}, network may be misconfigured"
            # With time left, the suspicion was ended by a peer's message, not by the timer.
            case remarks.SuspicionEnded(node, confirmations, left, "failed") if not left:
                text = f"Marking {node} as failed, suspect timeout reached"
                yield "INFO", f"memberlist: {text} ({confirmations} peer confirmations)"
            case _:
                pass

    def _join_lines(self, remark: remarks.Remark) -> Iterator[_Line]:
        match remark:
            case remarks.StreamTimedOut(stream):
                self._was_connected = self._is_connected(stream)
            case remarks.JoinAttempted(operation, target) if operation < 0:
                if target.name in self._departed:
                    yield "INFO", f"serf: attempting reconnect to {target.name} {target.address}"
                else:
                    text = "Attempting re-join to previously known node"
                    yield "INFO", f"serf: {text}: {target.name}: {target.address}"
            case remarks.JoinAttemptFailed(target, reason):
                error = self._go_error(target.address, reason)
                yield "DEBUG", f"memberlist: Failed to join {target.address}: {error}"
            case remarks.AddressUpdated(node, old, new):
                text = f"Updating address for left or failed node {node} from {old} to {new}"
                yield "INFO", f"memberlist: {text}"
            case _:
                pass

    def _claim_lines(self, event: Value) -> Iterator[_Line]:
        match event:
            case swim.SelfRefuted(claim="alive"):
                yield "WARN", "memberlist: Refuting an alive message"
            case swim.SelfRefuted(_, claim, accuser):
                yield "WARN", f"memberlist: Refuting a {claim} message (from: {accuser})"
            case swim.ExchangeFailed(peer, reason):
                yield "ERR", f"memberlist: {self._exchange_error(peer, reason)}"
            case serf.NameConflict():
                yield from self._conflict_lines(event)
            case serf.NameVoteFinished(matching, answers, is_lost=True):
                tally = f"[{matching} / {answers}]"
                yield "WARN", f"serf: minority in name conflict resolution, quiting {tally}"
            case serf.NameVoteFinished(matching, answers):
                yield "INFO", f"serf: majority in name conflict resolution [{matching} / {answers}]"
            case serf.QueueTooLong(queue, depth, dropped):
                text = f"serf: {queue.capitalize()} queue depth"
                if depth >= self._core.config.queue_depth_warning:
                    yield "WARN", f"{text}: {depth}"
                if dropped:
                    yield (
                        "WARN",
                        f"{text} ({depth}) exceeds limit ({depth - dropped}), dropping messages!",
                    )
            case serf.RejoinFinished(None):
                yield "WARN", "serf: Failed to re-join any previously known node"
            case serf.RejoinFinished(by) if by is not None:
                yield "INFO", f"serf: Re-joined to previously known node: {by.name}: {by.address}"
            case _:
                pass

    def _conflict_lines(self, event: serf.NameConflict) -> Iterator[_Line]:
        name, mine, theirs = event.name, event.existing, event.other
        entry = self._core.swim.table.get(name)
        state = 0 if entry is None else int(entry.state)
        text = f"Conflicting address for {name}. Mine: {mine} Theirs: {theirs} Old state: {state}"
        yield "ERR", f"memberlist: {text}"
        if event.is_ours:
            text = f"Node name conflicts with another node at {theirs}. Names must be unique!"
            yield "ERR", f"serf: {text} (Resolution enabled: true)"
        else:
            yield "WARN", f"serf: Name conflict for '{name}' both {mine} and {theirs} are claiming"

    def _exchange_error(self, peer: Address, reason: str) -> str:
        for member in self._core.members.values():
            if Address(host_of_ip(member.ip), member.port) == peer:
                return f"Push/Pull with {member.name} failed: {self._go_error(peer, reason)}"
        return f"Failed push/pull merge: {reason} from={peer}"

    def _is_connected(self, stream: Stream) -> bool:
        end = self._host.streams.get(stream)
        return end is not None and end.peer is not None

    def _go_error(self, peer: Address, reason: str) -> str:
        """Word the failure of a TCP request as Go's `net` package does."""
        if reason == "connection refused":
            return f"dial tcp {peer}: connect: connection refused"
        if reason == "i/o timeout" and self._was_connected:
            return self._read_error(peer, reason)
        if reason in ("i/o timeout", "connection timed out"):
            return f"dial tcp {peer}: i/o timeout"
        if reason == "connection reset by peer":
            return self._read_error(peer, f"read: {reason}")
        return "EOF" if reason == "the peer closed the stream too early" else reason

    def _read_error(self, peer: Address, reason: str) -> str:
        return f"read tcp {self._host.address.host}:{EPHEMERAL_PORT}->{peer}: {reason}"


def _drop_lines(event: swim.InputDropped) -> Iterator[_Line]:
    reason, source = event.reason, f"from={event.source}"
    is_packet = event.kind == "datagram"
    if label := _WRONG_LABEL.fullmatch(reason):
        what = "packet" if is_packet else "stream"
        yield "ERR", f'memberlist: discarding {what} with unacceptable label "{label[1]}": {source}'
    elif ping := _UNEXPECTED_PING.fullmatch(reason):
        name = ping[1] if event.source.port >= EPHEMERAL_PORT else f"'{ping[1]}'"
        yield "WARN", f"memberlist: Got ping for unexpected node {name} {source}"
    elif is_packet and reason.startswith(_UNDECRYPTABLE):
        yield "ERR", f"memberlist: Decrypt packet failed: {reason} {source}"
    elif is_packet and reason == "wrong CRC":
        yield "WARN", "memberlist: Got invalid checksum for UDP packet"
    elif event.kind in ("stream", "timeout"):
        yield "ERR", f"memberlist: failed to receive: {reason} {source}"
    elif is_packet or event.kind == "message":
        yield "ERR", f"memberlist: Failed to decode message: {reason} {source}"
