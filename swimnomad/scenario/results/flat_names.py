"""Lets the fields of the features be read as attributes of a result.

`flat_names.pyi` has their types. `make generate` writes it.
"""

from swimnomad.base.values import Value
from swimnomad.scenario.results.measures import all_figures


class FlatNames(Value, frozen=True):
    """Base class of `Result`."""

    def __getattr__(self, name: str) -> object:
        # `copy` and `pickle` look for special methods, which must not import the features.
        for kind in () if name.startswith("_") else all_figures():
            if name in kind.__struct_fields__:
                return getattr(self.of(kind), name)
        raise AttributeError(f"{type(self).__name__!r} object has no attribute {name!r}")
