"""The clauses of a summary on leaders and writes."""

import math
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence

from swimnomad.base.prose import listed, natural_order, some_names, times
from swimnomad.features.servers.checks import NoLostWritesCheck
from swimnomad.features.servers.facts import OutageCause, RaftStates
from swimnomad.features.servers.figures import ServerFigures, WriteOutage
from swimnomad.features.servers.history import AccessOutcome, History
from swimnomad.features.servers.leadership import Leadership, RegionLeadership
from swimnomad.features.servers.steps import DiskStep
from swimnomad.scenario.results.executed import ExecutedStep, ObservedRun
from swimnomad.scenario.results.topics import ITEMS_MAX, NOTABLE_OUTAGE, Clauses, Topic
from swimnomad.scenario.spec.capabilities import runs_raft
from swimnomad.scenario.spec.units import show_seconds
from swimnomad.scenario.steps.base.keywords import word_of

Causes = Mapping[str, OutageCause]
"""The cause for each region that has no leader now."""


def _figures(run: ObservedRun) -> ServerFigures:
    return run.result.of(ServerFigures)


def leaders(run: ObservedRun, leaderless: Causes) -> Clauses:
    """Describe the leadership of each region."""
    regions = run.facts.of(Leadership).regions
    because = {name: f", because {cause.text}" for name, cause in leaderless.items()}
    if runs_raft(run.scenario.cluster, run.result.backend) and not regions:
        first_cause = next(iter(because.values()), "")
        yield Topic.NO_LEADER, f"no leader was elected{first_cause}"
    for name, region in list(regions.items())[:ITEMS_MAX]:
        if not region.has_servers:
            if gap := region.longest_gap(run.now):
                text = f"there was no leader for {show_seconds(gap)}"
                yield Topic.LEADER_CHANGE, f"in {name}, {text} before its servers were relabelled"
            continue
        text = _describe_leader(region, run.now, because.get(name, ""))
        has_changed = bool(region.gaps) or len(region.leaders) > 1
        first_at = region.elected_at[0]
        if not region.gaps and region.leaderless_since is None:
            text += run.if_sampled("raft", " in the samples")
        if not has_changed and region.leaderless_since is None and _fault_before(run, first_at):
            text = f"{region.leaders[0]} became the first leader at {show_seconds(first_at)}"
        if region.leaderless_since is not None:
            topic = Topic.NO_LEADER
        elif _figures(run).has_notable_outage:
            topic = Topic.OUTAGE_LEADER
            if not has_changed and _had_frozen_disk(run, region.leaders[0]):
                text += " while its disk hung"
        else:
            topic = Topic.LEADER_CHANGE if has_changed else Topic.SAME_LEADER
        text += _servers_without_leader(run, name)
        yield topic, f"in {name}, {text}" if len(regions) > 1 else text


def _servers_without_leader(run: ObservedRun, pool: str) -> str:
    """Return a suffix on the running servers that knew no leader, although there was one."""
    facts, region = run.facts, run.facts.of(Leadership).regions[pool]
    lengths = {
        server: length
        for server, periods in facts.of(RaftStates).periods_without_leader(pool, run.now).items()
        if (length := max(region.time_led(*period) for period in periods)) >= NOTABLE_OUTAGE
    }
    if not lengths:
        return ""
    longest = ("up to " if len(lengths) > 1 else "") + show_seconds(max(lengths.values()))
    return f", but {some_names(sorted(lengths, key=natural_order))} knew no leader for {longest}"


def notes(run: ObservedRun) -> Iterator[str]:
    """Yield the warnings on how to read the figures."""
    cluster = run.scenario.cluster
    if cluster.raft and not runs_raft(cluster, run.result.backend):
        yield "The servers took part as members only; the model does not simulate Raft."
        return
    yield from _bootstrap_notes(run)
    if any(_may_be_partial(run, outage) for outage in _figures(run).write_outages):
        yield (
            "Clients do not retry on another node, so requests through an unreachable one count as "
            "outages while the others accept writes; use `from` in `write` to measure each side."
        )


def _may_be_partial(run: ObservedRun, longest: WriteOutage) -> bool:
    """Return whether a step's outages may include one in which some nodes accepted writes."""
    log = run.facts.of(RaftStates).write_causes(longest.step)
    if (_figures(run).write_outage_count or 0) > 1:
        return log.has_partial_cause
    cause = log.main_cause(longest.start_s, longest.start_s + longest.outage_s)
    return longest.outage_s >= NOTABLE_OUTAGE and cause is not None and cause.is_partial


def _bootstrap_notes(run: ObservedRun) -> Iterator[str]:
    """Warn if a fault hit a cluster that was still bootstrapping Raft."""
    # The first election of an attached cluster was not observed.
    if run.scenario.attached or run.scenario.cluster.start == "ready":
        return
    regions = run.facts.of(Leadership).regions
    pools = map(run.facts.nodes.pool_of, run.scenario.cluster.server_names)
    elections = [regions[pool].elected_at[0] if pool in regions else math.inf for pool in pools]
    if elections and (step := _fault_before(run, max(elections))):
        yield (
            f"The {word_of(type(step.args))} step at {show_seconds(step.time)} came before the "
            "first election; to begin with a leader, set `start: ready` in `cluster`."
        )


def _fault_before(run: ObservedRun, time: float) -> ExecutedStep | None:
    return next((step for step in run.steps if step.fault and step.time < time), None)


def writes(run: ObservedRun, leaderless: Causes) -> Clauses:
    """Describe the write outages, and count the outcomes of client requests."""
    if outages := _figures(run).write_outages:
        notable = [outage for outage in outages if outage.outage_s >= NOTABLE_OUTAGE]
        lengths = listed([_describe_outage(outage, outages) for outage in notable or outages])
        if notable:
            topic, text, conjunction = Topic.WRITE_OUTAGE, "no write succeeded for", "but"
        else:
            topic, text, conjunction = Topic.WRITES, "the longest write outage was", "and"
        text += f" {lengths}"
        if reason := _headline_reason(run, leaderless):
            yield topic, f"{text}, because {reason}"
        elif run.has_passed(word_of(NoLostWritesCheck)):
            yield topic, f"{text}, {conjunction} no acknowledged write was lost"
        else:
            yield topic, text
        if notable and (short := [outage for outage in outages if outage not in notable]):
            lengths = listed([_describe_outage(outage, outages) for outage in short])
            yield Topic.WRITES, f"otherwise, the longest write outage was {lengths}"
    count, total = _figures(run).write_outage_count or 0, _figures(run).write_outage_total_s or 0.0
    if count > 1:
        least = "at least " if _figures(run).write_outage_is_lower_bound else ""
        yield (
            Topic.WRITES,
            f"there were {count:,} outages, of {least}{show_seconds(total)} in total",
        )
    yield from _requests(run)


def _requests(run: ObservedRun) -> Clauses:
    sent = (*run.facts.of(History).registers, *run.facts.of(History).kept)
    requests = [request for request in sent if run.is_over or request.returned is not None]
    counts = Counter(request.outcome for request in requests)
    if counts:
        ok, failed = counts[AccessOutcome.DONE], counts[AccessOutcome.NOT_DONE]
        unknown = counts[AccessOutcome.UNKNOWN]
        text = f"client requests: {ok:,} ok, {failed:,} failed, {unknown:,} indeterminate"
        misdirected = sum(
            request.outcome is not AccessOutcome.DONE
            and (request.client, request.invoked) in run.facts.of(History).misdirected
            for request in requests
        )
        if misdirected:  # They count towards no outage, which would look like a contradiction.
            text += f" ({misdirected:,} sent to a stopped or paused node)"
        yield Topic.REQUESTS, text


def causes(run: ObservedRun, leaderless: Causes) -> Clauses:
    """Give the reasons that `leaders` and `writes` omit, for the longest outage of each kind."""
    stated = {_headline_reason(run, leaderless), *(cause.text for cause in leaderless.values())}
    subjects: dict[str, str] = {}  # The first outage with each reason.
    for outage in _figures(run).write_outages:
        if outage.reason:
            source = f" from {outage.source}" if outage.source else ""
            subjects.setdefault(outage.reason, f"writes{source} stalled")
    for name, region in run.facts.of(Leadership).regions.items():
        periods = list(zip(region.gaps, region.gap_starts, strict=True))
        if region.leaderless_since is not None and name not in leaderless:
            periods.append((run.now - region.leaderless_since, region.leaderless_since))
        if periods:
            length, start = max(periods)
            cause = run.facts.of(RaftStates).election_causes(name).main_cause(start, start + length)
            if cause:
                subjects.setdefault(cause.text, f"there was no leader for {show_seconds(length)}")
    is_ambiguous = len(subjects) > 1 or any(stated)
    for reason, subject in subjects.items():
        if reason not in stated:
            yield Topic.CAUSE, f"{subject} because {reason}" if is_ambiguous else reason


def _headline_reason(run: ObservedRun, leaderless: Causes) -> str | None:
    """Return the cause of a run's only write outage, if it was a temporary loss of quorum."""
    outages = _figures(run).write_outages
    is_plain = len(outages) == 1 and not leaderless
    return outages[0].reason if is_plain and outages[0].lost_quorum else None


def _had_frozen_disk(run: ObservedRun, node: str) -> bool:
    return any(
        isinstance(step.args, DiskStep) and step.args.frozen and node in step.nodes
        for step in run.steps
    )


def _describe_leader(region: RegionLeadership, now: float, because: str) -> str:
    """Describe the elections and leaderless periods of a region, and why the last continues."""
    leaders, gaps = region.leaders, region.gaps
    if len(leaders) == 1:
        change = f"{leaders[0]} {'resumed as' if gaps else 'remained'} the leader"
    elif len(leaders) > 2:
        change = f"the leader changed {times(len(leaders) - 1)}"
    elif leaders[0] == leaders[1]:
        change = f"{leaders[0]} was re-elected"
    else:
        change = f"{leaders[1]} took over from {leaders[0]}"
    if not gaps:
        text = change if len(leaders) == 1 else f"{change} with no leaderless period"
    elif len(gaps) == 1 and not _elections_follow_gap(region):
        text = f"{change}, and there was no leader for {show_seconds(gaps[0])}"
    elif len(gaps) == 1:
        text = f"there was no leader for {show_seconds(gaps[0])}, then {change}"
    else:
        total, longest = show_seconds(sum(gaps)), show_seconds(max(gaps))
        text = f"{change}, with no leader for up to {longest} ({total} in total)"
    if region.leaderless_since is None:
        return text
    last = f"there was no leader for the last {show_seconds(now - region.leaderless_since)}"
    last += because
    if not gaps:
        return last if len(leaders) == 1 else f"{change}, and {last}"
    return f"{last}; before that, {text}"


def _elections_follow_gap(region: RegionLeadership) -> bool:
    """Return whether no change of leader preceded the first leaderless period."""
    return all(time >= region.gap_starts[0] for time in region.elected_at[1:])


def _describe_outage(outage: WriteOutage, outages: Sequence[WriteOutage]) -> str:
    """Describe an outage's length. If there are several `write` steps, say which one it hit."""
    text = show_seconds(outage.outage_s)
    if outage.is_lower_bound:
        text = f"at least {text}"
    if outage.source:
        text += f" from {outage.source}"
        is_ambiguous = sum(other.source == outage.source for other in outages) > 1
    else:
        is_ambiguous = len(outages) > 1
    return f"{text} in step {outage.step}" if is_ambiguous else text
