"""Loads the optional C extensions, which are built if a compiler is available.

Each is a faster equivalent of a Python implementation, and tests compare the two.
"""

from importlib import import_module
from typing import Any


def find_native(module: str, name: str) -> Any:  # noqa: ANN401 - callers name the type
    """Return `name` from one of this package's C extensions, or None if it was not built."""
    try:
        return getattr(import_module(f"swimnomad.{module}"), name)
    except ImportError:
        return None
