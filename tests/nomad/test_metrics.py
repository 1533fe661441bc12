"""Collection and display of metrics."""

import pytest

from swimnomad.nomad.api.acl import ACLUpsertTokens
from swimnomad.nomad.api.nodes import NodeGetClientAllocs
from swimnomad.nomad.api.status import StatusLeader
from swimnomad.nomad.meter import name_of
from swimnomad.nomad.telemetry.metrics import Metrics

BEGIN = 1_700_000_000.0


def test_counter_aggregation_matches_recording() -> None:
    found = Metrics({"host": "h"})
    for value in (150, 75, 75, 150):
        found.count(BEGIN + 1, "memberlist.udp.sent", value)
    counter = {
        "Count": 4,
        "Labels": {"host": "h"},
        "Max": 150.0,
        "Mean": 112.5,
        "Min": 75.0,
        "Name": "nomad.memberlist.udp.sent",
        "Rate": 45.0,
        "Stddev": pytest.approx(43.30127018922193),
        "Sum": 450.0,
    }
    assert found.describe(BEGIN + 2)["Counters"] == [counter]


def test_last_completed_interval_is_shown() -> None:
    found = Metrics({})
    found.set_gauge(BEGIN, "a", 1)
    found.set_gauge(BEGIN + 9, "a", 2, cpu="cpu0")
    first = found.describe(BEGIN + 9)
    assert first["Timestamp"] == "2023-11-14 22:13:20 +0000 UTC"
    found.set_gauge(BEGIN + 10, "a", 3)
    assert found.describe(BEGIN + 19) == first
    assert first["Gauges"] == [
        {"Name": "nomad.a", "Value": 1.0, "Labels": {}},
        {"Name": "nomad.a", "Value": 2.0, "Labels": {"cpu": "cpu0"}},
    ]
    later = found.describe(BEGIN + 25)
    assert (later["Timestamp"], len(later["Gauges"])) == ("2023-11-14 22:13:30 +0000 UTC", 1)  # type: ignore[arg-type]


def test_stale_gauges_expire() -> None:
    found = Metrics({})
    found.set_gauge(BEGIN, "status", 1, status="initializing")
    for seconds in (5, 15, 25):
        found.set_gauge(BEGIN + seconds, "status", 1, status="ready")
    assert [metric.labels for metric in found.since_start().gauges] == [(("status", "ready"),)]


def test_longest_prefix_filter_wins() -> None:
    found = Metrics({}, rules=("-nomad.raft", "+nomad.raft.apply", "nomad.serf"), is_allowed=True)
    for name in ("raft.lastIndex", "raft.apply", "serf.events"):
        found.count(BEGIN, name)
    assert [metric.name for metric in found.since_start().counters] == [
        "nomad.raft.apply",
        "nomad.serf.events",
    ]
    found = Metrics({}, rules=("+nomad.raft",), is_allowed=False)
    for name in ("raft.apply", "serf.events"):
        found.add_sample(BEGIN, name, 1)
    assert [metric.name for metric in found.since_start().samples] == ["nomad.raft.apply"]


def test_request_metrics_use_nomad_names() -> None:
    assert name_of(NodeGetClientAllocs) == "nomad.client.get_client_allocs"
    assert name_of(ACLUpsertTokens) == "nomad.acl.upsert_tokens"
    assert name_of(StatusLeader) == ""
