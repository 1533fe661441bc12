"""The Compose cluster with the user's own ports, TLS, gossip key and network changes."""

import json
import re
import subprocess
import sys

import pytest

from tests.containers.containers_support import ROOT, docker, wait_for
from tests.containers.shipped_cluster import call, shipped_cluster

pytestmark = [pytest.mark.containers, pytest.mark.needs("engine", "curl")]

TLS = """
tls {
  http                = true
  rpc                 = true
  verify_https_client = true
  ca_file             = "/tls/nomad-agent-ca.pem"
  cert_file           = "/tls/global-server-nomad.pem"
  key_file            = "/tls/global-server-nomad-key.pem"
}
"""
TLS_AS_JSON = """{"tls": {
  "http": true,
  "ca_file": "/tls/nomad-agent-ca.pem",
  "cert_file": "/tls/global-server-nomad.pem",
  "key_file": "/tls/global-server-nomad-key.pem"
}}"""
WITH_TLS = """
(mkdir tls; cd tls; swimnomad tls ca create; swimnomad tls cert create --server; chmod 644 global*)
echo '
services: {s1: &tls {volumes: ["./tls:/tls:ro"]}, s2: *tls, s3: *tls, c1: *tls}
' >>docker-compose.override.yml
SWIMNOMAD_PORT_PREFIX=47 docker compose up -d --wait
own=tls/global-server-nomad
curl -fsS --cacert tls/nomad-agent-ca.pem --cert $own.pem --key $own-key.pem \
  https://127.0.0.1:4751/v1/nodes
python -c 'from swimnomad import Cluster
with Cluster(attach=".") as cluster: print(*cluster.nodes)'
"""
API_FAULTS = """
import subprocess
from swimnomad import Cluster
from tests.features.test_api_faults import check_each_effect
with Cluster(attach=".") as cluster:
    check_each_effect(cluster)
    cluster.api_fault(status=500)
    subprocess.run("docker compose exec s1 python3 /usr/local/bin/healthy".split(), check=True)
"""


def append_settings(project, text):
    with (project.directory / "containers/compose.hcl").open("a") as file:
        file.write(text)


def test_tls_on_other_ports(tmp_path):
    with shipped_cluster(tmp_path, "three") as project:
        append_settings(project, TLS)
        output = project.shell(WITH_TLS)
    assert '"Status":"ready"' in output
    assert output.endswith("s1 s2 s3\n")


@pytest.mark.parametrize(
    ("name", "content"),
    [
        ("tls.hcl", TLS.encode()),
        ("tls.hcl", TLS.encode("utf-16")),
        ("tls.json", TLS_AS_JSON.encode()),
        ("tls.hcl", f'{TLS}consul {{ cert_file = "/missing.pem" }}'.encode()),
        ("tls.hcl", f"/* {TLS} */".encode()),
    ],
    ids=["hcl", "utf-16", "json", "another-certificate", "commented-out"],
)
def test_health_checks_read_tls_settings_as_the_agent_does(tmp_path, name, content):
    for arguments in (["ca", "create"], ["cert", "create", "--server"]):
        command = [sys.executable, "-m", "swimnomad", "tls", *arguments, "--out", tmp_path]
        subprocess.run(command, check=True)
    (tmp_path / name).write_bytes(content)
    for path in (tmp_path, *tmp_path.iterdir()):
        path.chmod(0o755)  # The agent runs as another user.
    mounts = ["-v", f"{tmp_path}:/tls:ro", "-v", f"{tmp_path / name}:/etc/swimnomad/{name}:ro"]
    agent = docker("run", "--detach", *mounts, "swimnomad")
    try:
        inspect = ["inspect", "--format", "{{.State.Health.Status}}", agent]
        wait_for("the agent is healthy", lambda: docker(*inspect) == "healthy")
        docker("exec", agent, "compose-ready")
    finally:
        docker("rm", "--force", "--volumes", agent)


def test_documented_commands_add_and_remove_a_gossip_key(tmp_path):
    page = (ROOT / "docs/how-to/containers.md").read_text().partition("## Change a setting")[2]
    apply, forget_key = re.findall(r"(?s)```sh\n(.*?)```", page)[:2]
    settings = tmp_path / "containers/compose.hcl"
    with shipped_cluster(tmp_path, "three") as project:
        project.up()
        project.write()
        original, key = settings.read_text(), project.shell("swimnomad keygen").strip()
        settings.write_text(original.replace("server {", f'server {{\n  encrypt = "{key}"'))
        project.shell(apply)
        assert call("s2", "agent/self")["stats"]["serf"]["encrypted"] == "true"
        settings.write_text(original)
        project.shell(forget_key + apply)
        assert call("s2", "agent/self")["stats"]["serf"]["encrypted"] == "false"
        project.up(replicas=1)


def test_diagnose_names_the_containers_that_have_swapped_addresses(tmp_path):
    with shipped_cluster(tmp_path, "three") as project:
        project.up()
        project.write()
        network = f"{project.name}_default"
        hosts = {name: call(name, "agent/self")["member"]["Addr"] for name in ("s2", "s3")}
        for name in hosts:
            docker("network", "disconnect", network, f"{project.name}-{name}-1")
        assert "s2: its container has no network" in project.shell(
            "swimnomad cluster status --attach ."
        )
        for name in sorted(hosts, key=hosts.get, reverse=True):  # Each gets the lowest free one.
            aliases = (f"--alias={alias}" for alias in (name, "seeds", "global-servers"))
            docker("network", "connect", *aliases, network, f"{project.name}-{name}-1")
        wait_for("the new addresses", lambda: call("s2", "agent/self") and call("s3", "agent/self"))
        project.shell("swimnomad diagnose --attach . --json found.json")
        finding = json.loads((tmp_path / "found.json").read_text())["findings"][0]
        assert (finding["cause"], finding["nodes"]) == ("address-change", ["s2", "s3"])
        (repair,) = finding["repairs"]
        for step in repair["steps"]:
            project.shell(f"docker compose {step['action']} {step['node']}")
        project.up()


def test_defaults_of_nomad_remove_a_killed_server(tmp_path):
    def status():
        members = json.loads(project.shell("curl -fsS http://127.0.0.1:4651/v1/agent/members"))
        return {one["Name"]: one["Status"] for one in members["Members"]}["s3.global"]

    with shipped_cluster(tmp_path, "three") as project:
        project.shell("SWIMNOMAD_DEFAULTS=nomad docker compose up -d --wait")
        project.shell("docker compose kill s3")
        wait_for("s3 is listed as left", lambda: status() == "left", 180)


def test_attach_refuses_a_member_that_is_listed_as_failed_and_does_not_respond_yet(tmp_path):
    def is_failed():
        members = call("s1", "agent/members")["Members"]
        return {one["Name"]: one["Status"] for one in members}["s3.global"] == "failed"

    attach = """python -c 'from swimnomad import Cluster; Cluster(attach=".")' 2>&1 || true"""
    with shipped_cluster(tmp_path, "three") as project:
        project.shell("docker compose up -d --wait")
        # The container keeps running, as it does while its agent starts on a busy machine.
        project.shell("docker compose exec s3 sh -c 'kill -STOP $(cat /proc/1/task/1/children)'")
        wait_for("s3 is listed as failed", is_failed, 120)
        assert "cannot read the member list of s3" in project.shell(attach)


def test_api_faults_apply_to_an_attached_cluster_but_not_to_its_health_checks(tmp_path):
    with shipped_cluster(tmp_path, "three") as project:
        project.shell("docker compose up -d --wait")
        project.shell(f"PYTHONPATH={ROOT} python -c '{API_FAULTS}'")
        assert call("s1", "status/leader")
