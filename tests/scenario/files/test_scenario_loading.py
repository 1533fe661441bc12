import re
from pathlib import Path

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from swimnomad.base.latency import Latency
from swimnomad.errors import ConfigError
from swimnomad.scenario.expect import CHECKS, conditions
from swimnomad.scenario.expect.views import StatusCheck
from swimnomad.scenario.files.loader import load_scenario, load_text
from swimnomad.scenario.steps import STEPS
from swimnomad.scenario.steps.base.check import Condition
from swimnomad.scenario.steps.links import LossStep
from swimnomad.scenario.steps.loops import RepeatStep
from swimnomad.scenario.steps.nodes import KillStep

EXPECT = "expect:\n  - converged:\n"
ALL_STEPS = [
    "start",
    "join",
    "leave",
    "force-leave",
    "kill",
    "restart",
    "pause",
    "resume",
    "starve",
    "partition",
    "heal",
    "loss",
    "latency",
    "duplicate",
    "reorder",
    "corrupt",
    "block",
    "skew",
    "churn",
    "tags",
    "event",
    "query",
    "key-rotate",
    "conflict",
    "flood",
    "announce",
    "repeat",
    "prune",
    "disk",
    "write",
]
ALL_CHECKS = [
    "status",
    "transitions",
    "converged",
    "agree",
    "detected",
    "false-positives",
    "dissemination",
    "load",
    "event-delivered",
    "query-answered",
    "leader",
    "peers",
    "linearizable",
    "no-lost-writes",
    "no-errors",
    "health-score",
    "invariants",
]


def written(directory: Path, text: str) -> Path:
    path = directory / "try.yaml"
    path.write_text(text)
    return path


def test_released_keywords_are_still_accepted() -> None:
    assert set(STEPS) >= set(ALL_STEPS)
    assert set(CHECKS) >= set(ALL_CHECKS)
    assert set(conditions()) <= set(CHECKS)


def test_file_is_parsed_into_typed_values(tmp_path: Path) -> None:
    path = written(
        tmp_path,
        """
name: lesson
cluster: {nodes: 3, profile: lan, scale: 0.5}
network: {latency: {uniform: [1ms, 20ms]}, loss: 1%}
duration: 2m
steps:
  - after: {converged}
    kill: node-1
    id: crash
  - after: {status: {of: node-1, as: failed}}
    timeout: 1m
    loss: 10%
  - repeat: {times: 2, every: 5s, steps: [{pause: random}, {resume: "*", after: 200ms}]}
expect:
  - detected:
    within: 20s
    of: crash
  - status: {of: node-*, as: [alive, failed], seen-by: node-2}
    at: 30s
  - false-positives: 2
    always: true
""",
    )
    scenario = load_scenario(path)
    assert scenario.name == "lesson"
    assert scenario.cluster.node_regions == {f"node-{n}": "global" for n in (1, 2, 3)}
    assert scenario.network.latency == Latency("uniform", 0.001, 0.02)
    assert scenario.network.loss == 0.01
    assert scenario.duration == 120.0
    kill, loss, repeat = scenario.steps
    assert (kill.word, kill.args, kill.id) == ("kill", KillStep(("node-1",)), "crash")
    assert isinstance(kill.after, Condition)
    assert loss.after == Condition(StatusCheck(("node-1",), ("failed",)))
    assert loss.timeout == 60.0
    assert isinstance(loss.args, LossStep)
    assert loss.args.rate == 0.1
    assert isinstance(repeat.args, RepeatStep)
    assert (repeat.args.times, repeat.args.every) == (2, 5.0)
    assert [step.after for step in repeat.args.steps] == [None, 0.2]
    detected, status, false = scenario.expect
    assert (detected.within, detected.of) == (20.0, "crash")
    assert status.at == 30.0
    assert status.args == StatusCheck(("node-*",), ("alive", "failed"), ("node-2",))
    assert false.always


@pytest.mark.parametrize(
    ("text", "line", "message"),
    [
        (
            "cluster: {nodes: many}\n" + EXPECT,
            1,
            "cluster.nodes: expected a number from 1 to 10000 or a list of names, got 'many'",
        ),
        (
            "cluster: {nodes: 1000000000}\n" + EXPECT,
            1,
            "cluster.nodes: expected a number from 1 to 10000 or a list of names, got '1000000000'",
        ),
        (
            "cluster: {nodes: 10001}\n" + EXPECT,
            1,
            "expected 1 to 10000 nodes, or up to 1000000 with `run --on model`, got 10001",
        ),
        (
            "steps:\n  - flood: {target: node-1, rate: 1000000000}\n" + EXPECT,
            2,
            "flood.rate: expected a whole number of up to 9 digits, got '1000000000'",
        ),
        ("cluster: {nodes: 0}\n" + EXPECT, 1, "cluster: expected 1 to 10000 nodes, got 0"),
        (
            "cluster:\n  size: 5\n" + EXPECT,
            2,
            "cluster.size: unknown key; expected one of nodes, regions, zones, product",
        ),
        (
            "cluster: {profile: fast}\n" + EXPECT,
            1,
            "invalid value 'fast'; expected one of lan, wan, local, nomad, paper",
        ),
        (
            "cluster: {scale: 0}\n" + EXPECT,
            1,
            "cluster.scale: expected a number above 0 and at most 1000, got 0",
        ),
        (
            "colour: red\n" + EXPECT,
            1,
            "colour: unknown key; expected one of name, description, modules, cluster, network",
        ),
        (
            "steps:\n  - at: 5\n    kill: node-1\n" + EXPECT,
            2,
            "expected a duration such as 200ms, 5s, 2m or 1h, at most a week, got '5'",
        ),
        (
            "steps:\n  - {after: agreed, heal: }\n" + EXPECT,
            2,
            "expected a duration such as 200ms, 5s, 2m or 1h, at most a week, got 'agreed'; or",
        ),
        (
            "network: {latency: 1-9ms}\n" + EXPECT,
            1,
            "expected a duration such as 200ms, 5s, 2m or 1h, at most a week, got '1-9ms'; or one",
        ),
        (
            "steps:\n  - &a {heal: }\n  - {<<: *a}\n" + EXPECT,
            3,
            "steps[1].<<: merge keys are not supported; use an alias for the whole value",
        ),
        (
            "cluster:\n  regions: {eu: 2}\n  nodes: 5\n" + EXPECT,
            3,
            "cannot be combined with regions",
        ),
        (
            "steps:\n  - explode: node-1\n" + EXPECT,
            2,
            "unknown step; expected one of start, restart, join, leave, force-leave, prune, kill",
        ),
        (
            "steps:\n  - at: 5s\n" + EXPECT,
            2,
            "expected one step, got none; the steps are start, restart, join, leave",
        ),
        (
            "steps:\n  - kill: node-1\n    pause: node-2\n" + EXPECT,
            2,
            "expected one step (start each one with its own `-`), got kill, pause; the steps are",
        ),
        (
            "steps:\n  - kill: node-9\n" + EXPECT,
            2,
            "steps[0].kill.target: unknown target 'node-9'; expected a node (node-1, node-2",
        ),
        ("steps:\n  - query: {}\n" + EXPECT, 2, "steps[0].query: name is missing"),
        ("steps:\n  - query: {name: q, relay: 256}\n" + EXPECT, 2, "expected 0 to 255, got 256"),
        ("steps:\n  - key-rotate:\n" + EXPECT, 2, "is disabled; set cluster.encrypt: true"),
        (
            "cluster: {encrypt: true, labels: {red: node-1}}\nsteps:\n  - key-rotate:\n" + EXPECT,
            3,
            "not supported with several labelled clusters",
        ),
        ("steps:\n  - kill:\n" + EXPECT, 2, "target is missing"),
        (
            "steps:\n  - loss: 150%\n" + EXPECT,
            2,
            "expected a percentage or fraction such as 5% or 0.05, at most 100%, got '150%'",
        ),
        (
            "steps:\n  - starve: {target: node-1, delay: {uniform: [2ms, 1ms]}}\n" + EXPECT,
            2,
            "expected 0.002 to 3600 s, got 0.001 s",
        ),
        (
            "steps:\n  - latency: {delay: {trace: [1ms, 2h]}}\n" + EXPECT,
            2,
            "expected 0 to 3600 s, got 7200 s",
        ),
        (
            "steps:\n  - latency: 5h\n" + EXPECT,
            2,
            "expected 0 to 3600 s, got 18000 s",
        ),
        (
            "network: {latency: {pareto: [1s, 0]}}\n" + EXPECT,
            1,
            "expected 0.1 to 1000, got 0",
        ),
        (
            "network: {bandwidth: 0B}\n" + EXPECT,
            1,
            "expected 1 to 1e+12, got 0",
        ),
        (
            "network: {bandwidth: {rate: 1kB, queue: 9999GB}}\n" + EXPECT,
            1,
            "expected 0 to 1e+12, got 9.999e+12",
        ),
        (
            "steps:\n  - latency: {delay: {weird: 1}}\n" + EXPECT,
            2,
            "invalid latency (weird); expected 5ms or one of constant, uniform, normal",
        ),
        (
            "steps:\n  - heal: storm\n" + EXPECT,
            2,
            "unknown step ID 'storm'; expected one of (no step that can be healed has an ID)",
        ),
        (
            "steps:\n  - start: node-1\n" + EXPECT,
            2,
            "node 'node-1' already exists; use restart for a dead node",
        ),
        (
            "steps:\n  - start: node-*\n" + EXPECT,
            2,
            "expected a name of letters, digits and hyphens, got 'node-*'",
        ),
        (
            "steps:\n  - at: 5s\n    heal:\n  - at: 2s\n    heal:\n" + EXPECT,
            4,
            "2 s is before the previous step, which runs at 5 s or later; steps run in order",
        ),
        ("steps:\n  - {id: a, heal: }\n  - {id: a, heal: }\n" + EXPECT, 3, "duplicate step ID 'a'"),
        (
            "steps:\n  - after: {flaps}\n    heal:\n" + EXPECT,
            2,
            "expected one of converged, agree, status, detected, event-delivered",
        ),
        (
            "steps:\n  - after: event-delivered\n    heal:\n" + EXPECT,
            2,
            "name is missing; the keys are name, to",
        ),
        (
            "steps:\n  - repeat: {times: 0, steps: []}\n" + EXPECT,
            2,
            "repeat.times: expected 1 to 10000, got 0",
        ),
        ("steps:\n  - repeat: {times: 2}\n" + EXPECT, 2, "steps is missing"),
        (
            "steps:\n  - repeat:\n      times: 2\n      steps:\n        - at: 1s\n          heal:\n"
            + EXPECT,
            5,
            "cannot be combined with `after`, or used inside a loop",
        ),
        (
            "expect:\n  - query-answered: q\n",
            2,
            "no earlier step sends the query 'q'; sent so far: none",
        ),
        (
            "expect:\n  - happy:\n",
            2,
            "unknown check; expected one of converged, agree, status, transitions, detected",
        ),
        (
            "expect:\n  - converged:\n    at: 5s\n    always: true\n",
            2,
            "use only one of at, within and always",
        ),
        (
            "expect:\n  - converged:\n    of: storm\n",
            3,
            "unknown step ID 'storm'; expected one of (no step has an ID)",
        ),
        ("expect:\n  - detected:\n    within: 5s\n", 3, "requires an earlier kill, pause or"),
        (
            "steps:\n  - heal:\nexpect:\n  - agree:\n    within: bound\n",
            5,
            "`bound` is supported only by converged, status, peers",
        ),
        ("steps:\n  - kill: node-1\nexpect:\n  - detected:\n", 4, "detected requires `within`"),
        (
            "steps:\n  - heal:\nexpect:\n  - detected:\n    within: 5s\n",
            4,
            "counts from steps[0] (heal), but needs a kill, a pause or a partition; for other",
        ),
        (
            "expect:\n  - status: {of: node-1, as: dead}\n",
            2,
            "invalid value 'dead'; expected one of alive, leaving, failed, left, none",
        ),
        (
            "expect:\n  - converged:\n  - converged:\n    always: yes\n",
            4,
            "expected true or false, got 'yes'",
        ),
        ("name: a\nname: b\n" + EXPECT, 2, "name: duplicate key"),
        (
            "cluster:\n  nodes: 3\n  nodes: 4\n" + EXPECT,
            3,
            "cluster.nodes: duplicate key",
        ),
        ("[a]: b\n" + EXPECT, 1, "the top level: a key must be text, got a list"),
        (
            "cluster: [1, 2]\n" + EXPECT,
            1,
            "expected a mapping with the keys nodes, regions, zones, product, profile",
        ),
        ("name: [\n", "2:1", "not YAML"),
        ("- a\n", 1, "a scenario must be a mapping of keys to values"),
        ("", 1, "a scenario must be a mapping of keys to values"),
        (
            "cluster: {regions: {eu: 1, us: 1}}\n"
            "network: {links: [{between: [eu, mars]}]}\n" + EXPECT,
            2,
            "'mars' matches nothing; expected eu, us, eu-1, us-1, another node or a glob",
        ),
    ],
)
def test_error_includes_file_line_and_expected_value(
    tmp_path: Path, text: str, line: int | str, message: str
) -> None:
    path = written(tmp_path, text)
    with pytest.raises(ConfigError) as caught:
        load_scenario(path)
    assert str(caught.value).startswith(f"{path}:{line}: ")
    assert message in str(caught.value)
    assert ": : " not in str(caught.value)


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("steps:\n  - tags: {target: node-1, set: {a: b}}\n" + EXPECT, "not supported on live"),
        (
            "network: {bandwidth: 1MB}\n" + EXPECT,
            "network\\.bandwidth: not supported on live, only on sim",
        ),
        ("cluster: {regions: {eu: 2}}\n" + EXPECT, "not supported on live; use nodes or zones"),
        (
            "cluster: {overrides: {suspicion_mult: 1001}}\n" + EXPECT,
            "overrides: suspicion_mult is 1001; expected at most 1000",
        ),
        (
            "cluster: {profile: paper, overrides: {suspicion_confirmations: ~}}\n" + EXPECT,
            "cannot be disabled on real agents; set a number \\(the default is 3\\)",
        ),
        ("steps:\n  - conflict: node-1\n" + EXPECT, "conflict: not supported on live"),
    ],
)
def test_unsupported_backend_feature_is_rejected_at_load_but_accepted_on_sim(
    tmp_path: Path, text: str, message: str
) -> None:
    path = written(tmp_path, text)
    with pytest.raises(ConfigError, match=message):
        load_scenario(path, on="live")
    load_scenario(path, on="sim")


def test_unknown_backend_is_rejected(tmp_path: Path) -> None:
    path = written(tmp_path, EXPECT)
    allowed = "sim, live, hosts, compose"
    with pytest.raises(ConfigError, match=f"unknown backend 'moon'; expected one of {allowed}"):
        load_scenario(path, on="moon")


def test_yaml_and_python_spellings_of_true_are_accepted() -> None:
    for text, value in (("True", True), ("TRUE", True), ("False", False)):
        assert load_text(f"cluster: {{encrypt: {text}}}\n{EXPECT}").cluster.encrypt is value


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_file_with_a_byte_order_mark_is_decoded(tmp_path: Path, encoding: str) -> None:
    path = tmp_path / "case.yaml"
    path.write_bytes(f"description: für alle\n{EXPECT}".encode(encoding))
    assert load_scenario(path).description == "für alle"


def test_undecodable_bytes_are_reported_with_their_line(tmp_path: Path) -> None:
    path = tmp_path / "case.yaml"
    path.write_bytes(f"# 1\ndescription: für alle\n{EXPECT}".encode("cp1252"))
    with pytest.raises(
        ConfigError, match=r"case\.yaml:2: invalid UTF-8 bytes .* save the file as UTF-8"
    ):
        load_scenario(path)


def test_missing_file_is_reported(tmp_path: Path) -> None:
    with pytest.raises(ConfigError, match=r"nowhere\.yaml: No such file"):
        load_scenario(tmp_path / "nowhere.yaml")


def test_exponential_alias_expansion_is_rejected(tmp_path: Path) -> None:
    steps = ["  - &a0 {heal: }"]
    for level in range(1, 8):
        ten = ", ".join([f"*a{level - 1}"] * 10)
        steps.append(f"  - &a{level} {{repeat: {{times: 1, steps: [{ten}]}}}}")
    few = "steps:\n" + "\n".join(steps[:3]) + "\n" + EXPECT
    assert len(load_scenario(written(tmp_path, few)).steps) == 3
    with pytest.raises(ConfigError, match=r":7: more than 100000 values, with aliases expanded"):
        load_scenario(written(tmp_path, "steps:\n" + "\n".join(steps) + "\n" + EXPECT))


@pytest.mark.parametrize(
    ("text", "message"),
    [
        (
            "steps: &a\n  - repeat: {times: 1, steps: *a}\n",
            ":2: an alias appears inside its own anchor",
        ),
        ("name: " + "[" * 100_000, ":1: more than 64 levels deep"),
        ("name: x\n" + "#" * 1024 * 1024, "larger than 1048576 bytes"),
    ],
)
def test_input_beyond_the_limits_is_rejected(tmp_path: Path, text: str, message: str) -> None:
    with pytest.raises(ConfigError, match=re.escape(message)):
        load_scenario(written(tmp_path, text))


def test_endless_or_non_regular_file_is_rejected(tmp_path: Path) -> None:
    with pytest.raises(ConfigError, match="larger than"):
        load_scenario(Path("/dev/zero"))
    with pytest.raises(ConfigError, match="Is a directory"):
        load_scenario(tmp_path)


@given(st.text(max_size=200))
@settings(
    max_examples=60, deadline=None, suppress_health_check=[HealthCheck.function_scoped_fixture]
)
def test_arbitrary_text_loads_or_raises_config_error(tmp_path: Path, text: str) -> None:
    path = tmp_path / "any.yaml"
    path.write_bytes(text.encode("utf-8", "surrogatepass"))
    with pytest.raises(ConfigError):
        load_scenario(path)
