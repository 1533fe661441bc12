"""Finds the optional modules in C, which are built where there is a compiler.

Each does exactly what a function or a class in Python does, in less time; tests compare the two.
"""

from __future__ import annotations

from importlib import import_module
from typing import Any


def find_native(module: str, name: str) -> Any:  # noqa: ANN401 - callers name the type
    """What has this name in a module of this package that is written in C; None if not built."""
    try:
        return getattr(import_module(f"swimnomad.{module}"), name)
    except ImportError:
        return None
