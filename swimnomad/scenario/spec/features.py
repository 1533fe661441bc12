"""The list of features, and how the engine finds what they declare.

A feature is a directory in `swimnomad/features`. It declares what it adds by subclassing the
engine's base classes, in modules with fixed names. Each of these modules is optional:

    keys         ClusterKeys   keys of `cluster`
    validation   Rules         errors in a scenario that uses the feature
    steps        StepKind      steps
    checks       CheckKind     checks
    facts        FeatureTopic  state that follows from the events of a run
    running      Overseer      what happens beside the steps, on every backend
    figures      Figures       fields of a result
    results      Reporter      their values, and the sentences of a summary
    on_sim, on_model, on_agents
                 FeaturePart   what runs beside the nodes on that backend

A feature that changes how the engine works, rather than adding to it, subclasses the class that it
changes: `SimBackend` in `on_sim`, and `Run`, `StepContext` or `RolloutDriver` in `running`.

The engine imports a module only when it needs that module. It looks for a key, a step or a check
among the features only if it has none of that name. So a run imports no feature unless its
scenario uses one.
"""

from collections.abc import Container, Iterator
from functools import cache
from importlib import import_module
from importlib.util import find_spec

PACKAGE = "swimnomad.features"
FEATURES = (
    "updates",
    "ring",
    "servers",
    "clients",
    "apps",
    "drills",
    "api",
    "tool_nodes",
    "extensions",
)
"""The features. Each may import those before it."""


def declared[T](
    base: type[T], module: str, features: Container[str] = FEATURES
) -> Iterator[type[T]]:
    """Yield the subclasses of `base` that some features define in their module of this name."""
    for feature in filter(features.__contains__, FEATURES):
        yield from (kind for kind in classes_in(feature, module) if issubclass(kind, base))


def variant_of[T](base: type[T], module: str, features: Container[str]) -> type[T]:
    """Return the subclass with which the last of some features replaces a class, or that class."""
    return [base, *declared(base, module, features)][-1]


@cache
def classes_in(feature: str, module: str) -> tuple[type, ...]:
    """Return the classes that a module of a feature defines; none if it has no such module."""
    name = f"{PACKAGE}.{feature}.{module}"
    if feature not in FEATURES or find_spec(name) is None:
        return ()
    return classes_of(name)


@cache
def classes_of(module: str) -> tuple[type, ...]:
    """Import a module, and return the classes that it defines, in their order."""
    values = vars(import_module(module)).values()
    return tuple(one for one in values if isinstance(one, type) and one.__module__ == module)


def feature_of(kind: type) -> str:
    """Return the feature that defines a class; empty if the engine does."""
    before, _, path = kind.__module__.partition(f"{PACKAGE}.")
    return "" if before else path.partition(".")[0]
