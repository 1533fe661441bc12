"""Log lines for gossip events and network problems.

The wording is that of memberlist v0.5 and Serf v0.9. Messages that may repeat, or that unknown
senders can cause, are logged once per cause and interval.
"""

from collections.abc import Callable, Mapping
from typing import Any

from swimnomad.base.names import Address, host_of_ip
from swimnomad.base.values import Value
from swimnomad.live.gossip.counters import (
    AcceptFailed,
    DatagramDropped,
    ReceiveFailed,
    SendFailed,
    StreamRefused,
)
from swimnomad.live.gossip.endpoint import GossipEndpoint
from swimnomad.live.logs.log import Level, LogWriter
from swimnomad.live.runtime.throttle import HostileLog, Throttle, suppressed
from swimnomad.nomad.config.tags import Server
from swimnomad.nomad.gossip.peers import NonServerSeen, ServerAdded, ServerRemoved
from swimnomad.protocol.serf import events as serf
from swimnomad.protocol.swim.events import (
    ExchangeFailed,
    HealthChanged,
    InputDropped,
    NodeSuspected,
    SelfRefuted,
)
from swimnomad.protocol.swim.node import SwimNode
from swimnomad.protocol.swim.remarks import BroadcastsDropped, PublicWithoutKey, StreamOnlyContact

MODULE = "nomad"
TROUBLE_INTERVAL = 60.0
"""Seconds until a problem with the same cause is logged again."""
CAUSES_MAX = 32
"""Maximum causes logged separately per kind of problem, since half a pool may be unreachable."""
_SERF_SOURCE = "the pool"
_LINES: Mapping[type[Value], tuple[Level, str, str]] = {
    ExchangeFailed: (Level.ERROR, "Push/Pull with {0.peer} failed: {0.reason}", ""),
    HealthChanged: (Level.DEBUG, "health score {0.score}", ""),
    PublicWithoutKey: (Level.WARN, "Binding to public address without encryption!", "address"),
    SelfRefuted: (Level.WARN, "Refuting a {0.claim} message (from: {0.accuser})", ""),
}
"""The log level, memberlist message and extra field for events that are always logged."""
_TROUBLE: Mapping[type[Value], tuple[Level, str, str]] = {
    AcceptFailed: (Level.ERROR, "{0.reason}", "Error accepting TCP connection: {0.reason}"),
    DatagramDropped: (Level.WARN, "", "handler queue full, dropping message from={0.source}"),
    ReceiveFailed: (Level.ERROR, "{0.reason}", "Error reading UDP packet: {0.reason}"),
    SendFailed: (Level.ERROR, "{0.to} {0.reason}", "Failed to send gossip to {0.to}: {0.reason}"),
    StreamRefused: (Level.WARN, "", "too many open connections, closing one from={0.source}"),
}
"""Level, cause and message for persistent problems, each logged once per interval."""


class EventLog:
    """Turns gossip events and diagnostics into log lines."""

    def __init__(self, name: str, write: LogWriter, now: Callable[[], float]) -> None:
        """Create the event log for member `name`; `now` reads the node's clock."""
        self._name = name
        self._write = write
        self._now = now
        self._hostile = HostileLog()
        self._throttles: dict[type[Value], Throttle] = {}
        self._writers: dict[type[Value], Callable[[Any], None]] = {
            serf.MemberJoined: lambda event: self._member("EventMemberJoin", event.member),
            serf.MemberLeft: self._left,
            serf.MemberFailed: lambda event: self._member("EventMemberFailed", event.member),
            serf.MemberUpdated: lambda event: self._name_only("EventMemberUpdate", event.member),
            serf.MemberReaped: lambda event: self._name_only("EventMemberReap", event.member),
            ServerAdded: lambda event: self._server("adding server", event.server),
            ServerRemoved: lambda event: self._server("removing server", event.server),
            NonServerSeen: lambda event: self._write(
                Level.WARN, MODULE, "non-server in gossip pool", member=event.name
            ),
            serf.NameConflict: self._conflict,
            serf.NameVoteFinished: self._voted,
            serf.KeyQueryAnswered: self._key_query,
            serf.RejoinFinished: self._rejoined,
            NodeSuspected: self._suspected,
            InputDropped: self._dropped,
            serf.MessageDropped: self._message_dropped,
            serf.QueueTooLong: self._queue_too_long,
            BroadcastsDropped: self._broadcasts_dropped,
            StreamOnlyContact: self._stream_only_contact,
        }

    def follow(self, endpoint: GossipEndpoint, swim: SwimNode) -> None:
        """Start logging the events and diagnostics of an endpoint and its core."""
        endpoint.hub.listen(self.note)
        endpoint.note_remark = self.note
        swim.set_remark_listener(self.note)

    def note(self, event: Value) -> None:
        """Log an event or a diagnostic, if it has a log line."""
        kind = type(event)
        if writer := self._writers.get(kind):
            writer(event)
        elif line := _LINES.get(kind):
            level, text, field = line
            pairs = {field: getattr(event, field)} if field else {}
            self._write(level, MODULE, f"memberlist: {text.format(event)}", **pairs)
        elif trouble := _TROUBLE.get(kind):
            level, cause, text = trouble
            self._trouble(event, cause.format(event), f"memberlist: {text.format(event)}", level)

    def _member(self, title: str, member: serf.Member) -> None:
        self._write(Level.INFO, MODULE, f"serf: {title}: {member.name} {host_of_ip(member.ip)}")

    def _name_only(self, title: str, member: serf.Member) -> None:
        self._write(Level.INFO, MODULE, f"serf: {title}: {member.name}")

    def _left(self, event: serf.MemberLeft) -> None:
        self._member(
            "EventMemberLeave (forced)" if event.forced else "EventMemberLeave", event.member
        )

    def _server(self, title: str, server: Server) -> None:
        text = f"{server.name} (Addr: {server.address}) (DC: {server.datacenter})"
        self._write(Level.INFO, MODULE, title, server=text)

    def _conflict(self, event: serf.NameConflict) -> None:
        self._write(
            Level.ERROR if event.is_ours else Level.WARN,
            MODULE,
            f"serf: Name conflict for '{event.name}' both {event.existing} and {event.other} "
            "are claiming",
        )

    def _voted(self, event: serf.NameVoteFinished) -> None:
        tally = f"[{event.matching} / {event.answers}]"
        if event.is_lost:
            text = f"serf: minority in name conflict resolution, quitting {tally}"
            self._write(Level.WARN, MODULE, text)
        else:
            self._write(Level.INFO, MODULE, f"serf: majority in name conflict resolution {tally}")

    def _rejoined(self, event: serf.RejoinFinished) -> None:
        if event.by is not None:
            known = f"{event.by.name}: {event.by.address}"
            self._write(Level.INFO, MODULE, f"serf: Re-joined to previously known node: {known}")
        else:
            text = "serf: Failed to re-join any previously known node"
            self._write(Level.WARN, MODULE, text, tried=event.tried)

    def _key_query(self, event: serf.KeyQueryAnswered) -> None:
        self._write(Level.INFO, MODULE, f"serf: Received {event.action} query", source=event.source)
        if event.error:
            self._write(Level.ERROR, MODULE, f"serf: {event.action} failed: {event.error}")

    def _suspected(self, event: NodeSuspected) -> None:
        # memberlist logs this only on the node whose probe failed, not on those that hear of it.
        if event.accuser == self._name:
            self._write(
                Level.INFO,
                MODULE,
                f"memberlist: Suspect {event.name} has failed, no acks received",
            )

    def _dropped(self, event: InputDropped) -> None:
        source: Address = event.source
        line = self._hostile.note(source.host, event.reason, self._now())
        if line is not None:
            self._write(Level.WARN, MODULE, f"memberlist: {line}")

    def _message_dropped(self, event: serf.MessageDropped) -> None:
        line = self._hostile.note(_SERF_SOURCE, event.reason, self._now())
        if line is not None:
            self._write(Level.WARN, MODULE, f"serf: {line}")

    def _trouble(
        self, event: Value, cause: str, text: str, level: Level = Level.WARN, **pairs: object
    ) -> None:
        """Log a potentially persistent problem, unless it was logged recently."""
        throttle = self._throttles.get(type(event))
        if throttle is None:
            throttle = self._throttles[type(event)] = Throttle(TROUBLE_INTERVAL, CAUSES_MAX)
        count = throttle.admit(cause, self._now())
        if count is not None:
            self._write(level, MODULE, text + suppressed(count), **pairs)

    def _queue_too_long(self, event: serf.QueueTooLong) -> None:
        queue = event.queue.capitalize()
        text = f"serf: {queue} queue depth: {event.depth}"
        if event.dropped:
            limit = event.depth - event.dropped
            text = (
                f"serf: {queue} queue depth ({event.depth}) exceeds limit ({limit}), "
                "dropping messages!"
            )
        self._trouble(event, f"{queue} {event.dropped > 0}", text)

    def _broadcasts_dropped(self, event: BroadcastsDropped) -> None:
        text = f"memberlist: broadcast queue exceeds limit ({event.limit}), dropping messages!"
        self._trouble(event, "", text, dropped=event.count)

    def _stream_only_contact(self, event: StreamOnlyContact) -> None:
        text = (
            f"memberlist: Was able to connect to {event.node} over TCP but UDP probes failed, "
            "network may be misconfigured"
        )
        self._trouble(event, event.node, text, address=event.address)
