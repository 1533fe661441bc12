"""Observers of a run, to report on it afterwards: they are notified of everything, asked nothing.

A run is carried out the same whether somebody watches or not. What the runner does and what nodes
report comes here from all backends, with the short names of nodes and in seconds since the cluster
stood.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence
from typing import TYPE_CHECKING, Literal

from swimnomad.base.faults import Transport
from swimnomad.protocol.swim.remarks import SuspicionEnded

if TYPE_CHECKING:
    from swimnomad.scenario.runtime.linearizability import KeyAccess
    from swimnomad.scenario.runtime.result import CheckResult, Result
    from swimnomad.scenario.spec.cluster import Setup

Life = Literal["absent", "running", "paused", "killed", "left"]
"""What a node's process is: not there yet, running, stopped by a signal, dead, gone after leave."""
ShownPacket = tuple[float, str, str, Transport, float | None, tuple[str, ...]]
"""When a packet was sent, from and to which node, how, when it arrived (None if it was lost), and
what it says."""


class RunObserver:
    """Watches one run. This one takes no notice; others override what they want to know.

    None of the methods may call back. Only `begin` may raise, which ends the run before it began.
    """

    def begin(self, scenario: Setup, backend: str, seed: int) -> None:
        """The run begins; nothing has happened yet."""

    def life(self, now: float, node: str, region: str, life: Life) -> None:
        """A node's process is something else from now on; the first time, the node is new."""

    def cut(self, now: float, nodes: Collection[str]) -> None:
        """These are all nodes that cannot reach most of the others at present."""

    def reachable(self, node: str, url: str) -> None:
        """The HTTP API of a node that is a real agent can be asked at this address."""

    def step_begins(self, now: float, word: str) -> None:
        """The scenario is about to do something; `step` tells what it was, once it is done."""

    def step(
        self, now: float, step: str, word: str, text: str, nodes: Sequence[str], until: float | None
    ) -> None:
        """The scenario did something.

        Args:
            now: When it began.
            step: Its id, or its place in the file.
            word: The word for it in scenario files.
            text: What it was, in a few words for people.
            nodes: The nodes that it acted on.
            until: When it ends by itself; None if it does not.
        """

    def stall(self, now: float, name: str, text: str, nodes: Sequence[str], until: float) -> None:
        """The network itself stalls; arguments as of `step`."""
        self.step(now, name, "stall", f"network stall: {text}", nodes, until)

    def network_loss(self, now: float, name: str, text: str, nodes: Sequence[str]) -> None:
        """The `network` section makes links of these nodes lose packets for the whole run."""

    def over(self, now: float, step: str) -> None:
        """What a step did to links, processes or disks has ended."""

    def check(self, now: float, result: CheckResult) -> None:
        """An expectation was decided."""

    def saw(
        self,
        now: float,
        observer: str,
        subject: str,
        seen: str,
        incarnation: int | None = None,
        accuser: str | None = None,
    ) -> None:
        """A node sees a member as something else: `alive` `suspect` `failed` `left` `none`."""

    def all_see_all(self, now: float, nodes: Sequence[str]) -> None:
        """Each of these nodes sees each other one as alive: a cluster that begins converged."""

    def suspicion_ended(
        self, now: float, observer: str, ended: SuspicionEnded, is_close_call: bool | None = None
    ) -> None:
        """A node no longer suspects a member, `ended.node`.

        `is_close_call` is whether the result counts it as one; None if there is no result.
        """

    def refuted(self, now: float, node: str, claim: str, accuser: str, incarnation: int) -> None:
        """A node answered a wrong claim about itself: `suspect`, `dead`, or another's `alive`."""

    def health(self, now: float, node: str, score: int) -> None:
        """A node's own local health has changed; 0 is healthy."""

    def leader(self, now: float, node: str | None, term: int, region: str) -> None:
        """Somebody else leads a region, or nobody."""

    def operation(self, now: float, server: str, access: KeyAccess) -> None:
        """A client's read or write at `server` has ended, with `access.outcome`."""

    def sent(self, now: float, kinds: Mapping[str, tuple[int, int]]) -> None:
        """What all nodes sent since the last call: kind of message to messages and bytes."""

    def messages(self, packets: Sequence[ShownPacket]) -> None:
        """Packets that explain a suspicion or a refutation; called some time after they left."""

    def error(self, now: float, node: str | None, text: str) -> None:
        """Something went wrong, at a node or in the run."""

    def end(self, now: float, result: Result) -> None:
        """The run is over."""

    def close(self) -> None:
        """Nothing more will come, whether the run ended or broke off."""


NOBODY = RunObserver()
"""The observer of a run that nobody watches."""

OnProgress = Callable[[str], None]
"""Called with what a run is at, whenever that changes."""


def say_nothing(_: str) -> None:
    """An `OnProgress` for runs that nobody watches."""
