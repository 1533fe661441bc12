"""What a result says about the user's own code: its tests, exceptions and traffic."""

from collections.abc import Iterator, Sequence

from swimnomad.base.prose import plural, some_names
from swimnomad.base.texts import printable
from swimnomad.features.apps.checks import FinishedCheck
from swimnomad.features.apps.facts import Applications
from swimnomad.features.apps.figures import AppFigures
from swimnomad.scenario.facts.events import CheckResult
from swimnomad.scenario.facts.facts import Facts
from swimnomad.scenario.results.executed import ObservedRun
from swimnomad.scenario.results.reporter import Ending, Reporter, Writer
from swimnomad.scenario.results.result import Result
from swimnomad.scenario.results.topics import Clauses, Topic
from swimnomad.scenario.results.user_failures import (
    APP_PASSED,
    NO_MEMBER_LIST,
    app_check,
    lacks_member_lists,
)
from swimnomad.scenario.spec.units import show_seconds
from swimnomad.scenario.steps.base.keywords import word_of
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.scenario.steps.base.step_context import StepContext


class AppReporter(Reporter):
    """Adds the checks that the scenario does not name, and describes the programs."""

    _is_preview = False

    async def ask(self, run: StepContext, ending: Ending) -> None:
        self._is_preview = ending == "preview"

    def checks(self) -> Iterator[CheckResult]:
        facts, apps = self._facts, self._facts.of(Applications)
        if facts.user_errors.all:
            return
        if apps.is_simulated:
            yield APP_PASSED
        if lacks_needed_lists(self._scenario, facts):
            yield NO_MEMBER_LIST  # A check such as `flaps: 0` would pass without evidence.
        if self._is_preview and (first := next(iter(apps.crashed_tasks.values()), None)):
            # The run would fail if it ended now.
            measured = f"{app_check(first, self._seed).measured}; nothing has awaited this task yet"
            yield CheckResult("tasks", False, "each task that raises is awaited", measured)

    def figures(self, result: Result) -> AppFigures:
        apps = self._facts.of(Applications)
        if (sent := apps.traffic) is None:
            return AppFigures(first_logged_error=apps.first_logged)
        return AppFigures(sent.messages, sent.bytes, apps.logged, apps.first_logged)

    def clauses(self, run: ObservedRun) -> Clauses:
        yield from _tests(run)
        yield from _logged_errors(run)

    def writers_instead(self, others: Sequence[Reporter]) -> Sequence[Writer] | None:
        return None if self._facts.lists.has_membership else (self.clauses, _traffic)

    def notes(self, run: ObservedRun) -> Iterator[str]:
        apps, has_tests = run.facts.of(Applications), run.checks(word_of(FinishedCheck))
        if not (run.facts.lists.has_membership or run.result.app_errors or has_tests):
            yield (
                "No node called join(). To check the application's own membership, set app-members."
                if run.scenario.cluster.runs_function
                else "No member list was read. If the program has one, set `members`."
            )
        yield from map(printable, apps.notes)
        for name, count in apps.exits.items():
            yield printable(f"The program on {name} exited by itself {plural(count, 'time')}.")
        if apps.has_own_timings:
            yield "Members used the timings given to join(), which time limits do not reflect."


def lacks_needed_lists(scenario: Scenario, facts: Facts) -> bool:
    """Return whether a check needs member lists, which the nodes' commands have not shown."""
    needs_lists = any(check.args.NEEDS_LISTS for check in scenario.expect)
    return needs_lists and lacks_member_lists(scenario, facts)


def _tests(run: ObservedRun) -> Clauses:
    """Say which tests have finished, and whether they were still running during the faults."""
    checks = [one.args for one in run.scenario.expect if isinstance(one.args, FinishedCheck)]
    names = list({name: None for check in checks for name in check.nodes(run.scenario.cluster)})
    finished = run.facts.of(Applications).finished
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


def _traffic(run: ObservedRun) -> Clauses:
    """Describe an application that has no membership to report on."""
    if (app_bytes := run.result.of(AppFigures).app_bytes) is not None:
        yield Topic.TRAFFIC, f"the nodes sent each other {app_bytes:,} bytes"
    elif not run.facts.nodes.tools:
        exits = run.facts.of(Applications).exits
        who = f"{plural(len(exits), 'program')} exited" if exits else "no program exited by itself"
        yield Topic.TRAFFIC, f"{who}; nothing else was observed"


def _logged_errors(run: ObservedRun) -> Clauses:
    """Count the exceptions that were logged. A fault may rightly cause them."""
    apps = run.facts.of(Applications)
    if (count := apps.logged) and (first := apps.first_logged) and apps.is_simulated:
        where = f"on {first.node} at {show_seconds(first.time_s)}"
        kind = first.error.partition(":")[0]
        yield Topic.LOGGED, f"{plural(count, 'exception')} logged, first {kind} {where}"
