"""A gossip-cluster simulator with the real SWIM protocol.

Start with `Cluster`; docs/reference/python.md lists all names. They are imported on first use,
so that the command line starts quickly.

Nothing inside the package may import those names from here.

This marker keeps pytest from warning if the module was imported before pytest started:
PYTEST_DONT_REWRITE
"""

from swimnomad.base.version import __version__ as __version__
lazy from swimnomad import errors as errors
lazy from swimnomad.features.extensions.facts import StatusChange, SuspicionPeriod
lazy from swimnomad.features.extensions.views import History, Members
lazy from swimnomad.live.embed.api import (
    AsyncMember,
    BlockingMember,
    LocalMember,
    PendingMember,
    join,
)
lazy from swimnomad.live.embed.records import (
    BroadcastEvent,
    MembershipEvent,
    MemberStatus,
    PoolEvent,
    PoolMember,
    QueryEvent,
    QueryResult,
)
lazy from swimnomad.nomad.process.events_lost import EventsLost
lazy from swimnomad.products.installed import product
lazy from swimnomad.protocol.cluster_views import OutsideMember, OutsideReport
lazy from swimnomad.protocol.swim.policy import Candidates, LocalNode, MessageKind, Peer, Policy
lazy from swimnomad.scenario.facts.events import CheckResult
lazy from swimnomad.scenario.files.own_code.parameters import Fraction, NodeName, NodeNames, Seconds
lazy from swimnomad.scenario.results.result import Result
lazy from swimnomad.scenario.run import run_file
lazy from swimnomad.scenario.spec.python_values import Duration
lazy from swimnomad.scripting.arguments import (
    CheckSpec,
    Delay,
    Rate,
    StepOptions,
    StepResult,
    StepSpec,
    Targets,
)
lazy from swimnomad.scripting.builders import checks, steps
lazy from swimnomad.scripting.cluster import Cluster
lazy from swimnomad.scripting.driver import MemberView
lazy from swimnomad.scripting.events import EventKind, EventRecord
lazy from swimnomad.scripting.extending import check, figure, step
lazy from swimnomad.scripting.generated.options import ClusterOptions
lazy from swimnomad.scripting.own_step import Actions
lazy from swimnomad.scripting.playback import NodeInfo
lazy from swimnomad.scripting.session import ExpectationFailed
lazy from swimnomad.scripting.simulation import Simulation
lazy from swimnomad.scripting.sweeping import SweepResult, sweep
lazy from swimnomad.scripting.tuning import tune
lazy from swimnomad.tools.diagnose.diagnosis import Diagnosis, diagnose
lazy from swimnomad.tools.diagnose.findings import Finding
lazy from swimnomad.tools.probe.result import ProbedLink, ProbedNode, ProbeResult, probe
lazy from swimnomad.tools.report.reader import read_record
lazy from swimnomad.tools.tune.advice import Advice, Option
lazy from swimnomad.tools.tune.scorecard import Figures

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
    "Policy",
    "LocalNode",
    "Peer",
    "Candidates",
    "MessageKind",
    "check",
    "Members",
    "step",
    "Actions",
    "figure",
    "History",
    "StatusChange",
    "SuspicionPeriod",
    "Seconds",
    "Fraction",
    "NodeName",
    "NodeNames",
    "product",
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
