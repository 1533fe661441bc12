"""Executes the printed repairs of random layouts on an imitation of the StatefulSet controller.

The imitation shares no code with the planner. A controller acts at once, and a new pod stays
unready until a command waits for it. Until a command has waited for a deletion, kubectl could still
see the old pod, so no other command may run.
"""

import json
import re
import shlex
from dataclasses import dataclass

from hypothesis import given, settings
from hypothesis import strategies as st

from swimnomad.clusters.state.namespace import (
    Exit,
    HelmRelease,
    NamespaceFacts,
    PodFacts,
    UpdatePolicy,
    WorkloadFacts,
)
from swimnomad.products.catalog import BY_NAME
from swimnomad.tools.diagnose.state.kubernetes.pods import find_broken_pods
from swimnomad.tools.diagnose.state.model.cluster import Cluster

NOW = 1e9
POLICIES = st.one_of(
    st.just({"strategy": "OnDelete"}),
    st.just({}),
    st.builds(dict, has_limits=st.just(True), partition=st.sampled_from([0, 0, 1, 5])),
)


@st.composite
def namespaces(draw):
    """Return servers, ingesters or three zones of ingesters, of which some are out of memory."""
    layout = draw(st.sampled_from(["servers", "ingesters", "zones"]))
    policy = draw(POLICIES.filter(lambda one: layout != "zones" or "strategy" not in one))
    chart = draw(st.sampled_from([None, "consul-helm" if layout == "servers" else "loki"]))
    common = {
        "container": "app",
        "is_server": layout == "servers",
        "is_ingester": layout != "servers",
        "memory_limit": "200Mi",
        "has_go_memory_limit": draw(st.booleans()),
        "volatile_data": draw(st.sampled_from(["", "an emptyDir volume"])),
        "release": chart and HelmRelease(name="r", namespace="n", chart=chart, component="c"),
        "updates": UpdatePolicy(
            is_parallel=draw(st.booleans()),
            rollout_group="g" if layout == "zones" else "",
            **policy,
        ),
    }
    sets, replicas = ("abc", st.integers(1, 2)) if layout == "zones" else ("a", st.integers(3, 5))
    count = draw(replicas)
    names = [f"{name}-{ordinal}" for name in sets for ordinal in range(count)]
    broken = draw(st.sets(st.sampled_from(names), min_size=1))
    pods = tuple(
        PodFacts(
            name=name,
            workload=f"statefulset/{name[0]}",
            revision="0",
            is_running=name not in broken,
            is_ready=name not in broken,
            last_exit=Exit("OOMKilled", 137, NOW) if name in broken else None,
        )
        for name in names
    )
    workloads = tuple(WorkloadFacts(resource=f"statefulset/{name}", **common) for name in sets)
    version = draw(st.sampled_from(["v1.32.0", "v1.34.0"]))
    return NamespaceFacts(
        context="", name="n", time=NOW, pods=pods, workloads=workloads, version=version
    )


@dataclass
class Pod:
    name: str
    needs_memory: bool
    is_ready: bool
    revision: int = 0
    is_resized: bool = False

    @property
    def can_run(self):
        return self.revision > 0 or self.is_resized or not self.needs_memory


class Imitation:
    def __init__(self, objects):
        self.model = objects.workloads[0]
        self.pods = {p.name: Pod(p.name, not p.is_running, p.is_running) for p in objects.pods}
        self.revisions = {workload.name: 0 for workload in objects.workloads}
        self.held = set(self.revisions if self.model.policy.strategy == "OnDelete" else ())
        self.wiped = set()
        self.terminating = set()

    def zone_of(self, pod):
        return pod.name[0] if self.model.policy.rollout_group else pod.name

    def pods_of(self, name):
        return [pod for pod in self.pods.values() if pod.name[0] == name]

    def delete(self, pod, *, is_gated=False, is_flushed=False):
        down = {self.zone_of(other) for other in self.pods.values() if not other.is_ready}
        if pod.is_ready:
            assert down <= {self.zone_of(pod)}, f"{pod.name} stops while {down} are down"
            assert is_gated or not self.model.is_server
            assert not (self.model.is_server and self.model.volatile_data)
        if self.model.volatile_data and not is_flushed and pod.revision == 0:
            self.wiped.add(pod.name)
        name, policy = pod.name[0], self.model.policy
        others = [one for one in self.pods_of(name) if one is not pod]
        old_count = sum(one.revision != self.revisions[name] for one in others)
        limit = policy.partition if policy.has_limits else old_count
        if name in self.held or int(pod.name[2:]) >= limit:
            pod.revision = self.revisions[name]
        pod.is_ready = False

    def run_controllers(self):
        for name in self.revisions.keys() - self.held:
            pods = self.pods_of(name)
            if not self.model.policy.is_parallel and not all(pod.is_ready for pod in pods):
                continue
            for pod in reversed(pods[self.model.policy.partition :]):
                if pod.revision != self.revisions[name]:
                    self.delete(pod)
                if not pod.is_ready:
                    break

    def start_pods(self):
        """Let pods become ready, and the controllers continue, until nothing changes."""
        while starting := [pod for pod in self.pods.values() if pod.can_run and not pod.is_ready]:
            for pod in starting:
                pod.is_ready = True
            self.run_controllers()

    def execute(self, step):
        if step.action == "manual":
            for name in re.findall(r"\b[abc]-\d", step.content):
                self.delete(self.pods[name], is_flushed=True)
                self.start_pods()
        elif step.command.startswith(("helm", "version=")):
            assert not (
                self.held and self.model.policy.strategy != "OnDelete" and self.sets_strategy
            )
            self.revisions = dict.fromkeys(self.revisions, 1 + self.model.has_go_memory_limit)
        elif polled := re.match(r"\(while .* get pod (.*) --ignore-not-found ", step.command):
            self.terminating -= set(polled[1].split())
        else:
            gate, _, command = step.command.rpartition(" && ")
            self.kubectl(shlex.split(command)[3:], is_gated=bool(gate))
        self.run_controllers()

    @property
    def sets_strategy(self):
        return not self.model.is_server or self.model.policy.partition

    def kubectl(self, words, *, is_gated):
        assert not self.terminating or words[0] == "delete", words
        match words:
            case ["patch", "pod", name, *_]:
                self.pods[name].is_resized = True
            case ["patch", resource, patch]:
                strategy = json.loads(patch.partition("=")[2])["spec"]["updateStrategy"]
                (self.held.add if strategy["type"] == "OnDelete" else self.held.remove)(
                    resource[-1]
                )
            case ["set", "resources", resource, *_]:
                self.revisions[resource[-1]] = 1
            case ["delete", "pod", name, selector, "--wait=false"] if "--selector" in selector:
                self.terminating.add(name[-3:])
                if (pod := self.pods[name[-3:]]).revision == 0:
                    self.delete(pod)
            case ["delete", "pod", *names, "--wait=false"]:
                self.terminating.update(names)
                for name in names:
                    self.delete(self.pods[name], is_gated=is_gated)
            case ["wait", "--for=condition=Ready", _, "pod", *names]:
                self.start_pods()
                assert all(self.pods[name].is_ready for name in names)
            case ["rollout", "status", resource, _]:
                self.start_pods()
                assert all(pod.is_ready for pod in self.pods_of(resource[-1]))
            case _:
                assert words[0] == "wait", words


@settings(max_examples=100)
@given(namespaces())
def test_repair_starts_all_pods_and_harms_none_without_saying_so(objects):
    product = BY_NAME["consul" if objects.workloads[0].is_server else "dskit"]
    (finding,) = find_broken_pods(Cluster(product, {}, time=NOW, objects=objects), objects)
    assert finding.repairs
    for repair in finding.repairs:
        cluster = Imitation(objects)
        assert repair.steps[0].action == "run"
        for step in repair.steps:
            cluster.execute(step)
        assert not cluster.terminating
        cluster.start_pods()
        assert all(pod.is_ready for pod in cluster.pods.values())
        assert bool(cluster.wiped) is ("is on no persistent volume" in repair.risk)
        is_left_held = cluster.held and objects.workloads[0].policy.strategy != "OnDelete"
        assert bool(is_left_held) is ("stays at `OnDelete`" in repair.risk)
