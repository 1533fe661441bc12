"""What features run beside the nodes of a backend."""

from collections.abc import Container, Iterator
from typing import Any

from swimnomad.scenario.spec.capabilities import capabilities
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.scenario.spec.features import declared, feature_of
from swimnomad.scenario.steps.base.backend import Backend


class FeaturePart[B: Backend]:
    """Base class for the part of a feature on one backend.

    A part that has timers or state must add itself, or a `Part` that answers for it, to the
    backend's `parts`. Otherwise a run would end without waiting for it.
    """

    def __init__(self, backend: B) -> None:
        self._backend = backend

    @classmethod
    def is_needed(cls, cluster: ScenarioCluster) -> bool:
        """Return whether a cluster that uses the feature has this part."""
        return True

    async def open(self) -> None:
        """Start the part. A simulator has not booted any nodes yet, but real agents are running."""

    def take_samples(self) -> None:
        """Emit what the part reads only at intervals; see `Backend.take_samples`."""


class FeatureParts:
    """The parts of one backend, in the order of their creation."""

    def __init__(self, backend: Backend) -> None:
        self._backend = backend
        self._module = capabilities(backend.name).feature_module
        self._parts: dict[type, FeaturePart[Any]] = {}
        self._by_protocol: dict[type, object] = {}

    def __iter__(self) -> Iterator[FeaturePart[Any]]:
        return iter(self._parts.values())

    def add(self, features: Container[str], cluster: ScenarioCluster) -> None:
        """Create the parts that some features need in a cluster."""
        for kind in declared(FeaturePart, self._module, features):
            if kind.is_needed(cluster):
                self._part(kind)

    def implementing(self, protocol: type) -> object:
        """Return the part that implements a protocol, which may start now; or else the backend."""
        if protocol not in self._by_protocol:
            kinds = declared(FeaturePart, self._module, [feature_of(protocol)])
            parts = (self._part(kind) for kind in kinds if issubclass(kind, protocol))
            self._by_protocol[protocol] = next(parts, self._backend)
        return self._by_protocol[protocol]

    def _part(self, kind: type[FeaturePart[Any]]) -> FeaturePart[Any]:
        if kind not in self._parts:
            self._parts[kind] = kind(self._backend)
        return self._parts[kind]


def backend_for[B: Backend](base: type[B], cluster: ScenarioCluster) -> type[B]:
    """Return the subclass with which a feature replaces a backend, or else that backend."""
    kinds = [base, *declared(base, capabilities(base.name).feature_module, cluster.features)]
    return next(kind for kind in reversed(kinds) if kind.is_needed(cluster))
