"""Sends every request for the state of a cluster.

Any member can announce any address, so these rules apply to every request:

- It is a GET of a path that the product's definition lists, and no redirect is followed.
- No link-local address is contacted, since cloud metadata services are there.
- Secrets go only to their `Recipients`.
- The size of the reply and the time for it are bounded.
"""

import ipaddress
import re
import ssl
from collections.abc import AsyncIterable, Collection, Mapping
from contextlib import AbstractAsyncContextManager, nullcontext, suppress
from http import HTTPStatus
from typing import Protocol
from urllib.parse import urlsplit

import httpx
import trio

from swimnomad.base.api_addresses import is_url
from swimnomad.base.names import is_loopback
from swimnomad.base.redaction import redact
from swimnomad.clusters.api import read_all
from swimnomad.clusters.recipients import WITHHELD, Recipients
from swimnomad.clusters.state.credentials import Credentials
from swimnomad.errors import MalformedMessage, SwimnomadError, UsageError
from swimnomad.live.tls.failures import NOT_TLS, describe_failure, is_refusal, tls_error_in
from swimnomad.products.product import Product
from swimnomad.products.state.api import Reply
from swimnomad.products.state.views import Contact

CONNECT_TIME = 1.5
FIRST_SILENCE_TIME = 8.0
"""Seconds without a byte after which a node counts as hung. Without a leader, Consul 1.7.3
sometimes stalls even `agent/self` for the 7 s in which it holds a request."""
SILENCE_TIME = 2.0
"""The same for a node that has hung before, and for a request that a node must forward."""
STREAM_SILENCE_TIME = 4.0
"""Seconds in which a stream must send its first bytes. Nomad sends a heartbeat each second."""
REPLY_TIME = 12.0
REPLY_BYTES_MAX = 32_000_000
_EXCERPT = 120
_MASKED_BYTES_MAX = 65_536
_HEADERS = {"Accept": "application/json", "Accept-Encoding": "identity"}
_WRONG_NAME_CODES = (62, 64)
"""OpenSSL's X509_V_ERR_HOSTNAME_MISMATCH and X509_V_ERR_IP_ADDRESS_MISMATCH."""


class NoReply(SwimnomadError):
    """A request got no HTTP reply.

    Attributes:
        contact: How far it got; `answered` after a TLS error.
        problem: The cause.
        variable: The environment variable that may fix it, if any.
        is_wrong_name: Whether the certificate is trusted, but is for another name.
    """

    def __init__(
        self, contact: Contact, problem: str, variable: str = "", *, is_wrong_name: bool = False
    ) -> None:
        super().__init__(f"{problem}; set {variable}" if variable else problem)
        self.contact, self.problem, self.variable = contact, problem, variable
        self.is_wrong_name = is_wrong_name


class Tunnels(Protocol):
    """Access to nodes that this machine has no route to."""

    async def targets(self) -> dict[str, str]:
        """Return the name of each node that exists now, by the URL of its API."""
        ...

    def named_targets(self) -> Collection[str]:
        """Return the URLs of the latest targets that belong to what the user has named."""
        ...

    def route(self, url: str) -> AbstractAsyncContextManager[str]:
        """Yield a URL that leads to one of the targets, or raise `NoReply`."""
        ...


def normalized_url(text: str) -> str:
    """Return the user's address without a trailing slash, or raise `UsageError`."""
    try:
        parts, url = urlsplit(text), httpx.URL(text)
        is_valid = is_url(text) and parts.hostname and parts.port != 0
        url.host.encode("idna")
    except ValueError, httpx.InvalidURL:
        is_valid = False
    if not is_valid or "?" in text or "#" in text or "@" in parts.netloc:
        raise UsageError(f"expected http://HOST:PORT or https://HOST:PORT, got {redact(text)!r}")
    return str(url).rstrip("/")


async def checked_url(text: str) -> str:
    """Like `normalized_url`, but also reject an address that must not be contacted."""
    url = normalized_url(text)
    with suppress(OSError):  # The request reports a name that does not resolve.
        for *_, address in await trio.socket.getaddrinfo(httpx.URL(url).host, None):
            if _ip_address(str(address[0])).is_link_local:
                raise UsageError(f"{text} is a link-local address, which is never contacted")
    return url


def _ip_address(host: str) -> ipaddress.IPv4Address | ipaddress.IPv6Address:
    address = ipaddress.ip_address(host)
    return getattr(address, "ipv4_mapped", None) or address


def why_not_contacted(host: str, announcer: str) -> str:
    """Return why a host that a node has announced must not be contacted; empty if it may be.

    Args:
        host: The announced host.
        announcer: The URL at which that node was read.
    """
    try:
        address = _ip_address(host)
    except ValueError:
        return "its address is not an IP address"
    if address.is_link_local or "%" in host:
        return "its address is link-local"
    if address.is_unspecified or address.is_multicast:
        return "its address is not that of one host"
    if address.is_loopback and not is_loopback(httpx.URL(announcer).host):
        return "its address is the loopback address of another machine"
    return ""


async def _first_chunk(stream: AsyncIterable[bytes]) -> bytes:
    """Return the first bytes of a reply, or nothing if it has no body."""
    first = b""
    # Cancel instead of leaving the loop, which would leave httpx's nested generators open.
    with trio.CancelScope() as scope:
        async for chunk in stream:
            first = first or chunk
            scope.cancel()
    return first


class Access:
    """Sends requests to the nodes of one product.

    Args:
        product: The product, which must have an API.
        given: The addresses that the user has named.
        trusts_members: Whether all other addresses get the secrets too.
        tunnels: Port-forwards to the nodes. Their named targets replace `given`.
    """

    def __init__(
        self,
        product: Product,
        given: Collection[str],
        *,
        trusts_members: bool = False,
        tunnels: Tunnels | None = None,
    ) -> None:
        assert product.api is not None
        self._api = product.api
        self._given, self._tunnels = given, tunnels
        self.credentials = Credentials(product)
        named = tunnels.named_targets if tunnels else lambda: given
        self.recipients = Recipients(named, self.credentials.trust, trusts_members)
        self._verified_names: dict[str, str] = {}
        self._hung: set[str] = set()

    @property
    def why_withheld(self) -> str:
        """Why a node that is not a recipient got no token, and the remedy."""
        remedy = (
            "name its workload, as in k8s:NAMESPACE/WORKLOAD"
            if self._tunnels
            else "pass its address yourself"
        )
        return f"{WITHHELD}; {remedy}, or add --trust-members"

    async def get(
        self,
        url: str,
        path: str,
        pool: str = "",
        *,
        may_block: bool = False,
        is_stream: bool = False,
    ) -> Reply:
        """Request a path, or raise `NoReply`.

        Args:
            url: The node's API.
            path: One of the product's paths. A value follows one that ends with `=`.
            pool: The node's datacenter or region.
            may_block: Whether a working node may hold the request. The wait is then short, and the
                node does not count as hung.
            is_stream: Whether the reply never ends. Only its first bytes are then read, and the
                node does not count as hung.
        """
        assert path in self._api.paths or f"{path.rpartition('=')[0]}=" in self._api.paths
        secrets = self.credentials.headers if self.recipients.include(url) else {}
        patience = SILENCE_TIME if may_block or url in self._hung else FIRST_SILENCE_TIME
        if is_stream:
            patience = STREAM_SILENCE_TIME
        names = self._names_to_verify(url, pool)
        while True:
            try:
                name = names.pop(0)
                async with self._tunnels.route(url) if self._tunnels else nullcontext(url) as root:
                    reply = await self._send(root, path, secrets, name, patience, is_stream)
                self._verified_names[url] = name
                return reply
            except NoReply as error:
                if error.contact == "hung" and not (may_block or is_stream):
                    self._hung.add(url)
                if not (error.is_wrong_name and names):
                    raise

    async def get_fingerprint(self, url: str, path: str, *, with_password: bool) -> Reply:
        """Like `get`, but without the token, since the user's address may be another product's."""
        assert path in self._api.fingerprints
        assert url in self._given
        (name,) = self._names_to_verify(url, "")
        secrets = self.credentials.basic_auth if with_password else {}
        return await self._send(url, path, secrets, name, FIRST_SILENCE_TIME)

    def excerpt(self, body: bytes) -> str:
        """Return the start of a reply on one line, without secrets."""
        # Mask before truncating, which could leave half of a secret.
        text = self.credentials.masked(body[:_MASKED_BYTES_MAX].decode(errors="replace"))
        return redact(" ".join(text[: 10 * _EXCERPT].split()))[:_EXCERPT]

    def redirect_target(self, reply: Reply, path: str = "") -> str:
        """Return where a reply redirects to, without `path` and the query; or an empty string."""
        if not HTTPStatus.MULTIPLE_CHOICES <= reply.status < HTTPStatus.BAD_REQUEST:
            return ""
        target = re.split("[?#]", reply.headers.get("location", ""))[0]
        return self.excerpt((target.removesuffix(path.partition("?")[0]) or target).encode())

    def _names_to_verify(self, url: str, pool: str) -> list[str]:
        """Return the names to try. An agent's certificate rarely has its IP address."""
        if url in self._verified_names:
            return [self._verified_names[url]]
        names = [self.credentials.trust.server_name or httpx.URL(url).host]
        if self._tunnels:  # The products' tools put this name into every certificate.
            names.append("localhost")
        elif url not in self._given and pool.isascii() and self.credentials.trust.has_private_ca:
            names += [name.format(pool=pool) for name in self._api.certificate_names if pool]
        return names

    async def _send(
        self,
        url: str,
        path: str,
        secrets: Mapping[str, str],
        name: str,
        patience: float,
        is_stream: bool = False,
    ) -> Reply:
        request = httpx.Request(
            "GET",
            url + path,
            headers={**_HEADERS, **secrets},
            extensions={
                "sni_hostname": name,
                "timeout": httpx.Timeout(patience, connect=CONNECT_TIME).as_dict(),
            },
        )
        # A transport, unlike a client, knows nothing of redirects, cookies or proxies.
        verify = self.credentials.context if url.startswith("https:") else False
        try:
            with trio.fail_after(REPLY_TIME):
                async with httpx.AsyncHTTPTransport(verify=verify, trust_env=False) as transport:
                    response = await transport.handle_async_request(request)
                    if is_stream:
                        body = await _first_chunk(response.aiter_raw())
                    else:
                        body = await read_all(response.aiter_raw(), REPLY_BYTES_MAX)
        except MalformedMessage as error:
            raise NoReply("answered", f"the reply is {error}") from None
        except (httpx.HTTPError, trio.TooSlowError, OSError, UnicodeError) as error:
            raise self._failure(error, name) from None
        return Reply(response.status_code, body, dict(response.headers))

    def _failure(self, error: Exception, name: str) -> NoReply:
        if cause := tls_error_in(error):
            why, names = describe_failure(error, name=name), self.credentials.names
            problem = f"TLS failed: {why}{'; try http://' if why == NOT_TLS else ''}"
            if not isinstance(cause, ssl.SSLCertVerificationError):
                return NoReply("answered", problem, names.client_cert if is_refusal(error) else "")
            if cause.verify_code in _WRONG_NAME_CODES:
                return NoReply("answered", problem, names.server_name, is_wrong_name=True)
            return NoReply("answered", problem, names.ca_cert)
        if isinstance(error, httpx.ConnectTimeout):
            return NoReply("silent", f"no connection within {CONNECT_TIME:g} s")
        if isinstance(error, httpx.ConnectError):
            return NoReply("silent", "cannot connect")
        if isinstance(error, httpx.TimeoutException | trio.TooSlowError):
            return NoReply("hung", "it accepts connections, but does not respond")
        return NoReply("hung", "it closed the connection without a valid reply")
