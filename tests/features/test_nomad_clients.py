"""Nomad's client nodes in scenarios: who is marked down, when, and what decides that."""

import re

import pytest

from swimnomad.errors import ConfigError
from swimnomad.scenario.files.loader import load_scenario, load_text
from swimnomad.scenario.files.shipped import find_scenario
from swimnomad.scenario.launching.building import NO_JOURNAL, RunOptions
from swimnomad.scenario.run import run_scenario
from swimnomad.tools.batch.runs_summary import summarize_runs

QUICK = "min_heartbeat_ttl: 2s, heartbeat_grace: 2s, failover_heartbeat_ttl: 15s"
ZONE_CUT_OFF = f"""
cluster: {{product: nomad, zones: {{a: 3, b: 0}}, clients: 4, overrides: {{{QUICK}}}}}
duration: 45s
steps: [{{after: 2s, partition: {{side: b, for: 10s}}}}]
"""
DEATH_IN_FAILOVER = f"""
cluster: {{product: nomad, nodes: 3, clients: 2, overrides: {{{QUICK}}}}}
duration: 45s
steps: [{{after: 2s, kill: leader}}, {{after: 500ms, kill: client-1}}]
"""


def run(text, seed=1, on="sim"):
    return run_scenario(load_text(text, on), seed, RunOptions(on=on, has_journal=False))


def with_clients(steps, count=6, overrides="", expect="[]"):
    return run(f"""
cluster: {{product: nomad, nodes: 3, clients: {count}, overrides: {{{overrides}}}}}
steps: [{steps}]
expect: {expect}
""")


def built_in(name):
    return run_scenario(load_scenario(find_scenario(name)), 1, NO_JOURNAL)


def delays(result):
    """Return the seconds from the fault to the first and the last mark, as the summary has them."""
    found = re.search(r"marked down ([\d.]+) s (?:to ([\d.]+) s )?after", result.summary[0])
    return float(found[1]), float(found[2] or found[1])


@pytest.mark.slow
def test_reclaimed_clients_are_marked_down_within_ttl_and_grace():
    result = run("""
cluster: {product: nomad, nodes: 3, servers: 3, clients: 60}
steps: [{after: leader, kill: random 30% of clients}]
""")
    assert (result.clients_down, result.running_clients_down) == (18, 0)
    assert result.summary[0].startswith("18 of 60 clients were marked down")
    assert 10 <= delays(result)[0] < delays(result)[1] <= 31
    assert "no peer detected" not in " ".join(result.summary).lower()


@pytest.mark.slow
def test_suggested_grace_keeps_a_cut_off_zone_ready():
    result = built_in("clients-cut-off")
    assert result.summary[0].startswith("20 of 60 clients were marked down")
    grace = int(re.search(r"heartbeat_grace = (\d+)s", result.summary[0])[1])
    text = find_scenario("clients-cut-off").read_text()

    def marked_down(seconds):
        line = f"  clients: 60\n  overrides: {{heartbeat_grace: {seconds}s}}"
        return run(text.replace("  clients: 60", line)).running_clients_down

    assert marked_down(grace) == 0
    assert marked_down(grace - 10) > 0


def test_client_that_dies_in_a_failover_is_marked_down_after_five_minutes():
    result = built_in("client-dies-in-failover")
    assert 300 <= delays(result)[0] <= 305
    assert "A new leader waits failover_heartbeat_ttl (300 s)" in " ".join(result.notes)


def test_run_that_ends_too_soon_says_that_a_dead_client_is_still_ready():
    text = DEATH_IN_FAILOVER.replace("duration: 45s", "duration: 1s")
    assert "client-1 had died, but was still listed as ready" in run(text).summary[0]


@pytest.mark.slow
def test_ttl_grows_with_the_heartbeat_rate_limit():
    result = with_clients("{after: 3m, kill: clients}", overrides="max_heartbeats_per_second: 1")
    slow = with_clients("{after: 3m, kill: clients}", 30, "max_heartbeats_per_second: 1")
    assert delays(result)[1] <= 31 < delays(slow)[1]


@pytest.mark.parametrize(
    ("step", "down", "running"),
    [
        ("pause: {target: client-1, for: 40s}", 1, 1),
        ("pause: {target: client-1, for: 5s}", 0, 0),
        ("kill: {target: client-1, for: 40s}", 1, 0),
        ("block: {target: [client-1, client-2], for: 40s}", 2, 2),
        ("stall: {for: 3s}", 0, 0),
        ("kill: {target: leader, for: 20s}", 0, 0),
    ],
)
def test_clients_recover_after_a_fault(step, down, running):
    result = with_clients(f"{{{step}}}", 3, expect="[clients-down]")
    assert (result.clients_down, result.running_clients_down) == (down, running)
    assert all(one.end_s for one in result.client_down_periods)
    assert result.passed == (not running)


@pytest.mark.parametrize(
    ("text", "on", "problem"),
    [
        ("steps: [leave: client-1]", "sim", "selects only Nomad clients"),
        ("expect: [status: {of: clients, as: alive}]", "sim", "selects only Nomad clients"),
        ("steps: [kill: client-1]\nexpect: [{detected: , within: 1m}]", "sim", "no member list"),
        ("duration: 1s", "hosts", "Nomad clients are not supported on hosts"),
        ("duration: 1s", "model", "cluster.clients: not supported on model"),
    ],
)
def test_what_clients_cannot_do_is_rejected(text, on, problem):
    with pytest.raises(ConfigError, match=problem):
        load_text(f"cluster: {{product: nomad, nodes: 3, clients: 2}}\n{text}", on)


def test_check_needs_nomad_clients():
    with pytest.raises(ConfigError, match="requires Nomad clients"):
        load_text("cluster: {product: consul, servers: 3, clients: 2}\nexpect: [clients-down]")


def test_heartbeat_settings_come_from_the_configuration(tmp_path):
    (tmp_path / "nomad.hcl").write_text('server {\n enabled = true\n heartbeat_grace = "1m"\n}\n')
    (tmp_path / "s.yaml").write_text("cluster: {config: nomad.hcl, clients: 2}\nduration: 1s")
    cluster = load_scenario(tmp_path / "s.yaml").cluster
    assert (cluster.agent_values["heartbeat_grace"], cluster.clients) == (60, 2)


@pytest.mark.live
@pytest.mark.real_clock
@pytest.mark.parametrize(
    ("text", "counts", "earliest", "latest"),
    [
        # The grace period, and at most the longest TTL and a tick more.
        pytest.param(ZONE_CUT_OFF, (2, 2), 2, 7, id="zone"),
        # The failover TTL, and at most an election and a tick more.
        pytest.param(DEATH_IN_FAILOVER, (1, 0), 15, 22, id="failover"),
    ],
)
def test_simulator_and_live_agents_agree(text, counts, earliest, latest):
    for result in (run(text), run(text, on="live")):
        assert (result.clients_down, result.running_clients_down) == counts, result.summary
        slack = 0.5 + (result.busy_seconds or 0.0)
        assert earliest - 0.5 <= delays(result)[0] <= delays(result)[1] <= latest + slack


def test_summary_of_several_runs_starts_with_the_clients():
    results = [run(ZONE_CUT_OFF, seed) for seed in (1, 2)]
    first, *others = summarize_runs(results)
    assert first == "A running client was marked down twice per run."
    assert "Clients marked down per run: 2; while running: 2." in others
