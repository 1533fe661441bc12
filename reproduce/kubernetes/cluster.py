"""Images, and clusters of real programs, in the Kubernetes of `scripts/with_kubernetes.sh`."""

import hashlib
import io
import json
import os
import platform
import re
import secrets
import shutil
import subprocess
import sys
import tarfile
import time  # noqa: TID251 - real programs
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any, Literal, Self

import httpx
import yaml

from reproduce.testbed import PROGRAMS
from swimnomad.products.catalog import product_named

ROOT = Path(__file__).resolve().parents[2]
DIRECTORY_VARIABLE = "SWIMNOMAD_KUBERNETES"
WAIT_TIME, POLL_INTERVAL = 300.0, 2.0
_ARCHITECTURES = {"x86_64": "amd64", "aarch64": "arm64"}
_SHELL_TOOLS = ("sh", "cp", "rm", "dd", "seq", "sleep", "grep", "curl", "nc")
Manifest = dict[str, Any]


def kubectl(*arguments: str, text: str = "") -> str:
    """Run kubectl as the administrator, with `text` as its input, and return its output."""
    return _run(["kubectl", f"--kubeconfig={_directory() / 'kubeconfig'}", *arguments], text)


def _directory() -> Path:
    """Return the directory of our own Kubernetes. No other is ever contacted."""
    return Path(os.environ[DIRECTORY_VARIABLE])


def _on_workstation(kubeconfig: Path, *command: str) -> list[str]:
    return ["ip", "netns", "exec", "workstation", "env", f"KUBECONFIG={kubeconfig}", *command]


def _run(command: list[str], text: str = "") -> str:
    done = subprocess.run(command, input=text, capture_output=True, text=True, check=False)
    if done.returncode:
        raise RuntimeError(f"{' '.join(command)}: {done.stdout}{done.stderr}")
    return done.stdout


def import_images(*products: str) -> None:
    """Create `test/PRODUCT:1` for each product, with its program and no shell."""
    _import_program("pause", "sleep", "infinity")
    for product in products:
        # The printed repairs test the links between Consul's servers with nc.
        _import_program(product, PROGRAMS[product], tools=["nc"] if product == "consul" else [])
    if "consul" in products:
        _import_program("consul-with-shell", "consul", tools=_SHELL_TOOLS)


def _layer_with(*programs: str) -> bytes:
    """Return a file system with some programs and their libraries."""
    paths: dict[str, str] = {}
    for program in programs:
        path = shutil.which(program)
        assert path is not None, f"{program} is not on PATH"
        linked = subprocess.run(["ldd", path], capture_output=True, text=True, check=False).stdout
        paths[f"bin/{program}"] = path
        paths |= {os.path.normpath(one).lstrip("/"): one for one in re.findall(r"/\S+", linked)}
    layer = io.BytesIO()
    with tarfile.open(fileobj=layer, mode="w", dereference=True) as files:
        files.add("/tmp", "tmp", recursive=False)
        for name, path in paths.items():
            files.add(path, name)
    return layer.getvalue()


def _import_program(name: str, program: str, *arguments: str, tools: Sequence[str] = ()) -> None:
    if (archive := _directory() / f"{name}.tar").exists():
        return
    layer = _layer_with(program, *tools)
    digest = hashlib.sha256(layer).hexdigest()
    config = {
        "os": "linux",
        "architecture": _ARCHITECTURES[platform.machine()],
        "config": {
            "Entrypoint": [program, *arguments],
            "Env": ["PATH=/bin", "CHECKPOINT_DISABLE=1"],
        },
        "rootfs": {"type": "layers", "diff_ids": [f"sha256:{digest}"]},
    }
    index = [{"Config": "config.json", "Layers": ["layer.tar"], "RepoTags": [f"test/{name}:1"]}]
    contents = {"config.json": json.dumps(config).encode(), "layer.tar": layer}
    with tarfile.open(archive, "w") as image:
        for member, data in {"manifest.json": json.dumps(index).encode(), **contents}.items():
            header = tarfile.TarInfo(member)
            header.size = len(data)
            image.addfile(header, io.BytesIO(data))
    import_archive(archive)


def import_archive(archive: Path) -> None:
    """Import an image in the format of `docker save`."""
    _run(["ctr", "--namespace", "k8s.io", "images", "import", str(archive)])


def wait_until(condition: Callable[[], object], seconds: float = WAIT_TIME) -> None:
    """Wait until a condition is true, and no longer fails."""
    deadline = time.monotonic() + seconds
    while time.monotonic() < deadline:
        with suppress(httpx.HTTPError, LookupError):
            if condition():
                return
        time.sleep(POLL_INTERVAL)
    raise TimeoutError(f"the condition was not met within {seconds:g} s")


class Namespace:
    """A new namespace, which is deleted when its `with` block ends."""

    def __init__(self, prefix: str) -> None:
        self.name = f"{prefix}-{secrets.token_hex(2)}"
        self.target = f"k8s:{self.name}"
        self.variables = {"PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}"}
        """The environment of the commands that are executed."""
        self._kubeconfig = _directory() / f"{self.name}.kubeconfig"
        config = yaml.safe_load((_directory() / "kubeconfig").read_text())
        self._api = httpx.Client(
            base_url=config["clusters"][0]["cluster"]["server"],
            headers={"Authorization": f"Bearer {config['users'][0]['user']['token']}"},
            verify=False,
            timeout=60,
            trust_env=False,
        )
        kubectl("create", "namespace", self.name)
        self.kubectl("apply", "--filename", str(ROOT / "deploy" / "kubernetes-reader.yaml"))
        token = self.kubectl("create", "token", "swimnomad-reader", "--duration=3h")
        config["users"][0]["user"]["token"] = token.strip()
        self._kubeconfig.write_text(yaml.safe_dump(config))

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self._api.close()
        self.kubectl("delete", "statefulsets,deployments", "--all", "--wait=false")
        self.kubectl("delete", "pods", "--all", "--grace-period=1", "--wait=false")
        kubectl("delete", "namespace", self.name, "--wait=false")

    def kubectl(self, *arguments: str, text: str = "") -> str:
        return kubectl(f"--namespace={self.name}", *arguments, text=text)

    def apply(self, *manifests: Manifest) -> None:
        self.kubectl("apply", "--filename=-", text=yaml.safe_dump_all(manifests))

    def get(self, resource: str) -> Any:  # noqa: ANN401 - JSON
        """Return a resource such as `pods` or `statefulsets/NAME`, without the cost of kubectl."""
        group = "apis/apps/v1" if resource.startswith("statefulsets") else "api/v1"
        return (
            self._api.get(f"/{group}/namespaces/{self.name}/{resource}").raise_for_status().json()
        )

    def addresses(self) -> dict[str, str]:
        """Return the IP address of each pod that has one."""
        statuses = {pod["metadata"]["name"]: pod["status"] for pod in self.get("pods")["items"]}
        return {name: status["podIP"] for name, status in statuses.items() if "podIP" in status}

    def pod_ids(self) -> dict[str, str]:
        """Return the UID of each pod, which distinguishes it from an earlier one with its name."""
        pods = self.get("pods")["items"]
        return {pod["metadata"]["name"]: pod["metadata"]["uid"] for pod in pods}

    def command(self, *arguments: str) -> list[str]:
        """Return a user's command line: under the shipped Role, with no route to the pods."""
        return _on_workstation(self._kubeconfig, sys.executable, "-m", "swimnomad", *arguments)

    def swimnomad(self, *arguments: str) -> subprocess.CompletedProcess[str]:
        """Run such a command."""
        return subprocess.run(
            self.command(*arguments),
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            check=False,
        )

    def json_of(self, *arguments: str) -> Any:  # noqa: ANN401 - JSON
        """Return the JSON result of a command."""
        done = self.swimnomad(*arguments, "--json", "-")
        if not done.stdout:
            raise RuntimeError(done.stderr)
        return json.loads(done.stdout)

    def execute(self, command: str) -> None:
        """Run a command line that swimnomad has printed, as the administrator."""
        variables = (f"{name}={value}" for name, value in self.variables.items())
        _run(_on_workstation(_directory() / "kubeconfig", *variables, "sh", "-c", command))

    def add_volume(self, suffix: str, storage_class: str = "") -> None:
        """Create a persistent volume, since there is no provisioner."""
        name = f"{self.name}-{suffix}"
        path = Path("/run/volumes", name)
        path.mkdir(parents=True)
        path.chmod(0o777)  # `fsGroup` does not apply to a hostPath volume.
        spec = {
            "capacity": {"storage": "1Gi"},
            "accessModes": ["ReadWriteOnce"],
            "storageClassName": storage_class,
            "hostPath": {"path": str(path)},
        }
        self.apply(
            {
                "apiVersion": "v1",
                "kind": "PersistentVolume",
                "metadata": {"name": name},
                "spec": spec,
            }
        )


class Workload(Namespace):
    """The objects of a file in `manifests`. Change them, and then call `start`."""

    def __init__(self, product: str, statefulset: str = "") -> None:
        super().__init__(product)
        text = (Path(__file__).with_name("manifests") / f"{product}.yaml").read_text()
        self.product, self.statefulset = product, statefulset or product
        self.resource = f"statefulset/{self.statefulset}"
        self.objects: Mapping[str, Manifest] = {o["kind"]: o for o in yaml.safe_load_all(text)}
        self.spec: Manifest = self.objects["StatefulSet"]["spec"]
        self.pod: Manifest = self.spec["template"]["spec"]
        self.container: Manifest = self.pod["containers"][0]
        self.keys: list[str] = []
        """The keys that must survive a repair."""
        self._http = httpx.Client(trust_env=False, timeout=10)
        self._port = product_named(product).hints.http_port

    def __exit__(self, *_: object) -> None:
        self._http.close()
        super().__exit__()

    def configure(self, text: str) -> None:
        """Add a file to the configuration."""
        self.objects["ConfigMap"]["data"]["zz-added.hcl"] = text

    def create(self) -> None:
        self.apply(*self.objects.values())

    def start(self) -> None:
        """Create the objects, and wait until the pods form one cluster."""
        self.create()
        wait_until(lambda: self.is_rolled_out() and self.is_healthy())

    def is_rolled_out(self, state: Literal["ready", "available"] = "available") -> bool:
        """Return whether all pods are of the current revision, and in this state."""
        workload = self.get(f"statefulsets/{self.statefulset}")
        status, wanted = workload["status"], workload["spec"]["replicas"]
        is_current = status["observedGeneration"] == workload["metadata"]["generation"]
        counts = (status[key] for key in ("replicas", "updatedReplicas", f"{state}Replicas"))
        return is_current and all(count == wanted for count in counts)

    def call(self, address: str, path: str) -> Any:  # noqa: ANN401 - JSON
        url, headers = f"http://{address}:{self._port}{path}", {"Accept": "application/json"}
        return self._http.get(url, headers=headers).raise_for_status().json()

    def write(self, address: str, key: str) -> bool:
        """Return whether a write through a pod succeeds; for dskit, whether it would."""
        if self.product == "dskit":
            return bool(self.call(address, "/state")["writes_failed_pct"] == 0)
        path = f"/v1/kv/{key}" if self.product == "consul" else f"/v1/namespace/{key}"
        return self._http.put(f"http://{address}:{self._port}{path}", json={"Name": key}).is_success

    def has_key(self, key: str) -> bool:
        """Return whether every pod returns what `write` has stored."""
        path = f"/v1/kv/{key}" if self.product == "consul" else f"/v1/namespace/{key}"
        return all(self.call(address, path) for address in self.addresses().values())

    def is_healthy(self) -> bool:
        """Return whether, by the product's own answers, the pods are the members of one cluster."""
        addresses = sorted(self.addresses().values())
        count = self.get(f"statefulsets/{self.statefulset}")["spec"]["replicas"]
        return len(addresses) == count and all(self._peers(one) == addresses for one in addresses)

    def _peers(self, address: str) -> list[str]:
        """Return the addresses in a pod's ring if all are active, or those of its voters."""
        if self.product == "dskit":
            entries = self.call(address, "/ring")["shards"] or ()
            if any(entry["state"] != "ACTIVE" for entry in entries):
                return []
            return sorted(entry["address"].partition(":")[0] for entry in entries)
        servers = self.call(address, "/v1/operator/raft/configuration")["Servers"]
        return sorted(server["Address"].partition(":")[0] for server in servers if server["Voter"])
