"""The probe interval and the probe timeout that a node's configuration gives each of its pools."""

from collections.abc import Iterator
from typing import NamedTuple, cast

from swimnomad.base.durations import parse_duration
from swimnomad.errors import UsageError
from swimnomad.products.catalog import BY_NAME
from swimnomad.products.joining import Places
from swimnomad.products.product import Product
from swimnomad.tools.diagnose.facts.record import NodeFacts

_SETTINGS = ("probe_interval", "probe_timeout")


class ProbeTiming(NamedTuple):
    """The settings of one gossip pool, in seconds."""

    pool: Product
    interval: float
    timeout: float


def probe_places(product: Product) -> Places:
    """Return the keys and flags that set the probe interval or timeout of any pool."""
    pools = _pools(product)
    return tuple(place for pool in pools for name in _SETTINGS for place in _places(pool, name))


def probe_timings(node: NodeFacts) -> Iterator[ProbeTiming]:
    """Yield the timing of each pool for which both settings are known."""
    for pool in _pools(BY_NAME[node.product]) if node.probe_timing else ():
        interval, timeout = (_seconds(node, pool, name) for name in _SETTINGS)
        if interval is not None and timeout is not None:
            yield ProbeTiming(pool, interval, timeout)


def _pools(product: Product) -> list[Product]:
    """Return the pools that one configuration sets, such as Consul's LAN and WAN pools."""
    if product.layout is None:
        return []
    programs = product.layout.programs
    others = (one for one in BY_NAME.values() if one.layout and one.layout.programs == programs)
    return list(dict.fromkeys(others))


def _places(pool: Product, setting: str) -> Places:
    layout = pool.layout
    if layout is None or setting not in pool.settings:
        return ()
    in_blocks = [f"{block}.{pool.settings[setting]}" for block in layout.blocks]
    keys = [key for key, name in layout.keys.items() if name == setting]
    flags = [flag for flag, name in layout.flags.items() if name == setting]
    return (*in_blocks, *keys, *(f"-{layout.flag_prefix}.{flag}" for flag in flags))


def _seconds(node: NodeFacts, pool: Product, setting: str) -> float | None:
    """Return a setting's last value or its default; None for a variable or an unknown default."""
    suffixes = tuple(f".{place}" for place in _places(pool, setting))
    texts = [text for key, text in node.probe_timing if f".{key.lower()}".endswith(suffixes)]
    if not texts:
        return cast(float, pool.values()[setting]) if len(pool.profiles) == 1 else None
    try:
        return parse_duration(texts[-1])
    except UsageError:
        return None
