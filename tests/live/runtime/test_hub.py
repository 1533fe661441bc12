"""The hub that distributes an agent's events."""

from swimnomad.live.runtime.hub import KEPT_MAX, EventHub
from swimnomad.nomad.process.events_lost import EventsLost
from swimnomad.protocol.swim.events import HealthChanged, SelfRefuted


async def test_late_subscribers_get_latest_retained_events() -> None:
    hub = EventHub()
    hub.keep(HealthChanged)
    hub.publish(SelfRefuted(1, "suspect", "b"))
    for score in range(KEPT_MAX + 1):
        hub.publish(HealthChanged(score))
    with hub.subscribe(recent=True) as recent, hub.subscribe() as usual:
        hub.publish(EventsLost(1))
    found = [event async for _, event in recent]
    assert found == [*(HealthChanged(score + 1) for score in range(KEPT_MAX)), EventsLost(1)]
    assert [event async for _, event in usual] == [EventsLost(1)]
