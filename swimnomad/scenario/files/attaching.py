"""Adapts a scenario to a running cluster, and refuses what must not or cannot be done to it."""

from collections.abc import Container, Iterator

from msgspec.structs import replace

from swimnomad.base.node_names import common_prefix, numbered_names, unused_names
from swimnomad.base.prose import abbreviated, listed, plural
from swimnomad.scenario.files.aliases import renamed
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.scenario.spec.initial_conditions import AttachedCluster
from swimnomad.scenario.spec.problem import Problem, Problems
from swimnomad.scenario.spec.target_fields import targets_in
from swimnomad.scenario.spec.targets import (
    CLIENTS,
    matching,
    random_pick,
)
from swimnomad.scenario.steps.base.check import CheckKind
from swimnomad.scenario.steps.base.links import needs_carrier, standing_rules
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.scenario.steps.base.step import StepKind, all_steps

_SHAPE = ("nodes", "zones", "start", "raft", "program", "programs", "clients")
"""The keys of `cluster` that need no note: they are checked, or say nothing about behaviour."""
_AS_IT_WAS = "an attached cluster must be left as it was"


def fitted(
    scenario: Scenario, attached: AttachedCluster, keys: Container[str]
) -> tuple[Scenario, list[Problem]]:
    """Return the scenario for this cluster, and errors for the nodes that are not in it.

    `keys` are the dotted keys that the file contains.
    """
    given, cluster = scenario.cluster, attached.cluster
    clients = attached.clients if given.clients or _targets_clients(scenario, attached) else ()
    aliases = numbered_names(attached.members, clients)
    aliases |= {name: name for name in (*attached.members, *clients)}
    if "steps" in keys:  # A script knows the cluster's size, and names its nodes accordingly.
        aliases |= _added_names(scenario, attached)
    cluster = replace(cluster, clients=clients or 0)
    if given.start == "ready":
        cluster = replace(cluster, start="ready")
    is_counted = isinstance(given.nodes, int) and not (given.zones or given.regions)
    problems = (
        [Problem("cluster.app", "not supported with --attach")] if given.runs_function else []
    )
    if given.policies:
        problems.append(Problem("cluster.policy", "not supported with --attach"))
    if scenario.drill and len(attached.members) == 1:
        text = (
            f"needs at least two members, but {attached.members[0]} has no peer to detect a fault"
        )
        problems.append(Problem("drill", text))
    if given.clients and not clients:
        problems.append(Problem("cluster.clients", f"{attached.title} has no running Nomad client"))
    elif clients and len(attached.client_regions) > 1:
        text = f"{attached.title} has Nomad clients in several regions, which is not supported"
        problems.append(Problem("cluster.clients", text))
    elif clients:  # Clients belong to the first region.
        order = sorted(cluster.regions, key=lambda region: region not in attached.client_regions)
        cluster = replace(cluster, regions={region: cluster.regions[region] for region in order})
    if given.zones and all(isinstance(size, int) for size in given.zones.values()):
        # The names of such zones are generated, and stand for the members in the same order.
        aliases = dict(zip(given.node_places, attached.members, strict=False)) | aliases
    if missing := [] if is_counted else [name for name in given.node_places if name not in aliases]:
        known = abbreviated(attached.members, 8)
        text = f"{attached.title} has no {abbreviated(missing)}; its nodes are {known}"
        problems.append(Problem("cluster", text))
    elif given.zones:
        places = {aliases[name]: zone for name, zone in given.node_places.items()}
        if others := [name for name in attached.members if name not in places]:
            text = (
                f"the zones have {plural(len(places), 'node')}, but {attached.title} has "
                f"{len(attached.members)}, so {abbreviated(others)} would be in no zone; "
                f"add {plural(len(others), 'node')} to the zones"
            )
            problems.append(Problem("cluster.zones", text))
        zones = {
            zone: tuple(name for name in places if places[name] == zone) for zone in given.zones
        }
        cluster = replace(cluster, zones=dict(zones), regions={})
    notes = attached.notes
    if attached.clients and not clients:
        notes += (
            f"Left alone, because the scenario has no clients: {abbreviated(attached.clients, 8)}.",
        )
    if ignored := list(ignored_keys(given, cluster, keys)):
        notes += (
            f"The cluster kept its own settings, so the file's {listed(ignored)} did not apply.",
        )
    attached = replace(attached, notes=notes)
    scenario = replace(renamed(scenario, aliases), has_outside=attached.has_outside)
    return replace(scenario, cluster=cluster, attached=attached), problems


def _added_names(scenario: Scenario, attached: AttachedCluster) -> dict[str, str]:
    """Return an unused name for each node such as `node-4` that a file adds to its own."""
    started = [name for step in all_steps(scenario.steps) for name in step.args.new_nodes]
    own = scenario.cluster.node_places
    prefix = common_prefix(own)
    added = [name for name in started if name not in own and common_prefix([name]) == prefix]
    taken = {*attached.members, *attached.left_alone, *(set(started) - set(added))}
    unused = unused_names(common_prefix(attached.members), taken, len(added))
    return dict(zip(added, unused, strict=True))


def _targets_clients(scenario: Scenario, attached: AttachedCluster) -> bool:
    """Return whether any target selects Nomad clients, and no member."""
    numbers = range(1, len(attached.clients) + 1)
    numbered = [f"{prefix}{number}" for prefix in ("client-", "c") for number in numbers]
    for target in targets_in((scenario.steps, scenario.network)):
        pick = random_pick(target)
        group = target if pick is None else pick.among
        has_clients = group == CLIENTS or matching(group, [*attached.clients, *numbered])
        if has_clients and not matching(group, attached.members):
            return True
    return False


def ignored_keys(
    given: ScenarioCluster, real: ScenarioCluster, keys: Container[str]
) -> Iterator[str]:
    """Yield each of the keys that does not describe the running cluster, in backticks."""
    real_values = real.values
    for key, value in given.values.items():
        if value != real_values.get(key) and key not in _SHAPE and f"cluster.{key}" in keys:
            yield f"`{key}`"
    if "cluster.config" in keys:
        yield "`config`"
    if "cluster.clients" in keys and not given.clients:  # The loader has made them nodes.
        yield "`clients`"


def _refusal(scenario: Scenario, attached: AttachedCluster, needs: list[str]) -> str | None:
    if scenario.cluster.clients:
        needs = [*needs, *(f"client-{need}" for need in needs)]
    return next(filter(None, map(attached.refusals.get, needs)), None)


def refusals(
    scenario: Scenario, attached: AttachedCluster, args: StepKind | CheckKind, word: str, key: str
) -> Problems:
    """Yield an error if a step or check cannot be used on an attached cluster."""
    needs = [word, *args.requirements()] if isinstance(args, StepKind) else [word]
    if why := _refusal(scenario, attached, needs):
        yield Problem(key, why)
    elif getattr(args, "data", "") == "empty":
        yield Problem(f"{key}.data", f"would delete a node's data, and {_AS_IT_WAS}")
    elif isinstance(args, StepKind) and args.changes_settings:
        yield Problem(key, f"would change a node's settings, and {_AS_IT_WAS}")


def network_refusals(scenario: Scenario, attached: AttachedCluster) -> Problems:
    """Yield an error if the `network` section cannot be applied to an attached cluster."""
    network, places = scenario.network, scenario.cluster.all_places
    needs = ["links"] if network.stalls or standing_rules(network, places, has_links=False) else []
    needs += ["delays"] if needs_carrier(network, places) else []
    needs += ["tcp-loss" for link in network.links if link.transport == "tcp" and link.loss]
    if why := _refusal(scenario, attached, needs):
        yield Problem("network", why)
