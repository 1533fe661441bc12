"""From the arguments of `Cluster` to the driver that runs it."""

import os
import sys
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path

from msgspec.structs import replace

from swimnomad.base.platforms import require_unix
from swimnomad.base.suggestions import choices
from swimnomad.errors import ConfigError, UsageError
from swimnomad.scenario.files.aliases import with_role_names
from swimnomad.scenario.spec.capabilities import ATTACHED, CAPABILITIES, capabilities
from swimnomad.scenario.spec.python_values import scalar_text
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.scripting.arguments import given, parse, validate
from swimnomad.scripting.driver import Driver
from swimnomad.scripting.sim_driver import SimDriver
lazy from swimnomad.clusters.places.place import AttachOptions
lazy from swimnomad.features.apps.processes.function import Main
lazy from swimnomad.features.apps.sim.member_list import Members
lazy from swimnomad.scripting.real_driver import RealDriver
lazy from swimnomad.scripting.worker import Start
lazy from swimnomad.tools.served.gossip.options import PortOptions

UNNAMED_APP = "__main__:app"
"""The `cluster.app` of a function that cannot be imported."""


def backend_of(on: str | None, attach: object, *, has_attach_options: bool) -> str:
    """Return the name of the backend that `on` or `attach` selects."""
    if attach is not None:
        if on is not None:
            raise ConfigError("attach: cannot be combined with `on`")
        return ATTACHED
    if has_attach_options:
        raise ConfigError(
            "key_file, datacenter, keep_faults and allow_remote_engine require `attach`"
        )
    known = [name for name, backend in CAPABILITIES.items() if backend.runs_protocol]
    if on is not None and on not in known:
        raise ConfigError(f"on: expected one of {choices(on, known)}, got {on!r}")
    return on or "sim"


def function_keys(key: str, app: object) -> dict[str, object]:
    """Return the keys with which a scenario file names a function of the application."""
    if app is None or isinstance(app, str):
        return {key: app}
    module, name = sys.modules.get(getattr(app, "__module__", "")), getattr(app, "__name__", "")
    spec = getattr(module, "__spec__", None)
    if spec is None or not spec.has_location or getattr(module, name, None) is not app:
        return {key: UNNAMED_APP}
    depth = len(spec.parent.split(".")) if spec.parent else 0
    return {key: f"{spec.name}:{name}", "app-dir": Path(spec.origin).parents[depth]}


def parse_setup(top: Mapping[str, object], cluster: Mapping[str, object], on: str) -> Scenario:
    """Parse the top-level keys and the `cluster` section of a script's scenario."""
    names_product = bool({"product", "config"} & cluster.keys())
    has_nomad_clients = capabilities(on).is_attached and not names_product
    setup = parse(given({**top, "cluster": cluster}), has_nomad_clients=has_nomad_clients)
    return replace(setup, exact_timing=True)


def start_cluster(
    setup: Scenario, seed: int, on: str, app: Main | str | None, members: Members | str | None
) -> Driver:
    """Validate the setup of a new cluster, and return its driver."""
    setup = with_role_names(setup)
    validate(setup, on)
    if capabilities(on).is_exact_simulator:
        main = None if isinstance(app, str) else app
        lister = None if isinstance(members, str) else members
        return SimDriver(setup, seed, main, lister)
    require_unix("a cluster of real agents")
    return RealDriver(Start(setup, seed, on))


def serve_cluster(
    setup: Scenario, seed: int, listen: str, join: str | Sequence[str], tags: Mapping[str, str]
) -> Driver:
    """Like `start_cluster`, for simulated nodes with real ports."""
    require_unix("a simulated cluster with real ports")
    addresses = (join,) if isinstance(join, str) else tuple(join)
    ports = PortOptions(str(listen), addresses, {key: scalar_text(tags[key]) for key in tags})
    setup = replace(with_role_names(setup), has_outside=True)
    validate(setup, "sim")
    try:
        ports.check(setup.cluster)
    except UsageError as error:
        raise ConfigError(str(error)) from None
    return RealDriver(Start(setup, seed, "sim", ports=ports))


def attach_to_cluster(
    setup: Scenario,
    seed: int,
    target: str | os.PathLike[str],
    *,
    given_keys: Iterable[str],
    program: str,
    key_file: str | os.PathLike[str] | None,
    datacenter: str,
    keep_faults: bool,
    allow_remote_engine: bool,
) -> Driver:
    """Return the driver of a running cluster. `given_keys` are the script's keys of `cluster`."""
    require_unix("a cluster of real agents")
    options = AttachOptions(
        os.fspath(target),
        program,
        Path(key_file) if key_file else None,
        allow_commands=True,
        allow_remote_engine=allow_remote_engine,
        keep_faults=keep_faults,
        datacenter=datacenter,
    )
    keys = tuple(f"cluster.{key}" for key in given_keys)
    return RealDriver(Start(setup, seed, ATTACHED, options, keys))
