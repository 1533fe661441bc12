"""Asks the nodes of a cluster in parallel, and finds further nodes in their answers."""

import re
import time
from collections.abc import Awaitable, Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from enum import IntEnum
from http import HTTPStatus
from urllib.parse import quote

import httpx
import msgspec
import trio
from msgspec.structs import replace

from swimnomad.base.prose import natural_order
from swimnomad.base.texts import printable
from swimnomad.clusters.state.access import Access, NoReply, Tunnels, checked_url, why_not_contacted
from swimnomad.clusters.state.detection import detect_product
from swimnomad.clusters.state.typed_addresses import api_roots
from swimnomad.errors import ClusterRefusal, UsageError
from swimnomad.live.runtime.nurseries import run_for_each
from swimnomad.products.logs.messages import host_of
from swimnomad.products.product import Product
from swimnomad.products.state.api import Forwarded, Reply
from swimnomad.products.state.views import Gap, NodeView, Reading

INTERVAL = 1.0
"""Seconds from the start of one reading to that of the next."""
ROUNDS_MAX = 4
"""Maximum number of discovery rounds in one reading."""
_DENIAL = re.compile(rb"Permission denied|ACL (?:token )?not found")


class Interest(IntEnum):
    """Why a node is asked. The most important reason comes first."""

    GIVEN = 0
    SERVER = 1
    TROUBLED = 2
    """A member that has failed, a client that is down, or a ring entry without a live member."""
    SAMPLE = 3
    SEED = 4
    """A join address of a server without a Raft configuration, which knows no other peers."""
    FORMER = 5
    """A member that has left, or a join address. It may be running, but need not."""


NODES_MAX = {
    Interest.SERVER: 50,
    Interest.TROUBLED: 20,
    Interest.SAMPLE: 10,
    Interest.SEED: 20,
    Interest.FORMER: 20,
}
"""How many discovered nodes are asked for each reason."""


@dataclass(frozen=True)
class _Lead:
    """A node to query, with the name and pool that its peers report."""

    interest: Interest
    host: str
    name: str = ""
    pool: str = ""
    refusal: str = ""
    """Why it must not be contacted."""

    @property
    def rank(self) -> tuple[Interest, bool]:
        """The sort key of several leads to one host, of which the first is used."""
        return self.interest, not self.name


async def open_reader(
    addresses: Sequence[str], product: Product | None = None, *, trusts_members: bool = False
) -> StateReader:
    """Return a reader for the cluster at the user's addresses; see `api_roots`.

    Raises:
        UsageError: If an address is invalid, or the product has no API.
        ClusterRefusal: If the product is not given, and cannot be detected.
    """
    if product is not None and product.api is None:
        raise UsageError(f"{product.title} has no HTTP API that swimnomad can read")
    urls = dict.fromkeys([await checked_url(root) for root in api_roots(addresses)], "")
    product = product or await detect_product(list(urls))
    return StateReader(product, urls, finds_others=True, trusts_members=trusts_members)


def require_answer(reading: Reading) -> None:
    """Raise `ClusterRefusal` if no node has answered."""
    if not any(view.has_answered for view in reading.views):
        reasons = "; ".join(f"{view.url}: {view.problem}" for view in reading.views)
        raise ClusterRefusal(printable(f"cannot read {reasons}"))


class StateReader:
    """Reads all servers of a cluster, and a bounded sample of its other nodes.

    Args:
        product: The product, which must have an API.
        given: The addresses to start from, each with a name for its node, or an empty string.
        finds_others: Whether to ask the nodes that those name, with the same scheme and port.
        trusts_members: Whether to send secrets to all of them.
        tunnels: Port-forwards to the nodes. Their targets replace `given` at each reading.

    Attributes:
        container_hosts: The value of that field in the view from each URL.
    """

    def __init__(
        self,
        product: Product,
        given: Mapping[str, str],
        *,
        finds_others: bool,
        trusts_members: bool = False,
        tunnels: Tunnels | None = None,
    ) -> None:
        assert product.api is not None
        self.product, self._api = product, product.api
        self._access = Access(product, given, trusts_members=trusts_members, tunnels=tunnels)
        self._finds_others, self._tunnels = finds_others, tunnels
        self.container_hosts: dict[str, tuple[str, ...]] = {}
        self._leads = _given_leads(given)
        self._absent: set[str] = set()
        """The former members that were not found, and are not waited for again."""
        self._is_behind_proxy = False
        """Whether a given address has answered, but is not that of a member."""

    def url_of(self, name: str) -> str | None:
        """Return the given address of the node that its place knows by this name."""
        given = (url for url, lead in self._leads.items() if lead.interest is Interest.GIVEN)
        return next((url for url in given if self._leads[url].name == name), None)

    def given_name(self, url: str) -> str:
        """Return the name by which its place knows the node at an address, or "" if none does."""
        lead = self._leads.get(url)
        return lead.name if lead and lead.interest is Interest.GIVEN else ""

    def requests_to(self, view: NodeView) -> NodeRequests:
        """Return an object for further requests to a node that has answered."""
        return NodeRequests(self._access, self.product, view.url, view.pool, has_replied=True)

    async def watch(
        self,
        is_enough: Callable[[Sequence[Reading]], bool],
        after_reading: Callable[[Sequence[Reading]], Awaitable[None]] | None = None,
    ) -> list[Reading]:
        """Read the cluster at regular intervals until the readings so far are enough.

        `after_reading` is called before `is_enough`, and may send further requests.
        """
        readings: list[Reading] = []
        while True:
            began = trio.current_time()
            readings.append(await self.read())
            if len(readings) > 2:  # The lists of a large cluster would add up to gigabytes.
                views = tuple(
                    replace(view, members=None, clients=None, catalog=None)
                    for view in readings[-2].views
                )
                readings[-2] = replace(readings[-2], views=views)
            if after_reading is not None:
                await after_reading(readings)
            if is_enough(readings):
                return readings
            await trio.sleep_until(began + INTERVAL)

    async def read(self) -> Reading:
        """Ask every known node once, and then the nodes that they name."""
        if self._tunnels is not None:
            self._leads = _given_leads(await self._tunnels.targets())
        began, views = time.time(), dict[str, NodeView]()

        async def read_node(url: str) -> None:
            view = await self._read_on_any_port(url)
            views[view.url] = view

        async def read_cluster(view: NodeView) -> None:
            views[view.url] = await self._read_cluster(view)

        has_read_cluster = self._api.read_cluster is None
        for _ in range(ROUNDS_MAX + 1):
            if pending := [url for url in self._leads if url not in {*views, *self._absent}]:
                await run_for_each(read_node, pending)
            elif not has_read_cluster:
                has_read_cluster = True
                await run_for_each(read_cluster, _representatives(self._relevant(views)))
            else:
                break
            if self._finds_others:
                self._follow_leads(self._relevant(views))
        return Reading(began, tuple(self._relevant(views)))

    async def _read_on_any_port(self, url: str) -> NodeView:
        """Also try a silent member on the product's port: the user's may be a load balancer's."""
        lead, port = self._leads[url], self.product.hints.http_port
        view = await self._read_node(url, lead)
        if (
            view.contact == "silent"
            and lead.name
            and Interest.GIVEN < lead.interest < Interest.SEED
        ):
            usual = str(httpx.URL(url).copy_with(port=port))
            if usual not in self._leads and self._is_behind_proxy:
                other = await self._read_node(usual, lead)
                if other.members and other.name == lead.name:
                    self._leads[usual] = self._leads.pop(url)
                    return other
        if not _is_expected(view, lead):
            self._absent.add(url)
        if lead.interest is Interest.GIVEN and view.members:
            self._is_behind_proxy |= all(member.host != lead.host for member in view.members)
        return view

    async def _read_node(self, url: str, lead: _Lead) -> NodeView:
        requests = NodeRequests(self._access, self.product, url, lead.pool)
        try:
            if lead.refusal:
                raise NoReply("skipped", f"not contacted, since {lead.refusal}")
            view = replace(await self._api.read_node(requests), gaps=tuple(requests.gaps))
        except NoReply as error:
            if error.contact == "answered":
                view = NodeView(gaps=(Gap("", str(error)),))
            else:
                view = NodeView(contact=error.contact, problem=str(error))
        host = view.host or lead.host
        own = [member.name for member in view.members or () if member.host == host]
        name = view.name or (own[0] if len(own) == 1 else "") or lead.name
        # Without an answer, several addresses on one host differ only in their ports.
        is_shared = sum(other.host == host for other in self._leads.values()) > 1
        name = name or (httpx.URL(url).netloc.decode() if is_shared else host)
        view = replace(view, url=url, name=name, host=host, pool=view.pool or lead.pool)
        view = replace(view, container_hosts=self.container_hosts.get(url, ()))
        return replace(view, is_discovered=lead.interest is not Interest.GIVEN)

    async def _read_cluster(self, view: NodeView) -> NodeView:
        assert self._api.read_cluster is not None
        requests = self.requests_to(view)
        view = await self._api.read_cluster(requests, view)
        return replace(view, gaps=(*view.gaps, *requests.gaps))

    def _relevant(self, views: Mapping[str, NodeView]) -> list[NodeView]:
        """Return one view for each node, with the user's addresses first."""
        distinct: dict[tuple[str, ...], NodeView] = {}
        for url in self._leads:
            if (view := views.get(url)) and url not in self._absent:
                # A node with several addresses must not look like two servers with one ID.
                distinct.setdefault((view.id or url, view.host, view.raft_address), view)
        given: list[NodeView] = []
        others: list[NodeView] = []
        for view in distinct.values():
            (given if self._leads[view.url].interest is Interest.GIVEN else others).append(view)
        # A node that the user reaches through a tunnel may be silent at its own address.
        hosts = {view.host for view in given if view.has_answered}
        others = [view for view in others if view.host not in hosts]
        if not any(view.peers == () for view in distinct.values()):
            others = [view for view in others if not self._is_silent_seed(view)]
        return given + sorted(others, key=lambda view: natural_order(view.name))

    def _is_silent_seed(self, view: NodeView) -> bool:
        return view.contact == "silent" and self._leads[view.url].interest is Interest.SEED

    def _follow_leads(self, views: Sequence[NodeView]) -> None:
        """Add the nodes that the views name, within the limits."""
        covered = {view.host for view in views}
        found: dict[str, tuple[_Lead, NodeView]] = {}
        for view in views:
            for lead in _leads_in(view):
                known = found.get(lead.host)
                if lead.host not in covered and (not known or lead.rank < known[0].rank):
                    found[lead.host] = lead, view
        for interest, limit in NODES_MAX.items():
            room = limit - sum(lead.interest is interest for lead in self._leads.values())
            candidates = [pair for pair in found.values() if pair[0].interest is interest]
            for lead, view in _spread(candidates, room):
                self._add(lead, view.url)

    def _add(self, lead: _Lead, announcer: str) -> None:
        if refusal := why_not_contacted(lead.host, announcer):
            if lead.interest < Interest.SEED:
                self._leads[lead.host] = _Lead(
                    lead.interest, lead.host, lead.name, lead.pool, refusal
                )
            return
        url = str(httpx.URL(announcer).copy_with(host=lead.host))
        if url not in self._leads or lead.rank < self._leads[url].rank:
            self._leads[url] = lead
            self._absent.discard(url)


def _given_leads(names: Mapping[str, str]) -> dict[str, _Lead]:
    return {url: _Lead(Interest.GIVEN, httpx.URL(url).host, name) for url, name in names.items()}


def _is_expected(view: NodeView, lead: _Lead) -> bool:
    """Return whether a view belongs in the reading. A former member's address may be reused."""
    if lead.interest < Interest.SEED:
        return True
    if not view.has_answered:
        return lead.interest is Interest.SEED or (view.contact == "hung" and bool(lead.name))
    is_readable = view.raft is not None or view.members is not None
    return is_readable and lead.name in ("", view.name) and lead.pool == view.pool


def _representatives(views: Iterable[NodeView]) -> list[NodeView]:
    """Choose one node for each leader: the leader itself, or else a server, or else any."""
    answered = [view for view in views if view.has_answered]
    servers = [view for view in answered if view.peers is not None]
    chosen: dict[tuple[str, str | None], NodeView] = {}
    for view in servers or [view for view in answered if view.members]:
        if (view.pool, view.leader) not in chosen or (view.raft and view.raft.is_leader):
            chosen[view.pool, view.leader] = view
    return list(chosen.values())


def _leads_in(view: NodeView) -> Iterator[_Lead]:
    """Yield the nodes of its own datacenter or region that a node names."""
    names = {member.host: member.name for member in view.members or ()}
    yield from _member_leads(view)
    yield from _address_leads(view, names)
    for client in view.clients or ():
        interest = Interest.TROUBLED if client.is_down else Interest.SAMPLE
        yield _Lead(interest, client.host, client.name, view.pool)
    listed = {*names, *names.values()}
    for entry in view.ring_entries or ():
        if entry.is_unhealthy or (listed and listed.isdisjoint((entry.id, host_of(entry.address)))):
            yield _Lead(Interest.TROUBLED, host_of(entry.address), entry.id)


def _member_leads(view: NodeView) -> Iterator[_Lead]:
    for member in view.members or ():
        if member.pool != view.pool and member.pool and view.pool:
            continue
        if member.status in ("left", "leaving"):
            interest = Interest.FORMER
        elif member.raft_address:
            interest = Interest.SERVER
        else:
            interest = Interest.TROUBLED if member.status == "failed" else Interest.SAMPLE
        yield _Lead(interest, member.host, member.name, member.pool)


def _address_leads(view: NodeView, names: Mapping[str, str]) -> Iterator[_Lead]:
    """Yield the addresses in a node's configuration. `names` has those of its members by host."""
    pool = view.pool
    # A server may use another interface for Raft than for gossip.
    live = {member.raft_address for member in view.alive}
    for host in (host_of(peer.address) for peer in view.peers or () if peer.address not in live):
        yield _Lead(Interest.SERVER, host, names.get(host, ""), pool)
    for host in map(host_of, view.known_servers or ()):
        yield _Lead(Interest.FORMER, host, "", pool)
    for host in map(host_of, view.join):
        interest = Interest.SEED if view.peers == () else Interest.FORMER
        yield _Lead(interest, host, names.get(host, ""), pool)


def _spread[T](items: Sequence[T], count: int) -> Sequence[T]:
    """Return at most `count` items, evenly spaced."""
    if len(items) <= count:
        return items
    return [items[index * len(items) // count] for index in range(count)]


class NodeRequests:
    """The `Requests` to one node. Only the first can raise `NoReply`; later ones leave a gap."""

    def __init__(
        self, access: Access, product: Product, url: str, pool: str, *, has_replied: bool = False
    ) -> None:
        assert product.api is not None
        self._access, self._api = access, product.api
        self._url, self._pool, self._has_replied = url, pool, has_replied
        self._is_stalled = False
        self.gaps: list[Gap] = []

    async def get[T](self, path: str, kind: type[T], *, is_optional: bool = False) -> T | None:
        if (reply := await self.get_reply(path)) is None:
            return None
        return self.decode(path, reply, kind, is_optional=is_optional)

    async def get_reply(self, path: str) -> Reply | None:
        if self._is_stalled:
            return None
        try:
            reply = await self._access.get(self._url, path, self._pool)
        except NoReply as error:
            if not self._has_replied:
                raise
            self._is_stalled = error.contact != "answered"
            self.note_gap(path, "no reply" if self._is_stalled else str(error))
            return None
        self._has_replied = True
        return reply

    def decode[T](
        self, path: str, reply: Reply, kind: type[T], *, is_optional: bool = False
    ) -> T | None:
        status, body, headers = reply
        if headers.get(self._api.filtered_header) == "true":
            self.note_gap(path, "the ACLs hide nodes", is_denied=True)
            return None
        is_denied = status in (HTTPStatus.UNAUTHORIZED, HTTPStatus.FORBIDDEN)
        problem = f"status {status} {self._access.excerpt(body)}".rstrip()
        if target := self._access.redirect_target(reply):
            problem = f"status {status}, a redirect to {target}"
        # Autopilot reports an unhealthy cluster as 429, with the usual body.
        if status in (HTTPStatus.OK, HTTPStatus.TOO_MANY_REQUESTS):
            try:
                return msgspec.json.decode(body, type=kind, strict=False)
            except (msgspec.DecodeError, UnicodeError, RecursionError) as error:
                unexpected = f"unexpected reply: {self._access.excerpt(str(error).encode())}"
                problem = unexpected if status == HTTPStatus.OK else f"rate limited ({problem})"
        if is_denied or not is_optional:
            self.note_gap(path, problem, is_denied=is_denied)
        return None

    async def forward(self, path: str) -> Forwarded:
        if self._is_stalled:
            return Forwarded(None)
        try:
            reply = await self._access.get(self._url, path, self._pool, may_block=True)
        except NoReply as error:
            return Forwarded(False if error.contact == "hung" else None)
        if reply.status == HTTPStatus.OK:
            return Forwarded(True, reply.body)
        # A failed RPC is status 500, but so is a rejected token in some versions.
        is_failure = reply.status == HTTPStatus.INTERNAL_SERVER_ERROR
        return Forwarded(False if is_failure and not _DENIAL.search(reply.body) else None)

    async def relay(self, path: str, server_id: str) -> bool | None:
        """Return whether a stream that the node must pass on to another server starts.

        If the reply does not show that, return None and leave a gap.
        """
        try:
            reply = await self._access.get(
                self._url, path + quote(server_id, safe=""), self._pool, is_stream=True
            )
        except NoReply as error:
            if error.contact == "hung":
                return False
            self.note_gap(path, str(error))
            return None
        if reply.status == HTTPStatus.OK and reply.body:
            return True
        is_denied = reply.status == HTTPStatus.FORBIDDEN or bool(_DENIAL.search(reply.body))
        if reply.status == HTTPStatus.INTERNAL_SERVER_ERROR and not is_denied:
            return False
        problem = f"status {reply.status} {self._access.excerpt(reply.body)}".rstrip()
        self.note_gap(path, problem, is_denied=is_denied)
        return None

    def note_gap(self, path: str, problem: str, *, is_denied: bool = False) -> None:
        credentials = self._access.credentials
        if is_denied and credentials.token_variable and not credentials.token:
            problem = f"{credentials.token_variable} is not set"
        elif is_denied and credentials.token and not self._access.recipients.include(self._url):
            problem = self._access.why_withheld
        self.gaps.append(Gap(path, problem, self._api.paths[path] if is_denied else ""))
