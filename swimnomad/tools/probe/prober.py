"""Run the tests against a live cluster, and record what is observed."""

import random
import socket
from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from typing import Final

import trio
from msgspec.structs import replace

from swimnomad.base.names import Address, address_at, ip_of_host
from swimnomad.errors import UsageError
from swimnomad.live.runtime.nurseries import plain_nursery
from swimnomad.products.catalog import PRODUCTS, product_named
from swimnomad.products.product import Product
from swimnomad.protocol.swim.pushpull import push_pull_interval
from swimnomad.protocol.wire.keyring import Keyring
from swimnomad.protocol.wire.messages import Ping, PushPull
from swimnomad.tools.probe import losses, planning, streams
from swimnomad.tools.probe.pinger import RATE, Pinger, PingPath
from swimnomad.tools.probe.request import ADDRESSES_MAX, ProbeRequest
from swimnomad.tools.probe.survey import (
    KEY_ERRORS,
    NO_ANSWER,
    OTHER_PROTOCOLS,
    PACKET_BYTES,
    ClusterSurvey,
    Pair,
    Reply,
    SurveyedNode,
    View,
    count,
    live_members,
    members_on,
)

_PACKET_BYTES_MIN: Final = 500
"""A payload that fits the smallest MTU in use, 576 bytes."""
_DNS_TIME: Final = 5.0
_CONNECTIONS: Final = 16
_ENTRIES_MAX: Final = 250_000
"""Entries of all lists read in a round: every list of up to 500 members, and a sample beyond."""
_SETTLE: Final = 2.0
"""Seconds for gossip to spread before lists that differ are read again."""
_NACK_WAIT_MIN: Final = 3.0
"""The probe timeout of the WAN profile, the longest default."""
_FOLLOW_UPS: Final = 3
_LOSS_PINGS: Final = 300
"""Further indirect pings in a round with a lost packet, to find where the loss is."""
_ROUND_MIN, _ROUND_MAX = 5.0, 30.0
"""Seconds between rounds. Members exchange their lists every 30 s themselves."""
_WATCH_INTERVAL: Final = 0.5
"""Seconds between the pings that watch a member for stalls."""

Progress = Callable[[str], None]


async def survey_cluster(request: ProbeRequest, progress: Progress) -> ClusterSurvey:
    """Test the given addresses, their members and the links between those."""
    async with plain_nursery():  # Ctrl-C must not arrive inside an exception group.
        return await _Prober(request, progress).run()


async def _for_each[T](test: Callable[[T], Awaitable[object]], items: Iterable[T]) -> None:
    async with trio.open_nursery() as nursery:
        for item in items:
            nursery.start_soon(test, item)


def guess_product(port: int, role: str = "") -> Product:
    """Return the product with this Serf role, or else with this port, or else plain memberlist."""
    with_role = [product for product in PRODUCTS if role in product.joining.roles]
    if with_role:
        at_port = (product for product in with_role if product.joining.port == port)
        return next(at_port, with_role[0])
    library = product_named("memberlist")
    if port != library.joining.port:
        for product in PRODUCTS:
            if port == product.joining.port or port in product.hints.other_ports:
                return product
    return library


async def _resolve(given: Address) -> list[SurveyedNode]:
    """Return a node for each IP address of a host, or a single excluded one if it has none."""
    problem, hosts = f"no reply within {_DNS_TIME:g} s", []
    try:
        with trio.move_on_after(_DNS_TIME):
            rows = await trio.socket.getaddrinfo(*given, type=socket.SOCK_STREAM)
            hosts = [str(row[4][0]).partition("%")[0] for row in rows]
    except OSError as error:
        problem = error.strerror or str(error)
    nodes = [SurveyedNode(address_at(ip_of_host(host), given.port)) for host in hosts]
    for node in nodes:
        if kind := planning.why_forbidden(node.address, allows_loopback=True):
            node.excluded, node.reply = kind, Reply("forbidden", kind)
    return nodes or [SurveyedNode(given, excluded=problem, reply=Reply("unresolved", problem))]


def _renamed(view: View, names: Mapping[str, str]) -> View:
    """Return a member list with other names. Of two entries for one node, the live one is kept."""
    entries = sorted(view.items(), key=lambda item: item[1].is_live) if names else view.items()
    renamed = {}
    for name, entry in entries:
        short, dot, region = name.partition(".")
        renamed[names.get(entry.address.host) or names.get(short, short) + dot + region] = entry
    return renamed


class _Prober:
    def __init__(self, request: ProbeRequest, progress: Progress) -> None:
        self._request, self._progress = request, progress
        self._survey = ClusterSurvey(request.product or guess_product(request.addresses[0].port))
        self._keyring = Keyring(request.keys, next(iter(request.keys), None))
        self._pinger = Pinger(self._survey, self._keyring, request.label)
        self._connections = trio.CapacityLimiter(_CONNECTIONS)
        self._rng = random.Random()
        self._listed_at = 0.0
        self._is_done = False

    async def run(self) -> ClusterSurvey:
        survey, request, pinger = self._survey, self._request, self._pinger
        survey.start = pinger.now()
        self._progress("contacting the given addresses")
        await self._resolve_all()
        seeds = [seed for seed in survey.seeds if not seed.excluded]
        await _for_each(self._greet, seeds)
        seeds.sort(key=lambda seed: not seed.view)
        for seed in seeds:
            if seed.reply and seed.tcp == "unsupported" and not seeds[0].view:
                raise UsageError(f"cannot read the list of {seed.address}: {seed.reply.detail}")
        if seeds:
            if request.product is None and seeds[0].reply and not survey.is_tcp:
                survey.product = guess_product(seeds[0].address.port, seeds[0].reply.role)
            values = survey.product.values(request.settings, request.profile)
            pinger.nack_wait = max(float(str(values["probe_timeout"])), _NACK_WAIT_MIN) + 1
            try:
                async with pinger.listening(seeds[0].address, request.reply_port):
                    await self._rounds()
            except* KeyboardInterrupt:
                if not survey.is_watched:
                    raise
                survey.is_interrupted = True
        survey.end = pinger.now()
        return survey

    async def _resolve_all(self) -> None:
        resolved: dict[Address, list[SurveyedNode]] = {}

        async def resolve(given: Address) -> None:
            resolved[given] = await _resolve(given)

        await _for_each(resolve, self._request.addresses)
        seeds: dict[Address, SurveyedNode] = {}
        for given in self._request.addresses:
            for node in resolved[given][:ADDRESSES_MAX]:
                node.given = given.host
                seeds.setdefault(node.address, node)
        self._survey.seeds = list(seeds.values())

    async def _ask(
        self,
        address: Address,
        message: PushPull | Ping,
        label: str | None = None,
        *,
        tries_dskit: bool = False,
    ) -> Reply:
        label = self._request.label if label is None else label
        is_dskit = tries_dskit or self._survey.product.dskit
        async with self._connections:
            await self._pinger.wait_turn(address)
            reply = await streams.ask(address, message, self._keyring, label, is_dskit=is_dskit)
        return replace(reply, view=_renamed(reply.view, self._request.names))

    async def _read(self, node: SurveyedNode, *, wants_list: bool = True) -> None:
        """Test a node over TCP, and find out why if it rejects us."""
        reply = await self._ask(node.address, streams.EMPTY_STATE if wants_list else Ping(1, ""))
        if self._request.label and reply.kind in ("closed", "wrong-key"):
            plain = await self._ask(node.address, Ping(1, ""), label="")
            if plain.kind == "ok" or (reply.kind == "closed" and plain.kind in KEY_ERRORS):
                reply = Reply("unlabelled")
        node.earlier, node.reply = node.view, reply

    async def _greet(self, seed: SurveyedNode) -> None:
        """Read the list at a given address, or else find out what answers there."""
        await self._read(seed)
        if Address(seed.given, seed.address.port) in self._request.without_port:
            await self._find_port(seed)
        if seed.tcp == "timeout":
            await self._read(seed)
        if seed.tcp == "closed" and self._request.product is None:
            reply = await self._ask(seed.address, streams.EMPTY_STATE, tries_dskit=True)
            if reply.view or reply.kind in ("slow", "unsupported"):
                self._survey.product, seed.reply = product_named("dskit"), reply
        if seed.tcp in ("closed", "silent", "unknown"):
            if kind := await streams.identify(seed.address, self._survey.product.joining.rpc_byte):
                seed.reply = Reply(kind)
            elif seed.tcp == "silent":
                await self._read(seed)

    async def _find_port(self, seed: SurveyedNode) -> None:
        """If the default port is closed, take that of the first product whose port is open."""
        default, default_reply = seed.address, seed.reply
        for port in dict.fromkeys(product.joining.port for product in PRODUCTS):
            if seed.tcp == "refused" and port != default.port:
                seed.address = Address(seed.address.host, port)
                await self._read(seed)
        if seed.tcp in NO_ANSWER:
            seed.address, seed.reply = default, default_reply
        self._survey.guessed_ports.add(seed.address.port)

    def _contacted(self) -> list[SurveyedNode]:
        """Return the nodes to test. A port that belongs to another protocol is left alone."""
        others = self._survey.product.hints.other_ports
        return [
            node
            for node in self._survey.nodes
            if not node.excluded and node.tcp not in OTHER_PROTOCOLS
            if node.name or node.view or node.address.port not in others
        ]

    async def _round(self) -> None:
        survey = self._survey
        # To send its list, a member encodes its state, so spare those of a large cluster.
        size = len(survey.members)
        interval = push_pull_interval(_ROUND_MAX, size) if size > planning.ALL_PAIRS_MAX else 0.0
        if is_due := self._pinger.now() >= self._listed_at + interval:
            self._listed_at = self._pinger.now()
        if survey.rounds and is_due:
            await _for_each(self._read, [node for node in self._contacted() if node.given])
        survey.rounds += 1
        planning.update_members(survey, self._request)
        self._progress("reading member lists")
        peers = [node for node in self._contacted() if not node.given]
        listing = set(self._rng.sample(peers, min(len(peers), _ENTRIES_MAX // (len(peers) + 1))))
        if is_due:
            await _for_each(lambda node: self._read(node, wants_list=node in listing), peers)
        self._progress("pinging members")
        # If no reply can get back, each ping blocks a dskit writer. So try a few members first.
        nodes = sorted(self._contacted(), key=lambda node: node.tcp != "ok")
        few = nodes[:_FOLLOW_UPS] if survey.is_tcp else nodes
        await _for_each(self._ping, few)
        if any(map(survey.answers, few)):
            await _for_each(self._ping, nodes[len(few) :])
        self._progress("testing links")
        async with trio.open_nursery() as nursery:
            nursery.start_soon(self._test_links)
            if survey.rounds == 1 and not survey.is_tcp:
                await _for_each(self._find_largest, filter(survey.answers, self._contacted()))
        self._progress("confirming")
        await self._confirm(listing, is_due=is_due)
        if survey.rounds == 1:
            await self._find_misplaced()

    async def _ping(self, node: SurveyedNode) -> None:
        # A member logs an error for each packet that it rejects.
        is_futile = node.is_replaced or node.tcp in (*KEY_ERRORS, "unlabelled")
        if self._survey.is_tcp:
            is_futile |= node.tcp not in ("ok", "silent")
        if not is_futile:
            pace = self._survey.pace
            await self._pinger.test([PingPath(node, node.pings)], pace.first, pace.tries)

    async def _find_largest(self, node: SurveyedNode) -> None:
        """Find the largest packet that reaches a node, up to the size of a full gossip packet."""
        full = PingPath(node, [], size=PACKET_BYTES)
        await self._pinger.test([full], 1, self._survey.pace.tries)
        if count(full.attempts, "ack"):
            node.largest = PACKET_BYTES
            return
        # A lost packet costs a timeout, so try many sizes at once instead of bisecting.
        low, high = _PACKET_BYTES_MIN, PACKET_BYTES
        for step in (100, 10, 1):
            paths = [PingPath(node, [], size=size) for size in range(low, high + 1, step)]
            await self._pinger.test(paths, 2)
            passed = [path.size for path in paths if count(path.attempts, "ack")]
            if not passed:
                return
            low, high = max(passed), min(max(passed) + step, PACKET_BYTES)
        node.largest = low

    async def _test_links(self) -> None:
        survey, pace = self._survey, self._survey.pace
        start, pairs = self._pinger.now(), planning.first_pairs(survey, self._rng)
        first = pace.first if len(survey.members) <= planning.ALL_PAIRS_MAX else min(pace.first, 2)
        await self._test_pairs(pairs, first, pace.tries)
        for _ in range(_FOLLOW_UPS):
            again = self._undecided(pairs) if survey.is_tcp else []
            new = planning.follow_up_pairs(survey, self._rng)
            await self._test_pairs([*again, *new], 1, pace.tries)
        states = survey.link_states()
        working = [pair for pair in pairs if states.get(pair)]
        tested = (survey.links.get(way, ()) for pair in working for way in (pair, pair[::-1]))
        if any(ping.outcome == "nack" and ping.time >= start for pings in tested for ping in pings):
            more = min(_LOSS_PINGS // (2 * len(working)), pace.tries - 1)
            await self._test_pairs(working, more, 0)

    def _undecided(self, pairs: Sequence[Pair]) -> list[Pair]:
        """Return the pairs with too few replies, since congested members also drop nacks."""
        survey = self._survey
        states = replace(survey, links=losses.relevant_links(survey, {})).link_states()
        return [pair for pair in pairs if pair not in states]

    async def _test_pairs(self, pairs: Sequence[Pair], first: int, tries: int) -> None:
        members, links = self._survey.members, self._survey.links

        async def test(pair: Pair) -> None:
            paths = [
                PingPath(members[source], links.setdefault((source, target), []), members[target])
                for source, target in (pair, pair[::-1])
                if self._survey.answers(members[source])
            ]
            await self._pinger.test(paths, first, tries)

        await _for_each(test, pairs)

    async def _read_again(self, node: SurveyedNode, *, wants_list: bool) -> None:
        """Read a node that has answered before. One lost connection then proves nothing."""
        before = node.reply
        await self._read(node, wants_list=wants_list)
        if not node.view and self._survey.answers(node):
            node.earlier, node.reply = {}, before

    async def _confirm(self, listing: set[SurveyedNode], *, is_due: bool) -> None:
        """Repeat what failed, and read lists that differ again, to rule out passing effects."""
        survey, nodes = self._survey, self._contacted()
        cut = members_on(survey.link_states(), working=False)
        do_differ = len({frozenset(live_members(node.view)) for node in nodes if node.view}) > 1

        async def read(node: SurveyedNode) -> None:
            is_failed = node.tcp in NO_ANSWER or (node.name and node.tcp in ("closed", "unknown"))
            if node.view and do_differ:
                await trio.sleep(_SETTLE)
            wants_list = bool(node.given) or node in listing
            if is_failed:
                await self._read(node, wants_list=wants_list)
            elif node.view and (do_differ or node.name in cut):
                await self._read_again(node, wants_list=wants_list)

        async with trio.open_nursery() as nursery:
            due = [node for node in nodes if is_due or node.name in cut]
            nursery.start_soon(_for_each, read, due)
            if survey.links:
                doubted = (node for node in nodes if node.name in cut or not survey.answers(node))
                await _for_each(self._ping, [node for node in doubted if node.name])

    async def _find_misplaced(self) -> None:
        """Check whether a given address belongs to a member that advertises another one."""
        survey = self._survey
        working = members_on(survey.link_states(), working=True)
        for seed in (seed for seed in survey.seeds if seed.is_alias and not survey.is_out_of_reach):
            lost = [
                node
                for node in survey.members.values()
                if node.name in seed.view and node.name not in working
                if node.is_forbidden or node.tcp in NO_ANSWER
                if not survey.answers(node)
            ]
            # A member logs a warning for each ping with another's name.
            for node in lost[:_FOLLOW_UPS]:
                name = seed.view[node.name].wire_name
                if (await self._ask(seed.address, Ping(1, name))).kind == "ok":
                    node.found_at = seed.address
                    break

    async def _rounds(self) -> None:
        """Run rounds for the requested time, and meanwhile watch the members for stalls."""
        survey, pinger = self._survey, self._pinger
        end = survey.start + self._request.duration
        interval = min(max(self._request.duration / 10, _ROUND_MIN), _ROUND_MAX)

        async with trio.open_nursery() as nursery:
            nursery.start_soon(self._watch, nursery)
            await self._round()
            survey.is_watched = end > survey.start and any(map(survey.answers, survey.nodes))
            while survey.is_watched and (left := end - pinger.now()) > 0:
                self._progress(f"round {survey.rounds}, watching for stalls")
                await trio.sleep(min(interval, left))
                await self._round()
            self._is_done = True

    async def _watch(self, nursery: trio.Nursery) -> None:
        """Ping the members that have answered, until the last round is done."""
        survey, busy = self._survey, set[SurveyedNode]()
        interval = 2 * _WATCH_INTERVAL if survey.is_tcp else _WATCH_INTERVAL

        async def ping(node: SurveyedNode) -> None:
            busy.add(node)
            await self._pinger.test([PingPath(node, node.pings)], 1)
            busy.discard(node)

        while not self._is_done:
            nodes = [node for node in self._contacted() if node.pings and not node.is_replaced]
            if not survey.is_watched and (survey.is_tcp or len(nodes) > planning.ALL_PAIRS_MAX):
                missed = {pair[1] for pair, pings in survey.links.items() if count(pings, "nack")}
                nodes = [node for node in nodes if node.name in missed]
            for node in nodes:
                if count(node.pings, "ack") and not (survey.is_tcp and node in busy):
                    nursery.start_soon(ping, node)
            # Leave half of the rate to the rounds.
            await trio.sleep(max(interval, 2 * len(nodes) / RATE))
