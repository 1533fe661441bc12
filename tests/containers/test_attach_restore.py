"""Runs leave a project with a sidecar, a restart policy, two datacenters and ACLs as it was."""

import json
import re
import signal

import pytest

from tests.containers.containers_support import docker, wait_for
from tests.containers.projects import NO_ROUTE_OUT, project_up

pytestmark = [pytest.mark.containers, pytest.mark.needs("engine"), pytest.mark.needs("consul")]
TOKEN = "5b1e9d3c-0000-4000-8000-000000000001"
SETTINGS = f"""
data_dir = "/tmp/data"
disable_update_check = true
server = true
retry_interval = "1s"
retry_interval_wan = "1s"
acl {{
  enabled = true
  default_policy = "deny"
  tokens {{ master = "{TOKEN}" }}
}}
autopilot {{ server_stabilization_time = "1s" }}
performance {{ raft_multiplier = 2 }}
"""
# The other datacenter comes first by name, so that a request to just any node would go there.
PROJECT = f"""
x-server: &server
  image: ${{CONSUL_IMAGE}}
  restart: unless-stopped
  volumes: [./consul.hcl:/consul.hcl]
  command: >
    agent -config-file=/consul.hcl -bootstrap-expect=3 -retry-join=s1 -retry-join=s2 -retry-join=s3
services:
  s1: *server
  s2: *server
  s3: *server
  far:
    <<: *server
    command: agent -config-file=/consul.hcl -datacenter=dc2 -bootstrap-expect=1 -retry-join-wan=s1
  app:
    image: swimnomad
    entrypoint: sleep infinity
    healthcheck: {{disable: true}}
    stop_signal: SIGKILL
    restart: unless-stopped
    network_mode: service:s3
{NO_ROUTE_OUT}"""
SAME = "no difference from before the first fault in 3 members, 3 voters and 5 containers"


def consul(project, service, *words):
    container = f"{project.name}-{service}-1"
    return docker("exec", f"--env=CONSUL_HTTP_TOKEN={TOKEN}", container, "consul", *words)


def count_voters(project, *flags):
    return consul(project, "s1", "operator", "raft", "list-peers", *flags).count(" true ")


def assert_restored(project):
    """Check, without waiting and without swimnomad, what the comparison has claimed."""
    assert count_voters(project) == 3
    connect = "import socket; socket.create_connection(('s1', 8301), 60)"
    docker("exec", f"{project.name}-app-1", "python3", "-c", connect)
    assert consul(project, "s1", "kv", "get", "-recurse") == ""


def read_until(process, text):
    lines = []
    for line in process.stdout:
        lines.append(line)
        if text in line:
            return
    pytest.fail("".join(lines))


@pytest.fixture(scope="module")
def project(tmp_path_factory):
    directory = tmp_path_factory.mktemp("restore")
    (directory / "consul.hcl").write_text(SETTINGS)
    with project_up(directory, text=PROJECT) as project:
        project.environment["CONSUL_HTTP_TOKEN"] = TOKEN

        def is_ready():
            status = project.status()
            return len(status["leaders"]) == 2 and "raft_problem" not in status

        wait_for("a leader in each datacenter", is_ready, 180, interval=1)
        yield project


def test_commands_tell_the_datacenters_apart(project):
    status = project.run("cluster", "status")
    assert re.search(r"Leader of dc1 \(s1, s2, s3\): s\d Leader of dc2 \(far\): far", status)
    both = (
        r"Datacenter dc1 \(leader s\d\): No findings.* Datacenter dc2 \(leader far\): No findings"
    )
    assert re.search(both, project.run("probe"))
    probed = json.loads(project.run("probe", "--datacenter", "dc2", "--json", "-"))
    assert [member["name"] for member in probed["members"]] == ["far"]
    diagnosis = project.run("diagnose")
    assert "Consul in dc1 has 3 voters" in diagnosis
    assert "Consul in dc2 has 1 voter" in diagnosis
    assert re.search(r"Container IDs: \w{12} is far", diagnosis)
    refusal = project.run("cluster", "kill", "s1", "--datacenter", "dc2", status=1)
    assert "s1 is not in dc2" in refusal
    assert "far has no peer" in project.run("run", "drill", "--datacenter", "dc2", status=2)


def test_token_that_cannot_read_raft_is_noted(project, monkeypatch):
    secret, rules = TOKEN[:-1] + "2", 'node_prefix "" { policy = "read" }'
    consul(project, "s1", "acl", "policy", "create", "-name=dns", f"-rules={rules}")
    consul(project, "s1", "acl", "token", "create", "-policy-name=dns", f"-secret={secret}")
    monkeypatch.setitem(project.environment, "CONSUL_HTTP_TOKEN", secret)
    status = project.run("cluster", "status", "--datacenter", "dc1")
    assert re.search("s1 server .* cannot read Raft on s1: .*403.* Leader: unknown", status)
    output = project.run("run", project.scenario("duration: 10ms"))
    assert re.search("Raft was not observed: .* the token needs agent:read", output)


def test_drill_reports_costs_and_reconnects_the_sidecar(project):
    output = project.run("run", "drill", "--set", "steps[0].kill=s3", "--json", "result.json")
    announcement = output.index(f"a restart of s3 also restarts {project.name}-app-1")
    assert announcement < output.index("waiting for all peers to detect")
    assert SAME in output
    assert_restored(project)
    result = json.loads((project.directory / "result.json").read_text())
    kill, pause, partition = result["fault_costs"]
    assert all(cost["detection_s"] and cost["recovery_s"] is not None for cost in (kill, pause))
    assert partition["nodes"] == [partition["leader_before"]]
    assert partition["write_outage_s"] > 0.5


def test_interrupted_run_waits_for_the_lost_voter(project):
    scenario = project.scenario("steps: [{partition: {side: s2, for: 5m}}]")
    with project.start("run", scenario) as run:
        try:
            wait_for(
                "the removal of s2", lambda: count_voters(project, "-stale") == 2, 180, interval=1
            )
        finally:
            run.send_signal(signal.SIGINT)
            output = run.communicate(timeout=300)[0]
    assert "Undone: partition s2" in output
    assert f"interrupted; {SAME}" in output
    assert_restored(project)


def test_heal_after_sigkill_compares_with_the_state_before_the_run(project):
    with project.start(
        "run", "drill", "--set", "steps[0].kill=s3", "--set", "steps[1].after=5m"
    ) as run:
        read_until(run, "step 2 (restart) runs in")
        run.kill()
        # Either this command or the run's cleaner is first, and undoes the faults.
        output = project.run("cluster", "heal") + run.communicate(timeout=300)[0]
    assert "Undone: kill s3" in output
    assert "Undone: write data" in output
    assert SAME in output
    assert_restored(project)
