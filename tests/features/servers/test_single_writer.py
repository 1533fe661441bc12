"""The facts are a function of the events: nothing else writes them, and they hold no callbacks."""

import ast
import re
from collections import deque
from itertools import pairwise
from pathlib import Path

import msgspec
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

import swimnomad
from swimnomad.protocol.cluster_events import LifeChanged, SuspicionResolved, ViewChanged
from swimnomad.scenario.facts.facts import Facts
from swimnomad.scenario.facts.faults import FaultInjected, FaultKind, FaultRemoved, FaultWidened
from swimnomad.scenario.facts.stream import EventStream
from swimnomad.scenario.facts.tally import Tally
from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.launching.building import RunOptions, probe_timing
from swimnomad.scenario.launching.sim import simulated_run
from swimnomad.scenario.results.figures import figures_of
from swimnomad.scenario.results.reporter import reporters_of
from swimnomad.scenario.results.result import flat_fields
from swimnomad.scenario.running.playing import Player
from tests.scenario.verdicts.scenarios import NODES, scenarios, with_units

SOURCE = Path(swimnomad.__file__).parent
TOPICS = {name for name in vars(EventStream().facts) if not name.startswith("_")} - {"timeline"}
MUTATORS = {
    *("add", "append", "clear", "difference_update", "discard", "extend", "insert", "pop"),
    *("popitem", "remove", "setdefault", "sort", "update"),
}
NOT_FROM_EVENTS = (
    *("headline", "facts", "notes", "summary"),
    *("messages", "bytes", "load", "late_steps", "lost_quorum"),
)
"""The sentences, the backend's totals, and what the run finds out by asking at its end."""


def path_of(node):
    """Return the attribute names in an expression such as `run.facts.nodes.lives[name]`."""
    match node:
        case ast.Attribute(value, name):
            return [*path_of(value), name]
        case ast.Subscript(value) | ast.Call(value):
            return [*path_of(value), "[]"]
        case ast.Name(name):
            return [name]
    return []


def _without_lookup(path):
    """Return a path without the call of `facts.of`, whose result is a part of the facts."""
    return [name for before, name in pairwise(["", *path]) if before != "of"]


def writes_in(source):
    """Yield the lines that write to the facts, directly or through a local name for a part."""
    functions = ast.FunctionDef, ast.AsyncFunctionDef
    for scope in (one for one in ast.walk(ast.parse(source)) if isinstance(one, functions)):
        aliases = set()

        def is_in_facts(path, aliases=aliases):
            has_topic = any(
                a.lstrip("_") == "facts" and b in {*TOPICS, "of"} for a, b in pairwise(path)
            )
            return has_topic or (len(path) > 1 and path[0] in aliases)

        for node in ast.walk(scope):
            if isinstance(node, ast.Assign):
                (target, *_), value = node.targets, node.value
                are_tuples = isinstance(target, ast.Tuple) and isinstance(value, ast.Tuple)
                pairs = (
                    zip(target.elts, value.elts, strict=False) if are_tuples else [(target, value)]
                )
                for name, part in pairs:
                    if isinstance(name, ast.Name) and is_in_facts(path := path_of(part)):
                        aliases.update([] if "[]" in _without_lookup(path) else [name.id])
        for node in ast.walk(scope):
            if isinstance(node, ast.Attribute | ast.Subscript):
                path = path_of(node)
                is_write = not isinstance(node.ctx, ast.Load) or path[-1] in MUTATORS
                is_write |= path[-1].startswith("_on_")
                if (is_write and is_in_facts(path)) or path[-2:] == ["facts", "apply"]:
                    yield node.lineno


@pytest.mark.parametrize(
    "line",
    [
        "run.facts.nodes.lives[name] = 'left'",
        "self._facts.of(RaftStates).lost_quorum |= True",
        "facts.nodes.leaving.add(name)",
        "facts.faults = None",
        "run.facts.apply(event, print)",
        "a, errors = 1, facts.user_errors.all; errors.clear()",
    ],
)
def test_search_finds_each_kind_of_write(line):
    assert set(writes_in(f"def step():\n    {line}")) == {2}


def test_no_module_outside_the_facts_writes_to_them():
    files = [path for path in SOURCE.rglob("*.py") if path.parent != SOURCE / "scenario" / "facts"]
    use = re.compile(rf"facts\.({'|'.join(TOPICS)}|of|apply)\b")
    sources = {path: text for path in files if use.search(text := path.read_text())}
    assert len(sources) > 40
    assert not [f"{path}:{line}" for path, text in sources.items() for line in writes_in(text)]


def state_of(value, seen):
    """Return an object with all that it refers to as plain data, and reject any callback."""
    if isinstance(value, type):
        return value
    assert not callable(value), value
    if isinstance(value, str | int | float | None | BaseException):
        return value
    if isinstance(value, set | frozenset):
        return set(value)
    if isinstance(value, tuple | list | deque):
        return [state_of(item, seen) for item in value]
    if isinstance(value, Tally):
        return state_of(value._digits, seen)
    if hasattr(value, "items"):
        return [state_of(item, seen) for item in value.items()]
    if hasattr(value, "__dict__") and not isinstance(value, msgspec.Struct):
        if id(value) in seen:
            return type(value).__name__
        seen.add(id(value))
        # `Facts` keeps the methods of its own topics.
        names = {*TOPICS, "_of_features"} if isinstance(value, Facts) else vars(value)
        return {name: state_of(getattr(value, name), seen) for name in sorted(names)}
    return value


def play(scenario, seed):
    events = []
    run = simulated_run(scenario, seed, RunOptions(has_journal=False, watched_by=events.append))
    return run, run.backend.complete(Player(run).play()), events


def replayed(run, events):
    stream = EventStream(probe_timing(run.scenario), features=run.scenario.features)
    for event in events:
        stream.emit(event)
    return stream.facts


def figures(run, facts, checks=()):
    reporters = reporters_of(run.scenario, facts, run.seed, now := run.backend.now)
    return figures_of(run.scenario, facts, checks, reporters, on="sim", seed=run.seed, now=now)


def assert_events_suffice(scenario, seed):
    run, result, events = play(scenario, seed)
    facts = replayed(run, events)
    assert state_of(facts, set()) == state_of(run.facts, set())
    again = figures(run, facts, result.checks)
    others = dict.fromkeys(NOT_FROM_EVENTS)
    assert flat_fields(again) | others == flat_fields(result) | others


@pytest.mark.slow
@settings(max_examples=settings.default.max_examples // 10)
@given(scenarios(), st.integers(1, 10**6))
def test_events_alone_give_the_facts_and_figures_again(document, seed):
    assert_events_suffice(load_text(with_units(document)), seed)


EVERY_KIND_OF_STEP = """
cluster: {product: nomad, servers: 3, clients: 2, start: ready}
network: {mtu: 1400, stalls: [{every: 20s, for: 1s}]}
steps:
  - {write: {rate: 3, for: 40s}}
  - {after: 2s, event: news, id: sent}
  - {query: ping}
  - {restart: {target: node-2, address: new}}
  - {kill: {target: client-1, for: 40s}}
  - {conflict: {target: node-1, for: 5s}}
  - {skew: {target: node-1, jump: 2s}}
  - {after: 10s, replace: {target: node-3, overlap: 5s}}
  - {after: 20s, prune: node-3}
expect: [linearizable: , invariants: ]
duration: 80s
"""


@pytest.mark.slow
def test_events_alone_give_the_facts_of_writes_clients_and_replacements():
    assert_events_suffice(load_text(EVERY_KIND_OF_STEP), 1)


def with_brief_fault(run, events, position, word, node):
    """Insert a fault of 1 ms before an event; return None if it cannot happen then."""
    kinds = ViewChanged, SuspicionResolved, LifeChanged, FaultInjected, FaultRemoved
    timed = [(n, one.time) for n, one in enumerate(events) if type(one) in kinds]
    gaps = [(n, before) for (_, before), (n, time) in pairwise(timed) if time - before > 0.003]
    if not gaps:
        return None
    index, start = gaps[position % len(gaps)]
    facts, start = replayed(run, events[:index]), start + 0.001
    if word == "pause":
        if facts.nodes.lives[node] != "running":
            return None
        fault = [LifeChanged(start, node, "global", "paused")]
        fault += [LifeChanged(start + 0.001, node, "global", "running")]
    else:
        others = set(facts.nodes.lives) - {node} if word == "partition" else None
        fault = [FaultInjected(start, FaultKind(word), {node}, others)]
        fault += [FaultRemoved(start + 0.001, len(facts.faults.all))]
    later = [
        msgspec.structs.replace(one, number=one.number + 1)
        if type(one) in (FaultRemoved, FaultWidened) and one.number >= len(facts.faults.all)
        else one
        for one in events[index:]
    ]
    return [*events[:index], *fault, *later]


def classification(run, facts, but):
    result = figures(run, facts)
    flaps = [flap for flap in result.flap_episodes if flap.node != but]
    events = facts.failures.false_positives, result.excused_reports, result.close_calls
    return *events, flaps, result.detection, result.convergence_s


@pytest.mark.slow
@settings(max_examples=settings.default.max_examples // 10)
@given(scenarios(), st.integers(1, 10**6), st.randoms(use_true_random=True))
def test_fault_of_a_millisecond_changes_no_classification(document, seed, rng):
    run, _, events = play(load_text(with_units(document | {"expect": []})), seed)
    for word in ("partition", "loss", "pause") * 4:
        node = rng.choice(NODES)
        if changed := with_brief_fault(run, events, rng.randrange(10**6), word, node):
            # A pause ends the flap of the paused node itself.
            but = node if word == "pause" else None
            assert classification(run, replayed(run, changed), but) == classification(
                run, run.facts, but
            )
