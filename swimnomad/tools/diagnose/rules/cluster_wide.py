"""The network failed or lost packets everywhere.

Most nodes accuse each other, and no node or pair of sides accounts for it.
"""

from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import replace
from statistics import median

from swimnomad.base.prose import plural
from swimnomad.tools.diagnose.findings import InferredFault
from swimnomad.tools.diagnose.reasoning.cadence import is_regular
from swimnomad.tools.diagnose.reasoning.case import PoolCase
from swimnomad.tools.diagnose.reasoning.events import bursts, grouped
from swimnomad.tools.diagnose.reasoning.explanation import Assessment, Explanation, Fit
from swimnomad.tools.diagnose.reasoning.rule import Rule, SearchStage
from swimnomad.tools.diagnose.reasoning.symptoms import (
    COINCIDENCES,
    DOMINANT,
    MOST,
    PROBE_FAILURES,
    SEVERAL,
    SOME,
    STRAY,
    Sign,
    Symptom,
    accusers,
    events_of,
    having,
    involvement,
    targets,
)
from swimnomad.tools.diagnose.reasoning.trouble import Trouble
from swimnomad.tools.diagnose.reasoning.wording import lasting_between

SCATTERED_GAPS = 8
"""Occasional failures within this many gaps of each other count as one period of loss."""
NODES_PER_HUB, HUBS_MAX = 6, 4
"""Limits on the number of hubs, the nodes whose many failures may come from their own faults.

One hub is allowed, and one more per `NODES_PER_HUB` writers, up to `HUBS_MAX`. More faults at one
time are unlikely.
"""
BLOCKED_RATE = 0.85
"""With UDP blocked everywhere, nearly every probe fails."""
INDIRECT_PINGS, INDIRECT_PACKETS = 3, 4
"""memberlist's `IndirectChecks`, and the packets that each takes. The direct ping takes two."""


def search(case: PoolCase) -> Iterator[Explanation]:
    """Yield the bursts in which most nodes both accuse and are accused."""
    windows: list[list[Symptom]] = []
    failures = having(_of_live_nodes(case), *PROBE_FAILURES)
    stopped = case.stopped(failures)
    for burst in bursts(failures, case.gap):
        for part in bursts(_without_hubs(case, burst), case.gap):
            start, end = part[0].time, part[-1].time
            nearby = having(case.around(part), *PROBE_FAILURES)
            if nearby and _is_widespread(case, part, nearby):
                window = case.unexplained(start - case.slack, end + case.gap)
                window = [line for line in window if not _is_about_stopped(case, line, stopped)]
                case.explain_with_aftermath(window)
                windows.append(window)
    for alike in grouped(filter(None, windows), _is_mostly_suspicions).values():
        yield _explanation(case, alike)


def _is_about_stopped(case: PoolCase, symptom: Symptom, stopped: set[str]) -> bool:
    """Return whether a symptom is about a node that had stopped, which is a fault of its own."""
    node = symptom.target
    return node in stopped and all(log.last < symptom.time for log in case.writers[node])


def _is_mostly_suspicions(window: Sequence[Symptom]) -> bool:
    return len(having(window, Sign.SUSPECT)) > len(having(window, Sign.TCP_ONLY))


def search_leftovers(case: PoolCase) -> Iterator[Explanation]:
    """Yield one explanation for occasional failures between unrelated nodes."""
    leftovers = having(_of_live_nodes(case), *PROBE_FAILURES, Sign.REFUTED)
    pairs = {symptom.pair for symptom in leftovers}
    has_hub = any(all(node in pair for pair in pairs) for node in involvement(leftovers))
    if len(targets(leftovers)) >= SEVERAL and len(accusers(leftovers)) != 1 and not has_hub:
        explanation = _explanation(case, bursts(leftovers, SCATTERED_GAPS * case.gap))
        yield replace(explanation, fit=Fit.PLAUSIBLE)


def _of_live_nodes(case: PoolCase) -> list[Symptom]:
    """Return the unexplained symptoms, except those about a process that is known to have died."""
    symptoms = case.unexplained()
    return [symptom for symptom in symptoms if not case.was_dead(symptom.target, symptom.time)]


def _hubs_max(case: PoolCase) -> int:
    return min(1 + len(case.writers) // NODES_PER_HUB, HUBS_MAX)


def _without_hubs(case: PoolCase, burst: list[Symptom]) -> list[Symptom]:
    """Remove the few nodes with the most failures, which may have faults of their own."""
    for _ in range(_hubs_max(case)):
        if counts := involvement(burst):
            ((hub, _),) = counts.most_common(1)
            burst = [failure for failure in burst if hub not in failure.pair]
    return burst


def _is_widespread(case: PoolCase, part: list[Symptom], nearby: list[Symptom]) -> bool:
    """Return whether failures affect much of the cluster even without the hubs.

    `nearby` has all failures of the period, and `part` has those that do not involve a hub.
    """
    start, end = part[0].time, part[-1].time
    if not accusers(part):  # The logs are merged, so only the targets are known.
        counts = Counter(probe.target for probe in nearby)
        is_even = max(counts.values()) <= SEVERAL * median(counts.values())
        return is_even and len(counts) >= SEVERAL and len(nearby) >= DOMINANT * len(counts)
    if len(having(nearby, Sign.SUSPECT)) > MOST * len(nearby):
        part, nearby = having(part, Sign.SUSPECT), having(nearby, Sign.SUSPECT)
    refutations = having(case.unexplained(start, end + case.gap), Sign.REFUTED)
    running = {*accusers(nearby), *accusers(refutations), *targets(refutations)}
    # Nodes that only others accuse may simply be down, also if they went down one after another.
    running -= case.stopped(nearby)
    mutual = [probe for probe in part if probe.target in running or probe.sign is Sign.TCP_ONLY]
    observers = len(case.observers(start))
    needed = max(2, MOST * (observers - _hubs_max(case)))
    # With two logs, few failures remain without the hub. Require each to accuse several peers.
    accused = Counter(accuser for accuser, _ in {probe.pair for probe in nearby})
    if observers == 2:
        is_mutual = set(accused) <= set(targets(nearby))
        return len(accused) == 2 and min(accused.values()) > (1 if is_mutual else COINCIDENCES)
    return len(accusers(mutual)) >= needed and len(targets(mutual)) >= max(2, MOST * needed)


def _explanation(case: PoolCase, windows: Sequence[list[Symptom]]) -> Explanation:
    symptoms = [symptom for window in windows for symptom in window]
    failures = having(symptoms, *PROBE_FAILURES) or symptoms
    spans = [having(window, *PROBE_FAILURES) or window for window in windows]
    intervals = tuple((span[0].time - case.interval, span[-1].time) for span in spans)
    seconds = sum(end - start for start, end in intervals)
    observers = len(case.observers(symptoms[0].time)) or len(case.members)
    rate = min(len(failures) * case.interval / (seconds * max(observers, 1)), 1.0)
    suspicions = having(failures, Sign.SUSPECT)
    nodes = plural(len({*accusers(failures), *targets(failures)}), "node")
    what = "probe" if having(failures, *PROBE_FAILURES) else "message"
    happened = f"{plural(len(failures), what)} among {nodes} failed"
    happened += lasting_between(case, failures[0].time - case.interval, failures[-1].time)
    events = events_of(symptoms)
    is_clear = len(accusers(failures)) >= SEVERAL and len(failures) > SOME
    fit = Fit.CERTAIN if is_clear else Fit.PLAUSIBLE
    beat = [probe.time for probe in failures if probe.accuser == failures[0].accuser]
    is_total = rate > BLOCKED_RATE and is_regular(beat)
    if is_total and len(suspicions) < STRAY * len(failures):
        summary = f"{happened} over UDP but not over TCP, so UDP is blocked or late everywhere"
        return Explanation("udp-blocked", (), fit, summary, events, InferredFault(intervals))
    is_outage = len(suspicions) >= MOST * len(failures)
    # Nothing is refuted while the network is down.
    refutations = having(symptoms, Sign.REFUTED)
    during = [reply for reply in refutations if reply.time < failures[-1].time - case.gap]
    is_outage &= len(windows) > 1 or len(during) < STRAY * len(suspicions)
    is_udp_only = not suspicions and case.product.packets == "udp"
    fault = InferredFault(intervals, 1.0 if is_outage else _loss_for(rate), is_udp_only)
    verb = "failed" if is_outage else "loses or delays packets"
    summary = (
        f"{happened}, and no node stands out, so the network {verb} everywhere, or at several nodes"
    )
    # Failed probes do not show the cause: several nodes with faults of their own log the same.
    return Explanation("cluster-wide", (), min(fit, Fit.LIKELY), summary, events, fault)


def _loss_for(failure_rate: float) -> float:
    """Return the loss at which this fraction of probes gets no UDP ack."""

    def error(loss: float) -> float:
        indirect = (1 - (1 - loss) ** INDIRECT_PACKETS) ** INDIRECT_PINGS
        return abs((1 - (1 - loss) ** 2) * indirect - failure_rate)

    return min((percent / 100 for percent in range(1, 100)), key=error)


def judge(trouble: Trouble) -> Assessment | None:
    """Offer this cause as an alternative if only the log of the node itself shows trouble."""
    is_alone = len(trouble.case.writers) == 1 and trouble.log is not None
    if is_alone and len(targets(trouble.outbound(*PROBE_FAILURES))) > 1:
        return Assessment(Fit.POSSIBLE, f"{trouble.name} cannot reach several peers")
    return None


RULE = Rule(
    cause="cluster-wide",
    order=80,
    searches=((SearchStage.GROUPS, search), (SearchStage.LEFTOVERS, search_leftovers)),
    judge=judge,
    advice=(
        "Look at what all nodes share: the network, an overlay or CNI plugin, the hypervisor, or a"
        " job that loads every host at once. Replacing nodes does not fix this cause.",
        "To ride out short stalls, use {patience}. It delays the detection of real failures.",
    ),
    check="see whether other nodes' logs also accuse many peers at that time",
    needs_two_views=True,
    is_probed=True,
    is_tunable=True,
)
