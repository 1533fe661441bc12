"""Validation rejects impossible steps, and checks that would always pass or fail."""

import pytest

from swimnomad.errors import ConfigError
from swimnomad.scenario.files.loader import load_text

EXPECT = "expect:\n  - converged:\n"
TIMED = "duration: 5s\n"


@pytest.mark.parametrize(
    ("text", "line", "message"),
    [
        ("cluster: {nodes: [a, b, a]}\n" + EXPECT, 1, "cluster.nodes[2]: duplicate node name 'a'"),
        (
            "cluster: {nodes: [a, 'b c']}\n" + EXPECT,
            1,
            "expected a name of letters, digits and hyphens, got 'b c'",
        ),
        ("cluster: {nodes: []}\n" + EXPECT, 1, "cluster: expected 1 to 10000 nodes, got 0"),
        (
            "cluster:\n  regions: {eu: [us-1], us: 2}\n" + EXPECT,
            2,
            "cluster.regions.eu[0]: 'us-1' conflicts with a generated node name",
        ),
        (
            "cluster:\n  overrides:\n    suspicion_mul: 3\n" + EXPECT,
            3,
            "cluster.overrides.suspicion_mul: unknown setting; expected one of tcp_timeout",
        ),
        ("cluster: {overrides: {name: x}}\n" + EXPECT, 1, "overrides.name: unknown setting"),
        (
            "cluster: {overrides: {probe_interval: 5}}\n" + EXPECT,
            1,
            "overrides.probe_interval: expected a duration such as 200ms, 5s, 2m or 1h, at most a",
        ),
        (
            "cluster: {overrides: {retransmit_mult: 0}}\n" + EXPECT,
            1,
            "cluster.overrides: retransmit_mult: expected 1 or more, got 0",
        ),
        (
            "steps:\n  - repeat:\n      times: 2\n      every: 3s\n"
            "      steps: [{after: 2s, heal: }, {after: 2s, heal: }]\n" + EXPECT,
            4,
            "repeat.every: 3 s is shorter than one round, which takes 4 s",
        ),
        (
            "steps:\n  - repeat: {times: 2, steps: []}\n" + EXPECT,
            2,
            "steps: expected at least one step",
        ),
        (
            "steps:\n  - repeat: {times: 2, steps: [{start: late}]}\n" + EXPECT,
            2,
            "a node can be started only once",
        ),
        ("steps:\n  - {timeout: 5s, heal: }\n" + EXPECT, 2, "requires a condition in `after`"),
        ("steps:\n  - kill: []\n" + EXPECT, 2, "kill.target: expected at least one node, got none"),
        (
            "steps:\n  - loss: {rate: 5%, peers: }\n" + EXPECT,
            2,
            "loss.peers: expected at least one node, got none",
        ),
        (
            "steps:\n  - tags: {target: node-1}\n" + EXPECT,
            2,
            "expected at least one of set and remove",
        ),
        (
            "cluster: {regions: {eu: 1, us: 1}}\nsteps:\n  - start: late\n" + EXPECT,
            3,
            "start.region: unknown region 'global'; expected one of eu, us",
        ),
        (
            "steps:\n  - after: {status: {of: random, as: failed}}\n    heal:\n" + EXPECT,
            2,
            "status.of: cannot use 'random' here; a check takes node names, globs, zones, regions",
        ),
        (
            "steps:\n  - after: {status: {of: node-1, as: []}}\n    heal:\n" + EXPECT,
            2,
            "status.as: expected at least one of alive, failed, left, none",
        ),
        (
            "steps:\n  - after: {event-delivered: e}\n    heal:\n  - event: e\n" + EXPECT,
            2,
            "no earlier step sends the event 'e'; sent so far: none",
        ),
        (
            "steps:\n  - partition: {side: node-1, against: [node-1, node-2]}\n" + EXPECT,
            2,
            "against: 'node-1' is on both sides",
        ),
        ("steps:\n  - partition: {side: '*'}\n" + EXPECT, 2, "no node on the other side"),
        (
            "steps:\n  - churn: {every: 2m}\n" + EXPECT,
            2,
            "churn.every: must be above 0 s and at most `for` (60 s), got 120 s",
        ),
        (
            "steps:\n  - flood: {target: node-1, rate: 0}\n" + EXPECT,
            2,
            "flood.rate: expected 1 to 100000, got 0",
        ),
        ("steps:\n  - flood: {target: node-1, size: 70000}\n" + EXPECT, 2, "1 to 65507"),
        (
            "steps:\n  - flood: {target: node-1, for: 0}\n" + EXPECT,
            2,
            "flood.for: must be greater than 0 s",
        ),
        (
            "steps:\n  - {at: 9s, heal: , id: late}\nexpect:\n  - converged:\n    at: 5s\n"
            "    of: late\n",
            5,
            "at: 5 s is before its step, which starts after 9 s",
        ),
        (
            "steps:\n  - {after: 20s, heal: }\n  - {at: 15s, heal: }\n" + EXPECT,
            3,
            "at: 15 s is before the previous step, which runs at 20 s or later; steps run in order",
        ),
        (
            "steps:\n  - {at: 5s, heal: }\n"
            "  - repeat: {times: 3, every: 10s, steps: [{after: 2s, heal: }]}\n"
            "  - {at: 34s, heal: }\n" + EXPECT,
            4,
            "at: 34 s is before the previous step, which runs at 35 s or later; steps run in order",
        ),
        (
            "steps:\n  - repeat: {times: 3, steps: [{after: 4s, heal: }, {after: 1s, heal: }]}\n"
            "  - {at: 14s, heal: }\n" + EXPECT,
            3,
            "at: 14 s is before the previous step, which runs at 15 s or later; steps run in order",
        ),
        (
            "steps:\n  - {after: 9s, heal: , id: late}\nexpect:\n  - converged:\n    at: 5s\n"
            "    of: late\n",
            5,
            "at: 5 s is before its step, which starts after 9 s",
        ),
        (
            "steps:\n  - repeat: {times: 1000, steps: [{repeat: {times: 1000, steps: [heal: ]}}]}\n"
            + EXPECT,
            1,
            "steps: expected at most 100000 steps including repetitions, got 1001001",
        ),
        (
            "steps:\n  - kill: random 0\n" + EXPECT,
            2,
            "expected 1 to 5 random nodes, got 'random 0'",
        ),
        (
            "steps:\n  - kill: random 6\n" + EXPECT,
            2,
            "expected 1 to 5 random nodes, got 'random 6'",
        ),
        (
            "steps:\n  - loss: {rate: 90%, burst: 2}\n" + EXPECT,
            2,
            "steps[0].loss.rate: must be above 0 and at most 0.6667 for bursts of 2, got 0.9",
        ),
    ],
)
def test_impossible_step_is_rejected(text: str, line: int, message: str) -> None:
    with pytest.raises(ConfigError) as caught:
        load_text(text)
    assert str(caught.value).startswith(f"scenario:{line}: ")
    assert message in str(caught.value)


NO_SHARE = "must be greater than 0%"
NO_TIME = "must be greater than 0 s"
CPU_SHARES = "expected at least 0.1% and less than 100%"


@pytest.mark.parametrize(
    ("step", "key", "message"),
    [
        ("loss: 0%", "loss.rate", NO_SHARE),
        ("loss: {rate: 0, burst: 3}", "loss.rate", NO_SHARE),
        ("duplicate: 0%", "duplicate.rate", NO_SHARE),
        ("reorder: 0%", "reorder.rate", NO_SHARE),
        ("corrupt: {rate: 0%, target: node-2}", "corrupt.rate", NO_SHARE),
        ("reorder: {delay: 0s}", "reorder.delay", NO_TIME),
        ("latency: 0s", "latency.delay", NO_TIME),
        ("starve: {target: node-1, delay: 0s}", "starve.delay", NO_TIME),
        ("starve: {target: node-1, delay: {uniform: [0s, 0s]}}", "starve.delay", NO_TIME),
        ("starve: {target: node-1, delay: {normal: [0s, 0s]}}", "starve.delay", NO_TIME),
        ("starve: {target: node-1, delay: {lognormal: [0s, 2]}}", "starve.delay", NO_TIME),
        ("starve: {target: node-1, delay: {pareto: [0s, 2]}}", "starve.delay", NO_TIME),
        ("starve: {target: node-1, delay: {trace: [0s, 0ms]}}", "starve.delay", NO_TIME),
        ("starve: {target: node-1, for: 0s}", "starve.for", NO_TIME),
        ("starve: {target: node-1, cpu: 0%}", "starve.cpu", f"{CPU_SHARES}, got 0%"),
        ("starve: {target: node-1, cpu: 100%}", "starve.cpu", f"{CPU_SHARES}, got 100%"),
        (
            "starve: {target: node-1, cpu: 2%, delay: 1s}",
            "starve.cpu",
            "cannot be combined with delay",
        ),
        ("skew: {target: node-1, rate: 2, for: 0s}", "skew.for", NO_TIME),
        ("conflict: {target: node-1, for: 0s}", "conflict.for", NO_TIME),
        ("{after: converged, timeout: 0s, kill: node-1}", "timeout", NO_TIME),
    ],
)
def test_no_op_step_is_rejected(step: str, key: str, message: str) -> None:
    with pytest.raises(ConfigError) as caught:
        load_text(f"steps:\n  - heal:\n  - {step}\n{EXPECT}")
    assert str(caught.value) == f"scenario:3: steps[1].{key}: {message}"


@pytest.mark.parametrize(
    "step",
    [
        "loss: 0.1%",
        "reorder: {delay: 1ms}",
        "starve: {target: node-1, delay: {uniform: [0s, 1ms]}}",
        "starve: {target: node-1, delay: {normal: [0s, 1ms]}}",
        "latency: {delay: {trace: [0s, 1ms]}}",
        "skew: {target: node-1, jump: 1s}",
        "{after: converged, timeout: 1ms, kill: node-1}",
    ],
)
def test_step_with_a_small_effect_is_accepted(step: str) -> None:
    load_text(f"steps:\n  - {step}\n{EXPECT}")


@pytest.mark.parametrize(
    ("text", "line", "message"),
    [
        (
            "steps:\n  - {after: 1s, kill: node-1}\nexpect:\n  - false-positives: 0\n"
            "    within: 5s\n",
            5,
            "not supported for counts; use always or at, or omit it to check at the end",
        ),
        (
            TIMED + "expect:\n  - status: {of: [], as: alive}\n",
            3,
            "status.of: expected node names or globs, got none",
        ),
        (
            TIMED + "expect:\n  - status: {of: node-1, as: alive, seen-by: []}\n",
            3,
            "status.seen-by: expected node names or globs, got none",
        ),
        (
            TIMED + "expect:\n  - status: {of: node-1, as: alive, seen-by: node-1}\n",
            3,
            "node-1 would be the only observer of itself",
        ),
        (
            TIMED + "expect:\n  - status: {of: node-1, as: [alive, failed, left, none]}\n",
            3,
            "lists every status, so the check can never fail",
        ),
        (
            TIMED + "expect:\n  - status: {of: node-1, as: []}\n",
            3,
            "status.as: expected at least one of alive, failed, left, none",
        ),
        (
            TIMED + "expect:\n  - status: {of: random, as: alive}\n",
            3,
            "cannot use 'random' here; a check takes node names, globs, zones, regions, groups and",
        ),
        ("cluster: {nodes: 1}\nexpect:\n  - converged:\n", 3, "needs at least two nodes"),
        ("cluster: {nodes: 1}\nexpect:\n  - agree:\n", 3, "needs at least two nodes"),
        (
            TIMED + "expect:\n  - load: {}\n",
            3,
            "load: expected at least one of messages-per-second, bytes-per-second",
        ),
        ("expect:\n  - health-score: 7\n", 2, "expected 0 to 6, since no score exceeds 7; got 7"),
        (
            "cluster: {profile: paper}\nexpect:\n  - health-score: 8\n",
            3,
            "expected 0 to 7, since no score exceeds 8; got 8",
        ),
        (
            "steps:\n  - kill: node-1\nexpect:\n  - detected: {of: node-2}\n    within: 5s\n",
            4,
            "expected nodes affected by its step (node-1), got node-2",
        ),
        (
            "steps:\n  - event: {name: deploy}\nexpect:\n  - event-delivered: update\n",
            4,
            "no earlier step sends the event 'update'; sent so far: deploy",
        ),
        (
            "expect:\n  - dissemination: {of: 'node-*', as: alive, max: 5s}\n",
            2,
            "expected one node name or `of STEP`, got 'node-*'",
        ),
    ],
)
def test_check_that_always_passes_or_always_fails_is_rejected(
    text: str, line: int, message: str
) -> None:
    with pytest.raises(ConfigError) as caught:
        load_text(text)
    assert str(caught.value).startswith(f"scenario:{line}: ")
    assert message in str(caught.value)


@pytest.mark.parametrize(
    "text",
    [
        TIMED + "expect:\n  - false-positives: 0\n",
        "expect:\n  - false-positives: 0\n    at: 5s\n",
        "expect:\n  - health-score: 6\n",
        "steps:\n  - kill: random\nexpect:\n  - detected: {of: node-2}\n    within: 5s\n",
        "steps:\n  - {after: converged, timeout: 5s, churn: {for: 2m}}\nexpect:\n  - agree:\n",
        "steps:\n  - partition: {side: random 2}\n" + EXPECT,
        "cluster: {nodes: [a, b]}\nsteps:\n  - kill: a\n" + EXPECT,
        "steps:\n  - {after: 20s, heal: }\n  - {after: agree, heal: }\n  - {at: 20s, heal: }\n"
        + EXPECT,
        "steps:\n  - repeat: {times: 3, every: 10s, steps: [{after: 2s, heal: }]}\n"
        "  - {at: 30s, heal: }\n" + EXPECT,
    ],
)
def test_feasible_steps_and_meaningful_checks_are_accepted(text: str) -> None:
    load_text(text)
