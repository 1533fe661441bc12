"""The model's batches give the same facts as its changes would, if they came one by one."""

import pytest

from swimnomad.protocol.cluster_events import SuspicionResolved, ViewChanged
from swimnomad.scenario.backends.model.nodes import STATUS_NAMES
from swimnomad.scenario.backends.model.tables import SEEN
from swimnomad.scenario.facts.failures import FailuresCounted
from swimnomad.scenario.facts.leaves import LeavesNoticed
from swimnomad.scenario.facts.lists import (
    BatchEnded,
    BatchStarted,
    ConvergenceTracked,
    ReportSingledOut,
    TablesProvided,
)
from swimnomad.scenario.facts.stream import EventStream
from swimnomad.scenario.facts.tables import CORRECT
from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.launching.building import RunOptions
from swimnomad.scenario.launching.model import modelled_run
from swimnomad.scenario.running.playing import Player
from tests.sim.model.mixed_scenarios import scenario_text

NOT_COPIED = (
    *(TablesProvided, ConvergenceTracked, SuspicionResolved),
    *(ReportSingledOut, FailuresCounted, LeavesNoticed),
)


class StreamWithCopy(EventStream):
    """Feeds a second stream, which gets each change of a batch as an event of its own."""

    def __init__(self, timing, *more):
        super().__init__(timing, *more)
        self.copy = EventStream(timing)
        self.after_batch = lambda: None

    def note(self, event):
        noted = super().note(event)
        if type(event) is BatchStarted:
            self.changes = event.batch.changes
        elif type(event) is BatchEnded:
            self.copy_changes()
            self.after_batch()
        elif type(event) not in NOT_COPIED:
            self.copy.note(event)
        return noted

    def copy_changes(self):
        names, views = self.facts.nodes.numbering.names, self.copy.facts.lists.views
        rows = zip(*(column.tolist() for column in self.changes), strict=True)
        for now, observer, subject, before, after, incarnation in rows:
            # The model does not log how a new process learns of the settled members.
            views.setdefault(names[observer], {})[names[subject]] = SEEN[before]
            if (SEEN[before], SEEN[after]) == ("none", "failed"):
                continue  # The model has settled a member that is gone. No node has acted.
            event = ViewChanged(now, names[observer], names[subject], SEEN[after], incarnation)
            self.copy.note(event)


def figures_of(facts):
    delays = facts.detection.delay_counts
    return {
        "episodes": facts.flaps.episodes,
        "failed, then left": set(facts.flaps.then_left),
        "false positives": facts.failures.false_positives,
        "failure events during faults": facts.failures.during_faults,
        "leaves": (facts.leaves.noticed, facts.leaves.mistaken),
        "detections": (
            facts.detection.detected_kills,
            sum(delays.values()),
            max(delays, default=0),
        ),
    }


def wrong_entries(run):
    """Look up each entry of each list."""
    lives, lists = run.facts.nodes.lives, run.backend.cluster.lists
    numbers = run.facts.nodes.numbering.numbers
    return {
        (observer, subject)
        for observer in run.facts.nodes.running
        for subject, life in lives.items()
        if observer != subject
        and STATUS_NAMES[lists.status(numbers[observer], numbers[subject])]
        not in CORRECT.allowed.get(life, STATUS_NAMES)
    }


@pytest.mark.slow
@pytest.mark.seeds(40)
def test_batches_give_the_same_facts_as_single_changes(seed, monkeypatch):
    monkeypatch.setattr("swimnomad.scenario.launching.building.EventStream", StreamWithCopy)
    text = scenario_text(seed, (4, 9, 16))
    run = modelled_run(load_text(text, "model"), 1, RunOptions(on="model", has_journal=False))

    def compare_convergence():
        watch = run.facts.lists.converged
        found = {(one, its.subject) for its in watch.wrong_entries() for one in its.observers}
        assert found == wrong_entries(run), text
        assert (watch.holds_since is None) == bool(found), text

    run.stream.after_batch = compare_convergence
    run.backend.tasks.run(Player(run).play())
    assert figures_of(run.facts) == figures_of(run.stream.copy.facts), text
