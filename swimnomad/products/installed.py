"""The products that installed packages define.

A product is looked up by its name in every process, so a scenario's `modules` cannot add one.
"""

import re
from collections.abc import Iterable, Mapping
from functools import cache
from typing import Literal

from msgspec.structs import replace

from swimnomad.base.user_code.modules import namespace_of, registered_modules
from swimnomad.errors import UsageError
from swimnomad.products.go_libraries import MEMBERLIST, SERF_LIBRARY
from swimnomad.products.product import Product
from swimnomad.protocol.gossip_settings import check_for_agents


def product(
    name: str,
    *,
    title: str = "",
    library: Literal["memberlist", "serf"] = "memberlist",
    profile: Literal["lan", "wan", "local"] = "lan",
    defaults: Mapping[str, float | bool] = frozendict(),
    settings: Iterable[str] = (),
) -> object:
    """Describe a product that embeds memberlist or Serf, for `cluster.product`.

    Assign the result to a variable of the module that your package's entry point names.

    Args:
        name: Its name in scenarios and on the command line, in lower case.
        title: Its name in messages.
        library: The Go library that it uses.
        profile: The library's timings that it starts from.
        defaults: The settings of the library that it changes. Durations are in seconds.
        settings: The settings that its users can change. A scenario cannot override any other.

    Raises:
        UsageError: If the library lacks one of the settings, or a value is invalid.
    """
    if not re.fullmatch(r"[a-z][a-z0-9-]*", name):
        raise UsageError(f"expected a name of lower-case letters, digits and -, got {name!r}")
    base = {"memberlist": MEMBERLIST, "serf": SERF_LIBRARY}[library]
    base.check_profile(profile)
    usual = base.values()
    values = {
        base.setting(key): float(value) if isinstance(usual.get(key), float) else value
        for key, value in defaults.items()
    }
    check_for_agents(values)
    return replace(
        base,
        name=name,
        title=title or name,
        profiles=(profile,),
        defaults={**base.defaults, **values},
        settings={key: base.settings[key] for key in map(base.setting, settings)},
        has_cpu_estimate=False,
        note=f"The settings of {title or name} come from a package, and were not compared with it.",
    )


@cache
def installed_products() -> Mapping[str, Product]:
    """Return the products in the modules of all entry points, by name."""
    return {
        value.name: replace(value, package_digest=module.digest)
        for module in registered_modules()
        for value in namespace_of(module).values()
        if isinstance(value, Product)
    }
