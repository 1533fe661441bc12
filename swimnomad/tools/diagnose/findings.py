"""The result of a diagnosis. Times are seconds since the Unix epoch, as in the log events."""

from typing import Literal

from swimnomad.base.values import Value
from swimnomad.tools.diagnose.model import LogEvent, Pool

EVIDENCE_MAX = 8
"""Number of lines that a finding cites."""
Cause = str
"""The identifier of a cause, such as `crash`. Each has a rule in `rules`."""
Confidence = Literal["high", "medium", "low"]


class Alternative(Value, frozen=True):
    """Another explanation that fits the same evidence."""

    cause: Cause
    nodes: tuple[str, ...]


class Observation(Value, frozen=True):
    """Evidence that is not a log line: a test that `probe` made, or the answer of a node's API."""

    time: float
    writer: str
    """The node that made the test, or that was asked."""
    text: str


class RepairStep(Value, frozen=True, omit_defaults=True):
    """One thing to do on one node. `stop` and `start` refer to the product's process."""

    node: str
    action: Literal["stop", "start", "run", "write", "delete", "manual"]
    command: str = ""
    """For `run`, a command line for a POSIX shell."""
    path: str = ""
    """For `write` and `delete`, an absolute path on the node."""
    content: str = ""
    """For `write`, the file's text. For `manual`, the instruction."""


class Premise(Value, frozen=True):
    """Something that a repair assumes about some nodes, and that no API shows."""

    kind: str
    """An identifier such as `stopped`, `gone` or `raft-port`."""
    nodes: tuple[str, ...]


class Repair(Value, frozen=True):
    """One way to repair a cluster."""

    condition: str
    """When it applies: a clause that follows "If"."""
    risk: str
    """A description of the data that the repair can lose."""
    steps: tuple[RepairStep, ...]
    premises: tuple[Premise, ...] = ()
    """The condition in a form for programs. Empty for the repairs of Kubernetes' objects."""
    advice: tuple[str, ...] = ()
    """The part of the finding's advice that is about these steps."""


class InferredFault(Value, frozen=True):
    """Estimated parameters of the fault, from which a scenario can be written."""

    intervals: tuple[tuple[float, float | None], ...] = ()
    """Start and end of each occurrence. The end is None if the fault outlasts the logs."""
    loss: float | None = None
    """Fraction of UDP packets lost in each direction, for `packet-loss` and `cluster-wide`."""
    is_udp_only: bool = False
    """Whether TCP was spared by the loss."""
    sides: tuple[tuple[str, ...], ...] = ()
    """The sides of a partition, smallest first. For `udp-blocked`, set if only the paths between
    two groups are blocked."""
    addresses: tuple[str, ...] = ()
    """The addresses involved: old and new, both claimants, or the advertised one."""


class Impact(Value, frozen=True):
    """What an incident cost the cluster's users, as far as the logs show."""

    summary: str
    """The cost in a sentence, without a full stop."""
    elections: int = 0
    """Number of times that a Raft leader had to be replaced."""
    leaderless_s: float | None = 0.0
    """Seconds without a leader, or None if the lines have no timestamps."""
    ring_errors: int = 0
    """Number of logged ring reads and writes that failed."""
    outage: bool = False
    """Whether the cluster had no leader, or ring requests failed."""
    ongoing: bool = False
    """Whether the outage lasts until the logs end."""


class Finding(Value, frozen=True):
    """One incident and its most likely cause. All strings may contain untrusted names."""

    cause: Cause
    nodes: tuple[str, ...]
    """The nodes at fault; empty if all are affected alike. A node whose name is unknown appears
    under its address, or under the label of its log."""
    confidence: Confidence
    start: float | None
    """The first symptom (`from` in JSON), or None if the lines have no timestamps."""
    end: float | None
    """The last symptom (`to` in JSON)."""
    summary: str
    """One sentence that says what happened and why the logs show it."""
    evidence: tuple[LogEvent, ...] = ()
    """A few representative lines."""
    alternatives: tuple[Alternative, ...] = ()
    decide: str = ""
    """The log or command that would decide between the alternatives; empty if there are none."""
    advice: tuple[str, ...] = ()
    """What to check or change for this product, one sentence or two each. A finding from log lines
    has none if its confidence is low.
    """
    fault: InferredFault = InferredFault()
    pool: Pool = "lan"
    is_tunable: bool = False
    """Whether gossip settings can reduce the symptoms."""
    observations: tuple[Observation, ...] = ()
    """Test results, which are shown as evidence."""
    impact: Impact | None = None
    """None if the logs show no cost."""
    is_harmless: bool = False
    """Whether the cause only fills the logs."""
    is_stated: bool = False
    """Whether it follows from the nodes' settings alone, without any symptom."""
    repairs: tuple[Repair, ...] = ()
    """Alternatives, the safest first. Only the state of a running cluster gives any."""


class Unexplained(Value, frozen=True):
    """Similar warnings or errors that support no finding."""

    message: str
    """Their common wording."""
    count: int
    writers: tuple[str, ...]
    start: float | None
    end: float | None
    """Times of the first and last line, or None if the lines have no timestamps."""
    example: LogEvent
    meaning: str
    check: str
    """What the lines mean and what to check; empty if the catalog does not know them."""
    is_harmless: bool
    is_transient: bool
    """Whether they are harmless only because they were limited to a start or a planned stop."""
    peers: tuple[str, ...] = ()
    """The names or addresses of the other nodes that the lines are about."""
