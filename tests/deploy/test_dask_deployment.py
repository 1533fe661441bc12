"""The Kubernetes and Compose deployments of a Dask cluster."""

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import kubernetes_validate
import pytest
import yaml

from tests.deploy.test_kubernetes import VERSIONS

FOLDER = Path(__file__).resolve().parents[2] / "deploy" / "dask"
OBJECTS: list[dict[str, Any]] = [*yaml.safe_load_all((FOLDER / "kubernetes.yaml").read_text())]
SERVICES: dict[str, Any] = yaml.safe_load((FOLDER / "compose.yaml").read_text())["services"]
PODS = [one["spec"]["template"] for one in OBJECTS if one["kind"] == "Deployment"]


@pytest.mark.parametrize("version", VERSIONS)
@pytest.mark.parametrize("one", OBJECTS, ids=lambda one: one["metadata"]["name"] + one["kind"])
def test_objects_match_kubernetes_schemas(one: dict[str, Any], version: str) -> None:
    kubernetes_validate.validate(one, version, strict=True)


def command_lines() -> Iterator[tuple[list[str], list[str]]]:
    for pod in PODS:
        (container,) = pod["spec"]["containers"]
        yield container["command"], container["args"]
    for service in SERVICES.values():
        yield service["entrypoint"], service["command"]


@pytest.mark.slow
def test_dask_accepts_the_command_lines() -> None:
    from distributed.cli import dask_scheduler, dask_worker  # slow import

    commands = {"scheduler": dask_scheduler.main, "worker": dask_worker.main}
    found = []
    for program, (name, *words) in command_lines():
        assert program == ["tini", "--", "dask"]
        context = commands[name].make_context(name, list(words))
        if name == "worker":
            found.append((context.params["scheduler"], context.params["nthreads"]))
        else:
            assert context.params["port"] == "8786"
    assert found == [("tcp://swimnomad-dask:8786", 1), ("tcp://scheduler:8786", 1)]


def test_scheduler_is_reachable_only_by_workers() -> None:
    service, policy = OBJECTS[:2]
    assert service["metadata"]["name"] == "swimnomad-dask"
    selected = service["spec"]["selector"].items()
    (pod,) = [pod for pod in PODS if selected <= pod["metadata"]["labels"].items()]
    (port,) = pod["spec"]["containers"][0]["ports"]
    assert (port["name"], port["containerPort"]) == ("dask", 8786)
    guarded = policy["spec"]["podSelector"]["matchLabels"].items()
    assert all(guarded <= pod["metadata"]["labels"].items() for pod in PODS)
    (rule,) = policy["spec"]["ingress"]
    assert len(rule["from"]) == 2


def test_containers_cannot_run_as_root() -> None:
    for pod in PODS:
        assert pod["spec"]["securityContext"]["runAsNonRoot"]
        (container,) = pod["spec"]["containers"]
        assert not container["securityContext"]["allowPrivilegeEscalation"]
        assert container["securityContext"]["capabilities"] == {"drop": ["ALL"]}
