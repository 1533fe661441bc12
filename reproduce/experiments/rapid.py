"""The two pictures of Rapid's paper in which memberlist does not settle: links that fail one way.

1 % of the members are faulty: they lose all that comes in for 20 s and then nothing for 20 s, or
80 % of their packets all the time. The paper's text says outgoing packets and its caption says
ingress, so both are run. A stable view would be one without the faulty members.
"""

from msgspec.structs import replace

from reproduce.effort import Effort
from reproduce.pool import Pool, settings_of
from reproduce.rows import Measurement
from swimnomad.base.faults import Direction, LinkFault
from swimnomad.base.values import Value
from swimnomad.protocol.swim.events import NodeJoined, NodeLeft

SIZE = 1000
PHASE = 20.0
QUIET = 2.0


class Course(Value, frozen=True):
    """A run: `loss` in one `direction` at 1 % of the members; flapping, or for all of `run`."""

    size: int
    loss: float
    is_flapping: bool
    run: float
    seed: str
    direction: Direction = "in"


class Views(Value, frozen=True):
    """What the healthy members' views did.

    `cycles_changed`: cycles of 40 s in which some view changed. `final_removals`: faulty members
    that no healthy one held alive at the end, and that nobody took back in the last third;
    `all_removed`: whether those were all. `false`: failures reported of healthy members.
    """

    cycles: int
    cycles_changed: int
    final_removals: int
    all_removed: bool
    removals: int
    returns: int
    false: int


def watch_views(course: Course) -> Views:
    """Run one course and watch who removes whom and takes whom back."""
    pool = Pool(course.size, settings_of("lan"), course.seed)
    world = pool.world
    faulty = dict.fromkeys(pool.rng.sample(pool.names, max(1, course.size // 100)))
    removed: list[tuple[float, str]] = []
    returned: list[tuple[float, str]] = []
    false = 0

    def note_left(now: float, node: str, event: NodeLeft) -> None:
        nonlocal false
        if node not in faulty:
            if event.name in faulty:
                removed.append((now, event.name))
            else:
                false += 1

    def note_joined(now: float, node: str, event: NodeJoined) -> None:
        if node not in faulty and event.name in faulty:
            returned.append((now, event.name))

    pool.watch(NodeLeft, note_left)
    pool.watch(NodeJoined, note_joined)
    world.run_for(QUIET)
    started = world.now
    faults = [LinkFault(direction=course.direction, blocked=True)]
    if course.loss < 1:
        udp = LinkFault(direction=course.direction, loss=course.loss, transport="udp")
        faults = [udp, replace(udp, transport="tcp")]
    while world.now < started + course.run:
        for name in faulty:
            for fault in faults:
                world.set_fault(name, f"rapid-{fault.transport}", fault)
        world.run_for(PHASE)
        if course.is_flapping:
            for name in faulty:
                world.clear_faults(name)
        world.run_for(PHASE)
    cycles = round((world.now - started) / (2 * PHASE))
    changed = {int((at - started) // (2 * PHASE)) for at, _ in (*removed, *returned)}
    calm_since = started + course.run * 2 / 3
    back_late = {name for at, name in returned if at >= calm_since}
    gone = [name for name in faulty if name not in back_late and _is_gone(pool, name, faulty)]
    return Views(
        cycles,
        len([cycle for cycle in changed if cycle < cycles]),
        len(gone),
        len(gone) == len(faulty),
        len(removed),
        len(returned),
        false,
    )


def _is_gone(pool: Pool, name: str, faulty: dict[str, None]) -> bool:
    """Whether no healthy member holds it as alive or suspect."""
    for own_name, node in pool.nodes.items():
        entry = node.table.get(name)
        if own_name not in faulty and entry is not None and entry.is_live:
            return False
    return True


def rapid_views(effort: Effort) -> list[Measurement]:
    """The rows on one-way failures of 1 % of the members."""
    size = effort.pick(SIZE, 200)
    run = float(effort.pick(240, 80))
    flapping = Course(size, 1.0, is_flapping=True, run=run, seed=f"{effort.seed}/flap")
    lossy = Course(size, 0.8, is_flapping=False, run=run, seed=f"{effort.seed}/lossy")
    courses = [flapping, lossy, replace(lossy, direction="out")]
    flap, inbound, outbound = effort.spread(watch_views, courses)
    trials = f"{size:,} members, {run:g} s, one run"
    return [
        *_rows(flap, "rapid-flapping", "rapid-flapping-removed", trials),
        *reversed(_rows(inbound, "rapid-loss-in-views", "rapid-loss-in", trials)),
        *reversed(_rows(outbound, "rapid-loss-out-views", "rapid-loss-out", trials)),
    ]


def _rows(views: Views, changed: str, removed: str, trials: str) -> list[Measurement]:
    """Return the rows with these keys: on changed views, and on the removal of the faulty."""
    shown = f"{views.cycles_changed} of {views.cycles} cycles"
    seen = f"{views.removals:,} removals, {views.returns:,} returns, {views.false:,} false"
    return [
        Measurement(changed, views.cycles_changed / views.cycles, shown, trials, seen),
        Measurement(removed, float(views.all_removed), f"{views.final_removals} for good", trials),
    ]
