"""The policies, steps, checks and figures of the user's that one scenario file can name.

They come from the file's `modules`, from the objects that a script has passed, and from installed
packages. The last are searched only for a name that the others lack, because that takes time.
"""

from collections import ChainMap
from collections.abc import Mapping
from typing import Any

import yaml

from swimnomad.base.suggestions import choices
from swimnomad.base.user_code import Module, Reference, missing_permission
from swimnomad.base.user_code.modules import (
    Definition,
    Role,
    definitions_in,
    find_module,
    given_definitions,
    guarded,
    registered_modules,
)
from swimnomad.errors import ConfigError, UsageError
from swimnomad.protocol.swim.config import PolicyChoice
from swimnomad.protocol.swim.policy_calls import choice_of
from swimnomad.scenario.expect import CHECKS
from swimnomad.scenario.files.own_code.parameters import SINGLE_TYPES, is_single
from swimnomad.scenario.files.programs import refuse_commands
from swimnomad.scenario.files.reading import Reader
from swimnomad.scenario.files.validate_form import EXPECT_KEYS, STEP_KEYS
from swimnomad.scenario.spec.problem import fields_of
from swimnomad.scenario.steps import STEPS

NO_POLICY = "memberlist"
_BUILT_IN: Mapping[Role, tuple[Any, ...]] = {
    "policy": ((NO_POLICY,),),
    "step": (STEP_KEYS, STEPS),
    "check": (EXPECT_KEYS, CHECKS),
    "figure": (),
}
"""The collections of the names that the user's code cannot have."""


class OwnNames:
    """The user's definitions for one file."""

    def __init__(self, reader: Reader) -> None:
        self._reader = reader
        self._known: dict[Role, dict[str, Definition]] = {role: {} for role in _BUILT_IN}
        self.default_figures: tuple[Reference, ...] = ()
        """The figures of the file's modules."""
        self._add(given_definitions())

    def load(self, node: yaml.Node, scenario: str) -> None:
        """Execute the modules that the key `modules` of a scenario names.

        Raises:
            UsageError: If that is not permitted.
            UserCodeError: If one of them fails.
        """
        reader = self._reader
        items = reader.items(node, "modules")
        modules = [reader.quantity(item, "modules", self._find) for item in items]
        if modules and (remedy := missing_permission()):
            lines = [f"the Python module {one.path or one.name}" for one in modules]
            refuse_commands(scenario, [*lines, "any command that the file names"], remedy)
        for item, module in zip(items, modules, strict=True):
            definitions = definitions_in(module)
            try:
                self._add(definitions)
            except ConfigError as error:
                reader.fail(item, "modules", str(error))
            figures = (one.reference for one in definitions if one.role == "figure")
            self.default_figures = tuple(dict.fromkeys((*self.default_figures, *figures)))

    def _find(self, name: str) -> Module:
        if self._reader.folder is None:
            raise UsageError(f"cannot load {name!r}, because the scenario is not in a file")
        return find_module(name, self._reader.folder)

    def _add(self, definitions: list[Definition]) -> None:
        for one in definitions:
            if any(one.word in names for names in _BUILT_IN[one.role]):
                raise ConfigError(f"{one} has the name of a built-in one; rename it")
            if self._known[one.role].setdefault(one.word, one).reference != one.reference:
                raise ConfigError(f"{one} is defined twice; rename one of them")

    def _with(self, role: Role, word: str) -> dict[str, Definition]:
        """Return the definitions of one kind, with the installed ones if no other has a name."""
        known = self._known[role]
        if word in known:
            return known
        installed = (one for module in registered_modules() for one in definitions_in(module))
        return {one.word: one for one in installed if one.role == role} | known

    def extended[Kind](self, built_in: Mapping[str, Kind], word: str) -> Mapping[str, Kind]:
        """Return `STEPS` or `CHECKS` with the user's own, in order to look up a name."""
        own = self._with("step" if built_in is STEPS else "check", word)
        kinds = {name: one.value for name, one in own.items()}
        return ChainMap(kinds, dict(built_in))

    def _named(self, role: Role, node: yaml.Node, key: str) -> Definition:
        word = self._reader.read(node, str, key)
        if word not in (known := self._with(role, word)):
            names = choices(word, [*([NO_POLICY] if role == "policy" else []), *known], "(none)")
            remedy = "" if known else f"; name the Python file with your {role} in `modules`"
            self._reader.fail(
                node, key, f"unknown {role} {word!r}; expected one of {names}{remedy}"
            )
        return known[word]

    def figures(self, node: yaml.Node) -> tuple[Reference, ...]:
        """Read the key `figures`."""
        items = self._reader.items(node, "figures")
        named = (self._named("figure", item, "figures").reference for item in items)
        return tuple(dict.fromkeys(named))

    def policy(self, node: yaml.Node, key: str) -> PolicyChoice | str:
        """Read the name of a policy, or a mapping with its `name` and its parameters."""
        reader = self._reader
        found = reader.pairs(node, key) if isinstance(node, yaml.MappingNode) else {"name": node}
        if "name" not in found:
            reader.fail(node, key, "name is missing; write `{name: POLICY, PARAMETER: VALUE}`")
        if reader.read(found["name"], str, key) == NO_POLICY:
            if len(found) > 1:
                reader.fail(node, key, f"{NO_POLICY} has no parameters; use `overrides`")
            return NO_POLICY
        definition = self._named("policy", found["name"], key)
        for field in fields_of(definition.value).values():
            if field.name == "name" or not is_single(field.type):
                expected = f"another name than `name`, and one of the types {SINGLE_TYPES}"
                text = f"the parameter `{field.name}` of {definition} needs {expected}"
                reader.fail(node, key, f"{text}; if it is state, call it `_{field.name}`")
        pairs = node.value if len(found) > 1 else []
        given = yaml.MappingNode(node.tag, pairs, node.start_mark, node.end_mark)
        values = reader.values(given, definition.value, key, others=["name"])
        return choice_of(guarded(definition, lambda: definition.value(**values)))
