"""Field types that have their own syntax in scenario files, and limits on cluster size."""

from typing import Annotated

Duration = Annotated[float, "duration"]
"""Seconds, written with a unit."""
Period = Annotated[float, "period"]
"""Seconds that are never simulated, and so may exceed a week."""
SignedDuration = Annotated[float, "signed"]
"""Seconds that may be negative."""
Share = Annotated[float, "share"]
"""A probability, written as a fraction or a percentage."""
Size = Annotated[int, "bytes"]
"""Bytes, written with a unit."""
Target = Annotated[str, "target"]
"""A selection of nodes; `targets.py` lists the forms, and `target_fields.py` finds the fields."""
Targets = tuple[Target, ...]
NODES_MAX = 10_000
"""Maximum number of nodes in a cluster; the model has its own limit."""
SEED_MAX = 2**63 - 1
"""The largest seed, chosen so that JSON readers can parse it as a signed 64-bit integer."""
LARGE = 1000
"""Cluster size above which `sweep` and `tune` use the model by default."""
LOCAL_NODES_MAX = 250
"""Maximum number of nodes on `live` and `hosts`, where all addresses share one subnet."""
Nodes = Annotated[int | tuple[str, ...], "nodes"]
"""A number of nodes, or their names."""
Selection = Annotated[int | tuple[str, ...], "selection"]
"""A number of nodes, or the targets that select them."""
ProductName = Annotated[str, "product"]
"""The name or alias of a product; see `products/catalog.py`."""
Settings = Annotated[dict[str, object], "settings"]
"""Settings by name; see `settings.py`."""
