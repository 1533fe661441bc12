"""A gossip-cluster simulator with the real SWIM protocol.

Start with `Cluster`; docs/reference/python.md lists all names. They are imported on first use,
so that the command line starts quickly.

This marker keeps pytest from warning if the module was imported before pytest started:
PYTEST_DONT_REWRITE
"""

from importlib import import_module

from swimnomad.base.version import __version__ as __version__

TYPE_CHECKING = False  # Importing `typing` would take longer than the rest of this file.

_EXPORTS = {
    name: f"swimnomad.{module}"
    for module, names in {
        "scripting.cluster": "Cluster",
        "scripting.simulation": "Simulation",
        "scripting.session": "ExpectationFailed",
        "scripting.playback": "NodeInfo",
        "scripting.driver": "MemberView",
        "protocol.cluster_views": "OutsideMember OutsideReport",
        "scripting.generated.options": "ClusterOptions",
        "scripting.events": "EventRecord EventKind",
        "scenario.results.result": "Result",
        "scenario.facts.events": "CheckResult",
        "scripting.builders": "steps checks",
        "scripting.arguments": "StepResult StepOptions StepSpec CheckSpec Rate Targets Delay",
        "scenario.spec.python_values": "Duration",
        "scenario.run": "run_file",
        "tools.report.reader": "read_record",
        "scripting.sweeping": "sweep SweepResult",
        "scripting.tuning": "tune",
        "tools.tune.advice": "Advice Option",
        "tools.tune.scorecard": "Figures",
        "tools.diagnose.diagnosis": "diagnose Diagnosis",
        "tools.diagnose.findings": "Finding",
        "tools.probe.result": "probe ProbeResult ProbedNode ProbedLink",
        "live.embed.api": "join PendingMember LocalMember AsyncMember BlockingMember",
        "live.embed.records": "PoolMember MemberStatus PoolEvent MembershipEvent BroadcastEvent "
        "QueryEvent QueryResult",
        "nomad.process.events_lost": "EventsLost",
    }.items()
    for name in names.split()
}
"""The module of each public name. Keep it in sync with the imports below and `__all__`."""

__all__ = [  # noqa: RUF022 - in the order of the reference
    "Cluster",
    "Simulation",
    "ClusterOptions",
    "StepResult",
    "NodeInfo",
    "MemberView",
    "OutsideMember",
    "OutsideReport",
    "EventRecord",
    "EventKind",
    "Result",
    "CheckResult",
    "ExpectationFailed",
    "steps",
    "StepOptions",
    "StepSpec",
    "checks",
    "CheckSpec",
    "Duration",
    "Rate",
    "Targets",
    "Delay",
    "run_file",
    "read_record",
    "sweep",
    "SweepResult",
    "tune",
    "Advice",
    "Option",
    "Figures",
    "diagnose",
    "Diagnosis",
    "Finding",
    "probe",
    "ProbeResult",
    "ProbedNode",
    "ProbedLink",
    "join",
    "PendingMember",
    "LocalMember",
    "AsyncMember",
    "BlockingMember",
    "PoolMember",
    "MemberStatus",
    "PoolEvent",
    "MembershipEvent",
    "BroadcastEvent",
    "QueryEvent",
    "QueryResult",
    "EventsLost",
]

if TYPE_CHECKING:
    from swimnomad import errors as errors
    from swimnomad.live.embed.api import (
        AsyncMember,
        BlockingMember,
        LocalMember,
        PendingMember,
        join,
    )
    from swimnomad.live.embed.records import (
        BroadcastEvent,
        MembershipEvent,
        MemberStatus,
        PoolEvent,
        PoolMember,
        QueryEvent,
        QueryResult,
    )
    from swimnomad.nomad.process.events_lost import EventsLost
    from swimnomad.protocol.cluster_views import OutsideMember, OutsideReport
    from swimnomad.scenario.facts.events import CheckResult
    from swimnomad.scenario.results.result import Result
    from swimnomad.scenario.run import run_file
    from swimnomad.scenario.spec.python_values import Duration
    from swimnomad.scripting.arguments import (
        CheckSpec,
        Delay,
        Rate,
        StepOptions,
        StepResult,
        StepSpec,
        Targets,
    )
    from swimnomad.scripting.builders import checks, steps
    from swimnomad.scripting.cluster import Cluster
    from swimnomad.scripting.driver import MemberView
    from swimnomad.scripting.events import EventKind, EventRecord
    from swimnomad.scripting.generated.options import ClusterOptions
    from swimnomad.scripting.playback import NodeInfo
    from swimnomad.scripting.session import ExpectationFailed
    from swimnomad.scripting.simulation import Simulation
    from swimnomad.scripting.sweeping import SweepResult, sweep
    from swimnomad.scripting.tuning import tune
    from swimnomad.tools.diagnose.diagnosis import Diagnosis, diagnose
    from swimnomad.tools.diagnose.findings import Finding
    from swimnomad.tools.probe.result import ProbedLink, ProbedNode, ProbeResult, probe
    from swimnomad.tools.report.reader import read_record
    from swimnomad.tools.tune.advice import Advice, Option
    from swimnomad.tools.tune.scorecard import Figures
else:  # Hidden from type checkers, which would otherwise accept any misspelled name.

    def __getattr__(name: str) -> object:
        if name == "errors":
            return import_module("swimnomad.errors")
        if name not in _EXPORTS:
            raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
        value = globals()[name] = getattr(import_module(_EXPORTS[name]), name)
        return value

    def __dir__() -> list[str]:
        return [*__all__, "__version__"]
