"""The description of a fault, which scenarios, the HTTP API and journals share."""

from collections.abc import Container, Iterable, Iterator, Mapping
from functools import lru_cache
from typing import Literal

import msgspec
from msgspec import UNSET, UnsetType

from swimnomad.base.latency import DELAY_MAX, Latency, Seconds, Share
from swimnomad.base.names import host_of_ip, ip_of_host
from swimnomad.base.values import Value
from swimnomad.errors import UsageError, check_range

Transport = Literal["udp", "tcp"]
Direction = Literal["in", "out", "both"]

HOSTS_MAX = 65_536
"""Maximum number of remote hosts in one fault."""
MTU_MIN = 68
"""The smallest MTU that every link must support, in bytes (RFC 791)."""
RATE_MAX = 1e12
HEADER_BYTES_V4 = 28
HEADER_BYTES_V6 = 48
"""Combined size of the IP and UDP headers, in bytes."""
OBSERVER_HEADER = "swimnomad-observer"
"""Marks the requests with which swimnomad watches a cluster. No `ApiFault` applies to them."""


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
            check_range(f"{where}.{field}", getattr(self, field), 0.0, 1.0)


class Bandwidth(Value, frozen=True, forbid_unknown_fields=True):
    """A bandwidth limit of `rate` bytes per second. Excess traffic is queued.

    A UDP packet is dropped if more than `queue_bytes` are already queued. TCP is only delayed.
    """

    rate: float
    queue_bytes: int = 262_144

    def validate(self, where: str = "bandwidth") -> None:
        """Raise `UsageError` if a field is invalid, with `where` as the field's path."""
        check_range(f"{where}.rate", self.rate, 1.0, RATE_MAX)
        check_range(f"{where}.queue_bytes", self.queue_bytes, 0, RATE_MAX)


class ApiFault(Value, frozen=True, forbid_unknown_fields=True):
    """A fault of an agent's HTTP API, for the fraction `rate` of the requests below `path`.

    The response is late by `delay` seconds. With `hang`, it also waits until the fault is removed.
    With `reset` or `status`, the request is not executed: the agent resets the connection, or
    responds with that error status.
    """

    delay: Seconds = 0.0
    hang: bool = False
    reset: bool = False
    status: int = 0
    rate: Share = 1.0
    path: str = "/"

    def problems(self) -> Iterator[tuple[str, str]]:
        """Yield each invalid field, with the reason."""
        if not (self.delay or self.hang or self.reset or self.status):
            yield "delay", "required unless `hang`, `reset` or `status` is given"
        if not 0 <= self.delay <= DELAY_MAX:
            yield "delay", f"expected at most {DELAY_MAX:g} s, got {self.delay:g} s"
        if self.status and not 400 <= self.status <= 599:
            yield "status", f"expected an error status from 400 to 599, got {self.status}"
        if self.status and self.reset:
            yield "status", "cannot be combined with `reset`"
        if not 0 < self.rate <= 1:
            yield "rate", f"must be above 0% and at most 100%, got {100 * self.rate:g}%"
        if not self.path.startswith("/") or "?" in self.path:
            yield "path", "expected the start of a URL's path, such as /v1/agent"


def exceeds_mtu(mtu: int, size: int, host: str) -> bool:
    """Return whether a UDP payload of `size` bytes to `host` exceeds `mtu`. 0 means no limit."""
    return 0 < mtu < size + (HEADER_BYTES_V6 if ":" in host else HEADER_BYTES_V4)


def check_mtu(mtu: int) -> None:
    """Check an MTU.

    Raises:
        UsageError: If it is neither 0 nor a valid MTU.
    """
    if mtu:
        check_range("mtu", mtu, MTU_MIN, 65_575)


class LinkFault(Value, frozen=True, forbid_unknown_fields=True):
    """A fault on the traffic between a node and its peers, from that node's point of view.

    `hosts` lists the remote IP addresses affected; empty means all. `direction` selects received
    traffic (`in`), sent traffic (`out`) or both. `transport` is `udp`, `tcp` or both. Probabilities
    are per packet, from 0 to 1. TCP is affected only by `blocked`, `held`, `latency` and
    `bandwidth`, because the kernel hides the rest. With transport `tcp`, `loss` and `burst` add
    retransmission delays. `bandwidth` works only in the simulator; live agents reject it.

    A fault with `api` affects the node's HTTP API instead, and can have no other field.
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
    api: ApiFault | UnsetType = UNSET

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
            normalized_hosts(tuple(self.hosts))
        except UsageError as error:
            raise UsageError(f"hosts: {error}") from None
        for field in ("loss", "duplicate", "reorder", "corrupt"):
            check_range(field, getattr(self, field), 0.0, 1.0)
        check_range("reorder_delay", self.reorder_delay, 0.0, DELAY_MAX)
        check_mtu(self.mtu)
        for part in (self.latency, self.burst, self.bandwidth):
            if part is not None:
                part.validate()
        if self.api:
            for field, problem in self.api.problems():
                raise UsageError(f"api.{field}: {problem}")
            if self != LinkFault(api=self.api):
                raise UsageError("api: cannot be combined with the fields of a link fault")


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


@lru_cache(maxsize=8)  # All nodes on one side of a partition share one set.
def normalized_hosts(hosts: tuple[str, ...]) -> frozenset[str]:
    """Return IP addresses in the form in which sockets report them."""
    return frozenset(host_of_ip(ip_of_host(host)) for host in hosts)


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
