"""Findings for injected faults, on a cluster without sockets."""

import pytest
import trio

from swimnomad.cli.simulate.probe import _echo_result
from swimnomad.protocol.wire.messages import NodeState
from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.launching.building import NO_JOURNAL
from swimnomad.scenario.run import run_scenario
from swimnomad.tools.probe.request import read_request
from swimnomad.tools.probe.result import ProbeResult
from tests.tools.probe.fake_cluster import PORT, US, causes


@pytest.mark.parametrize("product", ["serf", "dskit"])
def test_probing_ten_healthy_members_takes_under_ten_seconds(cluster, product):
    result = cluster.grow(10).probe(product=product)
    assert (result.findings, result.notes) == ((), ())
    assert [link.status for link in result.links] == ["ok"] * 90
    assert cluster.observed.end - cluster.observed.start < 8


@pytest.mark.parametrize("product", ["serf", "dskit"])
def test_broken_link_finding_reports_both_nodes(cluster, product):
    cluster.cut(["n2"], ["n4"])
    assert causes(cluster.probe(product=product)) == ["broken-link n2 n4"]


def test_node_unreachable_only_from_prober_is_reported_as_a_note(cluster):
    cluster.cut([US], ["n3"])
    result = cluster.probe()
    assert causes(result) == []
    assert result.notes[0].startswith("From this machine, n3")
    assert result.notes[0].endswith("Its peers reach it.")


def test_one_lost_packet_gives_no_finding(cluster):
    losses = iter([1])
    cluster.grow(3).loss = lambda *pair: pair == ("n2", "n3") and next(losses, 0)
    result = cluster.probe()
    assert sum(link.nacks for link in result.links) == 1
    assert causes(result) == []


@pytest.mark.parametrize(("seed", "loss"), [(0, 0.02), (1, 0.1)])
def test_uniform_loss_is_not_attributed_to_a_node_or_link(cluster, seed, loss):
    cluster.random.seed(seed)
    cluster.loss = lambda *_: loss
    assert set(causes(cluster.probe())) <= {"packet-loss"}


@pytest.mark.parametrize("ends", [{"n3"}, {"n2", "n4"}])
def test_loss_is_attributed_to_its_node_or_link(cluster, ends):
    cluster.loss = lambda *pair: 0.25 * (ends <= set(pair))
    assert causes(cluster.probe()) == [" ".join(["packet-loss", *sorted(ends)])]


def test_isolated_node_is_udp_blocked_until_it_is_suspected(cluster):
    cluster.grow(4).cut(["n4"], cluster.hosts)
    assert causes(cluster.probe()) == ["udp-blocked n4"]
    cluster.states["n4"] = NodeState.SUSPECT
    assert causes(cluster.probe()) == ["partition n4"]


def test_partition_is_found_from_addresses_on_both_sides(cluster):
    cluster.cut(["n4", "n5"], ["n1", "n2", "n3"])
    cluster.states = dict.fromkeys(["n4", "n5"], NodeState.DEAD)
    assert causes(cluster.probe("n1", "n5")) == ["partition n4 n5"]


def test_large_cluster_sampling_covers_all_members_and_finds_partition_sides(cluster):
    names = list(cluster.grow(32).hosts)
    cluster.cut(names[:6], names[6:])
    result = cluster.probe()
    assert causes(result) == ["partition n1 n2 n3 n4 n5 n6"]
    assert {link.source for link in result.links} == set(names)
    assert len(result.links) < 32 * 31 / 3


@pytest.mark.parametrize("reply", ["timeout", "refused", "silent"])
def test_unreachable_node_is_unresponsive(cluster, reply):
    cluster.grow(3).loss = lambda *pair: 0.9999999 * ("n3" in pair)
    cluster.tcp["n3"] = reply
    assert causes(cluster.probe()) == ["unresponsive n3"]


def test_departed_member_is_ignored(cluster):
    cluster.grow(3).states["n3"] = NodeState.LEFT
    assert causes(cluster.probe()) == []
    assert cluster.hosts["n3"] not in cluster.touched()


def test_tcp_blocked_to_all_peers_implicates_the_local_host(cluster):
    cluster.grow(4).tcp["n3"] = "timeout"
    assert causes(cluster.probe()) == ["tcp-blocked n3"]
    cluster.tcp = dict.fromkeys(["n2", "n3", "n4"], "timeout")
    result = cluster.probe()
    assert causes(result) == []
    assert "its own firewall" in result.notes[0]


def test_mtu_is_measured_to_the_byte(cluster):
    cluster.grow(3).mtu["n3"] = 1283
    result = cluster.probe()
    assert causes(result) == ["mtu n3"]
    assert "above 1,255 bytes (an MTU of 1,283)" in result.findings[0].summary
    cluster.mtu = dict.fromkeys(cluster.hosts, 1283)
    assert causes(cluster.probe()) == ["mtu"]


def test_split_view_requires_two_member_list_mismatches(cluster):
    cluster.grow(4).lists["n2"] = ["n1", "n2", "n3"]
    assert causes(cluster.probe()) == ["split-view n2"]

    def catch_up(source, target):
        if source == "n2":
            cluster.lists.clear()
        return 0

    cluster.loss = catch_up
    assert causes(cluster.probe()) == []


def test_wrong_advertise_address_is_confirmed_at_the_given_address(cluster):
    cluster.grow(3).advertised["n2"] = "198.19.0.2"
    assert causes(cluster.probe("n2")) == ["bad-advertise-address n2"]
    cluster.lists["n2"] = ["n1", "n2"]
    assert causes(cluster.probe("n1", "n2")) == ["bad-advertise-address n2"]
    [finding] = cluster.probe("n1").findings
    assert (finding.cause, finding.alternatives[0].cause) == (
        "unresponsive",
        "bad-advertise-address",
    )


def test_duplicate_advertise_address(cluster):
    cluster.grow(3).advertised["n2"] = cluster.hosts["n3"]
    assert causes(cluster.probe()) == ["bad-advertise-address n2"]


def test_wrong_key_with_a_label_reports_both_causes(cluster):
    cluster.tcp["n1"] = "wrong-key"
    [finding] = cluster.probe(label="blue").findings
    assert (finding.cause, finding.alternatives[0].cause) == ("wrong-key", "foreign-cluster")
    assert "looks the same" in finding.decide


def stall(cluster, name):
    cluster.loss = lambda *pair: name in pair and 10 < trio.current_time() < 18


def test_stall_is_reported_once_and_included_in_the_scenario(cluster):
    stall(cluster.grow(3), "n3")
    result = cluster.probe(duration=25)
    assert causes(result) == ["unresponsive n3"]
    assert result.members[2].stalls_s == pytest.approx([8], abs=1)
    [written] = load_text(result.to_scenario()).network.stalls
    assert written.lasting.a == result.members[2].stalls_s[0]


def test_local_stall_is_reported_as_a_note(cluster):
    stall(cluster.grow(3), US)
    result = cluster.probe(duration=25)
    assert causes(result) == []
    assert "own network or CPU" in result.notes[0]


def test_scenario_includes_measured_links_and_is_runnable(cluster):
    far = {"n4", "n5"}
    cluster.delay = lambda a, b: 0.04 if (a in far) != (b in far) else 0.001
    cluster.cut(["n1"], ["n2"])
    cluster.mtu = {"n2": 1300, "n3": 1200}
    scenario = load_text(cluster.probe().to_scenario())
    assert scenario.cluster.zones == {"zone-1": ("n1", "n2", "n3"), "zone-2": ("n4", "n5")}
    assert scenario.network.latency.a == pytest.approx(0.001)
    rules = {rule.between: rule for rule in scenario.network.links}
    assert rules["zone-1", "zone-2"].latency.a == pytest.approx(0.04)
    assert (rules["n1", "n2"].loss, rules["n1", "n2"].mtu) == (1.0, 1300)
    assert run_scenario(scenario, 1, NO_JOURNAL).passed


def test_partition_seen_from_one_side_is_one_finding(cluster):
    cluster.cut(["n4", "n5"], [US, "n1", "n2", "n3"])
    assert causes(cluster.probe()) == ["partition n4 n5"]


@pytest.mark.parametrize("crash", [7, 14])
def test_member_crash_during_probe_is_reported_as_unresponsive(cluster, crash):
    cluster.grow(3).loss = lambda *pair: "n3" in pair and trio.current_time() > crash
    assert causes(cluster.probe(duration=20)) == ["unresponsive n3"]


def test_local_member_advertising_loopback_to_remote_peers(cluster):
    cluster.grow(3).hosts["n1"] = "127.0.0.1"
    cluster.cut(["n1"], cluster.hosts)
    assert causes(cluster.probe()) == ["bad-advertise-address n1"]


def test_port_forwarding_does_not_implicate_any_member(cluster):
    cluster.advertised = {
        name: host.replace("198.18", "198.19") for name, host in cluster.hosts.items()
    }
    assert causes(cluster.probe()) == ["join-failed"]


def test_dskit_pings_stop_if_all_replies_are_lost(cluster):
    cluster.loss = lambda source, target: target == US
    result = cluster.probe(product="dskit")
    assert causes(result) == ["tcp-blocked"]
    assert [one.pings for one in result.members] == [3, 3, 3, 0, 0]


def test_terminal_output_starts_with_the_finding(cluster, capsys):
    cluster.cut(["n2"], ["n4"])
    result = cluster.probe()
    _echo_result(result, cluster.observed)
    text = " ".join(capsys.readouterr().out.split())
    assert text.startswith(result.findings[0].summary)
    assert "Found 5 members" in text


@pytest.mark.parametrize(
    ("product", "is_safe"), [("consul", False), ("nomad", False), ("serf", True)]
)
def test_separate_clusters_that_may_have_data_are_not_told_to_join(cluster, product, is_safe):
    cluster.grow(4)
    for side in (["n1", "n2"], ["n3", "n4"]):
        cluster.lists |= dict.fromkeys(side, side)
    request = read_request(
        [f"{cluster.hosts[name]}:{PORT}" for name in ("n1", "n3")], product=product
    )
    (finding,) = ProbeResult(cluster.survey(request), request).findings
    assert ("join them again" in finding.advice[0]) == is_safe
    assert ("If both have, do not join them" in finding.advice[0]) != is_safe
