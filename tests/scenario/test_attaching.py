"""Fitting scenario files to a running cluster, and recognizing its product."""

from pathlib import Path

import pytest
from msgspec.structs import replace

from swimnomad.errors import ConfigError
from swimnomad.products.configuration.command_line import product_in, read_settings
from swimnomad.products.program import OWN_AGENT, Program
from swimnomad.scenario.backends.attach.describe import timings_of
from swimnomad.scenario.files.loader import load_attached, load_text
from swimnomad.scenario.files.shipped import find_scenario
from swimnomad.scenario.launching.building import NO_JOURNAL
from swimnomad.scenario.run import run_scenario
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.scenario.spec.initial_conditions import AttachedCluster

NAMES = ("web-2", "web-9", "web-10")


@pytest.fixture
def load(tmp_path):
    def load(text, product="consul", **refusals):
        cluster = ScenarioCluster(nodes=NAMES, product=product, program=Program(product=product))
        (tmp_path / "s.yaml").write_text(text)
        found = AttachedCluster("the project", cluster, NAMES, refusals)
        return load_attached(tmp_path / "s.yaml", found)

    return load


def test_numbered_nodes_stand_for_the_members_in_order(load):
    scenario = load("""
        cluster: {nodes: 10, profile: local}
        steps:
          - {kill: node-3, id: node-1}
          - after: {status: {of: node-3, as: failed, seen-by: "node-[12]"}}
            repeat: {times: 1, steps: [partition: {side: node-1, against: web-9}]}
        expect: [{transitions: {of: node-3, as: [alive, failed]}, of: node-1, within: 1m}]
    """)
    kill, loop = scenario.steps
    assert (scenario.cluster.nodes, scenario.cluster.profile) == (NAMES, "lan")
    assert kill.args.target == ("web-10",)
    assert loop.after.args.by == ("web-2", "web-9")
    assert loop.args.steps[0].args.side == ("web-2",)
    assert (scenario.expect[0].args.of, scenario.expect[0].of) == ("web-10", "node-1")
    assert "`profile` did not apply" in scenario.attached.notes[0]


@pytest.mark.parametrize(
    ("text", "takes_part"),
    [
        ("steps: [kill: c1]", True),
        ("steps: [pause: client-2]", True),
        ("steps: [partition: clients]", True),
        ("steps: [kill: random of clients]", True),
        ("steps: [repeat: {times: 2, steps: [loss: {rate: 5%, peers: 'c*'}]}]", True),
        ("steps: [kill: random]", False),
        ("steps: [pause: '*']", False),
    ],
)
def test_nomad_clients_take_part_if_a_target_selects_only_them(tmp_path, text, takes_part):
    regions = {"europe": ("e1",), "global": ("s1", "s2")}
    cluster = ScenarioCluster(regions=regions, raft=True)
    clients = {"clients": ("c1", "c2"), "client_regions": ("global",)}
    found = AttachedCluster("the project", cluster, ("e1", "s1", "s2"), {}, **clients)
    (tmp_path / "s.yaml").write_text(text)
    places = load_attached(tmp_path / "s.yaml", found).cluster.client_places
    assert places == ({"c1": "global", "c2": "global"} if takes_part else {})


def test_loss_affects_tcp_if_the_attached_product_sends_no_udp(load):
    assert load("steps: [loss: 10%]", "dskit").steps[0].args.transport == "both"


@pytest.mark.parametrize(
    ("text", "refusals", "error"),
    [
        ("cluster: {nodes: [web-2, db]}", {}, "the project has no db"),
        ("steps: [kill: node-4]", {}, "unknown target 'node-4'"),
        ("steps: [kill: leader]", {}, "requires Raft, which was not found in the project"),
        ("steps: [churn: {data: empty}]", {}, "must be left as it was"),
        ("steps: [replace: node-1]", {"growth": "no new containers"}, "no new containers"),
        ("steps: [block: node-1]", {"links": "no firewall"}, "no firewall"),
        ("steps: [latency: 5ms]", {"delays": "no delays"}, "no delays"),
        ("network: {latency: 5ms}", {"delays": "no delays"}, "no delays"),
    ],
)
def test_impossible_scenario_is_refused_with_its_line(load, text, refusals, error):
    with pytest.raises(ConfigError, match=rf"s\.yaml:1: .*{error}"):
        load(text, **refusals)


@pytest.mark.parametrize(
    ("line", "product"),
    [
        ("consul agent -data-dir=/consul/data -server", "consul"),
        ("/opt/bin/python /opt/bin/swimnomad agent --server", "swimnomad"),
        ("/bin/alertmanager --cluster.peer=am:9094", "alertmanager"),
        ("/bin/mimir -target=alertmanager -memberlist.join=a", "mimir"),
        ("/app -memberlist.join=a", "dskit"),
        ("consul connect envoy -sidecar-for agent", None),
        ("consul-template -once", None),
        ("tail -f /alertmanager", None),
    ],
)
def test_product_is_recognized_by_its_command_line(line, product):
    assert getattr(product_in(line), "name", None) == product


@pytest.mark.parametrize("product", ["consul", "nomad", "serf", "alertmanager", "dskit"])
def test_drill_passes_on_three_simulated_nodes_of_each_product(product):
    cluster = f"cluster: {{nodes: 3, product: {product}, "
    text = find_scenario("drill").read_text().replace("cluster: {", cluster)
    assert run_scenario(load_text(text), options=NO_JOURNAL).passed


async def test_inline_hcl_settings_are_read_or_listed_as_unread():
    async def settings_of(flags):
        consul, notes = Program(product="consul"), []
        documents = await read_settings(f"consul agent {flags} -server", consul, None, {}, notes)
        return timings_of(documents, consul, notes).overrides, notes

    assert await settings_of("-hcl gossip_lan { suspicion_mult = 9 }") == (
        {"suspicion_mult": 9},
        [],
    )
    assert await settings_of("-hcl=gossip_lan {") == (
        {},
        ["Could not read the settings in -hcl, so defaults were assumed."],
    )


async def cluster_with(files):
    """Return the settings of a server like those of docker-compose.yml, with these files."""

    async def read(_):
        return files

    line = "swimnomad agent --config /etc/swimnomad --server --raft-protocol 3"
    return timings_of(await read_settings(line, OWN_AGENT, read, {}, []), OWN_AGENT, [])


async def test_predicted_traffic_matches_agents_with_the_compose_settings():
    """Five such agents on one machine sent 591 bytes per second each."""
    paths = sorted((Path(__file__).parents[2] / "containers").glob("*.hcl"))
    cluster = await cluster_with({path.name: path.read_text() for path in paths})
    cluster = replace(cluster, nodes=("s1", "s2", "s3", "s4", "s5"), start="converged")
    scenario = replace(load_text("settle: 5s\nduration: 60s"), cluster=cluster)
    assert run_scenario(scenario, options=NO_JOURNAL).load.bytes == pytest.approx(591, rel=0.05)


@pytest.mark.parametrize(
    ("name", "text", "has_coordinates"),
    [
        ("a.hcl", "enable_debug = true", True),
        ("a.hcl", "gossip { coordinates = false }", False),
        ("a.json", '{"gossip": {"coordinates": false}}', False),
    ],
)
async def test_attached_agents_have_coordinates_unless_turned_off(name, text, has_coordinates):
    assert (await cluster_with({name: text})).overrides["coordinates"] is has_coordinates


def test_zones_with_too_few_nodes_are_explained(load):
    why = "the zones have 2 nodes, but the project has 3, so web-10 would be in no zone; add 1 node"
    with pytest.raises(ConfigError, match=why):
        load("cluster: {zones: {a: 1, b: 1}}\nsteps: [partition: a]")
