"""Simulate an incident's scenario, compare its symptoms with the logs, and suggest how to tune."""

import shlex
from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Sequence
from pathlib import Path
from typing import Final

from swimnomad.base.prose import abbreviated, listed
from swimnomad.base.values import Value
from swimnomad.products.logs.lines import parse_line
from swimnomad.products.logs.messages import MessageKind
from swimnomad.scenario.backends.sim.node_logs import NodeLogs
from swimnomad.scenario.files.writing import to_yaml
from swimnomad.scenario.launching.building import RunOptions
from swimnomad.scenario.run import run_scenario
from swimnomad.tools.diagnose.descriptions import period
from swimnomad.tools.diagnose.findings import Finding
from swimnomad.tools.diagnose.incident import Incident, incident_of
from swimnomad.tools.diagnose.model import Logs

RUNS_MAX: Final = 5
_NODE_SECONDS: Final = 20_000
"""Simulated node-seconds for all runs together; there is always one run."""
_SYMPTOMS: Final = {
    MessageKind.SUSPECT: "failed probes of {}",
    MessageKind.TCP_ONLY: "probes that reached {} only over TCP",
    MessageKind.FAILED: "failure events for {}",
    MessageKind.MARKED_FAILED: "expired suspicions of {}",
    MessageKind.REFUTED: "refutations by {}",
    MessageKind.ADDRESS_CONFLICT: "address conflicts for {}",
    MessageKind.ADDRESS_UPDATED: "address updates for {}",
    MessageKind.WRONG_LABEL: "messages rejected by {}",
}
_SAME: Final = {
    MessageKind.GONE: MessageKind.FAILED,
    MessageKind.WRONG_KEY: MessageKind.WRONG_LABEL,
    MessageKind.MERGE_REFUSED: MessageKind.WRONG_LABEL,
}
_ABOUT_WRITER: Final = (MessageKind.REFUTED, MessageKind.WRONG_LABEL)

Sighting = tuple[MessageKind, str, str]
"""A message's kind, writer and subject, in the scenario's names."""


class SymptomCount(Value, frozen=True):
    """How often a kind of message appears in the logs, and in the same nodes' simulated logs."""

    name: str
    logged: int
    simulated: tuple[int, ...]
    """The count in each run."""

    @property
    def simulated_range(self) -> str:
        """The simulated counts, such as `4` or `2 to 7`."""
        low, high = min(self.simulated), max(self.simulated)
        return f"{low:,}" if low == high else f"{low:,} to {high:,}"


class Reproduction(Value, frozen=True):
    """An incident's scenario, and how well it matches the logs."""

    incident: Incident
    yaml: str
    runs: int
    symptoms: tuple[SymptomCount, ...]
    remedy: str
    """Whether gossip settings can help."""
    tune_command: str
    """The command that searches for such settings, or empty if they cannot help."""


def reproduce(
    logs: Logs,
    findings: Sequence[Finding],
    members: int | None = None,
    path: Path = Path("incident.yaml"),
) -> Reproduction:
    """Write the findings as a scenario, which will be saved at `path`, and simulate it.

    See `incident_of` for the other arguments.
    """
    incident = incident_of(logs, findings, members)
    scenario = incident.scenario
    cost = len(incident.names) * scenario.duration
    runs = max(1, min(RUNS_MAX, int(_NODE_SECONDS / cost)))
    symptoms = _compare(logs, incident, runs)
    when = f" of {period(incident.spans[0][0], incident.spans[-1][1])}" if logs.timed else ""
    comment = [f"Written by `swimnomad diagnose` from the logs{when}."]
    comment += ["The faults and their times are estimates. The gossip settings are the defaults."]
    yaml = to_yaml(scenario, "\n".join([*comment, *incident.notes]))
    return Reproduction(incident, yaml, runs, tuple(symptoms), *_remedy(incident, path))


def _compare(logs: Logs, incident: Incident, runs: int) -> Iterator[SymptomCount]:
    """Yield the count of each symptom in the logs and in the runs, nodes at fault first."""
    writers = _writers(logs, incident)
    observed = set(incident.names.values() if None in writers.values() else writers.values())
    logged = _count(_logged(logs, incident, writers), incident)
    simulated = [_count(_simulated(incident, run + 1, observed), incident) for run in range(runs)]
    # Without Serf, most products log a failure only on the node whose own timer expired.
    has_failures = incident.product.serf or any(
        event.kind is MessageKind.GONE for event in logs.events
    )
    skipped = MessageKind.MARKED_FAILED if has_failures else MessageKind.FAILED
    faulty = _faulty(incident)
    subjects = {True: abbreviated(faulty), False: "other nodes"} if faulty else {False: "any node"}
    for is_faulty, subject in subjects.items():
        for kind, text in _SYMPTOMS.items():
            counts = tuple(run[kind, is_faulty] for run in simulated)
            if kind is not skipped and (logged[kind, is_faulty] or any(counts)):
                yield SymptomCount(text.format(subject), logged[kind, is_faulty], counts)


def _faulty(incident: Incident) -> list[str]:
    return [incident.names[node] for finding in incident.findings for node in finding.nodes]


def _writers(logs: Logs, incident: Incident) -> dict[str, str | None]:
    """Map the name of each log to the simulated node that corresponds to its writer.

    A log that mixes the lines of several nodes maps to None, which means all nodes.
    """
    taken = {*_faulty(incident), *(incident.names.get(log.name) for log in logs.logs)}
    spare = [name for name in incident.names.values() if name not in taken]
    writers: dict[str, str | None] = {}
    for log in logs.logs:
        if log.mixed:
            writers[log.name] = None
        elif log.name in incident.names:
            writers[log.name] = incident.names[log.name]
        elif not log.named and spare:
            writers[log.name] = spare.pop()
    return writers


def _logged(logs: Logs, incident: Incident, writers: dict[str, str | None]) -> Iterable[Sighting]:
    for event in logs.events:
        is_covered = any(start <= event.time <= end for start, end in incident.spans)
        if is_covered and event.pool == incident.findings[0].pool and event.writer in writers:
            yield event.kind, writers[event.writer] or "", incident.names.get(event.subject, "")


def _simulated(incident: Incident, seed: int, observed: Collection[str | None]) -> list[Sighting]:
    sightings = []

    def note(node: str, line: str) -> None:
        if message := parse_line(line).message():
            # The second node of a `conflict` step is called NAME+N.
            writer, subject = (name.partition(".")[0] for name in (node, message.subject))
            if (writer := writer.partition("+")[0]) in observed:
                sightings.append((message.kind, writer, subject))

    run_scenario(incident.scenario, seed, RunOptions(has_journal=False, logs=NodeLogs(note)))
    return sightings


def _count(sightings: Iterable[Sighting], incident: Incident) -> Counter[tuple[MessageKind, bool]]:
    """Count messages by kind, and by whether they concern a node at fault."""
    faulty = set(_faulty(incident))
    counts: Counter[tuple[MessageKind, bool]] = Counter()
    for logged_kind, writer, subject in sightings:
        kind = _SAME.get(logged_kind, logged_kind)
        counts[kind, (writer if kind in _ABOUT_WRITER else subject) in faulty] += 1
    return counts


def _remedy(incident: Incident, path: Path) -> tuple[str, str]:
    """Return a sentence on whether settings can help, and the `tune` command if they can."""
    product = incident.product
    causes = [finding.cause for finding in incident.findings if not finding.is_tunable]
    untunable = list(dict.fromkeys(causes))
    caveat = f"No gossip setting can fix this ({listed(untunable)}). " if untunable else ""
    if len(causes) == len(incident.findings):
        return caveat.strip(), ""
    has_raft = incident.scenario.cluster.raft and "raft_multiplier" in product.agent_settings
    if not has_raft and not product.settings.keys() & {"probe_interval", "suspicion_mult"}:
        title = product.title[0].upper() + product.title[1:]
        has_wan_profile = "wan" in product.profiles[1:]
        choice = (
            ": fix the cause, or use its wan profile." if has_wan_profile else ", so fix the cause."
        )
        return f"{caveat}{title} has no settings for failure detection{choice}", ""
    return (
        f"{caveat}Other settings may tolerate this, but detect real crashes later. To find them:",
        shlex.join(["swimnomad", "tune", "--scenario", str(path)]),
    )
