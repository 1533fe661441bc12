"""The Kubernetes manifests match the API schemas and are consistent with each other."""

from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

import kubernetes_validate
import pytest
import yaml

from swimnomad.nomad.config.load import load_config

MANIFESTS = Path(__file__).resolve().parents[2] / "deploy" / "kubernetes"
VERSIONS = ("1.25", "1.34")
"""The oldest Kubernetes version that supports all these resources, and a recent one."""

OBJECTS = [
    (path.name, one)
    for path in sorted(MANIFESTS.glob("*.yaml"))
    for one in yaml.safe_load_all(path.read_text())
]


def of_kind(*kinds: str) -> list[dict[str, Any]]:
    return [one for _, one in OBJECTS if one["kind"] in kinds]


def named(kind: str, name: str) -> dict[str, Any]:
    (found,) = [one for one in of_kind(kind) if one["metadata"]["name"] == name]
    return found


WORKLOADS = of_kind("StatefulSet", "Deployment")


def pods_of(selector: Mapping[str, str]) -> list[dict[str, Any]]:
    """Return the pod templates that match a selector."""
    templates = [workload["spec"]["template"] for workload in WORKLOADS]
    return [one for one in templates if selector.items() <= one["metadata"]["labels"].items()]


def ports_of(template: Mapping[str, Any]) -> dict[str, tuple[int, str]]:
    return {
        port["name"]: (port["containerPort"], port.get("protocol", "TCP"))
        for container in template["spec"]["containers"]
        for port in container["ports"]
    }


@pytest.mark.parametrize("version", VERSIONS)
@pytest.mark.parametrize(
    ("file", "one"), OBJECTS, ids=lambda value: value["kind"] if isinstance(value, dict) else value
)
def test_objects_match_kubernetes_schemas(file: str, one: dict[str, Any], version: str) -> None:
    kubernetes_validate.validate(one, version, strict=True)


def test_workloads_select_only_their_own_pods() -> None:
    for workload in WORKLOADS:
        selector = workload["spec"]["selector"]["matchLabels"]
        assert pods_of(selector) == [workload["spec"]["template"]]


def test_services_select_pods_that_expose_their_ports() -> None:
    for service in of_kind("Service"):
        (template,) = pods_of(service["spec"]["selector"])
        ports = ports_of(template)
        for port in service["spec"]["ports"]:
            assert ports[port["targetPort"]] == (port["port"], port.get("protocol", "TCP"))


def test_budgets_and_policies_select_existing_pods() -> None:
    (budget,) = of_kind("PodDisruptionBudget")
    (policy,) = of_kind("NetworkPolicy")
    (template,) = pods_of(budget["spec"]["selector"]["matchLabels"])
    assert pods_of(policy["spec"]["podSelector"]["matchLabels"]) == pods_of({})
    assert all(rule["from"] for rule in policy["spec"]["ingress"])
    ports = ports_of(template)
    opened = {port["port"] for rule in policy["spec"]["ingress"] for port in rule["ports"]}
    assert opened == set(ports)
    (servers,) = of_kind("StatefulSet")
    assert budget["spec"]["maxUnavailable"] <= (servers["spec"]["replicas"] - 1) // 2


def test_probes_and_mounts_refer_to_existing_ports_and_volumes() -> None:
    for workload in WORKLOADS:
        spec = workload["spec"]["template"]["spec"]
        volumes = {volume["name"] for volume in spec["volumes"]}
        claims = workload["spec"].get("volumeClaimTemplates", [])
        volumes |= {claim["metadata"]["name"] for claim in claims}
        (container,) = spec["containers"]
        assert {mount["name"] for mount in container["volumeMounts"]} == volumes
        for probe in ("readinessProbe", "livenessProbe"):
            asked = container[probe].get("httpGet") or container[probe]["tcpSocket"]
            assert asked["port"] in ports_of(workload["spec"]["template"])
        assert "/v1/agent/health" in container["readinessProbe"]["httpGet"]["path"]


def test_containers_cannot_run_as_root() -> None:
    for workload in WORKLOADS:
        spec = workload["spec"]["template"]["spec"]
        assert spec["securityContext"]["runAsNonRoot"]
        assert spec["securityContext"]["runAsUser"] > 0
        (container,) = spec["containers"]
        assert not container["securityContext"]["allowPrivilegeEscalation"]
        assert container["securityContext"]["capabilities"] == {"drop": ["ALL"]}


def configurations() -> Iterator[tuple[dict[str, Any], dict[str, Any], str]]:
    """Return each workload with its container and agent configuration text."""
    for workload in WORKLOADS:
        spec = workload["spec"]["template"]["spec"]
        (volume,) = [one for one in spec["volumes"] if one["name"] == "config"]
        sources = volume["projected"]["sources"] if "projected" in volume else [volume]
        name = sources[0]["configMap"]["name"]
        yield workload, spec["containers"][0], named("ConfigMap", name)["data"]["agent.hcl"]


def test_agent_configurations_are_valid(tmp_path: Path) -> None:
    for workload, container, text in configurations():
        assert container["args"][:2] == ["agent", "--config"]
        # Mimic a mounted ConfigMap: symlinks into a directory that is swapped atomically.
        folder = tmp_path / workload["kind"]
        (folder / "..data").mkdir(parents=True)
        (folder / "..data" / "agent.hcl").write_text(text.replace("eth0", "lo"))
        (folder / "agent.hcl").symlink_to("..data/agent.hcl")
        config = load_config([str(folder)], {}).config
        mounts = [mount["mountPath"] for mount in container["volumeMounts"]]
        assert config.data_dir in mounts
        assert not config.http.allow_remote_keyring
        ports = {port for port, _ in ports_of(workload["spec"]["template"]).values()}
        if config.server.enabled:
            assert ports == {config.ports.http, config.ports.rpc, config.ports.serf}
            assert config.server.bootstrap_expect == workload["spec"]["replicas"]
            names = config.server.joining.retry_join
            service = named("Service", workload["spec"]["serviceName"])
        else:
            names = config.client.servers
            service = named("Service", names[0])
        # One DNS name covers all servers, even before a leader is elected.
        assert names == (service["metadata"]["name"],)
        assert service["spec"]["clusterIP"] == "None"
        assert service["spec"]["publishNotReadyAddresses"]
