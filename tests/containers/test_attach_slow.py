"""Tests of `--attach` that mostly wait, in a file of their own so that they run in parallel."""

import json
import re
import signal

import httpx
import pytest

from tests.containers.containers_support import wait_for
from tests.containers.projects import NO_ROUTE_OUT, our_cluster, project_up

pytestmark = [pytest.mark.containers, pytest.mark.needs("engine")]


def test_gc_pause_passes_on_our_compose_file(tmp_path):
    with our_cluster(tmp_path) as project:
        assert re.search(r"paused s3 for .{1,12} s \(5 times\)", project.run("run", "gc-pause"))


@pytest.mark.needs("nomad")
def test_lab_kills_a_real_nomad_server_and_restarts_it_at_the_end(tmp_path):
    (tmp_path / "server.hcl").write_text("""
        data_dir = "/tmp/data"
        disable_update_check = true
        ports { http = 5656 }
        advertise {
          http = "{{ GetInterfaceIP \\"eth0\\" }}"
          rpc  = "{{ GetInterfaceIP \\"eth0\\" }}"
          serf = "{{ GetInterfaceIP \\"eth0\\" }}"
        }
        consul {
          auto_advertise   = false
          server_auto_join = false
          client_auto_join = false
        }
        server {
          enabled          = true
          bootstrap_expect = 3
          server_join {
            retry_join     = ["a", "b", "c"]
            retry_interval = "1s"
          }
        }
    """)
    service = (
        "{image: '${NOMAD_IMAGE}', command: agent -config /s.hcl, volumes: [./server.hcl:/s.hcl]}"
    )
    text = f"services: {{a: &one {service}, b: *one, c: *one}}\n{NO_ROUTE_OUT}"
    with project_up(tmp_path, text=text) as project:
        project.wait_until_healthy(3, has_leader=True)
        before, (leader,) = project.state(), project.status()["leaders"]
        with project.start("lab", "--no-open", "--port", "0") as lab:
            try:
                url = next(found for line in lab.stdout if (found := re.search("http://.+", line)))
                root, token = url[0].split("/?token=")
                # A kill whose request timed out would be repeated, and hit the next leader.
                client = httpx.Client(
                    base_url=root, headers={"x-lab-token": token}, trust_env=False, timeout=120
                )
                with client:
                    wait_for(
                        "the kill",
                        lambda: (
                            client.post("/api/do", json={"step": {"kill": "leader"}}).is_success
                        ),
                    )
                    other = "a" if leader != "a" else "b"
                    wait_for(
                        f"the member list of {other}",
                        lambda: len(client.get(f"/api/node/{other}").json()["table"]) == 2,
                    )
                assert project.status()["faults"] == [f"kill {leader}"]
            finally:
                lab.send_signal(signal.SIGINT)
                output = lab.communicate(timeout=120)[0]
        assert lab.returncode == 0, output
        assert project.state() == before


@pytest.mark.needs("consul")
def test_consul_with_enforced_acls_and_inline_settings(tmp_path):
    token = "5b1e9d3c-0000-4000-8000-000000000001"
    acl = f'acl {{ enabled = true default_policy = "deny" tokens {{ master = "{token}" }} }}'
    command = ["agent", "-server", "-bootstrap-expect=3", "-data-dir=/tmp/data", "-retry-join=a"]
    command += ["-retry-interval=1s", "-hcl", acl, "-hcl", "gossip_lan { suspicion_mult = 3 }"]
    service = {
        "image": "${CONSUL_IMAGE}",
        "command": command,
        "environment": ["CHECKPOINT_DISABLE=1"],
    }
    text = f"services: {json.dumps(dict.fromkeys('abc', service))}\n{NO_ROUTE_OUT}"
    with project_up(tmp_path, text=text) as project:
        scenario = project.scenario("""
            steps:
              - {after: converged, leave: c, id: leave}
              - {after: {status: {of: c, as: left}}, restart: c}
            expect: {converged: , within: bound}
        """)
        project.environment["CONSUL_HTTP_TOKEN"] = token
        project.wait_until_healthy(3, has_leader=True)
        before = project.state()
        output = project.run("run", scenario, "--report", "out")
        assert "suspicion_mult = 3" in output
        assert project.state() == before
        files = [one for one in (tmp_path / "out").rglob("*") if one.is_file()]
        assert not any(token in text for text in (output, *(one.read_text() for one in files)))
        del project.environment["CONSUL_HTTP_TOKEN"]
        assert "needs the HTTP API" in project.run("run", scenario, status=2)


def test_our_client_is_marked_down_while_it_is_partitioned(tmp_path):
    # A stall must not cause an election: the new leader would give c1 five more minutes.
    with our_cluster(tmp_path, "server { raft_multiplier = 5 }") as project:
        before = project.state()
        scenario = project.scenario("""
            cluster: {product: nomad, nodes: 3, clients: 10}
            steps: [{partition: {side: client-1, for: 35s}}]
            duration: 36s
        """)
        output = project.run("run", scenario)
        assert re.search(
            r"c1 was marked down [\d.]+ s after the partition began, while running", output
        )
        assert project.state() == before
