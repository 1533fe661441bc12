"""A member that looks like plain memberlist on the wire, with the interface of a `SerfNode`.

memberlist refuses a peer with Serf's version numbers, and would pass Serf's messages and state to
its application.
"""

from __future__ import annotations

import random

from msgspec.structs import replace

from swimnomad.protocol.serf.config import SerfConfig
from swimnomad.protocol.serf.delegate import SerfDelegate
from swimnomad.protocol.serf.inputs import (
    ChangeKeys,
    ForceLeave,
    SendQuery,
    SendUserEvent,
    SerfInput,
)
from swimnomad.protocol.serf.node import SerfNode
from swimnomad.protocol.swim.events import UserMessageReceived, UserStateReceived
from swimnomad.protocol.swim.node import SwimNode


class PlainNode(SerfNode):
    """Sends no user messages or user state, and ignores those of its peers.

    It has no metadata, unless `SetTags` gives it some.
    """

    __slots__ = ()

    def _make_swim(
        self, config: SerfConfig, rng: random.Random, delegate: SerfDelegate
    ) -> SwimNode:
        delegate.is_silent = True
        # A leave must not wait for an intent that is never sent.
        self._context.config = replace(config, broadcast_timeout=0.0)
        return SwimNode(config.swim, rng, delegate=delegate, keyring=self._keyring)

    def _on_other(self, incoming: SerfInput, now: float) -> None:
        if isinstance(incoming, (ChangeKeys, ForceLeave, SendQuery, SendUserEvent)):
            self._refuse(incoming, "this needs Serf, but the node runs plain memberlist")
        else:
            super()._on_other(incoming, now)

    def _on_user_message(self, event: UserMessageReceived, now: float) -> None:
        """Ignore a message of the peer's application."""

    def _on_user_state(self, event: UserStateReceived, now: float) -> None:
        """Ignore the state of the peer's application."""
