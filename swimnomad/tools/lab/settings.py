"""Describe the available steps and editable settings for the lab's page."""

import inspect
import re
import types
import typing
from collections.abc import Container, Mapping
from itertools import chain
from typing import Annotated, Any, Literal, NamedTuple

import msgspec

from swimnomad.base.latency import Latency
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
from swimnomad.scenario.files.loader import read_overrides
from swimnomad.scenario.files.validate import problems
from swimnomad.scenario.spec.capabilities import supports
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.scenario.spec.network import NetworkSpec
from swimnomad.scenario.spec.quantities import SEED_MAX, Target, Targets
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


class ChangedSettings(msgspec.Struct):
    """The request body for other settings. Those that it omits keep their current overrides."""

    overrides: dict[str, Any] = {}
    profile: str | None = None
    seed: int | str | None = None
    """The page sends text, because JavaScript rounds large integers."""
    product: str | None = None
    """Another product, whose defaults replace the current profile and overrides."""

    def applied_to(self, scenario: Scenario, seed: int) -> tuple[Scenario, int]:
        """Return the scenario and the seed with these changes.

        Raises:
            ConfigError: If the settings are invalid.
        """
        overrides = read_overrides(msgspec.json.encode(self.overrides).decode())
        cluster = scenario.cluster
        if self.product is not None:
            cluster = msgspec.structs.replace(cluster.with_product(self.product), overrides={})
        if LIFEGUARD in overrides:  # Earlier overrides of its parts would take precedence.
            kept = {
                name: value
                for name, value in cluster.overrides.items()
                if name not in LIFEGUARD_PARTS
            }
            cluster = msgspec.structs.replace(cluster, overrides=kept)
        cluster = with_settings(cluster, self.profile, overrides)
        changed = msgspec.structs.replace(scenario, cluster=cluster)
        return changed, seed if self.seed is None else _read_seed(str(self.seed))


class Difference(NamedTuple):
    """A setting with its value in each of two runs, as text."""

    name: str
    before: str
    after: str


def check_steps(scenario: Scenario, cluster: ScenarioCluster) -> None:
    """Check that another cluster can run all steps that the scenario's own cluster can.

    Raises:
        ConfigError: If it cannot. The message names the first such step.
    """
    known = {problem.key for problem in problems(scenario, "sim")}
    for problem in problems(msgspec.structs.replace(scenario, cluster=cluster), "sim"):
        if problem.key not in known and (place := re.match(r"steps\[(\d+)\]", problem.key)):
            step = scenario.steps[int(place[1])].planned_text()
            raise ConfigError(f"these settings cannot replay `{step}`: {problem.text}")


def _read_seed(text: str) -> int:
    if not re.fullmatch("[0-9]{1,19}", text) or int(text) > SEED_MAX:
        raise ConfigError(f"seed: expected a whole number from 0 to {SEED_MAX}, got {text!r}")
    return int(text)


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
    values = _effective_values(cluster)
    parts = {values[part] for part in LIFEGUARD_PARTS}
    values[LIFEGUARD] = parts.pop() if len(parts) == 1 else None  # None if only some are on.
    return {
        "product": product.name,
        "has_serf": product.serf,
        "products": [one.name for one in PRODUCTS],
        "profile": cluster.profile,
        "profiles": list(dict.fromkeys([*product.profiles, cluster.profile])),
        "seed": str(seed),
        "adjustable": [
            {
                "name": name,
                "value": values[name],
                "kind": _kind_of(SETTING_KINDS[name]),
                "text": text,
                "parts": LIFEGUARD_PARTS if name == LIFEGUARD else (),
            }
            for name, text in ADJUSTABLE.items()
            if expand_lifeguard({name: True}).keys() <= product.settings.keys()
        ],
        "can_go_back": can_go_back,
    }


def differences(before: tuple[Scenario, int], after: tuple[Scenario, int]) -> list[Difference]:
    """Return the settings whose effective values differ between two scenarios with their seeds."""
    old, new = (_value_texts(scenario.cluster, seed) for scenario, seed in (before, after))
    return [Difference(name, old[name], new[name]) for name in old if old[name] != new[name]]


def _value_texts(cluster: ScenarioCluster, seed: int) -> dict[str, str]:
    values = {"product": cluster.definition.name, "profile": cluster.profile, "seed": seed}
    return {
        name: ("on" if value else "off") if isinstance(value, bool) else str(value)
        for name, value in (values | _effective_values(cluster)).items()
    }


def _effective_values(cluster: ScenarioCluster) -> dict[str, object]:
    """Return the values with which the nodes run, in scenario file syntax."""
    config = gossip_settings(cluster.profile, cluster.scale, cluster.settings)
    return {name: _written(name, getattr(config, name)) for name in ADJUSTABLE if name != LIFEGUARD}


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
