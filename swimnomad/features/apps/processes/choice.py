"""Selects how the user's own code runs, and imports only what that needs."""

from swimnomad.base.platforms import require_unix
from swimnomad.features.apps.processes.application import Application
from swimnomad.scenario.spec.cluster import ScenarioCluster
lazy from swimnomad.features.apps.processes.function import FunctionApp
lazy from swimnomad.features.apps.processes.programs import Programs


def application_of(cluster: ScenarioCluster, *, is_recorded: bool = False) -> Application:
    """Return the application for one run of a cluster with `app` or with commands."""
    if cluster.runs_function:
        return FunctionApp(cluster, is_recorded=is_recorded)
    require_unix("a program on sim")
    return Programs(is_recorded=is_recorded)
