"""Loads the modules that references name, and finds what they define.

A decorator or a base class marks each policy, check, step and figure with a `Definition`. A file,
an installed package and a script therefore offer them in the same way.

A file is executed from the text in its `Module`, once per process and text. A worker thus runs the
text with which its scenario was loaded, and loading it after an edit gives the new text.
"""

import ast
import hashlib
import linecache
import os
import sys
import traceback
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass
from functools import cache, cached_property
from importlib import import_module
from importlib.util import decode_source, find_spec
from itertools import count
from pathlib import Path
from types import ModuleType
from typing import Any, Literal
lazy from importlib.metadata import entry_points

from swimnomad.base.inputs import note_input
from swimnomad.base.texts import read_file
from swimnomad.base.user_code import Module, Reference
from swimnomad.errors import ConfigError, UserCodeError
lazy from swimnomad.base.redaction import redact

ENTRY_POINT_GROUP = "swimnomad.extensions"
SOURCE_BYTES_MAX = 1_000_000
Role = Literal["policy", "check", "step", "figure"]
Namespace = Mapping[str, object]

_MARK = "__swimnomad__"
"""The attribute with the `Definition` of an object, or with the `Module` of an executed file."""
_OWN_FILES = (
    f"{Path(__file__).parents[2]}{os.sep}",
    "<frozen ",
    import_module.__code__.co_filename,
)
_namespaces: dict[Module, Namespace] = {}
_definitions: dict[Reference, Definition] = {}
_local_numbers = count()
_given: ContextVar[list[Definition]] = ContextVar("given")


@dataclass(eq=False)
class Definition:
    """One thing that a user's code defines.

    Attributes:
        word: Its name in scenario files.
        value: What the engine uses: the class of a policy, check or step, or a `FigureFunction`.
    """

    role: Role
    word: str
    value: Any
    _name: str
    _module: Module
    _namespace: Namespace

    @cached_property
    def reference(self) -> Reference:
        """The value that `resolve` turns back into this definition."""
        module = self._module
        if definition_of(self._namespace.get(self._name)) is not self:
            module = _local_module(f"{self._name} is not defined at the top level of a file")
        _definitions[reference := Reference(module, self._name)] = self
        return reference

    def __str__(self) -> str:
        return f"the {self.role} `{self.word}`"


def define(owner: Any, role: Role, word: str, value: object) -> Definition:  # noqa: ANN401 - a function or a class
    """Mark a function or a class that is being defined, and return its definition."""
    namespace = vars(sys.modules.get(owner.__module__) or ModuleType(""))
    definition = Definition(role, word, value, owner.__name__, _module_of(namespace), namespace)
    setattr(owner, _MARK, definition)
    return definition


def definition_of(value: object) -> Definition | None:
    """Return the definition with which a function or a class is marked, if any."""
    found = vars(value).get(_MARK) if callable(value) and hasattr(value, "__dict__") else None
    return found if isinstance(found, Definition) else None


def definitions_in(module: Module) -> list[Definition]:
    """Load a module, and return what it defines or imports, except for names such as `_Base`."""
    values = (value for name, value in namespace_of(module).items() if not name.startswith("_"))
    return list(filter(None, map(definition_of, values)))


def resolve(reference: Reference) -> Definition:
    """Return a definition, and load its module if this process has not.

    Raises:
        UserCodeError: If the module raises an exception, or is not the same on this machine.
    """
    if reference not in _definitions:
        module, name = reference.module, reference.name
        found = definition_of(namespace_of(module).get(name))
        if found is None:
            raise UserCodeError(f"{module.name} has no policy, check, step or figure named {name}")
        _definitions[reference] = found
    return _definitions[reference]


@contextmanager
def objects_given() -> Iterator[None]:
    """Let the files that are loaded in the block use the definitions passed to `give`."""
    with _given.set(given_definitions()):
        yield


def give(definition: Definition) -> None:
    """Offer a script's object to the loader, inside `objects_given`. It needs no permission."""
    _given.get().append(definition)


def given_definitions() -> list[Definition]:
    """Return the objects that a script has passed."""
    return list(_given.get([]))


# --- modules --------------------------------------------------------------------------------------


def find_module(name: str, directory: Path = Path()) -> Module:
    """Return the module in a `.py` file, or the one with a name to import. This executes nothing.

    Raises:
        ConfigError: If there is no such file or module.
    """
    if not name.endswith(".py"):
        return Module(name, _package_digest(name.partition(".")[0]))
    path = Path(os.path.abspath(directory / name))
    note_input(path)
    try:
        source = decode_source(read_file(path, SOURCE_BYTES_MAX))
    except (SyntaxError, UnicodeDecodeError) as error:
        raise ConfigError(f"{path}: cannot be read as Python source: {error}") from None
    return module_with(path.name, source, str(path))


def module_with(name: str, source: str, path: str = "") -> Module:
    """Return the module of a file with this text."""
    return Module(name, hashlib.sha256(source.encode()).hexdigest(), path, source)


@cache
def registered_modules() -> tuple[Module, ...]:
    """Return the modules that installed packages have registered with an entry point."""
    names = {point.module for point in entry_points(group=ENTRY_POINT_GROUP)}
    return tuple(map(find_module, sorted(names)))


def is_registered(module: Module) -> bool:
    """Return whether a module belongs to a package that has an entry point."""
    return not module.is_file and any(one.digest == module.digest for one in registered_modules())


@cache
def is_self_contained(module: Module) -> bool:
    """Return whether its digest covers all that a module runs, other than installed libraries."""
    if module.why_local:
        return False
    imported: set[str] = set()
    for node in ast.walk(ast.parse(module.source)):
        if isinstance(node, ast.Import):
            imported.update(alias.name for alias in node.names)
        elif isinstance(node, ast.ImportFrom):
            imported.add(node.module or "")
    packages = {name.partition(".")[0] for name in imported}
    return all(map(_is_library, packages - {"swimnomad", *sys.stdlib_module_names}))


def namespace_of(module: Module) -> Namespace:
    """Load a module, and return its names. See `resolve` for errors."""
    if module not in _namespaces:
        _namespaces[module] = guarded(module.name, _execute if module.is_file else _import, module)
    return _namespaces[module]


def _execute(module: Module) -> Namespace:
    filename = module.path or module.name
    # Tracebacks then quote this text, even if the file has changed or is on another machine.
    linecache.cache[filename] = len(module.source), None, module.source.splitlines(True), filename
    loaded = ModuleType(f"{Path(module.name).stem}@{module.digest[:12]}")
    vars(loaded).update({"__file__": filename, _MARK: module})
    sys.modules[loaded.__name__] = loaded  # Type hints and dataclasses are looked up there.
    sys.path.append(directory := os.path.dirname(filename))
    try:
        exec(compile(module.source, filename, "exec", dont_inherit=True), vars(loaded))
    finally:
        sys.path.remove(directory)
    return vars(loaded)


def _import(module: Module) -> Namespace:
    if find_module(module.name) != module:
        raise UserCodeError(f"this machine has another version of the module {module.name}")
    return vars(import_module(module.name))


def _module_of(namespace: Namespace) -> Module:
    """Return the module whose top-level code is running with these names."""
    if isinstance(executed := namespace.get(_MARK), Module):
        return executed
    name, file = str(namespace["__name__"]), str(namespace.get("__file__"))
    if not (file.endswith(".py") and os.path.isfile(file)):
        return _local_module("it is not defined in a file")
    is_script = name in ("__main__", "__mp_main__")
    if not is_script and (namespace.get("__package__") or _is_library(name)):
        return find_module(name)
    module = find_module(file)
    if is_script and not _has_main_guard(module.source):
        return _local_module(f'{module.name} lacks an `if __name__ == "__main__":` guard')
    _namespaces[module] = namespace
    return module


def _has_main_guard(source: str) -> bool:
    tests = (node.test for node in ast.parse(source).body if isinstance(node, ast.If))
    return any("__name__" in ast.unparse(test) for test in tests)


def _local_module(why: str) -> Module:
    return Module("(script)", f"{os.getpid()}-{next(_local_numbers)}", why_local=why)


@cache
def _package_digest(package: str) -> str:
    spec = find_spec(package) if package.isidentifier() else None
    if spec is None:
        raise ConfigError(f"expected a .py file or an installed module, got {package!r}")
    directories = map(Path, spec.submodule_search_locations or ())
    files = sorted(file for directory in directories for file in directory.rglob("*.py"))
    digest = hashlib.sha256(package.encode())
    for file in files or ([Path(spec.origin)] if spec.origin and spec.has_location else []):
        digest.update(hashlib.sha256(file.read_bytes()).digest())
    return digest.hexdigest()


def _is_library(package: str) -> bool:
    module = sys.modules.get(package)
    spec = module.__spec__ if module else find_spec(package)
    parts = Path(spec.origin or "").parts if spec else ()
    return not {"site-packages", "dist-packages"}.isdisjoint(parts)


# --- errors ---------------------------------------------------------------------------------------


def guarded[*Args, T](who: object, function: Callable[[*Args], T], *args: *Args) -> T:
    """Call the user's code, which the text of `who` names.

    Raises:
        UserCodeError: If it raises an exception, which is then the cause.
    """
    try:
        return function(*args)
    except UserCodeError:
        raise
    except (Exception, SystemExit) as error:  # An exit with status 0 would look like a pass.
        report = traceback.TracebackException.from_exception(error)
        report.stack[:] = [one for one in report.stack if not one.filename.startswith(_OWN_FILES)]
        details = redact("".join(report.format()), of_program=True)
        raise UserCodeError(f"{who} raised an exception", details) from error
