"""The step `run` on simulated nodes. `extensions/test_policies.py` has it on real agents."""

import psutil
import pytest

from swimnomad import run_file
from swimnomad.base.user_code import code_permission
from swimnomad.errors import ConfigError, UsageError
from swimnomad.scenario.files.loader import load_text, read_step
from swimnomad.scenario.files.masking import shareable_yaml

pytestmark = [pytest.mark.live, pytest.mark.slow]


@pytest.fixture
def run(tmp_path):
    def run(steps, cluster="{nodes: 3, start: converged}", on="sim", more=""):
        (path := tmp_path / "s.yaml").write_text(f"cluster: {cluster}\nsteps:\n{steps}\n{more}")
        return run_file(path, on, allow_commands=True)

    return run


def test_command_needs_permission(tmp_path):
    (path := tmp_path / "s.yaml").write_text("steps: [repeat: {times: 1, steps: [run: touch x]}]")
    with pytest.raises(UsageError, match=r"touch x  \(in "):
        run_file(path)
    assert not (tmp_path / "x").exists()


def test_action_of_the_lab_cannot_be_a_command():
    with code_permission(is_allowed=True), pytest.raises(ConfigError, match="only a scenario file"):
        read_step("{repeat: {times: 1, steps: [run: ls]}}", load_text("duration: 1s"), "sim")


def test_exit_status_counts_and_the_output_is_quoted(run):
    result = run("- run: echo fine\n- run: echo one; echo two >&2; exit 3\n- kill: node-1")
    assert [(one.passed, one.measured) for one in result.checks] == [
        (True, "`echo fine` exited with status 0: fine"),
        (False, "`echo one; echo two >&2; exit 3` exited with status 3: one | two"),
    ]
    assert result.failed_members == 0


def test_environment_has_only_this_cluster(run, monkeypatch, tmp_path):
    monkeypatch.setenv("NOMAD_ADDR", "http://127.0.0.1:1")
    monkeypatch.setenv("NOMAD_TOKEN", "secret")
    run("- kill: node-1\n- pause: node-2\n- run: env > env.txt").assert_passed()
    lines = (tmp_path / "env.txt").read_text().splitlines()
    found = dict(
        line.split("=", 1) for line in lines if line.startswith(("NOMAD_", "SWIMNOMAD_API"))
    )
    assert found.keys() == {
        "NOMAD_ADDR",
        "SWIMNOMAD_APIS",
        "SWIMNOMAD_API_NODE_2",
        "SWIMNOMAD_API_NODE_3",
    }
    assert found["NOMAD_ADDR"] == found["SWIMNOMAD_APIS"] == found["SWIMNOMAD_API_NODE_3"]


def test_commands_read_and_change_the_cluster(run):
    steps = """
- kill: node-3
- {after: converged, run: "swimnomad members | grep 'node-3.*failed'"}
- run: swimnomad force-leave node-3.global
"""
    result = run(steps, more="expect: [status: {of: node-3, as: left}]")
    result.assert_passed()
    assert len(result.checks) == 3


def test_time_passes_while_a_command_waits_and_a_restarted_node_keeps_its_port(run):
    wait = 'until swimnomad members | grep -q "node-3.*failed"; do :; done'
    again = 'until swimnomad members --address "$SWIMNOMAD_API_NODE_3"; do :; done'
    steps = f"""
- {{run: '{wait}; {again}', background: true}}
- {{run: "true", background: true}}
- kill: node-3
- {{after: {{status: {{of: node-3, as: failed}}}}, heal: true}}
- {{after: 8s, restart: node-3}}
"""
    run(steps, "{nodes: 3, start: converged, scale: 0.2}").assert_passed()


def test_write_goes_through_raft(run):
    result = run("- run: swimnomad acl bootstrap", "{nodes: 3, raft: true, start: ready}")
    result.assert_passed()


def test_command_and_its_children_are_killed_at_the_limit(run, tmp_path):
    result = run("- run: {command: 'sleep 600 & echo $! > pid; wait', limit: 2s}")
    assert "was killed after its `limit` of 2 s" in result.checks[0].measured
    pid = int((tmp_path / "pid").read_text())
    assert not psutil.pid_exists(pid) or psutil.Process(pid).status() == psutil.STATUS_ZOMBIE


@pytest.mark.parametrize(
    ("cluster", "on", "error"),
    [
        ("{nodes: 5}", "model", "not supported on model"),
        ("{product: consul}", "sim", "not simulated"),
    ],
)
def test_cluster_without_an_api_refuses_the_step(run, cluster, on, error):
    with pytest.raises(ConfigError, match=error):
        run("- run: ls", cluster, on)


def test_saved_scenario_and_result_hide_a_token(run):
    steps = "- run: NOMAD_TOKEN=0123456789abcdef true"
    assert b"0123456789abcdef" not in run(steps).to_json()
    with code_permission(is_allowed=True):
        assert "0123456789abcdef" not in shareable_yaml(load_text(f"steps:\n{steps}"))
