"""Does membership converge after any mix of short faults?

A Hypothesis test: install pytest and hypothesis, then run `pytest test_random_faults.py`. If it
fails, Hypothesis shrinks the faults and prints them as a scenario file.
"""

from hypothesis import given, note, settings
from hypothesis import strategies as st

from swimnomad import Cluster, checks

NODES = [f"node-{number}" for number in range(1, 6)]
FAULTS = st.tuples(
    st.sampled_from(["kill", "pause", "partition"]), st.sampled_from(NODES), st.integers(1, 20)
)


@settings(max_examples=20, deadline=None)
@given(faults=st.lists(FAULTS, min_size=1, max_size=3), seed=st.integers(1, 1000))
def test_membership_converges(faults: list[tuple[str, str, int]], seed: int) -> None:
    """Inject the faults one after another, then wait for every node to list every other."""
    sim = Cluster(nodes=NODES, start="converged", seed=seed)
    try:
        for fault, node, seconds in faults:
            getattr(sim, fault)(node, duration=seconds)
            sim.run(seconds + 1)
        sim.run(until=checks.converged(), timeout="5m")
    finally:
        note(sim.scenario())
    for node in NODES:
        assert [member.status for member in sim.members(node)] == ["alive"] * len(NODES)
