"""The clauses of a summary on who was marked failed, and on how membership recovered."""

import math
from collections.abc import Sequence
from functools import partial
from itertools import chain

from swimnomad.base.prose import all_of, listed, plural, some_names
from swimnomad.scenario.expect.flap_text import (
    NO_OTHER_FLAPS,
    flap_clauses,
    late_note,
    only_faulty_nodes_flapped,
)
from swimnomad.scenario.expect.nodes import HealthScoreCheck
from swimnomad.scenario.facts.facts import Facts
from swimnomad.scenario.facts.faults import CRASH, PAUSE
from swimnomad.scenario.facts.flaps import Flap
from swimnomad.scenario.facts.messages import DROP_TEXTS, WARNING_TEXTS
from swimnomad.scenario.results.convergence import (
    EPSILON,
    Convergence,
    convergence_of,
    member_faults,
)
from swimnomad.scenario.results.executed import ObservedRun
from swimnomad.scenario.results.topics import Clause, Clauses, Topic
from swimnomad.scenario.spec.capabilities import capabilities, runs_raft
from swimnomad.scenario.spec.units import show_seconds
from swimnomad.scenario.steps.base.check_context import wrong_views
from swimnomad.scenario.steps.base.keywords import word_of
from swimnomad.scenario.steps.nodes import ConflictStep, JoinStep

STOPPED_NODES_MAX = 100
"""Maximum number of stopped nodes whose final status is looked up. Each lookup is O(n)."""
SPLIT_NODES_MAX = 1000
"""Maximum number of nodes that are searched for separate groups, which takes O(n²) time."""


def flaps(run: ObservedRun) -> Clauses:
    """Describe the live nodes that were marked failed."""
    result = run.result
    across = [flap for flap in result.flap_episodes if flap.across_partition]
    live = "live " if result.detection.count or result.leave_failure_events else ""
    seen = run.if_sampled("views", " in the samples")
    if episodes := [flap for flap in result.flap_episodes if not flap.across_partition]:
        most_common, *others = flap_clauses(episodes, partial(run.describe, as_subject=True))
        if {flap.node for flap in episodes} & {flap.node for flap in across}:
            most_common += ", not counting the peers across the partition"
        yield Topic.FLAPS, most_common
        for text in others:
            yield Topic.MORE_FLAPS, text
        # Autopilot's cleanup ends a flap early, which must not read as a recovery.
        flapped = {flap.node for flap in episodes}
        if left := [name for name in run.facts.flaps.then_left if name in flapped]:
            yield Topic.NO_OTHER_FLAPS, f"peers then listed {run.describe(left)} as left"
        if only_faulty_nodes_flapped(episodes):
            yield Topic.NO_OTHER_FLAPS, NO_OTHER_FLAPS + seen
    elif across:
        yield Topic.NO_FLAPS, f"{live}nodes were marked failed only across the partition{seen}"
    elif result.excused_reports:  # News of a crash or leave has outlasted the restart.
        yield Topic.NO_FLAPS, f"no node flapped{seen}"
    else:
        yield Topic.NO_FLAPS, f"no {live}node was marked failed{seen}"
    if across:
        nodes = dict.fromkeys(flap.node for flap in across)
        marked = f"peers across the partition marked {run.describe(nodes)} failed"
        if len(nodes) == run.facts.nodes.count:
            marked = "each side marked the other's nodes failed"
        if len(across) > len(nodes):
            marked += f" in {len(across):,} episodes"
        late = late_note(across, "the partition")
        yield Topic.PARTITION, f"{marked}{_partition_delay(run, across)}{late}"
    if result.false_positives:
        yield Topic.FALSE_POSITIVES, f"false positives: {result.false_positives:,}"


def leaves(run: ObservedRun) -> Clauses:
    """Say how many of the peers that noticed a graceful leave took it for a crash."""
    fraction, events = run.result.leaves_taken_for_crashes, run.result.leave_failure_events
    if fraction:
        nodes = run.describe(run.facts.leaves.mistaken)
        detail = f"{plural(events, 'failure event')} about {nodes}"
        peers = f"{100 * fraction:.3g}% of the peers"
        yield Topic.LEAVES, f"{peers} took a graceful leave for a crash ({detail})"


def _partition_delay(run: ObservedRun, across: Sequence[Flap]) -> str:
    """Return a suffix on how soon a partition was detected, ignoring nodes paused before it."""
    pauses = [fault for fault in run.facts.faults.all if fault.kind == PAUSE]
    delays = []
    for flap in across:
        start = flap.fault_start_s or 0.0
        if not any(pause.is_on(flap.node) and pause.start < start < pause.end for pause in pauses):
            delays.append(flap.start_s - start)
    return f", starting after {show_seconds(min(delays))}" if delays else " (already paused)"


def crashes(run: ObservedRun) -> Clauses:
    """Describe how soon peers detected the killed nodes."""
    crashes = (fault for fault in member_faults(run.facts) if fault.kind == CRASH)
    killed = [name for fault in crashes for name in fault.nodes or ()]
    count, detection = len(killed), run.result.detection
    if not killed:
        return
    topic = Topic.CRASH if count == 1 else Topic.CRASHES
    if detection.p50_s is None or detection.max_s is None:
        if already := _given_up(run):
            yield topic, already
        elif run.is_over:
            what = f"the crash of {killed[0]}" if count == 1 else f"any of the {count:,} crashes"
            if any(flap.fault == CRASH.word for flap in run.result.flap_episodes):
                what += " before the restart"
            yield topic, f"no peer detected {what}"
        else:  # Peers may already suspect it.
            who = killed[0] if count == 1 else f"any of the {count:,} killed nodes"
            yield topic, f"no peer has marked {who} failed"
        return
    median, longest = show_seconds(detection.p50_s), show_seconds(detection.max_s)
    after = f"after {longest}" if median == longest else f"within {longest} (median {median})"
    if count == 1:
        peers = _count_of(detection.count, run.facts.nodes.count - 1, "peer")
        yield topic, f"{peers} marked {killed[0]} failed {after}{_late_observers(run)}"
    else:
        seen = run.facts.detection.detected_kills
        which = all_of(count, "crash") if seen == count else f"{seen:,} of {count:,} crashes"
        yield topic, f"peers detected {which} {after}"


def _given_up(run: ObservedRun) -> str:
    """Say that the peers had nothing left to detect, if that is true of every crash."""
    detection, statuses = run.facts.detection, set[str]()
    for kill in detection.kills:
        ((subject, rest, _, _),) = detection.observers(kill, kill.subjects)
        for status, peers in kill.given_up.get(subject, {}).items():
            rest -= peers
            statuses.update([status] if peers else [])
        if rest:
            return ""
    if not statuses:
        return ""
    who = some_names(list({name: None for kill in detection.kills for name in kill.subjects}))
    return f"all peers already listed {who} as {' or '.join(sorted(statuses))} before the crash"


def _late_observers(run: ObservedRun) -> str:
    """Return a suffix that counts the observers that were not running at the only crash."""
    pauses = [fault for fault in run.facts.faults.all if fault.kind == PAUSE]
    parts = []
    for kill in run.facts.detection.kills:
        ((subject, _, _, newcomers),) = run.facts.detection.observers(kill, kill.subjects)
        reported = kill.failed.observers(subject)
        then = [pause for pause in pauses if pause.start <= kill.time < pause.end]
        paused = sum(name in reported for pause in then for name in pause.nodes or ())
        new = len(reported & newcomers)
        for count, what in ((paused, "paused at the kill"), (new, "started after the kill")):
            parts += [f"{'one' if count == 1 else f'{count:,}'} of them {what}"] if count else []
    return f", {listed(parts)}" if parts else ""


def symptoms(run: ObservedRun) -> Clauses:
    """Describe the trouble that stopped short of a failure event."""
    result = run.result
    if call := result.closest_call:
        who = f"{call.member} was suspected once and refuted the suspicion"
        if result.close_calls is None:  # Some nodes do not report them, so there is no count.
            who = f"{call.member} refuted a suspicion"
        elif result.close_calls != 1:
            who = f"{result.close_calls:,} suspicions were refuted, the closest by {call.member}"
        yield Topic.CLOSE_CALLS, f"{who} with {show_seconds(call.left_s)} to spare"
    if run.has_passed(word_of(HealthScoreCheck)):
        yield Topic.HEALTH, run.checks(word_of(HealthScoreCheck))[-1].measured
    # Flaps and close calls already imply refutations.
    warnings = [_warning(run, kind) for kind in result.warnings or () if kind != "refutation"]
    if warnings:
        warned = "would warn" if capabilities(result.backend).is_simulated else "warned"
        yield Topic.WARNINGS, f"agents {warned} of {listed(warnings)}"


def splits(run: ObservedRun) -> Clauses:
    """Say if labels have divided the pool, or if its nodes end in groups that ignore each other."""
    facts = run.facts
    if periods := facts.nodes.label_splits:
        ends = (run.now if split.end is None else split.end for split in periods)
        length = sum(ends) - sum(split.start for split in periods)
        parts = max(split.parts for split in periods)
        yield Topic.SPLIT, f"labels split the pool into {parts} parts for {show_seconds(length)}"
    # During a partition, the summary already names its sides.
    is_explained = facts.nodes.labels or facts.faults.active_cuts()
    if is_explained or facts.lists.converged_since is not None:
        return
    if len(sizes := _group_sizes(facts)) > 1:
        groups = (
            listed([f"{size:,}" for size in sizes]) if len(sizes) <= 3 else f"up to {sizes[0]:,}"
        )
        yield Topic.SPLIT_AT_END, f"the pool is split into {len(sizes):,} groups of {groups} nodes"


def _group_sizes(facts: Facts) -> list[int]:
    """Return the sizes of the groups of running nodes that list no node of another as alive."""
    rest, status, sizes = list(facts.nodes.running), facts.lists.tables.status, []
    while 0 < len(rest) <= SPLIT_NODES_MAX:
        group = [rest.pop()]
        for node in group:  # It grows.
            peers = {peer for peer in rest if "alive" in (status(node, peer), status(peer, node))}
            group += sorted(peers)
            rest = [peer for peer in rest if peer not in peers]
        sizes.append(len(group))
    return sorted(sizes, reverse=True)


def convergence(run: ObservedRun) -> Clauses:
    """Say whether the member lists are right at the end, and since when."""
    facts, converged = run.facts, convergence_of(run.facts, run.now)
    if converged is None:
        if run.is_over:
            yield Topic.DIVERGED, "membership had not converged when the run ended"
        else:
            yield Topic.DIVERGED, "membership has not converged yet"
        # Member lists show a suspect as alive, but the pages tell the two apart.
        if views := wrong_views(facts.lists.converged, facts, alive="alive or suspect"):
            wrong = facts.lists.converged.wrong_entries()
            is_stuck = any(
                seen == "leaving" and facts.nodes.is_live(name) for _, name, seen in wrong
            )
            yield Topic.STUCK_LEAVING if is_stuck else Topic.WRONG_VIEWS, views
    # A paused node has no correct status, so it does not count against convergence.
    elif paused := list(facts.nodes.with_life("paused")):
        exception = f"apart from {some_names(paused)} (still paused)"
        yield Topic.CONVERGED, f"membership converged, {exception}"
    elif run.is_over and (starts := _recent_faults(run, converged.since)):
        advice = "" if run.has_failed_step else " (set a longer `duration`)"
        since = show_seconds(run.now - max(starts))
        yield Topic.TOO_SOON, f"the run ended {since} after a fault started{advice}"
    else:
        yield _converged(run, converged)


def _recent_faults(run: ObservedRun, since: float) -> list[float]:
    """Return the starts of the active faults since a time that peers may still detect."""
    bound = run.scenario.cluster.bound(run.result.nodes).detection
    return [
        step.time
        for step in run.steps
        if step.fault is not None
        and step.args.fault_kind.hinders_live_nodes
        and since <= step.time
        and run.now < min(step.fault.end, step.time + bound)
    ]


def end_state(run: ObservedRun) -> Clauses:
    """Describe what became of the members that stopped, joined or were forced out."""
    facts = run.facts
    failed = facts.lists.tables.failed_members()
    # `convergence` lists the views of running nodes that are wrong.
    is_listed = facts.lists.converged_since is None and not set(failed).isdisjoint(
        facts.nodes.running
    )
    if (count := run.result.failed_members) and not is_listed:
        who = _members(run, failed) if failed else plural(count, "member")
        topic = (
            Topic.REMOVED if facts.nodes.successors.keys().isdisjoint(failed) else Topic.END_STATE
        )
        if run.scenario.cluster.definition.serf:
            yield topic, f"{who} {'is' if count == 1 else 'are'} still listed as failed"
        else:
            yield topic, f"peers have removed {who} as dead"
    if facts.lists.converged_since is None:
        return
    yield from _final_statuses(run)
    if facts.nodes.labels and (pools := facts.nodes.count_labels(facts.nodes.running)) > 1:
        yield Topic.END_STATE, f"the {pools} labelled clusters are separate"
    elif any(isinstance(step.args, JoinStep) for step in run.steps):
        yield (
            Topic.END_STATE,
            f"the {plural(len(facts.nodes.running), 'running node')} form one cluster",
        )
    conflicts = (step.nodes[0] for step in run.steps if isinstance(step.args, ConflictStep))
    for name in dict.fromkeys(conflicts):
        if (vote := facts.nodes.name_votes.get(name)) is None:
            yield Topic.END_STATE, f"the original {name} kept its name"
        elif vote.is_duplicate:
            loss = "the duplicate lost the vote and shut down"
            yield Topic.END_STATE, f"the original {name} kept its name, and {loss}"
        else:
            yield Topic.END_STATE, f"the original {name} lost the vote on its name and shut down"


def _warning(run: ObservedRun, kind: str) -> str:
    """Describe the warnings of one kind, with their node if they all involve the same one."""
    text, node = WARNING_TEXTS[kind], run.facts.messages.warned_node(kind)
    where = f" {text.preposition} {node}" if node else ""
    if kind == "dropped-message":
        reasons = (DROP_TEXTS[reason] for reason in run.result.dropped_messages or ())
        return f"{text.noun}s{where} ({'; '.join(reasons)})"
    return f"{text.noun}s{where}{text.detail}"


def _final_statuses(run: ObservedRun) -> Clauses:
    """Yield the final status of stopped and pruned nodes, unless all peers list them as failed."""
    facts = run.facts
    pruned = facts.nodes.pruned
    gone = [
        name
        for name, life in facts.nodes.lives.items()
        if life in ("killed", "left") or name in pruned
    ]
    if len(gone) > STOPPED_NODES_MAX:
        return
    by_statuses: dict[tuple[str, ...], list[str]] = {}
    partly_known: list[str] = []
    for name in gone:
        views = facts.lists.tables.peers_by_status(name)
        statuses = {"removed" if view == "none" else view for view in views}
        if not run.scenario.cluster.definition.serf and "failed" not in statuses:
            # Only Serf keeps the members that have left.
            statuses = {"removed" if status == "left" else status for status in statuses}
        is_partly_known = len(statuses) > 1 and "removed" in statuses and not pruned
        if is_partly_known:
            statuses.discard("removed")  # A peer that has started since has never heard of it.
        if statuses - {"failed"}:
            partly_known += [name] if is_partly_known and len(statuses) == 1 else []
            by_statuses.setdefault(tuple(sorted(statuses)), []).append(name)
    agreed = []
    for seen_as, names in by_statuses.items():
        who = _members(run, names)
        if len(seen_as) > 1:
            yield Topic.END_STATE, f"peers disagree on the status of {who}: {' or '.join(seen_as)}"
        elif seen_as == ("removed",):
            agreed.append(f"have removed {who}")
        else:
            agreed.append(f"now list {who} as {seen_as[0]}")
    if agreed:
        were_replaced = facts.nodes.successors.keys() >= set(gone)
        topic = Topic.REMOVED if were_replaced else Topic.END_STATE
        raft = ", and the Raft peers match" if run.has_passed("peers") else ""
        if partly_known:
            yield topic, f"peers {listed(agreed)}{raft}, but {_unaware(run, partly_known)}"
        else:
            yield topic, f"all peers {listed(agreed)}{raft}"


def _unaware(run: ObservedRun, members: Sequence[str]) -> str:
    """Say which running nodes do not list some stopped members."""
    unaware = (run.facts.lists.tables.peers_by_status(member).get("none", ()) for member in members)
    peers = dict.fromkeys(chain.from_iterable(unaware))
    whom = members[0] if len(members) == 1 else "all of them"
    return f"{some_names(list(peers))} {'does' if len(peers) == 1 else 'do'} not list {whom}"


def _converged(run: ObservedRun, convergence: Convergence) -> Clause:
    """Return the clause for member lists that are right. Its delay is `convergence_s`."""
    since, changes, seconds = convergence
    episodes = run.result.flap_episodes
    has_flapped = any(flap.start_s <= since and not flap.across_partition for flap in episodes)
    if has_flapped and (not changes or _is_hindered(run, since)):
        length = show_seconds(run.now - since)
        return Topic.RECOVERED, f"membership was converged for the last {length}"
    if changes:
        return _converged_after(run, convergence)
    if run.steps and not seconds and since <= run.steps[0].time:
        when = run.if_sampled("views", "in the samples") or "throughout"
        return Topic.CONVERGED, f"membership stayed converged {when}"
    start = show_seconds(max(since - run.facts.faults.origin, 0.0))
    return Topic.CONVERGED, f"membership was converged from {start} on"


def _converged_after(run: ObservedRun, convergence: Convergence) -> Clause:
    """Return the clause that relates convergence to the change that it followed."""
    since, changes, seconds = convergence
    last = changes[-1]
    is_repeated = any(change.name == last.name and change.time < last.time for change in changes)
    after = f"after the last {last.name}" if is_repeated else f"after the {last.name}"
    if not seconds:
        seen = run.if_sampled("views", " in the samples")
        return Topic.CONVERGED, f"membership stayed converged{seen} {after}"
    # If the detection of a crash came last, `crashes` states its time. A fault that started or
    # ended in the meantime was not the cause.
    crashed_at = since - (run.result.detection.max_s or math.inf)
    if last.starts_fault or any(
        one.stopped_by == CRASH and abs(one.time - crashed_at) < EPSILON for one in changes
    ):
        return Topic.CONVERGED, "membership converged"
    topic = Topic.CONVERGED if last.stopped_by else Topic.RECOVERED
    return topic, f"membership converged {show_seconds(seconds)} {after}"


def _is_hindered(run: ObservedRun, time: float) -> bool:
    faults = run.facts.faults.all
    return any(one.start <= time < one.end and one.kind.hinders_live_nodes for one in faults)


def _members(run: ObservedRun, names: Sequence[str]) -> str:
    """Name a few members, or count them."""
    replaced = run.facts.nodes.successors
    if len(names) == 1 or not all(name in replaced for name in names):
        return some_names(names)
    return _count_of(len(names), len(replaced), "replaced member")


def _count_of(count: int, total: int, noun: str) -> str:
    """Return `3 peers`, or `all 4 peers` if that is the total."""
    return all_of(count, noun) if count == total else plural(count, noun)


def all_down(run: ObservedRun) -> Clauses:
    """Say for how long no node was running, unless a time without a leader includes that."""
    if run.result.all_down_s and not runs_raft(run.scenario.cluster, run.result.backend):
        yield Topic.ALL_DOWN, f"no node was running for {show_seconds(run.result.all_down_s)}"
