"""Gives a simulated run one Agent API, which all of its clients share."""

from functools import cached_property

from swimnomad.scenario.backends.shared.feature_parts import FeaturePart
from swimnomad.scenario.backends.sim.backend import SimBackend
from swimnomad.scenario.steps.base.backend import ability
lazy from swimnomad.features.api.sim.api import SimApi


class ApiPart(FeaturePart[SimBackend]):
    """Keeps the one `SimApi` of a run."""

    @cached_property
    def api(self) -> SimApi:
        """The API, which starts when it is first used."""
        return SimApi(self._backend)


def api_of(backend: SimBackend) -> SimApi:
    """Return the API of a simulated run."""
    return ability(backend, ApiPart).api
