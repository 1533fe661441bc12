"""Shows each successful command as a passed check."""

from collections.abc import Iterator

from swimnomad.features.api.facts import CommandLog
from swimnomad.scenario.facts.events import CheckResult
from swimnomad.scenario.results.reporter import Reporter


class CommandReporter(Reporter):
    """The commands of a run."""

    def checks(self) -> Iterator[CheckResult]:
        for command in self._facts.of(CommandLog).succeeded:
            yield CheckResult(command.step, True, "the command exits with status 0", command.text)
