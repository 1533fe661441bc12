"""Log events as symptoms: `accuser` failed to reach `target`.

A symptom says nothing about which of the two is at fault.
"""

import enum
from collections import Counter, defaultdict
from collections.abc import Iterable, Sequence

import msgspec

from swimnomad.products.logs.messages import MessageKind
from swimnomad.tools.diagnose.model import LogEvent, NodeLog
from swimnomad.tools.diagnose.reasoning.directory import AddressDirectory
from swimnomad.tools.diagnose.reasoning.events import bursts, grouped, has_id


class Sign(enum.Enum):
    """The kinds of symptom."""

    SUSPECT = enum.auto()
    """Every ping of a probe failed: direct, indirect and TCP."""
    TCP_ONLY = enum.auto()
    """Every UDP ping of a probe failed, but the TCP ping succeeded."""
    PING_TIMEOUT = enum.auto()
    """The direct ping of a probe failed. Logged only at debug level."""
    UNANSWERED = enum.auto()
    """The target's kernel accepted the TCP ping, but its process did not answer."""
    REFUSED = enum.auto()
    """The target's host refused a connection."""
    UNREACHABLE = enum.auto()
    """A connection failed in another way, or the accuser is retrying a failed member."""
    REFUTED = enum.auto()
    """The target heard that the accuser suspects it, so both were running."""
    FAILED = enum.auto()
    """The target was marked failed. The accuser is unknown, because failures spread by gossip."""


PROBE_FAILURES = (Sign.SUSPECT, Sign.TCP_ONLY)
HEARSAY = (Sign.REFUTED, Sign.FAILED)
WARNINGS = (*PROBE_FAILURES, Sign.UNANSWERED, *HEARSAY)
"""The signs that a healthy cluster does not show."""


class Symptom(msgspec.Struct, eq=False, gc=False):
    """One log line about a failure between two nodes. An unknown node is an empty string."""

    time: float
    sign: Sign
    accuser: str
    target: str
    event: LogEvent
    is_confirmed: bool = False
    """Whether other nodes could not reach the target either, which clears the accuser."""
    is_explained: bool = False

    @property
    def pair(self) -> tuple[str, str]:
        """The accuser and the target."""
        return self.accuser, self.target


_DIRECT = {
    MessageKind.SUSPECT: Sign.SUSPECT,
    MessageKind.TCP_ONLY: Sign.TCP_ONLY,
    MessageKind.PING_TIMEOUT: Sign.PING_TIMEOUT,
    MessageKind.RECONNECT: Sign.UNREACHABLE,
}
_CONNECTION_ERRORS = (
    MessageKind.FALLBACK_FAILED,
    MessageKind.PUSH_PULL_FAILED,
    MessageKind.SEND_FAILED,
    MessageKind.JOIN_FAILED,
)
SEVERAL = 3
"""Minimum number of lines or peers that make a pattern. Two may be a coincidence."""
MOST = 0.5
"""The fraction from which one kind of symptom characterises an incident."""
STRAY = 0.2
"""Maximum fraction of an incident's symptoms that may come from unrelated background loss."""
COINCIDENCES = 2
"""Number of lines that may contradict a cause without ruling it out.

A single lost packet can cause one or two such lines.
"""
DOMINANT = 2
"""The factor by which one kind of symptom must outnumber another to set the pattern."""
SOME, PLENTY = 5, 10
"""Minimum numbers of failed probes for their rate to be a hint, and for it to be reliable."""
SAME_PROBE = 1.0
"""Seconds within which two lines belong to one probe, given timestamps without fractions."""


def having(symptoms: Iterable[Symptom], *signs: Sign) -> list[Symptom]:
    """Return the symptoms with one of these signs."""
    return [symptom for symptom in symptoms if symptom.sign in signs]


def about(symptoms: Iterable[Symptom], node: str, *signs: Sign) -> list[Symptom]:
    """Return the symptoms with one of these signs whose target is `node`."""
    return [symptom for symptom in symptoms if symptom.target == node and symptom.sign in signs]


def events_of(symptoms: Iterable[Symptom]) -> list[LogEvent]:
    """Return the log lines of symptoms."""
    return [symptom.event for symptom in symptoms]


def involvement(symptoms: Iterable[Symptom]) -> Counter[str]:
    """Count the symptoms in which each known node is the accuser or the target."""
    return Counter(node for symptom in symptoms for node in symptom.pair if node)


def accusers(symptoms: Iterable[Symptom]) -> list[str]:
    """Return the known accusers, in order of appearance."""
    return list(dict.fromkeys(symptom.accuser for symptom in symptoms if symptom.accuser))


def targets(symptoms: Iterable[Symptom]) -> list[str]:
    """Return the known targets, in order of appearance."""
    return list(dict.fromkeys(symptom.target for symptom in symptoms if symptom.target))


def symptoms_of(
    events: Sequence[LogEvent], logs: Sequence[NodeLog], directory: AddressDirectory, gap: float
) -> list[Symptom]:
    """Return the symptoms in sorted events. Those within `gap` seconds can confirm each other."""
    symptoms: list[Symptom] = []
    last_fallback: dict[int, Symptom] = {}
    for event in events:
        writer = "" if logs[event.log].mixed else event.writer
        symptom = None if event.startup else _symptom(event, writer, directory)
        if symptom is None:
            continue
        symptoms.append(symptom)
        if event.kind is MessageKind.FALLBACK_FAILED:
            last_fallback[event.log] = symptom
        elif event.kind is MessageKind.SUSPECT:
            # A failed TCP ping gives only an address. The probe's next line has the name.
            fallback = last_fallback.pop(event.log, None)
            is_unnamed = fallback is not None and fallback.target in fallback.event.address
            if fallback and is_unnamed and event.time - fallback.time <= SAME_PROBE:
                fallback.target = event.subject
    _name_by_refutations(symptoms, logs, gap)
    _confirm(symptoms, gap)
    return symptoms


def _symptom(event: LogEvent, writer: str, directory: AddressDirectory) -> Symptom | None:
    kind = event.kind
    if kind in _DIRECT:
        return Symptom(event.time, _DIRECT[kind], writer, event.subject, event)
    if kind in (MessageKind.FAILED, MessageKind.MARKED_FAILED):
        return Symptom(event.time, Sign.FAILED, "", event.subject, event)
    if kind is MessageKind.REFUTED and event.detail != "alive":
        # A suspicion learnt in a push/pull is logged as coming from the node itself.
        accuser = "" if event.other == writer else event.other
        return Symptom(event.time, Sign.REFUTED, accuser, writer, event)
    if has_id(event, "http-reply"):  # The peer answered, but the port is the wrong one.
        return None
    if kind in _CONNECTION_ERRORS and (event.subject or event.address) and not event.other_address:
        target = event.subject or directory.name_at(event.address, event.time)
        if target != writer:
            return Symptom(event.time, _connection_sign(event), writer, target, event)
    return None


def _connection_sign(event: LogEvent) -> Sign:
    error = event.detail
    if "refused" in error:
        return Sign.REFUSED
    is_late = "timeout" in error and "dial " not in error
    if is_late and event.kind is MessageKind.FALLBACK_FAILED:
        return Sign.UNANSWERED
    return Sign.UNREACHABLE


def _name_by_refutations(symptoms: Sequence[Symptom], logs: Sequence[NodeLog], gap: float) -> None:
    """Find the member names for the addresses of unanswered TCP pings.

    An address is taken to belong to the node that refutes a suspicion soon afterwards. This is
    needed at log level WARN, where no line has both the name and the address of a member.
    """
    votes: dict[str, Counter[str]] = defaultdict(Counter)
    pending: dict[str, float] = {}
    for symptom in symptoms:
        if symptom.sign is Sign.UNANSWERED and symptom.target in symptom.event.address:
            pending[symptom.target] = symptom.time
        elif (
            symptom.sign is Sign.REFUTED and symptom.target and not logs[symptom.event.log].address
        ):
            now = symptom.time
            pending = {host: time for host, time in pending.items() if now - time <= gap}
            for host in pending:
                votes[host][symptom.target] += 1
    names = {}
    for host, counts in votes.items():
        (name, count), *others = counts.most_common(2)
        if not others or count > others[0][1]:
            names[host] = name
    for symptom in symptoms:
        if symptom.target in names and names[symptom.target] != symptom.accuser:
            symptom.target = names[symptom.target]


def _confirm(symptoms: Iterable[Symptom], gap: float) -> None:
    by_target = grouped(symptoms, lambda symptom: symptom.target)
    by_target.pop("", None)
    for same_target in by_target.values():
        for burst in bursts(having(same_target, *WARNINGS), gap):
            _confirm_burst(burst)


def _confirm_burst(burst: Sequence[Symptom]) -> None:
    """Set `is_confirmed` on the symptoms of one target that other nodes could not reach either."""
    has_confirmations = any(symptom.event.confirmations for symptom in burst)
    witnesses = set(accusers(having(burst, Sign.SUSPECT, Sign.UNANSWERED)))
    lossy = Counter(symptom.accuser for symptom in having(burst, Sign.TCP_ONLY))
    total = lossy.total()
    for symptom in burst:
        accuser = symptom.accuser
        if symptom.sign is Sign.TCP_ONLY:
            # Any node may log this occasionally, so require as many lines from at least two others.
            symptom.is_confirmed = len(lossy) >= SEVERAL and total > DOMINANT * lossy[accuser]
        else:
            # An unknown accuser may be one of the witnesses.
            has_others = bool(witnesses - {accuser}) if accuser else len(witnesses) > 1
            symptom.is_confirmed = has_confirmations or has_others
