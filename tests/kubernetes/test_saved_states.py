"""The rules on states that were saved from a real Kubernetes, and the translation of repairs.

`reproduce/kubernetes/faults.py` produces the files. Each has the commands that repaired it.
"""

import json
import shlex
from datetime import datetime
from pathlib import Path
from urllib.parse import urlsplit

import pytest
from msgspec.structs import replace

from reproduce.kubernetes.faults import FAULTS
from swimnomad.clusters.state.namespace import JoinService, NamespaceFacts, PodFacts, WorkloadFacts
from swimnomad.clusters.state.saved import load_state
from swimnomad.errors import ConfigError
from swimnomad.products.catalog import BY_NAME
from swimnomad.products.state.views import NodeView, Peer
from swimnomad.tools.diagnose.diagnosis import diagnose, diagnose_logs
from swimnomad.tools.diagnose.page import diagnosis_page
from swimnomad.tools.diagnose.state.assessment import assess
from swimnomad.tools.diagnose.state.commands import ImpossibleStep
from swimnomad.tools.diagnose.state.kubernetes.commands import Kubectl
from swimnomad.tools.diagnose.state.model.cluster import Cluster
from swimnomad.tools.diagnose.state.model.node import Node, Raft

SAVED = sorted((Path(__file__).parent / "states").glob("*.json"))
FROM_HOSTS = Path(__file__).parents[1] / "tools" / "diagnose" / "states"
WORKLOAD = WorkloadFacts(resource="statefulset/n", container="app", replicas=1)
SERVERS = replace(WORKLOAD, is_server=True)
VOLATILE = replace(SERVERS, volatile_data="the emptyDir volume data")
DELETION = [
    "delete pod n-0 --wait=false",
    "(while terminating=$(kubectl -n prod get pod n-0 --ignore-not-found"
    " '--output=jsonpath={..deletionTimestamp}') || exit;"
    ' [ -n "$terminating" ]; do sleep 1; done)',
]


@pytest.mark.parametrize("path", SAVED, ids=lambda path: path.stem)
def test_saved_state_gives_the_commands_that_repaired_it(path):
    fault, diagnosis = FAULTS[path.stem], diagnose(path)
    first = json.loads(diagnosis.to_json())["findings"][0]
    assert first["cause"] == fault.cause
    repair = next(repair for repair in first["repairs"] if fault.condition in repair["condition"])
    assert [step["command"] for step in repair["steps"]] == json.loads(path.read_text())["executed"]
    assert "kubectl" in diagnosis_page(diagnosis)


def test_format_1_still_loads(tmp_path):
    document = {"swimnomad_cluster_state": 1, "product": "consul"}
    document["readings"] = [{"time": 1e9, "views": [{"name": "n1"}]}]
    (tmp_path / "state.json").write_text(json.dumps(document))
    assert load_state(tmp_path / "state.json").kubernetes is None


def test_pod_without_a_workload_is_rejected(tmp_path):
    document = json.loads(SAVED[0].read_text())
    document["kubernetes"]["workloads"] = []
    (tmp_path / "state.json").write_text(json.dumps(document))
    with pytest.raises(ConfigError, match="a pod has no workload"):
        load_state(tmp_path / "state.json")


def namespace_of(addresses, *workloads):
    pods = tuple(
        PodFacts(
            name=f"n-{ordinal}", workload=workloads[0].resource, address=address, is_running=True
        )
        for ordinal, address in enumerate(addresses)
    )
    return NamespaceFacts(context="", name="prod", time=1e9, pods=pods, workloads=workloads)


def findings_in_pods(path, workload):
    """Assess a state from ordinary hosts as if each node that answers were a pod."""
    state = load_state(path)
    views = (view for view in state.readings[-1].views if view.has_answered)
    objects = namespace_of([urlsplit(view.url).hostname for view in views], workload)
    return assess(replace(state, kubernetes=objects)).findings


def test_logs_after_a_rollout_show_no_name_conflict_and_no_outage():
    """These are the logs of real Nomad's new pods. Its longest write outage was 6.82 s."""
    logs = Path(__file__).with_name("nomad-rollout.tar.gz")
    objects = namespace_of(["10.244.0.35"], SERVERS)
    created = datetime.fromisoformat("2026-12-29T04:28:36Z").timestamp()
    objects = replace(objects, pods=(replace(objects.pods[0], created=created),))
    state = replace(
        load_state(FROM_HOSTS / "nomad" / "healthy" / "healthy.json"), kubernetes=objects
    )
    diagnosis = diagnose_logs([logs], state)
    (found,) = diagnosis.findings
    assert (found.cause, len(found.nodes), found.impact) == ("address-change", 3, None)
    assert "The logs of replaced pods are gone" in " ".join(diagnosis.notes)


def test_every_repair_becomes_kubectl_without_a_shell_or_is_manual():
    verbs = set()
    for path in FROM_HOSTS.rglob("*.json"):
        repairs = [repair for cause in findings_in_pods(path, SERVERS) for repair in cause.repairs]
        for step in (
            step for repair in repairs for step in repair.steps if step.action != "manual"
        ):
            command = step.command.removeprefix("(for try in $(seq 200); do ")
            command = command.removeprefix("(while terminating=$(")
            assert command.startswith("kubectl -n prod "), path
            verb, *arguments = shlex.split(command)[3:]
            verbs.add(verb)
            if verb == "exec":
                assert arguments[3] == json.loads(path.read_text())["product"], path
                assert "//127.0.0.1:" in step.command, path
                assert not arguments[-1].startswith("@"), path
    assert verbs == {"exec", "scale", "delete", "get", "create"}


def test_join_service_of_a_split_cluster_gets_no_repair():
    workload = replace(SERVERS, join_services=(JoinService(name="typo", exists=False),))
    split, join = findings_in_pods(
        FROM_HOSTS / "consul" / "degraded" / "two-clusters.json", workload
    )
    assert (split.cause, join.cause, join.repairs) == ("split-cluster", "join-service", ())
    assert "kubectl cannot keep a pod's process stopped" in " ".join(split.advice)


def kubectl_for(*workloads):
    """Return the renderer for three voters, of which only n-0 has a pod, and their nodes."""
    names = ["n-0", "n-1", "b-0", "n-9", "n-10", "a-client"]
    peers = tuple(Peer(name) for name in names[:3])
    nodes = {
        name: Node(key=key, name=name, host=name, is_server=key < 3, raft_address=name)
        for key, name in enumerate(names)
    }
    view = NodeView(url="http://127.63.0.1:3100")
    nodes["n-0"] = replace(nodes["n-0"], view=view, raft=Raft(peers=peers))
    objects = namespace_of(["127.63.0.1"], *workloads)
    by_key = {node.key: node for node in nodes.values()}
    return Kubectl(Cluster(BY_NAME["consul"], by_key, time=1e9, objects=objects)), nodes


def commands(steps):
    return [step.command.removeprefix("kubectl -n prod ") or step.action for step in steps]


@pytest.mark.parametrize(
    ("names", "workloads", "expected"),
    [
        (["n-10", "n-9"], [WORKLOAD], ["scale statefulset/n --replicas=11"]),
        (["n-1"], [SERVERS], ["scale statefulset/n --replicas=3"]),
        (
            ["b-0"],
            [SERVERS, replace(SERVERS, resource="statefulset/b", replicas=0)],
            ["scale statefulset/b --replicas=1"],
        ),
        (["a-client"], [SERVERS], ["manual"]),
    ],
)
def test_start_scales_only_the_statefulset_that_has_the_data(names, workloads, expected):
    kubectl, nodes = kubectl_for(*workloads)
    assert commands(kubectl.bring_back([nodes[name] for name in names])) == expected


@pytest.mark.parametrize(("name", "workload"), [("n-1", VOLATILE), ("n-0", SERVERS)])
def test_start_is_impossible_if_the_data_is_lost_or_the_pod_runs(name, workload):
    kubectl, nodes = kubectl_for(workload)
    with pytest.raises(ImpossibleStep):
        list(kubectl.bring_back([nodes[name]]))


@pytest.mark.parametrize(
    ("workload", "expected", "risk"),
    [
        (WORKLOAD, DELETION, "loses what is not on a persistent volume"),
        (VOLATILE, DELETION, "loses its Raft data"),
        (replace(WORKLOAD, resource="pod/n-0"), ["manual"], "loses what"),
    ],
)
def test_restart_deletes_only_a_pod_that_returns_and_says_what_is_lost(workload, expected, risk):
    kubectl, nodes = kubectl_for(workload)
    assert commands(kubectl.restart(nodes["n-0"])) == expected
    assert risk in " ".join(kubectl.risks)


def test_hostile_ring_id_stays_one_parameter():
    kubectl, nodes = kubectl_for(WORKLOAD)
    (command,) = commands([kubectl.post(nodes["n-0"], "/ring", "forget", "a'; b&c")])
    path = "/api/v1/namespaces/prod/pods/n-0:3100/proxy/ring?forget=a%27%3B+b%26c"
    assert shlex.split(command) == ["create", "--raw", path, "-f", "/dev/null"]
