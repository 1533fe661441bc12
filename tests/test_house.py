"""The house rules of the design: imports, what the core never touches, how big things get."""

from __future__ import annotations

import ast
import re
import subprocess
from collections.abc import Iterator
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
PACKAGE = ROOT / "swimnomad"
SOURCES = sorted(PACKAGE.rglob("*.py"))

SHARED = {"names", "errors", "durations", "faults", "fault_json", "texts", "suggestions"}
SHARED |= {"overlay", "native", "incremental", "inputs"}
CORE = {"wire", "swim", "serf", "raft"}
MAY_IMPORT = {
    "api": "wire serf",
    "wire": "",
    "swim": "wire",
    "serf": "wire swim",
    "raft": "",
    "scale": "swim",
    "config": "api wire swim serf",
    "nomad": "api wire swim serf raft config",
    "journal": "api wire swim serf raft config nomad",
    "sim": "api wire swim serf raft config nomad journal",
    "tls": "config nomad",
    "timeslices": "",
    "rpc": "api wire serf raft config nomad tls timeslices",
    "http": "api swim serf config nomad tls drawing timeslices",
    "ipc": "api wire swim serf config nomad",
    "live": "api wire swim serf raft config nomad journal tls rpc http ipc timeslices",
    "engines": "",
    "scenario": "api wire swim serf raft config nomad journal sim scale live engines",
    "report": "api wire swim serf raft config nomad journal ipc live scenario drawing",
    "explore": "api wire swim serf raft config nomad journal sim scenario engines",
    "measure": "api wire swim serf config nomad ipc live scenario report",
    "sweep": "swim serf config sim scenario report drawing engines",
    "tune": "swim serf config sim scenario report drawing engines sweep",
    "lab": "api wire swim serf raft config nomad journal sim http live scenario report drawing",
    "cli": "api wire swim serf raft config nomad journal sim tls rpc http live scenario report"
    " explore lab testing engines measure sweep tune",
    "testing": "api wire swim serf raft config nomad sim http live scenario",
}
"""Room to those below it."""
WORLD_MODULES = {"trio", "time", "socket", "asyncio", "threading", "select", "selectors"}
MAY_IMPORT_TRIO = {
    "timeslices",
    "live",
    "rpc",
    "http",
    "ipc",
    "cli",
    "testing",
    "scenario",
    "report",
    "lab",
    "measure",
}
MAY_IMPORT_MSGPACK = {"wire", "rpc", "ipc"}
FILE_LINES_MAX = 600


def imports_of(tree: ast.Module) -> Iterator[tuple[int, str]]:
    """Every module that a file imports, with its line; relative imports are not used here."""
    for node in ast.walk(tree):
        if isinstance(node, ast.Import):
            yield from ((node.lineno, alias.name) for alias in node.names)
        elif isinstance(node, ast.ImportFrom):
            assert node.level == 0, f"line {node.lineno} imports relatively"
            yield node.lineno, node.module or ""


def room_of(path: Path) -> str:
    """The room a source file stands in; the file's own name for those at the top."""
    inside = path.relative_to(PACKAGE)
    return inside.parts[0] if len(inside.parts) > 1 else inside.stem


def forbidden_imports(path: Path, tree: ast.Module) -> Iterator[str]:
    """A room imports only the rooms below it; the core touches no clock, socket or task."""
    room = room_of(path)
    allowed = set(MAY_IMPORT[room].split()) if room in MAY_IMPORT else None
    for line, module in imports_of(tree):
        top, *rest = module.split(".")
        is_core = room in CORE | {"api", "config", "nomad", "journal", "sim", "scale"} | SHARED
        if (
            (
                (top == "swimnomad" and rest and allowed is not None)
                and rest[0] not in SHARED | allowed | {room}
            )
            or (is_core and top in WORLD_MODULES)
            or (top == "msgpack" and room not in MAY_IMPORT_MSGPACK)
            or (top == "trio" and room not in MAY_IMPORT_TRIO)
        ):
            yield f"line {line} imports {module}"


def test_every_source_file_keeps_the_rules() -> None:
    """All in one test: each file is parsed once."""
    problems = []
    for path in SOURCES:
        text = path.read_text()
        found = [*forbidden_imports(path, ast.parse(text))]
        if text.count("\n") > FILE_LINES_MAX:
            found.append(f"past {FILE_LINES_MAX} lines")
        problems += [f"{path.relative_to(ROOT)}: {problem}" for problem in found]
    assert not problems, "\n".join(problems)


def test_files_do_not_import_each_other_in_circles() -> None:
    """Imports within functions and for type checkers count as well: they hide a circle."""
    imports: dict[str, set[str]] = {}
    for path in SOURCES:
        name = ".".join(path.relative_to(ROOT).with_suffix("").parts).removesuffix(".__init__")
        imports[name] = found = set()
        for node in ast.walk(ast.parse(path.read_text())):
            if isinstance(node, ast.ImportFrom) and node.module:
                found |= {node.module, *(f"{node.module}.{alias.name}" for alias in node.names)}
        found.discard(name)
    while free := [name for name in imports if not imports[name] & imports.keys()]:
        for name in free:
            del imports[name]
    # What is left imports a circle, or is part of one: keep those that others left import too.
    while ends := imports.keys() - set().union(*imports.values()):
        for name in ends:
            del imports[name]
    assert not imports, f"in circles, or between them: {', '.join(sorted(imports))}"


WORDS_OF_CORES = (
    "Answer CancelTimer Emit Event ForceLeave Log OperationDeadline Propose RequestFailed"
    " Server SetTimer Shutdown Start Started Timer TimerFired"
)
"""Each core has its own. Journals hold most of these names, and released ones must still replay."""


def test_no_two_public_classes_have_one_name() -> None:
    places: dict[str, list[str]] = {}
    for path in SOURCES:
        for node in ast.parse(path.read_text()).body:
            if isinstance(node, ast.ClassDef) and not node.name.startswith("_"):
                places.setdefault(node.name, []).append(str(path.relative_to(ROOT)))
    shared = {name: found for name, found in places.items() if len(found) > 1}
    known = WORDS_OF_CORES.split()
    assert {name: places for name, places in shared.items() if name not in known} == {}


def test_nothing_tracked_refers_outside_the_project() -> None:
    listing = subprocess.run(
        ["git", "ls-files", "-z"], cwd=ROOT, capture_output=True, text=True, check=True
    )
    outside = re.compile(r"\.\./share[d]|/wor[k]/|/roo[t]/|index-ur[l]|extra-inde[x]")
    for name in filter(None, listing.stdout.split("\0")):
        path = ROOT / name
        if path.suffix == ".json" or not path.is_file():
            continue
        for number, line in enumerate(path.read_text(errors="replace").splitlines(), 1):
            if "no-emit-index-url" in line:
                continue
            assert not outside.search(line), f"{name}:{number}: {line.strip()}"
