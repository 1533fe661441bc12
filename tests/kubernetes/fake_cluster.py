"""The namespace `prod`, and a fake kubectl that serves it from files and loopback ports."""

import json
import os
from datetime import UTC, datetime, timedelta
from functools import cached_property
from ipaddress import ip_address

from tests.clusters.fake_apis import SERVERS, consul_cluster, member, page, serving

# A shell starts much faster than Python, and one command calls kubectl about twenty times.
_KUBECTL = r"""#!/bin/sh
cd "$KUBECONFIG" || exit 1
echo "$*" >>calls
while [ "${1#--}" != "$1" ]; do shift; done
for error in "errors/$1" "errors/${2%%/*}"; do
  if [ -f "$error" ]; then cat "$error" >&2; exit 1; fi
done
case "$*" in
  port-forward*) exec 3>>held; echo $$ >>pids; cat "$1/$2$3" && exec sleep 300 ;;
  logs*--previous*) exec cat "previous/$2" ;;
  version*) exec cat version ;;
  *) exec cat "$1/$2" ;;
esac
"""
LOKI_CONFIG = """\
ingester:
  lifecycler:
    ring:
      replication_factor: 1
memberlist:
  join_members:
  - loki-memberlist
  rejoin_interval: 90s
"""
TEMPO_CONFIG = LOKI_CONFIG.replace("rejoin_interval: 90s", "stream_timeout: 10s")


def ago(seconds):
    return (datetime.now(UTC) - timedelta(seconds=seconds)).isoformat()


class Workload:
    """The parts of a workload's JSON, for a test to change."""

    def __init__(self, kind, name, replicas, image, gossips):
        self.kind, self.name, self.gossips = kind, name, gossips
        self.metadata, self.status = {"name": name}, {}
        self.labels, self.annotations = {"app": name, "release": "demo"}, {}
        self.container = {"name": "app", "image": image, "volumeMounts": []}
        self.pod_spec = {"containers": [self.container], "volumes": []}
        self.spec = {
            "replicas": replicas,
            "selector": {"matchLabels": {"app": name}},
            "template": {"metadata": {"labels": self.labels}, "spec": self.pod_spec},
        }

    def mount(self, path, **source):
        """Mount a volume, in place of any other at that path."""
        name = path.strip("/")
        others = [volume for volume in self.pod_spec["volumes"] if volume["name"] != name]
        self.pod_spec["volumes"] = [*others, {"name": name, **source}]
        self.container["volumeMounts"].append({"name": name, "mountPath": path})

    def install(self, chart, component, *, manager="helm", upgraded=None):
        """Add what a chart and Helm add to the metadata of the release `demo`."""
        labels = {"helm.sh/chart": chart, "app.kubernetes.io/component": component}
        labels["app.kubernetes.io/instance"] = "demo"
        self.metadata["labels"] = self.metadata.get("labels", {}) | labels
        if manager == "helm":
            self.metadata["annotations"] = {"meta.helm.sh/release-name": "demo"}
        self.metadata["creationTimestamp"] = ago(86_400)
        self.metadata["managedFields"] = []
        self.note_change(manager, upgraded or 86_400)

    def note_change(self, manager, age):
        """Record that a program changed the pod template, `age` seconds ago."""
        entry = {"manager": manager, "time": ago(age), "fieldsV1": {"f:spec": {"f:template": {}}}}
        self.metadata["managedFields"].append(entry)

    def to_json(self):
        return {key: getattr(self, key) for key in ("kind", "metadata", "spec", "status")}


class Pod:
    """A pod, which is ready until a test changes it."""

    def __init__(self, workload, ordinal, address):
        self.workload, self.name, self.address = workload, f"{workload.name}-{ordinal}", address
        self.machine, self.revision, self.created = f"machine-{ordinal}", "r1", ago(86_400)
        self.container_status = {"name": "app", "state": {"running": {}}}
        self.conditions = [{"type": "Ready", "status": "True"}]
        self.log = self.previous_log = ""
        self.qos_class, self.resources = "Burstable", None

    def wait(self, reason, message=""):
        self.container_status["state"] = {"waiting": {"reason": reason, "message": message}}
        self.conditions = []

    def note_exit(self, reason="Error", *, restarts=5, age=10, uptime=5):
        ended = {"reason": reason, "exitCode": 137 if reason == "OOMKilled" else 1}
        ended |= {"startedAt": ago(age + uptime), "finishedAt": ago(age)}
        self.container_status.update(restartCount=restarts, lastState={"terminated": ended})

    def crash(self, reason="Error"):
        self.note_exit(reason)
        self.wait("CrashLoopBackOff")

    def to_json(self):
        workload = self.workload
        owner = {"kind": workload.kind, "name": workload.name}
        revision_label = "controller-revision-hash"
        if workload.kind == "Deployment":
            owner = {"kind": "ReplicaSet", "name": f"{workload.name}-{self.revision}"}
            revision_label = "pod-template-hash"
        container = {**workload.container, "resources": self.resources}
        resized = {"containers": [container]} if self.resources else {}
        return {
            "metadata": {
                "name": self.name,
                "uid": self.name,
                "labels": {**workload.labels, revision_label: self.revision},
                "annotations": workload.annotations,
                "ownerReferences": [owner],
                "creationTimestamp": self.created,
            },
            "spec": {**workload.pod_spec, **resized, "nodeName": self.machine},
            "status": {
                "qosClass": self.qos_class,
                "podIP": self.address,
                "hostIP": "127.64.0.1",
                "conditions": self.conditions,
                "containerStatuses": [self.container_status],
            },
        }


class Namespace:
    """The objects of one installation, and the replies of its members' APIs."""

    def __init__(self, product, http_port):
        self.product, self.http_port, self.version = product, http_port, "v1.34.1"
        self.workloads, self.services, self.config_maps = {}, {}, {}
        self.events, self.policies = [], []

    def add(self, kind, name, replicas, image, *, gossips=True):
        self.workloads[name] = Workload(kind, name, replicas, image, gossips)
        return self.workloads[name]

    def add_service(self, name, selector):
        self.services[name] = {"selector": selector, "publishNotReadyAddresses": True}

    def add_policy(self, *ports):
        self.policies.append(
            {"metadata": {"name": "rules"}, "spec": {"ingress": [{"ports": ports}]}}
        )

    def add_event(self, pod, kind, reason, message):
        event = {"type": kind, "reason": reason, "message": message}
        self.events.append({"involvedObject": {"uid": pod}, **event})

    @cached_property
    def pods(self):
        """The pods by name. The first three have the addresses of `SERVERS`."""
        pods = {}
        for workload in self.workloads.values():
            for ordinal in range(workload.spec["replicas"]):
                pod = Pod(workload, ordinal, str(ip_address(SERVERS["n1"]) + len(pods)))
                pods[pod.name] = pod
        return pods

    @property
    def members(self):
        return [pod for pod in self.pods.values() if pod.workload.gossips]

    @cached_property
    def replies(self):
        """The replies of a healthy cluster, by pod name and path."""
        build = {"consul": _consul_replies, "alertmanager": _alertmanager_replies}
        return build.get(self.product, dskit_replies)(self.members)


def _consul_replies(pods):
    servers = pods[:3]
    clients = {pod.name: member(pod.machine, pod.address) for pod in pods[3:]}
    text = json.dumps(consul_cluster(*clients.values()))
    for name, pod in zip(SERVERS, servers, strict=True):
        text = text.replace(f'"{name}"', f'"{pod.name}"')
    replies = {pod.name: json.loads(text)[pod.address] for pod in servers}
    for name, client in clients.items():
        agent = {"Config": {"Version": "1.7.3"}, "Member": client, "Stats": {}}
        replies[name] = {**replies[servers[0].name], "/v1/agent/self": agent}
    return replies


def dskit_replies(pods):
    members = [{"Name": f"{pod.name}-0123abcd", "Addr": pod.address, "Port": 7946} for pod in pods]
    shards = [
        {"id": pod.name, "state": "ACTIVE", "address": f"{pod.address}:9095", "zone": _zone(pod)}
        for pod in pods
        if _flag(pod, "-target") in ("", "ingester", "write")
    ]
    pages = {"/ready": page("ready\n"), "/ring": {"shards": shards}}
    if all("loki" in pod.workload.container["image"] for pod in pods):
        pages["/config"] = page(LOKI_CONFIG)
    pages["/status/config"] = page(TEMPO_CONFIG)
    return {pod.name: {"/memberlist": {"SortedMembers": members}, **pages} for pod in pods}


def _zone(pod):
    return _flag(pod, "availability-zone")


def _flag(pod, ending):
    flags = (argument.partition("=") for argument in pod.workload.container.get("args", ()))
    return next((value for name, _, value in flags if name.endswith(ending)), "")


def _alertmanager_replies(pods):
    peers = [{"name": pod.name, "address": f"{pod.address}:9094"} for pod in pods]
    return {
        pod.name: {"/api/v2/status": {"cluster": {"name": pod.name, "peers": peers}}}
        for pod in pods
    }


class FakeKubectl:
    """A program named kubectl in `directory`, which KUBECONFIG must name."""

    def __init__(self, directory, exit_stack):
        self.directory, self._exit_stack, self.apis = directory, exit_stack, []
        self.write("kubectl", _KUBECTL)
        (directory / "kubectl").chmod(0o755)
        self.write("config/current-context", "staging\n")
        self.write("calls", "")
        self.write("pids", "")

    def write(self, name, content):
        path = self.directory / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(content if isinstance(content, str) else json.dumps(content), "utf-8")

    def serve_objects(self, namespace):
        lists = {"statefulsets": [], "deployments": [], "daemonsets": []}
        for workload in namespace.workloads.values():
            lists.setdefault(f"{workload.kind.lower()}s", []).append(workload.to_json())
        lists["pods"] = [pod.to_json() for pod in namespace.pods.values()]
        lists["services"] = [
            {"metadata": {"name": name}, "spec": spec} for name, spec in namespace.services.items()
        ]
        lists |= {"events": namespace.events, "networkpolicies": namespace.policies}
        for resource, items in lists.items():
            self.write(f"get/{resource}", {"items": items})
        for name, data in namespace.config_maps.items():
            self.write(f"get/configmap/{name}", {"data": data})
        self.write("version", {"serverVersion": {"gitVersion": namespace.version}})

    def serve(self, namespace):
        """Serve the objects, and the logs and APIs of the members."""
        self.serve_objects(namespace)
        for pod in namespace.members:
            self.write(f"logs/{pod.name}", pod.log)
            self.write(f"previous/{pod.name}", pod.previous_log)
            api = self._exit_stack.enter_context(
                serving({"127.0.0.1": namespace.replies[pod.name]})
            )
            self.apis.append(api)
            line = f"Forwarding from 127.0.0.1:{api.port} -> {namespace.http_port}\n"
            self.write(f"port-forward/pod/{pod.name}:{namespace.http_port}", line)

    def deny(self, word, verb, resource):
        """Refuse the calls whose subcommand or resource is `word`."""
        text = f'Error from server (Forbidden): User "u" cannot {verb} resource "{resource}"\n'
        self.write(f"errors/{word}", text)

    @property
    def calls(self):
        return [line.split() for line in (self.directory / "calls").read_text().splitlines()]

    def running_port_forwards(self):
        return list(filter(_exists, map(int, (self.directory / "pids").read_text().split())))


def _exists(pid):
    try:
        os.kill(pid, 0)
    except ProcessLookupError:
        return False
    return True
