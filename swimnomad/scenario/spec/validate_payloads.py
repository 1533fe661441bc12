"""Validation of what members carry: names, tags, metadata and state."""

from swimnomad.protocol.swim.config import META_BYTES_MAX
from swimnomad.scenario.spec.capabilities import capabilities
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.scenario.spec.payloads import NAME_LENGTH_MAX, STATE_BYTES_MAX
from swimnomad.scenario.spec.problem import Problem, Problems
from swimnomad.scenario.spec.quantities import Selection
from swimnomad.scenario.spec.targets import matching


def payload_problems(cluster: ScenarioCluster, on: str) -> Problems:
    """Yield the errors in the keys of `cluster` that give members a size."""
    product = cluster.definition
    for key in cluster.payload_keys:
        if why := payload_refusal(cluster, on):
            yield Problem(f"cluster.{key}", why)
        elif key == "tags" and not product.serf:
            yield Problem("cluster.tags", f"{product.title} has no Serf; use `metadata`, a size")
        elif key in ("metadata", "state", "rejoin") and (product.serf or cluster.raft):
            text = "requires a product without Serf, such as memberlist, and no Raft"
            yield Problem(f"cluster.{key}", text + "; use `tags`" * (key == "metadata"))
    limits = (
        ("metadata", cluster.metadata, META_BYTES_MAX),
        ("state", cluster.state, STATE_BYTES_MAX),
        ("name-length", cluster.name_length, NAME_LENGTH_MAX),
    )
    for key, value, most in limits:
        if value > most:
            yield Problem(f"cluster.{key}", f"expected at most {most:,}, got {value:,}")
    if cluster.rejoin and product.dskit:
        yield Problem("cluster.rejoin", f"on {product.title}, set `rejoin_interval` in `overrides`")
    if cluster.seeds != () and not cluster.rejoin_interval:
        yield Problem("cluster.seeds", "requires `rejoin`, or `rejoin_interval` in `overrides`")
    yield from selection_problems(cluster, cluster.seeds, "cluster.seeds")


def payload_refusal(cluster: ScenarioCluster, on: str) -> str:
    """Return why a scenario cannot decide what its members carry; empty if it can."""
    if not capabilities(on).is_simulated:
        return f"not supported on {on}; it works on sim and model"
    return "not supported with your own code, which sets this" if cluster.runs_own_code else ""


def selection_problems(cluster: ScenarioCluster, selection: Selection, key: str) -> Problems:
    """Yield an error for each target of a selection that matches no node."""
    for target in () if isinstance(selection, int) else selection:
        if not matching(target, places := cluster.node_places, places):
            text = f"{target!r} matches no node; expected a number, names, globs or zones"
            yield Problem(key, text)
