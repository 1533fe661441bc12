"""Finds out which product runs at the user's addresses, without sending a token.

A product's password is sent only to the address in that product's own variable. Any other address
may belong to another product, even if it asks for a password.
"""

import re
from collections.abc import Sequence
from http import HTTPStatus

import trio

from swimnomad.base.prose import listed
from swimnomad.base.texts import printable
from swimnomad.clusters.state.access import Access, NoReply, normalized_url
from swimnomad.clusters.state.credentials import (
    Credentials,
    addresses_in_environment,
    password_variables,
)
from swimnomad.clusters.state.typed_addresses import api_roots
from swimnomad.errors import ClusterRefusal, UsageError
from swimnomad.live.runtime.nurseries import run_for_each
from swimnomad.products.alertmanager import ALERTMANAGER
from swimnomad.products.consul import CONSUL
from swimnomad.products.dskit import DSKIT, MIMIR, TEMPO
from swimnomad.products.nomad import NOMAD
from swimnomad.products.product import Product
from swimnomad.products.swimnomad_agent import SWIMNOMAD

READABLE = (SWIMNOMAD, NOMAD, CONSUL, ALERTMANAGER, MIMIR, TEMPO, DSKIT)
"""The products with an API. One that also matches another's fingerprint comes first."""
_STRAGGLER_TIME = 0.5
"""Seconds to wait for the other addresses, once one has shown its product."""
_NEEDS_TLS = re.compile(rb"HTTP request to an HTTPS server")


async def detect_product(urls: Sequence[str]) -> Product:
    """Return the product at the addresses that respond.

    Raises:
        ClusterRefusal: If no address has a known API.
        UsageError: If they have products that cannot be one cluster.
    """
    products: dict[str, Product] = {}
    problems: dict[str, str] = {}

    async def detect(url: str) -> None:
        try:
            products[url] = await _product_at(url)
            scope.deadline = min(scope.deadline, trio.current_time() + _STRAGGLER_TIME)
        except NoReply as error:
            problems[url] = str(error)

    with trio.CancelScope() as scope:
        await run_for_each(detect, urls)
    if not products:
        reasons = "; ".join(f"{url}: {problems[url]}" for url in urls)
        raise ClusterRefusal(printable(f"cannot read {reasons}"))
    found = [product for product in reversed(READABLE) if product in products.values()]
    if len({product.joining.port for product in found}) > 1:
        titles = listed([product.title for product in found])
        raise UsageError(f"these addresses belong to {titles}; pass those of one product")
    # Nomad's commands work on our agent too. Loki stands for any other program that uses dskit.
    return found[-1] if found[0] is DSKIT else found[0]


async def _product_at(url: str) -> Product:
    """Return the product at an address, or raise `NoReply`."""
    failures: dict[Product, NoReply] = {}
    for product in READABLE:
        try:
            if await _has_fingerprint(product, url):
                return product
        except NoReply as error:
            if error.contact != "answered":
                raise
            failures[product] = error  # Another product's TLS settings may work.
        except UsageError as error:
            failures[product] = NoReply("answered", str(error))
    # Where the user has set a product's TLS variables or password, only its failure is of interest.
    configured = [error for product, error in failures.items() if _is_configured(product)]
    if not configured and len(failures) < len(READABLE):
        titles = listed(sorted(product.title for product in READABLE))
        raise NoReply("answered", f"it has none of the APIs of {titles}")
    errors = configured or list(failures.values())
    variables = dict.fromkeys(error.variable for error in errors if error.variable)
    raise NoReply("answered", errors[0].problem, " or ".join(variables))


def _is_configured(product: Product) -> bool:
    credentials = Credentials(product)
    return any(credentials.trust) or bool(credentials.basic_auth)


async def _has_fingerprint(product: Product, url: str) -> bool:
    assert product.api is not None
    access, variables = Access(product, [url]), product.api.variables
    with_password = _is_in_variable(url, variables.address)
    targets = []
    for path in product.api.fingerprints:
        reply = await access.get_fingerprint(url, path, with_password=with_password)
        if _NEEDS_TLS.search(reply.body):
            raise NoReply("answered", "it expects TLS; use https://")
        if reply.status == HTTPStatus.UNAUTHORIZED:
            raise NoReply("answered", _password_problem(product, was_sent=with_password))
        if target := access.redirect_target(reply, path):  # Its body may quote the path.
            targets.append(target)
        elif product.api.is_fingerprint(path, reply.status, reply.body):
            return True
    if len(targets) == len(product.api.fingerprints):
        advice = "redirects are not followed, so pass the address of the API itself"
        raise NoReply("answered", f"it redirects to {targets[0]}; {advice}")
    return False


def _is_in_variable(url: str, variable: str) -> bool:
    """Return whether a URL is the address in an environment variable, such as `NOMAD_ADDR`."""
    if (address := addresses_in_environment().get(variable)) is None:
        return False
    try:
        return url in map(normalized_url, api_roots([address]))
    except UsageError:
        return False


def _password_problem(product: Product, *, was_sent: bool) -> str:
    assert product.api is not None
    variables = product.api.variables
    if not Credentials(product).basic_auth:
        return f"it asks for a password (401); set {' or '.join(password_variables())}"
    if was_sent:
        return f"it rejects the password in {variables.basic_auth} (401)"
    return (
        f"it asks for a password (401), and {variables.basic_auth} is not sent to an unknown"
        f" product; put the address in {variables.address}, or name the product"
    )
