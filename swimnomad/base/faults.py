"""Faults of a link as plain data and arithmetic: the one vocabulary of simulator and live shim.

A `FaultTable` stands between a node and its network. It is asked about every datagram and stream
write for a verdict: deliver now, later, twice, damaged or never. It draws from the generator it is
given, knows no clock, and draws nothing for a fault that is off: a table without probabilities
leaves the generator untouched, so adding one kind of fault does not move the draws of a run that
has none of it.
"""

from __future__ import annotations

import math
import random
from bisect import bisect_right
from collections.abc import Iterator, Mapping
from types import MappingProxyType
from typing import Annotated, Literal

import msgspec
from msgspec import UNSET, UnsetType

from swimnomad.base.names import Value, host_of_ip, ip_of_host
from swimnomad.errors import UsageError

Transport = Literal["udp", "tcp"]
Direction = Literal["in", "out", "both"]

FAULTS_MAX = 1024
"""Faults in one table; a client that adds without removing stops here."""
HOSTS_MAX = 65_536
"""Remote hosts in one fault."""
DELAY_MAX = 3600.0
"""Longest delay, in seconds, that a verdict asks for."""
NAME_LENGTH_MAX = 128
"""Characters in the name of a fault."""
TRACE_LENGTH_MAX = 1_000_000
"""Delays in one trace."""
QUANTILES_MAX = 1000
"""Shares of one measured distribution."""
LINES_MAX = 65_536
"""Remote hosts that one fault keeps apart; those beyond share one line."""
RETRANSMISSION_TIMEOUT = 0.2
"""Seconds until TCP retransmits a lost segment, doubled each time: Linux's minimum."""
LOSSES_IN_A_ROW_MAX = 5
MTU_MIN = 68
"""Bytes of an IP packet that every link carries (RFC 791)."""
RATE_MAX = 1e12

# What the API's description says of numbers. They are checked by `validate`, in words of its own.
Share = Annotated[float, msgspec.Meta(extra_json_schema={"minimum": 0, "maximum": 1})]
Seconds = Annotated[float, msgspec.Meta(extra_json_schema={"minimum": 0, "maximum": DELAY_MAX})]

HEADER_BYTES_V4 = 28
HEADER_BYTES_V6 = 48
"""IP and UDP headers of a datagram."""


class Latency(Value, frozen=True, forbid_unknown_fields=True):
    """A distribution of one-way delays in seconds; negative draws count as 0.

    `constant`: a. `uniform`: a … b. `normal`: mean a, standard deviation b. `lognormal`: median a,
    sigma b. `pareto`: minimum a, shape b. `trace`: the `values` one after another and again from
    the first, or each time any of them with `shuffled`. `quantiles`: measured ones; the share
    `shares[i]` of all delays is at most `values[i]`, and in between they are spread evenly.
    """

    kind: Literal["constant", "uniform", "normal", "lognormal", "pareto", "trace", "quantiles"] = (
        "constant"
    )
    a: Seconds = 0.0
    b: float = 0.0
    values: tuple[Seconds, ...] = ()
    shuffled: bool = False
    shares: tuple[Share, ...] | UnsetType = UNSET
    """Of `quantiles` alone; absent in all others, also in journals."""

    def sample(self, rng: random.Random, turn: int = 0) -> float:
        """Draw one delay: 0 … `DELAY_MAX` seconds.

        Args:
            rng: Source of the draw; `constant` and a trace in order draw nothing.
            turn: How many were drawn before, which is the place in a trace.
        """
        match self.kind:
            case "trace":
                count = len(self.values)
                delay = self.values[rng.randrange(count) if self.shuffled else turn % count]
            case "constant":
                delay = self.a
            case "uniform":
                delay = rng.uniform(self.a, self.b)
            case "normal":
                # Not gauss(): it keeps every second draw for later, outside what a seed shows.
                delay = rng.normalvariate(self.a, self.b)
            case "lognormal":
                delay = self.a * math.exp(rng.normalvariate(0.0, self.b))
            case "pareto":
                delay = self.a * rng.paretovariate(self.b)
            case "quantiles":
                delay = self.quantile(rng.random())
        return min(max(delay, 0.0), DELAY_MAX)

    @property
    def is_zero(self) -> bool:
        """Whether every delay that can be drawn is 0."""
        if self.kind in ("trace", "quantiles"):
            return not any(self.values)
        return self.a == 0 and (self.b == 0 or self.kind not in ("uniform", "normal"))

    def quantile(self, share: float) -> float:
        """The delay that this share of all does not exceed, in seconds; for `quantiles` alone.

        Below the first of `shares` it is that one's delay, above the last one the last one's.
        """
        shares, values = self.shares or (), self.values
        place = bisect_right(shares, share)
        if not 0 < place < len(shares):
            return values[max(place - 1, 0)]
        low, high = shares[place - 1], shares[place]
        part = (share - low) / (high - low)
        return values[place - 1] + part * (values[place] - values[place - 1])

    def validate(self, where: str = "latency") -> None:
        """Check the parameters.

        Raises:
            UsageError: Naming the field below `where`, what was found and what is allowed.
        """
        _check_range(f"{where}.a", self.a, 0.0, DELAY_MAX)
        if self.kind not in ("trace", "quantiles") and (self.values or self.shuffled):
            raise UsageError(f"{where}.values and shuffled must be absent when kind is {self.kind}")
        if self.kind != "quantiles" and self.shares is not UNSET:
            raise UsageError(f"{where}.shares must be absent when kind is {self.kind}")
        match self.kind:
            case "trace":
                self._validate_trace(where)
            case "quantiles":
                self._validate_quantiles(where)
            case "constant":
                if self.b != 0:
                    raise UsageError(f"{where}.b must be absent when kind is constant: {self.b}")
            case "uniform":
                _check_range(f"{where}.b", self.b, self.a, DELAY_MAX)
            case "normal":
                _check_range(f"{where}.b", self.b, 0.0, DELAY_MAX)
            case "lognormal":
                _check_range(f"{where}.b", self.b, 0.0, 10.0)
            case "pareto":
                _check_range(f"{where}.b", self.b, 0.1, 1000.0)

    def _validate_quantiles(self, where: str) -> None:
        shares = self.shares or ()
        if self.a or self.b or self.shuffled:
            raise UsageError(f"{where}.a, b and shuffled must be absent when kind is quantiles")
        if not 2 <= len(shares) <= QUANTILES_MAX or len(shares) != len(self.values):
            found = f"{len(shares)} shares and {len(self.values)} values"
            raise UsageError(f"{where} must have 2 to {QUANTILES_MAX} of each, not {found}")
        for name, row, most in (("shares", shares, 1.0), ("values", self.values, DELAY_MAX)):
            for place, value in enumerate(row):
                _check_range(f"{where}.{name}[{place}]", value, 0.0, most)
        for place in range(1, len(shares)):
            if shares[place] <= shares[place - 1] or self.values[place] < self.values[place - 1]:
                raise UsageError(f"{where}.shares must rise and values must not fall")

    def _validate_trace(self, where: str) -> None:
        if self.a or self.b:
            raise UsageError(f"{where}.a and b must be absent when kind is trace")
        if not 0 < len(self.values) <= TRACE_LENGTH_MAX:
            count = len(self.values)
            raise UsageError(f"{where}.values must be 1 to {TRACE_LENGTH_MAX} delays, not {count}")
        for place, value in enumerate(self.values):
            _check_range(f"{where}.values[{place}]", value, 0.0, DELAY_MAX)


class Burst(Value, frozen=True, forbid_unknown_fields=True):
    """Losses in bursts: a line that is good or bad, and changes with each datagram.

    `enter` and `leave` are the probabilities 0 … 1 to turn bad and to turn good again; `loss` is
    that of losing a datagram while it is bad, `loss_good` while it is good. The share of lost
    datagrams is (enter * loss + leave * loss_good) / (enter + leave), a burst lasts 1 / leave.

    Source: Gilbert 1960; Elliott 1963.
    """

    enter: Share
    leave: Share
    loss: Share = 1.0
    loss_good: Share = 0.0

    def validate(self, where: str = "burst") -> None:
        """Check the parameters.

        Raises:
            UsageError: Naming the field below `where`, what was found and what is allowed.
        """
        for field in self.__struct_fields__:
            _check_range(f"{where}.{field}", getattr(self, field), 0.0, 1.0)


class Bandwidth(Value, frozen=True, forbid_unknown_fields=True):
    """A line that passes `rate` bytes a second; what comes faster waits its turn.

    A datagram that would find more than `queue_bytes` waiting before it is lost; TCP only waits.
    """

    rate: float
    queue_bytes: int = 262_144

    def validate(self, where: str = "bandwidth") -> None:
        """Check the parameters.

        Raises:
            UsageError: Naming the field below `where`, what was found and what is allowed.
        """
        _check_range(f"{where}.rate", self.rate, 1.0, RATE_MAX)
        _check_range(f"{where}.queue_bytes", self.queue_bytes, 0, RATE_MAX)


class Line:
    """What one way between two hosts remembers from packet to packet."""

    __slots__ = ("_free_at", "_is_bad", "_turn")

    def __init__(self) -> None:
        self._is_bad = False
        self._free_at = 0.0
        self._turn = 0

    def loses(self, burst: Burst, rng: random.Random) -> bool:
        """Whether the next datagram falls into a burst: two draws."""
        change = burst.leave if self._is_bad else burst.enter
        if rng.random() < change:
            self._is_bad = not self._is_bad
        return rng.random() < (burst.loss if self._is_bad else burst.loss_good)

    def delay(self, latency: Latency, rng: random.Random) -> float:
        """Draw the next delay in seconds, in a trace the next one of it."""
        self._turn += 1
        return latency.sample(rng, self._turn - 1)

    def retransmissions(
        self, loss: float, burst: Burst | None, rng: random.Random
    ) -> Iterator[float]:
        """Yield the timeout, in seconds, for each loss of the next TCP segment."""
        for attempt in range(LOSSES_IN_A_ROW_MAX):
            is_lost = bool(loss) and rng.random() < loss
            if not is_lost and (burst is None or not self.loses(burst, rng)):
                return
            yield RETRANSMISSION_TIMEOUT * 2**attempt

    def wait(self, bandwidth: Bandwidth, size: int, now: float, *, lossless: bool) -> float | None:
        """Seconds until `size` bytes are through the line, or None if its queue is full."""
        waiting = max(self._free_at - now, 0.0)
        if not lossless and waiting * bandwidth.rate > bandwidth.queue_bytes:
            return None
        through = waiting + size / bandwidth.rate
        self._free_at = now + through
        return min(through, DELAY_MAX)


def exceeds_mtu(mtu: int, size: int, host: str) -> bool:
    """Whether a datagram of `size` bytes with `host` does not fit into packets of `mtu`; 0: any."""
    return 0 < mtu < size + (HEADER_BYTES_V6 if ":" in host else HEADER_BYTES_V4)


def check_mtu(mtu: int) -> None:
    """Check an MTU.

    Raises:
        UsageError: If it is neither 0 nor one that exists.
    """
    if mtu:
        _check_range("mtu", mtu, MTU_MIN, 65_575)


class LinkFault(Value, frozen=True, forbid_unknown_fields=True):
    """One fault on the traffic between a node and some others, as that node sees it.

    `hosts`: the remote IP addresses it applies to; empty means all. `direction`: traffic that the
    node receives (`in`), sends (`out`) or both. `transport`: `udp`, `tcp`, both. Probabilities are
    0 … 1 for each datagram; TCP knows only `blocked`, `held`, `latency` and `bandwidth`: the kernel
    hides the rest. With transport `tcp`, `loss` and `burst` delay segments by their
    retransmissions. `bandwidth` is for simulated worlds; live agents refuse it.
    """

    hosts: tuple[str, ...] = ()
    direction: Direction = "both"
    transport: Literal["udp", "tcp", "both"] = "both"
    blocked: bool = False
    loss: Share = 0.0
    latency: Latency | None = None
    duplicate: Share = 0.0
    reorder: Share = 0.0
    """Probability of being held back, for 0 … `reorder_delay` seconds, while later ones pass."""
    corrupt: Share = 0.0
    """Probability that one bit is flipped."""
    reorder_delay: Seconds = 0.05
    burst: Burst | None = None
    bandwidth: Bandwidth | None = None
    mtu: int = 0
    """Bytes of an IP packet; datagrams that need a longer one are lost. 0: any length passes."""
    shared: bool = False
    """Whether all hosts are behind one line, as on an uplink: bursts hit them all, and they share
    the bandwidth. Otherwise each has a line of its own. In and out are apart in any case."""
    held: bool | UnsetType = UNSET
    """As `blocked`, but nothing is lost: datagrams wait until the fault is taken away. Absent if
    false, also in journals."""

    def validate(self) -> None:
        """Check every field.

        Raises:
            UsageError: Naming the field, what was found and what is allowed.
        """
        if len(self.hosts) > HOSTS_MAX:
            raise UsageError(f"hosts: at most {HOSTS_MAX} addresses, not {len(self.hosts)}")
        for host in self.hosts:
            try:
                ip_of_host(host)
            except UsageError as error:
                raise UsageError(f"hosts: {error}") from None
        for field in ("loss", "duplicate", "reorder", "corrupt"):
            _check_range(field, getattr(self, field), 0.0, 1.0)
        _check_range("reorder_delay", self.reorder_delay, 0.0, DELAY_MAX)
        check_mtu(self.mtu)
        for part in (self.latency, self.burst, self.bandwidth):
            if part is not None:
                part.validate()


SIMULATED_ONLY: Mapping[str, str] = MappingProxyType(
    {"bandwidth": "a live agent's faults know no clock by which a queue would drain"}
)
"""Fields of `LinkFault` that have an effect in simulated worlds alone, and why."""


def find_simulated_only(fault: LinkFault) -> dict[str, str]:
    """What a fault asks for that a live agent would ignore: field to reason."""
    return {
        field: reason
        for field, reason in SIMULATED_ONLY.items()
        if getattr(fault, field) is not None
    }


class Delivery(Value, frozen=True):
    """Hand over `data` after `delay` seconds."""

    delay: float
    data: bytes


class FaultTable:
    """The faults in force at one node, by name; combines them into a verdict.

    All faults that match are applied, oldest first: one that blocks or loses ends the matter,
    delays add up, and a duplicate goes through the later faults by itself.
    """

    __slots__ = ("_faults", "_known", "_rules", "has_effect")

    def __init__(self) -> None:
        self._faults: dict[str, LinkFault] = {}
        self._known: dict[str, _Rule] = {}
        self._rules: dict[tuple[Transport, bool], list[_Rule]] = {}
        self.has_effect = False
        """Whether any fault concerns any traffic."""

    def list_faults(self) -> dict[str, LinkFault]:
        """Faults in force by name, oldest first; the caller's own copy."""
        return dict(self._faults)

    def set_fault(self, name: str, fault: LinkFault) -> None:
        """Add a fault, or replace the one of that name in its place.

        Raises:
            UsageError: If the name or a field is not allowed, or the table is full.
        """
        if not 0 < len(name) <= NAME_LENGTH_MAX:
            raise UsageError(
                f"a fault's name has 1 to {NAME_LENGTH_MAX} characters: {name[:200]!r}"
            )
        fault.validate()
        if name not in self._faults and len(self._faults) >= FAULTS_MAX:
            raise UsageError(f"at most {FAULTS_MAX} faults at one time")
        self._faults[name] = fault
        self._compile()

    def clear_faults(self, name: str | None = None) -> int:
        """Remove one fault, or all; return how many there were."""
        if name is None:
            count = len(self._faults)
            self._faults.clear()
        else:
            count = 0 if self._faults.pop(name, None) is None else 1
        self._compile()
        return count

    def applies(self, transport: Transport, inbound: bool) -> bool:
        """Whether any fault concerns this kind of traffic: False lets a driver take a short cut."""
        return (transport, inbound) in self._rules

    def blocks(self, transport: Transport, inbound: bool, remote: str) -> bool:
        """Whether no traffic of this kind with `remote` gets through now; draws nothing."""
        rules = self._rules.get((transport, inbound))
        if rules is None:  # mostly, and this is asked for every segment
            return False
        return any(
            (rule.fault.blocked or bool(rule.fault.held)) and rule.matches(remote) for rule in rules
        )

    def holds(self, inbound: bool, remote: str) -> bool:
        """Whether datagrams with `remote` must wait until a fault is gone; draws nothing.

        The driver keeps them, asks again when the faults have changed, and then for a verdict.
        """
        rules = self._rules.get(("udp", inbound), ())
        return any(rule.fault.held and rule.matches(remote) for rule in rules)

    def verdict(
        self,
        transport: Transport,
        inbound: bool,
        remote: str,
        data: bytes,
        rng: random.Random,
        now: float | None = None,
    ) -> tuple[Delivery, ...]:
        """What becomes of one datagram or stream write: none is a loss, two a duplicate.

        For TCP, a driver keeps the order of a stream's writes whatever the delays say.

        Args:
            transport: `udp` for a datagram, `tcp` for a stream write (or connect, without data).
            inbound: Whether this node receives it.
            remote: IP address of the other side.
            data: The bytes.
            rng: Source of the draws.
            now: Seconds on a clock that never goes back; without it there is no bandwidth limit.
        """
        deliveries = [Delivery(0.0, data)]
        for rule in self._rules.get((transport, inbound), ()):
            if not rule.matches(remote):
                continue
            if rule.fault.blocked:
                return ()
            line = rule.line(inbound, remote)
            if transport == "tcp":
                deliveries = [
                    _through(rule.fault, line, _delayed(rule.fault, line, one, rng), now)
                    for one in deliveries
                ]
                if rule.fault.transport == "tcp":
                    wait = sum(line.retransmissions(rule.fault.loss, rule.fault.burst, rng))
                    deliveries = [
                        Delivery(min(one.delay + wait, DELAY_MAX), one.data) for one in deliveries
                    ]
                continue
            if exceeds_mtu(rule.fault.mtu, len(data), remote):
                return ()
            deliveries = [
                out for one in deliveries for out in _apply(rule.fault, line, one, rng, now)
            ]
        return tuple(deliveries)

    def _compile(self) -> None:
        """Sort the faults by the traffic they concern, so that a verdict looks at few."""
        rules: dict[tuple[Transport, bool], list[_Rule]] = {}
        # A rule that stays keeps its lines: bursts and queues go on when another rule changes.
        known = self._known
        self._known = {
            name: known[name] if name in known and known[name].fault is fault else _Rule(fault)
            for name, fault in self._faults.items()
        }
        for rule in self._known.values():
            fault = rule.fault
            transports: tuple[Transport, ...] = ("udp", "tcp")
            for transport in transports:
                for inbound, direction in ((True, "in"), (False, "out")):
                    if fault.transport in (transport, "both") and fault.direction in (
                        direction,
                        "both",
                    ):
                        rules.setdefault((transport, inbound), []).append(rule)
        self._rules = rules
        self.has_effect = bool(rules)


class _Rule:
    """A fault with its hosts as a set, each written as addresses of peers are, and its lines."""

    __slots__ = ("_hosts", "_lines", "fault")

    def __init__(self, fault: LinkFault) -> None:
        self.fault = fault
        self._hosts = frozenset(host_of_ip(ip_of_host(host)) for host in fault.hosts)
        self._lines: dict[tuple[bool, str], Line] = {}

    def line(self, inbound: bool, remote: str) -> Line:
        """The line on which traffic with `remote` comes in or goes out."""
        is_apart = not self.fault.shared and len(self._lines) < LINES_MAX
        key = (inbound, remote if is_apart or (inbound, remote) in self._lines else "")
        line = self._lines.get(key)
        if line is None:
            line = self._lines[key] = Line()
        return line

    def matches(self, remote: str) -> bool:
        """Whether the fault concerns traffic with `remote`."""
        return not self._hosts or remote in self._hosts


def _apply(
    fault: LinkFault, line: Line, delivery: Delivery, rng: random.Random, now: float | None
) -> list[Delivery]:
    """One fault on one datagram. The order of the draws is part of a seed's meaning: keep it."""
    if fault.burst is not None and line.loses(fault.burst, rng):
        return []
    if fault.loss and rng.random() < fault.loss:
        return []
    copies = 2 if fault.duplicate and rng.random() < fault.duplicate else 1
    out: list[Delivery] = []
    for _ in range(copies):
        delay, data = _delayed(fault, line, delivery, rng).delay, delivery.data
        if fault.bandwidth is not None and now is not None:
            wait = line.wait(fault.bandwidth, len(data), now, lossless=False)
            if wait is None:
                continue
            delay = min(delay + wait, DELAY_MAX)
        if fault.reorder and rng.random() < fault.reorder:
            delay = min(delay + rng.uniform(0.0, fault.reorder_delay), DELAY_MAX)
        if fault.corrupt and rng.random() < fault.corrupt:
            data = _flip_bit(data, rng)
        out.append(Delivery(delay, data))
    return out


def _delayed(fault: LinkFault, line: Line, delivery: Delivery, rng: random.Random) -> Delivery:
    if fault.latency is None:
        return delivery
    delay = delivery.delay + line.delay(fault.latency, rng)
    return Delivery(min(delay, DELAY_MAX), delivery.data)


def _through(fault: LinkFault, line: Line, delivery: Delivery, now: float | None) -> Delivery:
    """One write of a stream on a line of limited bandwidth: it waits, it is never lost."""
    if fault.bandwidth is None or now is None:
        return delivery
    wait = line.wait(fault.bandwidth, len(delivery.data), now, lossless=True)
    assert wait is not None
    return Delivery(min(delivery.delay + wait, DELAY_MAX), delivery.data)


def _flip_bit(data: bytes, rng: random.Random) -> bytes:
    if not data:
        return data
    bit = rng.randrange(len(data) * 8)
    damaged = bytearray(data)
    damaged[bit // 8] ^= 1 << bit % 8
    return bytes(damaged)


def _check_range(field: str, value: float, low: float, high: float) -> None:
    if not low <= value <= high:  # also refuses NaN
        raise UsageError(f"{field} must be {low:g} to {high:g}, not {value:g}")


def fault_to_json(fault: LinkFault) -> bytes:
    """A fault as a JSON object with every field, as `fault_from_json` reads it."""
    return msgspec.json.encode(fault)


def partition_faults(
    first: Mapping[str, str], second: Mapping[str, str], *, one_way: bool = False
) -> dict[str, LinkFault]:
    """The fault for each node that cuts two groups apart; on both sides, so that one is enough.

    Args:
        first: Name to IP address of one group.
        second: The other; no name is in both.
        one_way: Only what goes from the first to the second is cut.

    Raises:
        UsageError: If a node is in both groups.
    """
    for name in first:
        if name in second:
            raise UsageError(f"node {name} cannot be on both sides of a partition")
    way_out: Direction = "out" if one_way else "both"
    way_in: Direction = "in" if one_way else "both"
    return {
        name: LinkFault(hosts=tuple(others.values()), direction=direction, blocked=True)
        for group, others, direction in ((first, second, way_out), (second, first, way_in))
        for name in group
    }
