"""All products, by name."""

from collections.abc import Mapping

from swimnomad.base.suggestions import choices
from swimnomad.errors import UsageError
from swimnomad.products.alertmanager import ALERTMANAGER
from swimnomad.products.consul import CONSUL, CONSUL_WAN
from swimnomad.products.dskit import DSKIT, MIMIR, TEMPO
from swimnomad.products.go_libraries import MEMBERLIST, SERF_LIBRARY
from swimnomad.products.log_format import LogFormat
from swimnomad.products.metallb import METALLB
from swimnomad.products.nomad import NOMAD
from swimnomad.products.product import Product
from swimnomad.products.serf_agent import SERF_AGENT
from swimnomad.products.swarm import SWARM
from swimnomad.products.swimnomad_agent import SWIMNOMAD
from swimnomad.products.weaviate import WEAVIATE
lazy from swimnomad.products.installed import installed_products

PRODUCTS: tuple[Product, ...] = (
    CONSUL,
    CONSUL_WAN,
    NOMAD,
    SERF_AGENT,
    DSKIT,
    MIMIR,
    TEMPO,
    ALERTMANAGER,
    WEAVIATE,
    SWARM,
    METALLB,
    MEMBERLIST,
    SERF_LIBRARY,
    SWIMNOMAD,
)

BY_NAME: Mapping[str, Product] = frozendict(
    {name: product for product in PRODUCTS for name in (product.name, *product.aliases)}
)
"""The products by name and by alias."""

BUILT_IN = tuple(product.name for product in PRODUCTS if product.launcher)
"""The products that can be started."""

LOG_FORMATS: Mapping[str, LogFormat] = frozendict(
    {
        product.name: product.logs
        for index, product in enumerate(PRODUCTS)
        if product.logs and all(product.logs is not other.logs for other in PRODUCTS[:index])
    }
)
"""The log formats by product name. Of products that share a format, only the first is listed."""


def product_named(name: str) -> Product:
    """Return the product with this name or alias, in any letter case.

    Raises:
        UsageError: If there is none. The message suggests a similar name.
    """
    plain = name.lower().replace("_", "-")
    product = BY_NAME.get(plain) or installed_products().get(plain)
    if product is None:
        known = choices(name, [*BY_NAME, *installed_products()])
        raise UsageError(f"unknown product {name!r}; expected {known}")
    return product
