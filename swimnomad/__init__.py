"""A gossip-cluster simulator that runs the real protocol, on sockets or in virtual time.

See docs/explanation/architecture.md. The protocol is in `protocol`, and `scenario/run.py`
runs a scenario file.
"""

from __future__ import annotations

import sys
from importlib import import_module
from importlib.machinery import ModuleSpec
from types import ModuleType

from swimnomad.base.version import __version__ as __version__

_MOVED = {
    "swimnomad.report": "swimnomad.tools.report",
    "swimnomad.report.reader": "swimnomad.tools.report.reader",
    "swimnomad.report.record": "swimnomad.tools.report.record",
}
"""Documented import paths of earlier releases, each with its current module."""


class _MovedModules:
    """An import finder and loader that makes an old path an alias of the moved module."""

    def find_spec(self, name: str, *_: object) -> ModuleSpec | None:
        return ModuleSpec(name, self) if name in _MOVED else None  # type: ignore[arg-type]

    def create_module(self, spec: ModuleSpec) -> None:
        return None

    def exec_module(self, module: ModuleType) -> None:
        # The import system returns whatever is in `sys.modules` afterwards.
        sys.modules[module.__name__] = import_module(_MOVED[module.__name__])


# First in line: the default finder would load a second copy of each submodule under its old name.
sys.meta_path.insert(0, _MovedModules())
