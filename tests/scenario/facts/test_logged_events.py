"""The user events of nodes that report only an event's name, as real Serf agents do."""

import pytest

from swimnomad.scenario.facts.messages import EventTooOld, MessageArrived, MessageSent
from tests.scenario.feed import Feed


@pytest.fixture
def feed():
    return Feed("abc")


def send(feed, now, senders="a"):
    feed.emit(MessageSent(now, "event", "deploy", tuple(senders)))


def arrive(feed, now, nodes):
    for node in nodes:
        feed.emit(MessageArrived(now, "event", "deploy", node))


def losses(feed):
    return feed.facts.deliveries.losses("deploy", "abc", 512)


def test_replay_does_not_make_up_for_a_later_loss(feed):
    send(feed, 1.0)
    arrive(feed, 1.1, "abc")
    arrive(feed, 5.0, "c")
    send(feed, 9.0)
    arrive(feed, 9.1, "ab")
    assert losses(feed) == {"c": {"unknown": 1}}


def test_each_sender_of_a_step_has_sent_an_event(feed):
    send(feed, 1.0, "ab")
    arrive(feed, 1.1, "aabbc")
    assert losses(feed) == {"c": {"unknown": 1}}


def test_later_events_do_not_hide_the_delay_of_an_earlier_one(feed):
    for now in (1.0, 11.0, 21.0):
        send(feed, now)
        arrive(feed, now, "ab")
    arrive(feed, 22.0, "ccc")
    assert max(feed.facts.deliveries.by_name["deploy"].delays) == 21.0


def test_delay_starts_again_once_a_node_has_all_events(feed):
    for now in (1.0, 11.0):
        send(feed, now)
        arrive(feed, now + 0.5, "abc")
    assert max(feed.facts.deliveries.by_name["deploy"].delays) == 0.5


def test_only_missing_events_count_as_too_old(feed):
    for now in (1.0, 2.0, 3.0):
        send(feed, now)
        arrive(feed, now, "ab")
    for node in "bcc":
        feed.emit(EventTooOld(4.0, node, "deploy", 1))
    assert losses(feed) == {"c": {"too-old": 1, "unknown": 2}}
