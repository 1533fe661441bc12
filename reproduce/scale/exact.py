"""A trial on the exact simulator, with gossip nodes that have no Serf on top."""

from collections import Counter
from itertools import permutations

from reproduce.scale.trials import FAULTY, NEAR, Figures, Trial, figures_of
from swimnomad.base.faults import LinkFault
from swimnomad.protocol.swim.effects import Event
from swimnomad.protocol.swim.events import NodeLeft, NodeSuspected, SelfRefuted
from swimnomad.sim.converged import swim_nodes
from swimnomad.sim.network import Link
from swimnomad.sim.world import World


def run_exact(trial: Trial, seed: int) -> Figures:
    """Run it."""
    world = _world_of(trial, seed)
    crashed, paused, cut_off = faulty = list(world.hosts)[: len(FAULTY)]
    heard: dict[str, float] = {}
    verdicts: dict[str, float] = {}
    false_verdicts: Counter[str] = Counter()
    refutations = 0

    def observe(now: float, node: str, event: Event) -> None:
        nonlocal refutations
        if isinstance(event, SelfRefuted):
            refutations += now <= trial.end
        elif isinstance(event, NodeSuspected | NodeLeft) and node not in faulty:
            if event.name == crashed:
                heard.setdefault(node, now)
                if isinstance(event, NodeLeft):
                    verdicts.setdefault(node, now)
            elif isinstance(event, NodeLeft) and now <= trial.end:
                false_verdicts[event.name] += 1

    world.observers.append(observe)
    world.run_until(trial.faults_at)
    world.hosts[crashed].kill()
    world.hosts[paused].pause()
    world.set_fault(cut_off, "stall", LinkFault(blocked=True))
    world.schedule.at(trial.resume_at, world.hosts[paused].resume)
    world.schedule.at(trial.reconnect_at, world.heal)
    world.run_until(trial.end)
    datagrams = sum(host.traffic.datagrams_sent for host in world.hosts.values())
    world.run_while(lambda: len(verdicts) < trial.members - len(FAULTY), trial.limit)
    times = list(heard.values()), list(verdicts.values())
    return figures_of(trial, *times, list(false_verdicts.values()), refutations, datagrams)


def _world_of(trial: Trial, seed: int) -> World:
    world = World(f"{trial.members}/{trial.faults_at}/{seed}")
    world.network.default_link = Link(NEAR, trial.loss)
    swim_nodes(world, trial.members, **trial.settings)
    for number, host in enumerate(world.hosts.values()):
        host.region = str(number % trial.regions)
    for source, target in permutations(range(trial.regions), 2):
        world.set_link(str(source), str(target), Link(trial.far, trial.loss))
    return world
