"""The names of steps and checks in scenario files, which are the tags of their classes."""

from collections.abc import Iterable, Iterator, Mapping
from types import ModuleType

import msgspec

from swimnomad.scenario.spec.features import declared


def word_of(kind: type[msgspec.Struct]) -> str:
    """Return the name of a step or check in scenario files; empty for base classes."""
    return str(kind.__struct_config__.tag or "")


class Vocabulary[Kind: msgspec.Struct](Mapping[str, type[Kind]]):
    """The steps or the checks, by name: first the engine's, and then those of the features.

    Args:
        base: Their base class.
        feature_module: The name of the module in which a feature defines them.
        modules: The modules in which the engine defines them.
    """

    def __init__(self, base: type[Kind], feature_module: str, *modules: ModuleType) -> None:
        self._base, self._feature_module = base, feature_module
        values = (one for module in modules for one in vars(module).values())
        own = (one for one in values if isinstance(one, type) and issubclass(one, base))
        self._known = dict(_named(own))
        self._own = tuple(self._known)

    def __getitem__(self, word: str) -> type[Kind]:
        if word not in self._known:  # Import the features only up to the one that has the word.
            for name, kind in self._of_features():
                if name == word:
                    self._known[name] = kind
                    break
        return self._known[word]

    def __iter__(self) -> Iterator[str]:
        yield from self._own
        yield from (word for word, _ in self._of_features())

    def __len__(self) -> int:
        return sum(1 for _ in self)

    def _of_features(self) -> Iterator[tuple[str, type[Kind]]]:
        return _named(declared(self._base, self._feature_module))


def _named[Kind: msgspec.Struct](kinds: Iterable[type[Kind]]) -> Iterator[tuple[str, type[Kind]]]:
    return ((word, kind) for kind in kinds if (word := word_of(kind)))
