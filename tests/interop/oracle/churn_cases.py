"""The experiments on leaves, joins, restarts, tag changes and user events."""

from typing import NamedTuple

from tests.interop.oracle.runs import Experiment, Fault


class Case(NamedTuple):
    experiment: Experiment
    runs: int


def cases(members, changing, burst, *, runs, burst_runs, event_buffer=512):
    """Return the cases for one pool by name.

    Args:
        members: Size of the pool.
        changing: Number of nodes that leave, join, restart or change their tags at once.
        burst: Number of user events in the burst. One node sends 500 per second.
        runs: Number of runs on each side.
        burst_runs: Number of runs of the burst, which takes the most CPU time.
        event_buffer: Size of Serf's event buffer.
    """

    def case(window, *faults, runs=runs):
        """Return a case that ends `window` seconds after the start of its last step."""
        duration = faults[-1].at + window
        experiment = Experiment(
            members, duration, faults, event_buffer=event_buffer, is_detailed=True
        )
        return Case(experiment, runs)

    last = tuple(range(members - changing + 1, members + 1))
    new = tuple(range(members + 1, members + changing + 1))
    # These events are sent first, to see whether a restarted node delivers them again.
    earlier = Fault("event", (1,), 0.1, 0.3, count=3)
    # A node that joins gossips every member that it learns of, which takes longer in a large pool.
    after_join = 4 + members // 7
    by_name = {
        f"{changing} leave": case(11, Fault("leave", last, 1)),
        f"{changing} join": case(after_join, Fault("start", new, 1)),
        f"{changing} crash and restart": case(after_join, earlier, Fault("restart", last, 3)),
        f"{changing} restart after a leave": case(
            after_join, earlier, Fault("leave", last, 3), Fault("restart", last, 16)
        ),
        f"{changing} lose their data and are joined": case(
            after_join, earlier, Fault("wipe", last, 2.5), Fault("join", (1,), 3, to=last)
        ),
        f"{changing} change their tags": case(14, Fault("tags", last, 1)),
        f"{burst} events": case(
            4 + burst // 32, Fault("event", (1,), 1, burst / 500, count=burst), runs=burst_runs
        ),
    }
    return {f"{members} members, {name}": one for name, one in by_name.items()}


CASES = cases(100, 10, 800, runs=10, burst_runs=5) | cases(300, 30, 800, runs=4, burst_runs=3)
SMALL_CASES = cases(20, 5, 160, runs=20, burst_runs=20, event_buffer=64)
"""The cases for which Serf's figures are recorded, so that they can be checked without Go."""
