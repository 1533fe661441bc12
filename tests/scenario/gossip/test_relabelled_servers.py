"""A label that no server has any more needs no leader."""

import re

from tests.scenario.gossip.runs import run, text_of

TWO_CLUSTERS = (
    "product: consul, nodes: [a-1, a-2, a-3, b-1, b-2, b-3], raft: true,"
    " labels: {red: a-*, blue: b-*}, start: ready"
)


def test_label_without_servers_is_not_leaderless():
    relabel = "at: 5s, restart: {target: b-*, label: red, data: empty, join: false}"
    result = run(TWO_CLUSTERS, relabel, seconds=60)
    assert "blue" not in text_of(result)
    assert not any(period.is_lower_bound for period in result.leaderless_periods)
    assert result.recovered


def test_outage_of_a_label_ends_with_its_last_server():
    relabel = "at: 15s, restart: {target: b-*, label: red, data: empty, join: false}"
    result = run(TWO_CLUSTERS, "at: 5s, kill: b-*", relabel, seconds=60)
    assert result.leaderless_s == 10
    assert re.search("blue, there was no leader for 10 s before its servers", text_of(result))
