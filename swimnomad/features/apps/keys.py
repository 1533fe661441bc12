"""The keys that make the nodes run a Python function."""

import os
from collections.abc import Iterator
from pathlib import Path
from typing import Literal, Self

from msgspec.structs import replace

from swimnomad.scenario.spec.cluster import ClusterKeys


class AppKeys(ClusterKeys, frozen=True):
    """The keys of `cluster` for an application."""

    app: str = ""
    """The async function that each simulated node calls with its name: `package.module:main`."""
    app_members: str = ""
    """The function that returns a node's member list, if `app` has its own gossip protocol."""
    app_dir: str = ""
    """The first directory in which to look for `app`. Default: that of the scenario file."""
    app_loop: Literal["asyncio", "trio"] | None = None
    """The event loop of `app`. Default: the one that it or its module uses, or asyncio."""

    @property
    def runs_function(self) -> bool:
        return bool(self.app)

    @property
    def has_own_protocol(self) -> bool:
        return bool(self.app_members)

    def commands(self) -> Iterator[str]:
        for function in filter(None, (self.app, self.app_members)):
            yield f"the Python function {function}  (in {self.app_dir or '.'})"

    def in_directory(self, directory: Path) -> Self:
        if not self.app:
            return self
        # Absolute, so that a scenario that is saved elsewhere finds the module too.
        path = os.path.abspath(directory / self.app_dir)
        return replace(self, app_dir="" if path == os.getcwd() else path)
