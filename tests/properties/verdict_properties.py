"""Four properties of verdicts. They compare runs, and so need no definition from the manual.

Each takes the run of a random scenario, runs a variant of it with the same seed, and yields a
`Finding` for each check that contradicts the property.
"""

import copy
import json
import math
import re
from typing import NamedTuple

from swimnomad.errors import OperationError
from swimnomad.scenario.expect import CHECKS
from swimnomad.scenario.files.loader import RECURRENCES, load_text
from swimnomad.scenario.launching.building import RunOptions
from swimnomad.scenario.run import run_scenario
from swimnomad.scenario.steps.base.step import all_steps
from tests.cpu_budget import cpu_budget
from tests.properties.schema_keys import subkeys
from tests.properties.schema_scenarios import CHECK, STEPS, Draft

REMARK = re.compile("observed for|the run ended .* without waiting for")
"""The words with which a check says that its verdict holds only for the observed time."""
EXTENSION_MIN, EXTENSION_MAX = 300, 1800
NODE_SECONDS = 4000
"""The cost of extending a run, in seconds times nodes, within those limits in seconds."""
BUSY_NODE_COST = 5
"""The cost of a node with Raft or an application, relative to one that only gossips."""
OUTAGE_START, OUTAGE_LENGTH = 60, 240

REPAIRABLE = {
    "load": "is an average over the run, which a later step can lower",
    "leaves-taken-for-crashes": "is a fraction of all leaves, including later ones",
    "stable-queues": "is a trend over the whole load, including that of later steps",
}
"""The checks, other than those of the final state, whose failure at the end is no violation yet."""
NOT_AVAILABILITY = {
    "flaps": "limits failure events, and no node reports one",
    "false-positives": "limits failure events, and no node reports one",
    "leaves-taken-for-crashes": "limits failure events, and no node reports one",
    "clients-down": "is about running clients that are marked down",
    "leader-changes": "limits elections",
    "health-score": "limits local health scores, and no node has one",
    "queues": "limits queued messages",
    "stable-queues": "limits the growth of queues",
    "load": "limits traffic",
    "no-errors": "limits dropped messages",
    "invariants": "limits protocol violations",
    "linearizable": "is about the requests that were answered",
    "no-lost-writes": "is about the writes that were answered",
    "dissemination": "is about a change of status before the outage",
    "delivered": "is about the updates that were sent before the outage",
    "event-delivered": "is about an event that was sent before the outage",
    "query-answered": "is about a query that was sent before the outage",
}
"""The checks that may pass while all nodes are down. Any other check, also a new one, must not."""


class Finding(NamedTuple):
    """A contradiction, with the variant of the scenario that shows it."""

    property: str
    text: str
    variant: dict


class NoVerdicts(Exception):
    """A run has ended before its checks, for a reason that is no fault of the simulator."""


class Trial:
    """The run of a scenario.

    Raises:
        OverBudget: If the run takes more than `cpu_seconds`.
        NoVerdicts: If the cluster does not become ready, or the application cannot run in it.
    """

    def __init__(self, draft, seed, cpu_seconds):
        self.draft, self.seed, self.cpu_seconds = draft, seed, cpu_seconds
        self.document = draft.document
        self.scenario = load_text(json.dumps(self.document), draft.on)
        options = RunOptions(on=draft.on, has_journal=False, allow_commands=True)
        try:
            with cpu_budget(cpu_seconds):
                self.result = run_scenario(self.scenario, seed, options)
        except Exception as error:
            if isinstance(error, OperationError) and "was not ready" in str(error):
                raise NoVerdicts("the cluster was not ready") from error
            error.add_note(f"while running {json.dumps(self.document)}")
            raise
        if any(check.name == "app" and not check.passed for check in self.result.checks):
            raise NoVerdicts("the application failed")
        self.length = self.result.cluster_seconds
        self.checks = [check for check in self.result.checks if check.name in CHECKS]
        assert [check.name for check in self.checks] == [one.word for one in self.scenario.expect]

    def variant(self, document):
        """Return a draft of another scenario for the same backend."""
        return Draft(document, self.draft.on, self.draft.sampler)

    def run(self, draft):
        """Run another scenario with the same seed."""
        return Trial(draft, self.seed, self.cpu_seconds)

    def with_duration(self, seconds):
        """Run the same steps for this long. Return None if a file cannot have that duration."""
        document = copy.deepcopy(self.document)
        if not self.scenario.duration:
            _limit_recurrences(document["steps"])
        draft = self.variant(document)
        return self.run(draft) if draft.accept(duration=f"{seconds:.3f}s") else None

    def changes(self, other):
        """Yield each expectation whose outcome differs in another run, with both results."""
        for expectation, before, after in zip(
            self.scenario.expect, self.checks, other.checks, strict=True
        ):
            if before.outcome != after.outcome:
                yield expectation, before, after

    def finding(self, name, other, before, after):
        text = f"{_line(before)} ({self.length:g} s) -> {_line(after)} ({other.length:g} s)"
        return Finding(name, text, other.document)


def _line(check):
    return f"{check.outcome.upper()} {check.name} [{check.expected}]: {check.measured}"


def _limit_recurrences(value):
    """Write the default of `times` into the steps, because `duration` would change it."""
    if isinstance(value, dict):
        for word, arguments in value.items():
            is_recurring = isinstance(arguments, dict) and arguments.get("every")
            if is_recurring and word in STEPS and STEPS[word].RECURS and not arguments.get("times"):
                arguments["times"] = RECURRENCES
        value = list(value.values())
    for item in value if isinstance(value, list) else ():
        _limit_recurrences(item)


def longer_run(trial):
    """A verdict without a remark on the observed time survives a much longer run."""
    if all(check.unknown for check in trial.checks):
        return
    cluster = trial.scenario.cluster
    cost = trial.result.nodes * (BUSY_NODE_COST if cluster.raft or cluster.runs_function else 1)
    extension = min(max(NODE_SECONDS / cost, EXTENSION_MIN), EXTENSION_MAX)
    longer = trial.with_duration(trial.length + max(extension, 2 * trial.length))
    if longer is None:
        return
    # With a longer `duration`, such a fault has another last injection for `within` to count from.
    recurs = any(step.args.recurs_until_the_end for step in all_steps(trial.scenario.steps))
    for expectation, before, after in trial.changes(longer):
        if before.unknown or (recurs and expectation.within is not None):
            continue
        if _has_become_unknown(expectation, after) and not trial.scenario.duration:
            yield trial.finding("duration", longer, before, after)
        elif not REMARK.search(before.measured):
            yield trial.finding("longer-run", longer, before, after)


def duration(trial):
    """A `duration` beyond the run's own end changes no verdict to unknown."""
    if trial.scenario.duration or all(check.unknown for check in trial.checks):
        return
    extension = trial.draft.sampler.rng.choice([0.001, 1, 5, 15, 60])
    if longer := trial.with_duration(trial.length + extension):
        for expectation, before, after in trial.changes(longer):
            if _has_become_unknown(expectation, after):
                yield trial.finding("duration", longer, before, after)


def _has_become_unknown(expectation, after):
    """Return whether a longer run lacks evidence.

    An average can cross its limit at any time, so it counts only if it asks for more time.
    """
    lacks_time = re.search("the run ended|needs .* more", after.measured)
    return after.unknown and (lacks_time or not expectation.args.IS_AVERAGE)


def later_step(trial):
    """A step that is added after the end of a run repairs no violation in that run."""
    violated = [
        expectation
        for expectation, check in zip(trial.scenario.expect, trial.checks, strict=True)
        if check.outcome == "failed" and _is_violation(expectation, trial)
    ]
    if not violated:
        return
    draft = trial.variant(_with_explicit_steps(trial))
    # Most of what a check remembers is per node, so half of the steps stop nodes.
    stops = [word for word, step in STEPS.items() if step.FAULT and step.FAULT.ends_process]
    words = stops if draft.sampler.rng.random() < 0.5 else STEPS
    start = f"{math.ceil(trial.length) + 1}s"
    draft.add_some(lambda word: draft.add_step(word, at=start), words, 1)
    if len(draft.document["steps"]) == len(trial.scenario.steps):
        return
    later = trial.run(draft)
    if later.scenario.cluster != trial.scenario.cluster:  # The step made it assume servers.
        return
    if [one.args for one in later.scenario.expect] != [one.args for one in trial.scenario.expect]:
        return  # The step has started a node with a name that was an alias, such as `s2`.
    sends_updates = (
        later.scenario.steps[-1].args.updates or later.scenario.steps[-1].args.RUNS_STEPS
    )
    for expectation, before, after in trial.changes(later):
        counts_new_updates = sends_updates and _has_own_limit(expectation) and not expectation.of
        # Such a check asks the nodes at the end, and the step may have stopped them.
        cannot_read = after.unknown and expectation.args.IS_SAMPLED
        if any(expectation is one for one in violated) and not (counts_new_updates or cannot_read):
            yield trial.finding("later-step", later, before, after)


def _has_own_limit(expectation):
    """Return whether `within` is an argument of the check, and counts from each update."""
    return getattr(expectation.args, "within", None) is not None


def _is_violation(expectation, trial):
    """Return whether a failure is about the past, and not about the state at the end of the run."""
    if expectation.within is not None:
        # Without `of`, the limit would count from the added step. So `_with_explicit_steps` names
        # the last step, which means the same only if there is one and no step has failed.
        has_failed_step = any(check.name.startswith("step ") for check in trial.result.checks)
        return bool(expectation.of or (trial.scenario.steps and not has_failed_step))
    if expectation.at is not None or expectation.always or _has_own_limit(expectation):
        return True
    can_still_happen = expectation.args.KIND in ("state", "news", "story")
    awaits_updates = hasattr(expectation.args, "within")
    return not (can_still_happen or awaits_updates or expectation.word in REPAIRABLE)


def _with_explicit_steps(trial):
    """Return the document with `of` in each check that refers to the last step by default."""
    document = copy.deepcopy(trial.document)
    for check, expectation in zip(document["expect"], trial.scenario.expect, strict=True):
        if expectation.within is not None and not expectation.of and document["steps"]:
            check["of"] = document["steps"][-1].setdefault("id", "last")
    return document


def outage(trial):
    """If all nodes are down for minutes, no check of availability passes."""
    sampler = trial.draft.sampler
    draft = trial.variant({key: trial.document[key] for key in ("cluster", "network")})
    # Only traffic is kept, since other steps could start nodes during the outage.
    traffic = [
        {step.word: written[step.word], "background": True}
        for step, written in zip(trial.scenario.steps, trial.document["steps"], strict=True)
        if not (step.args.DISTURBS or step.args.RUNS_STEPS)
    ]
    kill = {"target": "*"}
    timings = [{"always": True}, {"always": True, "of": "outage"}]
    timings.append({"at": f"{OUTAGE_START + OUTAGE_LENGTH - 10}s"})
    if nodes_return := sampler.rng.random() < 0.5:
        kill["for"] = f"{OUTAGE_LENGTH}s"
    else:
        timings += [{}, {"within": "1m", "of": "outage"}]
    step = {"at": f"{OUTAGE_START}s", "kill": kill, "id": "outage"}
    draft.document |= {"duration": f"{OUTAGE_START + OUTAGE_LENGTH}s", "expect": []}
    if not (draft.accept(steps=[*traffic, step]) or draft.accept(steps=[step])):
        return
    words = [word for word in CHECKS if word not in NOT_AVAILABILITY]
    if trial.scenario.cluster.agent_values["heartbeat_timeout"] > OUTAGE_LENGTH / 2:
        words.remove("unhealthy-entries")  # No entry would be old enough.
    candidates = []
    for word in words:
        covers_run = nodes_return and CHECKS[word].KIND == "count"
        candidates.append(_plain_checks(sampler, word, [*timings, {}] if covers_run else timings))
    draft.add_checks(candidates)
    down = trial.run(draft)
    if any(not check.passed for check in down.result.checks if check.name not in CHECKS):
        return  # A step has failed, so there may have been no outage.
    for check in down.checks:
        if check.passed:
            yield Finding("outage", _line(check), down.document)


def _plain_checks(sampler, word, timings):
    """Yield checks with only their required arguments. Others could make one expect an outage."""
    schema, path = subkeys(CHECK, "expectation")[word]
    mapping = schema["anyOf"][0]
    arguments = subkeys(mapping, path)
    for timing in sampler.rng.sample(timings, 2):
        given = {key: sampler.value(*arguments[key]) for key in mapping.get("required", ())}
        yield {word: given, **timing}


def properties_for(seed):
    """Return the properties to examine for a scenario. Two of them take turns, to save a run."""
    return longer_run, later_step, (duration, outage)[seed % 2]
