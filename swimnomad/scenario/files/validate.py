"""Whether a scenario makes sense: what would fail in the middle of a run, or could never fail.

A passed run proves something only if its checks could have failed and its faults were real. So
steps that would do nothing and expectations that could not fail are refused here, as far as the
file alone shows it. What only the run shows (nobody was running, no time passed) fails the check
there.

Each step and check knows what is wrong with its own arguments; here is what they have in common.
Every rule yields problems with values by their dotted names; the caller, which has the text, turns
these into lines. The rules follow the file: what an earlier step named may be meant by a later one.
"""

from __future__ import annotations

import math
from collections.abc import Iterable, Sequence

from swimnomad.base.faults import Latency
from swimnomad.base.suggestions import choices, did_you_mean
from swimnomad.scenario.expect import CHECKS, CONDITIONS
from swimnomad.scenario.expect.failures import DetectedCheck
from swimnomad.scenario.files.capacity import capacity_problems
from swimnomad.scenario.files.model_vocabulary import model_problems
from swimnomad.scenario.runtime.kinds import (
    STEP_TIMEOUT,
    CheckKind,
    Condition,
    Expectation,
    Scenario,
    StepKind,
    Survey,
    TimedStep,
)
from swimnomad.scenario.spec.capabilities import capabilities
from swimnomad.scenario.spec.problem import Problem, Problems, key_of
from swimnomad.scenario.spec.targets import (
    TARGET_FIELDS,
    is_random,
    leader_region,
    matching,
    of_step,
    random_count,
    rewritten,
)
from swimnomad.scenario.spec.units import is_duration
from swimnomad.scenario.spec.validate_cluster import cluster_problems, size_problems
from swimnomad.scenario.spec.wiring import network_problems
from swimnomad.scenario.steps.loops import (
    BATCH_ID,
    EACH,
    LoopStep,
    RepeatStep,
    RollingStep,
    all_steps,
)
from swimnomad.scenario.steps.nodes import StartStep

STEPS_MAX = 100_000
"""Steps that a run may do: a few repeats inside each other would never end."""
NAMES_SHOWN_MAX = 8
ACTED_UPON = ("target", "peers", "side")
"""Fields of steps that without any node take all effect from them."""
IN_A_CHECK = "allowed in a check are names of nodes, globs, and `of ID`: the nodes of a step"


def problems(scenario: Scenario, on: str) -> Problems:
    """Everything that is wrong with a scenario on a backend, in the order of a file."""
    if wrong_size := list(size_problems(scenario.cluster, on)):
        yield from _local(wrong_size)
        return  # The other rules list all nodes.
    if on == "model":
        yield from model_problems(scenario)
    if on == "sim":
        yield from capacity_problems(scenario)
    yield from _Validator(scenario, on).all()


class _Validator(Survey):
    """One scenario under scrutiny."""

    def __init__(self, scenario: Scenario, on: str) -> None:
        super().__init__(scenario, on)
        self._begins: dict[str, float] = {}
        """Id to the time at which its step begins at the earliest."""
        self._earliest = 0.0
        """When all steps so far may be done: a condition may take no time."""

    def all(self) -> Problems:
        scenario = self.scenario
        started = [
            step.args for step in all_steps(scenario.steps) if isinstance(step.args, StartStep)
        ]
        later = [name for args in started for name in args.target]
        yield from _local(cluster_problems(scenario.cluster, self.on, later))
        yield from _local(network_problems(scenario.network, self.places, self.on))
        for place, step in enumerate(scenario.steps):
            yield from self._step(step, f"steps[{place}]", is_repeated=False)
        if (count := self._count(scenario.steps)) > STEPS_MAX:
            text = f"found {count} steps, repeats in full; allowed are up to {STEPS_MAX}"
            yield Problem("steps", text)
        for place, expectation in enumerate(scenario.expect):
            yield from self._expectation(expectation, f"expect[{place}]")

    # --- steps ------------------------------------------------------------------------------------

    def _step(self, step: TimedStep, key: str, *, is_repeated: bool) -> Problems:
        if step.at is not None:
            if step.after is not None or is_repeated:
                yield Problem(f"{key}.at", "allowed is `at` or `after`, in a repeat `after`")
            if step.at < self._earliest:
                before = f"a step at {self._earliest:g} s or later"
                yield Problem(f"{key}.at", f"found {step.at:g} s after {before}; steps go in order")
        if isinstance(step.after, Condition):
            yield from self._condition(step.after.args, f"{key}.after")
            if not step.timeout > 0:
                yield Problem(f"{key}.timeout", "found 0 s; allowed is above 0 s")
        elif step.timeout != STEP_TIMEOUT:
            yield Problem(f"{key}.timeout", "allowed only with a condition to wait for (after)")
        if step.background and (is_repeated or not can_overlap(step)):
            text = "found true; allowed for steps that take time, outside of repeats"
            yield Problem(f"{key}.background", text)
        begin = self._earliest if is_repeated else _begin(step, self._earliest)
        yield from self._action(step.args, step.word, f"{key}.{step.word}")
        self.steps[key] = step
        if not is_repeated:
            self._earliest = begin + (0.0 if step.background else _length(step))
        if step.id:
            if step.id in self.ids:
                yield Problem(f"{key}.id", f"found {step.id!r} twice")
            self.ids[step.id] = step
            self._begins[step.id] = begin

    def _action(self, args: StepKind, word: str, key: str) -> Problems:
        """What is wrong with what a step does."""
        yield from _local(self._arguments(args, word, key))
        yield from args.problems(self, key)
        if isinstance(args, RepeatStep):
            yield from self._repeated(args, key)
        elif isinstance(args, RollingStep):
            yield from self._rolling(args, key)
        yield from self._targets(args, key)

    def _arguments(self, args: StepKind, word: str, key: str) -> Problems:
        """Yield the problems of a step that do not depend on other steps."""
        if not (args.LIVE or capabilities(self.on).has_all_steps):
            yield Problem(key, f"not possible on {self.on}")
        if args.NEEDS_RAFT:
            yield from self._raft(word, key)
        for field, (least, most) in args.RANGES.items():
            found = getattr(args, field)
            if not least <= found <= most:
                yield Problem(f"{key}.{field}", f"found {found}; allowed are {least} to {most}")
        if getattr(args, "share", None) == 0:
            yield Problem(f"{key}.rate", "found 0%; allowed is above 0%, up to 100%")
        delay = getattr(args, "delay", None)
        if delay.is_zero if isinstance(delay, Latency) else delay == 0:
            found = "0 s at all times" if isinstance(delay, Latency) else "0 s"
            yield Problem(f"{key}.delay", f"found {found}; allowed is above 0 s")
        if getattr(args, "lasting", None) == 0:
            yield Problem(f"{key}.for", "found 0 s; allowed is above 0 s")
        if args.RECURS:
            yield from _recurrence(args, key)

    def _raft(self, word: str, key: str) -> Problems:
        """Whether a step, a check or a target is possible with these servers."""
        if not self.cluster.raft:
            yield Problem(key, f"{word} needs servers that elect a leader; set cluster.raft: true")

    def _repeated(self, args: RepeatStep, key: str) -> Problems:
        length = _round_length(args)
        if 0 < args.every < length:
            text = f"found {args.every:g} s for a round that takes {length:g} s"
            yield Problem(f"{key}.every", text)
        yield from self._inner_steps(args.steps, key, is_once=args.times == 1)

    def _rolling(self, args: RollingStep, key: str) -> Problems:
        self.ids[BATCH_ID] = between = args.between_batches
        yield from self._inner_steps(args.batch_steps, key, is_once=False)
        if isinstance(between.after, Condition):
            yield from self._condition(between.after.args, f"{key}.wait")
        elif args.timeout != STEP_TIMEOUT:
            yield Problem(f"{key}.timeout", "needs a condition in `wait`, such as `converged`")
        self.ids.pop(BATCH_ID, None)

    def _count(self, steps: Iterable[TimedStep]) -> int:
        """Return how many steps are executed, counting every round, batch and recurrence."""
        total = 0
        for step in steps:
            args = step.args
            if isinstance(args, RepeatStep):
                total += 1 + args.times * self._count(args.steps)
            elif isinstance(args, RollingStep):
                nodes = len(self.matching(args.target)) or len(self.names)
                total += 1 + math.ceil(nodes / max(args.batch, 1)) * self._count(args.steps)
            else:
                total += args.injections(self.scenario.duration)
        return total

    def _inner_steps(self, steps: Sequence[TimedStep], key: str, *, is_once: bool) -> Problems:
        if not steps:
            yield Problem(f"{key}.steps", "expected at least one step, got none")
        for place, inner in enumerate(steps):
            if isinstance(inner.args, StartStep) and not is_once:
                text = "a node can be started only once; use restart"
                yield Problem(f"{key}.steps[{place}]", text)
            yield from self._step(inner, f"{key}.steps[{place}]", is_repeated=True)

    # --- checks -----------------------------------------------------------------------------------

    def _condition(self, args: CheckKind, key: str) -> Problems:
        word = Condition(args).word
        if word not in CONDITIONS:
            yield Problem(key, f"found {word}; allowed are {', '.join(CONDITIONS)}")
        # The leader is looked up when the waiting step begins.
        yield from self._check(args, word, f"{key}.{word}", can_lead=True)

    def _check(self, args: CheckKind, word: str, key: str, *, can_lead: bool = False) -> Problems:
        """What is wrong with a check, expected or waited for."""
        if not (args.LIVE or capabilities(self.on).has_all_steps):
            yield Problem(key, f"not possible on {self.on}")
        if args.NEEDS_RAFT:
            yield from self._raft(word, key)
        if self.cluster.kind.serf and not args.SERF_TELLS:
            yield Problem(key, f"real Serf agents do not tell their {word}")
        yield from self._targets(args, key)
        for field in ("of", "by", "to"):
            targets = getattr(args, field, None)
            if not isinstance(targets, tuple):
                continue
            where = f"{key}.{key_of(args, field)}"
            if not targets and not isinstance(args, DetectedCheck):
                yield Problem(where, "found no node; allowed are names of nodes, globs")
            for target in targets:
                if is_random(target) or (leader_region(target) is not None and not can_lead):
                    yield Problem(where, f"found {target!r}; {IN_A_CHECK}")
        yield from args.problems(self, key)

    def _expectation(self, expectation: Expectation, key: str) -> Problems:
        args, word, of = expectation.args, expectation.word, expectation.of
        at, within = expectation.at, expectation.within
        yield from self._check(args, word, f"{key}.{word}")
        if sum((expectation.always, at is not None, within is not None)) > 1:
            yield Problem(key, "allowed is one of at, within, always")
        if of and of not in self.ids:
            ids = choices(of, self.ids, "none: no step has an id")
            yield Problem(f"{key}.of", f"found {of!r}; allowed are ids of steps: {ids}")
            return
        if within == "bound" and not args.HAS_BOUND:
            bounded = ", ".join(one for one, kind in CHECKS.items() if kind.HAS_BOUND)
            yield Problem(f"{key}.within", f"found 'bound'; allowed only for {bounded}")
        begin = self._begins[of] if of else 0.0
        if at is not None and at < begin:
            text = f"found {at:g} s, before its step, which begins after {begin:g} s"
            yield Problem(f"{key}.at", text)
        if args.NEEDS_TWO and len(self.names) < 2:
            yield Problem(f"{key}.{word}", "found one node in all; it needs another to look at")
        if (args.NEEDS_TIME or args.KIND == "count") and not self._takes_time():
            text = "no time passes in this run, so there is nothing to count; give it a duration"
            yield Problem(f"{key}.{word}", text)
        if args.KIND == "count" and within is not None:
            text = "holds at once or never; allowed is always, at, or neither for the end"
            yield Problem(f"{key}.within", text)
        last = self.scenario.steps[-1] if self.scenario.steps and within is not None else None
        yield from args.problems_expected(expectation, self.ids.get(of, last), self, key)

    def _takes_time(self) -> bool:
        """Whether the run lasts at all, as far as the file shows."""
        scenario = self.scenario
        return (
            scenario.duration > 0
            or scenario.waits_for_effects
            or any(map(_step_takes_time, self.steps.values()))
            or any(one.within is not None or (one.at or 0.0) > 0 for one in scenario.expect)
        )

    # --- targets ----------------------------------------------------------------------------------

    def _targets(self, args: StepKind | CheckKind, key: str) -> Problems:
        """Every target means somebody: one of the cluster, or started by an earlier step."""
        for field in TARGET_FIELDS:
            value = getattr(args, field, None)
            if value is None:
                continue
            where = f"{key}.{key_of(args, field)}"
            if not value and field in ACTED_UPON:
                yield Problem(where, "found no node; a step needs one or more")
            for target in (value,) if isinstance(value, str) else value:
                if leader_region(target) is not None or of_step(target) is not None:
                    yield from self._late_target(target, where)
                elif (count := random_count(target)) is not None:
                    if not 1 <= count <= len(self.names):
                        text = f"found {target!r}; allowed are 1 to {len(self.names)} nodes"
                        yield Problem(where, text)
                elif target and not matching(target, self.names, self.places):
                    yield Problem(where, self._unknown_target(target, key), is_local=True)

    def _unknown_target(self, target: str, key: str) -> str:
        """What is allowed in place of a target, and what was probably meant."""
        names = list(self.names)
        more = ", …" if len(names) > NAMES_SHOWN_MAX else ""
        some = f"{', '.join(names[:NAMES_SHOWN_MAX])}{more}"
        text = f"found {target!r}; allowed are names of nodes ({some}), globs, random"
        if target == EACH:
            return f"`{EACH}` can only be used inside `rolling`"
        if self.cluster.zones or self.cluster.regions:
            text += f", {', '.join(self.cluster.zones or self.cluster.regions)}"
        if target in self.ids:
            return f"{text}; for the nodes of that step write `of {target}`"
        if form := rewritten(target):
            return f"{text}; write `{form}`"
        if key.startswith("expect") and is_duration(target):
            return f"{text}; a time stands beside the check: `within: {target}`"
        return text + did_you_mean(target, [*names, *self.cluster.zones, "random", "leader"])

    def _late_target(self, target: str, key: str) -> Problems:
        """A target known only during the run: the leader, or the nodes of an earlier step."""
        if step := of_step(target):
            if step.step not in self.ids:
                ids = choices(step.step, self.ids, "none: no step before this one has an id")
                yield Problem(key, f"found {target!r}; allowed are ids of earlier steps: {ids}")
            return
        yield from self._raft("leader", key)
        region = leader_region(target)
        regions = dict.fromkeys(self.names.values())
        if region and region not in regions:
            allowed = choices(region, regions)
            yield Problem(key, f"found {target!r}; allowed are leader, and leader of {allowed}")


def _local(found: Iterable[Problem]) -> Problems:
    return (Problem(one.key, one.text, is_local=True) for one in found)


def _begin(step: TimedStep, earliest: float) -> float:
    """When a step begins at the earliest, in seconds, if the one before it can be done then."""
    if isinstance(step.after, float | int):
        return earliest + step.after
    return max(earliest, step.at or 0.0)


def _length(step: TimedStep) -> float:
    """Seconds that a step takes at least: only those of repeats are known beforehand."""
    if not isinstance(step.args, RepeatStep):
        return 0.0
    return step.args.times * max(step.args.every, _round_length(step.args))


def _round_length(args: RepeatStep) -> float:
    """Seconds that one round of a repeat takes at least."""
    return sum(_begin(step, 0.0) + _length(step) for step in args.steps)


def _recurrence(args: StepKind, key: str) -> Problems:
    """Yield the problems with `every` and `times` of a fault that can recur."""
    every, times = getattr(args, "every", None), getattr(args, "times", None)
    if every is None:
        if times is not None:
            yield Problem(f"{key}.times", "needs `every`, the time between two faults")
    elif not args.length:
        yield Problem(f"{key}.every", "needs `for`, the duration of each fault")
    elif every <= args.length:
        text = f"must be longer than `for` ({args.length:g} s), got {every:g} s"
        yield Problem(f"{key}.every", text)
    elif times == 0:
        yield Problem(f"{key}.times", "must be at least 1, got 0")


def can_overlap(step: TimedStep) -> bool:
    """Whether the next step would have to wait for this one."""
    return step.args.TAKES_TIME or isinstance(step.args, LoopStep)


def _step_takes_time(step: TimedStep) -> bool:
    if isinstance(step.after, float | int):
        return step.after > 0
    if step.after is not None or (step.at or 0.0) > 0 or step.args.TAKES_TIME:
        return True
    if isinstance(step.args, RollingStep):
        return bool(step.args.wait)
    return step.args.every > 0 if isinstance(step.args, RepeatStep) else step.args.length > 0
