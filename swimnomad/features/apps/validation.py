"""Validation of what the nodes run, and of what a scenario asks of that."""

import re
from collections.abc import Sequence

from swimnomad.base.suggestions import choices
from swimnomad.errors import UsageError
from swimnomad.features.apps.keys import AppKeys
from swimnomad.products.catalog import BUILT_IN
from swimnomad.products.program import OWN_AGENT, Program
from swimnomad.scenario.files.validate_programs import definition_problems
from swimnomad.scenario.spec.capabilities import capabilities
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.scenario.spec.problem import Problem, Problems
from swimnomad.scenario.spec.quantities import LOCAL_NODES_MAX
from swimnomad.scenario.spec.targets import matching
from swimnomad.scenario.steps.base.step_traits import StepTraits
from swimnomad.scenario.steps.base.survey import Rules
from swimnomad.scenario.steps.boots import RestartStep, StartStep
from swimnomad.scenario.steps.nodes import ConflictStep
lazy from swimnomad.features.apps.sim.program.command import parse_command


class AppRules(Rules):
    """The backend must be able to run each program, and the programs must support each step."""

    def cluster_problems(self) -> Problems:
        yield from _function_problems(self.cluster, self.on)
        yield from program_problems(self.cluster, self.on)

    def pool_problems(self) -> Problems:
        yield from pool_problems(self.cluster, self.survey.programs)

    def step_problems(self, args: StepTraits, key: str) -> Problems:
        cluster = self.cluster
        if args.new_program:
            yield from name_problems(self.cluster, args.new_program, f"{key}.program", self.on)
        if isinstance(args, RestartStep) and args.label:
            yield from unsupported(self.survey.programs, "labels", f"{key}.label")
        if isinstance(args, StartStep | RestartStep) and cluster.runs_function and not args.join:
            yield Problem(f"{key}.join", "cannot be false with `app`, which joins by itself")
        lacks_command = cluster.runs_commands and not cluster.main_program.command
        if isinstance(args, StartStep) and args.target and lacks_command:
            yield Problem(key, f"{args.target[0]} has no command; set cluster.program")
        if isinstance(args, ConflictStep):
            if cluster.runs_function:
                yield Problem(
                    key, "not supported with `app`; start a node that passes the name to join"
                )
            elif cluster.runs_commands:
                yield Problem(key, "not supported with a command")

    def refusals(self, word: str, key: str, *, is_universal: bool, needs_member: bool) -> Problems:
        # The simulator can do more to a process than a real host can.
        is_simulated = self.cluster.runs_commands and capabilities(self.on).runs_python
        if not (is_universal or is_simulated):
            yield from unsupported(self.survey.programs, word, key)
        if needs_member and self.cluster.of(AppKeys).app_members:
            yield Problem(key, f"{word} requires swimnomad's gossip, which app-members replaces")
        elif needs_member and is_simulated:
            yield Problem(key, f"{word} requires swimnomad's gossip, which the program replaces")


def _function_problems(cluster: ScenarioCluster, on: str) -> Problems:
    keys = cluster.of(AppKeys)
    if not keys.app:
        if keys.app_dir or keys.app_loop:
            yield Problem(f"cluster.app-{'dir' if keys.app_dir else 'loop'}", "requires `app`")
        if keys.app_members:
            yield Problem("cluster.app-members", "requires `app`")
    elif keys.app_members and not re.fullmatch(r"[\w.]+:[\w.]+", keys.app_members):
        text = f"expected package.module:function, got {keys.app_members!r}"
        yield Problem("cluster.app-members", text)
    elif not re.fullmatch(r"[\w.]+:[\w.]+", keys.app):
        yield Problem("cluster.app", f"expected package.module:function, got {keys.app!r}")
    elif not capabilities(on).runs_python:
        yield Problem("cluster.app", f"not supported on {on}; use --on sim")
    elif cluster.product or cluster.raft:
        yield Problem("cluster.app", "requires a scenario without `product`, `raft` and `servers`")
    elif cluster.start != "empty":
        text = f"cannot be {cluster.start} with `app`, which joins by itself"
        yield Problem("cluster.start", text)


def unsupported(programs: Sequence[Program], word: str, key: str) -> Problems:
    """Yield an error if one of the programs lacks a step, a check or a `cluster` key."""
    for program in programs:
        is_own = program.definition is OWN_AGENT.definition
        if not is_own and word not in program.features:
            needs_leader = program.command and word in ("raft", "leader", "leader-changes", "peers")
            hint = "; its definition needs `leader`" if needs_leader else ""
            yield Problem(key, f"{program.title} does not support {word}{hint}")
            return


def name_problems(cluster: ScenarioCluster, name: str, key: str, on: str) -> Problems:
    """Yield errors for a reference to a program."""
    if name not in cluster.programs and not Program(product=name).launcher:
        known = choices(name, (*cluster.programs, *BUILT_IN))
        yield Problem(key, f"unknown program {name!r}; expected one of {known}")
    yield from _backend(cluster, cluster.program_named(name), key, on)


def _backend(cluster: ScenarioCluster, program: Program, key: str, on: str) -> Problems:
    """Yield the reasons why a backend cannot run a program."""
    if capabilities(on).runs_programs:
        return
    if not capabilities(on).runs_python:
        yield Problem(key, f"other programs are not supported on {on}; use --on hosts")
    elif not program.command:
        text = f"programs other than Python commands are not supported on {on}"
        yield Problem(key, f"{text}; use --on hosts")
    elif (nodes := sum(cluster.sizes.values())) > LOCAL_NODES_MAX:
        yield Problem(key, f"expected at most {LOCAL_NODES_MAX} nodes with a program, got {nodes}")
    elif cluster.runs_function:
        yield Problem(key, "cannot be combined with `app`")
    elif _mixes_members(cluster):
        text = f"on {on}, either every member runs a command or none; use --on hosts"
        yield Problem(key, f"{text}. A tool that only uses the agents' API needs `raft: true`")
    elif program.members.command or (program.leader and cluster.raft):
        what = "members.command" if program.members.command else "leader"
        yield Problem(key, f"`{what}` is not supported on {on}; use --on hosts")
    elif all(program.command) and "\0" not in "".join((*program.command, program.directory)):
        try:
            program.check_directory()
            words = [program.find(program.command[0]), *program.command[1:]]
            parse_command(words, program.env.get("PATH"))
        except UsageError as error:
            yield Problem(key, str(error))


def _mixes_members(cluster: ScenarioCluster) -> bool:
    """Return whether a command would have to gossip with swimnomad's agents."""
    if cluster.tool_nodes and not cluster.runs_commands:
        return False
    return not all(program.command for program in cluster.node_programs.values())


def program_problems(cluster: ScenarioCluster, on: str) -> Problems:
    """Yield the errors in the programs of a cluster."""
    for name, program in cluster.programs.items():
        yield from definition_problems(program, f"cluster.programs.{name}")
    if cluster.program is not None:
        yield from _backend(cluster, cluster.main_program, "cluster.program", on)
        if cluster.program.product not in cluster.programs:
            yield from definition_problems(cluster.program, "cluster.program", cluster.programs)
        elif cluster.program != Program(product=cluster.program.product):
            yield Problem("cluster.program", "a name from `programs` takes no other keys")
    yield from _kinds(cluster, on)


def _kinds(cluster: ScenarioCluster, on: str) -> Problems:
    taken: dict[str, str] = {}
    places = cluster.node_places if cluster.kind else {}
    for program, targets in cluster.kind.items():
        key = f"cluster.kind.{program}"
        for target in targets:
            names = matching(target, places, places)
            if not names:
                yield Problem(key, f"{target!r} matches no node; expected node names or globs")
            yield from name_problems(cluster, program, key, on)
            for name in names:
                if (other := taken.setdefault(name, program)) != program:
                    yield Problem(key, f"{name} already runs {other}")


def pool_problems(cluster: ScenarioCluster, programs: Sequence[Program]) -> Problems:
    """Yield errors for programs that cannot share a pool, or cannot take its settings."""
    pools = {one.launcher.pool: one.title for one in programs if one.launcher}
    if len(pools) > 1:
        one, other = list(pools.values())[:2]
        yield Problem("cluster.kind", f"{one} and {other} do not accept each other as members")
    for word in ("labels", "encrypt", "raft"):
        if getattr(cluster, word):
            yield from unsupported(programs, word, f"cluster.{word}")
    products = list(dict.fromkeys(one.definition for one in programs if one.definition))
    if cluster.raft and len(products) > 1:
        one, other = (product.title for product in products[:2])
        yield Problem("cluster.raft", f"{one} and {other} cannot share a Raft cluster")
    for product in products:
        is_follower = OWN_AGENT.definition in products and product is not OWN_AGENT.definition
        if is_follower and len(product.profiles) > 1:
            try:
                product.check_profile(cluster.profile)
            except UsageError as error:
                yield Problem("cluster.profile", str(error))
            if cluster.scale != 1:
                text = f"must be 1 with {product.title}, got {cluster.scale:g}"
                yield Problem("cluster.scale", text)
