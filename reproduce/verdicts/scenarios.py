"""Generates scenarios with kills, pauses, leaves, partitions and rollouts, from a random seed."""

import random
from collections.abc import Callable, Mapping, Sequence
from functools import partial

KINDS = ("kill", "pause", "leave", "partition", "rollout")
"""The kinds of fault. Consecutive seeds start with each of them in turn."""


def _text(cluster: str, steps: Sequence[str], checks: Sequence[str]) -> str:
    lines = [f"cluster: {{{cluster}, start: ready}}", "steps:"]
    lines += [f"  - {{{step}}}" for step in steps]
    lines += ["expect:", *(f"  - {{{check}}}" for check in checks)]
    return "\n".join(lines) + "\n"


def _fault(kind: str, target: str, seconds: int, after: int, name: str) -> list[str]:
    """Return the steps of a fault that ends by itself. The last one returns when it has ended."""
    start, end = f"after: {after}s", f"after: {seconds}s"
    match kind:
        case "kill" | "leave":
            ending = f"restart: of {name}"
        case "pause":
            ending = f"resume: of {name}"
        case _:
            target, ending = f"{{side: {target}}}", f"heal: {name}"
    return [f"{start}, {kind}: {target}, id: {name}", f"{end}, {ending}, id: after-{name}"]


def _faults(
    rng: random.Random, kind: str, first: str, later: str, lengths: Sequence[int]
) -> tuple[list[str], str]:
    """Return the steps of one or two faults, and the ID of the last step."""
    steps = _fault(kind, first, rng.choice(lengths), rng.randint(3, 12), "first")
    if rng.random() < 0.5:
        return steps, "after-first"
    second = rng.choice(KINDS[:-1]), later, rng.choice(lengths[:2]), rng.choice((5, 10, 20))
    return steps + _fault(*second, "second"), "after-second"


def _servers(product: str, rng: random.Random, kind: str) -> str:
    """Return a scenario for Raft servers, through which clients write."""
    size = 3 if kind == "rollout" else rng.choice((3, 3, 5))
    if kind == "rollout":
        how, address = rng.choice(("kill", "leave")), rng.choice(("same", "same", "new"))
        pace = rng.choice(("ready: voter", "ready: leader", "pause: 5s", "pause: 20s"))
        arguments = f"how: {how}, address: {address}, {pace}, timeout: 90s"
        steps, last = [f"after: 8s, rollout: {{{arguments}}}, id: all"], "all"
    else:
        target = rng.choice(("leader", "leader", "follower", "follower", "[leader, follower]"))
        later = f"node-{rng.randint(1, size)}"
        steps, last = _faults(rng, kind, target, later, (4, 12, 25, 45))
        steps.insert(0, "write: {rate: 4, for: 130s}")
    checks = (
        f"leader-changes: {rng.choice((0, 1, 1, 2, 3))}",
        f"leader: true, within: {rng.choice((10, 30, 60))}s, of: {last}",
        f"peers: true, within: {rng.choice((20, 60, 90))}s, of: {last}",
        f"converged: true, within: {rng.choice((10, 45, 90))}s, of: {last}",
    )
    return _text(f"product: {product}, nodes: {size}, servers: {size}", steps, checks)


def _ring(product: str, rng: random.Random, kind: str) -> str:
    """Return a scenario for a hash ring, whose timeouts are short enough to expire."""
    has_zones, size = rng.random() < 0.4, rng.choice((3, 4, 5))
    names = [f"node-{number + 1}" for number in range(size)]
    if has_zones:
        names = [f"{zone}-{number}" for zone in "abc" for number in (1, 2)]
    settings = {
        "heartbeat_period": rng.choice(("2s", "5s")),
        "heartbeat_timeout": rng.choice(("15s", "20s", "30s")),
        "replication_factor": rng.choice((3, 3, 3, 2)),
        "zone_awareness_enabled": str(has_zones).lower(),
        "unregister_on_shutdown": rng.choice(("true", "false")),
        "observe_period": rng.choice(("0s", "0s", "12s")),
        "final_sleep": rng.choice(("0s", "0s", "8s")),
        "rejoin_interval": rng.choice(("0s", "15s")),
    }
    if kind == "rollout":
        how, pause = rng.choice(("kill", "leave", "leave")), rng.choice((0, 3, 10))
        batch = "by-zone: true, batch: 2" if has_zones else f"batch: {rng.choice((1, 1, 2))}"
        arguments = f"how: {how}, {batch}, pause: {pause}s, timeout: 90s"
        steps, last = [f"after: 5s, rollout: {{{arguments}}}, id: all"], "all"
    else:
        target = f"[{', '.join(rng.sample(names, rng.choice((1, 2, 2))))}]"
        steps, last = _faults(rng, kind, target, rng.choice(names), (6, 12, 25, 40))
    checks = [
        "ring-quorum: writes",
        "ring-quorum: reads",
        f"unhealthy-entries: {rng.choice((0, 1, 2))}",
        f"converged: true, within: 45s, of: {last}",
    ]
    if kind == "partition":
        checks.append("ring-quorum: {seen-by: not of first}")
    nodes = "zones: {a: 2, b: 2, c: 2}" if has_zones else f"nodes: {size}"
    overrides = ", ".join(f"{name}: {value}" for name, value in settings.items())
    return _text(f"product: {product}, {nodes}, overrides: {{{overrides}}}", steps, checks)


def _alertmanager(rng: random.Random, kind: str) -> str:
    size = rng.choice((3, 4, 6))
    if kind == "rollout":
        how, address = rng.choice(("kill", "leave")), rng.choice(("same", "new"))
        arguments = f"how: {how}, address: {address}, pause: 3s, timeout: 60s"
        steps, last = [f"after: 5s, rollout: {{{arguments}}}, id: all"], "all"
    else:
        target = rng.choice(("node-2", "[node-1, node-3]"))
        steps, last = _faults(rng, kind, target, "random", (3, 12, 45, 75))
    checks = (
        f"converged: true, within: {rng.choice((5, 20))}s, of: {last}",
        f"converged: true, within: 45s, of: {last}",
    )
    return _text(f"product: alertmanager, nodes: {size}", steps, checks)


GENERATORS: Mapping[str, Callable[[random.Random, str], str]] = {
    "consul": partial(_servers, "consul"),
    "nomad": partial(_servers, "nomad"),
    "alertmanager": _alertmanager,
    "dskit": partial(_ring, "dskit"),
    "mimir": partial(_ring, "mimir"),
}
"""The products that can be compared."""


def generated(product: str, seed: int) -> str:
    """Return the text of a scenario."""
    return GENERATORS[product](random.Random(f"{product}/{seed}"), KINDS[seed % len(KINDS)])
