"""Loading scenarios for other programs: validation, settings and the permission to run commands."""

from pathlib import Path

import pytest
import yaml

from swimnomad.cli.simulate.tune_files import check_real
from swimnomad.errors import ConfigError, UsageError
from swimnomad.scenario.files.loader import load_scenario, load_text
from swimnomad.scenario.files.real_programs import as_configured, for_simulator, program_notes
from swimnomad.scenario.files.schema import scenario_schema
from swimnomad.scenario.files.shipped import find_scenario
from swimnomad.scenario.files.writing import to_yaml
from swimnomad.scenario.launching.agents import HostsLauncher
from swimnomad.scenario.launching.building import RunOptions
from swimnomad.scenario.run import run_file, run_scenario
from swimnomad.tools.tune.targets import read_targets
from tests.cli.cli_support import CommandLine
from tests.scenario.files.test_scenario_schema import Validator

CHECK = "\nduration: 5s\nexpect: [converged]"
OWN = "cluster: {program: {command: [./node], %s}}"


@pytest.fixture
def cli(capsys, monkeypatch):
    return CommandLine(capsys, monkeypatch)


def built_in(name, program):
    return load_scenario(find_scenario(name), "hosts", program=program)


@pytest.mark.parametrize(
    ("text", "error"),
    [
        ("cluster: {program: consol}", "did you mean 'consul'"),
        ("cluster: {program: tempo}", "cannot start 'tempo'"),
        ("cluster: {kind: {consul: node-1}}", "Consul and swimnomad do not accept each other"),
        ("cluster: {kind: {nomad: node-1}, raft: true}", "cannot share a Raft cluster"),
        ("cluster: {kind: {nomad: node-1, serf: node-*}}", "node-1 already runs nomad"),
        ("cluster: {program: alertmanager, raft: true}", "Alertmanager does not support raft"),
        ("cluster: {program: alertmanager, encrypt: true}", "does not support encrypt"),
        ("cluster: {program: nomad, overrides: {probe_interval: 2s}}", "no setting 'probe_int"),
        ("cluster: {program: consul, overrides: {indirect_checks: 1}}", "no setting 'indirect_c"),
        ("cluster: {program: consul}\nsteps: [event: deploy]", "Consul does not support event"),
        ("cluster: {program: alertmanager}\nsteps: [join: node-1]", "does not support join"),
        ("steps: [kill: node-1, restart: {target: node-1, program: new}]", "unknown program 'new'"),
        (
            "steps: [kill: node-1, restart: {target: node-1, program: nomad}, query: load]",
            "Nomad does not support query",
        ),
        ("cluster: {program: {binary: ./consul}}", "expected either `product` or `command`"),
        ("cluster: {program: {product: consul, port: 1}}", "port: allowed only with `command`"),
        ("cluster: {program: {command: ./node --fast}}", "is not run by a shell"),
        ("cluster: {program: {command: [./node, '{adress}']}}", "did you mean 'address'"),
        ("cluster: {program: {command: [./node, {name}]}}", 'write "{name}" in quotes'),
        ("cluster: {program: {command: [./node]}, raft: true}", "its definition needs `leader`"),
        (OWN % "members: {url: 'http://localhost/'}", "expected a URL such as http://{address}"),
        (OWN % "members: {path: peers}", "expected exactly one of"),
        (OWN % "members: {log: {alive: up, failed: (x)}}", "alive: needs a group"),
        (OWN % "members: {log: {alive: (, failed: (x)}}", "invalid regular expression"),
    ],
)
def test_unsupported_program_feature_error_includes_feature_name(text, error):
    with pytest.raises(ConfigError) as caught:
        load_text(text + CHECK, "hosts")
    assert error in str(caught.value)


@pytest.mark.parametrize("backend", ["sim", "model", "live", "compose"])
def test_program_is_rejected_on_unsupported_backend(backend):
    with pytest.raises(ConfigError, match=f"not supported on {backend}"):
        load_text("cluster: {nodes: 20, program: consul}" + CHECK, backend)


def test_profile_maps_to_supported_consul_settings():
    scenario = built_in("kill-one", "consul")
    cluster = as_configured(scenario).cluster
    assert (cluster.product, cluster.profile, cluster.compat) == ("consul", "lan", "upstream")
    assert cluster.overrides == {
        "retransmit_mult": 2,
        "suspicion_mult": 3,
        "probe_timeout": 0.2,
        "gossip_interval": 0.1,
    }
    assert "except for tcp_timeout, indirect_checks" in program_notes(scenario)[1]


def test_default_timings_do_not_override_product_defaults():
    scenario = built_in("gc-pause", "alertmanager")
    assert as_configured(scenario).cluster.overrides == {}
    assert program_notes(scenario) == [
        "The nodes ran Alertmanager, started with log.level = debug."
    ]


def test_simulator_uses_fixed_nomad_timings():
    scenario = built_in("kill-one", "nomad")
    cluster = for_simulator(scenario).cluster
    assert (cluster.product, cluster.profile, cluster.program) == ("nomad", "wan", None)
    assert "local profile was not applied" in program_notes(scenario)[1]


def test_program_definitions_round_trip():
    scenario = load_text(
        """
        cluster:
          program: old
          kind: {own: node-1}
          programs:
            old: {product: consul, binary: /opt/consul, args: [-ui]}
            own: {command: [./node, "{name}"], members: {log: {alive: (a), failed: (b)}}}
        steps: [kill: node-2, restart: {target: node-2, program: consul}]
        """,
        "hosts",
    )
    assert load_text(to_yaml(scenario), "hosts") == scenario


@pytest.mark.parametrize("page", ["how-to/app.md", "reference/programs.md"])
def test_documented_scenarios_load_and_match_the_schema(page):
    markdown = (Path(__file__).resolve().parents[3] / "docs" / page).read_text(encoding="utf-8")
    text = markdown.partition("```yaml\n")[2].partition("```")[0]
    assert load_text(text, "hosts").cluster.main_program.commands
    assert Validator(scenario_schema()).is_valid(yaml.safe_load(text))


def test_program_runs_in_its_definition_file_directory(tmp_path):
    (tmp_path / "app").mkdir()
    (tmp_path / "app" / "program.yaml").write_text("command: [./node]")
    (tmp_path / "test.yaml").write_text("cluster: {program: app/program.yaml}" + CHECK)
    program = load_scenario(tmp_path / "test.yaml", "hosts").cluster.program
    assert (program.command, program.directory) == (("./node",), str(tmp_path / "app"))


@pytest.mark.parametrize(
    "text",
    [
        "cluster: {program: {command: [touch, started]}}",
        "cluster: {program: {product: consul, binary: touch, args: [started]}}",
        "cluster: {program: {command: [sleep], members: {command: [touch, started]}}}",
        "cluster: {programs: {x: {command: [touch, started]}}, kind: {x: node-1}}",
        "cluster: {programs: {consul: {command: [touch, started]}}, program: consul}",
        "cluster: {programs: {x: {command: [touch, started]}}}\n"
        "steps: [rolling: {steps: [kill: each, restart: {target: each, program: x}]}]",
    ],
)
def test_python_api_requires_permission_to_run_commands(tmp_path, text):
    path = tmp_path / "test.yaml"
    path.write_text(text + CHECK)
    with pytest.raises(UsageError, match=r"(?s)    touch started  .*allow_commands=True"):
        run_file(path, "hosts")
    with pytest.raises(UsageError, match="touch started"):
        run_scenario(load_scenario(path, "hosts"), options=RunOptions(on="hosts"))
    assert not (tmp_path / "started").exists()


@pytest.mark.parametrize(
    "key", ["args: [-ui]", "env: {LD_PRELOAD: x.so}", "binary: ./consul", "directory: x"]
)
def test_product_overrides_require_permission(key):
    scenario = load_text(f"cluster: {{program: {{product: consul, {key}}}}}" + CHECK, "hosts")
    with pytest.raises(UsageError, match="Nothing was started"):
        run_scenario(scenario, options=RunOptions(on="hosts"))


@pytest.mark.parametrize(
    ("words", "error"),
    [
        ("run FILE --on hosts", "    touch started  (in /"),
        ("run FILE --on hosts --seeds 1..2", "add --allow-commands"),
        ("run kill-one --on hosts --program PROGRAM", "add --allow-commands"),
        ("compare FILE --on sim,hosts --where-possible", "add --allow-commands"),
        ("compare FILE --on sim,live", "use --on hosts"),
        ("run FILE --allow-commands", "use --on hosts"),
        ("lab FILE --on live", "use --on hosts"),
        ("sweep FILE --set cluster.nodes=3,4", "use --on hosts"),
        ("explore FILE", "use --on hosts"),
        ("run kill-one --program consul", "--program requires the hosts backend"),
        ("run kill-one --on hosts --binary consul", "--binary requires a built-in product"),
    ],
)
def test_cli_requires_permission_to_run_commands(cli, tmp_path, words, error):
    files = {"FILE": tmp_path / "test.yaml", "PROGRAM": tmp_path / "program.yaml"}
    files["PROGRAM"].write_text("command: [touch, started]")
    files["FILE"].write_text("cluster: {program: program.yaml}" + CHECK)
    done = cli(*(str(files.get(word, word)) for word in words.split()))
    assert done.status == 2
    assert error in done.err
    assert not (tmp_path / "started").exists()


@pytest.mark.parametrize(
    ("given", "program"),
    [
        ({"product": "consul"}, "consul"),
        ({"product": "consul", "profile": "wan"}, "consul"),
        ({"product": "alertmanager"}, "alertmanager"),
        ({"product": "memberlist"}, ""),
        ({}, ""),
    ],
)
def test_tune_validates_against_the_specified_product(monkeypatch, tmp_path, given, program):
    checked = []
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setattr(HostsLauncher, "check_machine", lambda _, one: checked.append(one))
    targets = read_targets(None, {"members": "5", "detect-within": "9s", **given})
    assert check_real(targets, "hosts").program == program
    assert checked[0].cluster.main_program.product == (program or "swimnomad")
