"""Identifies the agent at an address, so that it gets the token of its own product only."""

from typing import NamedTuple

import httpx

from swimnomad.clusters.observing.http_sources import connection_error, refusal
from swimnomad.clusters.observing.source import Unavailable
from swimnomad.clusters.recipients import Recipients, send_secrets
from swimnomad.products.consul import CONSUL
from swimnomad.products.nomad import NOMAD
from swimnomad.products.product import Product
from swimnomad.products.swimnomad_agent import SWIMNOMAD

_AGENTS = (SWIMNOMAD, NOMAD, CONSUL)
"""swimnomad's agent comes first, because it has Nomad's fingerprint too."""


class AgentTokens(NamedTuple):
    """The ACL tokens that a command was given; empty for none."""

    nomad: str = ""
    consul: str = ""

    def of(self, product: Product) -> str:
        """Return the token for an agent of this product."""
        return self.consul if product is CONSUL else self.nomad


async def authorize(
    http: httpx.AsyncClient, address: str, tokens: AgentTokens, recipients: Recipients
) -> Product:
    """Return the product at an address, and make the client send that product's token.

    Raises:
        Unavailable: If the address does not respond, or is no agent.
    """
    product = await _product_at(http, address)
    assert product.joining.token is not None
    if token := tokens.of(product):
        _, header = product.joining.token
        send_secrets(http, {header: token}, recipients)
    return product


async def _product_at(http: httpx.AsyncClient, address: str) -> Product:
    for product in _AGENTS:
        assert product.api is not None
        for path in product.api.fingerprints:
            try:
                response = await http.get(address + path)
            except httpx.HTTPError as error:
                raise connection_error(error) from None
            if product.api.is_fingerprint(path, response.status_code, response.content):
                return product
    problem = refusal(response)
    raise Unavailable(f"expected an agent of swimnomad, Nomad or Consul, got {problem}")
