"""Sweep grids: applying settings to a scenario file, and invalid settings."""

import re
from pathlib import Path

import msgspec
import pytest

from swimnomad.errors import UsageError
from swimnomad.scenario.files.loader import load_scenario, load_text
from swimnomad.tools.sweep.grid import Grid
from swimnomad.tools.sweep.settings import parse_setting

TEXT = """\
cluster: {nodes: 3, start: converged}
network: {latency: 1ms}
steps:
  - {at: 1s, kill: node-1, id: crash}
  - {at: 20s, loss: {target: node-2, rate: 10%}}
  - heal
expect: {detected: , within: 60s, of: crash}
"""


@pytest.fixture
def file(tmp_path: Path) -> Path:
    path = tmp_path / "lab.yaml"
    path.write_text(TEXT)
    return path


def grid(file: Path, *settings: str) -> Grid:
    return Grid(file, list(map(parse_setting, settings)))


def test_each_combination_overrides_values_in_the_file(file: Path) -> None:
    found = grid(file, "cluster.nodes=3,[a, b]", "network.latency=5ms,{uniform: [1ms, 9ms]},2ms")
    assert len(found) == 6
    assert list(found)[4] == ("[a, b]", "{uniform: [1ms, 9ms]}")
    # The file refers to node-1, so only the first `nodes` value is valid.
    scenario = found.scenario(("3", "{uniform: [1ms, 9ms]}"))
    written = TEXT.replace("latency: 1ms", "latency: {uniform: [1ms, 9ms]}")
    assert scenario == load_text(written, source="lab")
    assert found.scenario(("3", "1ms")) == load_scenario(file)


@pytest.mark.parametrize(
    ("setting", "old", "new"),
    [
        ("cluster.overrides.probe_interval=2s", "3,", "3, overrides: {probe_interval: 2s},"),
        ("steps[0].at=3s", "at: 1s", "at: 3s"),
        ("steps[0].kill.target=node-*", "kill: node-1", "kill: 'node-*'"),
        ("steps[0].after=2s", "at: 1s, ", "at: 1s, after: 2s, "),
        ("steps[2].heal.step=[]", "- heal", "- heal: {step: []}"),
        ("expect[0].within=50s", "within: 60s", "within: 50s"),
        ("expect[0].detected.of=node-1", "detected: ", "detected: {of: node-1}"),
        ("network={loss: 1%}", "{latency: 1ms}", "{loss: 1%}"),
        ("duration=90s", "steps:", "duration: 90s\nsteps:"),
    ],
)  # fmt: skip
def test_key_path_selects_the_value_to_replace(
    file: Path, setting: str, old: str, new: str
) -> None:
    found = grid(file, setting)
    assert old in TEXT
    try:
        wanted = load_text(TEXT.replace(old, new), source="lab")
    except UsageError as error:  # both must fail with the same error
        with pytest.raises(UsageError, match=re.escape(str(error).partition(": ")[2])):
            found.scenario(next(iter(found)))
    else:
        assert found.scenario(next(iter(found))) == wanted


def test_shared_yaml_anchor_is_not_modified(tmp_path: Path) -> None:
    file = tmp_path / "lab.yaml"
    file.write_text(
        "cluster: {nodes: 4}\nsteps:\n"
        "  - {at: 1s, loss: &bad {target: node-1, rate: 5%}}\n  - {at: 9s, loss: *bad}\n"
        "expect: converged\n"
    )
    steps = grid(file, "steps[0].loss.rate=50%").scenario(("50%",)).steps
    assert [msgspec.to_builtins(step.args)["rate"] for step in steps] == [0.5, 0.05]


@pytest.mark.parametrize(
    ("settings", "words"),
    [
        (["cluster.nodes"], "expected KEY=VALUE,VALUE.*got 'cluster.nodes'"),
        (["cluster..nodes=3"], "expected KEY=VALUE.*got 'cluster..nodes=3'"),
        (["cluster.nodes="], "cluster.nodes: empty value in ''"),
        (["cluster.nodes=3,,4"], "cluster.nodes: empty value"),
        (["cluster.nodes=3,4,3"], "cluster.nodes: duplicate value '3'"),
        (["cluster.nodes=[a, b"], "cluster.nodes: unclosed bracket or quote"),
        (["cluster.nodes=3", "cluster.nodes=4"], "--set cluster.nodes: given twice"),
        (["cluster.nodse=3"], "--set cluster.nodse: unknown key; .*did you mean 'nodes'"),
        (["clutser.nodes=3"], "--set clutser.nodes: unknown key; .*did you mean 'cluster'"),
        (["probe_interval=3s"], "did you mean 'cluster.overrides.probe_interval'"),
        (["loss=3%"], "did you mean 'network.loss'"),
        (["cluster.overrides.probe_intervall=3s"], "did you mean 'probe_interval'"),
        (["network.loss=5%,x"], "--set network.loss: expected a percentage"),
        (["network.latency={normal: 5ms}"], "--set network.latency.normal: expected a list"),
        (["steps[7].at=3s"], r"--set steps\[7\]: index out of range for a list of length 3"),
        (["steps[0].at.x=3s"], r"steps\[0\].at.x: steps\[0\].at is '1s', not a mapping; set"),
        (["cluster.nodes=1"], r"with cluster.nodes=1: .*lab.yaml:5: steps\[1\].loss.target"),
        ([f"network.{one}={','.join(map(str, range(999)))}" for one in ("loss", "burst", "mtu")],
         "expected at most 10,000 combinations, got 997,002,999"),
    ],
)  # fmt: skip
def test_invalid_setting_is_rejected_with_one_message(
    file: Path, settings: list[str], words: str
) -> None:
    def load_all() -> None:
        found = grid(file, *settings)
        for values in found:
            found.scenario(values)

    with pytest.raises(UsageError, match=words) as refusal:
        load_all()
    assert "\n" not in str(refusal.value)


def test_loss_sweep_can_start_at_zero_with_bursts_configured(file: Path) -> None:
    file.write_text(TEXT.replace("latency: 1ms", "loss: 5%, burst: 3"))
    found = grid(file, "network.loss=0,1%")
    networks = [found.scenario(values).network for values in found]
    assert [(one.loss, one.burst) for one in networks] == [(0.0, 0.0), (0.01, 3.0)]


def test_external_network_file_can_be_varied(file: Path) -> None:
    """The network file's traces may be in a different directory."""
    (file.parent / "networks").mkdir()
    (file.parent / "networks" / "office.yaml").write_text("latency: {trace: line.txt}\nloss: 2%\n")
    (file.parent / "networks" / "line.txt").write_text("0.001\n0.003\n")
    file.write_text(TEXT.replace("{latency: 1ms}", "networks/office.yaml"))
    found = grid(file, "network.loss=3%")
    network = found.scenario(("3%",)).network
    assert network == msgspec.structs.replace(load_scenario(file).network, loss=0.03)
    found = grid(file, "network=networks/office.yaml,three-regions", "network.mtu=900")
    networks = [found.scenario(values).network for values in found]
    assert [one.mtu for one in networks] == [900, 900]
    assert [bool(one.links) for one in networks] == [False, True]


def test_headings_are_short_and_unique(file: Path) -> None:
    found = grid(file, "steps[0].at=1s", "expect[0].at=3s", "cluster.nodes=3")
    assert found.headings == ("steps[0].at", "expect[0].at", "nodes")
