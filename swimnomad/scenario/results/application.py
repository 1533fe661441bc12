"""What a summary says about the user's own code: its tests, exceptions and traffic."""

from swimnomad.base.prose import plural, some_names
from swimnomad.scenario.expect.programs import FinishedCheck
from swimnomad.scenario.results.executed import ObservedRun
from swimnomad.scenario.results.topics import Clauses, Topic
from swimnomad.scenario.spec.units import show_seconds


def tests(run: ObservedRun) -> Clauses:
    """Say which tests have finished, and whether they were still running during the faults."""
    checks = [one.args for one in run.scenario.expect if isinstance(one.args, FinishedCheck)]
    names = list({name: None for check in checks for name in check.nodes(run.scenario.cluster)})
    finished = run.facts.apps.finished
    if unfinished := [name for name in names if name not in finished]:
        yield (
            Topic.TESTS,
            f"{some_names(unfinished)} had not finished after {show_seconds(run.now)}",
        )
    elif names:
        last = max(finished[name] for name in names)
        text = f"{some_names(names)} finished at {show_seconds(last)}"
        if untested := sum(step.time > last for step in run.steps if step.fault):
            text += f", so {plural(untested, 'later fault')} went untested"
        yield Topic.TESTS, text


def traffic(run: ObservedRun) -> Clauses:
    """Describe an application that has no membership to report on."""
    if run.result.app_bytes is not None:
        yield Topic.TRAFFIC, f"the nodes sent each other {run.result.app_bytes:,} bytes"
    elif not run.facts.nodes.tests:
        exits = run.facts.apps.exits
        who = f"{plural(len(exits), 'program')} exited" if exits else "no program exited by itself"
        yield Topic.TRAFFIC, f"{who}; nothing else was observed"


def logged_errors(run: ObservedRun) -> Clauses:
    """Count the exceptions that were logged. A fault may rightly cause them."""
    count, first = run.result.logged_errors, run.result.first_logged_error
    if count and first and not run.result.app_errors:
        where = f"on {first.node} at {show_seconds(first.time_s)}"
        kind = first.error.partition(":")[0]
        yield Topic.LOGGED, f"{plural(count, 'exception')} logged, first {kind} {where}"
