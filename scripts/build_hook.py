"""Add compiled modules to a wheel according to SWIMNOMAD_COMPILE; see docs/explanation/speed.md."""

from __future__ import annotations

import os
import runpy
import tempfile
from pathlib import Path
from typing import Any

from hatchling.builders.hooks.plugin.interface import BuildHookInterface

VARIABLE = "SWIMNOMAD_COMPILE"
CHOICES = ("auto", "none", "all")


def _choice() -> str:
    found = os.environ.get(VARIABLE, "").lower() or "auto"
    if found not in CHOICES:
        raise SystemExit(f"{VARIABLE} is {found!r}; allowed are {', '.join(CHOICES)}")
    return found


class CompileHook(BuildHookInterface):  # type: ignore[type-arg]  # their number differs by version
    """Compiles in a temporary folder, so that the source tree stays as it is."""

    def dependencies(self) -> list[str]:
        """What mypyc needs: it reads the types of the packages that the core uses."""
        if _choice() != "all":
            return []
        return ["mypy>=2.4,<2.5", "setuptools", *self.metadata.core.dependencies]

    def initialize(self, version: str, build_data: dict[str, Any]) -> None:
        """Compile, and name the results."""
        self._folder = tempfile.TemporaryDirectory()
        folder, choice = Path(self._folder.name), _choice()
        if choice == "none" or version == "editable":
            return
        script = runpy.run_path(str(Path(self.root) / "scripts" / "compile_core.py"))
        try:
            script["compile_copy" if choice == "all" else "compile_native"](folder)
        except script["CompileError"] as error:
            if choice == "all":
                raise SystemExit(f"{VARIABLE}=all: {error}") from None
            return
        for path in folder.rglob("*.so"):
            build_data["force_include"][str(path)] = str(path.relative_to(folder))
        build_data.update(pure_python=False, infer_tag=True)

    def finalize(self, version: str, build_data: dict[str, Any], artifact_path: str) -> None:
        """Remove the temporary folder."""
        self._folder.cleanup()
