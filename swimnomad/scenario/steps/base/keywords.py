"""The names of steps and checks in scenario files, which are the tags of their classes."""

from types import ModuleType

import msgspec


def word_of(kind: type[msgspec.Struct]) -> str:
    """Return the name of a step or check in scenario files; empty for base classes."""
    return str(kind.__struct_config__.tag or "")


def by_word[Kind: msgspec.Struct](base: type[Kind], *modules: ModuleType) -> dict[str, type[Kind]]:
    """Return the steps or checks that these modules define, by name and in order."""
    found = [one for module in modules for one in vars(module).values() if isinstance(one, type)]
    return {word_of(one): one for one in found if issubclass(one, base) and word_of(one)}
