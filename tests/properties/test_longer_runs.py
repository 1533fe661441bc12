"""A check that passes still passes if the same run lasts three minutes longer.

This needs no rule of the manual. Only random faults that never end are exempt, and a pass must then
say for how long they were observed.

For a long search: `python -m tests.properties.test_longer_runs FIRST_SEED COUNT`.
"""

import json
import math
import random
import sys
from collections import Counter

import pytest

from swimnomad.errors import ConfigError
from swimnomad.scenario.expect import CHECKS
from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.run import NO_JOURNAL, run_scenario

LONGER = 180
CLUSTERS = [
    {},
    {"profile": "lan"},
    {"product": "serf"},
    {"product": "consul"},
    {"product": "memberlist"},
    {"product": "loki"},
    {"overrides": {"reconnect_timeout": "40s", "tombstone_timeout": "1m"}},
    {"raft": True},
    {"raft": True, "cleanup": True, "raft-protocol": 3, "profile": "lan"},
    {"product": "consul", "servers": 3},
    {"product": "nomad", "raft": True},
    {"product": "nomad", "raft": True, "clients": 2},
]
RANDOM_FAULTS = ("loss", "corrupt", "latency", "starve", "block")
"""A block, like a partial partition, is random because nodes pick their relays at random."""
STATUSES = ["alive", "failed", "left", "none"]


def random_fault(rng, nodes):
    """Return a fault that can have `for`."""
    node, other = rng.sample(nodes, 2)
    direction, transport = rng.choice(["in", "out", "both"]), rng.choice(["udp", "tcp", "both"])
    choices = [
        *[{"kill": {"target": node}}] * 3,
        *[{"pause": {"target": node}}] * 2,
        *[{"partition": {"side": node}}] * 2,
        {"partition": {"side": [node, other]}},
        {"partition": {"side": node, "one-way": True}},
        {"partition": {"side": node, "against": other}},
        {"block": {"target": node, "direction": direction, "transport": transport}},
        {"loss": {"rate": rng.choice([0.05, 0.5, 0.9]), "transport": "both"}},
        {"corrupt": {"rate": 0.3, "target": node}},
        {"latency": {"target": node, "delay": {"uniform": ["0s", "2s"]}}},
        {"starve": {"target": node, "delay": {"uniform": ["0s", "3s"]}}},
        {"stall": {"target": node, "for": "4s", "packets": rng.choice(["lost", "late"])}},
    ]
    fault = rng.choice(choices)
    if rng.random() < 0.6:
        next(iter(fault.values()))["for"] = rng.choice(["300ms", "2s", "5s", "9s", "20s", "45s"])
    return fault


def random_action(rng, nodes, number):
    node, other = rng.sample(nodes, 2)
    restart = {"data": rng.choice(["same", "empty"]), "address": rng.choice(["same", "new"])}
    choices = [
        {"leave": node},
        {"restart": {"target": node, "join": rng.random() < 0.8, **restart}},
        {"replace": {"target": node, "how": rng.choice(["leave", "kill"])}},
        {"start": {"target": f"extra-{number}", "join": rng.random() < 0.8}},
        {rng.choice(["force-leave", "prune"]): {"target": node, "by": other}},
        {"event": {"name": "news", "target": node}},
        {"broadcast": {"rate": 2, "for": "5s"}},
        {"query": {"name": "poll", "target": node}},
        {"write": {"rate": 2, "for": "5s"}},
        {"pause": {"target": node, "for": "3s", "every": "8s", "times": 2}},
        {"skew": {"target": node, "jump": rng.choice(["20s", "-6s"])}},
        {"disk": {"target": node, "frozen": True, "for": "6s"}},
        {"conflict": {"target": node, "for": "5s"}},
        {"announce": {"target": node, "count": 1}},
        {
            "churn": {
                "every": "5s",
                "down": "4s",
                "for": "15s",
                "how": rng.choice(["kill", "pause"]),
            }
        },
        {"rolling": {"target": [node, other], "steps": [{"restart": "each"}], "wait": "6s"}},
        {"heal": {}},
    ]
    return rng.choice(choices)


def all_checks(rng, nodes):
    """Return a check of each kind, without its timing."""
    node, other = rng.sample(nodes, 2)
    seen_by = rng.choice([{}, {"seen-by": other}])
    story = ["alive", *rng.choice([["failed"], ["left"], ["failed", "alive"]])]
    return {
        "converged": {},
        "agree": {},
        "status": {"of": node, "as": rng.choice(STATUSES), **seen_by},
        "transitions": {"of": node, "as": story, **seen_by},
        "detected": {},
        "flaps": rng.choice([0, 0, 2]),
        "false-positives": rng.choice([0, 0, 3]),
        "clients-down": 0,
        "dissemination": {"of": node, "as": rng.choice(STATUSES[:3]), "max": "10s"},
        "event-delivered": "news",
        "query-answered": "poll",
        "queues": {"broadcasts": rng.choice([2, 5])},
        "delivered": rng.choice([0.5, 1]),
        "stable-queues": {},
        "unhealthy-entries": 0,
        "ring-quorum": {},
        "leaves-taken-for-crashes": rng.choice([0, 0.3]),
        "load": {"messages-per-second": rng.choice([1, 40])},
        "no-errors": {},
        "health-score": rng.choice([0, 2]),
        "invariants": {},
        "leader": rng.choice([{}, {}, {"none": True}]) | seen_by,
        "leader-changes": rng.choice([0, 1]),
        "peers": {},
        "linearizable": {},
        "no-lost-writes": {},
    }


def is_valid(document):
    try:
        load_text(json.dumps(document))
    except ConfigError:
        return False
    return True


def random_scenario(rng):
    nodes = [f"node-{number + 1}" for number in range(rng.choice([3, 4, 5, 7]))]
    cluster = {"nodes": len(nodes), "start": "ready", **rng.choice(CLUSTERS)}
    document = {"cluster": cluster, "steps": [], "expect": []}
    if rng.random() < 0.3:
        document["duration"] = rng.choice(["5s", "20s", "40s", "70s"])
    for number in range(rng.randint(1, 4)):
        step = random_fault(rng, nodes) if rng.random() < 0.6 else random_action(rng, nodes, number)
        step |= {"after": rng.choice(["200ms", "1s", "4s", "15s"])}
        if step.keys() & {"rolling", "leave"} and "duration" not in document:
            step["background"] = rng.random() < 0.5
        if is_valid(document | {"steps": [*document["steps"], step]}):
            document["steps"].append(step)
    for timings in ([{}], [{"always": True}, {"always": True}, {"within": "10s"}]):
        for word, arguments in all_checks(rng, nodes).items():
            check = {word: arguments, **rng.choice(timings)}
            if is_valid(document | {"expect": [check]}):
                document["expect"].append(check)
    return document


def has_endless_random_fault(document):
    steps = document["steps"]
    faults = [step[word] for step in steps for word in RANDOM_FAULTS if word in step]
    faults += [step["partition"] for step in steps if "against" in step.get("partition", ())]
    return any("for" not in fault for fault in faults)


def check_longer_run(seed, counts):
    document = random_scenario(random.Random(seed))
    result = run_scenario(load_text(json.dumps(document)), seed, NO_JOURNAL)
    duration = f"{math.ceil(result.cluster_seconds) + LONGER}s"
    longer = run_scenario(
        load_text(json.dumps(document | {"duration": duration})), seed, NO_JOURNAL
    )
    count = len(document["expect"])  # Failed steps come first.
    for check, later in zip(result.checks[-count:], longer.checks[-count:], strict=True):
        counts[check.outcome] += 1
        if check.passed and not later.passed:
            is_exempt = has_endless_random_fault(document) and "observed for" in check.measured
            assert is_exempt, (seed, document | {"expect": "…"}, check, later)
            counts["exempt"] += 1


def test_generator_has_every_check_that_needs_no_application():
    assert all_checks(random.Random(1), ["a", "b"]).keys() == CHECKS.keys() - {"finished"}


@pytest.mark.slow
@pytest.mark.seeds(30)
def test_pass_survives_a_longer_run(seed):
    check_longer_run(seed, Counter())


@pytest.mark.parametrize(
    ("cluster", "steps", "more", "check", "seed"),
    [
        (  # The partition keeps the writers busy, and probes within each side fail for minutes.
            "nodes: 5, product: loki",
            "{after: 1s, partition: [node-4, node-2]},"
            " {after: 1s, partition: {side: node-1, for: 20s}}",
            "",
            "flaps: 0",
            10797,
        ),
        (  # node-2 is slow to mark the paused node failed, since most of its probes fail.
            "nodes: 7, product: memberlist",
            "{after: 4s, pause: node-4}, {after: 200ms, replace: {target: node-6, how: kill}},"
            " {after: 200ms, partition: [node-2, node-4]}",
            "duration: 40s",
            "flaps: 0",
            20676,
        ),
    ],
)
def test_late_failure_that_the_search_has_found_is_no_pass(cluster, steps, more, check, seed):
    text = f"cluster: {{{cluster}, start: ready}}\nsteps: [{steps}]\nexpect: [{check}]\n{more}"
    assert not run_scenario(load_text(text), seed, NO_JOURNAL).passed


if __name__ == "__main__":
    first, count = map(int, sys.argv[1:])
    outcomes = Counter()
    for seed in range(first, first + count):
        check_longer_run(seed, outcomes)
    print(dict(outcomes))
