"""The commands that have succeeded. One that fails is a failed step."""

from swimnomad.protocol.cluster_events import RunEvent
from swimnomad.scenario.facts.facts import Facts, FeatureTopic
from swimnomad.scenario.facts.topic import on


class CommandSucceeded(RunEvent, frozen=True):
    """The command of a step has exited with status 0."""

    step: str
    text: str


class CommandLog(FeatureTopic):
    """The successful commands, in order."""

    def __init__(self, facts: Facts) -> None:
        super().__init__(facts)
        self.succeeded: list[CommandSucceeded] = []

    @on(CommandSucceeded)
    def _on_succeeded(self, event: CommandSucceeded) -> None:
        self.succeeded.append(event)
