"""Steps that affect links: partitions, and lost, delayed, duplicated or corrupted packets."""

import random
from collections.abc import Iterator
from itertools import chain, filterfalse
from statistics import fmean
from typing import ClassVar, Literal

from msgspec.structs import replace

from swimnomad.base.faults import LinkFault, Transport, carriers_part
from swimnomad.base.latency import Latency
from swimnomad.base.prose import some_names
from swimnomad.base.suggestions import choices
from swimnomad.scenario.facts.detection import PartitionStarted
from swimnomad.scenario.facts.faults import FaultKind
from swimnomad.scenario.spec.network import LinkFields, Stalled
from swimnomad.scenario.spec.problem import Problem, Problems
from swimnomad.scenario.spec.quantities import Duration, Share, Targets
from swimnomad.scenario.spec.targets import is_late
from swimnomad.scenario.spec.units import show_latency, write_share
from swimnomad.scenario.spec.wiring import burst_problems, bursts
from swimnomad.scenario.steps.base.keywords import word_of
from swimnomad.scenario.steps.base.links import LinkRule, stall_rule, stall_text
from swimnomad.scenario.steps.base.step import StepKind, TimedStep
from swimnomad.scenario.steps.base.step_context import StepContext
from swimnomad.scenario.steps.base.step_traits import FaultLook, Requirement
from swimnomad.scenario.steps.base.survey import Survey

ALL_NODES = ("*",)
INCOMPLETE_GROUPS = (
    "requires `side` and `against`, which are the first two sides; or give all sides as a list of"
    " lists, as in `partition: [[a, b], [c], [d]]`"
)
SHIM = "fault shim"
LATE = 0.25
"""The one-way delay in seconds that makes a round trip miss the probe timeout of `lan`."""


class NetworkFault(StepKind, frozen=True):
    """Base class for faults that add a `LinkRule`, which is removed after `for` or on `heal`."""

    IS_UNIVERSAL: ClassVar[bool] = True
    HITS_CLIENTS: ClassVar[bool] = True
    HITS_OUTSIDE: ClassVar[bool] = True
    LIVE: ClassVar[str] = SHIM
    ENDED_BY: ClassVar[str] = "heal"
    RECURS: ClassVar[bool] = True

    def requirements(self) -> Iterator[Requirement]:
        yield "links"


class PartitionStep(NetworkFault, frozen=True, tag="partition"):
    """Partitions `side` from `against` (default: all other nodes, also those that start later).

    With `one-way: true`, only what `side` sends is dropped. Nodes on neither side keep their links,
    which gives a partial partition. `groups` lists further sides, each cut off from all others.
    In a file, a list of lists gives all sides at once.
    """

    NOUN: ClassVar[str] = "a partition"
    LOOK: ClassVar = FaultLook("partitioned", "cut")
    SHORT: ClassVar[str] = "side"
    LIVE: ClassVar[str] = f"{SHIM}; TCP connections stall"
    DETECTED_NODES: ClassVar[str] = "the other side"
    side: Targets
    against: Targets = ALL_NODES
    one_way: bool = False
    lasting: Duration | None = None
    every: Duration | None = None
    times: int | None = None
    groups: tuple[Targets, ...] = ()

    @property
    def subjects(self) -> Targets:
        return self.side

    def problems(self, survey: Survey, key: str) -> Problems:
        """Require at least one node on each side, and none on both."""
        side = survey.matching(self.side)
        if both := [name for name in self.against if name in side]:
            yield Problem(f"{key}.against", f"{both[0]!r} is on both sides")
        against = survey.matching(self.against)
        if not any(map(is_late, self.side + self.against)) and against <= side:
            yield Problem(key, "there is no node on the other side")
        if self.groups and (self.one_way or self.against == ALL_NODES):
            text = "is not supported with `one-way`" if self.one_way else INCOMPLETE_GROUPS
            yield Problem(f"{key}.groups", text)
        taken = side | against
        if not all(self.groups):
            yield Problem(f"{key}.groups", "expected at least one node, got none")
        for nodes in map(survey.matching, self.groups):
            if nodes & taken:
                yield Problem(f"{key}.groups", f"{min(nodes & taken)!r} is on two sides")
            taken |= nodes

    async def do(self, run: StepContext, place: str) -> tuple[str, ...]:
        free = list(run.facts.nodes.link_ends)
        sides: list[tuple[str, ...]] = []
        roles = (self.side, self.against, *self.groups)
        for targets in roles:
            sides.append(tuple(run.draw_ends(targets, free)))
            free = list(filterfalse(set(sides[-1]).__contains__, free))
        run.note_hit(sides[0])
        run.stream.emit(PartitionStarted(run.backend.now, place, sides))
        way: Literal["out", "both"] = "out" if self.one_way else "both"
        for part, side in enumerate(sides[:-1]):
            peers = tuple(name for later in sides[part + 1 :] for name in later)
            rule = LinkRule(
                LinkFault(blocked=True),
                side,
                peers,
                way,
                is_partition=True,
                target_roles=roles[part],
                peer_roles=tuple(chain(*roles[part + 1 :])),
            )
            await run.lasting.add(run.step, rule, self.lasting, part)
        return sides[0]

    def text(self, who: str) -> str:
        """Return a description such as `partition node-1 from node-2 (one way)`."""
        others = "the other nodes" if self.against == ALL_NODES else some_names(self.against)
        others = " and from ".join([others, *map(some_names, self.groups)])
        return f"partition {who} from {others}" + (" (one way)" if self.one_way else "")


def _severity(fault: LinkFault) -> float:
    """Estimate the fraction of packets that a fault loses, or delays by more than `LATE`."""
    rates = [float(fault.blocked), fault.loss, fault.corrupt]
    if fault.burst:
        rates.append(fault.burst.enter / (fault.burst.enter + fault.burst.leave))
    if fault.reorder_delay > LATE:
        rates.append(fault.reorder)
    if fault.latency:
        rng = random.Random(0)
        rates.append(fmean(fault.latency.sample(rng, turn) > LATE for turn in range(100)))
    return max(rates)


class LinkStep(NetworkFault, frozen=True):
    """Base class for steps that degrade the links between `target` and `peers`."""

    target: Targets = ALL_NODES
    peers: Targets = ALL_NODES
    direction: Literal["in", "out", "both"] = "both"
    """The direction of the affected traffic, from the point of view of `target`."""
    lasting: Duration | None = None
    every: Duration | None = None
    times: int | None = None

    def fault(self) -> LinkFault:
        """Return the fault to apply to packets."""
        raise NotImplementedError

    def tcp_fault(self) -> LinkFault | None:
        """Return an additional TCP fault, if `fault` applies only to UDP."""
        return None

    @property
    def fault_kind(self) -> FaultKind:
        """The type of the fault, with its severity."""
        fault = self.fault()
        is_udp_only = fault.transport == "udp" and self.tcp_fault() is None
        return super().fault_kind._replace(severity=_severity(fault), is_udp_only=is_udp_only)

    def effect(self) -> str:
        """Describe the fault, with `{}` in place of the affected links."""
        raise NotImplementedError

    def requirements(self) -> Iterator[Requirement]:
        yield from super().requirements()
        if any(fault and carriers_part(fault) for fault in (self.fault(), self.tcp_fault())):
            yield "delays"

    async def do(self, run: StepContext, place: str) -> tuple[str, ...]:
        all_nodes = tuple(run.facts.nodes.link_ends)
        targets = tuple(run.draw_ends(self.target, all_nodes))
        peers = tuple(run.draw_ends(self.peers, all_nodes))
        rule = LinkRule(
            self.fault(),
            targets,
            peers,
            self.direction,
            for_all=self.target == ALL_NODES,
            with_all=self.peers == ALL_NODES,
            tcp_fault=self.tcp_fault(),
            target_roles=self.target,
            peer_roles=self.peers,
        )
        run.note_hit(rule.targets)
        await run.lasting.add(run.step, rule, self.lasting)
        return targets

    def text(self, who: str) -> str:
        """Return a description such as `drop 10% of UDP packets to and from node-1`."""
        if self.peers != ALL_NODES:
            peers = some_names(self.peers)
            ways = {"in": f"from {peers} to {who}", "out": f"from {who} to {peers}"}
            links = ways.get(self.direction, f"between {who} and {peers}")
        elif self.target == ALL_NODES:
            links = "on every link"
        else:
            links = f"{ {'in': 'to', 'out': 'from', 'both': 'to and from'}[self.direction] } {who}"
        return self.effect().format(links)


class ShareStep(LinkStep, frozen=True):
    """Base class for steps that affect packets at a given rate."""

    SHORT: ClassVar[str] = "rate"
    VERB: ClassVar[str] = ""
    rate: Share = 0.1

    def problems(self, survey: Survey, key: str) -> Problems:
        if self.rate == 0:
            yield Problem(f"{key}.rate", "must be greater than 0%", is_local=True)

    def effect(self) -> str:
        """Return a description such as `corrupt 10% of UDP packets {}`."""
        return f"{self.VERB} {write_share(self.rate)} of UDP packets {{}}"


class LossStep(ShareStep, frozen=True, tag="loss"):
    """Drops packets at a `rate`, in bursts of `burst` packets on average if that is given.

    `transport` is `udp` (the default), `tcp` or `both`. On TCP, loss appears as delay. For a
    product that sends no UDP packets, the default is `both`.
    """

    NOUN: ClassVar[str] = "packet loss"
    LOOK: ClassVar = FaultLook("packet loss", "link")
    SLOWS_RAFT: ClassVar[bool] = True
    burst: float = 0.0
    transport: Literal["udp", "tcp", "both"] = "udp"

    def problems(self, survey: Survey, key: str) -> Problems:
        yield from super().problems(survey, key)
        yield from burst_problems(LinkFields(loss=self.rate, burst=self.burst), key, "rate")
        product = survey.cluster.definition
        if self.transport == "udp" and product.packets == "tcp":
            text = f"{product.title} sends no UDP packets; expected tcp or both"
            yield Problem(f"{key}.transport", text)

    def fault(self) -> LinkFault:
        """Return the loss of UDP packets, or of TCP segments if only those are lost."""
        return self._loss("tcp" if self.transport == "tcp" else "udp")

    def tcp_fault(self) -> LinkFault | None:
        """Return the loss of TCP segments if both transports are affected."""
        return self._loss("tcp") if self.transport == "both" else None

    def requirements(self) -> Iterator[Requirement]:
        yield from super().requirements()
        if self.transport == "tcp" and self.rate < 1:
            yield "tcp-loss"

    def _loss(self, transport: Transport) -> LinkFault:
        if self.burst:
            return LinkFault(transport=transport, burst=bursts(self.rate, self.burst))
        if transport == "tcp" and self.rate == 1:  # No retransmission would ever get through.
            return LinkFault(transport=transport, blocked=True)
        return LinkFault(transport=transport, loss=self.rate)

    def effect(self) -> str:
        """Describe the affected transports, since users often expect loss to affect TCP too."""
        packets = {"udp": "UDP packets (not TCP)", "tcp": "TCP packets (not UDP)"}
        what = packets.get(self.transport, "UDP and TCP packets")
        return f"drop {write_share(self.rate)} of {what} {{}}"


class LatencyStep(LinkStep, frozen=True, tag="latency"):
    """Adds `delay` to each packet. `transport` is `udp`, `tcp` or `both` (the default).

    With `jitter`, a constant delay varies uniformly by up to that much in either direction.
    """

    NOUN: ClassVar[str] = "added latency"
    LOOK: ClassVar = FaultLook("added latency", "link")
    SLOWS_RAFT: ClassVar[bool] = True
    SHORT: ClassVar[str] = "delay"
    delay: Latency = Latency("constant", 0.1)
    transport: Literal["udp", "tcp", "both"] = "both"
    jitter: Duration = 0.0

    def problems(self, survey: Survey, key: str) -> Problems:
        if self.jitter and (self.delay.kind != "constant" or self.jitter > self.delay.a):
            yield Problem(f"{key}.jitter", "requires a constant `delay` that is at least as long")

    @property
    def sampled_delay(self) -> Latency:
        """The distribution of the delay, including the jitter."""
        if not self.jitter:
            return self.delay
        mean = self.delay.a
        return Latency("uniform", round(mean - self.jitter, 9), round(mean + self.jitter, 9))

    def fault(self) -> LinkFault:
        return LinkFault(transport=self.transport, latency=self.sampled_delay)

    def effect(self) -> str:
        """Return a description such as `delay packets {} by 200 ms`."""
        what = "packets" if self.transport == "both" else f"{self.transport.upper()} packets"
        return f"delay {what} {{}} by {show_latency(self.sampled_delay)}"


class DuplicateStep(ShareStep, frozen=True, tag="duplicate"):
    """Duplicates UDP packets at a `rate`."""

    NEEDS_CORE: ClassVar[bool] = True
    NOUN: ClassVar[str] = "packet duplication"
    LOOK: ClassVar = FaultLook("duplicate packets", "link")
    VERB: ClassVar[str] = "duplicate"

    def fault(self) -> LinkFault:
        return LinkFault(transport="udp", duplicate=self.rate)


class ReorderStep(ShareStep, frozen=True, tag="reorder"):
    """Holds UDP packets back at a `rate`, for up to `delay`, so that later ones overtake them."""

    NEEDS_CORE: ClassVar[bool] = True
    NOUN: ClassVar[str] = "packet reordering"
    LOOK: ClassVar = FaultLook("reordered packets", "link")
    VERB: ClassVar[str] = "reorder"
    delay: Duration = 0.05

    def fault(self) -> LinkFault:
        return LinkFault(transport="udp", reorder=self.rate, reorder_delay=self.delay)


class CorruptStep(ShareStep, frozen=True, tag="corrupt"):
    """Flips one bit in UDP packets, at a `rate`."""

    NEEDS_CORE: ClassVar[bool] = True
    NOUN: ClassVar[str] = "packet corruption"
    LOOK: ClassVar = FaultLook("corrupt packets", "link")
    VERB: ClassVar[str] = "corrupt"

    def fault(self) -> LinkFault:
        return LinkFault(transport="udp", corrupt=self.rate)


class BlockStep(LinkStep, frozen=True, tag="block"):
    """Blocks all traffic of a `transport`: `udp`, `tcp` or `both` (the default)."""

    NOUN: ClassVar[str] = "a traffic block"
    LOOK: ClassVar = FaultLook("blocked", "cut")
    SHORT: ClassVar[str] = "target"
    transport: Literal["udp", "tcp", "both"] = "both"

    def fault(self) -> LinkFault:
        return LinkFault(transport=self.transport, blocked=True)

    def effect(self) -> str:
        """Return a description such as `block UDP {}`."""
        what = "all traffic" if self.transport == "both" else self.transport.upper()
        return f"block {what} {{}}"


class StallStep(NetworkFault, frozen=True, tag="stall"):
    """Stalls all traffic between `target` and `peers` (default: all nodes) `for` a time.

    UDP `packets` are `lost`, or `late`: delivered when the stall ends. Unlike with `block`, a node
    that is marked failed meanwhile counts as a false positive.
    """

    NOUN: ClassVar[str] = "a network stall"
    LOOK: ClassVar = FaultLook("network stall", "link")
    SHORT: ClassVar[str] = "for"
    lasting: Duration
    target: Targets = ALL_NODES
    peers: Targets = ALL_NODES
    packets: Stalled = "lost"
    every: Duration | None = None
    times: int | None = None

    def requirements(self) -> Iterator[Requirement]:
        yield from super().requirements()
        if self.packets == "late":
            yield "delays"

    async def do(self, run: StepContext, place: str) -> tuple[str, ...]:
        all_nodes = tuple(run.facts.nodes.link_ends)
        targets = run.draw_ends(self.target, all_nodes)
        peers = None if self.peers == ALL_NODES else run.draw_ends(self.peers, all_nodes)
        for_all = self.target == ALL_NODES
        rule = stall_rule(targets, self.packets, peers=peers, for_all=for_all)
        rule = replace(rule, target_roles=self.target, peer_roles=self.peers)
        run.note_hit(rule.targets)
        await run.lasting.add(run.step, rule, self.lasting)
        return rule.targets

    def text(self, who: str) -> str:
        """Return a description such as `drop all packets to and from node-1`."""
        others = "" if self.peers == ALL_NODES else some_names(self.peers)
        return stall_text(self.packets, who, others)


class HealStep(StepKind, frozen=True, tag="heal"):
    """Ends the faults of the steps with these IDs (`step`), or all faults.

    It applies to link faults, `api-fault`, `starve`, `skew` and `disk`. A killed node needs
    `restart`, and a paused one `resume`.
    """

    IS_UNIVERSAL: ClassVar[bool] = True
    SHORT: ClassVar[str] = "step"
    step: tuple[str, ...] = ()

    def problems(self, survey: Survey, key: str) -> Problems:
        """Require the IDs of earlier steps that can be healed."""
        for one in self.step:
            if one in survey.ids and survey.ids[one].is_ended_by(HealStep):
                continue
            if one in survey.ids:
                step = survey.ids[one]
                ended_by = step.ENDED_BY
                instead = f"use {ended_by}" if ended_by else "it ends automatically"
                text = f"{one!r} is a {word_of(type(step))}, which cannot be healed; {instead}"
                yield Problem(key, text)
            elif one in ("all", "*"):
                yield Problem(key, f"unknown step ID {one!r}; leave this empty to heal everything")
            else:
                known = [key for key, step in survey.ids.items() if step.is_ended_by(HealStep)]
                allowed = choices(one, known, "(no step that can be healed has an ID)")
                yield Problem(key, f"unknown step ID {one!r}; expected one of {allowed}")

    async def do(self, run: StepContext, place: str) -> tuple[str, ...]:
        active = run.lasting.steps_to_heal()
        if not (self.step or active):
            run.note_no_effect("there was no active fault that it can end")
        for step in self.step:
            if step not in active:
                run.note_no_effect(f'the fault "{step}" had already ended')
        return await run.lasting.heal(self.step)

    def heals(self, step: TimedStep) -> bool:
        return step.args.is_ended_by(HealStep) and (not self.step or step.id in self.step)

    def text(self, who: str) -> str:
        """Return a description such as `end the fault "cut"`."""
        if not self.step:
            return "end all faults"
        names = some_names([f'"{step}"' for step in self.step])
        return f"end the fault{'s' if len(self.step) > 1 else ''} {names}"
