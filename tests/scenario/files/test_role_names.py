"""`s3` and `c1` on clusters whose nodes were only counted."""

import pytest

from swimnomad.errors import ConfigError
from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.run import run_scenario

TRANSITIONS = """
steps:
  - {after: converged, kill: s3, id: k}
  - {after: {status: {of: s3, as: failed}}, force-leave: s3}
  - {after: 3s, restart: s3}
  - {after: converged, leave: s4}
  - {after: 3s, restart: s4}
expect:
  - {transitions: {of: s3, as: [alive, failed, left, alive], seen-by: s1}, of: k}
  - {converged: , within: 60s}
"""


def test_file_for_the_compose_cluster_runs_on_the_default_cluster():
    result = run_scenario(load_text(TRANSITIONS))
    assert result.passed
    assert result.checks[0].measured.startswith("node-1 listed node-3 as alive, then failed")


@pytest.mark.parametrize(
    ("cluster", "target", "nodes"),
    [
        ("nodes: 5", "s[12]", ("node-1", "node-2")),
        ("nodes: 5, servers: 3", "c1", ("node-4",)),
        ("product: nomad, servers: 3, clients: 2", "c2", ("client-2",)),
        ("product: consul, servers: 3, clients: 2", "c*", ("c*",)),
        ("zones: {a: 2, b: 2}, servers: 2", "s2", ("b-1",)),
        ("zones: {s1: 2, s2: 2}", "s2", ("s2",)),
        ("nodes: [s2, s1]", "s1", ("s1",)),
    ],
)
def test_name_selects_by_role_unless_it_exists(cluster, target, nodes):
    (step,) = load_text(f"cluster: {{{cluster}}}\nsteps: [kill: '{target}']").steps
    assert step.args.target == nodes


@pytest.mark.parametrize("cluster", ["nodes: 2", "nodes: [s1, s2, s4]", "nodes: [db, web, cache]"])
def test_missing_server_is_not_replaced_by_another_node(cluster):
    with pytest.raises(ConfigError, match="unknown target 's3'"):
        load_text(f"cluster: {{{cluster}}}\nsteps: [kill: s3]")


def test_started_node_keeps_its_name():
    steps = load_text("steps: [start: s1, kill: s1]").steps
    assert [step.args.target for step in steps] == [("s1",), ("s1",)]
