"""The names of steps and checks in scenario files, which are the tags of their classes."""

from collections.abc import Iterable, Iterator, Mapping
from itertools import chain

import msgspec

from swimnomad.scenario.spec.features import classes_of, declared


def word_of(kind: type[msgspec.Struct]) -> str:
    """Return the name of a step or check in scenario files; empty for base classes."""
    return str(kind.__struct_config__.tag or "")


class Vocabulary[Kind: msgspec.Struct](Mapping[str, type[Kind]]):
    """The steps or the checks, by name: first the engine's, and then those of the features.

    A lookup imports their modules only up to the one that has the name.

    Args:
        base: Their base class.
        modules: The modules in which the engine defines them.
        feature_module: The name of the module in which a feature defines them.
    """

    def __init__(self, base: type[Kind], modules: Iterable[str], feature_module: str) -> None:
        self._base, self._modules, self._feature_module = base, tuple(modules), feature_module
        self._found: dict[str, type[Kind]] = {}

    def __getitem__(self, word: str) -> type[Kind]:
        if word not in self._found:
            kind = next((kind for kind in self._kinds() if word_of(kind) == word), None)
            if kind is None:
                raise KeyError(word)
            self._found[word] = kind
        return self._found[word]

    def __iter__(self) -> Iterator[str]:
        return map(word_of, self._kinds())

    def __len__(self) -> int:
        return sum(1 for _ in self._kinds())

    def _kinds(self) -> Iterator[type[Kind]]:
        own = (kind for module in self._modules for kind in classes_of(module))
        for kind in chain(own, declared(self._base, self._feature_module)):
            if issubclass(kind, self._base) and word_of(kind):
                yield kind
