"""Incidents that vary in product, size, onset, severity and duration, to calibrate confidence."""

import random
from collections import defaultdict
from typing import cast

from reproduce.diagnosis.incidents import simulate
from reproduce.diagnosis.scoring import UNDESCRIBED, Incident
from swimnomad.products.catalog import product_named
from swimnomad.scenario.backends.sim.node_logs import NodeLogs
from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.launching.building import RunOptions
from swimnomad.scenario.run import run_scenario

PRODUCTS = ("consul", "consul", "nomad", "serf", "alertmanager", "loki", "mimir")
SIZES = (3, 3, 4, 5, 5, 6, 7, 9, 12, 16)
STEPS = (
    ("crash", "kill", "target: node-2"),
    ("pause", "pause", "target: node-2"),
    ("inbound-blocked", "block", "target: node-2, direction: in"),
    ("partition", "partition", "side: node-2"),
    ("partition", "partition", "side: [node-2, node-3]"),
    ("packet-loss", "loss", "target: node-2, rate: {rate}%"),
    ("packet-loss", "latency", "target: node-2, delay: {delay}ms"),
    ("cluster-wide", "loss", "rate: {rate}%"),
    ("cluster-wide", "latency", "delay: {delay}ms"),
    ("partition", "block", "target: node-2, direction: out"),
    ("packet-loss", "latency", "target: node-2, delay: {delay}ms, direction: in"),
    ("packet-loss", "latency", "target: node-2, delay: {delay}ms, direction: out"),
    (UNDESCRIBED, "block", "target: node-2, peers: node-3"),
)
"""The right cause, and the step with its arguments."""
UDP_STEPS = (
    (UNDESCRIBED, "duplicate", "target: node-2, rate: {rate}%"),
    (UNDESCRIBED, "reorder", "target: node-2, rate: {rate}%"),
    # A damaged packet is discarded, so the link does lose it.
    ("packet-loss", "corrupt", "target: node-2, rate: {rate}%"),
    ("udp-blocked", "block", "target: node-2, transport: udp"),
    ("udp-blocked", "block", "transport: udp"),
    ("udp-delayed", "latency", "target: node-2, delay: {delay}ms, transport: udp"),
    ("udp-delayed", "latency", "delay: {delay}ms, transport: udp"),
)
"""Further steps for the products that gossip over UDP."""
LASTING = 0.2
"""The fraction of the steps whose fault outlasts the logs."""
VIEWS = SAMPLED, WITHOUT_FAULTY, WITHOUT_OTHER = (
    "a random selection of logs",
    "without the log of a node at fault",
    "without the log of another node",
)


def logs_of(scenario: str, seed: int) -> dict[str, str]:
    """Run a scenario, and return each node's log by file name."""
    lines = defaultdict(list)
    logs = NodeLogs(lambda node, line: lines[f"{node}.log"].append(line))
    run_scenario(
        load_text(scenario, source="incident"), seed, RunOptions(has_journal=False, logs=logs)
    )
    return {path: "\n".join(logged) for path, logged in lines.items()}


def varied(seed: int) -> dict[str, list[Incident]]:
    """Return the incident with this seed in each of `VIEWS`, which lack each log in turn.

    Every third incident has clock skew or a misconfigured node, and lacks some logs from the start.
    """
    if seed % 3 == 0:
        whole = sampled = simulate(seed, max(SIZES))
    else:
        whole, sampled = _from_scenario(seed)
    views: dict[str, list[Incident]] = {SAMPLED: [sampled], WITHOUT_FAULTY: [], WITHOUT_OTHER: []}
    for path in whole.texts:
        is_faulty = f"{path.removesuffix('.log')}.global" in whole.nodes
        part = whole.with_logs(other for other in whole.texts if other != path)
        part = part._replace(title=f"{whole.title}, without {path}")
        views[WITHOUT_FAULTY if is_faulty else WITHOUT_OTHER].append(part)
    return views


def _from_scenario(seed: int) -> tuple[Incident, Incident]:
    """Return an incident with all its logs, and with a random selection of them."""
    rng = random.Random(f"{seed}/varied")
    product, size = product_named(rng.choice(PRODUCTS)), rng.choice(SIZES)
    interval = cast(float, product.values()["probe_interval"])
    cause, step, arguments = rng.choice(STEPS + UDP_STEPS if product.packets == "udp" else STEPS)
    delay = round(rng.uniform(200, 2500) * interval)
    arguments = arguments.format(rate=rng.randint(10, 70), delay=delay)
    size = max(size, 5) if "[" in arguments else size
    onset, length, rest = (round(rng.uniform(3, most) * interval) for most in (25, 60, 25))
    ending = "" if rng.random() < LASTING else f", for: {length}s"
    texts = logs_of(
        f"cluster: {{nodes: {size}, product: {product.name}, start: converged}}\n"
        f"duration: {onset + length + rest}s\n"
        f"steps: [{{at: {onset}s, {step}: {{{arguments}{ending}}}}}]",
        seed,
    )
    has_debug = rng.random() < 0.3
    for path, text in texts.items():
        lines = text.split("\n")
        texts[path] = "\n".join(line for line in lines if has_debug or "[DEBUG]" not in line)
    nodes = tuple(f"{name}.global" for name in ("node-2", "node-3") if name in arguments)
    title = f"seed {seed}, {size} nodes, {product.name}, {step} {arguments}{ending}"
    whole = Incident(title, cause, nodes, texts)
    kept = sorted(rng.sample(sorted(texts), rng.choice((size, rng.randint(1, size)))))
    return whole, whole.with_logs(kept)._replace(title=f"{title}, {len(kept)} logs")
