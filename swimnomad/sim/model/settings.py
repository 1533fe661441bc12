"""Writes the settings of a pool, and the rules that follow from them, into its tables.

Every limit and timeout is computed by the protocol core's own functions.
"""

import math
from collections.abc import Iterator, Sequence
from functools import cache, lru_cache, partial
from itertools import groupby
from statistics import fmean
from typing import Literal, NamedTuple

import numpy as np

from swimnomad.base.values import Value
from swimnomad.errors import UsageError
from swimnomad.protocol.serf.config import SerfConfig, UpdateRules
from swimnomad.protocol.swim.broadcasts import retransmit_limit
from swimnomad.protocol.swim.config import SwimConfig
from swimnomad.protocol.swim.pushpull import push_pull_interval
from swimnomad.protocol.swim.suspicion import Suspicion, confirmations_needed
from swimnomad.protocol.wire.compound import HEADER_BYTES, PART_OVERHEAD_BYTES
from swimnomad.protocol.wire.frames import StreamSettings
from swimnomad.sim.model.loops.kinds import ALIVE_MESSAGE
from swimnomad.sim.model.loops.layout import (
    BROADCASTS,
    GOSSIP_TICKER,
    PROBE_TICKER,
    SIZE_CLASSES_MAX,
    Settings,
    Tuning,
)
from swimnomad.sim.model.loops.news import COUNTED_BITS
from swimnomad.sim.model.loops.prefetching import PREFETCH_MEMBERS_MIN
from swimnomad.sim.model.tables import Tables
from swimnomad.sim.model_limits import FEW_CONFIRMATIONS

SWEEPS_PER_PROBE = 4


class MessageSizes(NamedTuple):
    """Size in bytes of each message type. The model only sums these and encodes nothing.

    The defaults assume ten-character names, 64 bytes of metadata and no compression.
    """

    ping: int = 78
    ack: int = 18
    indirect_ping: int = 104
    gossip: tuple[float, ...] = (131, 47, 36, 29)
    """The mean sizes of an alive message, a suspect or dead message, a leave and a join intent."""
    roster: tuple[int, ...] = ()
    """The sizes of the alive messages of a sample of all members; empty if they have the mean."""
    packed: tuple[float, ...] | None = None
    """What each further message of a type adds to a compressed packet; None without compression."""
    compression_overhead: int = 0
    encryption_overhead: int = 0
    record: float = 137.0
    """Size of one member's entry in a push/pull."""
    plain_record: float = 137.0
    """The same before compression."""
    ack_payload: int = 0
    """Bytes to add for each ping that is answered over UDP. As on `sim`, they take no space."""


class JoinRules(NamedTuple):
    """How a product joins; see `Product`."""

    retry: float = 2.0
    ignores_old_events: Literal["always", "while-alone", "never"] = "never"


class _Rules(NamedTuple):
    retransmit_limit: int
    update_limit: int
    push_pull_interval: float
    suspicion_timeouts: tuple[float, ...]


def store_settings(
    tables: Tables, serf: SerfConfig, sizes: MessageSizes, joins: JoinRules, *, has_serf: bool
) -> None:
    """Fill the `Settings` of a pool whose capacity is set."""
    settings, swim, updates = tables.pool.settings, serf.swim, serf.updates or UpdateRules()
    _copy_fields(settings, swim, serf, updates)
    settings.is_safe, settings.has_serf = swim.compat == "safe", has_serf
    words = 1 if confirmations_needed(swim, settings.capacity) <= FEW_CONFIRMATIONS else 2
    settings.accuser_numbers = words * COUNTED_BITS - 1
    settings.is_large = settings.capacity >= PREFETCH_MEMBERS_MIN
    settings.capacities[:] = [swim.broadcasts_max] * len(settings.capacities)
    settings.capacities[BROADCASTS] = swim.membership_broadcasts_max
    settings.join_retry = joins.retry
    settings.ignores_old_events = joins.ignores_old_events == "always"
    settings.ignores_old_events_if_alone = joins.ignores_old_events == "while-alone"
    settings.sweep_interval = (swim.probe_interval or 1.0) / SWEEPS_PER_PROBE
    _store_sizes(settings, swim, sizes)
    _store_size_classes(tables, sizes.roster or [round(sizes.gossip[ALIVE_MESSAGE])])
    settings.update_space = updates.packet_bytes_max
    settings.stream_expansion = updates.stream_expansion(swim)


def _copy_fields(stored: Settings | Tuning, *sources: Value) -> None:
    """Give each field the value that the last of the sources has under its name."""
    for name in type(stored).__annotations__:
        for source in sources:
            if name in source.__struct_fields__:
                setattr(stored, name, getattr(source, name))


def store_tunings(tables: Tables, configs: Sequence[SerfConfig]) -> None:
    """Write a `Tuning` and its `Rules` for each configuration. The tickers follow the first.

    Entries keep their indices if this is called again with further configurations.
    """
    pool, sizes = tables.pool, tables.pool.settings.capacity + 1
    tables.allocate("tunings", len(configs))
    by_size = tables.allocate("rules_by_size", len(configs) * sizes)
    all_rules: list[_Rules] = []
    for number, (tuning, serf) in enumerate(zip(pool.tunings, configs, strict=True)):
        swim = serf.swim
        _copy_fields(tuning, swim, serf)
        tuning.ack_timeout = min(swim.probe_timeout, swim.probe_interval)
        tuning.gossip_interval = swim.gossip_interval if swim.gossip_nodes else 0.0
        tuning.first_size = number * sizes
        rules = _all_rules(swim, (serf.updates or UpdateRules()).multiplier(swim), sizes - 1)
        by_size[[tuning.first_size + size * (size > 1) for size in rules]] = 1
        all_rules += rules.values()
    if len(all_rules) > np.iinfo(by_size.dtype).max:
        raise UsageError("too many combinations of settings for a pool of this size on the model")
    by_size[0] = 0
    by_size.cumsum(out=by_size)
    _store_rules(tables, all_rules)
    pool.settings.fanout_max = max(one.gossip_nodes + one.indirect_checks for one in pool.tunings)
    pool.state.tickers[GOSSIP_TICKER].interval = pool.tunings[0].gossip_interval
    pool.state.tickers[PROBE_TICKER].interval = pool.tunings[0].probe_interval


def _store_sizes(settings: Settings, swim: SwimConfig, sizes: MessageSizes) -> None:
    settings.packet_overhead = sizes.encryption_overhead
    settings.packet_space = swim.packet_bytes_max - HEADER_BYTES - sizes.encryption_overhead
    settings.ping_bytes, settings.indirect_ping_bytes = sizes.ping, sizes.indirect_ping
    settings.ack_bytes, settings.ack_payload = sizes.ack, sizes.ack_payload
    settings.record_bytes, settings.plain_record_bytes = sizes.record, sizes.plain_record
    settings.records_max = _records_max(swim, sizes)
    settings.compression_overhead = sizes.compression_overhead
    for kind, size in enumerate(sizes.gossip):
        settings.message_bytes[kind] = size + PART_OVERHEAD_BYTES
        if sizes.packed is not None:
            settings.savings[kind] = 1 - sizes.packed[kind] / settings.message_bytes[kind]


def _store_size_classes(tables: Tables, sizes: Sequence[int]) -> None:
    """Sort alive messages by size. If there are too many sizes, each class has a range of them."""
    settings, longest = tables.pool.settings, max(sizes)
    width = math.ceil((longest - min(sizes) + 1) / SIZE_CLASSES_MAX)
    if len(set(sizes)) <= SIZE_CLASSES_MAX:
        width = 1
    groups = groupby(sorted(sizes, reverse=True), lambda size: (longest - size) // width)
    classes, counted = [list(group) for _, group in groups], 0
    for stored, its_sizes in zip(settings.size_classes, classes, strict=False):
        counted += len(its_sizes)
        stored.size = round(fmean(its_sizes)) + PART_OVERHEAD_BYTES
        stored.cumulative = counted / len(sizes)
    settings.size_class_count = len(classes)
    tables.allocate("cohorts", settings.capacity * len(classes))


def _records_max(swim: SwimConfig, sizes: MessageSizes) -> int:
    """Return the number of members above which a `StreamReader` refuses a state."""
    limits = StreamSettings()
    records = [swim.nodes_max, limits.total_bytes_max / sizes.plain_record]
    if swim.compression:
        records.append(swim.decompressed_bytes_max / sizes.plain_record)
    if sizes.encryption_overhead:
        records.append(limits.encrypted_bytes_max / sizes.record)
    return int(min(records))


def _store_rules(tables: Tables, all_rules: Sequence[_Rules]) -> None:
    tables.allocate("rules", len(all_rules))
    for stored, rules in zip(tables.pool.rules, all_rules, strict=True):
        stored.retransmit_limit, stored.update_limit, stored.push_pull_interval, timeouts = rules
        stored.confirmations = len(timeouts) - 1
        stored.suspicion_timeouts[: len(timeouts)] = timeouts


@lru_cache(maxsize=8)
def _all_rules(swim: SwimConfig, update_mult: int, capacity: int) -> dict[int, _Rules]:
    """Return the rules of pools up to this size, by the smallest size to which they apply."""
    rules_at = cache(partial(_rules_at, swim, update_mult))

    def changes(low: int, high: int) -> Iterator[int]:
        """Yield the sizes after `low` at which the rules change. They never change back."""
        if rules_at(low) != rules_at(high):
            middle = (low + high) // 2
            yield from (*changes(low, middle), *changes(middle, high)) if middle > low else (high,)

    return {size: rules_at(size) for size in (1, *changes(1, capacity))}


def _rules_at(swim: SwimConfig, update_mult: int, size: int) -> _Rules:
    confirmations = range(confirmations_needed(swim, size) + 1)
    return _Rules(
        max(retransmit_limit(swim.retransmit_mult, size), 1),
        max(retransmit_limit(update_mult, size), 1),
        push_pull_interval(swim.push_pull_interval, size),
        tuple(map(Suspicion(swim, size, None, 0.0).deadline_with, confirmations)),
    )
