"""Two servers with one node ID, as copied disks have it: which of them takes no part in Raft.

Where Raft calls servers by their node IDs, a copied log says that the vote of the original is the
copy's own, and the copy of an only voter would elect itself. So one of the two takes no part
(`StandAside`). It stays a member of gossip, says in the log what to do, and asks again:

    the log has this server elsewhere   it has moved, or is a copy: the server there is asked first,
                                        and has the ID if it says so
    gossip knows another with the ID    it is asked, too. A voter among others has the ID, next an
                                        only voter; of two such the one that has run for longer
    the other is silent                 this server takes part, as one that has lost entries: it may
                                        have missed writes, and waits for a leader to send them

A copy that has met an only voter does not replace it, however long that is silent: this costs the
writes since the copy was made, which an operator has to decide (`peers.json`). A copy that starts
while the only voter is away cannot be told from a server that has moved, and leads.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from swimnomad.base.names import Address
from swimnomad.nomad.api.status import ServerIdentity
from swimnomad.nomad.config.tags import NO_ID, Server
from swimnomad.nomad.duties.admission import CLAIMANTS_MAX
from swimnomad.nomad.duties.messages import (
    AskIdentity,
    DutyEffect,
    DutyTimer,
    IdentityReported,
    Log,
    SetTimer,
)
from swimnomad.nomad.duties.view import Moment, own_former_address
from swimnomad.protocol.raft.inputs import StandAside, TakePart
from swimnomad.protocol.serf.events import Status

INTERVAL: Final = 10.0
"""Seconds until the other server is asked again."""
UNSURE: Final = "it is not known yet whether another server uses this one's node ID"


class Original:
    """Whether another server runs that has this one's node ID, and more right to it."""

    def __init__(self, view: Moment, next_number: Callable[[], int]) -> None:
        self._view = view
        self._next_number = next_number
        self._asking: dict[int, Address] = {}
        self._asked: list[Address] = []
        """The others that were asked last."""
        self._answers: dict[Address, ServerIdentity] = {}
        self._at: Address | None = None
        """Where the other is, or may be; None if there is no sign of one."""
        self._name = ""
        """Its name, once it was found to have the ID."""
        self._is_aside = False
        self._own_id = NO_ID

    def start(self) -> list[DutyEffect]:
        """The server is up: is it where its log says?"""
        own = self._own
        if own is None:
            return []
        self._own_id = own.id
        self._at = own_former_address(self._view.peers, own.id, own.address)
        if self._at is None:
            return self._ask(own)
        self._is_aside = True
        return [StandAside(UNSURE), *self._ask(own)]

    def on_member(self, server: Server) -> list[DutyEffect]:
        """Gossip has news of a server: does it go by this one's ID?"""
        if server.id != self._own_id or server.name == self._view.own_name:
            return []
        return self.on_timer()

    def on_refused(self) -> list[DutyEffect]:
        """Raft has refused somebody: a leader may have taken this server in by now."""
        return self.on_timer() if self._is_aside and self._name else []

    def on_timer(self) -> list[DutyEffect]:
        """Is it still there, or there again?"""
        own = self._own
        return [] if own is None else self._ask(own)

    def on_identity(self, report: IdentityReported, now: float) -> list[DutyEffect]:
        """The other answered, or this server itself, or nobody."""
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
            if self._is_aside or (ours is not None and _has_more_right(found, ours)):
                self._at = at
                return self._stand_aside(found.name, now)
            is_alone = False
        if is_alone:
            effects = self._take_part(own, now)
            is_news = any(place not in self._asked for place in self._places(own))
            return effects + self._ask(own) if is_news else effects
        # The other gives way, or both are about to become voters.
        return [SetTimer(DutyTimer.ORIGINAL, now + INTERVAL)]

    @property
    def _own(self) -> Server | None:
        return self._view.servers.get(self._view.own_name)

    def _places(self, own: Server) -> list[Address]:
        """Where others may be that have this server's ID."""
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
            f"{who} runs with the node ID of this server, as if one disk was a copy of the other: "
            "this server takes no part in Raft. To add it to the region, stop it, move the folder "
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
            f"{self._name} ({self._at}), which has the node ID of this server, does not answer any "
            "more. If it is gone for good, take it out of the region with `force-leave`, and the "
            "leader lets this server take its place"
        )
        return [Log("warn", text), TakePart(), again]


def _has_more_right(found: ServerIdentity, ours: ServerIdentity) -> bool:
    """Whether another server keeps the node ID that both have."""
    if not ours.node_id:
        return True  # this one is known to be a copy
    theirs, own = min(found.voters, 2), min(ours.voters, 2)
    if theirs != own or own != 1:
        return theirs > own
    return (found.started, found.name) < (ours.started, ours.name)
