"""Namespaces with the shape of default installations of the official charts.

They follow hashicorp/consul-k8s, Grafana's loki, mimir-distributed and tempo-distributed, and the
Alertmanager of the Prometheus Operator with the NetworkPolicy of kube-prometheus.
"""

import json

from tests.clusters.fake_apis import page
from tests.kubernetes.fake_cluster import LOKI_CONFIG, Namespace

CONSUL_SCRIPT = """
RELEASE="demo"
cp /staged/values.json /extra/values.json
[ -n "$SELF" ] && sed -i "s|SELF|${SELF?}|" /extra/values.json
exec /bin/docker-entrypoint.sh consul agent -advertise="${SELF}" -encrypt="${KEY}" \\
  -hcl="acl { tokens { agent = \\"${TOKEN}\\" } }" -config-dir=/extra \\
  """
LEADER_PROBE = {
    "exec": {"command": ["sh", "-ec", "curl localhost:8500/v1/status/leader \\\n | grep 8300"]},
    "initialDelaySeconds": 5,
    "periodSeconds": 3,
}
GOSSIPS = {"part-of": "memberlist"}


def from_field(name, path):
    return {"name": name, "valueFrom": {"fieldRef": {"fieldPath": path}}}


def from_secret(name):
    return {"name": name, "valueFrom": {"secretKeyRef": {"name": "keys", "key": name}}}


def tcp_and_udp(port):
    return [{"containerPort": port, "protocol": protocol} for protocol in ("TCP", "UDP")]


def _consul_agent(namespace, kind, name, flags):
    agent = namespace.add(kind, name, 3, "hashicorp/consul:1.21.1")
    agent.container.update(
        command=["/bin/sh", "-ec", CONSUL_SCRIPT + flags],
        env=[
            from_field("SELF", "status.podIP"),
            from_field("MACHINE", "spec.nodeName"),
            from_field("SPACE", "metadata.namespace"),
            from_secret("KEY"),
            from_secret("TOKEN"),
        ],
        ports=tcp_and_udp(8301),
        readinessProbe=LEADER_PROBE,
    )
    agent.mount("/staged", configMap={"name": "values"})
    agent.mount("/extra", emptyDir={})
    return agent


def consul(*, has_clients=False, **extra_config):
    namespace = Namespace("consul", 8500)
    config = {
        "server": True,
        "data_dir": "/data",
        "retry_join": ["demo-server.prod.svc:8301"],
        "leave_on_terminate": True,
        "autopilot": {"min_quorum": 2},
    }
    namespace.config_maps["server"] = {"main.json": json.dumps(config)}
    namespace.config_maps["values"] = {"values.json": json.dumps(extra_config)}
    server = _consul_agent(namespace, "StatefulSet", "demo-server", "-config-dir=/config")
    server.spec["podManagementPolicy"] = "Parallel"
    server.mount("/config", configMap={"name": "server"})
    server.mount("/tls", secret={"secretName": "certificate"})
    server.mount("/data", persistentVolumeClaim={"claimName": "data"})
    backup = {"name": "backup", "command": ["sh", "-ec", "exec /bin/consul snapshot agent"]}
    server.pod_spec["containers"].insert(0, backup)
    namespace.add_service("demo-server", {"app": "demo-server"})
    injector = namespace.add("Deployment", "injector", 1, "consul-k8s-control-plane", gossips=False)
    injector.container["command"] = ["sh", "-ec", "exec consul-k8s-control-plane inject-connect"]
    if has_clients:
        flags = """-node="${MACHINE}" -data-dir=/data -hcl='ports { grpc = 8502, dns = -1 }'"""
        for ordinal in range(3):
            flags += f' -retry-join="$RELEASE-server-{ordinal}.$RELEASE-server.$SPACE.svc:8301"'
        client = _consul_agent(namespace, "DaemonSet", "demo-client", flags)
        client.mount("/data", emptyDir={})
        client.pod_spec["terminationGracePeriodSeconds"] = 10
    return namespace


def _dskit(product, http_port, memberlist):
    namespace = Namespace(product, http_port)
    text = f"server:\n  http_listen_port: {http_port}\nmemberlist:\n"
    text += "".join(f"  {key}: {value}\n" for key, value in memberlist.items())
    namespace.config_maps["config"] = {"main.yaml": text}
    namespace.add("Deployment", "gateway", 1, "nginx:1.27", gossips=False)
    namespace.add("StatefulSet", "cache", 1, "memcached:1.6", gossips=False)
    namespace.add_service("ring", GOSSIPS)
    return namespace


def _component(namespace, kind, name, replicas, *, gossips=True):
    image = f"docker.io/grafana/{namespace.product}:3.0.0"
    component = namespace.add(kind, name, replicas, image, gossips=gossips)
    component.container.update(
        args=[f"-target={name.partition('-zone')[0]}", "-config.file=/conf/app.yaml"],
        readinessProbe={"httpGet": {"path": "/ready", "port": "http"}, "initialDelaySeconds": 30},
    )
    items = [{"key": "main.yaml", "path": "app.yaml"}]
    component.mount("/conf", configMap={"name": "config", "items": items})
    if gossips:
        component.labels.update(GOSSIPS)
        component.container["ports"] = [{"containerPort": 7946}]
    return component


def loki():
    namespace = _dskit("loki", 3100, {"join_members": "[ring]", "rejoin_interval": "90s"})
    del namespace.services["ring"]["publishNotReadyAddresses"]
    backend = _component(namespace, "StatefulSet", "backend", 2)
    backend.pod_spec["containers"].insert(0, {"name": "rules", "image": "k8s-sidecar"})
    read = _component(namespace, "Deployment", "read", 2)
    read.spec["strategy"] = {"rollingUpdate": {"maxSurge": 0, "maxUnavailable": 1}}
    write = _component(namespace, "StatefulSet", "write", 2)
    write.pod_spec["terminationGracePeriodSeconds"] = 300
    namespace.add("DaemonSet", "canary", 1, "grafana/loki-canary:3.0.0", gossips=False)
    return namespace


def mimir():
    join = '["dns+ring.prod.svc.cluster.local.:7946"]'
    namespace = _dskit("mimir", 8080, {"join_members": join, "compression_enabled": "false"})
    _component(namespace, "StatefulSet", "alertmanager", 1)
    distributor = _component(namespace, "Deployment", "distributor", 3)
    distributor.spec["strategy"] = {"rollingUpdate": {"maxSurge": "15%", "maxUnavailable": 0}}
    for zone in "ab":
        ingester = _component(namespace, "StatefulSet", f"ingester-zone-{zone}", 2)
        ingester.container["args"].append("-memberlist.abort-if-fast-join-fails=true")
        ingester.metadata["labels"] = {"rollout-group": "ingester"}
        ingester.metadata["annotations"] = {"rollout-max-unavailable": "50"}
        ingester.spec.update(updateStrategy={"type": "OnDelete"}, podManagementPolicy="Parallel")
        ingester.status.update(currentRevision="before-the-last-upgrade", updateRevision="r1")
        ingester.pod_spec["terminationGracePeriodSeconds"] = 1200
    _component(namespace, "Deployment", "overrides-exporter", 1, gossips=False)
    return namespace


def zoned_mimir():
    """Return three zones of ingesters with the ring of the chart, and a distributor."""
    namespace = _dskit("mimir", 8080, {"join_members": "[ring]"})
    namespace.config_maps["config"]["main.yaml"] += (
        "ingester:\n  ring:\n    unregister_on_shutdown: false\n    zone_awareness_enabled: true\n"
    )
    _component(namespace, "Deployment", "distributor", 1)
    for zone in "abc":
        ingester = _component(namespace, "StatefulSet", f"ingester-zone-{zone}", 2)
        ingester.container["args"].append(f"-ingester.ring.instance-availability-zone=zone-{zone}")
        ingester.metadata["labels"] = {"rollout-group": "ingester"}
        ingester.metadata["annotations"] = {"rollout-max-unavailable": "50"}
        ingester.spec.update(updateStrategy={"type": "OnDelete"}, podManagementPolicy="Parallel")
    return namespace


def tempo():
    settings = {"join_members": '["dns+ring:7946"]', "node_name": '""', "bind_addr": "[]"}
    settings |= {"cluster_label": "demo.prod", "stream_timeout": "10s", "rejoin_interval": "0s"}
    namespace = _dskit("tempo", 3200, settings)
    _component(namespace, "Deployment", "distributor", 1)
    _component(namespace, "StatefulSet", "ingester", 3).mount("/wal", emptyDir={})
    _component(namespace, "Deployment", "query-frontend", 1, gossips=False)
    return namespace


def distributed_loki(*, replicas=1):
    """Return three zones of ingesters, whose write-ahead logs are in `emptyDir` volumes."""
    namespace = _dskit("loki", 3100, {"join_members": "[ring]"})
    namespace.config_maps["config"]["main.yaml"] += "common:\n  path_prefix: /var/loki\n"
    _component(namespace, "Deployment", "distributor", 1)
    for zone in "abc":
        ingester = _component(namespace, "StatefulSet", f"ingester-zone-{zone}", replicas)
        ingester.metadata["labels"] = {"rollout-group": "ingester"}
        ingester.spec.update(updateStrategy={"type": "RollingUpdate"})
        ingester.spec.update(podManagementPolicy="Parallel")
        ingester.mount("/var/loki", emptyDir={})
    for replies in namespace.replies.values():
        replies["/config"] = page(LOKI_CONFIG.replace("factor: 1", "factor: 3"))
    return namespace


def alertmanager():
    namespace = Namespace("alertmanager", 9093)
    main = namespace.add("StatefulSet", "main", 3, "quay.io/prometheus/alertmanager:v0.30.0")
    main.container.update(
        args=[
            "--config.file=/generated/alerts.yaml",
            "--cluster.listen-address=[$(SELF)]:9094",
            "--web.listen-address=:9093",
            "--cluster.label=prod/main",
            "--cluster.reconnect-timeout=5m",
            *(f"--cluster.peer=main-{ordinal}.operated:9094" for ordinal in range(3)),
            "--cluster.peer-name=$(NAME)",
        ],
        env=[from_field("SELF", "status.podIP"), from_field("NAME", "metadata.name")],
        ports=tcp_and_udp(9094),
        readinessProbe={"httpGet": {}, "initialDelaySeconds": 3, "periodSeconds": 5},
    )
    main.mount("/generated", emptyDir={})
    main.mount("/source", secret={"secretName": "alerts"})
    main.pod_spec["containers"].append({"name": "reloader", "command": ["/bin/config-reloader"]})
    main.pod_spec["terminationGracePeriodSeconds"] = 120
    namespace.add_service("operated", {"app": "main"})
    namespace.add_policy({"port": 9094}, {"port": 9094, "protocol": "UDP"})
    namespace.add("StatefulSet", "prometheus", 1, "prometheus:v3.0.0", gossips=False)
    return namespace
