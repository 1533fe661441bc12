"""The state that each product's HTTP API reports, and the commands that repair it.

`views.py` has the records that all products share, and `api.py` the interface to their APIs.
"""

import pkgutil
from functools import cache
from typing import Any


@cache
def load_definition(name: str) -> Any:  # noqa: ANN401 - callers name the type
    """Import `MODULE:NAME` from this package. Simulations never do, and so start faster."""
    return pkgutil.resolve_name(f"{__name__}.{name}")
