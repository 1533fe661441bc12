"""The rule that says who gets the user's tokens and passwords.

Any member can announce any address, and any pod can look like the product. So a secret goes only
to what the user has named, and to members that the cluster's CA vouches for.
"""

from collections.abc import Callable, Iterable, Mapping
from functools import lru_cache
from typing import NamedTuple

import httpx

from swimnomad.clusters.trust import Trust

WITHHELD = "the token was not sent, since you did not name this node"
"""The reason to give when a node that is not a recipient refuses a request."""
_ORIGINS_CACHED = 4096


class Recipients(NamedTuple):
    """The addresses that may be sent the user's secrets.

    Attributes:
        named: Returns the URLs that the user gave, or those of the pods of the given workload.
        trust: The TLS settings of the requests.
        trusts_members: Whether the user has extended the rule to all members.
        named_hosts: Returns the IP addresses of the given project's nodes, whose ports all count.
    """

    named: Callable[[], Iterable[str]] = tuple
    trust: Trust = Trust()
    trusts_members: bool = False
    named_hosts: Callable[[], Iterable[str]] = tuple

    def include(self, url: str) -> bool:
        """Return whether a request to this URL may carry secrets."""
        origin = _origin_of(url)
        is_named = origin in map(_origin_of, self.named()) or origin.host in self.named_hosts()
        return is_named or self.include_members(url)

    def include_members(self, url: str) -> bool:
        """Return whether every member that is reached with this URL's scheme is a recipient."""
        return self.trusts_members or (url.startswith("https:") and self.trust.has_private_ca)


def send_secrets(
    client: httpx.AsyncClient, headers: Mapping[str, str], recipients: Recipients
) -> None:
    """Make a client add secret headers to its requests to the recipients, and to no others."""

    async def add_headers(request: httpx.Request) -> None:
        if recipients.include(str(request.url)):
            request.headers.update(headers)

    client.event_hooks["request"].append(add_headers)


class _Origin(NamedTuple):
    scheme: str
    host: str
    port: int | None


@lru_cache(maxsize=_ORIGINS_CACHED)
def _origin_of(url: str) -> _Origin:
    parsed = httpx.URL(url)
    return _Origin(parsed.scheme, parsed.host, parsed.port)
