"""`run` and `cluster up` read the same cluster from a file, or refuse it with a reason.

`run` simulates the cluster. `cluster up` stops before it starts a process or opens a port.
"""

import re
from contextlib import suppress
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest
import yaml
from hypothesis import HealthCheck, event, given, settings
from hypothesis import strategies as st

from swimnomad.cli.agents import cluster as cluster_commands
from swimnomad.errors import ConfigError
from swimnomad.live.cluster.control import node_log_path
from swimnomad.live.cluster.spec import plan_nodes, read_spec, write_spec
from swimnomad.live.cluster.state import Role
from swimnomad.scenario.files.loader import load_scenario
from swimnomad.scenario.spec.agent_config import agent_settings
from swimnomad.tools.served.__main__ import _scenario_of
from tests.cli.cli_support import CommandLine

ODD_NAMES = (
    *("s1", "c1", "node-1", "client-1", "a-1", "4", "leader", "servers", "outside", "global"),
    *("", "..", "a/b", "a.b", "a b", "*", "-n", "spec.json", "null", "é", "a\x1bc", "a\nb"),
    *("\0", "\x85", "\u2028", "\ud800", "\udcff", "w" * 251, "w" * 255, "é" * 128, "w" * 1020),
)


def mostly(usual, rare):
    """Prefer valid values, because one invalid value hides what happens to all others."""
    return st.sampled_from([usual] * 7 + [rare]).flatmap(lambda strategy: strategy)


NAMES = mostly(
    st.text("abcdef", min_size=1, max_size=2), st.sampled_from(ODD_NAMES) | st.text(max_size=3)
)
COUNTS = mostly(st.integers(1, 3), st.sampled_from([0, -1, 10_001, 10**9 - 1, 10**12, "x", None]))
NODES = COUNTS | st.lists(NAMES, min_size=1, max_size=3)
PLACES = st.dictionaries(NAMES, NODES, min_size=1, max_size=2)
TARGETS = mostly(st.sampled_from(["s1", "s*", "c1", "node-1", "*", "servers"]), NAMES)
SIZES = {"nodes": NODES, "zones": PLACES, "regions": PLACES}
KEYS = {
    "product": mostly(st.just("nomad"), st.sampled_from(["consul", "serf", "loki", "swimnomad"])),
    "clients": NODES,
    "servers": COUNTS | TARGETS,
    "raft": st.booleans(),
    "raft-protocol": st.sampled_from([2, 3]),
    "profile": st.sampled_from(["local", "lan", "wan"]),
    "encrypt": st.booleans(),
    "cleanup": st.booleans(),
    "start": st.sampled_from(["empty", "converged", "ready"]),
    "labels": st.dictionaries(NAMES, TARGETS, max_size=2),
    "overrides": st.sampled_from([{"min_quorum": 3}, {"gossip_nodes": 2}, {"name_bytes_max": 16}]),
}
LINKS = st.fixed_dictionaries({"from": TARGETS, "to": TARGETS, "latency": st.just("5ms")})


@st.composite
def descriptions(draw):
    """Return the text of a file. Its keys may repeat."""
    keys = draw(st.lists(st.sampled_from(list(SIZES)), max_size=1))
    keys += draw(st.lists(st.sampled_from(list(KEYS)), max_size=4, unique=True))
    keys += draw(mostly(st.just([]), st.lists(st.sampled_from([*SIZES, *KEYS]), max_size=1)))
    lines = [f"  {key}: {flow(draw((SIZES | KEYS)[key]))}" for key in keys]
    links = draw(mostly(st.just([]), st.lists(LINKS, min_size=1, max_size=2)))
    return "\n".join(["cluster:", *lines, f"network: {{links: {flow(links)}}}", "duration: 10ms"])


def flow(value):
    return yaml.safe_dump([value], default_flow_style=True, width=1e9).strip()[1:-1]


@pytest.fixture
def swimnomad(capsys, monkeypatch):
    monkeypatch.delenv("SWIMNOMAD_GOSSIP_KEY", raising=False)
    return CommandLine(capsys, monkeypatch)


@pytest.mark.slow
@settings(suppress_health_check=[HealthCheck.function_scoped_fixture, HealthCheck.too_slow])
@given(text=descriptions(), on=st.sampled_from(["sim", "live"]))
def test_run_and_cluster_up_read_the_same_cluster(swimnomad, text, on):
    with TemporaryDirectory() as temporary:
        directory = Path(temporary)
        (path := directory / "case.yaml").write_text(text)
        scenario = run(swimnomad, path)
        spec = cluster_up(swimnomad, path, on)
        event(f"run accepts: {bool(scenario)}, cluster up accepts: {bool(spec)}")
        with suppress(ConfigError):
            load_scenario(path, on)
        if spec:
            records = create_files(spec, directory)
            served = _scenario_of(read_spec(directory)) if on == "sim" else None
            if scenario:
                check_same_nodes(scenario.cluster, spec, records)
            if scenario and served:
                check_same_settings(scenario, served)


def run(swimnomad, path):
    """Return the scenario that `run` has simulated, or None if it refuses the file."""
    outcome = swimnomad("run", str(path), "--logs", str(path.with_name("logs")))
    return None if is_refusal(outcome) else load_scenario(path)


def cluster_up(swimnomad, path, on):
    """Return what `cluster up` would start, or None if it refuses the file."""
    specs = []

    async def note(spec, detach):
        specs.append(spec)

    swimnomad.environment.setattr(cluster_commands, "_up", note)
    return None if is_refusal(swimnomad("cluster", "up", str(path), "--on", on)) else specs[0]


def is_refusal(outcome):
    assert not re.search("[\0\x1b\x85]", outcome.out + outcome.err), outcome
    if outcome.status == 2:
        assert re.fullmatch(r"(swimnomad: .*\w.*\n)+", outcome.err), outcome
    return outcome.status == 2


def create_files(spec, directory):
    """Create the files that are named after the nodes, and return the nodes."""
    records = plan_nodes(spec, directory / "nodes")
    (directory / "nodes").mkdir()
    write_spec(directory, spec)
    for name in records:
        path = node_log_path(directory, name) if spec.speed else directory / "nodes" / name
        assert path.parent == directory / "nodes"
        path.mkdir()
    return records


def check_same_nodes(cluster, spec, records):
    """Compare names and roles. Without a product, the clients of `run` gossip."""
    assert records.keys() == cluster.all_places.keys()
    servers = {name for name, record in records.items() if record.role is Role.SERVER}
    assert servers == set(cluster.server_names or cluster.node_regions)
    for name in servers:
        assert spec.region_of(name) == cluster.node_regions[name]
        assert records[name].label == cluster.label_of(name)
    assert spec.profile == cluster.profile
    if cluster.raft:  # Otherwise `cluster up` adds Raft.
        assert spec.settings == agent_settings(cluster)


def check_same_settings(scenario, served):
    assert served.network == scenario.network
    for field in ("all_places", "product", "profile", "compat", "settings", "agent_values"):
        assert getattr(served.cluster, field) == getattr(scenario.cluster, field), field
