"""The limits on a run's nodes, updates and timers apply wherever a file sets them."""

import time

import pytest
import yaml

from swimnomad import Simulation
from swimnomad.errors import ConfigError
from swimnomad.products.agent_settings import DSKIT_TYPES
from swimnomad.scenario.backends.sim import limits as sim_limits
from swimnomad.scenario.files import capacity
from swimnomad.scenario.files.loader import load_scenario, load_text
from swimnomad.scenario.launching.building import NO_JOURNAL
from swimnomad.scenario.run import run_scenario
from swimnomad.scenario.spec import limits
from swimnomad.scenario.spec.settings import DURATION_SETTINGS
from swimnomad.sim.tcp_packets import TCP_TYPES
from swimnomad.tools.served.description import describe

SERVERS = "cluster: {nodes: 40, raft: true}"
SIXTY_FIVE = "up to 64 servers per region, got 65 in global"


def load(cluster, *steps, on="sim"):
    """Load a scenario whose first step is on line 3."""
    return load_text("\n- ".join([f"{cluster}\nsteps:", *steps]), on)


@pytest.mark.parametrize(
    ("cluster", "steps", "error"),
    [
        ("cluster: {nodes: 3}", ["start: 20000"], ":3: .* at most 10000 nodes on sim, got 20003"),
        ("cluster: {nodes: 3}", ["start: {target: 20000}"], ":3: .* got 20003"),
        ("cluster: {nodes: 3}", ["start: 20000", "start: node-4"], ":3: .* got 20003"),
        ("cluster: {nodes: 3}", ["start: 20240101"], ":3: .* put a name in quotes"),
        ("cluster: {nodes: 3}", [f"start: {'9' * 5000}"], ":3: .* at most 10000 nodes"),
        ("cluster: {nodes: 3}", ["start: 9000", "start: 9001"], ":4: .* got 18004"),
        ("cluster: {product: nomad, clients: 9990}", ["start: 6"], ":3: .* got 10001"),
        ("cluster: {nodes: 3}", ["start: 6000", "replace: {target: '*', overlap: 1s}"], ":4: "),
        (SERVERS, ["start: 25"], f":3: .*{SIXTY_FIVE}"),
        (SERVERS, ["start: 20", "start: 5"], f":4: .*{SIXTY_FIVE}"),
        (SERVERS, ["repeat: {times: 1, steps: [start: 25]}"], SIXTY_FIVE),
        (SERVERS, ["kill: {target: node-1, for: 1s}", "start: 25"], SIXTY_FIVE),
        (SERVERS, ["kill: node-1", "start: 25", "restart: node-1"], f":5: .*{SIXTY_FIVE}"),
        (SERVERS, ["start: 24", "replace: {target: node-1, overlap: 1s}"], SIXTY_FIVE),
        ("cluster: {servers: 3}", ["start: {target: 62, server: true}"], SIXTY_FIVE),
    ],
    ids=lambda value: str(value)[:60],
)
def test_step_that_exceeds_a_limit_is_refused_with_its_line(cluster, steps, error):
    with pytest.raises(ConfigError, match=error):
        load(cluster, *steps)


@pytest.mark.parametrize(
    ("cluster", "steps"),
    [
        (SERVERS, ["start: 24"]),
        (SERVERS, ["leave: 'node-1*'", "start: 35"]),
        (SERVERS, ["kill: random 10", "start: 34"]),
        (SERVERS, ["start: 24", "replace: '*'", "restart: '*'"]),
        ("cluster: {servers: 3}", ["start: 100"]),
        ("cluster: {regions: {a: 40, b: 40}, raft: true}", ["start: {target: 24, region: b}"]),
    ],
)
def test_only_the_nodes_that_run_at_once_count(cluster, steps):
    load(cluster, *steps)


def test_stopped_agents_count_because_they_keep_their_addresses():
    with pytest.raises(ConfigError, match="at most 250 nodes on live, got 251"):
        load("cluster: {nodes: 200}", "kill: node-1", "start: 51", on="live")


def test_model_starts_more_nodes_than_the_simulator(monkeypatch):
    monkeypatch.setattr(capacity, "free_bytes", lambda: 1e12)
    scenario = load("cluster: {nodes: 3}", "start: 10001", on="model")
    assert len(scenario.steps[0].args.target) == 10_001


def test_short_names_work_in_a_cluster_of_one_node():
    assert load("cluster: {nodes: 1}", "kill: s1").steps[0].args.target == ("node-1",)


def test_started_name_that_is_too_long_is_refused():
    with pytest.raises(ConfigError, match=r":3: .* at most 1024 bytes"):
        load("cluster: {nodes: 1}", f"start: {'w' * 1020}")


@pytest.mark.parametrize("on", ["live", "hosts", "compose"])
def test_name_of_a_real_agent_must_fit_its_log_file(on):
    with pytest.raises(ConfigError, match=f":2: .* at most 251 bytes on {on}, got 252"):
        load_text(f"cluster:\n  nodes: [{'w' * 252}]", on)


def test_script_cannot_start_too_many_servers():
    with Simulation(3, raft=True) as cluster:
        with pytest.raises(ConfigError, match=SIXTY_FIVE):
            cluster.start(62)
        assert len(cluster.nodes) == 3


@pytest.mark.parametrize(
    "steps",
    [
        ["kill: random", "start: 3"],
        ["{kill: random, id: crash}", "start: 2", "restart: of crash"],
        ["repeat: {times: 3, steps: [replace: {target: random, overlap: 1h}]}"],
        ["start: 1", "rollout: {name: new, surge: true}"],
    ],
)
def test_run_stops_at_a_limit_that_validation_cannot_foresee(monkeypatch, steps):
    monkeypatch.setattr(limits, "SERVERS_MAX", 4)
    result = run_scenario(
        load("cluster: {nodes: 3, raft: true, start: ready}", *steps), 1, NO_JOURNAL
    )
    (failure,) = [check for check in result.checks if not check.passed]
    assert "up to 4 servers per region, got 5" in failure.measured


def test_memory_is_guarded_in_a_cluster_that_has_grown(monkeypatch):
    scenario = load("cluster: {nodes: 3}", "start: 13")
    monkeypatch.setattr(sim_limits, "SMALL", 10)
    monkeypatch.setattr(sim_limits, "free_bytes", lambda: 0)
    result = run_scenario(scenario, 1, NO_JOURNAL)
    assert "memory is running out" in result.checks[0].measured


@pytest.mark.slow
@pytest.mark.parametrize("key", ["clients", "nodes"])
def test_long_list_of_names_is_refused_faster_than_pyyaml_parses_it(tmp_path, key):
    def cpu_seconds(function):
        start = time.process_time()
        function()
        return time.process_time() - start

    def refuse():
        for load_file in (load_scenario, lambda path: describe(path, {}, "sim")):
            with pytest.raises(ConfigError, match="10000 nodes"):
                load_file(path)

    text = f"cluster: {{{key}: [{', '.join(f'c{number}' for number in range(90_000))}]}}"
    (path := tmp_path / "many.yaml").write_text(text)
    assert cpu_seconds(refuse) < cpu_seconds(lambda: yaml.compose(text, yaml.SafeLoader))


POOL = "cluster: {product: memberlist, nodes: 20}"
TOO_LONG, TOO_MANY = "at most a week without `skip-idle: true`", "up to 1,000,000 updates"


@pytest.mark.parametrize("on", ["sim", "model"])
@pytest.mark.parametrize(
    ("steps", "error"),
    [
        (["broadcast: {rate: 1e-9, count: 3}"], TOO_LONG),
        (["broadcast: {rate: 1e-320, count: 3}"], TOO_LONG),
        (["repeat: {times: 1, steps: [broadcast: {rate: 1e-9, count: 3}]}"], TOO_LONG),
        (["repeat: {times: 8, every: 1d, steps: [broadcast: 1]}"], TOO_LONG),
        (["rolling: {wait: 1d, steps: [restart: each]}"], TOO_LONG),
        (["rolling: {steps: [{after: 1d, restart: each}]}"], TOO_LONG),
        (["pause: {target: node-1, for: 1s, every: 1d, times: 9}"], TOO_LONG),
        (["repeat: {times: 1000, steps: [broadcast: 1001]}"], f":3: .*{TOO_MANY}, got 1,001,000"),
        (["rolling: {steps: [restart: each, broadcast: 50001]}"], TOO_MANY),
        (["repeat: {times: 1000, steps: [broadcast: 1000]}", "broadcast: 1"], f":4: .*{TOO_MANY}"),
        (["broadcast: {rate: 1e12, for: 1m}"], TOO_MANY),
        (["replace: {target: '*', rate: 2000, for: 1m}"], "at most 100000 steps"),
        ([f"churn: {{every: 0.{'0' * 320}1s}}"], "at most 100000 steps"),
    ],
    ids=lambda value: str(value)[:60],
)
def test_limits_of_a_run_count_all_rounds(steps, error, on):
    with pytest.raises(ConfigError, match=error):
        load(POOL, *steps, on=on)


def test_rollout_of_more_than_a_week_needs_skip_idle():
    with pytest.raises(ConfigError, match=TOO_LONG):
        load(POOL, "rollout: {pause: 1d}")
    assert load(f"{POOL}\nskip-idle: true", "rollout: {pause: 1d}").skip_idle


@pytest.mark.parametrize("name", sorted(DURATION_SETTINGS))
def test_no_setting_is_shorter_than_a_millisecond(name):
    product = "product: loki, " if name in {**DSKIT_TYPES, **TCP_TYPES} else ""
    with pytest.raises(ConfigError, match=f"overrides.{name}: must be at least 1ms, got "):
        load(f"cluster: {{{product}overrides: {{{name}: 999us}}}}", "kill: node-1")


@pytest.mark.parametrize(
    ("cluster", "step"),
    [
        ("product: memberlist, rejoin: 1us", "kill: node-1"),
        ("scale: 0.001", "kill: node-1"),
        ("groups: {a: {nodes: 1, overrides: {gossip_interval: 1us}}}", "kill: node-1"),
        ("nodes: 3", "restart: {target: node-1, overrides: {gossip_interval: 1us}}"),
    ],
)
def test_no_timer_is_shorter_than_a_millisecond(cluster, step):
    with pytest.raises(ConfigError, match="at least 1ms"):
        load(f"cluster: {{{cluster}}}", step)
