"""The pods of the charts that do not gossip, cannot be read, or have unusual images."""

import pytest

from swimnomad.errors import ClusterRefusal
from tests.clusters.fake_apis import page
from tests.kubernetes.charts import consul, distributed_loki, loki, tempo
from tests.kubernetes.fake_cluster import Namespace, dskit_replies
from tests.kubernetes.test_rules import FAILED, causes, change_entry

pytestmark = pytest.mark.live
NO_MEMBERLIST = {"/memberlist": page("This instance doesn't use memberlist.")}
ACTIVE, INACTIVE = 2, 3


def loki_with_frontend():
    """Return a Loki whose `read` pods have the gossip port and label, but do not gossip."""
    namespace = loki()
    members = [pod for pod in namespace.members if pod.workload.name != "read"]
    namespace.replies = dict.fromkeys(namespace.pods, NO_MEMBERLIST) | dskit_replies(members)
    return namespace


def single_tempo(replicas=1):
    namespace = Namespace("tempo", 3200)
    namespace.add("StatefulSet", "tempo", replicas, "grafana/tempo:2.10.0")
    namespace.replies = dict.fromkeys(namespace.pods, NO_MEMBERLIST)
    return namespace


def tempo_3(partitions=((ACTIVE, "ingester-0"), (ACTIVE, "ingester-1"))):
    namespace = tempo()
    entries = [
        {"id": number, "state": state, "owner_ids": [owner]}
        for number, (state, owner) in enumerate(partitions)
    ]
    for replies in namespace.replies.values():
        replies["/live-store/ring"] = replies.pop("/ring")
        replies["/status/config"] = page("memberlist:\n  join_members: [ring]\n")
        replies["/partition-ring"] = {"partitions": entries}
    return namespace


def verdict_of(diagnosis):
    return diagnosis["state"]["verdict"]


@pytest.mark.parametrize("chart", [loki_with_frontend, single_tempo, tempo_3, distributed_loki])
def test_installation_is_healthy(diagnosis_of, chart):
    diagnosis = diagnosis_of(chart())
    assert verdict_of(diagnosis) == "healthy", diagnosis["state"]


def test_several_pods_of_which_none_gossips_are_not_healthy(diagnosis_of):
    assert verdict_of(diagnosis_of(single_tempo(replicas=2))) == "unknown"


def test_ingester_that_does_not_gossip_is_not_healthy(diagnosis_of):
    namespace = tempo()
    *others, loner = namespace.members
    namespace.replies = dskit_replies(others) | {loner.name: NO_MEMBERLIST}
    diagnosis = diagnosis_of(namespace)
    assert verdict_of(diagnosis) == "unknown"
    assert f"a ring entry of {loner.name}" in str(diagnosis["state"]["invariants"])


def test_like_leaves_out_the_components_that_do_not_gossip(likeness_of):
    nodes = likeness_of(loki_with_frontend()).cluster.nodes
    assert nodes == ("write-0", "write-1", "backend-0", "backend-1")


def test_like_refuses_a_process_that_does_not_gossip(likeness_of):
    with pytest.raises(ClusterRefusal, match="does not use memberlist"):
        likeness_of(single_tempo())


@pytest.mark.parametrize(
    ("chart", "ring"),
    [(tempo_3, "/live-store/ring"), (tempo_3, "/backend-worker/ring"), (loki, "/pattern/ring")],
)
def test_stale_entry_is_found_in_each_ring(diagnosis_of, chart, ring):
    namespace = chart()
    ghost = {"id": "ghost-9", "state": "UNHEALTHY", "address": "127.63.9.9:9095"}
    for replies in namespace.replies.values():
        replies[ring] = {"shards": [*replies.get(ring, {"shards": []})["shards"], ghost]}
    (finding,) = diagnosis_of(namespace)["findings"]
    assert (finding["cause"], finding["nodes"]) == ("stale-ring-entry", ["ghost-9"])
    assert f"{ring}?forget=ghost-9" in str(finding["repairs"])


@pytest.mark.parametrize(
    ("partitions", "verdict"),
    [
        ([(ACTIVE, "ingester-0"), (ACTIVE, "ingester-9")], "degraded"),
        ([(ACTIVE, "ingester-0"), (INACTIVE, "ingester-9")], "healthy"),
        ([(INACTIVE, "ingester-0")], "down"),
    ],
)
def test_each_active_partition_needs_a_healthy_owner(diagnosis_of, partitions, verdict):
    diagnosis = diagnosis_of(tempo_3(partitions))
    assert verdict_of(diagnosis) == verdict
    assert set(causes(diagnosis)) <= {"unconsumed-partition"}


@pytest.mark.parametrize(("status", "verdict"), [(1, "healthy"), (FAILED, "degraded")])
def test_unreadable_client_is_judged_by_the_servers(kubectl, swimnomad, status, verdict):
    namespace = consul(has_clients=True)
    change_entry(namespace, "machine-1", Status=status)
    kubectl.serve(namespace)
    (kubectl.directory / "port-forward/pod/demo-client-1:8500").unlink()
    state = swimnomad("diagnose", "--attach", "k8s:prod", "--json", "-").json()["state"]
    assert state["verdict"] == verdict
    assert ("member list of machine-1" in str(state["blind_spots"])) is (verdict == "healthy")


@pytest.mark.parametrize(("chart", "product"), [(loki, "dskit"), (tempo, "tempo")])
def test_bitnami_image_of_dskit_is_recognised(likeness_of, chart, product):
    namespace = chart()
    for workload in namespace.workloads.values():
        image = workload.container["image"]
        workload.container["image"] = image.replace("grafana/", "bitnami/grafana-")
    assert likeness_of(namespace).cluster.product == product


@pytest.mark.parametrize("repository", ["bitnami", "mirror:5000/bitnamilegacy"])
def test_bitnami_consul_is_configured_by_its_variables(likeness_of, repository):
    namespace = consul()
    server = namespace.workloads["demo-server"]
    server.container.update(image=f"{repository}/consul:1.21.4-debian-12-r1", command=[])
    variables = {"CONSUL_RETRY_JOIN": "demo-server", "CONSUL_SERF_LAN_PORT_NUMBER": "9301"}
    server.container["env"] = [{"name": name, "value": value} for name, value in variables.items()]
    workload = likeness_of(namespace).rolled.workload
    assert (workload.is_server, workload.gossip_port) == (True, 9301)
    assert [service.name for service in workload.join_services] == ["demo-server"]


@pytest.mark.parametrize(
    ("image", "has_ports", "target", "is_found"),
    [
        ("corp/traces:1", True, "k8s:prod", True),
        ("corp/traces:1", False, "k8s:prod", False),
        ("corp/traces:1", False, "k8s:prod/ingester", True),
        ("corp/loki:1", True, "k8s:prod", False),
        ("corp/loki:1", True, "k8s:prod/ingester", True),
    ],
)
def test_program_overrides_recognition(kubectl, swimnomad, image, has_ports, target, is_found):
    namespace = tempo()
    for name in ("distributor", "ingester", "query-frontend"):
        namespace.workloads[name].container["image"] = image
        if not has_ports:
            namespace.workloads[name].container["ports"] = []
    kubectl.serve(namespace)
    outcome = swimnomad("diagnose", "--attach", target, "--program", "tempo", "--json", "-")
    if is_found:
        assert outcome.json()["state"]["product"] == "tempo"
    else:
        assert "no pod in the namespace prod was recognised as Tempo" in outcome.err
