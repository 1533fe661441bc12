"""Resolution of duplicate node IDs, which result from copying a server's disk.

When Raft identifies servers by node ID, a copy believes it holds the original's vote, and the copy
of a sole voter would elect itself. So one of the two stays out of Raft (`StandAside`). It remains
in the gossip pool, logs instructions for the operator, and keeps checking. The rules are:

- If the log lists this server at another address, it has either moved or been copied. The server at
  that address is asked first, and keeps the ID if it claims it.
- If gossip shows another server with the same ID, that one is asked too. One of several voters
  takes precedence over a sole voter. Between two sole voters, the one with the longer uptime wins.
- If the other server does not respond, this one rejoins Raft. It assumes that it has missed writes
  and waits for a leader to send them.

A copy that has seen a sole voter never replaces it automatically. That would lose all writes since
the copy was made, so an operator must decide (`peers.json`). A copy that starts while the sole
voter is down is indistinguishable from a server that has moved, and becomes leader.
"""

from collections.abc import Callable
from typing import Final

from swimnomad.base.names import Address
from swimnomad.base.timers import SetTimer
from swimnomad.nomad.api.status import ServerIdentity
from swimnomad.nomad.config.tags import NO_ID, Server
from swimnomad.nomad.duties.admission import CLAIMANTS_MAX
from swimnomad.nomad.duties.messages import (
    AskIdentity,
    DutyEffect,
    DutyTimer,
    IdentityReported,
    Log,
)
from swimnomad.nomad.duties.view import Moment
from swimnomad.nomad.server_core.identity import former_entry
from swimnomad.protocol.raft.inputs import StandAside, TakePart
from swimnomad.protocol.serf.events import Status

INTERVAL: Final = 10.0
"""Seconds between checks of the other server with the same node ID."""
UNSURE: Final = "it is not known yet whether another server uses this one's node ID"


class Original:
    """Detects another running server with a stronger claim to this server's node ID."""

    def __init__(self, view: Moment, next_number: Callable[[], int]) -> None:
        self._view = view
        self._next_number = next_number
        self._asking: dict[int, Address] = {}
        self._asked: list[Address] = []
        """The addresses queried in the latest check."""
        self._answers: dict[Address, ServerIdentity] = {}
        self._at: Address | None = None
        """The possible address of the duplicate, or None if no duplicate is suspected."""
        self._name = ""
        """The name of the duplicate, once confirmed."""
        self._is_aside = False
        self._own_id = NO_ID

    def start(self) -> list[DutyEffect]:
        """Check at startup that this server's address matches the one in its log."""
        own = self._own
        if own is None:
            return []
        self._own_id = own.id
        if (former := former_entry(own, self._view.peers)) is None:
            return self._ask(own)
        self._at, self._is_aside = former.address, True
        return [StandAside(UNSURE), *self._ask(own)]

    def on_member(self, server: Server) -> list[DutyEffect]:
        """Start a check if gossip reports another server with this server's ID."""
        if server.id != self._own_id or server.name == self._view.own_name:
            return []
        return self.on_timer()

    def on_refused(self) -> list[DutyEffect]:
        """Check again after Raft rejects a sender, since a leader may have added this server."""
        return self.on_timer() if self._is_aside and self._name else []

    def on_timer(self) -> list[DutyEffect]:
        """Check whether the duplicate is running."""
        own = self._own
        return [] if own is None else self._ask(own)

    def on_identity(self, report: IdentityReported, now: float) -> list[DutyEffect]:
        """Record an identity response, and resolve the conflict once all have arrived."""
        at = self._asking.pop(report.number, None)
        if at is None:
            return []
        if report.identity is not None:
            self._answers[at] = report.identity
        own = self._own
        if self._asking or own is None:
            return []
        ours, is_alone = self._answers.pop(own.address, None), True
        for at, found in self._answers.items():
            if found.node_id != own.id or (ours is not None and found.instance == ours.instance):
                continue
            if self._is_aside or (ours is not None and _has_stronger_claim(found, ours)):
                self._at = at
                return self._stand_aside(found.name, now)
            is_alone = False
        if is_alone:
            effects = self._take_part(own, now)
            is_news = any(place not in self._asked for place in self._places(own))
            return effects + self._ask(own) if is_news else effects
        # Either the other server will yield, or both are about to become voters.
        return [SetTimer(DutyTimer.ORIGINAL, now + INTERVAL)]

    @property
    def _own(self) -> Server | None:
        return self._view.servers.get(self._view.own_name)

    def _places(self, own: Server) -> list[Address]:
        """Return the addresses of other servers that may have this server's ID."""
        called = [] if own.id == NO_ID else self._view.called(own.id)[:CLAIMANTS_MAX]
        seen = [other.address for other in called if other.status is Status.ALIVE]
        found = dict.fromkeys(seen if self._at is None else (self._at, *seen))
        found.pop(own.address, None)
        return list(found)

    def _ask(self, own: Server) -> list[DutyEffect]:
        places = self._places(own)
        if self._asking or not places:
            return []
        self._answers.clear()
        self._asked = places
        self._asking = {self._next_number(): each for each in (*places, own.address)}
        return [AskIdentity(number, each) for number, each in self._asking.items()]

    def _stand_aside(self, name: str, now: float) -> list[DutyEffect]:
        again = SetTimer(DutyTimer.ORIGINAL, now + INTERVAL)
        if self._is_aside and self._name:
            return [again]
        self._is_aside, self._name = True, name
        who = f"{name} ({self._at})"
        text = (
            f"{who} has the same node ID as this server, probably because of a copied disk: "
            "this server will stay out of Raft. To add it to the region, stop it, move "
            "`server` out of its data directory, and start it again"
        )
        aside = StandAside(f"{who} runs with the node ID of this server", is_copy=True)
        return [Log("error", text), aside, again]

    def _take_part(self, own: Server, now: float) -> list[DutyEffect]:
        was_aside, self._is_aside = self._is_aside, False
        if not self._name or any(peer.address == own.address for peer in self._view.peers):
            self._at = None
            return [TakePart()] if was_aside else []
        again = SetTimer(DutyTimer.ORIGINAL, now + INTERVAL)
        if not was_aside:
            return [again]
        text = (
            f"{self._name} ({self._at}), which has the same node ID as this server, is not "
            "responding. If it is permanently gone, remove it with `force-leave` so that "
            "this server can replace it"
        )
        return [Log("warn", text), TakePart(), again]


def _has_stronger_claim(found: ServerIdentity, ours: ServerIdentity) -> bool:
    """Return whether the other server has the stronger claim to the shared node ID."""
    if not ours.node_id:
        return True  # This server is already known to be a copy.
    theirs, own = min(found.voters, 2), min(ours.voters, 2)
    if theirs != own or own != 1:
        return theirs > own
    return (found.started, found.name) < (ours.started, ours.name)
