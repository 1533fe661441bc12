"""Validation of the programs that nodes run, and of what a scenario asks of them."""

import itertools
import re
from collections.abc import Iterable, Sequence

from swimnomad.base.names import PORT_MAX
from swimnomad.base.suggestions import choices
from swimnomad.errors import UsageError
from swimnomad.products.agent_settings import DSKIT_TYPES
from swimnomad.products.launch import MemberSource, NodeRequest, placeholders_in
from swimnomad.products.program import BUILT_IN, OWN_AGENT, PLACEHOLDERS, Program
from swimnomad.scenario.spec.capabilities import capabilities
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.scenario.spec.problem import Problem, Problems, fields_of
from swimnomad.scenario.spec.quantities import LOCAL_NODES_MAX
from swimnomad.scenario.spec.targets import matching
from swimnomad.scenario.spec.validate_cluster import no_clients
from swimnomad.sim.tcp_packets import TCP_TYPES
lazy from swimnomad.sim.app.program.command import parse_command

_ONLY_PRODUCTS = ("binary", "args")
_ONLY_COMMANDS = ("port", "members", "leader", "leave-signal", "test", "stdin", "restart-after")
RESTART_AFTER_MIN = 0.1
"""Seconds within which a run notices an exit."""
_URL = re.compile(r"http://\{address\}(:\d{1,5})?([/?]\S*)?")


def unsupported(programs: Sequence[Program], word: str, key: str) -> Problems:
    """Yield an error if one of the programs lacks a step, a check or a `cluster` key."""
    for program in programs:
        is_own = program.definition is OWN_AGENT.definition
        if not is_own and word not in program.features:
            needs_leader = program.command and word in ("raft", "leader", "peers")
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
    elif cluster.app:
        yield Problem(key, "cannot be combined with `app`")
    elif not all(one.command for one in cluster.node_programs.values()):
        yield Problem(key, f"on {on}, either every node runs a command or none; use --on hosts")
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
            yield from name_problems(cluster, program, key, on)
            names = matching(target, places, places)
            if not names:
                yield Problem(key, f"{target!r} matches no node; expected node names or globs")
            for name in names:
                if (other := taken.setdefault(name, program)) != program:
                    yield Problem(key, f"{name} already runs {other}")


def definition_problems(program: Program, key: str, names: Iterable[str] = ()) -> Problems:
    """Yield the errors in one program; `names` are the scenario's own program names."""
    if bool(program.product) == bool(program.command):
        yield Problem(key, "expected either `product` or `command`")
        return
    if program.product and not program.launcher:
        known = choices(program.product, (*names, *BUILT_IN))
        what = "cannot start" if program.definition else "unknown program"
        yield Problem(key, f"{what} {program.product!r}; expected a command or one of {known}")
    fields = fields_of(Program)
    for name in _ONLY_COMMANDS if program.product else _ONLY_PRODUCTS:
        if getattr(program, fields[name].name) != fields[name].default:
            other = "command" if program.product else "product"
            yield Problem(f"{key}.{name}", f"allowed only with `{other}`")
    if not 1 <= program.port <= PORT_MAX:
        yield Problem(f"{key}.port", f"expected 1 to {PORT_MAX}, got {program.port}")
    if program.test and (program.members != MemberSource() or program.leader):
        yield Problem(f"{key}.test", "cannot be combined with `members` or `leader`")
    if program.restart_after is not None and program.test:
        yield Problem(f"{key}.restart-after", "cannot be combined with `test`")
    if program.restart_after is not None and program.restart_after < RESTART_AFTER_MIN:
        yield Problem(f"{key}.restart-after", f"must be at least {RESTART_AFTER_MIN:g} s")
    if program.timeout == 0:
        yield Problem(f"{key}.timeout", "must be greater than 0 s")
    for name in program.env:
        if not re.fullmatch(r"[^=\0]+", name):
            yield Problem(f"{key}.env", f"invalid variable name {name!r}")
    yield from _command(program.command, f"{key}.command")
    yield from _texts(program.args, f"{key}.args")
    yield from _texts((program.binary, program.directory, program.env_from), key)
    yield from _texts(program.env.values(), f"{key}.env")
    yield from _members(program.members, f"{key}.members")
    if leader := program.leader:
        yield from _request(leader, f"{key}.leader")
        if bool(leader.url) == bool(leader.command):
            yield Problem(f"{key}.leader", "expected either `url` or `command`")


def _members(source: MemberSource, key: str) -> Problems:
    yield from _request(source, key)
    ways = sum(map(bool, (source.url, source.command, source.log)))
    if ways > 1 or (not ways and source != MemberSource()):
        yield Problem(key, "expected exactly one of `url`, `command` and `log`")
    for status in ("alive", "failed", "left") if source.log else ():
        if pattern := getattr(source.log, status):
            try:
                if not re.compile(pattern).groups:
                    text = r"needs a group for the member's name or address, such as (\S+)"
                    yield Problem(f"{key}.log.{status}", text)
            except (re.error, OverflowError, RecursionError) as error:
                yield Problem(f"{key}.log.{status}", f"invalid regular expression: {error}")


def _request(request: NodeRequest, key: str) -> Problems:
    if request.url and not _URL.fullmatch(request.url):
        text = f"expected a URL such as http://{{address}}:8080/members, got {request.url!r}"
        yield Problem(f"{key}.url", text)
    yield from _texts((request.url,), f"{key}.url")
    yield from _command(request.command, f"{key}.command")


def _command(command: Sequence[str], key: str) -> Problems:
    if len(command) == 1 and re.search(r" [-{]", command[0]):
        text = 'is not run by a shell; write a list of arguments, such as [./node, "{name}"]'
        yield Problem(key, text)
    if command and (not command[0] or placeholders_in(command[0])):
        yield Problem(key, f"expected the name or path of a program first, got {command[0]!r}")
    yield from _texts(command, key)


def _texts(texts: Iterable[str], key: str) -> Problems:
    """Yield errors for unknown placeholders, and for text that no process can receive."""
    for text in texts:
        if "\0" in text:
            yield Problem(key, "must not contain a null character")
        for name in placeholders_in(text):
            if name not in PLACEHOLDERS:
                known = choices(name, PLACEHOLDERS)
                yield Problem(key, f"unknown placeholder {{{name}}}; expected one of {known}")


def setting_name_problems(programs: Sequence[Program], names: Iterable[str], key: str) -> Problems:
    """Yield errors for settings that one of the programs does not have."""
    for program, name in itertools.product(programs, names):
        try:
            # The simulator adds the TCP transport and the ring, if the product has them.
            is_added = program is OWN_AGENT and (name in TCP_TYPES or name in DSKIT_TYPES)
            if program.definition and not is_added:
                program.definition.setting(name)
        except UsageError as error:
            yield Problem(f"{key}.{name}", str(error))


def pool_problems(cluster: ScenarioCluster, programs: Sequence[Program], on: str) -> Problems:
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
    if cluster.has_clients and not capabilities(on).is_simulated:
        for program in programs:
            if program.definition and not program.definition.clients_gossip:
                yield Problem("cluster.servers", no_clients(program.title))
            elif "clients" not in program.features:
                text = f"clients of {program.title} are not supported on {on}"
                yield Problem("cluster.servers", f"{text}; use sim, or hosts with Consul")
    yield from setting_name_problems(programs, cluster.overrides, "cluster.overrides")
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
