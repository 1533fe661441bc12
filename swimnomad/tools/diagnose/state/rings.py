"""Rules for products without Raft: their gossip pool and, for dskit, its hash rings."""

from __future__ import annotations

import re
import shlex
from collections import defaultdict
from collections.abc import Iterator, Sequence

from swimnomad.base.names import Address
from swimnomad.base.prose import abbreviated, listed, natural_order, plural
from swimnomad.products.logs.messages import host_of
from swimnomad.products.product import Product
from swimnomad.products.state.views import NodeView, Reading, RingEntry
from swimnomad.tools.diagnose.findings import Finding, Repair, RepairStep
from swimnomad.tools.diagnose.state.raft_cluster import names_of
from swimnomad.tools.diagnose.state.repairs import (
    NOTHING_LOST,
    by_number,
    finding,
    manual,
    start_again,
)

RESTART_TIME = 600.0
"""Seconds for which an instance that was shut down cleanly may be part of a rollout."""
_REPLICA_SUFFIX = re.compile(r"(?:-[0-9a-z]{8,10}-[0-9a-z]{5}|-?\d{1,6})$")


def pools_in(reading: Reading) -> list[list[NodeView]]:
    """Group the nodes whose member lists overlap. The largest pool comes first."""
    pools: list[tuple[set[str], list[NodeView]]] = []
    for view in reading.views:
        if view.members:
            names, views = {member.full_name for member in view.members}, [view]
            for pool in [pool for pool in pools if pool[0] & names]:
                pools.remove(pool)
                names, views = names | pool[0], pool[1] + views
            pools.append((names, views))
    pools.sort(key=lambda pool: (-len(pool[0]), reading.views.index(pool[1][0])))
    return [views for _, views in pools]


def find_separate_pools(product: Product, reading: Reading) -> Iterator[Finding]:
    """Yield each group of running nodes that does not gossip with the largest group."""
    main, *others = pools_in(reading) or [[]]
    for pool in others:
        yield _separate_pool(product, pool, main)


def _separate_pool(product: Product, pool: list[NodeView], main: list[NodeView]) -> Finding:
    hints, names = product.hints, names_of(pool)
    seeds = [str(Address(member.host, member.port)) for member in main[0].alive[:3]]
    text = (
        f"Set {hints.join} to {listed(seeds)}, allow that gossip port in both directions, and"
        " restart."
    )
    configure = tuple(manual(name, text) for name in names)
    repairs = [Repair("they should be one cluster", "Their state is merged.", configure)]
    advice = []
    hosts = {view.host for view in pool}
    entries = [entry for view in main for entry in view.ring_entries or ()]
    if any(host_of(entry.address) in hosts for entry in entries):  # They were one cluster.
        restart = tuple(
            step for name in names for step in (RepairStep(name, "stop"), RepairStep(name, "start"))
        )
        risk = "Nothing is lost if each is stopped gracefully, and keeps its disk."
        repairs = [
            Repair(f"{hints.join} names one of {abbreviated(seeds)}", risk, restart),
            Repair("it names none of them, or the restart does not help", risk, configure),
        ]
        advice = [
            f"{hints.rejoin}, so that this heals by itself.",
            "Do not forget the ring entry of a running instance: that only hides it.",
        ]
    label = product.joining.label_at[0].lstrip("-")
    relabel = f"Give it the same `{label}` as {main[0].name}, and restart it."
    condition = "they should be one cluster, and a log says `unacceptable label`"
    steps = tuple(manual(name, relabel) for name in names)
    repairs.append(Repair(condition, "Their state is merged.", steps))
    advice.append("The API cannot tell why they are apart. Run `swimnomad diagnose` on their logs.")
    evidence = [
        (view.name, f"lists {abbreviated(names_of(view.alive))}") for view in (*pool, *main)
    ]
    summary = (
        f"{abbreviated(names)} {by_number(names, 'is running, but does', 'are running, but do')}"
        f" not gossip with {abbreviated(names_of(main[0].alive))}."
    )
    return finding("isolated", names, summary, evidence, repairs=repairs, advice=advice)


def find_unlisted(product: Product, reading: Reading) -> Iterator[Finding]:
    """Yield each running node that lists its peers, but that some of them do not list."""
    for pool in pools_in(reading):
        for view in pool:
            own = {member.full_name for member in view.alive if member.host == view.host}
            deaf = [peer for peer in pool if own.isdisjoint(m.full_name for m in peer.alive)]
            if not own or not deaf:
                continue
            hints = product.hints
            text = f"Set {hints.advertise} to an address that its peers can reach, and restart it."
            port = f"Allow TCP and UDP on its gossip port, by default {hints.port}, from its peers."
            yield finding(
                "isolated",
                [view.name],
                f"{view.name} lists its peers, but is missing on {abbreviated(names_of(deaf))}.",
                [(view.name, f"advertises {view.host}; was read at {view.url}")]
                + [(peer.name, f"lists {abbreviated(names_of(peer.alive))}") for peer in deaf],
                repairs=[
                    Repair(
                        f"{view.host} is not its address", NOTHING_LOST, (manual(view.name, text),)
                    ),
                    Repair("that is its address", NOTHING_LOST, (manual(view.name, port),)),
                ],
                confidence="medium",
            )


def find_differing_rings(reading: Reading) -> Iterator[Finding]:
    """Yield each ring of which the nodes of one pool have different entries."""
    for pool in pools_in(reading):
        for ring in dict.fromkeys(entry.ring for view in pool for entry in view.ring_entries or ()):
            groups: dict[tuple[str, ...], list[str]] = defaultdict(list)
            for view in pool:
                if ids := _ids([entry for entry in view.ring_entries or () if entry.ring == ring]):
                    groups[tuple(ids)].append(view.name)
            if len(groups) > 1:
                yield _differing_ring(ring, groups)


def _differing_ring(ring: str, groups: dict[tuple[str, ...], list[str]]) -> Finding:
    main, *others = sorted(groups, key=lambda ids: -len(groups[ids]))
    names = [name for ids in others for name in groups[ids]]
    text = (
        f"Give it the ring's `kvstore` `store` and `prefix` of {groups[main][0]}, and restart it."
    )
    steps = tuple(
        manual(name, text) for ids in others if {*ids}.isdisjoint(main) for name in groups[ids]
    )
    repair = Repair("they should share one ring", "Its tokens change, so series move.", steps)
    return finding(
        "split-ring",
        names,
        f"The ring at {ring} differs between {abbreviated(names)} on one side, and"
        f" {abbreviated(groups[main])} on the other.",
        [(name, f"has {abbreviated(ids)}") for ids in (*others, main) for name in groups[ids]],
        repairs=[repair] if steps else [],
        advice=["If their settings agree, updates are being lost. Their logs may say why."],
        confidence="medium",
    )


def find_stale_entries(reading: Reading) -> Iterator[Finding]:
    """Yield the unhealthy ring entries that no separate pool explains."""
    main, *others = pools_in(reading) or [[view for view in reading.views if view.ring_entries]]
    apart = {member.host for pool in others for view in pool for member in view.alive}
    live = {member.host for view in main for member in view.alive}
    # A node that is not updated sees healthy entries as unhealthy, so one healthy sighting counts.
    entries = [(view, entry) for view in main for entry in view.ring_entries or ()]
    healthy = {(entry.ring, entry.id) for _, entry in entries if not entry.is_unhealthy}
    reused = {(entry.ring, entry.address) for _, entry in entries if not entry.is_unhealthy}
    stale, stuck, restarting = {}, {}, {}
    for view, entry in reversed(entries):
        key, host = (entry.ring, entry.id), host_of(entry.address)
        if key in healthy or host in apart:
            continue
        if entry.is_leaving and (entry.age or 0.0) < RESTART_TIME:
            restarting[key] = view, entry
        elif host in live and (entry.ring, entry.address) not in reused:
            stuck[key] = view, entry
        else:
            stale[key] = view, entry
    if stale:
        yield _stale_entries(list(stale.values()))
    for group, state, advice in (
        (stuck, "still gossip", "Read their logs. Do not forget the entry of a running instance."),
        (restarting, "were shut down cleanly", "If this is a rollout, wait. Otherwise start them."),
    ):
        if group:
            ids = _ids([entry for _, entry in group.values()])
            summary = f"The ring has unhealthy instances that {state}: {abbreviated(ids)}."
            evidence = _ring_evidence(list(group.values()))
            yield finding("stale-ring-entry", ids, summary, evidence, advice=[advice])


def _ids(entries: Sequence[RingEntry]) -> list[str]:
    return sorted({entry.id for entry in entries}, key=natural_order)


def _ring_evidence(sightings: Sequence[tuple[NodeView, RingEntry]]) -> list[tuple[str, str]]:
    return [
        (
            view.name,
            f"{entry.ring} has {entry.id} at {entry.address} as unhealthy"
            + ("" if entry.age is None else f"; last heartbeat {entry.age:,.0f} s ago"),
        )
        for view, entry in sightings
    ]


def _stale_entries(sightings: list[tuple[NodeView, RingEntry]]) -> Finding:
    sightings.sort(key=lambda sighting: natural_order(sighting[1].id))
    ids = _ids([entry for _, entry in sightings])
    forget = tuple(
        RepairStep(
            view.name,
            "run",
            command=shlex.join(
                ["curl", "-fsS", "--data-urlencode", f"forget={entry.id}", view.url + entry.ring]
            ),
        )
        for view, entry in sightings
    )
    they = by_number(ids, "it is", "they are")
    risk = "Data that was neither flushed nor replicated is lost."
    return finding(
        "stale-ring-entry",
        ids,
        f"The ring still has {plural(len(ids), 'instance')} that stopped sending heartbeats:"
        f" {abbreviated(ids)}.",
        _ring_evidence(sightings),
        repairs=[
            start_again(ids, f"{they} only stopped, and can return under the same ID"),
            Repair(f"{they} gone for good", risk, forget),
        ],
        advice=[
            "The API cannot tell a killed instance from one that is cut off by the network. Check"
            " that it is not running before you forget it.",
            "Restarting the others does not help, and isolates any whose join addresses are dead.",
        ],
    )


def unregistered(reading: Reading) -> list[str]:
    """Return the members without a ring entry that are named like replicas of those with one."""
    hosts = {host_of(entry.address) for view in reading.views for entry in view.ring_entries or ()}
    members = {member.host: member.name for view in reading.views for member in view.alive}
    kinds = {_REPLICA_SUFFIX.sub("", name) for host, name in members.items() if host in hosts}
    return [
        name
        for host, name in members.items()
        if host not in hosts and _REPLICA_SUFFIX.sub("", name) in kinds
    ]


def find_shared_ids(readings: Sequence[Reading]) -> Iterator[Finding]:
    """Yield each ring ID that two live members have written their addresses to."""
    first, last = (
        {member.host: member.name for view in reading.views for member in view.alive}
        for reading in (readings[0], readings[-1])
    )
    # A killed member stays in the lists for a while, as after a restart at a new address.
    silent = {view.host for view in readings[-1].views if not view.has_answered}
    running = (first.keys() & last.keys()) - silent
    claims: dict[str, dict[str, str]] = defaultdict(dict)
    for view in (view for reading in readings for view in reading.views):
        for entry in view.ring_entries or ():
            if (host := host_of(entry.address)) in running and not entry.is_unhealthy:
                claims[entry.id].setdefault(host, view.name)
    for ring_id, seen_by in claims.items():
        if len(seen_by) < 2:
            continue
        hosts = sorted(seen_by, key=lambda host: (last[host] != ring_id, host))
        text = "Give the instance at {} its own ring `instance_id` (`-ingester.lifecycler.ID` or"
        text += " `-ingester.ring.instance-id`), and restart it."
        steps = tuple(manual(last[host], text.format(host)) for host in hosts[1:])
        condition = f"{last[hosts[0]]} at {hosts[0]} is the original"
        yield finding(
            "shared-ring-id",
            [last[host] for host in hosts],
            f"The instances at {listed(hosts)} share the ring ID {ring_id}, and overwrite each"
            " other's entry.",
            [(seen_by[host], f"had {ring_id} at {host}") for host in hosts],
            repairs=[Repair(condition, NOTHING_LOST, steps)],
            advice=["Forgetting the entry does not help: both write it again."],
        )
