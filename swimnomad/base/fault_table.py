"""Applies link faults to traffic, in the simulator and in live agents.

A `FaultTable` sits between a node and the network. For every UDP packet and TCP write, it decides
whether the data is delivered, delayed, duplicated, corrupted or dropped. It uses only the random
generator it is given and never reads a clock. A disabled fault consumes no randomness, so adding a
new kind of fault does not change seeded runs that do not use it.
"""

import random
from collections.abc import Iterator

from swimnomad.base.faults import (
    ApiFault,
    Bandwidth,
    Burst,
    LinkFault,
    Transport,
    exceeds_mtu,
    normalized_hosts,
)
from swimnomad.base.latency import DELAY_MAX, Latency
from swimnomad.base.values import Value
from swimnomad.errors import UsageError

FAULTS_MAX = 1024
"""Maximum number of faults in one table."""
NAME_LENGTH_MAX = 128
"""Maximum length of a fault name, in characters."""
LINES_MAX = 65_536
"""Maximum number of per-host link states in a fault. Additional hosts share one state."""
RETRANSMISSION_TIMEOUT = 0.2
"""TCP's initial retransmission timeout in seconds (Linux's minimum). Doubles on each loss."""
LOSSES_IN_A_ROW_MAX = 5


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

    def link_faults(self) -> list[LinkFault]:
        """Return the active faults, without those of the HTTP API."""
        return [rule.fault for rule in self._known.values()]

    def api_faults(self, path: str, rng: random.Random) -> dict[str, ApiFault]:
        """Return the faults that hit one request for a path, by name."""
        return {
            name: api
            for name, fault in self._faults.items()
            if (api := fault.api) and path.startswith(api.path) and rng.random() < api.rate
        }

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
            if not fault.api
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
    """A fault prepared for matching, with its normalized host set and its link states."""

    __slots__ = ("_hosts", "_lines", "fault", "is_only_loss")

    def __init__(self, fault: LinkFault) -> None:
        self.fault = fault
        only_loss = LinkFault(fault.hosts, fault.direction, fault.transport, loss=fault.loss)
        self.is_only_loss = fault.loss > 0 and fault == only_loss
        """Whether the fault only drops packets independently, which needs no link state."""
        self._hosts = normalized_hosts(tuple(fault.hosts))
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
