"""Traffic sent by `probe`, and its handling of hostile replies. No socket is opened."""

import json
from contextlib import nullcontext
from itertools import pairwise

import pytest
import trio
import trio.testing

from swimnomad.base.names import Address
from swimnomad.cli import main
from swimnomad.protocol.wire.frames import StreamCodec, StreamSettings
from swimnomad.protocol.wire.keyring import Keyring
from swimnomad.protocol.wire.messages import IndirectPing, NodeRecord, Ping, PushPull
from swimnomad.tools.probe import streams
from swimnomad.tools.probe.planning import why_forbidden
from swimnomad.tools.probe.presentation import probe_page
from tests.tools.probe.fake_cluster import causes

FORBIDDEN = {
    "169.254.1.1": "link-local",
    "::ffff:169.254.1.1": "link-local",
    "fe80::1": "link-local",
    "224.0.0.1": "multicast",
    "ff02::1": "multicast",
    "0.0.0.0": "unspecified",
    "0.1.2.3": "unspecified",
    "::": "unspecified",
    "255.255.255.255": "broadcast",
    "127.0.0.1": "loopback",
    "::1": "loopback",
    "::ffff:127.0.0.1": "loopback",
}


@pytest.mark.parametrize(("host", "kind"), FORBIDDEN.items())
def test_forbidden_address_is_reported_and_never_contacted(cluster, host, kind):
    assert why_forbidden(Address(host, 7946), allows_loopback=False) == kind
    cluster.grow(3).advertised["n2"] = host
    assert causes(cluster.probe()) == ["bad-advertise-address n2"]
    assert cluster.touched() == {cluster.hosts["n1"], cluster.hosts["n3"]}


def test_loopback_members_are_contacted_from_a_loopback_address(cluster):
    cluster.hosts = {"n1": "127.0.0.1", "n2": "127.0.0.2"}
    assert causes(cluster.probe()) == []
    assert cluster.touched() == {"127.0.0.1", "127.0.0.2"}


def test_explicit_forbidden_address_is_not_contacted(cluster):
    cluster.hosts["n1"] = "224.0.0.1"
    assert causes(cluster.probe()) == ["join-failed 224.0.0.1:7946"]
    assert cluster.requests == []


@pytest.mark.parametrize(
    ("options", "names"),
    [({"peers": False}, ["n1", "n5"]), ({"only": ["198.18.0.2/31"]}, ["n1", "n2", "n3", "n5"])],
)
def test_options_restrict_which_members_are_contacted(cluster, options, names):
    result = cluster.probe("n1", "n5", **options)
    assert cluster.touched() == {cluster.hosts[name] for name in names}
    assert causes(result) == []
    assert result.notes[0].startswith("Not contacted")


def test_members_listed_only_by_peers_are_not_contacted(cluster):
    cluster.lists["n1"] = ["n1", "n2"]
    cluster.probe()
    assert cluster.touched() == {cluster.hosts["n1"], cluster.hosts["n2"]}


def test_no_indirect_pings_across_clusters(cluster):
    sides = [["n1", "n2", "n3"], ["n4", "n5"]]
    cluster.lists = {name: side for side in sides for name in side}
    result = cluster.probe("n1", "n4")
    assert causes(result) == ["split-view n4 n5"]
    assert all(link.target in cluster.lists[link.source] for link in result.links)


@pytest.mark.parametrize(("product", "rate"), [("serf", 20), ("dskit", 5)])
def test_sends_only_pings_and_empty_states_at_the_documented_rates(cluster, product, rate):
    cluster.grow(12).cut(["n2"], ["n3", "n4"])
    cluster.probe(product=product)
    messages = [message for *_, message in cluster.requests]
    assert {type(one) for one in messages} == {Ping, IndirectPing, PushPull}
    assert {one for one in messages if isinstance(one, PushPull)} == {PushPull(False, (), b"")}
    for host, limit in [(None, 200), *((host, rate) for host in cluster.hosts.values())]:
        times = [time for time, address, _ in cluster.requests if host in (None, address.host)]
        assert min(b - a for a, b in pairwise(times)) > 0.999 / limit


def test_dskit_member_has_one_failing_ping_at_a_time(cluster):
    cluster.cut(["n2"], ["n3", "n4", "n5"])
    cluster.probe(product="dskit")
    times = [
        time
        for time, address, message in cluster.requests
        if address.host == cluster.hosts["n2"] and isinstance(message, IndirectPing)
        if message.node != "n1"
    ]
    assert min(b - a for a, b in pairwise(times)) >= 0.5  # the nack timeout


def test_hostile_names_are_treated_as_text_and_user_state_is_discarded(
    cluster, monkeypatch, capsys, tmp_path
):
    names = ["<script>{0}</script>", "\x1b[2J[red]\n`x`", "\udcff: *"]
    cluster.hosts = dict(zip(["n1", *names], cluster.hosts.values(), strict=False))
    cluster.cut(names[:1], names[1:2])
    result = cluster.probe()
    page = probe_page(result, cluster.observed)
    monkeypatch.setattr(trio, "run", lambda *_: cluster.observed)
    files = ["--json", str(tmp_path / "out.json"), "--save-scenario", str(tmp_path / "out.yaml")]
    assert main(["probe", cluster.hosts["n1"], *files]) == 1
    texts = [capsys.readouterr().out, *(one.read_text("utf-8") for one in tmp_path.iterdir()), page]
    assert len(texts) == 4
    assert "<script>" not in page
    assert not any("\x1b" in text or "secret user state" in text for text in texts)
    assert len(json.loads((tmp_path / "out.json").read_bytes())["links"]) == 12


def state(nodes):
    codec = StreamCodec(StreamSettings(compression=False), Keyring(), bytes)
    return codec.pack(PushPull(False, nodes), dialer=False)


@pytest.mark.parametrize(
    ("chunks", "kind"),
    [
        ([], "closed"),
        ([b"HTTP/1.1 400"], "unknown"),
        ([b"\x0a\xff\xff\xff\xff"], "needs-key"),
        ([state((NodeRecord("a", 1, b"x", 1, None, None, 9),))], "ok"),
        ([state((NodeRecord("a", 1, b"abcd", 1, None, None, 0),) * 10_001)[:100]], "unsupported"),
        ([bytes([one]) for one in state((NodeRecord("a", 1, b"", 1, None, None, 0),))], "slow"),
    ],
    ids=["empty", "http", "huge", "bad-address", "too-many-members", "one-byte-per-second"],
)
def test_replies_are_bounded_in_size_and_time(monkeypatch, chunks, kind):
    class Stream:
        socket = nullcontext()

        async def send_all(self, data):
            self.chunks = iter(chunks)

        async def receive_some(self):
            await trio.sleep(1)
            return next(self.chunks, b"")

    async def connect(address):
        return Stream()

    async def inline(function, *arguments, **_):
        return function(*arguments)

    monkeypatch.setattr(streams, "connect", connect)
    monkeypatch.setattr(trio.to_thread, "run_sync", inline)
    reply = trio.run(
        lambda: streams.ask(Address("198.18.0.1", 1), Ping(1, ""), Keyring(), "", is_dskit=False),
        clock=trio.testing.MockClock(autojump_threshold=0),
    )
    assert reply.kind == kind


def test_report_replaces_an_earlier_one(cluster, monkeypatch, tmp_path):
    cluster.probe()
    monkeypatch.setattr(trio, "run", lambda *_: cluster.observed)
    for _ in range(2):
        assert main(["probe", cluster.hosts["n1"], "--report", str(tmp_path)]) == 0
