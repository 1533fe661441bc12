"""Slow, restarting or unusual members must not look like a broken network."""

from contextlib import suppress
from functools import partial
from itertools import cycle

import pytest
import trio

from swimnomad.base.names import Address
from swimnomad.errors import UsageError
from swimnomad.protocol.wire.frames import StreamCodec, StreamSettings
from swimnomad.protocol.wire.keyring import Keyring
from swimnomad.protocol.wire.labels import label_header
from swimnomad.protocol.wire.messages import MessageType, NodeRecord, NodeState, PushPull
from swimnomad.protocol.wire.serf_bodies import MemberState
from swimnomad.protocol.wire.serf_messages import encode_serf
from swimnomad.tools.probe import streams
from swimnomad.tools.probe.losses import absences
from swimnomad.tools.probe.pinger import Pinger
from swimnomad.tools.probe.request import read_request
from swimnomad.tools.probe.result import ProbeResult
from swimnomad.tools.probe.survey import Attempt
from tests.tools.probe.fake_cluster import US, causes


@pytest.mark.parametrize("phase", [0.0, 0.4, 0.8])
@pytest.mark.parametrize("period", [1.05, 2.05])
def test_starved_member_is_unresponsive(cluster, period, phase):
    cluster.grow(4).lag = lambda name: (name == "n3") * ((phase - trio.current_time()) % period)
    result = cluster.probe()
    assert causes(result) == ["unresponsive n3"]
    assert "late" in result.findings[0].summary


@pytest.mark.parametrize(
    ("everywhere", "at_n3", "expected"),
    [
        (0.08, 0.08, ["packet-loss"]),
        (0.0, 0.5, ["unresponsive n3"]),
        (0.08, 0.5, ["packet-loss", "unresponsive n3"]),
    ],
)
def test_tcp_retransmissions_are_not_blamed_on_every_member(cluster, everywhere, at_n3, expected):
    cluster.lag = lambda name: cluster.random.random() < (at_n3 if name == "n3" else everywhere)
    result = cluster.probe(product="dskit", duration=60)
    assert sorted(set(causes(result))) == expected
    assert not any("not lost" in one.summary for one in result.findings)


@pytest.mark.parametrize(("product", "others"), [("dskit", []), ("serf", ["packet-loss"])])
def test_loss_next_to_a_broken_link_is_a_finding_only_over_udp(cluster, product, others):
    ends = {"n2", "n4"}
    cluster.loss = lambda a, b: 1 if {a, b} == ends else 0.2 * (a in ends and b != US)
    result = cluster.probe(product=product, duration=30)
    assert causes(result)[0] == "broken-link n2 n4"
    assert sorted({one.cause for one in result.findings[1:]}) == others
    assert any("not measured at n2 and n4" in note for note in result.notes) == (not others)


def test_stopped_dskit_member_does_not_hide_packet_loss(cluster):
    cluster.tcp["n5"] = "refused"
    cluster.loss = lambda *pair: 0 if US in pair else 1 if "n5" in pair else 0.1
    assert causes(cluster.probe(product="dskit", duration=30)) == ["unresponsive n5", "packet-loss"]


@pytest.mark.parametrize(
    ("peers", "expected"),
    [(["n2"], "broken-link n2 n4"), ([US, "n1", "n2", "n3"], "unresponsive n4")],
)
def test_dskit_link_is_tested_again_if_nacks_are_dropped(cluster, monkeypatch, peers, expected):
    deliver, is_dropped = Pinger._deliver, cycle([False, True, True, True])

    def drop_most_nacks(pinger, packet):
        if packet[0] != MessageType.NACK or not next(is_dropped):
            deliver(pinger, packet)

    monkeypatch.setattr(Pinger, "_deliver", drop_most_nacks)
    cluster.grow(4).cut(["n4"], peers)
    assert causes(cluster.probe(product="dskit")) == [expected]


def test_member_that_sends_a_nack_is_not_restarting(cluster):
    cluster.probe(product="dskit")
    survey = cluster.observed
    survey.members["n2"].pings = [Attempt(1), Attempt(7), Attempt(8, "ack")]
    survey.links = {("n4", "n2"): [Attempt(time, "nack") for time in (2, 3, 5, 6)]}
    assert absences(survey) == {"n2": [(1, 7)]}
    survey.links["n2", "n4"] = [Attempt(4, "nack")]
    assert absences(survey) == {}


@pytest.mark.parametrize("start", [0.2, 0.4])
def test_restart_is_not_packet_loss(cluster, start):
    cluster.loss = lambda *pair: "n3" in pair and start < trio.current_time() < start + 1.2
    assert causes(cluster.probe()) == []


@pytest.mark.parametrize("reply", ["silent", "closed", "unknown", "slow"])
def test_accepted_connection_is_not_blocked(cluster, reply):
    cluster.grow(3).tcp["n3"] = reply
    assert causes(cluster.probe()) == ["unresponsive n3"]


def test_advice_names_the_port_that_the_member_advertises(cluster):
    cluster.grow(3).tcp["n3"] = "timeout"
    assert "port 7946" in cluster.probe(product="consul").findings[0].advice[0]


def test_members_that_only_serf_remembers_are_reported_unless_they_left(cluster):
    state = MemberState(1, dict.fromkeys(["n1", "n2", "failed", "left"], 1), ("left",))
    cluster.grow(2).user_state = encode_serf(state)
    assert causes(cluster.probe()) == ["unresponsive failed"]


@pytest.mark.parametrize(("left", "expected"), [(("n3",), []), ((), ["unresponsive n3"])])
def test_failed_member_is_not_blamed_after_a_forced_leave(cluster, left, expected):
    state = MemberState(1, dict.fromkeys(["n1", "n2", "n3"], 1), left)
    cluster.grow(3).user_state = encode_serf(state)
    cluster.states["n3"] = NodeState.DEAD
    cluster.cut(["n3"], [US, "n1", "n2"])
    assert causes(cluster.probe()) == expected


def test_link_tested_in_one_direction_says_so(cluster):
    cluster.cut(["n3"], [US, "n2"])
    (finding,) = cluster.probe().findings
    assert finding.confidence == "medium"
    assert "Pings from n3 could not be tested" in finding.summary


def test_interrupt_keeps_the_measurements(cluster):
    def progress(_):
        if trio.current_time() > 30:
            raise KeyboardInterrupt

    cluster.grow(3).cut(["n2"], ["n3"])
    request = read_request([cluster.hosts["n1"]], product="serf", duration=600)
    result = ProbeResult(cluster.survey(request, progress), request)
    assert causes(result) == ["broken-link n2 n3"]
    assert result.notes[0].startswith("Interrupted after")


def lists_read(cluster):
    return sum(isinstance(one, PushPull) for *_, one in cluster.requests)


def test_slow_list_is_requested_once(cluster):
    cluster.tcp["n1"] = "slow"
    cluster.probe()
    assert lists_read(cluster) == 1


def test_unsupported_list_is_an_error_without_further_requests(cluster):
    cluster.tcp["n1"] = "unsupported"
    with pytest.raises(UsageError, match="cannot read the list"):
        cluster.probe()
    assert len(cluster.requests) == 1


@pytest.mark.slow
def test_large_cluster_is_asked_for_lists_at_its_own_interval(cluster):
    cluster.grow(33).probe(product="dskit", duration=75)  # 33 members exchange lists every 60 s.
    assert cluster.observed.rounds > 3
    assert lists_read(cluster) == 2 * 33


def test_labelled_acks_are_accepted_if_no_label_was_given(cluster, monkeypatch):
    deliver = Pinger._deliver
    monkeypatch.setattr(
        Pinger, "_deliver", lambda self, data: deliver(self, label_header(b"a") + data)
    )
    assert causes(cluster.probe(product="dskit")) == []


def test_pings_name_the_datacenter_of_the_member_that_replies(cluster):
    cluster.hosts = {"a.east": "198.18.0.1", "b.west": "198.18.0.2"}
    assert causes(cluster.probe("a.east")) == []
    pings = [(to.host, one) for _, to, one in cluster.requests if not isinstance(one, PushPull)]
    sent = {(host, one.source_node.partition(".")[2]) for host, one in pings}
    assert sent == {("198.18.0.1", "east"), ("198.18.0.2", "west")}


def test_label_template_is_rejected(tmp_path):
    path = tmp_path / "loki.yaml"
    path.write_text('memberlist: {cluster_label: "{{ .Release.Name }}"}')
    with pytest.raises(UsageError, match="rendered value"):
        read_request(["a"], config=path)
    assert read_request(["a"], config=path, label="blue").label == "blue"


@pytest.mark.slow
@pytest.mark.parametrize(("megabytes", "kind"), [(25, "ok"), (45, "unsupported")])
async def test_large_state_is_read_up_to_the_documented_limit(nursery, megabytes, kind):
    state = PushPull(
        False, (NodeRecord("a", 1, b"abcd", 1, None, None, 0),), bytes(megabytes << 20)
    )
    data = StreamCodec(StreamSettings(False), Keyring(), streams.new_nonce).pack(
        state, dialer=False
    )

    async def reply(stream):
        with suppress(trio.BrokenResourceError):
            await stream.receive_some()
            await stream.send_all(data)

    (listener,) = await nursery.start(partial(trio.serve_tcp, reply, 0, host="127.0.0.1"))
    address = Address(*listener.socket.getsockname())
    found = await streams.ask(address, streams.EMPTY_STATE, Keyring(), "", is_dskit=False)
    assert found.kind == kind
