"""Validates a parsed scenario: rejects steps that would fail and checks that never can.

A passing run proves something only if its checks could have failed and its faults were real. Steps
without an effect and checks that cannot fail are therefore errors, where this can be detected
statically. Cases that appear only at run time (no node was running, no time passed) fail the check
instead.

Each step and check validates its own arguments; this module has the rules that they share. Rules
yield errors by dotted name, and the loader adds line numbers. They are applied in file order, so a
step can refer to nodes and IDs that an earlier step introduced.

The limits on nodes are checked twice, by one function. Validation advances a count step by step,
and refuses what is certain. A step checks again when it runs, because random targets and
overlapping replacements are known only then.
"""

import re
from collections.abc import Collection, Iterable, Iterator, Sequence

from msgspec.structs import replace

from swimnomad.base.latency import Latency
from swimnomad.base.names import OUTSIDE
from swimnomad.base.suggestions import choices, did_you_mean
from swimnomad.protocol.serf.config import UPDATES_MAX
from swimnomad.scenario.expect import CHECKS, conditions, is_condition
from swimnomad.scenario.expect.failures import DetectedCheck
from swimnomad.scenario.files.capacity import backend_problems
from swimnomad.scenario.files.programs import programs_of
from swimnomad.scenario.spec.capabilities import (
    capabilities,
    refusal,
    supports,
)
from swimnomad.scenario.spec.features import FEATURES, declared
from swimnomad.scenario.spec.problem import Problem, Problems, key_of
from swimnomad.scenario.spec.target_fields import target_lists
from swimnomad.scenario.spec.targets import (
    CLIENTS,
    SERVERS,
    RaftRole,
    is_random,
    matching,
    of_step,
    raft_role,
    random_pick,
    rewritten,
)
from swimnomad.scenario.spec.units import DURATION_MAX, PERIOD_MAX, is_duration
from swimnomad.scenario.spec.validate_cluster import (
    cluster_problems,
    setting_name_problems,
    size_problems,
)
from swimnomad.scenario.spec.wiring import network_problems
from swimnomad.scenario.steps.base.check import CheckKind, Condition, Expectation
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.scenario.steps.base.step import (
    STEP_TIMEOUT,
    StepKind,
    StepSurvey,
    TimedStep,
    all_steps,
)
from swimnomad.scenario.steps.base.survey import Rules
from swimnomad.scenario.steps.loops import EACH, earliest_start, minimum_length
lazy from swimnomad.scenario.files.attaching import network_refusals, refusals
lazy from swimnomad.scenario.spec.validate_groups import group_problems
lazy from swimnomad.scenario.spec.validate_policies import policy_problems

STEPS_MAX = 100_000
"""Maximum number of executed steps; a few nested repeats would otherwise never end."""
NAMES_SHOWN_MAX = 8
_WITHOUT_SERF = {
    "event": "; `broadcast` sends the application's own updates",
    "event-delivered": "; `delivered` checks the updates of `broadcast`",
}
"""What to use in place of a step or check that needs Serf."""
ACTED_UPON = ("target", "peers", "side")
"""The step arguments that must select at least one node."""
_NEGATION = re.compile(r"(not|except|all but|all except|without) |[!^~-]")
_REPLACEMENT = re.compile(r"-r[\d*?]+$")
IN_A_CHECK = "a check takes node names, globs, zones, regions, groups and `of STEP`"


def problems(scenario: Scenario, on: str) -> Problems:
    """Yield all validation errors of a scenario on a backend, in file order."""
    if wrong_size := list(size_problems(scenario.cluster, on)):
        yield from _local(wrong_size)
        return  # The other rules list all nodes.
    if missing := list(_missing_features(scenario)):
        yield from _local(missing)
        return
    yield from backend_problems(scenario, on)
    yield from Validator(scenario, on).all()


def _missing_features(scenario: Scenario) -> Problems:
    for feature in sorted(scenario.features.difference(FEATURES)):
        key = scenario.cluster.features.get(feature)
        text = f"needs the feature `{feature}`, which this copy of swimnomad does not have"
        yield Problem(f"cluster.{key}" if key else "drill" if scenario.drill else "steps", text)


class Validator(StepSurvey):
    """The validation state of one scenario. A step must cost the same, however many precede it."""

    def __init__(self, scenario: Scenario, on: str) -> None:
        super().__init__(scenario.cluster, on, scenario.attached, scenario.has_outside)
        self.scenario, self.figures = scenario, scenario.figures
        self._rules: dict[type, Rules] = {}
        self._prepare_for(scenario)
        self._last: StepKind | None = None
        """The latest step outside of loops."""
        self._executed = 0
        """The number of steps so far, including repetitions."""
        self._has_replaced = False
        self._begins: dict[str, float] = {}
        """The earliest possible start of each step that has an ID."""
        self._earliest = 0.0
        """The earliest time at which all steps so far can be done; conditions count as 0 s."""

    def _prepare_for(self, scenario: Scenario) -> None:
        """Add the programs that a scenario uses, and the rules of its features."""
        is_attached = capabilities(self.on).is_attached
        cluster = scenario.cluster
        skipped = [*self.programs, *(cluster.node_programs[name] for name in cluster.tool_nodes)]
        self.programs = self.programs + [
            one
            for one in programs_of(scenario)
            if (one.launcher or one.command or is_attached) and one not in skipped
        ]
        for kind in declared(Rules, "validation", scenario.features):
            if kind not in self._rules:
                self._rules[kind] = kind(self)

    def all(self) -> Problems:
        """Yield the errors of the whole scenario."""
        scenario = self.scenario
        later = [name for step in all_steps(scenario.steps) for name in step.args.new_nodes]
        if not capabilities(self.on).is_attached:
            yield from _local(cluster_problems(scenario.cluster, self.on, later))
            for rules in self._rules.values():
                yield from _local(rules.cluster_problems())
            if scenario.cluster.groups:
                yield from _local(group_problems(scenario.cluster, self.on))
            if scenario.cluster.policies:
                yield from _local(policy_problems(scenario.cluster, self.on))
            for rules in self._rules.values():
                yield from rules.pool_problems()
            yield from setting_name_problems(
                self.programs, self.cluster.overrides, "cluster.overrides"
            )
        wrong_network = list(_local(network_problems(scenario.network, self.places, self.on)))
        yield from wrong_network
        if scenario.attached and not wrong_network:
            yield from network_refusals(scenario, scenario.attached)
        for place, step in enumerate(scenario.steps):
            yield from self._next_step(step, f"steps[{place}]")
        yield from self._too_many_steps()
        for place, expectation in enumerate(scenario.expect):
            yield from self._expectation(expectation, f"expect[{place}]")

    # --- steps ------------------------------------------------------------------------------------

    def _next_step(self, step: TimedStep, key: str) -> Problems:
        yield from self._step(step, key, is_repeated=False)
        self._last = step.args
        runs = list(self._runs((step,)))
        self._executed += sum(times * args.rounds for args, times in runs)
        before = self.updates
        self.updates += sum(times * args.updates for args, times in runs)
        if before <= UPDATES_MAX < self.updates:
            text = f"a run can send up to {UPDATES_MAX:,} updates, got {self.updates:,}"
            yield Problem(f"{key}.{step.word}", text)
        most, limit = DURATION_MAX, "a week without `skip-idle: true`"
        if self.scenario.skip_idle:
            most, limit = PERIOD_MAX, "ten years"
        if (seconds := self._planned_time(step.args)) > most:
            text = f"a step can last at most {limit}, got {seconds / 86_400:,.1f} days"
            yield Problem(f"{key}.{step.word}", text)

    def _too_many_steps(self) -> Problems:
        if self._executed > STEPS_MAX:
            text = f"expected at most {STEPS_MAX} steps including repetitions, got {self._executed}"
            yield Problem("steps", text)

    def _step(self, step: TimedStep, key: str, *, is_repeated: bool) -> Problems:
        if step.at is not None:
            if step.after is not None or is_repeated:
                yield Problem(f"{key}.at", "cannot be combined with `after`, or used inside a loop")
            if step.at < self._earliest:
                before = f"the previous step, which runs at {self._earliest:g} s or later"
                yield Problem(f"{key}.at", f"{step.at:g} s is before {before}; steps run in order")
        if isinstance(step.after, Condition):
            yield from self.condition_problems(step.after.args, f"{key}.after")
            if not step.timeout > 0:
                yield Problem(f"{key}.timeout", "must be greater than 0 s")
        elif step.timeout != STEP_TIMEOUT:
            yield Problem(f"{key}.timeout", "requires a condition in `after`")
        if step.background and (is_repeated or not can_overlap(step)):
            text = "allowed only on steps that take time, and not inside a loop"
            yield Problem(f"{key}.background", text)
        begin = self._earliest if is_repeated else earliest_start(step, self._earliest)
        yield from self._action(step.args, step.word, f"{key}.{step.word}")
        self.steps[key] = step.args
        self._has_replaced |= step.args.replaces_nodes
        if not is_repeated:
            self._earliest = begin + (0.0 if step.background else step.args.minimum_length)
        if step.id:
            if step.id in self.ids:
                yield Problem(f"{key}.id", f"duplicate step ID {step.id!r}")
            self.ids.setdefault(step.id, step.args)
            self._begins.setdefault(step.id, begin)

    def _action(self, args: StepKind, word: str, key: str) -> Problems:
        """Yield the errors in a step's arguments."""
        yield from _local(self._arguments(args, word, key))
        yield from args.problems(self, key)
        for rules in self._rules.values():
            yield from rules.step_problems(args, key)
        # A real agent that has stopped still counts towards the limits, since it keeps its address.
        if args.fault_kind.ends_process and not args.length and capabilities(self.on).is_simulated:
            for target in args.subjects:  # A random target may select any node.
                self.stopped.update(matching(target, self.places, self.places) or self.places)
        yield from self._targets(args, key)

    def _arguments(self, args: StepKind, word: str, key: str) -> Problems:
        """Yield the problems of a step that do not depend on other steps."""
        yield from self._requirements(args, word, key)
        for field, (least, most) in args.RANGES.items():
            found = getattr(args, field)
            if found is not None and not least <= found <= most:
                yield Problem(f"{key}.{field}", f"expected {least} to {most}, got {found}")
        delay = getattr(args, "delay", None)
        if delay.is_zero if isinstance(delay, Latency) else delay == 0:
            yield Problem(f"{key}.delay", "must be greater than 0 s")
        if getattr(args, "lasting", None) == 0:
            yield Problem(f"{key}.for", "must be greater than 0 s")
        if args.RECURS:
            yield from _recurrence(args, key)

    def _requirements(self, args: StepKind | CheckKind, word: str, key: str) -> Problems:
        """Yield errors for what a step or check needs from the backend, product and cluster."""
        found = self.scenario.attached
        if not supports(self.on, args.NEEDS):
            yield Problem(key, refusal(self.on, args.NEEDS))
        elif found and (refused := list(refusals(self.scenario, found, args, word, key))):
            yield from refused
            return
        product = self.cluster.definition
        for rules in self._rules.values():
            yield from rules.refusals(
                word, key, is_universal=args.IS_UNIVERSAL, needs_member=args.NEEDS_MEMBER
            )
        if args.NEEDS_SERF and not product.serf:
            text = f"{word} requires Serf, which {product.title} does not use"
            yield Problem(key, text + _WITHOUT_SERF.get(word, ""))
        if args.NEEDS_RAFT:
            yield from self._raft(word, key)

    def _raft(self, word: str, key: str) -> Problems:
        """Yield an error saying that `word` requires Raft, unless Raft is enabled."""
        if not capabilities(self.on).runs_protocol:
            text = f"{word} requires Raft, which the {self.on} lacks; its servers only gossip"
            yield Problem(key, f"{text}, so use --on sim")
        elif not self.cluster.raft:
            found = self.scenario.attached
            why = f", which was not found in {found.title}" if found else "; set cluster.raft: true"
            yield Problem(key, f"{word} requires Raft{why}", needs_raft=True)

    def _runs(self, steps: Iterable[TimedStep], times: int = 1) -> Iterator[tuple[StepKind, int]]:
        """Yield each step and inner step, with how often its loops and recurrences execute it."""
        for step in steps:
            args = step.args
            yield args, times * args.injections(self.scenario.duration)
            yield from self._runs(args.inner_steps, times * self._loop_rounds(args))

    def _size(self, args: StepKind) -> int:
        """Return the number of nodes that a loop or a rollout may select."""
        return len(self.matching(args.subjects)) or len(self.names)

    def _loop_rounds(self, args: StepKind) -> int:
        rounds = args.inner_rounds(self._size(args)) if args.inner_steps else ()
        return sum(one.times for one in rounds)

    def _planned_time(self, args: StepKind) -> float:
        """Return the longest time that a step's rounds, or those of any inner step, are to take."""
        recurrences = (args.injections(self.scenario.duration) - 1) * args.period
        times = [args.length, args.minimum_length, recurrences]
        if args.RUNS_STEPS:
            wait = args.inner_wait if isinstance(args.inner_wait, float) else 0.0
            rounds = self._loop_rounds(args)
            times.append(rounds * minimum_length(args.inner_steps) + (rounds - 1) * wait)
            times.append(args.usual_length(self._size(args)))
        return max(*times, *(self._planned_time(step.args) for step in args.inner_steps))

    def inner_problems(self, steps: Sequence[TimedStep], key: str, *, is_once: bool) -> Problems:
        if not steps:
            yield Problem(f"{key}.steps", "expected at least one step, got none")
        for place, inner in enumerate(steps):
            if inner.args.ADDS_NODES and not is_once:
                text = "a node can be started only once; use restart, or replace for a new name"
                yield Problem(f"{key}.steps[{place}]", text)
            yield from self._step(inner, f"{key}.steps[{place}]", is_repeated=True)

    # --- checks -----------------------------------------------------------------------------------

    def condition_problems(self, args: CheckKind, key: str) -> Problems:
        word = Condition(args).word
        if not is_condition(type(args)):
            yield Problem(key, f"expected one of {', '.join(conditions())}, got {word}")
        # The leader is looked up when the waiting step begins.
        yield from self._check(args, word, f"{key}.{word}", can_lead=True)

    def _check(self, args: CheckKind, word: str, key: str, *, can_lead: bool = False) -> Problems:
        """Yield the errors in a check, used as an expectation or as a condition."""
        yield from self._requirements(args, word, key)
        yield from self._targets(args, key)
        for field, targets in target_lists(args):
            if isinstance(getattr(args, field), str):
                continue
            where = f"{key}.{key_of(args, field)}"
            if not targets and not isinstance(args, DetectedCheck):
                yield Problem(where, "expected node names or globs, got none")
            for target in targets:
                if is_random(target) or (self._role(target) and not can_lead):
                    yield Problem(where, f"cannot use {target!r} here; {IN_A_CHECK}")
        yield from args.problems(self, key)

    def _expectation(self, expectation: Expectation, key: str) -> Problems:
        args, word, of = expectation.args, expectation.word, expectation.of
        at, within = expectation.at, expectation.within
        yield from self._check(args, word, f"{key}.{word}")
        if sum((expectation.always, at is not None, within is not None)) > 1:
            yield Problem(key, "use only one of at, within and always")
        if expectation.tolerate is not None:
            yield from _tolerance_problems(expectation, f"{key}.tolerate")
        if of and of not in self.ids:
            ids = choices(of, self.ids, "(no step has an ID)")
            yield Problem(f"{key}.of", f"unknown step ID {of!r}; expected one of {ids}")
            return
        if within == "bound" and not args.HAS_BOUND:
            bounded = ", ".join(one for one, kind in CHECKS.items() if kind.HAS_BOUND)
            yield Problem(f"{key}.within", f"`bound` is supported only by {bounded}")
        elif within == "bound" and self.cluster.policies and self.cluster.bound(2).margin:
            text = "the bound is unknown with this policy; give a time, or define its `extra_delay`"
            yield Problem(f"{key}.within", text)
        begin = self._begins[of] if of else 0.0
        if at is not None and at < begin:
            text = f"{at:g} s is before its step, which starts after {begin:g} s"
            yield Problem(f"{key}.at", text)
        if args.NEEDS_TWO and len(self.names) < 2:
            yield Problem(f"{key}.{word}", "needs at least two nodes")
        if args.KIND == "count" and within is not None:
            text = "not supported for counts; use always or at, or omit it to check at the end"
            yield Problem(f"{key}.within", text)
        last = None if within is None else self._last
        yield from args.problems_expected(expectation, self.ids.get(of, last), self, key)

    # --- targets ----------------------------------------------------------------------------------

    def _targets(self, args: StepKind | CheckKind, key: str) -> Problems:
        """Check that each target matches an initial node, or one that an earlier step starts."""
        names = {**self.names, **self.clients} if args.HITS_CLIENTS else self.names
        if self.scenario.has_outside and isinstance(args, StepKind) and args.HITS_OUTSIDE:
            names = {**names, OUTSIDE: ""}
        for field, targets in target_lists(args):
            where = f"{key}.{key_of(args, field)}"
            if not targets and field in ACTED_UPON:
                yield Problem(where, "expected at least one node, got none")
            for target in targets:
                if self._role(target) or of_step(target) is not None:
                    yield from self._late_target(target, where)
                elif is_random(target):
                    yield from self._random_target(target, names, where)
                elif target and not self._may_match(target, names):
                    yield Problem(where, self._unknown_target(target, key), is_local=True)

    def _random_target(self, target: str, names: Collection[str], key: str) -> Problems:
        pick = random_pick(target)
        assert pick is not None
        most = len(matching(pick.among, names, self.places))
        if not most:
            yield Problem(key, self._unknown_target(pick.among, key), is_local=True)
        elif pick.percent is not None and not 0 < pick.percent <= 100:
            yield Problem(key, f"expected a percentage above 0 and at most 100, got {target!r}")
        elif not 1 <= pick.number <= most:
            yield Problem(key, f"expected 1 to {most} random nodes, got {target!r}")

    def _may_match(self, target: str, names: Collection[str]) -> bool:
        """Return whether a target matches a known node, or one that may have replaced it."""
        forms = (target, _REPLACEMENT.sub("", target)) if self._has_replaced else (target,)
        return any(matching(form, names, self.places) for form in forms)

    def _unknown_target(self, target: str, key: str) -> str:
        """Return the error for an unknown target, with a suggestion if there is one."""
        names = list(self.names)
        more = ", …" if len(names) > NAMES_SHOWN_MAX else ""
        some = f"{', '.join(names[:NAMES_SHOWN_MAX])}{more}"
        text = f"unknown target {target!r}; expected a node ({some}), a glob, random"
        if target == EACH:
            return f"`{EACH}` can only be used inside `rolling`"
        if others := matching(target, self.clients, self.places):
            what = "tools" if others[0] in self.cluster.tool_nodes else "Nomad clients"
            steps = "only kill, pause, resume, restart and link faults act on them"
            return f"{target!r} selects only {what}, which do not gossip; {steps}"
        if parts := [*(self.cluster.zones or self.cluster.regions), *self.cluster.groups]:
            text += f", {', '.join(parts)}"
        if target in (SERVERS, CLIENTS):
            return f"the cluster has no {target}; use `cluster.servers` to make some nodes servers"
        if target in self.ids:
            return f"{text}; for the nodes of that step write `of {target}`"
        if key.endswith(".join") and target.isdecimal():
            return f"{text}; to add new nodes, write `start: {target}`"
        if form := rewritten(target):
            return f"{text}; write `{form}`"
        if _NEGATION.match(target):
            return f"{text}; to exclude nodes, list the others, or write `not of STEP`"
        if key.startswith("expect") and is_duration(target):
            return f"{text}; for a time limit, add `within: {target}` next to the check"
        return text + did_you_mean(target, [*names, *parts, "random", "leader", "follower"])

    def _role(self, target: str) -> RaftRole | None:
        return None if target in self.names else raft_role(target, self.places)

    def _late_target(self, target: str, key: str) -> Problems:
        """Yield errors in a target that is resolved during the run: `leader` or `of STEP`."""
        if step := of_step(target):
            if step.step not in self.ids:
                ids = choices(step.step, self.ids, "(no earlier step has an ID)")
                yield Problem(key, f"unknown step in {target!r}; expected one of {ids}")
            return
        role = raft_role(target)
        assert role is not None
        yield from self._raft("leader" if role.is_leader else "follower", key)
        if role.selects_zone and not self.cluster.zones:
            yield Problem(key, f"{target!r} requires `cluster.zones`")
        if not role.is_leader and len(self.names) == 1:
            yield Problem(key, "a single server has no follower")
        region = role.region
        regions = dict.fromkeys(self.names.values())
        if region and region not in regions:
            allowed = choices(region, regions)
            yield Problem(key, f"unknown region in {target!r}; expected one of {allowed}")


def _local(found: Iterable[Problem]) -> Problems:
    return (replace(one, is_local=True) for one in found)


def _tolerance_problems(expectation: Expectation, key: str) -> Problems:
    if not expectation.always:
        yield Problem(key, "requires `always: true`")
    elif expectation.args.KIND != "state" or expectation.args.IS_SAMPLED:
        yield Problem(key, f"not supported by {expectation.word}, which cannot become right again")
    elif not expectation.tolerate:
        yield Problem(key, "must be greater than 0 s")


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
    """Return whether a step takes time, and so can run in the background."""
    return step.args.TAKES_TIME or step.args.RUNS_STEPS
