"""Converts addresses as people type or paste them to the roots of HTTP APIs."""

import re
from collections.abc import Iterable

from swimnomad.base.api_addresses import HOST_AND_PORT, is_url
from swimnomad.base.values import REDACTED
from swimnomad.clusters.state.credentials import password_variables
from swimnomad.errors import UsageError
from swimnomad.products.catalog import PRODUCTS

_SCHEME = re.compile(r"(?:https?://)?", re.IGNORECASE)
_ROOT = r"(?:https?://)?(?:\[[^\]@]*\]|[^/:@?#]*)(?::\d+)?(?:/[^/@?#]+)*?"
"""A host, and the prefix under which a proxy may serve its API."""
_STATUS_PAGES = {
    "/metrics",
    "/services",
    *(path.partition("?")[0] for product in PRODUCTS if product.api for path in product.api.paths),
}
_PAGE = re.compile(
    rf"""(?P<root>{_ROOT})
    (?: /(?:ui|v1|api/v[12]) (?:[/?#].*)?  # A path of Nomad's UI may contain `@`.
      | (?:{"|".join(map(re.escape, sorted(_STATUS_PAGES)))}) /? (?:[?#][^@]*)?
      | /\#/[^@]*  # Alertmanager's UI
    )""",
    re.VERBOSE | re.IGNORECASE,
)


def api_roots(texts: Iterable[str]) -> list[str]:
    """Return a URL for each address, without the path of a page that a browser shows.

    Each text may hold several addresses, separated by commas. The default scheme is `http`.

    Raises:
        UsageError: If an address has credentials, or has neither a scheme nor a port.
    """
    roots: list[str] = []
    for text in texts:
        addresses = list(map(_without_page, _split(text)))
        if any("@" in address for address in addresses):
            raise _credentials_error(text)
        roots += map(_with_scheme, addresses)
    return roots


def _split(text: str) -> list[str]:
    """Split a text at each comma that an address follows. A query may have commas too."""
    first, *pieces = text.strip().rstrip(",").split(",")
    addresses = [first]
    for piece in map(str.strip, pieces):
        if is_url(piece) or HOST_AND_PORT.match(piece) or "?" not in addresses[-1]:
            addresses.append(piece)
        else:
            addresses[-1] += f",{piece}"
    return addresses


def _without_page(address: str) -> str:
    page = _PAGE.fullmatch(address)
    return page["root"] if page else address


def _with_scheme(address: str) -> str:
    if "://" in address:
        return address
    found = HOST_AND_PORT.match(address)
    if found is None or not found["host"]:
        raise UsageError(f"expected HOST:PORT or a URL, got {address!r}")
    return f"http://{address}"


def _credentials_error(text: str) -> UsageError:
    """Mask everything up to the last `@`, since a password may contain any character."""
    scheme = _SCHEME.match(text)
    masked = f"{scheme[0] if scheme else ''}{REDACTED}@{text.rpartition('@')[2]}"
    variables = " or ".join(password_variables())
    return UsageError(
        f"expected an address without credentials, got {masked!r}; set {variables} to USER:PASSWORD"
    )
