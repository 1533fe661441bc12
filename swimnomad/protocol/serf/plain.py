"""A member that looks like plain memberlist on the wire, with the interface of a `SerfNode`.

memberlist refuses a peer with Serf's version numbers, and would pass Serf's messages and state to
its application.
"""

import random
from typing import TYPE_CHECKING, ClassVar

from msgspec.structs import replace

from swimnomad.base.timers import TimerFired
from swimnomad.protocol.serf.config import SerfConfig
from swimnomad.protocol.serf.delegate import SerfDelegate
from swimnomad.protocol.serf.inputs import (
    ChangeKeys,
    ForceLeave,
    LoadUpdates,
    SendQuery,
    SendUpdate,
    SendUserEvent,
    SerfInput,
    StartHeartbeats,
)
from swimnomad.protocol.serf.node import Handler, SerfNode
from swimnomad.protocol.serf.timers import HeartbeatTick
from swimnomad.protocol.swim.effects import Event
from swimnomad.protocol.swim.events import UserMessageReceived, UserStateReceived, UserStreamEnded
from swimnomad.protocol.swim.inputs import Leave, TimerSkipped
from swimnomad.protocol.swim.node import SwimNode

if TYPE_CHECKING:
    from swimnomad.protocol.serf.updates import Updates


class PlainNode(SerfNode):
    """Sends none of Serf's messages, and ignores those of its peers.

    With `SerfConfig.updates`, it carries an application's updates in their place.
    """

    speaks_serf: ClassVar[bool] = False
    __slots__ = ()

    def _make_swim(
        self, config: SerfConfig, rng: random.Random, delegate: SerfDelegate
    ) -> SwimNode:
        delegate.is_silent = True
        # A leave must not wait for an intent that is never sent.
        self._context.config = replace(config, broadcast_timeout=0.0)
        swim = SwimNode(
            config.swim,
            rng,
            delegate=delegate,
            keyring=self._keyring,
            compresses_user_data=config.updates is None,
        )
        if config.updates is not None:
            from swimnomad.protocol.serf.updates import Updates

            self.updates = Updates(self._context, swim, config.updates, delegate.duplicates)
            delegate.carry(self.updates)
        return swim

    def _handlers_of_user_data(self) -> dict[type[Event], Handler]:
        if (updates := self.updates) is None:
            return {UserMessageReceived: _ignore, UserStateReceived: _ignore}
        return {
            UserMessageReceived: updates.on_message,
            UserStateReceived: lambda event, _: updates.on_state(event.state),
            UserStreamEnded: updates.on_stream_ended,
        }

    def _on_other(self, incoming: SerfInput, now: float) -> None:
        if isinstance(incoming, (ChangeKeys, ForceLeave, SendQuery, SendUserEvent)):
            self._refuse(incoming, "this needs Serf, but the node runs plain memberlist")
        elif self.updates is None:
            super()._on_other(incoming, now)
        else:
            self._on_other_with(self.updates, incoming, now)

    def _on_other_with(self, updates: Updates, incoming: SerfInput, now: float) -> None:
        match incoming:
            case TimerFired(HeartbeatTick()):
                updates.on_heartbeat_tick(now)
            case TimerSkipped(HeartbeatTick()):
                updates.skip_heartbeats(now)
            case SendUpdate(update):
                updates.send(update)
            case LoadUpdates(known):
                updates.load(known)
            case StartHeartbeats():
                updates.start_heartbeats(incoming, now)
            case _:
                if isinstance(incoming, Leave):
                    updates.leave_ring(now)
                super()._on_other(incoming, now)


def _ignore(event: Event, now: float) -> None:
    """Ignore a message or the state of the peer's application."""
