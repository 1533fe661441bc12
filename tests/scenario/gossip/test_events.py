"""Results count the user events that were lost or delivered twice, and explain query replies."""

import json
import re
from collections import Counter

import anyio
import pytest

import swimnomad
from swimnomad.scenario.facts.messages import MessageArrived
from tests.scenario.gossip.runs import burst, converged, run, text_of

DELIVERED = ["event-delivered: deploy"]


def counted_run(*arguments, **options):
    """Return a result, and how many user events each node was handed."""
    received = Counter()

    def count(event):
        if isinstance(event, MessageArrived):
            received[event.node] += 1

    return run(*arguments, watched_by=count, **options), received


@pytest.mark.slow
def test_burst_that_overruns_the_event_buffer_fails_with_the_count_and_the_reason():
    result, received = counted_run(converged(10), burst(1000), seconds=80, expect=DELIVERED)
    missed = [1000 - count for node, count in received.items() if node != "node-1"]
    # Nine real Serf agents missed 202 to 278 of these events.
    assert len(missed) == 9
    assert all(150 < count < 400 for count in missed)
    (delivery,), (check,) = result.user_events, result.checks
    assert (delivery.sent, delivery.lost, delivery.replayed) == (1000, sum(missed), 0)
    assert delivery.lost_reasons == {"too-old": result.events_lost}
    assert not check.passed
    assert check.measured == (
        f"9 nodes missed {min(missed)} to {max(missed)} of 1,000 deploy events, "
        "because newer events had filled Serf's event buffer of 512"
    )
    assert result.headline.startswith(check.measured)
    assert result.dropped_messages.keys() == {"too-old"}


def test_check_covers_every_event_of_a_name():
    result = run(
        converged(4),
        "at: 1s, event: {name: deploy, target: node-1, payload: a}",
        "at: 3s, partition: node-4",
        "at: 4s, event: {name: deploy, target: node-1, payload: b}",
        seconds=6,
        expect=DELIVERED,
    )
    assert not result.passed
    assert result.checks[0].measured.startswith("node-4 missed 1 of 2 deploy events")
    assert result.user_events[0].lost_reasons == {"not-arrived": 1}


def test_result_escapes_an_event_name_that_is_not_utf8():
    async def main(name):
        async with swimnomad.join(["node-1"], wait=False) as member:
            await anyio.sleep(1)
            await member.broadcast("grüß" if name == "node-1" else "caf\udce9")
            await anyio.sleep_forever()

    with swimnomad.Simulation(2, app=main) as sim:
        sim.run("5s")
        result = sim.result()
    events = json.loads(result.to_json())["user_events"]
    assert {event["name"]: event["lost"] for event in events} == {"grüß": 0, r"caf\udce9": 0}


def test_limit_of_the_check_counts_from_the_end_of_a_loop():
    expect = ["event-delivered: deploy, within: 2s"]
    result, received = counted_run(converged(5), burst(20, "1s", 10), expect=expect)
    assert result.passed
    assert list(received.values()) == [20] * 5
    assert (result.events_lost, result.events_replayed) == (0, 0)
    assert "all 20 deploy events reached all 5 nodes" in text_of(result).lower()


def test_new_node_need_not_get_earlier_events():
    result = run(
        converged(3), burst(3, "1s", 10), "at: 10s, start: late", seconds=20, expect=DELIVERED
    )
    assert (result.passed, result.events_lost) == (True, 0)


def test_event_is_lost_to_a_node_that_was_down():
    result = run(
        converged(4),
        "at: 1s, kill: node-4",
        "at: 2s, event: {name: deploy, target: node-1}",
        "at: 20s, restart: {target: node-4, data: empty}",
        seconds=90,
        expect=DELIVERED,
    )
    assert result.user_events[0].lost_reasons == {"restart": 1}
    assert result.checks[0].measured == (
        "event deploy did not reach node-4, because a node was down or restarted"
    )


def test_equal_events_from_two_nodes_at_once_are_merged():
    event = "at: 1s, event: {name: deploy, target: node-%d}"
    result = run(converged(4), event % 1, event % 2, seconds=10, expect=DELIVERED)
    assert not result.passed
    assert result.user_events[0].lost_reasons == {"merged": 4}


def test_run_without_events_has_no_event_figures():
    result = run(converged(3), seconds=2)
    assert (result.user_events, result.events_lost, result.events_replayed) == ((), None, None)


@pytest.mark.parametrize(
    ("restart", "replayed"),
    [
        ({"data": "empty", "join": False}, 3),
        ({"data": "empty"}, 0),
        ({"join": False}, 0),
        (None, 0),
    ],
    ids=["no data, no join", "no data, join", "snapshot", "new node"],
)
def test_old_events_are_replayed_as_on_real_serf(restart, replayed):
    with swimnomad.Cluster(3, product="serf") as cluster:
        for payload in "123":
            cluster.event("deploy", payload=payload, target="node-1")
            cluster.run("1s")
        cluster.kill("node-2")
        cluster.run("15s")
        before = len(cluster.events("user-event"))
        if restart is None:
            cluster.start(1)
        else:
            cluster.restart("node-2", **restart)
        cluster.run("3m")
        assert len(cluster.events("user-event")) - before == replayed
        result = cluster.result()
    assert (result.events_replayed, result.events_lost) == (replayed, 0)
    # A replay is not timed as a first delivery.
    assert re.search(r"events reached (all )?3 nodes within [\d.]+ ms", text_of(result))
    assert ("node-2 received 3 deploy events again" in text_of(result)) == bool(replayed)


def query_across_a_broken_link(relay):
    return run(
        converged(10),
        "at: 1s, partition: {side: node-1, against: node-7}",
        f"at: 5s, query: {{name: task, target: node-1, relay: {relay}}}",
        expect=["query-answered: task"],
    )


def test_reply_without_a_direct_link_is_explained_and_the_advice_helps():
    result = query_across_a_broken_link(relay=0)
    (check,) = result.checks
    assert not check.passed
    assert "that link was blocked; a higher `relay`" in check.measured
    assert "duration" not in check.measured
    assert result.headline.startswith("Query task got replies from 9 nodes but not node-7")
    assert query_across_a_broken_link(relay=3).passed


def test_relay_is_not_advised_for_an_isolated_node():
    steps = "at: 1s, partition: node-7", "at: 2s, query: {name: task, target: node-1}"
    (check,) = run(converged(10), *steps, expect=["query-answered: task"]).checks
    assert check.measured == "query task did not get replies from node-7"
