"""What other code can ask about a step, instead of testing its class.

A fault applies, undoes and describes itself. Other code tests the class of a step only to read
arguments that no other step has. An argument holds targets if it has the type `Target`.
"""

import math
import sys
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import ClassVar, Literal, NamedTuple, Self

from swimnomad.base.latency import Latency
from swimnomad.base.user_code import Reference
from swimnomad.base.values import Value
from swimnomad.protocol.cluster_events import Life
from swimnomad.scenario.facts.faults import LEAVE, FaultKind
from swimnomad.scenario.facts.messages import NewsKind
from swimnomad.scenario.spec.features import feature_of
from swimnomad.scenario.spec.quantities import Targets
from swimnomad.scenario.steps.base.keywords import word_of

ROUNDING = 1e-9
Requirement = Literal[
    "links", "delays", "api", "tcp-loss", "cgroup", "strace", "small-disk", "growth"
]
"""What real hosts must provide for a step. `delays` is a process that carries their packets, `api`
an agent that injects faults itself, and `growth` the ability to start a node with other
addresses."""


def rounds_in(amount: float) -> int:
    """Round a number of rounds down. An overflow gives a number that every limit rejects."""
    return int(min(amount + ROUNDING, sys.maxsize))


def _key(field: str) -> str:
    return "for" if field == "lasting" else field.replace("_", "-")


class FaultLook(NamedTuple):
    """The appearance of a fault on a page. An instant fault has no duration."""

    label: str
    colour: Literal["cut", "link", "host"]
    is_instant: bool = False


class StepTraits(Value, frozen=True, rename=_key):
    """The traits of a step, which follow from its class and its arguments.

    Steps derive from `StepKind`, which adds validation and execution.
    """

    SHORT: ClassVar[str] = ""
    """The argument that can be given without its name, as in `kill: node-3`."""
    LIVE: ClassVar[str] = "yes"
    """How the step works on real agents, for the docs."""
    NEEDS: ClassVar[type | None] = None
    """The optional protocol that the backend must implement; see `backend.py`."""
    IS_UNIVERSAL: ClassVar[bool] = False
    """Whether the step works on any program, since it needs only a process and a host."""
    LIVES: ClassVar[tuple[Life, ...]] = ()
    """The states that the target nodes must be in; empty for any state."""
    HITS_CLIENTS: ClassVar[bool] = False
    """Whether its targets include Nomad's clients and tools, which do not gossip."""
    HITS_OUTSIDE: ClassVar[bool] = False
    """Whether its targets include the outside of a simulated cluster with real ports."""
    NOUN: ClassVar[str] = ""
    """The step's fault in a sentence, such as `a packet flood`."""
    FLAP_DURING: ClassVar[str] = ""
    FLAP_AFTER: ClassVar[str] = ""
    """The cause of a flap during the fault and after it, if `NOUN` does not express that."""
    FAULT: ClassVar[FaultKind | None] = None
    """The type of its fault, if that needs more than the step's name; see `fault_kind`."""
    LOOK: ClassVar[FaultLook | None] = None
    """How pages show the fault on a node; None if the step changes the state of its process."""
    RANGES: ClassVar[Mapping[str, tuple[int, int]]] = {}
    """The minimum and maximum of each integer argument."""
    ENDED_BY: ClassVar[str] = ""
    """The step that undoes this step; empty if the effect ends automatically."""
    NEEDS_CORE: ClassVar[bool] = False
    """Whether it needs the packets or the states of the protocol code, which the model lacks."""
    NEEDS_RAFT: ClassVar[bool] = False
    NEEDS_MEMBER: ClassVar[bool] = False
    """Whether it has no meaning for an application with its own gossip protocol."""
    NEEDS_SERF: ClassVar[bool] = False
    DETECTED_NODES: ClassVar[str] = ""
    """The term for the nodes that peers should mark failed afterwards; empty if there are none."""
    CHANGES_MEMBERS: ClassVar[bool] = False
    """Whether the step adds or removes members without stopping a process."""
    ADDS_NODES: ClassVar[bool] = False
    """Whether its `target` names new nodes, or gives their number."""
    SENDS: ClassVar[NewsKind | None] = None
    """The kind of message that the step makes a node broadcast."""
    TAKES_TIME: ClassVar[bool] = False
    """Whether the step has to wait for a node to report completion."""
    STARTS_NODES: ClassVar[bool] = False
    """Whether its checks measure from its return, since starting real processes takes time."""
    RUNS_STEPS: ClassVar[bool] = False
    """Whether the runner executes the step as a series of other steps."""
    ENDS_RECOVERED: ClassVar[bool] = False
    """Whether the step returns only after the cluster has recovered from it."""
    RECOVERS_CLUSTER: ClassVar[bool] = False
    """Whether the step undoes all faults, and fails unless the cluster then recovers."""
    RESOLVES_TARGETS: ClassVar[bool] = False
    """Whether it resolves Raft roles and `of STEP` by itself, again in each of its rounds."""
    WRITES: ClassVar[bool] = False
    """Whether the step sends writes to a cluster that has Raft."""
    SLOWS_RAFT: ClassVar[bool] = False
    """Whether its fault can delay elections and writes without stopping them."""
    DISTURBS: ClassVar[bool] = True
    """Whether the step can change member lists or leadership."""
    RECURS: ClassVar[bool] = False
    """Whether the step accepts `for`, `every` and `times`."""
    TEXT: ClassVar[str] = ""
    """A description that starts with a verb: `pause {who}`. Arguments are `{step.name}`."""

    @property
    def feature(self) -> str:
        """The feature that a scenario uses by having this step; empty if there is none."""
        return feature_of(type(self))

    @property
    def code(self) -> Reference | None:
        """The user's function that implements the step; None for a built-in one."""
        return None

    @property
    def command_line(self) -> str:
        """The command that the step runs with the user's permissions, and where; else empty."""
        return ""

    def without_secrets(self) -> Self:
        """Return the step with the secrets in its command masked."""
        return self

    def in_directory(self, directory: Path) -> Self:
        """Return the step with its paths resolved against the directory of its file."""
        return self

    @property
    def fault_kind(self) -> FaultKind:
        """The type under which the step's fault is logged."""
        return self.FAULT or FaultKind(word_of(type(self)))

    @classmethod
    def is_ended_by(cls, *steps: type[StepTraits]) -> bool:
        """Return whether one of these steps undoes this one."""
        return cls.ENDED_BY in map(word_of, steps)

    @property
    def subjects(self) -> Targets:
        """The targets that the step acts on, as opposed to its peers or helpers."""
        return getattr(self, "target", ())

    @property
    def new_nodes(self) -> Targets:
        """The names of the nodes that the step adds, other than replacements."""
        return self.subjects if self.ADDS_NODES else ()

    @property
    def minimum_length(self) -> float:
        """The seconds that the step takes at least."""
        return 0.0

    @property
    def stops_processes(self) -> bool:
        """Whether the step kills nodes, or makes them leave."""
        return self.fault_kind.ends_process or self.replaces_nodes

    @property
    def starts_processes(self) -> bool:
        """Whether the step starts nodes, also when its fault expires."""
        is_temporary = self.fault_kind.ends_process and self.length > 0
        return self.STARTS_NODES or self.replaces_nodes or is_temporary

    @property
    def changes_settings(self) -> bool:
        """Whether the step leaves a node with another label or gossip key."""
        return False

    @property
    def new_program(self) -> str:
        """The program to which the step switches its nodes; empty if they keep theirs."""
        return ""

    @property
    def new_tags(self) -> Mapping[str, str] | None:
        """The tags that the step sets on running nodes; None if it leaves their tags alone."""
        return None

    @property
    def updates(self) -> int:
        """The number of an application's updates that the step sends."""
        return 0

    @property
    def sampled_delay(self) -> Latency | None:
        """The distribution of the `delay` that its fault adds to each packet or input, if any."""
        return None

    def nodes_per_round(self, nodes: int) -> int:
        """Return on how many nodes each of its `rounds` acts, if its `subjects` select `nodes`."""
        return nodes

    def usual_length(self, nodes: int) -> float:
        """Estimate the seconds from the step's start until its last action, in a cluster."""
        return self.span

    @property
    def replaces_nodes(self) -> bool:
        """Whether the step starts nodes under new names in place of its targets."""
        return False

    @property
    def leaves(self) -> bool:
        """Whether the step makes nodes leave gracefully."""
        return self.FAULT == LEAVE or getattr(self, "how", None) == "leave"

    @property
    def is_instant(self) -> bool:
        """Whether these arguments make the fault a single event, which leaves nothing to undo."""
        return False

    @property
    def length(self) -> float:
        """Duration of the step's effect in seconds; 0 if it does not expire."""
        return getattr(self, "lasting", None) or 0.0

    @property
    def period(self) -> float:
        """Seconds from one injection of a recurring fault to the next; 0 if it does not recur."""
        return (getattr(self, "every", None) or 0.0) if self.RECURS else 0.0

    @property
    def recurs_until_the_end(self) -> bool:
        """Whether the fault recurs for as long as the scenario's `duration`, if it has one."""
        return bool(self.period) and not getattr(self, "times", None)

    def injections(self, remaining: float) -> int:
        """Return how many times the step runs, with `remaining` seconds of `duration` left."""
        if not self.period:
            return 1
        rounds = min(remaining / self.period, sys.maxsize)
        return getattr(self, "times", None) or max(math.ceil(rounds - ROUNDING), 1)

    @property
    def rounds(self) -> int:
        """The number of actions that one injection schedules."""
        return 1

    @property
    def round_noun(self) -> str:
        """The term for one of its rounds, if it reports each with `StepContext.note_round`."""
        return ""

    @property
    def span(self) -> float:
        """Seconds until all effects of one injection have expired."""
        return self.length

    def requirements(self) -> Iterator[Requirement]:
        """Yield what real hosts must provide for the step."""
        yield from ()
