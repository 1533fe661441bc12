"""Compile the hot paths of the simulator; see docs/explanation/speed.md.

    python scripts/compile_core.py           the modules in C, in this checkout; `make` does that
    python scripts/compile_core.py FOLDER    also the protocol core, into a copy of the package
    PYTHONPATH=FOLDER swimnomad sweep …

The core is never compiled in the checkout itself, where it would hide later changes of the source.
"""

import os
import shlex
import shutil
import subprocess
import sys
import sysconfig
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
COMPILED = {
    "protocol/wire": "cache codec compound compression crc keyring packets",
    "protocol/swim": "addresses awareness broadcasts context datagrams gossip inbox members "
    "membership node probe pushpull relays selection shuffle suspicion ticker",
    "protocol/serf": "context delegate filter inbox intent_traffic intents lamport members "
    "membership node plain positioning queues",
    "sim": "connections host inbox network traffic",
    "journal": "rendering writer",
}
"""Modules for mypyc, by package. Other modules cannot subclass their classes."""


class CompileError(Exception):
    """A compiler is missing or has failed."""


def compile_native(folder: Path) -> None:
    """Make the modules that are written in C, for the package in `folder`.

    Raises:
        CompileError: If that is not possible here.
    """
    if sys.platform == "win32":
        raise CompileError("building them on Windows is not supported")
    sources = sorted(ROOT.glob("swimnomad/**/_*.c"))
    targets = [source.relative_to(ROOT).with_suffix(".abi3.so") for source in sources]
    for target in targets:  # all of them first: none that is outdated may stay
        (folder / target).parent.mkdir(parents=True, exist_ok=True)
        (folder / target).unlink(missing_ok=True)
    compiler = shlex.split(os.environ.get("CC") or "cc")
    flags = ["-std=c23", "-O2", "-shared", "-fPIC", "-I", sysconfig.get_path("include")]
    if sys.platform == "darwin":  # Python's symbols are resolved when the module is loaded.
        flags += ["-undefined", "dynamic_lookup"]
    for source, target in zip(sources, targets, strict=True):
        _run([*compiler, *flags, str(source), "-o", str(target)], folder)


def compile_copy(folder: Path) -> None:
    """Copy the package into `folder`, and compile the modules in C and the core there.

    Raises:
        CompileError: If that is not possible here.
    """
    leave_out = shutil.ignore_patterns("__pycache__", "*.so")
    shutil.copytree(ROOT / "swimnomad", folder / "swimnomad", ignore=leave_out)
    # Where a checkout has them, see `scenario/files/shipped.py`.
    shutil.copytree(ROOT / "scenarios", folder / "scenarios")
    (folder / "docs").mkdir()
    shutil.copy(ROOT / "docs" / "scenario.schema.json", folder / "docs")
    compile_native(folder)
    files = [
        f"swimnomad/{package}/{name}.py"
        for package, names in COMPILED.items()
        for name in names.split()
    ]
    # The package's root imports every layer for its types; only the compiled modules must check.
    options = ["--ignore-missing-imports", "--follow-imports=silent"]
    _run([sys.executable, "-m", "mypyc", *options, *files], folder)
    for leftover in ("build", ".mypy_cache"):
        shutil.rmtree(folder / leftover, ignore_errors=True)


def _run(command: list[str], folder: Path) -> None:
    environment = {"MYPYC_DEBUG_LEVEL": "0", **os.environ}
    try:
        done = subprocess.run(command, cwd=folder, env=environment, capture_output=True, text=True)
    except OSError as error:
        raise CompileError(f"{command[0]}: {error.strerror}") from None
    if done.returncode:
        raise CompileError((done.stdout + done.stderr).strip() or f"{command[0]} failed")


def main() -> None:
    """Compile what the arguments ask for."""
    match sys.argv[1:]:
        case []:
            try:
                compile_native(ROOT)
            except CompileError as error:
                text = "warning: the C modules were not built, so simulations are slower"
                print(f"{text}: {error}", file=sys.stderr)
        case [name] if not name.startswith("-"):
            if Path(name).exists():
                sys.exit(f"{name} exists already: name a new folder")
            try:
                compile_copy(Path(name))
            except CompileError as error:
                sys.exit(str(error))
        case _:
            sys.exit("usage: python scripts/compile_core.py [FOLDER]")


if __name__ == "__main__":
    main()
