"""Network descriptions: separate files, sites and measured delays."""

import random
import re
import statistics
from collections import Counter
from itertools import islice
from pathlib import Path

import pytest

from swimnomad.base.fault_json import fault_from_json, fault_to_json
from swimnomad.base.faults import LinkFault
from swimnomad.base.latency import Latency
from swimnomad.errors import ConfigError, UsageError
from swimnomad.scenario.files.loader import load_scenario, load_text
from swimnomad.scenario.files.network_file import network_tree, read_network
from swimnomad.scenario.files.shipped import find_network, network_names, scenario_names
from swimnomad.scenario.launching.building import NO_JOURNAL
from swimnomad.scenario.launching.sim import simulated_run
from swimnomad.scenario.running.playing import Player
from swimnomad.scenario.spec.wiring import sites_in_turn
from swimnomad.scenario.steps.base.links import link_rules, standing_rules

MANUAL = Path(__file__).resolve().parents[3] / "docs" / "reference" / "networks.md"
EXAMPLES = re.findall(r"```yaml\n(.*?)```", MANUAL.read_text(), re.DOTALL)
EXPECT = "expect: [{converged: }]\n"
MEASURED = Latency("quantiles", values=(0.001, 0.002, 0.01), shares=(0.5, 0.9, 1.0))


def test_scenario_loads_network_from_file(tmp_path: Path) -> None:
    (tmp_path / "delays").write_text("0.01\n0.02\n")
    (tmp_path / "office.yaml").write_text("latency: {trace: delays}\nloss: 1%\n")
    (tmp_path / "crash.yaml").write_text("network: office.yaml\n" + EXPECT)
    scenario = load_scenario(tmp_path / "crash.yaml")
    assert scenario.network == read_network(tmp_path / "office.yaml")
    assert scenario.network.latency == Latency("trace", values=(0.01, 0.02))


@pytest.mark.parametrize("place", range(len(EXAMPLES)))
def test_every_example_in_the_manual_loads(place: int, tmp_path: Path) -> None:
    path = tmp_path / "example.yaml"
    path.write_text(f"cluster: {{nodes: 6}}\n{EXAMPLES[place]}{EXPECT}")
    assert load_scenario(path, "hosts")


@pytest.mark.parametrize("place", range(len(EXAMPLES)))
def test_every_example_in_the_manual_is_also_a_network_file(place: int, tmp_path: Path) -> None:
    path = tmp_path / "example.yaml"
    path.write_text(f"cluster: {{nodes: 6}}\n{EXAMPLES[place]}{EXPECT}")
    (tmp_path / "office.yaml").write_text(EXAMPLES[place])
    assert read_network(tmp_path / "office.yaml") == load_scenario(path, "hosts").network
    _, tree = network_tree(tmp_path / "office.yaml")
    assert "network" not in [key.value for key, _ in tree.value]


def test_network_file_may_use_utf16_and_crlf(tmp_path: Path) -> None:
    path = tmp_path / "office.yaml"
    path.write_bytes("# é\r\nloss: 1%\r\n".encode("utf-16"))
    assert read_network(path).loss == 0.01


@pytest.mark.parametrize("name", network_names())
def test_built_in_networks_load_for_any_cluster_and_backend(name: str, tmp_path: Path) -> None:
    assert name not in scenario_names()
    path = tmp_path / "one.yaml"
    expected = read_network(find_network(name) or path)
    for nodes, backend in ((2, "sim"), (40, "sim"), (3, "live"), (2, "hosts"), (40, "compose")):
        path.write_text(f"cluster: {{nodes: {nodes}}}\nnetwork: {name}\n{EXPECT}")
        assert load_scenario(path, backend).network == expected


@pytest.mark.parametrize(
    ("text", "message"),
    [
        (
            "lose: 1%\n",
            ":1: network.lose: unknown key; expected one of latency, loss, burst, bandwidth, mtu",
        ),
        ("loss: 1%\nburst: 0.5\n", ":2: network.burst: must be at least 1 packet, got 0.5"),
        ("- loss\n", ":1: a network file must be a mapping of keys to values"),
        ("sites: {eu: 0}\n", ":1: network.sites.eu: expected a whole number of at least 1, got 0"),
        (
            "latency: {quantiles: {50%: 2ms, 90%: 1ms}}\n",
            "delays must not decrease, got 0.001 s for 0.9 after 0.002 s for 0.5",
        ),
        (
            "latency: {quantiles: {50%: 2ms}}\n",
            "expected 2 to 1000 quantiles, such as {50%: 1ms, 99%: 4ms}, got 1",
        ),
        ("latency: {quantiles: {50%: 2ms, 0.5: 3ms}}\n", "duplicate quantile"),
        (
            "latency: {quantiles: {half: 2ms, 99%: 3ms}}\n",
            "expected a percentage or fraction such as 5% or 0.05, at most 100%, got 'half'",
        ),
        ("latency: {quantiles: {50%: 2ms, 99%: 2h}}\n", "expected 0 to 3600 s, got 7200 s"),
    ],
)
def test_invalid_network_file_is_rejected_with_the_cause(
    tmp_path: Path, text: str, message: str
) -> None:
    path = tmp_path / "office.yaml"
    path.write_text(text)
    with pytest.raises(ConfigError, match=re.escape(str(path))) as caught:
        read_network(path)
    assert message in str(caught.value)
    (tmp_path / "crash.yaml").write_text("network: office.yaml\n" + EXPECT)
    with pytest.raises(ConfigError, match=r"crash.yaml:1: network: .*office.yaml"):
        load_scenario(tmp_path / "crash.yaml")


def test_missing_network_file_is_reported_with_a_suggestion(tmp_path: Path) -> None:
    with pytest.raises(ConfigError, match=r"No such file.*stalling-mesh"):
        read_network(tmp_path / "stalling-mess")
    with pytest.raises(ConfigError, match="because the scenario is not in a file"):
        load_text("network: office.yaml\n" + EXPECT)


def test_nodes_are_distributed_over_sites_for_any_cluster_size() -> None:
    sites = {"eu": 2, "us": 1, "asia": 1}
    for count in (4, 40, 400):
        assert Counter(islice(sites_in_turn(sites), count)) == {
            "eu": count // 2,
            "us": count // 4,
            "asia": count // 4,
        }
    assert list(sites_in_turn({})) == []


def test_site_links_apply_to_nodes_started_later() -> None:
    text = """
cluster: {nodes: 4, profile: lan, overrides: {coordinates: true}}
network: {latency: 1ms, sites: {eu: 1, us: 1}, links: {between: [eu, us], latency: 100ms}}
steps: [{after: converged, start: late}, {after: 1s, start: later}]
expect: [{converged: , within: 1m}]
"""

    run = simulated_run(load_text(text), 1, NO_JOURNAL)
    backend = run.backend
    backend.complete(Player(run).play())
    places = backend.world.network.places
    assert list(places.values()) == ["eu", "us", "eu", "us", "eu", "us"]


def test_sampled_delays_match_the_quantiles() -> None:
    rng = random.Random(1)
    draws = sorted(MEASURED.sample(rng) for _ in range(10_000))
    assert draws[0] == 0.001
    assert draws[5_000] == pytest.approx(0.001, abs=0.0001)
    assert draws[7_000] == pytest.approx(0.0015, rel=0.05)
    assert draws[9_500] == pytest.approx(0.006, rel=0.1)
    assert draws[-1] <= 0.01
    assert statistics.fmean(draws) == pytest.approx(
        0.5 * 0.001 + 0.4 * 0.0015 + 0.1 * 0.006, rel=0.05
    )


def test_quantiles_are_sent_as_json_without_changing_other_faults() -> None:
    fault = LinkFault(latency=MEASURED)
    assert fault_from_json(fault_to_json(fault)) == fault
    assert b"shares" not in fault_to_json(LinkFault(latency=Latency("constant", 0.1)))
    assert b"held" not in fault_to_json(fault)
    for latency in (
        '{"kind": "quantiles", "values": [0.1, 0.2], "shares": [0.9, 0.5]}',
        '{"kind": "quantiles", "values": [0.1], "shares": [0.9, 0.95]}',
        '{"kind": "constant", "a": 0.1, "shares": [0.9, 0.95]}',
    ):
        with pytest.raises(UsageError, match="shares"):
            fault_from_json(f'{{"latency": {latency}}}'.encode())


NAMES = {f"node-{number}": "global" for number in range(1, 5)}


def test_links_become_inbound_faults_on_real_agents() -> None:
    network = load_text(
        """
cluster: {nodes: 4}
network:
  loss: 1%
  mtu: 1400
  sites: {eu: 1, us: 1}
  links:
    - {between: [eu, us], latency: 40ms}
    - {from: node-1, to: node-2, loss: 5%, transport: udp}
expect: [{converged: }]
"""
    ).network
    hosts = {name: f"10.0.0.{number}" for number, name in enumerate(NAMES, 1)}
    rules = standing_rules(network, NAMES, has_links=False)
    faults: dict[str, list[LinkFault]] = {name: [] for name in NAMES}
    for rule in rules.values():
        for (node, _), fault in rule.faults(hosts.__getitem__, tuple(NAMES)).items():
            faults[node].append(fault)
    late = Latency("constant", 0.04)

    def at_node_2(source: str) -> set[tuple[str, float, Latency | None, int]]:
        return {
            (one.transport, one.loss, one.latency, one.mtu)
            for one in faults["node-2"]
            if hosts[source] in one.hosts and one.direction == "in"
        }

    assert at_node_2("node-1") == {
        ("udp", 0.05, late, 0),
        ("tcp", 0.01, late, 0),
        ("udp", 0.0, None, 1400),
    }
    assert at_node_2("node-3") == {("both", 0.01, late, 0), ("udp", 0.0, None, 1400)}
    assert at_node_2("node-4") == {("both", 0.01, None, 0), ("udp", 0.0, None, 1400)}
    assert at_node_2("node-2") == set()


def test_network_without_links_becomes_single_global_fault() -> None:
    network = load_text("network: {latency: 5ms, loss: 1%}\n" + EXPECT).network
    [rule] = link_rules(network, NAMES)
    found = rule.faults(str, tuple(NAMES))
    assert [(node, fault.hosts) for (node, _), fault in found.items()] == [(n, ()) for n in NAMES]
    assert not standing_rules(network, NAMES, has_links=True)
