"""What a step or check can know about its scenario while it validates its arguments."""

from collections.abc import Iterable, Sequence
from copy import copy
from itertools import chain
from typing import Self

from swimnomad.base.names import OUTSIDE
from swimnomad.base.user_code import Reference
from swimnomad.products.program import Program
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.scenario.spec.initial_conditions import AttachedCluster
from swimnomad.scenario.spec.problem import Problem, Problems
from swimnomad.scenario.spec.targets import is_random, matching
from swimnomad.scenario.steps.base.step_traits import StepTraits
lazy from swimnomad.scenario.spec.limits import exceeded_limit


class Survey:
    """The state of a scenario's validation: what the file has defined so far."""

    def __init__(
        self, cluster: ScenarioCluster, on: str, attached: AttachedCluster | None, has_outside: bool
    ) -> None:
        self.cluster = cluster
        self.has_outside = has_outside
        self.on = on
        """The backend."""
        self.names = cluster.member_regions
        """The region of each node defined so far."""
        self.clients = cluster.client_places | dict.fromkeys(cluster.tool_nodes, "")
        """Nomad's clients and the tools, which are not in `names`."""
        self.places = cluster.all_places
        """The zone of each node, or its region if it has no zone."""
        for name in attached.followed if attached else ():
            self.names[name] = self.places[name] = next(iter(self.cluster.by_region))
        self.steps: dict[str, StepTraits] = {}
        """The steps so far by dotted name, including those inside loops."""
        self.ids: dict[str, StepTraits] = {}
        """The steps so far by ID."""
        self.programs: list[Program] = []
        """The programs that nodes run, without the unknown ones and the tools beside servers."""
        self.figures: Sequence[Reference] = ()
        """The user's figures."""
        self.updates = 0
        """The number of updates that the steps so far send, including repetitions."""
        self.stopped: set[str] = set()
        """The nodes that the steps so far may have stopped. They do not count towards a limit."""

    def matching(self, targets: Sequence[str]) -> set[str]:
        """Return the known nodes that match these names, globs, zones and regions."""
        names = {**self.names, **self.clients}
        if self.has_outside:
            names[OUTSIDE] = ""
        certain = (one for one in targets if not is_random(one))
        return {name for one in certain for name in matching(one, names, self.places)}

    def limit_problems(self, key: str, added: int, server_regions: Iterable[str]) -> Problems:
        """Yield an error if further nodes are certain to exceed a limit; see `exceeded_limit`.

        `StepContext.check_limits` decides the cases that depend on the run.
        """
        nodes = len(self.places) - len(self.stopped) + added
        regions = chain(self.server_regions(self.places.servers - self.stopped), server_regions)
        if text := exceeded_limit(self.cluster, self.on, nodes, regions):
            yield Problem(key, text)

    def server_regions(self, names: set[str]) -> list[str]:
        """Return the region of each server among some nodes, in alphabetical order."""
        return sorted(self.names[name] for name in names & self.places.servers)


class Rules:
    """Base class for the validation that a feature adds. One instance follows one scenario."""

    def __init__(self, survey: Survey) -> None:
        self.survey, self.cluster, self.on = survey, survey.cluster, survey.on

    def following(self, survey: Survey) -> Self:
        """Return a copy for a copy of the survey. It shares the attributes, so only rebind them."""
        rules = copy(self)
        rules.survey = survey
        return rules

    def cluster_problems(self) -> Problems:
        """Yield the errors of the `cluster` section, unless it describes an attached cluster."""
        yield from ()

    def pool_problems(self) -> Problems:
        """Yield the errors of `cluster` that also depend on the steps."""
        yield from ()

    def refusals(self, word: str, key: str, *, is_universal: bool, needs_member: bool) -> Problems:
        """Yield why the nodes cannot take a step or check; see the traits of those names."""
        yield from ()

    def step_problems(self, args: StepTraits, key: str) -> Problems:
        """Yield the errors of the next step. The survey knows the nodes that it starts."""
        yield from ()
