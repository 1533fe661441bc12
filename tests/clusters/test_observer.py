"""Observer events derived from real agents' reports."""

from swimnomad.clusters.observing.observer import ClusterObserver, Leaders, TrafficCounter
from swimnomad.clusters.observing.source import AgentEvent, NodeNames
from swimnomad.protocol.cluster_events import LeadershipChanged, ViewChanged, fan_out, ignore


def test_paused_leader_counts_as_leader_until_another_is_elected() -> None:
    events = []
    leaders = Leaders(events.append)
    for server in "abc":
        leaders.named(0.0, server, "global", "a", 1)
    leaders.gone(1.0, "a")  # Paused; the others have not noticed yet.
    leaders.named(3.0, "b", "global", None, 1)
    leaders.named(3.1, "c", "global", None, 1)
    leaders.named(3.5, "b", "global", "b", 2)
    leaders.named(3.6, "c", "global", "b", 2)
    leaders.named(9.0, "a", "global", "a", 1)  # It resumes, unaware of the election.
    assert events == [
        LeadershipChanged(0.0, "a", 1, "global"),
        LeadershipChanged(3.1, None, 1, "global"),
        LeadershipChanged(3.5, "b", 2, "global"),
    ]


def test_leaders_are_tracked_per_region() -> None:
    events = []
    leaders = Leaders(events.append)
    leaders.named(0.0, "a", "north", "a", 1)
    leaders.named(0.1, "b", "south", "b", 7)
    leaders.gone(1.0, "a")
    assert events == [
        LeadershipChanged(0.0, "a", 1, "north"),
        LeadershipChanged(0.1, "b", 7, "south"),
        LeadershipChanged(1.0, None, 1, "north"),
    ]


def test_restarted_agent_traffic_is_counted_from_restart() -> None:
    traffic = TrafficCounter()
    traffic.set_baseline("a", {"sent.ping": 100, "sent.ping.bytes": 1000})
    traffic.add("a", {"sent.ping": 103, "sent.ping.bytes": 1030})
    assert traffic.take() == {"ping": (3, 30)}
    traffic.add("a", {"sent.ping": 2, "sent.ping.bytes": 20})
    assert traffic.take() == {"ping": (2, 20)}
    assert traffic.take() == {}


def test_unknown_nodes_are_reported_only_as_accusers() -> None:
    events = []
    names = {"s1.global": "node-1", "s2.global": "node-2"}
    observer = ClusterObserver(events.append, lambda _: "global")
    for event in (
        AgentEvent("node-suspected", node="s2.global", incarnation=3, accuser="who?"),
        AgentEvent("member-failed", node="stranger"),
        AgentEvent("of-a-later-version", node="s2.global"),
    ):
        observer.saw_event(1.0, "node-1", NodeNames(names.get, str).in_event(event))
    assert events == [ViewChanged(1.0, "node-1", "node-2", "suspect", 3, "who?")]


def test_several_observers_receive_the_same_events() -> None:
    first, second = [], []
    event = ViewChanged(1.0, "a", "b", "suspect", accuser="c")
    fan_out([first.append, second.append])(event)
    assert first == second == [event]
    assert fan_out([]) is ignore  # Backends then skip collecting events.


def test_bytes_that_follow_their_connection_attempt_are_in_the_next_sample():
    counter = TrafficCounter()
    counter.add("a", {"sent.push-pull": 1, "sent.push-pull.bytes": 0})
    assert counter.take() == {"push-pull": (1, 0)}
    counter.add("a", {"sent.push-pull": 1, "sent.push-pull.bytes": 500})
    assert counter.take() == {"push-pull": (0, 500)}
