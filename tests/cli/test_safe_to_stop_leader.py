"""`--safe-to-stop` for a leader, whose followers must reach each other."""

from __future__ import annotations

import json
import os
from itertools import count

import pytest

from swimnomad.clusters.places import addresses
from swimnomad.clusters.state import reader
from tests.cli.cli_support import CommandLine
from tests.clusters.fake_apis import SERVERS, consul_cluster, metrics, page, send, serving

pytestmark = pytest.mark.live
N1, N2, N3 = SERVERS.values()
METRICS = "/v1/agent/metrics"


@pytest.fixture
def gate(capsys, monkeypatch):
    for name in [name for name in os.environ if name.startswith("CONSUL_")]:
        monkeypatch.delenv(name)
    for module in (reader, addresses):
        monkeypatch.setattr(module, "INTERVAL", 0.001)
    swimnomad = CommandLine(capsys, monkeypatch)

    def ask(replies, *flags):
        with serving(replies) as apis:
            words = ("cluster", "status", "--attach", apis.url("n1"), "--safe-to-stop", "n1")
            return swimnomad(*words, *flags)

    return ask


def words(outcome):
    return " ".join(outcome.out.split())


def probing_cluster(acks_of_n2=lambda interval: 12, lan_size=3, step=10):
    """Return a cluster's replies, and the list of the metrics intervals that n2 has shown.

    Each reading asks for the metrics twice, and gets an interval that is `step` seconds later.
    """
    replies, shown = consul_cluster(), []

    def metrics_of(host):
        requests = count()

        def reply(handler):
            interval = max(next(requests) - 1, 0) // 2  # The first request is for `--attach`.
            acks = acks_of_n2(interval) if host == N2 else 12
            if host == N2 and interval not in shown:
                shown.append(interval)
            minute, second = divmod(interval * step, 60)
            body = metrics(sent=24, received=24, probes=12, acks=acks)
            body["Timestamp"] = f"2024-03-01 10:{minute:02}:{second:02} +0000 UTC"
            send(handler, 200, json.dumps(body).encode())

        return reply

    for host in (N2, N3):
        agent = replies[host]["/v1/agent/self"]
        agent["DebugConfig"] |= {"GossipLANProbeInterval": "1s", "GossipWANProbeInterval": "5s"}
        agent["Stats"]["serf_lan"] = {"members": str(lan_size)}
        replies[host][METRICS] = metrics_of(host)
    return replies, shown


def test_leader_is_safe_once_a_new_interval_shows_direct_acks_for_all_probes(gate):
    replies, shown = probing_cluster()
    outcome = gate(replies)
    assert outcome.status == 0
    assert words(outcome).startswith("It is safe to stop n1: 2 healthy voters (n2 and n3)")
    assert words(outcome).endswith("n2 and n3 answer each other's gossip probes.")
    # Two intervals began before the command, and two readings in a row must agree.
    assert len(shown) == 4


def test_wan_pool_proves_the_links_if_the_lan_pool_is_large(gate):
    replies, shown = probing_cluster(lan_size=5000)
    assert gate(replies).status == 0
    assert len(shown) == 5


def test_large_lan_pool_without_a_wan_pool_needs_a_whole_pass(gate):
    replies, shown = probing_cluster(lan_size=51)
    for host in (N2, N3):
        replies[host]["/v1/agent/members?wan=1"] = []
    assert gate(replies).status == 0
    # 99 probes contain a pass over 50 peers, and each interval has 10 of them.
    assert len(shown) == 2 + 10 + 1


def test_leader_is_unknown_if_a_follower_misses_direct_acks(gate):
    replies, _ = probing_cluster(lambda interval: 12 if interval < 2 else 7)
    outcome = gate(replies)
    assert outcome.status == 1
    assert words(outcome).startswith("It is unknown whether it is safe to stop n1: ")
    assert "n2 got no direct ack for 5 of 12 gossip probes. To decide: Run" in words(outcome)


def test_wait_outlasts_a_lost_probe(gate):
    replies, shown = probing_cluster(lambda interval: 11 if interval == 2 else 12)
    assert gate(replies, "--wait", "5m").status == 0
    assert len(shown) == 5


def test_intervals_with_gaps_between_them_prove_nothing(gate, monkeypatch):
    monkeypatch.setattr("swimnomad.tools.diagnose.state.stopping.PENDING_TIME", 0.0)
    replies, _ = probing_cluster(step=20)
    answer = gate(replies, "--json", "--wait", "500ms").json()
    assert (answer["verdict"], answer["decide"]) == ("unknown", ["Use a longer --wait."])


def test_leader_is_unknown_without_the_metrics_of_a_follower(gate):
    replies, _ = probing_cluster()
    replies[N2][METRICS] = page("Permission denied", 403)
    outcome = gate(replies, "--json")
    answer = outcome.json()
    assert (outcome.status, answer["verdict"], answer["safe"]) == (1, "unknown", False)
    assert "the metrics of n2 do not show its gossip probes" in answer["unchecked"]
    assert "needs agent:read" in answer["decide"][0]
