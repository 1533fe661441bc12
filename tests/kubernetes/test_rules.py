"""The findings on pods, Services and workloads, from the objects to the printed repair."""

import json
import shlex

import pytest

from swimnomad.tools.diagnose.state.wording import NOTHING_LOST
from tests.kubernetes.charts import consul, loki, tempo
from tests.kubernetes.fake_cluster import ago, dskit_replies

pytestmark = pytest.mark.live
SERVER, LAST = "demo-server", "demo-server-2"
FAILED = 4


def causes(diagnosis):
    return [finding["cause"] for finding in diagnosis["findings"]]


def only_finding(diagnosis, cause):
    assert causes(diagnosis) == [cause]
    return diagnosis["findings"][0]


def commands(repair):
    lines = (step.get("command", step["action"]) for step in repair["steps"])
    return [line.removeprefix("kubectl --context=staging -n prod ") for line in lines]


def change_entry(namespace, name, **changes):
    """Change how the other Consul agents list a member."""
    for pod, replies in namespace.replies.items():
        for entry in replies["/v1/agent/members"]:
            if entry["Name"] == name and pod != name:
                entry.update(changes)


def isolate_members(namespace):
    for pod in namespace.members:
        namespace.replies.update(dskit_replies([pod]))


@pytest.mark.parametrize(
    ("limit", "higher"), [("64Mi", "256Mi"), ("1.5Gi", "3Gi"), ("1G", "1908Mi")]
)
def test_oom_kill_gets_a_higher_limit_and_no_removal_of_the_voter(diagnosis_of, limit, higher):
    namespace = consul()
    namespace.workloads[SERVER].container["resources"] = {"limits": {"memory": limit}}
    namespace.pods[LAST].crash("OOMKilled")
    change_entry(namespace, LAST, Status=FAILED)
    (repair,) = only_finding(diagnosis_of(namespace), "oom-killed")["repairs"]
    edit = f"set resources statefulset/{SERVER} --containers=app --limits=memory={higher}"
    assert edit in commands(repair)


@pytest.mark.parametrize(("code", "count"), [(137, 1), (1, 2)])
def test_sigkill_beside_an_oom_kill_has_the_same_cause(diagnosis_of, code, count):
    namespace = consul(has_clients=True)
    namespace.pods["demo-client-0"].crash("OOMKilled")
    namespace.pods["demo-client-1"].crash()
    namespace.pods["demo-client-1"].container_status["lastState"]["terminated"]["exitCode"] = code
    assert causes(diagnosis_of(namespace)) == ["oom-killed", "crash-loop"][:count]


def test_crashed_client_with_its_machines_name_is_reported_once(diagnosis_of):
    namespace = consul(has_clients=True)
    namespace.pods["demo-client-1"].crash()
    change_entry(namespace, "machine-1", Status=FAILED)
    assert causes(diagnosis_of(namespace)) == ["crash-loop"]


def test_earlier_oom_kill_does_not_hide_that_a_running_pod_is_isolated(diagnosis_of):
    namespace = tempo()
    *others, pod = namespace.members
    pod.note_exit("OOMKilled")
    namespace.replies = dskit_replies(others) | dskit_replies([pod])
    assert causes(diagnosis_of(namespace)) == ["oom-killed", "isolated"]


def test_crash_loop_quotes_the_previous_log(diagnosis_of):
    namespace = consul()
    namespace.pods[LAST].note_exit()
    namespace.pods[LAST].previous_log = "starting\npanic: out of ideas\n"
    assert "panic: out of ideas" in str(only_finding(diagnosis_of(namespace), "crash-loop"))


@pytest.mark.parametrize(("restarts", "expected"), [(1, []), (2, ["crash-loop"])])
def test_crash_loop_is_found_while_the_pod_starts_again(diagnosis_of, restarts, expected):
    namespace = consul()
    namespace.pods[LAST].note_exit(restarts=restarts)
    namespace.pods[LAST].conditions = []
    assert causes(diagnosis_of(namespace)) == expected


@pytest.mark.parametrize(
    "last_exit", [{"reason": "OOMKilled", "age": 7200}, {"restarts": 2}, {"uptime": 80_000}]
)
def test_old_or_rare_restart_is_only_a_note(diagnosis_of, last_exit):
    namespace = consul()
    namespace.pods[LAST].note_exit(**last_exit)
    diagnosis = diagnosis_of(namespace)
    assert causes(diagnosis) == []
    assert "Restarted earlier" in str(diagnosis)


@pytest.mark.parametrize(("killed", "cause"), [("app", "liveness-probe"), ("backup", "crash-loop")])
def test_liveness_probe_is_blamed_only_if_it_killed_the_program(diagnosis_of, killed, cause):
    namespace = consul()
    namespace.pods[LAST].crash()
    namespace.add_event(LAST, "Warning", "Unhealthy", "Liveness probe failed: timeout")
    namespace.add_event(LAST, "Normal", "Killing", f"Container {killed} failed liveness probe")
    assert causes(diagnosis_of(namespace)) == [cause]


def test_unschedulable_pod_is_pending(diagnosis_of):
    namespace = consul()
    change_entry(namespace, LAST, Status=FAILED)
    pod = namespace.pods[LAST]
    pod.wait("")
    pod.address = ""
    pod.conditions = [
        {"type": "PodScheduled", "status": "False", "reason": "Unschedulable", "message": "no CPU"}
    ]
    assert "no CPU" in str(only_finding(diagnosis_of(namespace), "pod-pending"))


@pytest.mark.parametrize(("age", "expected"), [(0, []), (600, ["pod-pending"])])
def test_new_pod_has_time_to_start(diagnosis_of, age, expected):
    namespace = consul()
    namespace.pods[LAST].wait("ContainerCreating")
    namespace.pods[LAST].created = ago(age)
    diagnosis = diagnosis_of(namespace)
    assert (causes(diagnosis), diagnosis["state"]["healthy"]) == (expected, False)


def test_undo_says_that_raft_data_in_empty_dir_is_lost(diagnosis_of):
    namespace = consul()
    namespace.workloads[SERVER].mount("/data", emptyDir={})
    namespace.workloads[SERVER].status.update(currentRevision="r1", updateRevision="r2")
    namespace.pods[LAST].revision = "r2"
    namespace.pods[LAST].crash()
    diagnosis = diagnosis_of(namespace)
    assert causes(diagnosis) == ["crash-loop", "volatile-data"]
    undo, fix = diagnosis["findings"][0]["repairs"]
    assert commands(undo)[0] == f"rollout undo statefulset/{SERVER}"
    assert f"The Raft data in {LAST} is lost" in undo["risk"]
    assert "loses its Raft data" in fix["risk"]


def test_data_outside_any_volume_is_volatile(diagnosis_of):
    namespace = consul()
    namespace.workloads[SERVER].container["command"][-1] += " -data-dir=/database"
    assert "own file system" in str(only_finding(diagnosis_of(namespace), "volatile-data"))


def test_peers_that_list_the_old_address_are_reported(diagnosis_of):
    namespace = consul()
    change_entry(namespace, LAST, Addr="127.63.9.9", Status=FAILED)
    assert only_finding(diagnosis_of(namespace), "address-change")["nodes"] == [LAST]


@pytest.mark.parametrize(
    ("selector", "verbs"),
    [(None, ["create", "patch"]), ({"app": "typo"}, ["patch"]), ({"app": "gateway"}, ["manual"])],
)
def test_wrong_join_service_is_patched_unless_other_pods_use_it(diagnosis_of, selector, verbs):
    namespace = tempo()
    del namespace.services["ring"]
    if selector:
        namespace.add_service("ring", selector)
    isolate_members(namespace)
    findings = {finding["cause"]: finding for finding in diagnosis_of(namespace)["findings"]}
    correct, restart = findings["join-service"]["repairs"]
    assert [command.split()[0] for command in commands(correct)] == verbs
    assert "send it `POST /flush`" in str(restart["steps"])


def test_service_that_hides_all_pods_explains_their_isolation(diagnosis_of):
    namespace = loki()
    isolate_members(namespace)
    for pod in namespace.members:
        pod.conditions = []
    assert "hides the pods" in only_finding(diagnosis_of(namespace), "join-service")["summary"]


@pytest.mark.parametrize("is_readable", [True, False])
def test_joining_servers_is_called_safe_only_if_all_were_read(kubectl, diagnosis_of, is_readable):
    namespace = consul()
    namespace.services[SERVER]["publishNotReadyAddresses"] = False
    if not is_readable:
        kubectl.deny("port-forward", "create", "pods/portforward")
    (repair,) = only_finding(diagnosis_of(namespace), "join-service")["repairs"]
    assert (repair["risk"] == NOTHING_LOST) is is_readable


@pytest.mark.parametrize(
    ("address", "expected"),
    [
        ("dnssrv+_gossip._tcp.typo.prod.svc.cluster.local", ["join-service"]),
        ("ingester-7.typo:7946", ["join-service"]),
        ("typo.elsewhere.svc", []),
        ("ring.service.prod", []),
        ("127.63.0.1:7946", []),
        ("--all", []),
    ],
)
def test_only_services_of_this_namespace_are_checked(diagnosis_of, address, expected):
    namespace = tempo()
    namespace.workloads["ingester"].spec["replicas"] = 1
    namespace.config_maps["config"]["main.yaml"] = f"memberlist:\n  join_members: ['{address}']"
    assert causes(diagnosis_of(namespace)) == expected


@pytest.mark.parametrize(
    ("ports", "expected"),
    [
        ([{"port": 8301}], ["udp-blocked"]),
        ([{"port": "serf"}], ["udp-blocked"]),
        ([{"port": 8301}, {"port": 8300, "endPort": 8302, "protocol": "UDP"}], []),
        ([], []),
    ],
)
def test_policy_that_admits_only_tcp_blocks_gossip(diagnosis_of, ports, expected):
    namespace = consul()
    namespace.workloads[SERVER].container["ports"][0]["name"] = "serf"
    namespace.add_policy(*ports)
    assert causes(diagnosis_of(namespace)) == expected


@pytest.mark.parametrize(("host_port", "expected"), [(8301, ["udp-blocked"]), (0, [])])
def test_port_declared_for_tcp_matters_only_as_a_host_port(diagnosis_of, host_port, expected):
    namespace = consul()
    namespace.workloads[SERVER].container["ports"] = [
        {"containerPort": 8301, "hostPort": host_port}
    ]
    diagnosis = diagnosis_of(namespace)
    assert causes(diagnosis) == expected
    assert "for TCP only" in str(diagnosis)


@pytest.mark.parametrize(
    ("field", "sidecar", "annotation"),
    [
        ("containers", "istio-proxy", "traffic.sidecar.istio.io/excludeInboundPorts"),
        ("initContainers", "linkerd-proxy", "config.linkerd.io/skip-inbound-ports"),
    ],
)
def test_mesh_patch_adds_the_gossip_port_to_the_exclusions(
    diagnosis_of, field, sidecar, annotation
):
    namespace = consul()
    server = namespace.workloads[SERVER]
    server.pod_spec.setdefault(field, []).append({"name": sidecar})
    server.annotations[annotation] = "25"
    (repair,) = only_finding(diagnosis_of(namespace), "mesh-sidecar")["repairs"]
    hold, annotate, *_ = commands(repair)
    assert "OnDelete" in hold
    patch = json.loads(shlex.split(annotate)[-1].removeprefix("--patch="))
    server.annotations.update(patch["spec"]["template"]["metadata"]["annotations"])
    assert server.annotations[annotation] == "25,8301"
    assert causes(diagnosis_of(namespace)) == []
