"""Compares a cluster with its state before a run."""

import shlex
from collections.abc import Iterator, Mapping
from typing import NamedTuple

import trio

from swimnomad.base.prose import listed, plural
from swimnomad.base.texts import printable
from swimnomad.clusters.ledger import Baseline, ContainerState
from swimnomad.clusters.places.place import ControlledPlace, running
from swimnomad.clusters.survey import Survey
from swimnomad.clusters.waiting import WaitNotice

RECOVERY_TIME = 120.0
"""Seconds to wait for the earlier state. A leader may add a server only once per minute."""
INTERVAL = 1.0


class Difference(NamedTuple):
    """One way in which a cluster is not as it was."""

    problem: str
    remedy: str
    may_resolve: bool = False
    """Whether waiting can help."""


class Comparison(NamedTuple):
    """Whether a cluster has returned to its earlier state, and a clause with the details."""

    is_same: bool
    text: str


async def record_baseline(place: ControlledPlace) -> None:
    """Store the state of a converged cluster in its ledger."""
    members = [node.name for node in running(place.roster.members)]
    voters = {
        pool: [name for name in names if name in members]  # Autopilot may remove the others.
        for pool, names in (await Survey(place).voters()).items()
    }
    baseline = Baseline(members, voters, await place.container_states())
    with place.ledger.edit() as faults:
        faults.baseline = baseline


async def wait_for_baseline(place: ControlledPlace) -> list[Difference]:
    """Wait until the cluster matches the ledger's baseline, if any. Return what still differs."""
    if (baseline := place.ledger.read().baseline) is None:
        return []
    deadline, notice = trio.current_time() + RECOVERY_TIME, WaitNotice()
    while True:
        differences = await _differences(place, baseline)
        pending = [difference for difference in differences if difference.may_resolve]
        if not pending or trio.current_time() >= deadline:
            return differences
        notice.update(f"waiting for the cluster to be as it was: {pending[0].problem}")
        await trio.sleep(INTERVAL)


async def compare_with_baseline(place: ControlledPlace) -> Comparison | None:
    """Wait until the cluster matches the ledger's baseline, and clear it. None if it has none."""
    if (baseline := place.ledger.read().baseline) is None:
        return None
    differences = await wait_for_baseline(place)
    with place.ledger.edit() as faults:
        faults.baseline = None
    if differences:
        details = "; ".join(f"{problem} ({remedy})" for problem, remedy, _ in differences)
        return Comparison(False, printable(f"{place.title} is not as it was: {details}"))
    counts = {
        "member": len(baseline.members),
        "voter": sum(map(len, baseline.voters.values())),
        "container": len(baseline.containers),
    }
    compared = listed([plural(count, noun) for noun, count in counts.items() if count])
    return Comparison(True, f"no difference from before the first fault in {compared}")


async def _differences(place: ControlledPlace, baseline: Baseline) -> list[Difference]:
    containers = await place.container_states()
    await place.find_added()
    for node in place.roster.nodes.values():
        if node.container not in baseline.containers:  # Only the user can have added this node.
            containers.pop(node.container, None)
    differences = list(_container_differences(baseline.containers, containers))
    await place.refresh()
    survey = Survey(place)
    diagnose = f"run `swimnomad diagnose --attach {shlex.quote(place.target)}`"
    members = {name: node for name, node in place.roster.nodes.items() if name in baseline.members}
    for name, node in members.items():
        if node.condition != "running" and not node.container:
            verb = "resume" if node.condition == "paused" else "restart"
            remedy = f"run `swimnomad cluster {verb} {name}`"
            differences.append(Difference(f"{name} is {node.condition}", remedy))
    for name, problem in (await survey.list_problems(running(members), joins=True)).items():
        differences.append(Difference(f"{name}: {problem}", diagnose, may_resolve=True))
    if baseline.voters and survey.raft_problem:
        await survey.examine()  # A fault may have kept the server from checking the token.
        if unread := survey.raft_problem:
            return [*differences, Difference(unread, "use the token of the run", may_resolve=True)]
    voters = await survey.voters()
    for pool, earlier in baseline.voters.items():
        if pool not in voters:
            differences.append(Difference(f"{pool} has no leader", diagnose, may_resolve=True))
            continue
        for node in running(members):
            if node.name in earlier and node.name not in voters[pool]:
                problem = f"{node.name} is not a voter"
                differences.append(Difference(problem, diagnose, may_resolve=True))
    return differences


def _container_differences(
    earlier: Mapping[str, ContainerState], current: Mapping[str, ContainerState]
) -> Iterator[Difference]:
    for name in sorted(current.keys() - earlier.keys()):
        yield Difference(f"container {name} is new", "remove it unless you added it")
    for name, before in earlier.items():
        after = current.get(name)
        if after is None:
            yield Difference(f"container {name} was removed", "run `docker compose up -d`")
        elif before.is_restarting:
            continue  # It was in a crash loop, and so has no state to return to.
        elif after.is_restarting:
            remedy = f"see `docker logs {name}`"
            yield Difference(f"container {name} keeps exiting", remedy, may_resolve=True)
        elif after.condition != before.condition:
            start = "unpause" if after.condition == "paused" else "start"
            verb = {"running": start, "paused": "pause", "stopped": "stop"}[before.condition]
            problem = f"container {name} was {before.condition} and is {after.condition}"
            yield Difference(problem, f"run `docker {verb} {name}`")
        elif after.has_lost_network and not before.has_lost_network:
            problem = f"container {name} has lost the network that it shared"
            yield Difference(problem, f"run `docker restart {name}`")
        elif after.addresses != before.addresses:
            problem = f"container {name} had {_addresses(before)} and has {_addresses(after)}"
            yield Difference(problem, "reconnect it with `docker network connect`")


def _addresses(state: ContainerState) -> str:
    addresses = [f"{address} on {network}" for network, address in state.addresses.items()]
    return ", ".join(addresses) or "no address"
