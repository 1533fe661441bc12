"""The clauses of a summary on who was marked failed, and on how membership recovered."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from swimnomad.base.prose import all_of, listed, plural, some_names
from swimnomad.scenario.flap_text import FAULT_NOUNS, flap_clauses
from swimnomad.scenario.results.executed import Clauses, ObservedRun
from swimnomad.scenario.runtime.agent_warnings import WARNING_TEXTS
from swimnomad.scenario.runtime.check_context import wrong_views
from swimnomad.scenario.runtime.fault_log import ENDS_PROCESS, NETWORK_LOSS, Fault
from swimnomad.scenario.spec.capabilities import capabilities
from swimnomad.scenario.spec.units import show_seconds

STOPPED_NODES_MAX = 100
"""Maximum number of stopped nodes whose final status is looked up. Each lookup is O(n)."""
EPSILON = 1e-6
TOO_SOON = "the run ended before peers could react to the last fault (set a longer `duration`)"


def flaps(run: ObservedRun) -> Clauses:
    """Describe the live nodes that were marked failed."""
    result = run.result
    across = [flap for flap in result.flap_episodes if flap.across_partition]
    live = "live " if result.detection.count else ""
    if own := [flap for flap in result.flap_episodes if not flap.across_partition]:
        yield from flap_clauses(own, run.describe)
    elif across:
        yield "no flaps", f"{live}nodes were marked failed only across the partition"
    else:
        yield "no flaps", f"no {live}node was marked failed"
    if across:
        nodes = run.describe(dict.fromkeys(flap.node for flap in across))
        first = show_seconds(min(flap.start_s - (flap.fault_start_s or 0.0) for flap in across))
        yield "partition", f"the other side marked {nodes} failed, starting after {first}"
    if result.false_positives:
        yield "false positives", f"false positives: {result.false_positives:,}"


def crashes(run: ObservedRun) -> Clauses:
    """Describe how soon peers detected the killed nodes."""
    killed = [name for one in _faults(run) if one.word == "kill" for name in one.nodes or ()]
    count, detection = len(killed), run.result.detection
    if not killed:
        return
    kind = "crash" if count == 1 else "crashes"
    if detection.p50_s is None or detection.max_s is None:
        what = f"the crash of {killed[0]}" if count == 1 else f"any of the {count:,} crashes"
        yield kind, f"no peer {'detected' if run.is_over else 'has detected'} {what}"
        return
    median, longest = show_seconds(detection.p50_s), show_seconds(detection.max_s)
    after = f"after {longest}" if median == longest else f"within {longest} (median {median})"
    if count == 1:
        is_all = detection.count == run.result.nodes - 1
        peers = (all_of if is_all else plural)(detection.count, "peer")
        yield kind, f"{peers} marked {killed[0]} failed {after}"
    else:
        seen = run.facts.kills_detected or count
        which = all_of(count, "crash") if seen == count else f"{seen:,} of {count:,} crashes"
        yield kind, f"peers detected {which} {after}"


def symptoms(run: ObservedRun) -> Clauses:
    """Describe the trouble that stopped short of a failure event."""
    result = run.result
    if call := result.closest_call:
        who = f"{call.member} was suspected once and refuted the suspicion"
        if result.close_calls is None:  # Some nodes do not report them, so there is no count.
            who = f"{call.member} refuted a suspicion"
        elif result.close_calls != 1:
            who = f"{result.close_calls:,} suspicions were refuted, the closest by {call.member}"
        yield "close calls", f"{who} with {show_seconds(call.left_s)} to spare"
    if run.has_passed("health-score"):
        yield "health", run.checks("health-score")[-1].measured
    topics = []
    for kind in result.warnings or ():
        if kind != "refutation":  # Flaps and close calls already say that.
            text, node = WARNING_TEXTS[kind], run.facts.warnings.common_node(kind)
            topics.append(
                f"{text.noun}s{f' {text.preposition} {node}' if node else ''}{text.detail}"
            )
    if topics:
        warned = "would warn" if capabilities(result.backend).is_simulated else "warned"
        yield "warnings", f"agents {warned} of {listed(topics)}"


def convergence(run: ObservedRun) -> Clauses:
    """Say whether the member lists are right at the end, and since when."""
    since, facts = run.converged_since, run.facts
    detection = run.scenario.cluster.bound(run.result.nodes).detection
    if since is None:
        last = max((time for time, _ in _changes(run) if time <= run.now), default=0.0)
        is_early = run.now - last < detection
        text = "had not converged yet when the run ended" if is_early else "did not converge"
        text = text if run.is_over else "has not converged yet"
        yield "diverged", f"membership {text}"
        if views := wrong_views(facts.converged, facts):
            yield "wrong views", views
    # A paused node has no correct status, so it does not count against convergence.
    elif paused := [name for name, life in facts.lives.items() if life == "paused"]:
        yield (
            "converged",
            f"membership converged, apart from {some_names(paused)} (still paused)",
        )
    elif run.is_over and any(
        since <= step.time and run.now < min(step.fault.end, step.time + detection)
        for step in run.steps
        if step.fault is not None and step.word not in (*ENDS_PROCESS, "disk")
    ):
        yield "too soon", TOO_SOON
    else:
        yield _converged(run, since)


def end_state(run: ObservedRun) -> Clauses:
    """Describe what became of the members that stopped, joined or were forced out."""
    facts = run.facts
    failed = facts.failed_members()
    # `convergence` lists the views of running nodes that are wrong.
    is_listed = run.converged_since is None and not set(failed).isdisjoint(facts.running)
    if (count := run.result.failed_members) and not is_listed:
        who = _members(run, failed) if failed else plural(count, "member")
        kind = "removed" if facts.successors.keys().isdisjoint(failed) else "end state"
        if run.scenario.cluster.definition.serf:
            yield kind, f"{who} {'is' if count == 1 else 'are'} still listed as failed"
        else:
            yield kind, f"peers have removed {who} as dead"
    if run.converged_since is None:
        return
    yield from _final_statuses(run)
    if len(pools := {facts.labels.get(name, "") for name in facts.running}) > 1:
        yield "end state", f"the {len(pools)} labelled clusters stayed separate"
    elif any(step.word == "join" for step in run.steps):
        yield "end state", f"the {plural(len(facts.running), 'running node')} form one cluster"
    for name in dict.fromkeys(one.nodes[0] for one in run.steps if one.word == "conflict"):
        yield "end state", f"the original {name} kept its name"


def _final_statuses(run: ObservedRun) -> Clauses:
    """Yield the final status of stopped and pruned nodes, unless all peers list them as failed."""
    facts = run.facts
    pruned = {name for step in run.steps if step.word == "prune" for name in step.nodes}
    gone = [one for one, life in facts.lives.items() if life in ("killed", "left") or one in pruned]
    by_status: dict[str, list[str]] = {}
    for name in gone if len(gone) <= STOPPED_NODES_MAX else ():
        views = {view.replace("none", "removed") for view in facts.peer_views(name)}
        if not run.scenario.cluster.definition.serf and "failed" not in views:
            views = {view.replace("left", "removed") for view in views}  # Only Serf keeps them.
        if len(views) > 1 and not pruned:
            views.discard("removed")  # A peer that has restarted since has never heard of it.
        if views - {"failed"}:
            by_status.setdefault(" or ".join(sorted(views)), []).append(name)
    agreed = []
    for status, names in by_status.items():
        who = _members(run, names)
        if " or " in status:
            yield "end state", f"peers disagree on the status of {who}: {status}"
        else:
            agreed.append(
                f"have removed {who}" if status == "removed" else f"now list {who} as {status}"
            )
    if agreed:
        kind = "removed" if facts.successors.keys() >= set(gone) else "end state"
        raft = ", and the Raft peers match" if run.has_passed("peers") else ""
        yield kind, f"all peers {listed(agreed)}{raft}"


def _converged(run: ObservedRun, since: float) -> tuple[str, str]:
    """Return the clause for member lists that have been right from `since` on."""
    changes = sorted(change for change in _changes(run) if change[0] <= since + EPSILON)
    episodes = run.result.flap_episodes
    has_flapped = any(one.start_s <= since and not one.across_partition for one in episodes)
    if not changes and not has_flapped:
        if run.steps:
            return "converged", "membership stayed converged throughout"
        return "converged", f"membership was converged from {show_seconds(since)} on"
    faults = [fault for fault in run.facts.faults.all if fault.start <= since < fault.end]
    is_faulty = any(fault.word not in (*ENDS_PROCESS, "disk") for fault in faults)
    if not changes or (is_faulty and has_flapped):
        return "recovered", f"membership was converged for the last {show_seconds(run.now - since)}"
    time, change = changes[-1]
    kind = "converged" if change in ("crash", "leave") else "recovered"
    delay = show_seconds(since - time)
    if since - time < EPSILON:
        kind, text = "converged", "stayed converged"
    elif change == "crash" and delay == show_seconds(run.result.detection.max_s or 0.0):
        return kind, "membership converged"  # `crashes` states that time.
    else:
        text = f"converged {delay}"
    last = "last " if any(change == other and when < time for when, other in changes) else ""
    return kind, f"membership {text} after the {last}{change}"


def _changes(run: ObservedRun) -> Iterator[tuple[float, str]]:
    """Yield the time and name of each event that may have changed membership."""
    for fault in _faults(run):
        if fault.word in ENDS_PROCESS and set(fault.nodes or ()) <= run.facts.successors.keys():
            yield fault.start, "replacement"
        elif fault.word in ENDS_PROCESS:
            yield fault.start, "crash" if fault.word == "kill" else "leave"
            yield fault.end, "restart"
        elif fault.start < fault.end and fault.word not in (NETWORK_LOSS, "disk"):
            yield fault.end, f"{FAULT_NOUNS[fault.word].removeprefix('a ')} ended"
    for step in run.steps:
        if step.word in ("start", "join", "force-leave", "prune"):
            yield step.time, step.word


def _faults(run: ObservedRun) -> list[Fault]:
    """Return the faults, except for those that affect only Nomad's clients."""
    clients = run.facts.clients.lives.keys()
    return [one for one in run.facts.faults.all if not (one.nodes and clients >= set(one.nodes))]


def _members(run: ObservedRun, names: Sequence[str]) -> str:
    """Name a few members, or count them."""
    replaced = run.facts.successors
    if len(names) == 1 or not all(name in replaced for name in names):
        return some_names(names)
    return (all_of if len(names) == len(replaced) else plural)(len(names), "replaced member")
