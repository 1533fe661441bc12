"""The figures, causes and sentences of a run's report, which its script only draws.

They come from the run's result. A record may have none, or one of an earlier release with fewer
fields. What the result lacks is derived from the lines if they can tell, and is otherwise omitted.
"""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from typing import get_args

from swimnomad.base.prose import plural, times
from swimnomad.base.quantiles import nearest_rank
from swimnomad.scenario.expect.flap_text import describe_cause, describe_fault
from swimnomad.scenario.facts.flaps import Flap
from swimnomad.scenario.facts.messages import OperationOutcome
from swimnomad.scenario.results.measures import Quantity
from swimnomad.scenario.results.result import Detection
from swimnomad.scenario.results.topics import NOTABLE_OUTAGE
from swimnomad.scenario.spec.units import show_seconds
from swimnomad.tools.batch.measures import show_figure
from swimnomad.tools.report.effects import Effect, effects_of, show_range
from swimnomad.tools.report.figures import drawn_lanes, field_of, shown_figures
from swimnomad.tools.report.record import LeadsLine, OperationLine, RunRecord, SuspicionLine
from swimnomad.tools.report.recorder import OPERATIONS_MAX
from swimnomad.tools.report.replay import Replay, names_of
lazy from swimnomad.features.servers.figures import WriteOutage

CURVES_MAX = 300
Json = dict[str, object]


def contents_of(record: RunRecord) -> Json:
    """Return the contents of a report, as `page/main.js` expects them."""
    return _Contents(record).to_json()


class _Contents:
    def __init__(self, record: RunRecord) -> None:
        self._lines, ending = record.lines, record.ending
        self._result = (ending and ending.result) or {}
        self._replay = Replay(self._lines)
        self._numbers = {name: number for number, name in self._replay.names.items()}
        listed = self._field("flap_episodes", list[Flap])
        self._has_flaps = listed is not None
        self._flaps = self._replay.flaps if listed is None else listed
        suspicions = (line for line in self._lines if isinstance(line, SuspicionLine))
        self._calls = [line for line in suspicions if line.is_close_call]
        has_none = self._field("close_calls", int) == 0
        end = ending.end if ending else max((line.time for line in self._lines), default=0.0)
        calls = self._calls if has_none or any(call.has_cause for call in self._calls) else None
        self._effects = effects_of(self._replay, self._flaps, calls, end)

    def to_json(self) -> Json:
        return {
            "summary": self._field("summary", list[str]) or list(self._summary()),
            "figures": list(self._figures()),
            "lanes": drawn_lanes(self._result),
            "incidents": [self._incident(effect) for effect in self._effects],
            "flaps": [self._flap(flap) for flap in self._flaps],
            "areFlapsEstimated": not self._has_flaps,
            "causes": self._causes(),
            "detection": self._detection(),
            "operations": self._operations(),
        }

    def _field[Field](self, name: str, kind: type[Field]) -> Field | None:
        return field_of(self._result, name, kind)

    def _figures(self) -> Iterator[tuple[str, str]]:
        if not self._has_flaps and self._numbers:
            yield "Flaps (estimated)", str(sum(not flap.across_partition for flap in self._flaps))
        yield from shown_figures(self._result)

    def _incident(self, effect: Effect) -> Json:
        incident, at = effect.incident, effect.recovered_at
        recovered = {
            "nodes": [self._numbers[node] for node in incident.nodes],
            "from": incident.end,
            "to": at,
            "text": f"{names_of(incident.nodes)} recovered",
        }
        return {
            "from": incident.start,
            "cells": [effect.duration, incident.text, effect.text],
            "recovery": effect.recovery,
            "isUnrecovered": bool(effect.missing),
            "recovered": None if at is None else recovered,
        }

    def _flap(self, flap: Flap) -> Json:
        length = None if flap.end_s is None else show_seconds(flap.end_s - flap.start_s)
        cause = describe_cause(flap) if self._has_flaps or flap.fault else "unknown"
        observers = f"{flap.observers} of {plural(flap.peers, 'peer')}"
        return {
            "name": flap.node,
            "from": flap.start_s,
            "cells": [length or "until the end", observers, flap.first_observer, cause],
            "isAcrossPartition": flap.across_partition,
            "isAfterFault": flap.fault_had_ended,
        }

    def _causes(self) -> list[tuple[object, str]]:
        """Return each distinct cause of a close call, as its line has it, with its description."""
        calls = (call for call in self._calls if call.has_cause)
        causes = dict.fromkeys((call.fault, call.fault_node, call.fault_start_s) for call in calls)
        name_of = self._replay.name_of
        return [
            ((fault, node, start), describe_fault(fault, name_of(node), start))
            for fault, node, start in causes
        ]

    def _detection(self) -> Json | None:
        """Return the chart of the peers that noticed each killed or paused node."""
        incidents = [effect.incident for effect in self._effects if effect.incident.detections]
        if not incidents:
            return None
        is_detected = any(any(incident.detections.values()) for incident in incidents)
        curves = [
            {"name": node, "state": one.life, "from": one.start, "after": sorted(peers.values())}
            for one in incidents
            for node, peers in (one.detections if is_detected else one.suspicions).items()
            if peers
        ]
        text = "No killed or paused node was marked failed while it was down."
        if is_detected:
            text = "Peers that had marked a killed or paused node failed, by time since it stopped."
        elif curves:
            text += " The chart shows the peers that suspected it, by time since it stopped."
        crashes = self._field("detection", Detection)
        if crashes and crashes.p50_s is not None and crashes.max_s is not None:
            text += (
                f" After a crash, the median peer took {show_seconds(crashes.p50_s)}, and the"
                f" slowest {show_seconds(crashes.max_s)}."
            )
        return {"text": text, "curves": curves[:CURVES_MAX], "isDetected": is_detected}

    def _operations(self) -> Json:
        lines = [line for line in self._lines if isinstance(line, OperationLine)]
        longest = self._outages("write_outages") or []
        sentences = list(self._describe_outages(longest))
        has_only_longest = self._outages("notable_write_outages") is None
        if has_only_longest and any(one.outage_s >= NOTABLE_OUTAGE for one in longest):
            sentences.append("This record has only the longest outage of each step.")
        if len(lines) >= OPERATIONS_MAX:
            sentences.append(f"The record holds only the first {OPERATIONS_MAX:,} operations.")
        return {
            "text": " ".join(sentences),
            "rows": [_operations_row(action, lines) for action in ("write", "read")],
        }

    def _outages(self, name: str) -> list[WriteOutage] | None:
        """Return a list of the result. Only a run with servers has items, and loads their type."""
        return self._field(name, list[WriteOutage] if self._result.get(name) else list)

    def _describe_outages(self, longest: Sequence[WriteOutage]) -> Iterator[str]:
        if not longest:
            yield "Write outages were not measured."
        for outage in longest:
            source = f" from {outage.source}" if outage.source else ""
            whose = f"{source} in step {outage.step}" if len(longest) > 1 else source
            if outage.outage_s < NOTABLE_OUTAGE:
                yield f"The longest write outage{whose} was {_length(outage)}."
            else:
                start = f"starting at {show_seconds(outage.start_s)}"
                reason = f", because {outage.reason}" if outage.reason else ""
                yield f"No write{whose} succeeded for {_length(outage)}, {start}{reason}."
        if (count := self._field("write_outage_count", int) or 0) > 1:
            yield f"There were {count:,} outages of at least {show_seconds(NOTABLE_OUTAGE)}."

    def _summary(self) -> Iterator[str]:
        """Yield a short summary for a record whose result has none."""
        if not self._numbers:
            yield "The record contains no events."
            return
        yield from _describe_faults(self._effects)
        yield _describe_flaps(self._flaps)
        if unfollowed := self._replay.unfollowed:
            doubt = "the record cannot tell a crash from a flap there"
            yield f"Peers marked {names_of(unfollowed)} failed; {doubt}."
        yield from _describe_recovery(self._effects)
        yield from self._describe_leaders()

    def _describe_leaders(self) -> Iterator[str]:
        regions: defaultdict[str, list[tuple[str, LeadsLine]]] = defaultdict(list)
        for line in self._lines:
            if isinstance(line, LeadsLine) and line.node in self._replay.names:
                regions[line.region].append((self._replay.names[line.node], line))
        for region, (_, *changes) in regions.items():
            if changes:
                name, line = changes[-1]
                where = f" in region {region}" if len(regions) > 1 else ""
                lead = f"After {len(changes):,} elections, " if len(changes) > 1 else ""
                when = f"at {show_seconds(line.time)}, in term {line.term}"
                yield f"{lead}{name} became the leader{where} {when}."


def _length(outage: WriteOutage) -> str:
    return show_figure(outage.outage_s, Quantity.PERIOD, is_lower_bound=outage.is_lower_bound)


def _operations_row(action: str, lines: Sequence[OperationLine]) -> list[str]:
    """Return the counts of one kind of operation, and the latencies of the successful ones."""
    its = [line for line in lines if line.action == action]
    counts = [sum(line.outcome == one for line in its) for one in get_args(OperationOutcome)]
    latencies = [line.latency for line in its if line.outcome == "ok"]
    ranks = (nearest_rank(latencies, fraction) for fraction in (0.5, 0.99, 1.0))
    percentiles = map(show_seconds, ranks) if latencies else "–––"
    return [action, *(f"{count:,}" for count in (len(its), *counts)), *percentiles]


def _describe_faults(effects: Sequence[Effect]) -> Iterator[str]:
    by_label: defaultdict[str, list[Effect]] = defaultdict(list)
    for effect in effects:
        by_label[effect.incident.label].append(effect)
    groups = []
    for label, same in by_label.items():
        lengths = [one.incident.end - one.incident.start for one in same if one.is_over]
        length = f" for {show_range(lengths)}" if any(lengths) else ""
        often = f", {times(len(same))}" if len(same) > 1 else ""
        nodes = names_of(node for one in same for node in one.incident.nodes)
        groups.append(f"{nodes} ({label}{length}{often})")
    if groups:
        yield f"Affected nodes: {'; '.join(groups)}."
    killed = (peers for one in by_label["killed"] for peers in one.incident.detections.values())
    if delays := [delay for peers in killed for delay in peers.values()]:
        yield f"Peers marked killed nodes failed after {show_range(delays)}."


def _describe_flaps(flaps: Sequence[Flap]) -> str:
    if own := [flap.node for flap in flaps if not flap.across_partition]:
        return f"{names_of(own)} flapped {times(len(own))}."
    if flaps:
        return f"Across the partition, peers marked {names_of(one.node for one in flaps)} failed."
    return "No node was marked failed while it was known to be running."


def _describe_recovery(effects: Sequence[Effect]) -> Iterator[str]:
    delays = [at - one.incident.end for one in effects if (at := one.recovered_at) is not None]
    if missing := [node for effect in effects for node in effect.missing]:
        yield f"{names_of(missing)} did not return to all member lists."
    elif delays:
        yield f"Member lists recovered {show_range(delays)} after the fault ended."
