"""Common commands of a recent `nomad` CLI, run against our cluster.

Each command gets either Nomad's response or a 501 that names the unsupported feature. The
binary is used only as a client. `operator debug` is excluded because it also contacts
Consul and Vault.
"""

import json
import re
import shlex
import shutil
import subprocess
from contextlib import contextmanager

import msgspec
import pytest

from swimnomad.testing import running_cluster

pytestmark = [pytest.mark.live, pytest.mark.needs("nomad")]

TASK = 'group "app" {\n task "server" {\n driver = "docker"\n config { image = "%s" }\n }\n }'
QUICK = 'update { min_healthy_time = "1ms" }'
FILES = {
    "web.hcl": f'job "web" {{\n{QUICK}\n{TASK % "v1"}\n}}',
    "web2.hcl": f'job "web" {{\n{QUICK}\n{TASK % "v2"}\n}}',
    "slow.hcl": f'job "slow" {{\n update {{ min_healthy_time = "4m" }}\n{TASK % "v1"}\n}}',
    "star.hcl": f'job "star" {{\n datacenters = ["*"]\n{QUICK}\n{TASK % "v1"}\n}}',
    "gpu.hcl": f'job "gpu" {{\n node_pool = "gpu"\n{TASK % "v1"}\n}}',
    "cron.hcl": 'job "cron" {\n type = "batch"\n periodic { crons = ["@yearly", "@monthly"] }\n'
    f"{TASK % 'v1'}\n}}",
    "policy.hcl": 'node { policy = "read" }\nnode_pool "*" { policy = "read" }',
    "pool.hcl": 'node_pool "gpu" {}',
}


class NomadCommand:
    """Runs `nomad` with an empty environment, to hide other clusters and credentials."""

    def __init__(self, cluster, directory, token):
        self.cluster, self.directory, self.token = cluster, directory, token
        for name, text in FILES.items():
            (directory / name).write_text(text)

    def run(self, line, token=None):
        environment = {
            "HOME": str(self.directory),
            "NOMAD_ADDR": self.cluster.http_url(),
            "NOMAD_TOKEN": token or self.token,
            "CHECKPOINT_DISABLE": "1",
        }
        done = subprocess.run(
            [shutil.which("nomad"), *shlex.split(line)],
            cwd=self.directory,
            env=environment,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=90,
        )
        return done.returncode, done.stdout + done.stderr

    def __call__(self, line, expected, *, status=0, token=None):
        """Run a command, and check its exit status and that its output matches a pattern."""
        found, output = self.run(line, token)
        assert found == status, f"nomad {line}\n{output}"
        match = re.search(expected, output)
        assert match, f"nomad {line}\n{output}"
        return match

    def json(self, line):
        return json.loads(self(line, r"(?s)[\[{].*[\]}]")[0])

    def running(self, job):
        allocs = self.json(f"job allocs -json {job}")
        return [one["ID"] for one in allocs if one["ClientStatus"] == "running"]


@contextmanager
def command_for(directory, count, **options):
    with running_cluster(count, raft_protocol=3, **options) as cluster:
        yield NomadCommand(cluster, directory, cluster.token() if "acl" in options else "")


@pytest.mark.long
@pytest.mark.parametrize("form", ["", "-short"])
def test_example_job_runs(tmp_path, form):
    with command_for(tmp_path, 1, clients=1, fake_jobs=True) as nomad:
        nomad(f"job init {form}", "example.nomad.hcl")
        nomad("job validate example.nomad.hcl", r"\AJob validation successful\s*\Z")
        nomad("job run example.nomad.hcl", "Deployment completed successfully")
        assert len(nomad.running("example")) == 1


def test_node_commands_on_simulated_nodes(tmp_path):
    with command_for(tmp_path, 3, clients=600, on="sim") as nomad:
        nodes = {node["Name"]: node["ID"] for node in nomad.json("node status -json")}
        assert len(nodes) == 600
        nomad(f"node status -verbose {nodes['c7']}", "(?s)Name += c7.*Node registered")
        nomad(f"node drain -enable -yes {nodes['c7']}", "(?i)drain complete|No drain strategy")
        nomad.cluster.kill("c8")
        nomad.cluster.wait_until(lambda: " down" in nomad.run("node status")[1])
        nomad("node status", r"c7 .* ineligible +ready")
        nomad("node status", r"c8 .* down")


@pytest.mark.parametrize("on", ["live", "sim"])
@pytest.mark.smoke
@pytest.mark.usefixtures("steady_threads")
def test_server_and_operator_commands(tmp_path, on):
    with command_for(tmp_path, 3, on=on) as nomad:
        cluster = nomad.cluster
        nomad("server members", r"s\d\.global .* alive +true +3 ")
        nomad("server members -verbose", "raft_vsn=3")
        assert len(nomad.json("server members -json")) == 3
        nomad("agent-info", "known_regions = 1")
        nomad("agent-info -json", '"member"')
        nomad("status", "No running jobs")
        nomad("job validate web.hcl", "(?s)does not run jobs.*Job validation successful")
        nomad("job run web.hcl", "501 .*--fake-jobs", status=1)
        nomad("operator raft list-peers", "leader +true +3")
        nomad("operator raft list-peers -stale", "follower")
        nomad("operator autopilot set-config -max-trailing-logs=300", "Configuration updated")
        nomad("operator autopilot get-config", "MaxTrailingLogs = 300")
        cluster.wait_until(lambda: "Healthy: true" in nomad.run("operator autopilot health")[1])
        nomad("operator autopilot health", r"Leader: [0-9a-f-]{36}\nVoters:")
        nomad("operator scheduler set-config -memory-oversubscription=true", "updated")
        nomad("operator scheduler get-config", "Memory Oversubscription += true")
        nomad("operator metrics -pretty", '"Gauges"')
        nomad("operator metrics -format prometheus", "# TYPE nomad_")
        nomad("operator api /v1/regions", r'\["global"\]')
        nomad("operator snapshot save state.snap", "State file written")
        nomad("operator snapshot inspect state.snap", "Total")
        nomad("operator snapshot restore state.snap", "Snapshot Restored")
        nomad("system gc", r"\A\Z")
        nomad("system reconcile summaries", r"\A\Z")
        nomad("namespace list", "default +Default shared namespace")
        nomad("namespace status default", "Name += default")
        nomad("namespace inspect default", '"Name": "default"')
        nomad("plugin status", "No CSI plugins")
        nomad("volume status", "No CSI volumes")
        follower = next(name for name in ("s2", "s3") if name != cluster.leader)
        cluster.kill(follower)
        cluster.wait_until(lambda: cluster.statuses().get(follower) != "alive")
        nomad(f"server force-leave -prune {follower}.global", r"\A\Z")
        cluster.wait_until(lambda: follower not in cluster.statuses())


@pytest.mark.smoke
@pytest.mark.usefixtures("steady_threads")
def test_node_commands(tmp_path):
    with command_for(tmp_path, 1, clients=2) as nomad:
        node = nomad.json("node status -json")[0]["ID"]
        nomad("node status", "default +dc1 +c1 .* eligible +ready")
        nomad("node status -os", " OS ")
        nomad("node status -allocs", "Running Allocs")
        nomad("node status -quiet", node)
        nomad("""node status -filter 'Name == "c2"' -t '{{len .}}'""", r"\A1\s*\Z")
        nomad("node status -per-page 1", "-page-token")
        nomad(f"node status {node[:8]}", "Node Pool += default")
        nomad(f"node status -stats {node}", "CPU Stats")
        nomad(f"status {node[:8]}", f"ID += {node}")
        nomad(f"node eligibility -disable {node}", "ineligible for scheduling")
        nomad(f"node eligibility -enable {node}", ": eligible for scheduling")
        nomad(f"node drain -enable -yes -detach -m reboot {node}", "drain strategy set")
        nomad(f"node status -verbose {node}", "message: reboot")
        nomad(f"node drain -disable -yes {node}", "drain strategy unset")
        nomad("node pool list", r"all .*\ndefault ")
        nomad("node pool info default", "Default node pool")
        nomad("node pool nodes all", "dc1 +c2 ")
        nomad("node pool jobs default", "No jobs")


def test_job_commands(tmp_path):
    with command_for(tmp_path, 1, clients=2, fake_jobs=True) as nomad:
        nomad("job plan web.hcl", "All tasks successfully allocated", status=1)
        nomad("job run -check-index 0 web.hcl", "Deployment completed successfully")
        nomad("job run star.hcl", "Deployment completed successfully")
        nomad("job validate gpu.hcl", 'nonexistent node pool "gpu"', status=1)
        nomad("job status", "web +service +50 +running")
        nomad("job status web", r"Datacenters += \*")
        nomad("job status -evals -all-allocs web", "job-register +complete")
        nomad("status web", "Node Pool += default")
        nomad("job inspect web", '"image": "v1"')
        nomad("job plan web2.hcl", r'image: +"v1" => "v2"', status=1)
        nomad("job run -eval-priority 70 -preserve-counts web2.hcl", "completed successfully")
        nomad("eval list -job web", " 70 +job-register +web")
        nomad("job history -p web", r'"v1" => "v2"')
        nomad("job deployments web", "successful")
        nomad("job revert web 0", "completed successfully")
        nomad("job scale web 2", "completed successfully")
        nomad("job scaling-events web", "app +2 +1 ")
        nomad("scaling policy list", "No policies found")
        alloc = nomad.running("web")[0]
        nomad("job allocs web", f"{alloc[:8]} .* running")
        nomad(f"alloc status {alloc[:8]}", "Client Status += running")
        nomad(f"alloc status -json {alloc}", '"TaskGroup": "app"')
        nomad(f"alloc logs {alloc}", "501 .*does not run jobs", status=1)
        nomad(f"alloc restart {alloc}", "501 .*does not run jobs", status=1)
        nomad(f"alloc stop {alloc}", 'finished with status "complete"')
        evaluation = nomad("job eval -detach web", "[0-9a-f]{8}")[0]
        nomad(f"eval status {evaluation}", "Job ID += web")
        nomad("eval list -status complete -per-page 2", "-page-token")
        nomad("job run -detach slow.hcl", "Job registration successful")
        nomad.cluster.wait_until(lambda: bool(nomad.running("slow")))
        deployment = nomad("deployment list", r"(\w{8}) +slow +0 +running")[1]
        nomad(f"deployment pause {deployment}", "paused")
        nomad(f"deployment status {deployment}", "Status += paused")
        nomad(f"deployment resume -detach {deployment}", "resumed")
        nomad(f"deployment fail -detach {deployment}", "failed")
        nomad("job run cron.hcl", r"next launch time: \d{4}-\d\d-01T00:00:00Z")
        nomad("job periodic force cron", 'finished with status "complete"')
        nomad("job stop -eval-priority 80 -no-shutdown-delay web", 'status "complete"')
        nomad("job start -detach web", "Job start successful")
        nomad("job stop -purge -detach star", "[0-9a-f]{8}")
        nomad("job status star", "No job", status=1)


def short_lifetimes(config):
    acl = msgspec.structs.replace(config.acl, token_min_expiration_ttl=1.0)
    return msgspec.structs.replace(config, acl=acl)


@pytest.mark.smoke
@pytest.mark.usefixtures("steady_threads")
def test_acl_commands(tmp_path):
    with command_for(tmp_path, 1, clients=1, acl={}, config=short_lifetimes) as nomad:
        nomad("acl bootstrap", "ACL bootstrap already done", status=1)
        nomad("acl policy apply -description Looks viewer policy.hcl", "Successfully wrote")
        nomad("acl policy list", "viewer +Looks")
        nomad("acl policy info viewer", "node_pool")
        made = nomad.json("acl token create -json -name ci -policy viewer -ttl 1h")
        accessor, secret = made["AccessorID"], made["SecretID"]
        nomad("acl token self", r"Expiry Time += \d{4}-", token=secret)
        nomad("acl policy self", "viewer", token=secret)
        nomad("node pool list", "default", token=secret)
        nomad("job status", "403 .Permission denied", status=1, token=secret)
        nomad(f"acl token update -name deploys {accessor}", r"Expiry Time += \d{4}-")
        nomad(f"acl token info {accessor}", "Name += deploys")
        nomad(f"acl token delete {accessor}", "successfully deleted")
        nomad("acl token create -type management -ttl 48h", "more than 24h", status=1)
        brief = nomad.json("acl token create -json -name brief -type management -ttl 1s")
        nomad.cluster.wait_until(lambda: nomad.run("node status", brief["SecretID"])[0] == 1)
        nomad("node status", "403 .ACL token expired", status=1, token=brief["SecretID"])
        nomad("acl token list", r"brief .* true\n")
        nomad("acl policy delete viewer", "Successfully deleted")


def test_unsupported_feature_errors_name_the_feature(tmp_path):
    with command_for(tmp_path, 1, clients=1, fake_jobs=True, acl={}) as nomad:
        nomad("job run -detach web.hcl", "Job registration successful")
        node = nomad.json("node status -json")[0]["ID"]
        for line, feature in {
            "var list": "variables",
            "var get a/b": "variables",
            "var put a/b key=value": "variables",
            "var purge a/b": "variables",
            "service list": "service discovery",
            "service info web": "service discovery",
            "acl role list": "ACL roles",
            "acl role create -name ops -policy viewer": "ACL roles",
            "acl token create -role-name ops": "ACL roles",
            "acl auth-method list": "ACL auth methods",
            "acl binding-rule list": "ACL binding rules",
            "acl policy apply -namespace default -job web p policy.hcl": "policies for workload",
            f"node meta read -node-id {node}": "dynamic node metadata",
            f"node meta apply -node-id {node} rack=7": "dynamic node metadata",
            f"node identity get {node}": "node identities",
            "node pool apply pool.hcl": "custom node pools",
            "node pool delete gpu": "custom node pools",
            "namespace apply team": "custom namespaces",
            "job tag apply -name golden web": "job version tags",
            "job history -p -diff-version 0 web": "diffs against a fixed job version",
            "operator root keyring list": "the root keyring",
            "operator scheduler set-config -pause-eval-broker=true": "pausing the evaluation",
            "volume claim list": "dynamic host volumes",
        }.items():
            nomad(line, f"501 .swimnomad does not support {feature}", status=1)
