"""Turns the file and the flags of `cluster up` into the specification of a cluster."""

from pathlib import Path

import click
from msgspec.structs import replace

from swimnomad.base.values import Value
from swimnomad.live.cluster.agent_addresses import plan_places
from swimnomad.live.cluster.spec import NODES_MAX, SIMULATED_NODES_MAX, ClusterSpec
from swimnomad.products.catalog import product_named
from swimnomad.products.configuration.values import given_keys
from swimnomad.products.program import OWN_AGENT
from swimnomad.protocol.gossip_keys import encode_key
from swimnomad.protocol.raft.config import SERVERS_MAX
from swimnomad.scenario.files.writing import to_yaml
from swimnomad.scenario.spec.agent_config import agent_settings
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.scenario.spec.placement import size_of
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.tools.pacing import check_speed
from swimnomad.tools.served.description import check_description, describe
from swimnomad.tools.served.gossip.options import PortOptions
lazy from swimnomad.scenario.spec.capabilities import capabilities

ONLY_ON = {"sim": ("speed", "join", "tag", "key_file", "label"), "live": ("serf_rpc", "fake_jobs")}
"""The flags that only one backend takes."""
SHORTHANDS_WITH_DEFAULT = ("nodes", "clients", "raft_protocol")
"""The flags whose defaults must not replace the values of a file or a product."""


class UpFlags(Value, frozen=True, kw_only=True):
    """The arguments of `cluster up`. A flag that stands for a key of the file replaces that key."""

    file: Path | None
    nodes: int | None
    clients: int | None
    profile: str | None
    product: str | None
    raft_protocol: int | None
    key_file: Path | None
    label: str | None

    on: str
    base: str
    speed: float | None
    join: tuple[str, ...]
    tag: tuple[str, ...]
    allow_faults: bool
    no_acl: bool
    serf_rpc: bool
    fake_jobs: bool

    def spec(self) -> ClusterSpec:
        """Return the cluster to start, or raise a usage error."""
        self._check_backend()
        scenario = describe(self.file, self._cluster_fields(), self.on)
        cluster = scenario.cluster
        self._check_size(cluster)
        spec = self._common_spec(cluster)
        plan_places(self.base, spec.count + spec.clients)
        if capabilities(self.on).is_simulated:
            spec = self._simulated(spec, scenario)
        if cluster.product and not self.file:
            check_description(scenario, self.on)
        if (self.file or cluster.product) and cluster.definition.has_nomad_core:
            spec = replace(spec, settings=dict(agent_settings(cluster)))
        if self.file:
            spec = replace(spec, names=tuple(cluster.all_places))
        if cluster.regions:
            spec = replace(spec, regions=cluster.node_regions)
        return spec

    def _check_backend(self) -> None:
        other = "live" if capabilities(self.on).is_simulated else "sim"
        for name in ONLY_ON[other]:
            if (value := getattr(self, name)) is not False and value not in (None, ()):
                raise click.UsageError(f"--{name.replace('_', '-')} requires --on {other}")

    def _cluster_fields(self) -> dict[str, object]:
        keys = given_keys(self.key_file) if capabilities(self.on).is_simulated else ()
        product = self.product and product_named(self.product).name
        fields = {
            "nodes": self.nodes,
            "clients": self.clients,
            "profile": self.profile,
            "product": "" if product == OWN_AGENT.product else product,
            "raft_protocol": self.raft_protocol and str(self.raft_protocol),
            "overrides": {"encrypt": encode_key(keys[0])} if keys else None,
            "labels": {self.label: ("*",)} if self.label else None,
        }
        return {key: value for key, value in fields.items() if value is not None}

    def _check_size(self, cluster: ScenarioCluster) -> None:
        limit = SIMULATED_NODES_MAX if capabilities(self.on).is_simulated else NODES_MAX
        if (total := cluster.size) > limit:
            text = f"--nodes and --clients must add up to at most {limit}, got {total}"
            raise click.UsageError(
                text + "; for more, add --on sim" * (total <= SIMULATED_NODES_MAX)
            )
        if not cluster.definition.has_nomad_core:
            if cluster.clients:
                raise click.UsageError("--clients are Nomad's; with --product, use only --nodes")
        elif (servers := max(cluster.sizes.values())) > SERVERS_MAX:
            text = f"at most {SERVERS_MAX} servers can elect a leader, got {servers}"
            if cluster.clients:
                raise click.UsageError(f"--clients needs a leader, but {text}")
            click.echo(f"warning: {text}; this cluster will only gossip", err=True)

    def _common_spec(self, cluster: ScenarioCluster) -> ClusterSpec:
        key = cluster.key_of(cluster.agent_values["encrypt"])
        return ClusterSpec(
            count=sum(cluster.sizes.values()),
            clients=size_of(cluster.clients),
            profile=cluster.profile,
            labels=tuple(map(cluster.label_of, cluster.node_regions)) if cluster.labels else (),
            key=encode_key(key) if key else "",
            elects=cluster.raft or not self.file,
            awaits_leader=cluster.raft,
            raft_protocol=self.raft_protocol or cluster.agent_values["raft_protocol"],
            base=self.base,
            allow_faults=self.allow_faults,
            serf_rpc=self.serf_rpc,
            open_acls=not (self.no_acl or self.serf_rpc),  # Serf's RPC would need an auth token.
            flags=("--fake-jobs",) if self.fake_jobs else (),
            has_node_metrics=True,
        )

    def _simulated(self, spec: ClusterSpec, scenario: Scenario) -> ClusterSpec:
        speed = 1.0 if self.speed is None else self.speed
        check_speed(speed)
        if self.join and speed != 1:
            raise click.UsageError("--join requires --speed 1, since real peers run in real time")
        tags, cluster = tuple(map(_parse_tag, self.tag)), scenario.cluster
        PortOptions(self.base, self.join, dict(tags)).check(cluster)
        product = "" if cluster.definition.has_nomad_core else cluster.definition.name
        return replace(
            spec,
            speed=speed,
            join=self.join,
            tags=tags,
            product=product,
            scenario=to_yaml(scenario),
        )


def _parse_tag(text: str) -> tuple[str, str]:
    key, separator, value = text.partition("=")
    if not (key and separator):
        raise click.UsageError(f"--tag: expected KEY=VALUE, got {text!r}")
    return key, value
