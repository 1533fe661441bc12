"""Describe the available steps and editable settings for the lab's page."""

from __future__ import annotations

import inspect
import types
import typing
from collections.abc import Container, Mapping
from itertools import chain
from typing import Annotated, Any, Literal

import msgspec

from swimnomad.base.faults import Latency
from swimnomad.base.suggestions import choices
from swimnomad.errors import ConfigError
from swimnomad.products.catalog import PRODUCTS
from swimnomad.protocol.gossip_settings import (
    LIFEGUARD,
    LIFEGUARD_PARTS,
    expand_lifeguard,
    gossip_settings,
)
from swimnomad.protocol.swim.config import PROFILES
from swimnomad.scenario.spec.capabilities import supports
from swimnomad.scenario.spec.cluster import NetworkSpec, ScenarioCluster, Targets
from swimnomad.scenario.spec.quantities import Target
from swimnomad.scenario.spec.settings import SETTING_KINDS
from swimnomad.scenario.spec.units import write_duration, write_share
from swimnomad.scenario.spec.validate_cluster import cluster_problems, size_problems
from swimnomad.scenario.steps import STEPS
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.scenario.steps.base.step import StepKind

Json = dict[str, object]

ADJUSTABLE: Mapping[str, str] = {
    "probe_interval": "Time between probes.",
    "probe_timeout": "Time to wait for an ack.",
    "indirect_checks": "Number of peers used for indirect probes.",
    "stream_pings": "Retry a failed probe over TCP.",
    "suspicion_mult": "Multiplier for the minimum suspicion timeout.",
    "suspicion_max_timeout_mult": "Maximum timeout, as a multiple of the minimum.",
    "gossip_interval": "Time between gossip rounds.",
    "gossip_nodes": "Peers contacted in each gossip round.",
    "retransmit_mult": "Multiplier for gossip retransmissions.",
    "push_pull_interval": "Time between full state syncs.",
    LIFEGUARD: "The next three settings at once.",
    "lha_probe": "Lifeguard: unhealthy nodes probe less often.",
    "lha_suspicion": "Lifeguard: timeouts start long, and confirmations shorten them.",
    "buddy": "Lifeguard: notify suspects when probing them.",
    "awareness_max_multiplier": "Lifeguard: maximum probe slowdown; 1 disables it.",
}
"""Settings that have a visible effect in a small cluster, with their descriptions."""


def plain_scenario(nodes: int, profile: str | None, backend: str, product: str = "") -> Scenario:
    """Return a scenario with a converged cluster and no steps.

    Raises:
        UsageError: If the product is unknown, or the backend does not support the cluster.
    """
    plain = ScenarioCluster(nodes=nodes, product=product, start="converged")
    cluster = with_settings(plain, profile, {}, backend)
    return Scenario("lab", "", cluster, NetworkSpec(), steps=(), expect=())


def describe_settings(cluster: ScenarioCluster, seed: int, *, can_go_back: bool) -> Json:
    """Return a cluster's settings as JSON for the page, limited to those its product has."""
    product = cluster.definition
    now = msgspec.structs.asdict(gossip_settings(cluster.profile, cluster.scale, cluster.settings))
    now[LIFEGUARD] = any(now[part] for part in LIFEGUARD_PARTS)
    return {
        "product": product.name,
        "products": [one.name for one in PRODUCTS],
        "profile": cluster.profile,
        "profiles": list(dict.fromkeys([*product.profiles, cluster.profile])),
        "seed": seed,
        "overrides": {
            name: _written(name, value)
            for name, value in cluster.overrides.items()
            if name != "encrypt"  # It may be a key. A change of the others keeps it.
        },
        "adjustable": [
            {
                "name": name,
                "value": _written(name, now[name]),
                "kind": _kind_of(SETTING_KINDS[name]),
                "text": text,
            }
            for name, text in ADJUSTABLE.items()
            if expand_lifeguard({name: True}).keys() <= product.settings.keys()
        ],
        "can_go_back": can_go_back,
    }


def _written(name: str, value: Any) -> object:  # noqa: ANN401 - any setting
    """Convert a setting's value to scenario file syntax."""
    is_duration = _kind_of(SETTING_KINDS.get(name)) == "duration"
    return write_duration(value) if is_duration and value is not None else value


def describe_steps(backend: str, refused: Container[str] = ()) -> list[Json]:
    """Describe the steps that a backend supports, with their arguments."""
    return [
        {
            "word": word,
            "text": inspect.getdoc(kind),
            "short": _key_of(kind, kind.SHORT),
            "lives": list(kind.LIVES),
            "ended_by": kind.ENDED_BY,
            "arguments": _arguments(kind),
        }
        for word, kind in STEPS.items()
        if not kind.RUNS_STEPS and supports(backend, kind.NEEDS) and word not in refused
    ]


def _key_of(kind: type[StepKind], field: str) -> str:
    """Return the scenario file key for a step argument."""
    names = {one.name: one.encode_name for one in msgspec.structs.fields(kind)}
    return names.get(field, "")


def _arguments(kind: type[StepKind]) -> list[Json]:
    hints = typing.get_type_hints(kind, include_extras=True)
    found: list[Json] = []
    for field in msgspec.structs.fields(kind):
        of = hints[field.name]
        default = None if field.default is msgspec.NODEFAULT else field.default
        what = "nodes" if of in (Target, Targets) else _kind_of(of)
        found.append(
            {
                "name": field.encode_name,
                "kind": what,
                "is_needed": field.required,
                "default": _default(default, what),
                "choices": _choices(of),
            }
        )
    return found


def _default(value: Any, kind: str) -> object:  # noqa: ANN401 - any argument
    """Return a default in scenario file syntax, or None if a form field cannot hold it."""
    if isinstance(value, Latency):
        return write_duration(value.a) if value.kind == "constant" else None
    if value is None or isinstance(value, dict):
        return None
    if kind == "duration":
        return write_duration(abs(value))
    return write_share(value) if kind == "share" else value


def _kind_of(hint: Any) -> str:  # noqa: ANN401 - a type of the model
    """Return the kind of form field to use for a type annotation."""
    if typing.get_origin(hint) in (typing.Union, types.UnionType):
        (hint,) = (one for one in typing.get_args(hint) if one is not types.NoneType)
    if typing.get_origin(hint) is Annotated:
        marker = typing.get_args(hint)[1]
        return "duration" if marker in ("duration", "signed") else str(marker)
    if typing.get_origin(hint) is Literal:
        return "choice"
    names = {bool: "flag", int: "number", float: "number", Latency: "duration"}
    return names.get(hint, "text")


def _choices(hint: Any) -> list[str] | None:  # noqa: ANN401 - a type of the model
    return list(typing.get_args(hint)) if typing.get_origin(hint) is Literal else None


def with_settings(
    cluster: ScenarioCluster,
    profile: str | None,
    overrides: Mapping[str, object],
    backend: str = "sim",
) -> ScenarioCluster:
    """Return the cluster with its profile and overrides replaced.

    Raises:
        ConfigError: If the settings are invalid for this backend.
    """
    if profile is not None and profile not in PROFILES:
        raise ConfigError(f"unknown profile {profile!r}; expected {choices(profile, PROFILES)}")
    changed = msgspec.structs.replace(
        cluster,
        profile=profile or cluster.profile,
        overrides={**cluster.overrides, **overrides},
    )
    for problem in chain(size_problems(changed, backend), cluster_problems(changed, backend, ())):
        raise ConfigError(f"{problem.key.removeprefix('cluster.')}: {problem.text}")
    return changed
