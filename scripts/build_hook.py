"""Add compiled modules to a wheel according to SWIMNOMAD_COMPILE; see docs/explanation/speed.md."""

import os
import runpy
import tempfile
from pathlib import Path
from typing import Any

from hatchling.builders.hooks.plugin.interface import BuildHookInterface

VARIABLE = "SWIMNOMAD_COMPILE"
CHOICES = ("auto", "none", "all")
STABLE_ABI = "cp315-abi3"
"""The wheel tag that matches `Py_LIMITED_API` in the C files."""


def _choice() -> str:
    found = os.environ.get(VARIABLE, "").lower() or "auto"
    if found not in CHOICES:
        raise SystemExit(f"{VARIABLE} must be one of {', '.join(CHOICES)}, got {found!r}")
    return found


class CompileHook(BuildHookInterface):  # type: ignore[type-arg]  # the parameters differ by version
    """A build hook that compiles in a temporary directory, to leave the source tree unchanged."""

    def dependencies(self) -> list[str]:
        """Return mypyc's requirements. It reads the types of the packages that the core imports."""
        if _choice() != "all":
            return []
        return ["mypy>=2.5,<2.6", "setuptools", *self.metadata.core.dependencies]

    def initialize(self, version: str, build_data: dict[str, Any]) -> None:
        """Compile the modules, and add them to the wheel."""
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
            self.app.display_warning(f"C modules not built, so simulations are slower: {error}")
            return
        for path in folder.rglob("*.so"):
            build_data["force_include"][str(path)] = str(path.relative_to(folder))
        build_data.update(pure_python=False, infer_tag=True)
        if choice == "auto":  # mypyc's modules need one Python version; ours use the stable ABI.
            platform = self.build_config.builder.get_best_matching_tag().rpartition("-")[2]
            build_data["tag"] = f"{STABLE_ABI}-{platform}"

    def finalize(self, version: str, build_data: dict[str, Any], artifact_path: str) -> None:
        """Remove the temporary directory."""
        self._folder.cleanup()
