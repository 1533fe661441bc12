"""The stream of changes to the replicated state.

Source: nomad v1.0.4, nomad/event_endpoint.go, nomad/structs/event.go.
"""

from collections.abc import Mapping

from swimnomad.nomad.api.agents import AgentMonitor
from swimnomad.nomad.api.fields import Int
from swimnomad.nomad.api.operations import Done, Read, operation


@operation("Event.Stream", None, is_stream=True)
class EventStream(Read[Done], frozen=True, kw_only=True):
    """Stream events from `index` onwards; `topics` maps each topic to keys, or `*` for all."""

    topics: Mapping[str, tuple[str, ...]] | None = None
    index: Int = 0


Streamed = AgentMonitor | EventStream
"""Requests whose response is an open-ended stream."""
