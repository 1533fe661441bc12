"""A dskit node that restarts at a new address has a new member name, as a real one does."""

import pytest

from swimnomad.errors import ConfigError
from swimnomad.products.configuration.settings import read_configuration
from swimnomad.protocol.cluster_events import ViewChanged
from swimnomad.scenario.facts.messages import AgentWarned
from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.launching.building import RunOptions
from swimnomad.scenario.run import run_scenario

MOVE = "{after: 2s, restart: {target: node-2, address: new}}"
SWAP = "{kill: node-3}, {after: 2s, restart: {target: node-2, address-of: node-3}}, restart: node-3"


def run(steps, product="loki", overrides="", expect="converged: "):
    text = (
        f"cluster: {{nodes: 4, product: {product}, start: converged, overrides: {{{overrides}}}}}\n"
        f"steps: [{{at: 1s, kill: node-2}}, {steps}]\nexpect: [{expect}]\nduration: 120s"
    )
    events = []
    options = RunOptions(has_journal=False, watched_by=events.append)
    return run_scenario(load_text(text), 1, options), events


def has_conflict(events):
    return any(isinstance(one, AgentWarned) and one.kind == "name-conflict" for one in events)


@pytest.mark.parametrize("product", ["loki", "mimir", "tempo"])
@pytest.mark.parametrize("steps", [MOVE, f"{MOVE}, {MOVE}", SWAP], ids=["once", "twice", "swap"])
def test_node_at_a_new_address_is_accepted_without_a_conflict(product, steps):
    result, events = run(steps, product, expect="{converged: , at: 30s}, flaps: 0")
    result.assert_passed()
    assert not has_conflict(events)
    assert result.unhealthy_entries == 0
    later = [one for one in events if isinstance(one, ViewChanged) and one.time > 30]
    assert later == []  # The failure of the old name is not taken for one of the node.


def test_crash_after_a_new_name_is_detected():
    steps = f"{MOVE}, {{after: 5s, kill: node-2, id: crash}}"
    run(steps, expect="{detected: , within: 90s, of: crash}")[0].assert_passed()


def test_invariants_pass_while_peers_still_list_the_old_name():
    text = (
        "cluster: {nodes: 4, product: loki, start: converged, ring: 0}\n"
        f"steps: [{{at: 1s, kill: node-2}}, {MOVE}]\nexpect: [invariants: ]"
    )
    run_scenario(load_text(text), 1, RunOptions(has_journal=False)).assert_passed()


def test_fixed_name_at_a_new_address_is_a_conflict():
    assert has_conflict(run(MOVE, overrides="randomize_node_name: false")[1])


@pytest.mark.parametrize(
    ("name", "text"),
    [
        ("loki.yaml", "auth_enabled: false\nmemberlist: {randomize_node_name: false}"),
        ("mimir.yaml", "blocks_storage: {backend: s3}\nmemberlist: {randomize_node_name: false}"),
        ("tempo.yaml", "storage: {trace: {a: b}}\nmemberlist: {randomize_node_name: false}"),
        ("mimir.sh", "mimir -memberlist.randomize-node-name=false"),
    ],
)
def test_setting_is_read_from_a_configuration(tmp_path, name, text):
    (tmp_path / name).write_text(text)
    assert read_configuration(tmp_path / name).settings == {"randomize_node_name": False}


@pytest.mark.parametrize("product", ["", "product: consul,", "product: memberlist,"])
@pytest.mark.parametrize("setting", ["randomize_node_name: false", "num_tokens: 4"])
def test_other_products_refuse_the_settings_of_dskit(product, setting):
    with pytest.raises(ConfigError, match=setting.partition(":")[0]):
        load_text(f"cluster: {{{product} overrides: {{{setting}}}}}\nduration: 1s")
