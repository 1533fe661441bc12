"""`--attach` on Compose projects: faults, their removal, and the helper containers."""

import json
import signal

import psutil
import pytest
import trio

from swimnomad.base.faults import LinkFault
from swimnomad.clusters.docker import helper_image
from swimnomad.clusters.docker.firewall import node_rules
from swimnomad.clusters.docker.helper import Helper
from swimnomad.tools.report.reader import read_record
from swimnomad.tools.report.record import LifeLine, NodeLine, OverLine, SeesLine, StepLine
from tests.containers.containers_support import ROOT, docker, wait_for
from tests.containers.projects import NO_ROUTE_OUT, project_up

pytestmark = [pytest.mark.containers, pytest.mark.needs("engine")]
EXAMPLES = ROOT / "examples"
KEY = "pUqJrVyVRj5jsiYEkM/tFQYfWyJIv4s3XkvDwy7Cu5s="
EVERY_FAULT = """
steps:
  - {after: leader, write: {rate: 10, for: 10m}}
  - {after: 3s, partition: node-1}
  - pause: node-2
  - kill: [node-4, node-5]
"""


@pytest.mark.needs("consul")
def test_interrupted_and_killed_runs_are_undone(tmp_path):
    keys = "http://127.0.0.1:8500/v1/kv/?keys"
    with project_up(tmp_path, EXAMPLES / "consul" / "compose.yaml") as project:
        project.wait_until_healthy(5, has_leader=True)
        (leader,) = json.loads(project.run("cluster", "status", "--json"))["leaders"]
        follower = "server-3" if leader == "server-2" else "server-2"
        gate = project.run("cluster", "status", "--safe-to-stop", follower, "--wait", "2m")
        assert f"It is safe to stop {follower}: 2 healthy voters" in gate
        diagnosis = project.run("diagnose")
        assert "Consul in dc1 has 3 voters and 2 live clients" in diagnosis
        assert "Logs of Consul from 5 nodes" in diagnosis
        first = project.containers()["server-1-1"]["Id"]
        docker("exec", first, "consul", "kv", "put", "mine", "1")
        project.inside(first, "nft", "add table inet mine")
        before, scenario = project.state(), project.scenario(EVERY_FAULT)
        for number in (signal.SIGINT, signal.SIGKILL):
            with project.start("run", scenario) as run:
                wait_for(
                    "all faults", lambda: "kill server-3" in project.status()["faults"], 120, 3
                )
                assert "another run is active" in project.run("run", "drill", status=1)
                assert "another run is active" in project.run("cluster", "heal", status=1)
                run.send_signal(number)
                assert "Undone: partition client-1" in run.communicate(timeout=180)[0]
            commands = [
                " ".join(one.info["cmdline"] or ()) for one in psutil.process_iter(["cmdline"])
            ]
            assert not [line for line in commands if "--follow" in line and project.name in line]
            assert project.state() == before
            project.wait_until_healthy(5, has_leader=True)
            assert project.fetch("server-1", keys) == ["mine"]
            assert project.status()["faults"] == project.helpers() == []


@pytest.mark.needs("serf")
def test_commands_and_record_share_one_encrypted_cluster(tmp_path):
    text = f"""
services:
  node:
    image: ${{SERF_IMAGE}}
    deploy: {{replicas: 3}}
    command: agent -profile=local -encrypt={KEY} -retry-join=seed -retry-interval=1s
  seed:
    image: ${{SERF_IMAGE}}
    command: agent -profile=local -encrypt={KEY}
  other:
    image: swimnomad
    entrypoint: sleep infinity
{NO_ROUTE_OUT}"""
    with project_up(tmp_path, text=text) as project:
        project.wait_until_healthy(4)
        before, path = project.state(), tmp_path / "record.jsonl"

        def has(kind, **fields):
            lines = [one for one in read_record(path).lines if isinstance(one, kind)]
            return any(all(getattr(one, key) == fields[key] for key in fields) for one in lines)

        with project.start("record", "-o", path) as record:
            try:
                wait_for("the record", lambda: path.exists() and path.read_text().count("\n") > 5)
                project.run("cluster", "partition", "node-1")
                wait_for("a failure event", lambda: has(SeesLine, subject=0, seen="failed"))
                kill = project.scenario("duration: 1s\nsteps: [kill: node-4]")
                assert "has active faults" in project.run("run", kill, status=1)
                project.run("cluster", "heal")
                project.run("cluster", "kill", "node-2", "node-3")
                # Docker would give one of them the other's address.
                project.run("cluster", "restart", "node-3", "node-2")
                wait_for("the kill", lambda: has(LifeLine, node=1, life="killed"))
            finally:
                record.send_signal(signal.SIGINT)
                output = record.communicate(timeout=60)[0]
        assert record.returncode == 0, output
        assert has(StepLine, word="partition")
        assert has(OverLine)
        names = [one.name for one in read_record(path).lines if isinstance(one, NodeLine)]
        assert names == ["node-1", "node-2", "node-3", "seed"]
        assert project.state() == before
        assert "4 nodes (node-1, node-2, node-3 and seed)" in project.run("diagnose")

        project.wait_until_healthy(4)
        project.run("run", kill, "--keep-faults")
        assert project.status()["faults"] == ["kill seed"]
        project.run("cluster", "heal")
        for step, why in {
            "latency: 50ms": "only partitions, blocks and random loss",
            "restart: {target: seed, data: empty}": "must be left as it was",
            "replace: seed": "would create or change a container",
            "kill: node-9": "unknown target 'node-9'",
        }.items():
            assert why in project.run("run", project.scenario(f"steps: [{step}]"), status=2)
        assert project.state() == before


def test_link_faults_are_refused_on_the_network_of_the_host(tmp_path):
    services = "".join(
        f"""  s{number}:
    image: swimnomad
    network_mode: host
    healthcheck: {{disable: true}}
    command: >
      agent --server --node s{number} --bind 127.61.7.{number} --data-dir /tmp/data --profile local
      --retry-join 127.61.7.1 --retry-interval 1s
"""
        for number in (1, 2)
    )
    with project_up(tmp_path, text=f"services:\n{services}") as project:
        project.wait_until_healthy(2)
        assert "shares the host's network" in project.run("run", "drill", status=2)
        assert "shares the host's network" in project.run("cluster", "partition", "s1", status=1)
        assert "Paused s2" in project.run("cluster", "pause", "s2")
        assert "Undone: pause s2" in project.run("cluster", "heal")


def test_helper_image_is_made_from_local_programs(monkeypatch):
    monkeypatch.setattr(helper_image, "IMAGE", "swimnomad-test/helper")
    monkeypatch.setenv("SWIMNOMAD_IMAGE", "swimnomad-test/missing")
    image = trio.run(helper_image.helper_image)
    helper = Helper(image, "none", "swimnomad.helper=test", may_filter=True)
    try:
        assert image == "swimnomad-test/helper"
        loss = LinkFault(transport="udp", loss=0.1)
        trio.run(
            helper.run_nft,
            node_rules("a", {"a": ["10.0.0.1"], "b": ["10.0.0.2"]}, {"a": {"x": loss}}),
        )
    finally:
        helper.stop()
        helper.wait(30)
        docker("image", "rm", image)
