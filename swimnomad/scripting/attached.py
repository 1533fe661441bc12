"""Adapts a script to a running cluster.

A file's steps show whether it needs the Nomad clients. A script's steps are not known when it
attaches, so the clients take part wherever that does not restrict what it can do to the servers.
"""

from collections.abc import Collection

from msgspec.structs import replace

from swimnomad.base.prose import listed, plural
from swimnomad.errors import ConfigError
from swimnomad.products.nomad import NOMAD
from swimnomad.scenario.files.aliases import renamed, with_role_names
from swimnomad.scenario.files.attaching import fitted, ignored_keys
from swimnomad.scenario.files.fault_targets import with_fault_targets
from swimnomad.scenario.files.real_programs import without_programs
from swimnomad.scenario.spec.capabilities import ATTACHED
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.scenario.spec.initial_conditions import AttachedCluster
from swimnomad.scenario.spec.target_fields import targets_in
from swimnomad.scenario.spec.targets import SERVERS, is_random
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.scripting.arguments import python_text, validate


def fitted_setup(setup: Scenario, attached: AttachedCluster, keys: Collection[str]) -> Scenario:
    """Return a script's setup for a running cluster. `keys` are the dotted keys that it has set.

    Raises:
        ConfigError: If the setup does not match the cluster.
    """
    if "cluster.clients" not in keys and not _why_no_clients(attached):
        setup = replace(setup, cluster=replace(setup.cluster, clients=len(attached.clients)))
    setup, problems = fitted(setup, attached, set(keys) - {"cluster.clients"})
    if problems:
        raise ConfigError(f"attach: {problems[0].text}")
    setup = with_fault_targets(with_role_names(setup))
    validate(setup, ATTACHED)
    return setup


def ignored_note(given: ScenarioCluster, setup: Scenario, keys: Collection[str]) -> str:
    """Return a sentence on the arguments that an attached cluster does not follow, if any."""
    if (attached := setup.attached) is None:
        return ""
    real, size = attached.cluster, len(attached.members)
    ignored = list(ignored_keys(given, real, set(keys) - {"cluster.clients"}))
    if "cluster.nodes" in keys and sum(given.sizes.values()) != size:
        ignored.insert(0, "`nodes`")
    if "cluster.raft" in keys and given.raft != real.raft:
        ignored.append("`raft`")
    if not ignored:
        return ""
    nodes = f"{plural(size, 'member')} of {real.main_program.title}"
    kept = f"{attached.title} keeps its {nodes}, and their settings"
    return f"ignored {python_text(listed(ignored))}: {kept}"


def fitted_call(call: Scenario, setup: Scenario, given: ScenarioCluster) -> Scenario:
    """Return a step or check with the names of the running cluster.

    Args:
        call: A scenario with only that step or check.
        setup: The result of `fitted_setup`.
        given: The cluster as the script has described it.

    Raises:
        ConfigError: If a step selects Nomad clients that do not take part.
    """
    assert setup.attached is not None
    call, _ = fitted(replace(call, cluster=given), setup.attached, ())
    if call.cluster.clients and not setup.cluster.clients:
        reason = _why_no_clients(setup.attached) or "of clients=0"
        raise ConfigError(f"the Nomad clients do not take part, because {reason}")
    call = with_fault_targets(call)
    if given.clients or not setup.cluster.clients:
        return call
    # Pick as in a file without clients. No peer would detect the fault of one.
    picks = filter(is_random, targets_in(call.steps))
    return renamed(call, {pick: f"{pick} of {SERVERS}" for pick in picks if " of " not in pick})


def detached(scenario: Scenario) -> Scenario:
    """Return the scenario of an attached cluster in the form that a file needs."""
    scenario = without_programs(scenario)
    cluster = scenario.cluster
    if not cluster.clients or cluster.definition is NOMAD:
        return scenario
    # In a file, the clients of any other product are gossip members. Nomad has no gossip settings,
    # but an attached cluster keeps its own anyway.
    nomad = replace(cluster.with_product(NOMAD.name), clients=cluster.clients, overrides={})
    return replace(scenario, cluster=nomad)


def _why_no_clients(attached: AttachedCluster) -> str:
    """Return why the clients are left out by default; empty if they take part."""
    remedy = f"to include them, pass clients={len(attached.clients)}"
    if len(attached.client_regions) > 1:
        return "they are in several regions, which is not supported"
    if any(key.removeprefix("client-") not in attached.refusals for key in attached.refusals):
        # The run would refuse those faults for the servers too.
        return f"they cannot take all link faults that the servers can; {remedy}"
    if attached.cluster.regions and attached.region in attached.client_regions:
        # No target selects only the servers of one region.
        return f'"random" would also pick them in {attached.region}; {remedy}'
    return ""
