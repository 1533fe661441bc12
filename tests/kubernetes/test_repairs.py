"""The planned repairs of pods, with what the controllers and Helm do next."""

import json
import re
import shlex

import pytest

from swimnomad.tools.diagnose.state.wording import NOTHING_LOST
from tests.kubernetes.charts import consul, distributed_loki, tempo
from tests.kubernetes.fake_cluster import ago
from tests.kubernetes.test_rules import FAILED, causes, change_entry, commands

pytestmark = pytest.mark.live
SERVERS = FIRST, MIDDLE, LAST = [f"demo-server-{number}" for number in range(3)]
ZONES = [f"ingester-zone-{zone}" for zone in "abc"]
REFUSAL = "refusing to rejoin cluster because server has been offline for more than the configured"
_KINDS = {
    r"patch statefulset/(\S+) .*OnDelete": "hold",
    r"patch statefulset/(\S+) .*RollingUpdate": "resume",
    r"set resources \w+/(\S+)": "edit",
    r"rollout undo \w+/(\S+)": "undo",
    r"patch pod (\S+) --subresource=resize": "resize",
    r"swimnomad .* --safe-to-stop (\S+) .* && .* delete pod \1 --wait=false$": "gate",
    r"delete pod (?:--field-selector=metadata.name=)?([a-z0-9 -]*\d)": "delete",
    r"(?:.* && )?helm .* (upgrade|rollback) demo": "helm",
}


def outline(repair):
    """Return the steps that change something, in two words each."""
    lines = []
    for command in commands(repair):
        matches = ((kind, re.match(pattern, command)) for pattern, kind in _KINDS.items())
        kind, match = next((pair for pair in matches if pair[1]), ("", None))
        if match or not command.startswith(("wait ", "rollout status ", "(while terminating=")):
            lines.append(f"{kind} {match[1]}" if match else command)
    return lines


def limited(workload):
    workload.container["resources"] = {"limits": {"memory": "200Mi"}, "requests": {"cpu": "100m"}}
    return workload


def consul_with_down(*names, reason="OOMKilled", chart=None, **installation):
    namespace = consul()
    server = limited(namespace.workloads["demo-server"])
    if chart:
        server.install(chart, "server", **installation)
    for name in names:
        namespace.pods[name].crash(reason)
        change_entry(namespace, name, Status=FAILED)
    if len(names) > 1:
        lose_leader(namespace)
    return namespace, server


def lose_leader(namespace):
    for replies in namespace.replies.values():
        stats = replies["/v1/agent/self"]["Stats"]
        stats["consul"]["leader_addr"] = ""
        stats["raft"].update(state="Candidate", last_contact="10m0s")


def loki_with_down(*zones, version="v1.34.1", reason="OOMKilled"):
    namespace = distributed_loki()
    namespace.version = version
    for zone in ZONES:
        limited(namespace.workloads[zone]).install("loki-7.3.0", "ingester")
    for zone in zones:
        namespace.pods[f"{zone}-0"].crash(reason)
    return namespace


def start_rollout(namespace, *names):
    for pod in (namespace.pods[name] for name in names):
        pod.workload.status.update(currentRevision="r1", updateRevision="r2")
        pod.revision, pod.created = "r2", ago(60)


def first_finding(diagnosis_of, namespace):
    return diagnosis_of(namespace)["findings"][0]


# --- servers --------------------------------------------------------------------------------------


@pytest.mark.parametrize("broken", SERVERS)
@pytest.mark.parametrize("policy", ["Parallel", "OrderedReady"])
@pytest.mark.parametrize(
    "strategy",
    [
        {"type": "RollingUpdate"},
        {"type": "RollingUpdate", "rollingUpdate": {"partition": 0}},
        {"type": "RollingUpdate", "rollingUpdate": {"partition": 3}},
    ],
    ids=["no-block", "default", "partition"],
)
def test_no_running_server_stops_before_the_broken_one_is_back(
    diagnosis_of, broken, policy, strategy
):
    namespace, server = consul_with_down(broken)
    server.spec.update(podManagementPolicy=policy, updateStrategy=strategy)
    (repair,) = first_finding(diagnosis_of, namespace)["repairs"]
    gates = [f"gate {name}" for name in reversed(SERVERS) if name != broken]
    assert outline(repair) == [
        *("hold demo-server", "edit demo-server", f"delete {broken}"),
        *(*gates, "resume demo-server"),
    ]
    restored = json.loads(shlex.split(commands(repair)[-1])[-1].removeprefix("--patch="))
    assert restored == {"spec": {"updateStrategy": strategy}}


def test_running_server_is_kept_while_another_is_down_for_another_reason(diagnosis_of):
    namespace, _ = consul_with_down(FIRST, MIDDLE)
    namespace.pods[MIDDLE].crash("Error")
    (repair,) = first_finding(diagnosis_of, namespace)["repairs"]
    assert outline(repair) == ["hold demo-server", "edit demo-server", f"delete {FIRST}"]
    assert "stays at `OnDelete`" in repair["risk"]


def test_servers_are_protected_even_if_no_api_can_be_read(kubectl, diagnosis_of):
    namespace, _ = consul_with_down(FIRST)
    kubectl.deny("port-forward", "create", "pods/portforward")
    (repair,) = first_finding(diagnosis_of, namespace)["repairs"]
    assert outline(repair)[2:-1] == [f"delete {FIRST}", f"gate {LAST}", f"gate {MIDDLE}"]


def test_running_server_without_a_volume_is_never_replaced(diagnosis_of):
    namespace, server = consul_with_down(FIRST)
    server.mount("/data", emptyDir={})
    resize, replacement = first_finding(diagnosis_of, namespace)["repairs"]
    assert (outline(resize), resize["risk"]) == ([f"resize {FIRST}"], NOTHING_LOST)
    assert outline(replacement) == ["hold demo-server", "edit demo-server", f"delete {FIRST}"]
    assert f"The Raft data in {FIRST} is lost" in replacement["risk"]


def test_staged_change_that_the_repair_applies_is_named(diagnosis_of):
    namespace, server = consul_with_down(FIRST)
    server.spec["updateStrategy"] = {"rollingUpdate": {"partition": 3}}
    server.status.update(currentRevision="r1", updateRevision="r2")
    (repair,) = first_finding(diagnosis_of, namespace)["repairs"]
    assert "also get an earlier change" in repair["risk"]


def test_workload_of_an_operator_gets_no_command(diagnosis_of):
    namespace, server = consul_with_down(FIRST)
    server.metadata["ownerReferences"] = [{"kind": "ConsulCluster", "name": "main"}]
    finding = first_finding(diagnosis_of, namespace)
    assert [outline(repair) for repair in finding["repairs"]] == [["manual"]]
    assert "in the ConsulCluster main too" in " ".join(finding["advice"])


# --- clients --------------------------------------------------------------------------------------


def test_repair_does_not_wait_for_the_old_name_of_a_daemonset_pod(diagnosis_of):
    namespace = consul(has_clients=True)
    limited(namespace.workloads["demo-client"]).spec["updateStrategy"] = {"type": "OnDelete"}
    namespace.pods["demo-client-0"].crash("OOMKilled")
    (repair,) = first_finding(diagnosis_of, namespace)["repairs"]
    assert outline(repair) == ["edit demo-client", "delete demo-client-0", "manual"]
    assert not any(command.startswith("wait ") for command in commands(repair))
    assert "Wait until its new pods are ready" in repair["steps"][-1]["content"]


# --- ingesters ------------------------------------------------------------------------------------


def test_ingesters_without_a_volume_are_resized_or_replaced_by_zone(diagnosis_of):
    resize, replacement = first_finding(diagnosis_of, loki_with_down(*ZONES))["repairs"]
    assert (outline(resize), resize["risk"]) == ([f"resize {z}-0" for z in ZONES], NOTHING_LOST)
    by_zone = [step for zone in ZONES for step in (f"edit {zone}", f"delete {zone}-0")]
    assert outline(replacement) == [*by_zone, "helm upgrade"]
    assert "No other copy exists" in replacement["risk"]


@pytest.mark.parametrize(("qos", "parts"), [("Burstable", 1), ("Guaranteed", 2)])
def test_resize_keeps_the_qos_class(diagnosis_of, qos, parts):
    namespace = loki_with_down(ZONES[0])
    namespace.pods[f"{ZONES[0]}-0"].qos_class = qos
    assert commands(first_finding(diagnosis_of, namespace)["repairs"][0])[0].count("400Mi") == parts


def test_resized_pod_is_not_resized_again(diagnosis_of):
    namespace = loki_with_down()
    pod = namespace.pods[f"{ZONES[0]}-0"]
    pod.workload.status.update(currentRevision="r1", updateRevision="r1")
    pod.note_exit("OOMKilled")
    pod.resources = {"limits": {"memory": "400Mi"}}
    diagnosis = diagnosis_of(namespace)
    assert (causes(diagnosis), diagnosis["state"]["verdict"]) == ([], "unknown")


def test_running_ingesters_are_flushed_before_they_are_replaced(diagnosis_of):
    namespace = loki_with_down(ZONES[0], version="v1.32.9")
    (repair,) = first_finding(diagnosis_of, namespace)["repairs"]
    others = [(f"hold {z}", f"edit {z}", "manual", f"resume {z}") for z in ZONES[1:]]
    assert outline(repair)[2:] == [*others[0], *others[1], "helm upgrade"]
    assert f"The unflushed data in {ZONES[0]}-0 is lost" in repair["risk"]


def test_zones_with_volumes_restart_one_at_a_time_and_lose_nothing(diagnosis_of):
    namespace = loki_with_down(ZONES[0])
    for zone in ZONES:
        namespace.workloads[zone].mount("/var/loki", persistentVolumeClaim={"claimName": "data"})
    finding = first_finding(diagnosis_of, namespace)
    (repair,) = finding["repairs"]
    first, second, _ = ZONES
    expected = [f"edit {first}", f"delete {first}-0", f"edit {second}", "helm upgrade"]
    assert (outline(repair), repair["risk"]) == (expected, NOTHING_LOST)
    assert "unflushed" not in str(finding)


def test_helm_is_left_out_if_it_would_restart_all_zones_again(diagnosis_of):
    namespace = loki_with_down(ZONES[0])
    for zone in ZONES:
        namespace.workloads[zone].mount("/var/loki", persistentVolumeClaim={"claimName": "data"})
        namespace.workloads[zone].container["env"] = [{"name": "GOMEMLIMIT", "value": "170MiB"}]
    finding = first_finding(diagnosis_of, namespace)
    assert outline(finding["repairs"][0]) == [f"edit {ZONES[0]}", f"delete {ZONES[0]}-0"]
    assert "restarts all zones at once" in " ".join(finding["advice"])


def test_controller_does_not_stop_an_ingester_while_another_is_down(diagnosis_of):
    namespace = tempo()
    ingester = limited(namespace.workloads["ingester"])
    ingester.mount("/wal", persistentVolumeClaim={"claimName": "data"})
    ingester.spec["podManagementPolicy"] = "Parallel"
    for replies in namespace.replies.values():
        del replies["/status/config"]
    namespace.pods["ingester-0"].crash("OOMKilled")
    (repair,) = first_finding(diagnosis_of, namespace)["repairs"]
    deletions = [f"delete ingester-{number}" for number in (0, 2, 1)]
    assert outline(repair) == ["hold ingester", "edit ingester", *deletions, "resume ingester"]


# --- Helm -----------------------------------------------------------------------------------------


def test_known_chart_gets_the_limit_as_a_value(diagnosis_of):
    namespace, _ = consul_with_down(FIRST, chart="consul-helm")
    finding = first_finding(diagnosis_of, namespace)
    (repair,) = finding["repairs"]
    assert outline(repair)[:3] == ["hold demo-server", "helm upgrade", f"delete {FIRST}"]
    key, _, value = shlex.split(commands(repair)[1])[-1].partition("=")
    resources = {"limits": {"memory": "400Mi"}, "requests": {"cpu": "100m"}}
    assert (key, json.loads(value)) == ("server.resources", resources)
    assert '--reuse-values --version="${version:?}"' in commands(repair)[1]
    assert "CHART=hashicorp/consul" in " ".join(finding["advice"])


@pytest.mark.parametrize(("chart", "partition"), [("consul-helm", 3), ("consul-11.4.0_a", 0)])
def test_helm_runs_last_if_it_would_undo_the_hold(diagnosis_of, chart, partition):
    namespace, server = consul_with_down(FIRST, chart=chart)
    server.container["image"] = "bitnami/consul:1.21.4"
    server.spec["updateStrategy"] = {"rollingUpdate": {"partition": partition}}
    (repair,) = first_finding(diagnosis_of, namespace)["repairs"]
    assert outline(repair)[-2:] == ["resume demo-server", "helm upgrade"]
    assert ("--version=11.4.0+a" in commands(repair)[-1]) is not bool(partition)


@pytest.mark.parametrize(
    ("chart", "manager", "words"),
    [
        ("consul-0.1.0", "helm", "reports a conflict with Helm 4"),
        ("consul-helm", "argocd-controller", "which another tool applies"),
    ],
)
def test_unknown_or_rendered_chart_gets_no_helm_command(diagnosis_of, chart, manager, words):
    namespace, _ = consul_with_down(FIRST, chart=chart, manager=manager)
    finding = first_finding(diagnosis_of, namespace)
    assert "helm upgrade" not in outline(finding["repairs"][0])
    assert words in " ".join(finding["advice"])


def test_hostile_release_name_gets_no_helm_command(diagnosis_of):
    namespace, server = consul_with_down(FIRST, chart="consul-helm")
    server.metadata["annotations"]["meta.helm.sh/release-name"] = "--post-renderer=/bin/sh"
    assert "post-renderer" not in str(first_finding(diagnosis_of, namespace))


@pytest.mark.parametrize(
    ("editor", "undo"), [("", "helm rollback"), ("kubectl", "undo demo-server")]
)
def test_bad_change_is_undone_by_the_tool_that_made_it(diagnosis_of, editor, undo):
    namespace, server = consul_with_down(LAST, reason="Error", chart="consul-helm", upgraded=90)
    if editor:
        server.note_change(editor, 70)
    start_rollout(namespace, LAST)
    repair = first_finding(diagnosis_of, namespace)["repairs"][0]
    assert outline(repair) == [undo, f"delete {LAST}"]
    assert "controller-revision-hash=r2" in commands(repair)[1]


def test_rollback_is_held_if_a_running_server_has_the_change(diagnosis_of):
    namespace, _ = consul_with_down(MIDDLE, reason="Error", chart="consul-helm", upgraded=90)
    start_rollout(namespace, LAST, MIDDLE)
    assert outline(first_finding(diagnosis_of, namespace)["repairs"][0]) == [
        *("hold demo-server", "helm rollback", f"delete {MIDDLE}"),
        *(f"gate {LAST}", "resume demo-server"),
    ]


def test_one_rollback_covers_all_broken_workloads_of_a_release(diagnosis_of):
    namespace = loki_with_down(*ZONES, reason="Error")
    namespace.workloads["distributor"].install("loki-7.3.0", "distributor")
    namespace.pods["distributor-0"].crash()
    for name in ("distributor", *ZONES):
        namespace.workloads[name].note_change("helm", 90)
        start_rollout(namespace, f"{name}-0")
    first, second = diagnosis_of(namespace)["findings"]
    assert outline(first["repairs"][0]) == ["helm rollback", *(f"delete {z}-0" for z in ZONES)]
    # The new pod of the Deployment has another name, so only its rollout can be awaited.
    steps = commands(first["repairs"][0])
    assert steps[1].startswith("rollout status deployment/distributor ")
    assert steps[-1].endswith(f"=Ready --timeout=10m pod {ZONES[0]}-0 {ZONES[1]}-0")
    assert "rollback" not in str(second["repairs"])
    assert "above covers these pods" in second["advice"][0]


def test_pod_that_is_left_over_from_a_rollback_gets_no_second_one(diagnosis_of):
    namespace, server = consul_with_down(LAST, reason="Error", chart="consul-helm", upgraded=10)
    start_rollout(namespace, LAST)
    server.status.update(updateRevision="r1")
    finding = first_finding(diagnosis_of, namespace)
    assert "rollback" not in str(finding)
    assert f"{LAST} has an earlier template" in " ".join(finding["advice"])


def test_rollback_that_restarts_all_zones_at_once_is_only_a_warning(diagnosis_of):
    namespace = loki_with_down()
    for name in ("distributor", *ZONES):
        namespace.workloads[name].install("loki-7.3.0", name.partition("-")[0], upgraded=90)
        namespace.pods[f"{name}-0"].created = ago(80)
    namespace.pods["distributor-0"].crash()
    finding = first_finding(diagnosis_of, namespace)
    assert [outline(repair) for repair in finding["repairs"]] == [["manual"]]
    assert "rollback demo` would undo the latest upgrade, but" in " ".join(finding["advice"])


# --- a lost quorum --------------------------------------------------------------------------------


@pytest.mark.parametrize("has_shell", [True, False])
def test_peers_json_is_written_with_exec_if_the_image_has_a_shell(diagnosis_of, has_shell):
    namespace, server = consul_with_down(MIDDLE, LAST, reason="Error")
    if not has_shell:
        server.container.update(image="consul", command=[], args=["agent", "-config-dir=/config"])
        del server.container["readinessProbe"]
    diagnosis = diagnosis_of(namespace)
    assert causes(diagnosis) == ["crash-loop", "no-quorum"]
    steps = commands(diagnosis["findings"][1]["repairs"][-1])
    if has_shell:
        copy, write, restart, _ = map(shlex.split, steps)
        assert (copy[4], "kill -INT 1" in restart[-1]) == ("cp", True)
        assert json.loads(write[-2])[0]["address"] == f"{namespace.pods[FIRST].address}:8300"
    else:
        assert set(steps) == {"manual"}


@pytest.mark.parametrize("cause", ["rejoin-age", "oom-killed"])
def test_servers_whose_data_is_intact_get_no_peers_json(diagnosis_of, cause):
    reason = "OOMKilled" if cause == "oom-killed" else "Error"
    namespace, _ = consul_with_down(MIDDLE, LAST, reason=reason)
    for name in (MIDDLE, LAST) if cause == "rejoin-age" else ():
        namespace.pods[name].log = f'[ERROR] agent: error="{REFUSAL} server_rejoin_age_max"\n'
    diagnosis = diagnosis_of(namespace)
    pods, quorum, *_ = diagnosis["findings"]
    assert (pods["cause"], quorum["cause"], quorum["repairs"]) == (cause, "no-quorum", [])
    assert diagnosis["state"]["verdict"] == "down"
    if cause == "rejoin-age":
        assert str(pods["repairs"]).count("rm -f /data/server_metadata.json") == 2
        assert pods["repairs"][0]["risk"] == NOTHING_LOST
