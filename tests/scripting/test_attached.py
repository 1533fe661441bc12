"""Which Nomad clients of an attached cluster a script can use."""

import pytest
from msgspec.structs import replace

from swimnomad.errors import ConfigError
from swimnomad.scenario.files.loader import load_attached, load_scenario
from swimnomad.scenario.files.writing import to_yaml
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.scenario.spec.initial_conditions import AttachedCluster
from swimnomad.scripting.arguments import parse
from swimnomad.scripting.attached import detached, fitted_call, fitted_setup
from swimnomad.scripting.opening import parse_setup

TWO_REGIONS = AttachedCluster(
    "the project",
    ScenarioCluster(regions={"europe": ("e1",), "global": ("s1", "s2")}, raft=True),
    ("e1", "s1", "s2"),
    {},
    clients=("c1", "c2"),
    client_regions=("global",),
)


def kill_target(target, attached, **cluster):
    given = parse_setup({}, cluster, "attach")
    setup = fitted_setup(given, attached, [f"cluster.{key}" for key in cluster])
    (step,) = fitted_call(parse({"steps": [{"kill": target}]}), setup, given.cluster).steps
    return step.args.target


@pytest.mark.parametrize(
    ("region", "pick"), [("", "random of servers"), ("europe", "random of europe")]
)
def test_clients_take_part_with_several_regions_but_random_picks_a_server(region, pick):
    attached = replace(TWO_REGIONS, region=region)
    setup = fitted_setup(parse({}), attached, ())
    assert setup.cluster.client_places == {"c1": "global", "c2": "global"}
    assert kill_target("client-2", attached) == ("c2",)
    assert kill_target("random", attached) == (pick,)


@pytest.mark.parametrize(
    "changes", [{"region": "global"}, {"refusals": {"client-links": "no nft"}}]
)
def test_clients_that_would_change_the_servers_faults_take_part_on_request(changes):
    attached = replace(TWO_REGIONS, **changes)
    with pytest.raises(ConfigError, match="to include them, pass clients=2"):
        kill_target("c1", attached)
    assert kill_target("c1", attached, clients=2) == ("c1",)


def test_step_on_a_client_that_was_left_out_gives_the_reason():
    with pytest.raises(ConfigError, match="because of clients=0"):
        kill_target("c1", TWO_REGIONS, clients=0)
    spread = replace(TWO_REGIONS, client_regions=("europe", "global"))
    assert kill_target("s1", spread) == ("s1",)
    with pytest.raises(ConfigError, match="because they are in several regions"):
        kill_target("c1", spread)


ONE_REGION = replace(
    TWO_REGIONS, cluster=ScenarioCluster(nodes=("s1", "s2"), raft=True), members=("s1", "s2")
)


@pytest.mark.parametrize("attached", [ONE_REGION, TWO_REGIONS], ids=["one region", "two regions"])
def test_saved_file_has_the_same_servers_and_clients(tmp_path, attached):
    path = tmp_path / "saved.yaml"
    setup = fitted_setup(parse({"steps": [{"kill": "c1"}]}), attached, ())
    path.write_text(to_yaml(detached(setup)))
    simulated = [] if attached.cluster.regions else [load_scenario(path)]
    for loaded in (load_attached(path, attached), *simulated):
        assert set(loaded.cluster.node_places) == set(attached.members)
        assert loaded.cluster.client_places == {"c1": "global", "c2": "global"}
