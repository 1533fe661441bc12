"""Link faults, shared by the simulator and by fault injection in live agents.

A `FaultTable` sits between a node and the network. For every UDP packet and TCP write, it decides
whether the data is delivered, delayed, duplicated, corrupted or dropped. It uses only the random
generator it is given and never reads a clock. A disabled fault consumes no randomness, so adding a
new kind of fault does not change seeded runs that do not use it.
"""

import math
import random
from bisect import bisect_right
from collections.abc import Container, Iterable, Iterator, Mapping
from functools import lru_cache
from typing import Annotated, Literal

import msgspec
from msgspec import UNSET, UnsetType

from swimnomad.base.names import Value, host_of_ip, ip_of_host
from swimnomad.errors import OutOfRange, UsageError

Transport = Literal["udp", "tcp"]
Direction = Literal["in", "out", "both"]

FAULTS_MAX = 1024
"""Maximum number of faults in one table."""
HOSTS_MAX = 65_536
"""Maximum number of remote hosts in one fault."""
DELAY_MAX = 3600.0
"""Maximum delay that a fault can add, in seconds."""
NAME_LENGTH_MAX = 128
"""Maximum length of a fault name, in characters."""
TRACE_LENGTH_MAX = 1_000_000
"""Maximum number of delays in a trace."""
QUANTILES_MAX = 1000
"""Maximum number of quantiles in a measured distribution."""
LINES_MAX = 65_536
"""Maximum number of per-host link states in a fault. Additional hosts share one state."""
RETRANSMISSION_TIMEOUT = 0.2
"""TCP's initial retransmission timeout in seconds (Linux's minimum). Doubles on each loss."""
LOSSES_IN_A_ROW_MAX = 5
MTU_MIN = 68
"""The smallest MTU that every link must support, in bytes (RFC 791)."""
RATE_MAX = 1e12
SIGMAS, TAIL = 7.0, 1e-12
"""The point beyond which an unbounded delay distribution is ignored, in both forms."""

# These bounds only annotate the API schema. `validate` enforces them with clearer messages.
Share = Annotated[float, msgspec.Meta(extra_json_schema={"minimum": 0, "maximum": 1})]
Seconds = Annotated[float, msgspec.Meta(extra_json_schema={"minimum": 0, "maximum": DELAY_MAX})]

HEADER_BYTES_V4 = 28
HEADER_BYTES_V6 = 48
"""Combined size of the IP and UDP headers, in bytes."""


class Latency(Value, frozen=True, forbid_unknown_fields=True):
    """A distribution of one-way delays in seconds. Negative samples count as 0.

    `constant`: a. `uniform`: from a to b. `normal`: mean a, standard deviation b. `lognormal`:
    median a, sigma b. `pareto`: minimum a, shape b. `trace`: cycles through `values`, or samples
    them at random if `shuffled`. `quantiles`: a measured distribution in which the fraction
    `shares[i]` of delays is at most `values[i]`, with linear interpolation in between.
    """

    kind: Literal["constant", "uniform", "normal", "lognormal", "pareto", "trace", "quantiles"] = (
        "constant"
    )
    a: Seconds = 0.0
    b: float = 0.0
    values: tuple[Seconds, ...] = ()
    shuffled: bool = False
    shares: tuple[Share, ...] | UnsetType = UNSET
    """Cumulative fractions for `quantiles`. Omitted for other kinds, including in journals."""

    def sample(self, rng: random.Random, turn: int = 0) -> float:
        """Sample a delay between 0 and `DELAY_MAX` seconds.

        Args:
            rng: The random generator. Unused for `constant` and for an unshuffled trace.
            turn: The number of previous samples, which gives the position in a trace.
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
                # Not gauss(): it caches every second sample, which is hidden generator state.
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
        """Whether the distribution can only produce a delay of 0."""
        if self.kind in ("trace", "quantiles"):
            return not any(self.values)
        return self.a == 0 and (self.b == 0 or self.kind not in ("uniform", "normal"))

    @property
    def longest(self) -> float:
        """The delay in seconds that at most a fraction `TAIL` of the samples exceeds."""
        match self.kind:
            case "normal":
                return self.a + SIGMAS * self.b
            case "lognormal":
                return self.a * math.exp(SIGMAS * self.b)
            case "pareto":
                return self.a * math.pow(TAIL, -1 / self.b)
            case _:
                return max(self.a, self.b, *self.values)

    def quantile(self, share: float) -> float:
        """Return the delay in seconds at the given quantile. Valid only for `quantiles`.

        Outside the range of `shares`, this returns the first or last value.
        """
        shares, values = self.shares or (), self.values
        place = bisect_right(shares, share)
        if not 0 < place < len(shares):
            return values[max(place - 1, 0)]
        low, high = shares[place - 1], shares[place]
        part = (share - low) / (high - low)
        return values[place - 1] + part * (values[place] - values[place - 1])

    def validate(self, where: str = "latency") -> None:
        """Raise `UsageError` if a field is invalid, with `where` as the field's path."""
        _check_range(f"{where}.a", self.a, 0.0, DELAY_MAX)
        if self.kind not in ("trace", "quantiles") and (self.values or self.shuffled):
            raise UsageError(
                f"{where}.values and shuffled must be omitted when kind is {self.kind}"
            )
        if self.kind != "quantiles" and self.shares is not UNSET:
            raise UsageError(f"{where}.shares must be omitted when kind is {self.kind}")
        match self.kind:
            case "trace":
                self._validate_trace(where)
            case "quantiles":
                self._validate_quantiles(where)
            case "constant":
                if self.b != 0:
                    raise UsageError(
                        f"{where}.b must be omitted when kind is constant, got {self.b}"
                    )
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
            raise UsageError(f"{where}.a, b and shuffled must be omitted when kind is quantiles")
        if not 2 <= len(shares) <= QUANTILES_MAX or len(shares) != len(self.values):
            found = f"{len(shares)} shares and {len(self.values)} values"
            raise UsageError(f"{where}: expected 2 to {QUANTILES_MAX} quantiles, got {found}")
        for name, row, most in (("shares", shares, 1.0), ("values", self.values, DELAY_MAX)):
            for place, value in enumerate(row):
                _check_range(f"{where}.{name}[{place}]", value, 0.0, most)
        for place in range(1, len(shares)):
            if shares[place] <= shares[place - 1] or self.values[place] < self.values[place - 1]:
                raise UsageError(f"{where}.shares must increase and values must not decrease")

    def _validate_trace(self, where: str) -> None:
        if self.a or self.b:
            raise UsageError(f"{where}.a and b must be omitted when kind is trace")
        if not 0 < len(self.values) <= TRACE_LENGTH_MAX:
            count = len(self.values)
            raise UsageError(
                f"{where}.values must have 1 to {TRACE_LENGTH_MAX} delays, got {count}"
            )
        for place, value in enumerate(self.values):
            _check_range(f"{where}.values[{place}]", value, 0.0, DELAY_MAX)


class Burst(Value, frozen=True, forbid_unknown_fields=True):
    """Bursty packet loss, modelled as a link that switches between a good and a bad state.

    `enter` and `leave` are the per-packet probabilities of entering and leaving the bad state.
    `loss` is the loss rate in the bad state, and `loss_good` in the good state. The overall loss
    rate is (enter * loss + leave * loss_good) / (enter + leave). Mean burst length is 1 / leave.

    Source: Gilbert 1960; Elliott 1963.
    """

    enter: Share
    leave: Share
    loss: Share = 1.0
    loss_good: Share = 0.0

    def validate(self, where: str = "burst") -> None:
        """Raise `UsageError` if a field is invalid, with `where` as the field's path."""
        for field in self.__struct_fields__:
            _check_range(f"{where}.{field}", getattr(self, field), 0.0, 1.0)


class Bandwidth(Value, frozen=True, forbid_unknown_fields=True):
    """A bandwidth limit of `rate` bytes per second. Excess traffic is queued.

    A UDP packet is dropped if more than `queue_bytes` are already queued. TCP is only delayed.
    """

    rate: float
    queue_bytes: int = 262_144

    def validate(self, where: str = "bandwidth") -> None:
        """Raise `UsageError` if a field is invalid, with `where` as the field's path."""
        _check_range(f"{where}.rate", self.rate, 1.0, RATE_MAX)
        _check_range(f"{where}.queue_bytes", self.queue_bytes, 0, RATE_MAX)


class Line:
    """The state of one direction of a link: burst state, trace position and queue."""

    __slots__ = ("_free_at", "_is_bad", "_turn", "forced_losses", "packets")

    def __init__(self) -> None:
        self._is_bad = False
        self._free_at = 0.0
        self._turn = 0
        self.packets = 0
        """Number of packets that have passed through the burst model."""
        self.forced_losses = 0
        """Number of further packets to lose regardless of the burst model's state."""

    def loses(self, burst: Burst, rng: random.Random) -> bool:
        """Advance the burst model and return whether the next packet is lost."""
        self.packets += 1
        if self.forced_losses:
            self.forced_losses -= 1
            return True
        change = burst.leave if self._is_bad else burst.enter
        if rng.random() < change:
            self._is_bad = not self._is_bad
        return rng.random() < (burst.loss if self._is_bad else burst.loss_good)

    def delay(self, latency: Latency, rng: random.Random) -> float:
        """Sample the next delay in seconds, advancing the position in a trace."""
        self._turn += 1
        return latency.sample(rng, self._turn - 1)

    def retransmissions(
        self, loss: float, burst: Burst | None, rng: random.Random, timeout: float
    ) -> Iterator[float]:
        """Yield `timeout`, doubled each time, as often as the next TCP segment is lost."""
        for attempt in range(LOSSES_IN_A_ROW_MAX):
            is_lost = bool(loss) and rng.random() < loss
            if not is_lost and (burst is None or not self.loses(burst, rng)):
                return
            yield timeout * 2**attempt

    def wait(self, bandwidth: Bandwidth, size: int, now: float, *, lossless: bool) -> float | None:
        """Return the seconds needed to queue and send `size` bytes, or None if dropped."""
        waiting = max(self._free_at - now, 0.0)
        if not lossless and waiting * bandwidth.rate > bandwidth.queue_bytes:
            return None
        through = waiting + size / bandwidth.rate
        self._free_at = now + through
        return min(through, DELAY_MAX)


def exceeds_mtu(mtu: int, size: int, host: str) -> bool:
    """Return whether a UDP payload of `size` bytes to `host` exceeds `mtu`. 0 means no limit."""
    return 0 < mtu < size + (HEADER_BYTES_V6 if ":" in host else HEADER_BYTES_V4)


def check_mtu(mtu: int) -> None:
    """Check an MTU.

    Raises:
        UsageError: If it is neither 0 nor a valid MTU.
    """
    if mtu:
        _check_range("mtu", mtu, MTU_MIN, 65_575)


class LinkFault(Value, frozen=True, forbid_unknown_fields=True):
    """A fault on the traffic between a node and its peers, from that node's point of view.

    `hosts` lists the remote IP addresses affected; empty means all. `direction` selects received
    traffic (`in`), sent traffic (`out`) or both. `transport` is `udp`, `tcp` or both. Probabilities
    are per packet, from 0 to 1. TCP is affected only by `blocked`, `held`, `latency` and
    `bandwidth`, because the kernel hides the rest. With transport `tcp`, `loss` and `burst` add
    retransmission delays. `bandwidth` works only in the simulator; live agents reject it.
    """

    hosts: tuple[str, ...] = ()
    direction: Direction = "both"
    transport: Literal["udp", "tcp", "both"] = "both"
    blocked: bool = False
    loss: Share = 0.0
    latency: Latency | None = None
    duplicate: Share = 0.0
    reorder: Share = 0.0
    """Probability that a packet is reordered by delaying it up to `reorder_delay` seconds."""
    corrupt: Share = 0.0
    """Probability that one bit is flipped."""
    reorder_delay: Seconds = 0.05
    burst: Burst | None = None
    bandwidth: Bandwidth | None = None
    mtu: int = 0
    """Maximum IP packet size in bytes. Larger UDP packets are dropped. 0 means no limit."""
    shared: bool = False
    """Whether all hosts share one link, like an uplink, with common bursts and bandwidth.
    Otherwise each host has its own. The two directions are always independent."""
    held: bool | UnsetType = UNSET
    """Like `blocked`, but packets are held until the fault is removed instead of being dropped.
    Omitted if false, including in journals."""

    def validate(self) -> None:
        """Check every field.

        Raises:
            UsageError: If a field is invalid. The message names it and the valid range.
        """
        if len(self.hosts) > HOSTS_MAX:
            raise UsageError(
                f"hosts: expected at most {HOSTS_MAX} addresses, got {len(self.hosts)}"
            )
        try:
            _normalized(tuple(self.hosts))
        except UsageError as error:
            raise UsageError(f"hosts: {error}") from None
        for field in ("loss", "duplicate", "reorder", "corrupt"):
            _check_range(field, getattr(self, field), 0.0, 1.0)
        _check_range("reorder_delay", self.reorder_delay, 0.0, DELAY_MAX)
        check_mtu(self.mtu)
        for part in (self.latency, self.burst, self.bandwidth):
            if part is not None:
                part.validate()


SIMULATED_ONLY: Mapping[str, str] = frozendict(
    {"bandwidth": "live agents cannot simulate a bandwidth queue"}
)
"""The `LinkFault` fields that work only in the simulator, each with the reason."""


def find_simulated_only(fault: LinkFault) -> dict[str, str]:
    """Return the fault's fields that a live agent would ignore, each with the reason."""
    return {
        field: reason
        for field, reason in SIMULATED_ONLY.items()
        if getattr(fault, field) is not None
    }


class Delivery(Value, frozen=True):
    """An instruction to deliver `data` after `delay` seconds."""

    delay: float
    data: bytes


class FaultTable:
    """The named faults that are active on one node.

    All matching faults apply, oldest first. A block or loss is final, delays add up, and a
    duplicate passes through the remaining faults independently.
    """

    __slots__ = ("_faults", "_known", "_rules", "has_effect")

    def __init__(self) -> None:
        self._faults: dict[str, LinkFault] = {}
        self._known: dict[str, _Rule] = {}
        self._rules: dict[tuple[Transport, bool], list[_Rule]] = {}
        self.has_effect = False
        """Whether any fault affects any traffic."""

    def list_faults(self) -> dict[str, LinkFault]:
        """Return a copy of the active faults by name, oldest first."""
        return dict(self._faults)

    def set_fault(self, name: str, fault: LinkFault) -> None:
        """Add a fault, or replace the one with the same name while keeping its position.

        Raises:
            UsageError: If the name or a field is invalid, or the table is full.
        """
        if not 0 < len(name) <= NAME_LENGTH_MAX:
            raise UsageError(
                f"a fault name must have 1 to {NAME_LENGTH_MAX} characters, got {name[:200]!r}"
            )
        fault.validate()
        if name not in self._faults and len(self._faults) >= FAULTS_MAX:
            raise UsageError(f"at most {FAULTS_MAX} faults can be active at once")
        self._faults[name] = fault
        self._compile()

    def clear_faults(self, name: str | None = None) -> int:
        """Remove the named fault, or all faults, and return how many were removed."""
        if name is None:
            count = len(self._faults)
            self._faults.clear()
        else:
            count = 0 if self._faults.pop(name, None) is None else 1
        self._compile()
        return count

    def applies(self, transport: Transport, inbound: bool) -> bool:
        """Return whether any fault affects this traffic. If not, a driver can skip the table."""
        return (transport, inbound) in self._rules

    def blocks(self, transport: Transport, inbound: bool, remote: str) -> bool:
        """Return whether this traffic with `remote` is blocked. Consumes no randomness."""
        rules = self._rules.get((transport, inbound))
        if rules is None:  # Fast path: this is called for every segment.
            return False
        return any(
            (rule.fault.blocked or bool(rule.fault.held)) and rule.matches(remote) for rule in rules
        )

    def holds(self, inbound: bool, remote: str) -> bool:
        """Return whether UDP packets to or from `remote` are being held. Consumes no randomness.

        The driver buffers them and checks again when the faults change.
        """
        for rule in self._rules.get(("udp", inbound), ()):
            if rule.fault.held and rule.matches(remote):
                return True
        return False

    def deliveries(
        self,
        transport: Transport,
        inbound: bool,
        remote: str,
        data: bytes,
        rng: random.Random,
        now: float | None = None,
        timeout: float = RETRANSMISSION_TIMEOUT,
    ) -> tuple[Delivery, ...]:
        """Apply the faults to a packet or TCP write and return zero or more deliveries.

        For TCP, the driver must keep a stream's writes in order regardless of the delays.

        Args:
            transport: `udp` for a datagram, `tcp` for a stream write (or connect, without data).
            inbound: Whether this node receives it.
            remote: IP address of the other side.
            data: The bytes.
            rng: The random generator.
            now: Monotonic time in seconds. Without it, bandwidth limits are ignored.
            timeout: Seconds before a lost TCP segment is first retransmitted.
        """
        deliveries = [Delivery(0.0, data)]
        for rule in self._rules.get((transport, inbound), ()):
            if not rule.matches(remote):
                continue
            if rule.fault.blocked:
                return ()
            if rule.is_only_loss and transport == "udp":  # Fast path, equivalent to `_apply`.
                deliveries = [one for one in deliveries if rng.random() >= rule.fault.loss]
                continue
            line = rule.line(inbound, remote)
            if transport == "tcp":
                deliveries = [
                    _through(rule.fault, line, _delayed(rule.fault, line, one, rng), now)
                    for one in deliveries
                ]
                if rule.fault.transport == "tcp":
                    wait = sum(
                        line.retransmissions(rule.fault.loss, rule.fault.burst, rng, timeout)
                    )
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
        """Index the faults by transport and direction, so that each packet checks only a few."""
        rules: dict[tuple[Transport, bool], list[_Rule]] = {}
        # Reuse unchanged rules, so that their bursts and queues survive changes to other rules.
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


@lru_cache(maxsize=8)  # All nodes on one side of a partition share one set.
def _normalized(hosts: tuple[str, ...]) -> frozenset[str]:
    return frozenset(host_of_ip(ip_of_host(host)) for host in hosts)


class _Rule:
    """A fault prepared for matching, with its normalized host set and its link states."""

    __slots__ = ("_hosts", "_lines", "fault", "is_only_loss")

    def __init__(self, fault: LinkFault) -> None:
        self.fault = fault
        only_loss = LinkFault(fault.hosts, fault.direction, fault.transport, loss=fault.loss)
        self.is_only_loss = fault.loss > 0 and fault == only_loss
        """Whether the fault only drops packets independently, which needs no link state."""
        self._hosts = _normalized(tuple(fault.hosts))
        self._lines: dict[tuple[bool, str], Line] = {}

    def line(self, inbound: bool, remote: str) -> Line:
        """Return the link state for traffic with `remote` in the given direction."""
        is_apart = not self.fault.shared and len(self._lines) < LINES_MAX
        key = (inbound, remote if is_apart or (inbound, remote) in self._lines else "")
        line = self._lines.get(key)
        if line is None:
            line = self._lines[key] = Line()
        return line

    def matches(self, remote: str) -> bool:
        """Return whether the fault applies to traffic with `remote`."""
        return not self._hosts or remote in self._hosts


def _apply(
    fault: LinkFault, line: Line, delivery: Delivery, rng: random.Random, now: float | None
) -> list[Delivery]:
    """Apply one fault to one UDP packet and return the resulting deliveries."""
    # Do not reorder the calls to `rng`: that would change the outcome of every seeded run.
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
    """Apply a bandwidth limit to a TCP write, which is delayed but never dropped."""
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
    if not low <= value <= high:  # Also rejects NaN.
        raise OutOfRange(field, value, low, high)


def check_sides(first: Iterable[str], second: Container[str]) -> None:
    """Raise `UsageError` if a node is on both sides of a partition."""
    for name in first:
        if name in second:
            raise UsageError(f"node {name} cannot be on both sides of a partition")


def partition_faults(
    first: Mapping[str, str], second: Mapping[str, str], *, one_way: bool = False
) -> dict[str, LinkFault]:
    """Return per-node faults that partition two groups. Applying one side's is enough.

    Args:
        first: The IP addresses of one group, by node name.
        second: The same for the other group.
        one_way: Whether to block only traffic from the first group to the second.

    Raises:
        UsageError: If a node is in both groups.
    """
    check_sides(first, second)
    way_out: Direction = "out" if one_way else "both"
    way_in: Direction = "in" if one_way else "both"
    on_first = LinkFault(hosts=tuple(second.values()), direction=way_out, blocked=True)
    on_second = LinkFault(hosts=tuple(first.values()), direction=way_in, blocked=True)
    return dict.fromkeys(first, on_first) | dict.fromkeys(second, on_second)


def carriers_part(fault: LinkFault) -> LinkFault | None:
    """Return the part of a fault that the forwarder must apply, or None if there is none."""
    rest = msgspec.structs.replace(fault, blocked=False, loss=0.0)
    idle = LinkFault(
        hosts=fault.hosts,
        direction=fault.direction,
        transport=fault.transport,
        reorder_delay=fault.reorder_delay,
        shared=fault.shared,
    )
    return None if fault.blocked or rest == idle else rest
