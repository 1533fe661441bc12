"""The components of an installation, as Helm values or a running cluster describe them."""

from collections.abc import Mapping

from swimnomad.base.values import Value
from swimnomad.products.layout import OtherRing


class Workload(Value, frozen=True):
    """The nodes of one component."""

    name: str
    pods: Mapping[str, str]
    """The zone of each node, by its name; empty if it has none."""
    is_ingester: bool
    other_ring: OtherRing | None = None
