"""The targets that `--attach` accepts. Every command imports this, so it must stay light."""

from typing import NamedTuple

lazy from swimnomad.base.api_addresses import is_api_address


class PlaceKind(NamedTuple):
    """A kind of place.

    Attributes:
        opener: The module in this package and the name of its `OpenPlace` function.
        targets: The targets that select it, as the help of `--attach` describes them.
    """

    opener: str
    targets: str


PLACES = {
    "local": PlaceKind("local.opening:open_local", "local for that of `cluster up`"),
    **dict.fromkeys(
        ("http", "https"),
        PlaceKind("addresses:open_addresses", "URLs of HTTP APIs, separated by commas (read-only)"),
    ),
    "k8s": PlaceKind(
        "kubernetes:open_kubernetes", "k8s:NAMESPACE or k8s:NAMESPACE/WORKLOAD (read-only)"
    ),
    "": PlaceKind("compose:open_compose", "a Compose directory, file or project name"),
}
"""The kinds of place, by target prefix such as `k8s`. The empty key is the default."""


def kind_of(target: str) -> PlaceKind:
    """Return the kind of place that a target selects."""
    if kind := PLACES.get(target.partition(":")[0]):
        return kind
    # A Compose project's name has neither a colon nor a dot.
    return PLACES["http" if is_api_address(target) else ""]
