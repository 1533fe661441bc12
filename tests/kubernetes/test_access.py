"""How kubectl is called, and what happens when a call fails."""

import cProfile
import os
import pstats
import select
import signal
import subprocess
import sys
from pathlib import Path

import pytest
import yaml

from swimnomad.clusters.places.kubernetes import PODS_MAX
from swimnomad.clusters.places.place import AttachOptions
from swimnomad.scenario.backends.attach.describe import attach
from tests.clusters.fake_apis import page
from tests.kubernetes.charts import alertmanager, consul, tempo
from tests.kubernetes.fake_cluster import ago

pytestmark = pytest.mark.live
ATTACH = ("--attach", "k8s:prod")
ROLE = Path(__file__).parents[2] / "deploy/kubernetes-reader.yaml"
HOSTILE = "'; <script>alert(1)</script>\x1b]0;x\x07\u202e"
CONNECT_AND_DIE = """
import signal
from swimnomad.clusters.cluster import AttachOptions, open_cluster
with open_cluster(AttachOptions("k8s:prod"), "read", lambda: None) as running:
    running.run(running.place.connect)
    signal.raise_signal(signal.SIGKILL)
"""


def words(outcome):
    return " ".join(f"{outcome.err} {outcome.out}".split())


def shipped_permissions():
    (role,) = (item for item in yaml.safe_load_all(ROLE.read_text()) if item["kind"] == "Role")
    return {
        (verb, name)
        for rule in role["rules"]
        for verb in rule["verbs"]
        for name in rule["resources"]
    }


@pytest.mark.parametrize(
    "command",
    [
        ("diagnose", *ATTACH),
        ("cluster", "status", *ATTACH),
        ("record", *ATTACH, "--for", "10ms", "-o", "record"),
        ("run", "rollout", "--like", "k8s:prod"),
    ],
    ids=lambda command: command[0],
)
def test_command_prints_the_context_first_and_only_reads(kubectl, swimnomad, command):
    kubectl.serve(alertmanager() if "--like" in command else consul())
    outcome = swimnomad(*command)
    assert outcome.status == 0, outcome
    assert outcome.err.splitlines()[0] == "Kubernetes context: staging"
    first, *calls = kubectl.calls
    assert first[1:] == ["config", "current-context"]
    permissions = shipped_permissions()
    for context, namespace, verb, subject, *_ in calls:
        assert (context, namespace) == ("--context=staging", "--namespace=prod")
        assert verb in ("get", "logs", "port-forward", "version")
        assert "secret" not in subject
        if verb == "get":
            kind, _, name = subject.partition("/")
            assert (("get", f"{kind}s") if name else ("list", kind)) in permissions
    assert {method for api in kubectl.apis for _, method, _, _ in api.requests} == {"GET"}


@pytest.mark.parametrize(
    ("word", "verb", "resource"),
    [
        *((kind, "list", kind) for kind in ("statefulsets", "deployments", "daemonsets")),
        *((kind, "list", kind) for kind in ("services", "events", "networkpolicies")),
        ("configmap", "get", "configmaps"),
        ("logs", "get", "pods/log"),
        ("port-forward", "create", "pods/portforward"),
        ("port-forward", "get", "pods"),
    ],
)
def test_missing_permission_is_named_and_the_rest_works(
    kubectl, diagnosis_of, word, verb, resource
):
    namespace = consul()
    namespace.pods["demo-server-2"].crash("OOMKilled")
    kubectl.deny(word, verb, resource)
    diagnosis = diagnosis_of(namespace)
    assert f"{verb} on {resource}" in str(diagnosis["state"]["unread"])
    assert [finding["cause"] for finding in diagnosis["findings"]] == ["oom-killed"]


def test_like_names_a_missing_permission(kubectl, likeness_of):
    kubectl.deny("statefulsets", "list", "statefulsets")
    assert "This needs list on statefulsets." in " ".join(likeness_of(consul()).rollout_notes)


@pytest.mark.parametrize("word", ["logs", "configmap", "port-forward"])
def test_failed_call_prevents_an_all_clear(kubectl, diagnosis_of, word):
    kubectl.write(f"errors/{word}", "error: i/o timeout\n")
    diagnosis = diagnosis_of(consul())
    assert (diagnosis["findings"], diagnosis["state"]["healthy"]) == ([], False)
    assert "i/o timeout" in str(diagnosis["state"]["unread"])


@pytest.mark.parametrize(
    ("file", "content", "message"),
    [
        ("errors/pods", 'User "u" cannot list resource "pods"', "this needs list on pods"),
        ("errors/pods", "error: login failed: token=s3cr3t\x1b", "login failed: token=<redacted>"),
        ("get/pods", "<html>", "unexpected output"),
        ("get/pods", '{"items": []}', "prod was recognised as a known product; name the product"),
    ],
)
def test_without_pods_the_reason_is_given(kubectl, swimnomad, file, content, message):
    kubectl.write(file, content)
    outcome = swimnomad("diagnose", *ATTACH)
    assert outcome.status == 1
    assert message in words(outcome)


def test_missing_kubectl_is_a_usage_error(swimnomad, monkeypatch, tmp_path):
    monkeypatch.setenv("PATH", str(tmp_path))
    swimnomad("diagnose", *ATTACH).assert_usage_error("kubectl, which is not on PATH")


@pytest.mark.parametrize("target", ["k8s", "k8s:", "k8s:Prod", "k8s:-A", "k8s:a/", "k8s:a/--raw"])
def test_invalid_target_is_rejected_before_any_call(kubectl, swimnomad, target):
    swimnomad("diagnose", "--attach", target).assert_usage_error("expected k8s:NAMESPACE")
    assert kubectl.calls == []


def test_one_of_several_installations_must_be_selected(kubectl, swimnomad):
    namespace = alertmanager()
    namespace.add("StatefulSet", "other", 1, "alertmanager", gossips=False).labels["release"] = "b"
    kubectl.serve(namespace)
    assert "has 2 installations of Alertmanager" in words(swimnomad("diagnose", *ATTACH))
    assert "statefulset/other" in words(swimnomad("diagnose", "--attach", "k8s:prod/typo"))
    assert "Read 3 pods" in words(swimnomad("diagnose", "--attach", "k8s:prod/main"))


@pytest.mark.parametrize("command", ["run drill", "cluster kill demo-server-0", "lab"])
def test_faults_are_refused_with_a_pointer_to_like(kubectl, swimnomad, command):
    kubectl.serve_objects(consul())
    outcome = swimnomad(*command.split(), *ATTACH)
    assert outcome.status == 1
    assert "--like k8s:prod" in words(outcome)
    assert {call[2] for call in kubectl.calls[1:]} == {"get"}


def test_probe_is_refused(kubectl, swimnomad):
    kubectl.serve_objects(consul())
    outcome = swimnomad("probe", *ATTACH)
    assert outcome.status == 1
    assert "is read-only" in outcome.err


def test_secrets_reach_neither_the_output_nor_the_report(kubectl, swimnomad, monkeypatch):
    monkeypatch.setenv("TOKEN", "s3cr3t-of-this-machine")
    namespace = consul(retry_join=["provider=aws secret_access_key=s3cr3t,s3cr3t", "${TOKEN}"])
    container = namespace.workloads["demo-server"].container
    container["env"].append({"name": "KEY", "value": "s3cr3t"})
    container["command"][-1] += " -hcl='broken { s3cr3t'"
    pod = namespace.pods["demo-server-2"]
    pod.crash()
    pod.log = "2025-01-01T00:00:00.000Z [ERROR] agent: cannot start: token=s3cr3t\n"
    namespace.add_event(pod.name, "Warning", "Unhealthy", "GET http://user:s3cr3t@localhost/")
    kubectl.serve(namespace)
    text = words(swimnomad("diagnose", *ATTACH, "--report", "report"))
    assert "token=<redacted>" in text
    assert "s3cr3t" not in text
    assert [path for path in Path("report").iterdir() if b"s3cr3t" in path.read_bytes()] == []


def test_hostile_text_stays_text(kubectl, swimnomad):
    namespace = consul()
    namespace.pods["demo-server-1"].crash(HOSTILE)
    namespace.pods["demo-server-1"].log = HOSTILE
    namespace.pods["demo-server-2"].wait(HOSTILE, HOSTILE)
    namespace.services["demo-server"]["selector"] = {"app": HOSTILE}
    kubectl.write("config/current-context", HOSTILE)
    kubectl.serve(namespace)
    for command in (("diagnose", "--report", "report"), ("cluster", "status")):
        text = words(swimnomad(*command, *ATTACH))
        assert "demo-server-2" in text
        assert text.isprintable()
    (page,) = Path("report").glob("*.html")
    assert b"<script>alert" not in page.read_bytes()


def test_pod_whose_name_is_a_path_or_a_flag_is_ignored(kubectl):
    namespace = consul()
    namespace.pods["demo-server-1"].name = "../outside"
    namespace.pods["demo-server-2"].name = "--all"
    kubectl.serve_objects(namespace)
    with attach(AttachOptions("k8s:prod"), "read") as running:
        assert list(running.roster.nodes) == ["demo-server-0"]


def test_replaced_pod_is_followed_and_old_port_forwards_end(kubectl):
    namespace = tempo()
    kubectl.serve(namespace)
    with attach(AttachOptions("k8s:prod"), "read") as running:
        running.run(running.place.refresh)
        replaced = namespace.pods["ingester-0"]
        replaced.address, replaced.created = "127.63.9.9", ago(0)
        namespace.pods["ingester-1"].note_exit("OOMKilled")
        del namespace.pods["ingester-2"]
        kubectl.serve_objects(namespace)
        running.run(running.place.refresh)
        nodes = [running.roster.nodes[f"ingester-{ordinal}"] for ordinal in range(3)]
        assert nodes[0].host == replaced.address
        assert [node.exit.is_planned for node in nodes] == [True, False, True]
        assert [node.condition for node in nodes] == ["running", "running", "stopped"]
        assert len(kubectl.running_port_forwards()) == 3
    assert kubectl.running_port_forwards() == []


def test_port_forwards_end_when_the_command_is_killed(kubectl):
    kubectl.serve(consul())
    # Every port-forward holds this pipe open, so the end of its input shows that all have exited.
    os.mkfifo(kubectl.directory / "held")
    with open(os.open(kubectl.directory / "held", os.O_NONBLOCK), "rb", buffering=0) as held:
        done = subprocess.run([sys.executable, "-c", CONNECT_AND_DIE], check=False)
        assert done.returncode == -signal.SIGKILL
        assert all(api.requests for api in kubectl.apis)
        select.select([held], [], [], 60)
        assert held.read() == b""
    kubectl.write("pids", "")  # They may not have been reaped yet.


def test_sample_of_a_large_cluster_has_every_workload(kubectl, swimnomad):
    namespace = tempo()
    namespace.workloads["distributor"].spec["replicas"] = 50
    kubectl.serve_objects(namespace)
    assert "of 33 pods were not read" in words(swimnomad("diagnose", *ATTACH))
    read = {call[3] for call in kubectl.calls if call[2] == "port-forward"}
    assert len(read) == PODS_MAX
    assert "pod/ingester-0" in read


def test_work_is_linear_in_the_number_of_pods(kubectl, swimnomad):
    def count_function_calls(replicas):
        namespace = tempo()
        namespace.workloads["distributor"].spec["replicas"] = replicas
        for pod in namespace.members:
            pod.crash()
            namespace.add_event(pod.name, "Warning", "BackOff", "restarting")
        kubectl.serve_objects(namespace)
        with cProfile.Profile() as profile:
            assert "keep exiting" in words(swimnomad("diagnose", *ATTACH))
        return pstats.Stats(profile).total_calls

    assert 4 * count_function_calls(100) > count_function_calls(400)


@pytest.mark.parametrize(
    ("target", "workloads"),
    [
        (("k8s:prod",), ()),
        (("k8s:prod/demo-server",), ("demo-server",)),
        (("k8s:prod", "--trust-members"), ("demo-server", "demo-client")),
    ],
)
def test_token_goes_only_to_the_pods_of_the_named_workload(
    kubectl, swimnomad, monkeypatch, target, workloads
):
    monkeypatch.setenv("CONSUL_HTTP_TOKEN", "secret")
    namespace = consul(has_clients=True)
    kubectl.serve(namespace)
    swimnomad("cluster", "status", "--attach", *target)
    apis = {pod.name: api for pod, api in zip(namespace.members, kubectl.apis, strict=True)}
    assert all(api.requests for api in apis.values())
    recipients = [name for name, api in apis.items() if api.hosts_that_got("X-Consul-Token")]
    assert recipients == [name for name in apis if name.startswith(workloads)]


def test_pod_that_got_no_token_is_explained(kubectl, swimnomad, monkeypatch):
    monkeypatch.setenv("CONSUL_HTTP_TOKEN", "secret")
    namespace = consul()
    for replies in namespace.replies.values():
        replies["/v1/agent/self"] = page("Permission denied", 403)
    kubectl.serve(namespace)
    assert "name its workload, as in k8s:NAMESPACE/WORKLOAD" in words(
        swimnomad("diagnose", *ATTACH)
    )
