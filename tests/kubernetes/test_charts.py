"""What is read from the official charts, and from variations of them."""

from functools import partial

import msgspec
import pytest

from swimnomad.clusters.kubernetes.objects import Pod
from swimnomad.clusters.kubernetes.programs import find_program
from swimnomad.errors import ClusterRefusal
from swimnomad.scenario.steps.rollout import RolloutStep
from tests.clusters.fake_apis import page
from tests.kubernetes.charts import (
    alertmanager,
    consul,
    distributed_loki,
    from_field,
    loki,
    mimir,
    tempo,
    zoned_mimir,
)
from tests.kubernetes.fake_cluster import TEMPO_CONFIG

pytestmark = pytest.mark.live
consul_with_clients = partial(consul, has_clients=True)
NEW_MEMBER = {"name": "new", "data": "empty", "ready_after": 35}
INGESTER = {"data": "empty", "ready": "ring", "ready_after": 35}
AWAITS_LEADER = {"ready": "leader", "ready_after": 6.5}


@pytest.mark.parametrize("chart", [consul_with_clients, loki, mimir, tempo, alertmanager])
def test_default_installation_has_no_finding(diagnosis_of, chart):
    diagnosis = diagnosis_of(chart())
    assert diagnosis["findings"] == []
    assert diagnosis["state"]["healthy"], diagnosis["state"]
    assert "Could not read" not in str(diagnosis)


@pytest.mark.parametrize(
    ("chart", "product", "port", "service", "settings"),
    [
        (consul_with_clients, "consul", 8301, "demo-server", {"min_quorum": 2}),
        (loki, "dskit", 7946, "ring", {"reconnect_interval": 90}),
        (mimir, "mimir", 7946, "ring", {"compression": False}),
        (tempo, "tempo", 7946, "ring", {"tcp_timeout": 10}),
        (alertmanager, "alertmanager", 9094, "operated", {"reconnect_timeout": 300}),
    ],
)
def test_members_and_settings_are_found(likeness_of, chart, product, port, service, settings):
    namespace = chart()
    likeness = likeness_of(namespace)
    assert likeness.cluster.product == product
    assert set(likeness.cluster.nodes) == {pod.name for pod in namespace.members}
    assert likeness.cluster.overrides.items() >= settings.items()
    for workload in likeness.rolled.namespace.workloads:
        assert (workload.container, workload.gossip_port, workload.other_joins) == ("app", port, ())
        assert [join.name for join in workload.join_services] == [service]


@pytest.mark.parametrize(
    ("chart", "selected", "rolled", "order", "arguments"),
    [
        (consul_with_clients, "", "demo-server", "210", AWAITS_LEADER),
        (
            consul_with_clients,
            "demo-client",
            "demo-client",
            "012",
            {**AWAITS_LEADER, "grace": 10, "data": "empty"},
        ),
        (loki, "", "write", "10", {**INGESTER, "grace": 300}),
        (loki, "deployment/read", "read", "01", NEW_MEMBER),
        (
            mimir,
            "ingester-zone-a",
            "ingester-zone-a",
            "01",
            {**INGESTER, "grace": 1200, "batch": 2},
        ),
        (mimir, "distributor", "distributor", "012", {**NEW_MEMBER, "surge": True}),
        (tempo, "", "ingester", "210", INGESTER),
        (alertmanager, "", "main", "210", {"grace": 120, "ready_after": 5.5}),
    ],
)
def test_rollout_follows_the_workload(likeness_of, chart, selected, rolled, order, arguments):
    target = tuple(f"{rolled}-{ordinal}" for ordinal in order)
    expected = RolloutStep(target=target, how="leave", address="new", **arguments)
    assert likeness_of(chart(), selected).rollout == expected


@pytest.mark.parametrize(("selected", "zones"), [("", "abc"), ("ingester-zone-b", "b")])
def test_zones_without_an_operator_restart_together(likeness_of, selected, zones):
    rollout = likeness_of(distributed_loki(replicas=2), selected).rollout
    pods = tuple(f"ingester-zone-{zone}-{ordinal}" for ordinal in (1, 0) for zone in zones)
    assert (rollout.target, rollout.batch) == (pods, len(zones))


def test_operator_rolls_the_zones_of_mimir_in_turn_and_safely(kubectl, swimnomad):
    kubectl.serve(zoned_mimir())
    outcome = swimnomad("run", "rollout", "--like", "k8s:prod", "--seeds", "1..2", "--jobs", "1")
    text = " ".join((outcome.err + outcome.out).split())
    assert outcome.status == 0, text
    assert "with 6 ingesters in 3 zones" in text
    assert "have the settings of ingester-zone-a-0" in text
    assert "The rollout was safe in both runs" in text


def test_rollout_of_two_ingesters_among_other_members_fails(kubectl, swimnomad):
    kubectl.serve(loki())
    outcome = swimnomad("run", "rollout", "--like", "k8s:prod", "--seeds", "1..2", "--jobs", "1")
    text = " ".join((outcome.err + outcome.out).split())
    assert outcome.status == 1
    assert "with 2 ingesters" in text
    assert "The rollout was unsafe in both runs" in text
    assert "No harm" not in text


def test_rollout_of_a_single_server_shows_its_outage(kubectl, swimnomad):
    namespace = consul()
    namespace.workloads["demo-server"].spec["replicas"] = 1
    kubectl.serve_objects(namespace)
    result = swimnomad("run", "rollout", "--like", "k8s:prod", "--json", "-").json()
    assert result["write_outage_s"] > 5


def test_copied_extra_config_is_read(likeness_of):
    namespace = consul(ports={"serf_lan": 9301, "server": 9300}, performance={"raft_multiplier": 1})
    namespace.workloads["demo-server"].container["command"][-1] += " -config-dir=/extra"
    likeness = likeness_of(namespace)
    assert likeness.cluster.overrides["raft_multiplier"] == 1
    assert likeness.rolled.workload.gossip_port == 9301
    assert likeness.rolled.workload.is_server


def test_configuration_in_a_secret_is_named_as_assumed(likeness_of):
    namespace = consul()
    namespace.workloads["demo-server"].mount("/config", secret={"secretName": "config"})
    likeness = likeness_of(namespace)
    assert likeness.cluster.raft
    assert "Could not read the settings in /config" in " ".join(likeness.notes)
    assert "Assumed that the data outlasts a pod" in " ".join(likeness.rollout_notes)


def test_variables_from_a_config_map_are_expanded(likeness_of):
    namespace = alertmanager()
    namespace.config_maps["tuning"] = {"INTERVAL": "3s"}
    container = namespace.workloads["main"].container
    container["envFrom"] = [{"prefix": "MY_", "configMapRef": {"name": "tuning"}}]
    container["args"].append("--cluster.probe-interval=$(MY_INTERVAL)")
    assert likeness_of(namespace).cluster.overrides["probe_interval"] == 3


@pytest.mark.parametrize(
    ("version", "pause", "poll"),
    [("v1.33.5-eks-1", 0, 0), ("v1.34.0", 20, 20), ("v1.36.1", 20, 0), ("", 0, 0)],
)
def test_pause_of_parallel_statefulset_depends_on_the_version(likeness_of, version, pause, poll):
    namespace = consul()
    namespace.version = version
    namespace.workloads["demo-server"].spec["minReadySeconds"] = 20
    rollout = likeness_of(namespace).rollout
    assert (rollout.pause, rollout.poll) == (pause, poll)


@pytest.mark.parametrize(
    ("strategy", "pods", "batch", "note"),
    [
        ({"rollingUpdate": {"partition": 1, "maxUnavailable": "70%"}}, 2, 2, "spares 1 pod"),
        ({"rollingUpdate": {"partition": 3}}, 3, 1, "is lowered to 0"),
        ({"type": "OnDelete"}, 3, 1, "you delete the pods"),
        ({"type": "Recreate"}, 3, 3, "3 pods at a time"),
    ],
)
def test_strategy_sets_the_pods_and_the_batch_size(likeness_of, strategy, pods, batch, note):
    namespace = consul()
    namespace.workloads["demo-server"].spec["updateStrategy"] = strategy
    likeness = likeness_of(namespace)
    assert (len(likeness.rollout.target), likeness.rollout.batch) == (pods, batch)
    assert note in " ".join(likeness.rollout_notes)


@pytest.mark.parametrize(
    ("script", "expected"),
    [
        ("consul leave; sleep 10", ("leave", 30, 0)),
        ("sleep 10; consul leave", ("leave", 20, 10)),
        ("sleep 99", ("kill", 0, 30)),
        ("consul logout", ("kill", 30, 0)),
    ],
)
def test_pre_stop_hook_leaves_or_delays(likeness_of, script, expected):
    namespace = consul()
    container = namespace.workloads["demo-server"].container
    container["command"][-1] += " -hcl='leave_on_terminate = false'"
    container["lifecycle"] = {"preStop": {"exec": {"command": ["sh", "-c", script]}}}
    rollout = likeness_of(namespace).rollout
    assert (rollout.how, rollout.grace, rollout.pause) == expected


def test_pod_that_advertises_its_host_keeps_its_address(likeness_of):
    namespace = consul()
    namespace.workloads["demo-server"].container["env"][0] = from_field("SELF", "status.hostIP")
    assert likeness_of(namespace).rollout.address == "same"


def test_alertmanager_without_a_peer_name_gets_a_new_one(likeness_of):
    namespace = alertmanager()
    namespace.workloads["main"].container["args"].pop()
    assert likeness_of(namespace).rollout.name == "new"


def test_dskit_without_random_names_keeps_its_name(likeness_of):
    namespace = tempo()
    for replies in namespace.replies.values():
        replies["/status/config"] = page(f"{TEMPO_CONFIG}  randomize_node_name: false\n")
    likeness = likeness_of(namespace)
    assert likeness.rollout.name == "same"
    assert likeness.cluster.overrides["randomize_node_name"] is False


def test_rollout_of_a_component_that_does_not_gossip_is_refused(likeness_of):
    with pytest.raises(ClusterRefusal, match="query-frontend has no pod that gossips"):
        likeness_of(tempo(), "query-frontend")


@pytest.mark.parametrize(
    ("image", "command", "arguments", "product"),
    [
        ("registry:5000/consul@sha256:00", [], ["agent"], "consul"),
        ("custom", [], ["consul", "agent"], "consul"),
        ("custom", ["tini", "-g", "--", "gosu", "app", "nomad"], ["agent"], "nomad"),
        ("custom", ["bash", "-e", "-c"], ["cd /; exec env A=1 /bin/loki"], "dskit"),
        ("custom", ["python3", "-m", "swimnomad", "agent"], [], "swimnomad"),
        ("custom", [], ["-memberlist.join=ring"], "dskit"),
        ("mimir", [], ["-target", "alertmanager"], "mimir"),
        ("tempo", [], ["-config.file", "/t.yaml", "-memberlist.join=ring"], "tempo"),
        ("busybox", ["sh", "-c"], ["chown -R 1000 /var/loki && sleep 1d"], None),
        ("proxy", [], ["--upstream", "alertmanager"], None),
        ("consul", ["sh", "-c"], ["echo consul agent 'unclosed"], None),
        ("", [""], [], None),
    ],
)
def test_product_is_the_program_and_not_an_argument(image, command, arguments, product):
    container = {"name": "app", "image": image, "command": command, "args": arguments}
    program = find_program(msgspec.convert({"spec": {"containers": [container]}}, Pod), "prod", {})
    assert (program.product.name if program else None) == product
