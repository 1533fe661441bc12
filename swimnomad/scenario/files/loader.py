"""Loads scenario files, and rejects invalid ones before anything runs.

This module parses the YAML into typed values. `validate.py` then checks whether they make sense
together and on the chosen backend; its errors get their line numbers here.
"""

import re
import shlex
from collections import Counter
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from functools import cached_property, partial
from itertools import islice
from pathlib import Path
from typing import Any, Literal

import msgspec
import yaml

from swimnomad.base.node_names import common_prefix, names_besides
from swimnomad.base.suggestions import choices
from swimnomad.base.texts import read_file
from swimnomad.base.user_code import Reference, missing_permission
from swimnomad.base.yaml_nodes import TEXT_BYTES_MAX, compose, is_empty, plain_bool
from swimnomad.errors import ConfigError, MalformedDocument
from swimnomad.scenario.expect import CHECKS, conditions, is_condition
from swimnomad.scenario.files import validate_form
from swimnomad.scenario.files.aliases import with_real_names, with_role_names
from swimnomad.scenario.files.cluster_section import read_cluster
from swimnomad.scenario.files.document import show
from swimnomad.scenario.files.errors import Errors, InvalidFile, read_each
from swimnomad.scenario.files.programs import check_commands_allowed, names_programs
from swimnomad.scenario.files.reading import Reader
from swimnomad.scenario.files.validate import problems
from swimnomad.scenario.spec.capabilities import ATTACHED, CAPABILITIES
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.scenario.spec.initial_conditions import Adaptation, AttachedCluster
from swimnomad.scenario.spec.network import NetworkSpec
from swimnomad.scenario.spec.problem import Problem, Problems
from swimnomad.scenario.spec.quantities import NODES_MAX, Duration, Settings, Targets
from swimnomad.scenario.spec.scalars import parse_or
from swimnomad.scenario.spec.units import is_duration, parse_duration
from swimnomad.scenario.steps import STEPS
from swimnomad.scenario.steps.base.check import CheckKind, Condition, Expectation
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.scenario.steps.base.step import STEP_TIMEOUT, StepKind, TimedStep, all_steps
from swimnomad.scenario.steps.links import ALL_NODES, INCOMPLETE_GROUPS, LossStep, PartitionStep
from swimnomad.sim.model_limits import MEMBERS_MAX
lazy from swimnomad.scenario.files.assumed_servers import with_assumed_servers
lazy from swimnomad.scenario.files.attaching import fitted
lazy from swimnomad.scenario.files.datacenters import with_tested_pool
lazy from swimnomad.scenario.files.fault_targets import with_fault_targets
lazy from swimnomad.scenario.files.like import Likeness
lazy from swimnomad.scenario.files.network_file import read_named
lazy from swimnomad.scenario.files.outside import outside
lazy from swimnomad.scenario.files.own_code.names import OwnNames
lazy from swimnomad.scenario.files.program_file import find_program, with_files
lazy from swimnomad.scenario.files.real_programs import with_default_timings

ALL_BACKENDS = tuple(CAPABILITIES)
RECURRENCES = 5
"""Default of `times` for a fault with `every`, in a file that has no `duration`."""
_ENTRY_KEY = re.compile(r"(steps|expect)\[(\d+)\]")


def load_scenario(path: Path, on: str = "sim", *, program: str = "") -> Scenario:
    """Load a scenario file and validate it for a backend.

    `program` replaces `cluster.program`: a built-in product, one of the scenario's own programs,
    or a program file.

    Raises:
        ConfigError: If the file is invalid. The message has the file, line and key of each error.
    """
    check_backend(on)
    return load_tree(read_tree(path), path, on, program=program)


def load_attached(path: Path, found: AttachedCluster) -> Scenario:
    """Load a scenario file for a running cluster, which replaces its own; see `load_scenario`."""
    return load_tree(read_tree(path), path, ATTACHED, found=found)


def read_tree(path: Path, like: Likeness | None = None) -> yaml.MappingNode:
    """Return the YAML nodes of a scenario file, for `load_tree`. `like` replaces its cluster.

    Raises:
        ConfigError: If the file is unreadable, is not YAML, or exceeds a limit.
    """
    data = read_file(path, TEXT_BYTES_MAX)
    if path.suffix == ".py":
        remedy = f"run it with `python {shlex.quote(str(path))}`"
        raise ConfigError(f"{path}: this is a Python script, not a scenario file; {remedy}")
    root = compose(data, str(path))
    return root if like is None else like.edited(root)


def load_tree(
    root: yaml.MappingNode,
    path: Path,
    on: str | None = "sim",
    *,
    program: str = "",
    is_trusted: bool = False,
    found: AttachedCluster | None = None,
    like: Likeness | None = None,
    figures: tuple[Reference, ...] = (),
) -> Scenario:
    """Load a scenario from YAML nodes, which may have been edited since they were read.

    If `on` is None, the scenario is parsed but not validated. With `is_trusted`, errors may quote
    files outside the scenario's directory. With `like`, the nodes must come from `read_tree` with
    the same value. `figures` are added to those of the file.

    Raises:
        ConfigError: See `load_scenario`.
    """
    reader = Reader(str(path), path.parent, is_trusted=is_trusted)
    return load_nodes(
        root, reader, path.stem, on, program=program, found=found, like=like, figures=figures
    )


def load_text(
    text: str, on: str = "sim", *, source: str = "scenario", program: str = ""
) -> Scenario:
    """Load a scenario from a string; `source` replaces the file name in errors.

    The scenario cannot refer to other files, since it has no directory to resolve them against.

    Raises:
        ConfigError: See `load_scenario`.
    """
    check_backend(on)
    root = compose(text.encode(errors="surrogatepass"), source)
    return load_nodes(root, Reader(source), source, on, program=program)


def read_step(text: str, before: Scenario, on: str) -> TimedStep:
    """Parse and validate a single step that is executed now, after the steps of `before`.

    Raises:
        ConfigError: If the step is invalid.
    """
    with _in_one_line():
        node = compose(text.encode(errors="surrogatepass"), _HERE)
        reader = Reader(_HERE)
        reader.product = before.cluster.definition
        parser = _Parser(reader)
        parser.cluster = before.cluster
        for earlier in all_steps(before.steps):
            parser.note_started(earlier.args)
        step = parser.step(node, "")
    if any(one.args.command_line for one in all_steps((step,))):
        raise ConfigError("only a scenario file can run a command")
    if step.at is not None or step.after is not None:
        raise ConfigError("this step runs immediately, so it cannot have `at` or `after`")
    extended = msgspec.structs.replace(before, steps=(*before.steps, step))
    place = f"steps[{len(before.steps)}]."
    for problem in problems(extended, on):
        if problem.key.startswith(place):
            raise ConfigError(f"{problem.key.removeprefix(place)}: {problem.text}")
    return step


def read_adaptation(root: yaml.MappingNode) -> Adaptation | None:
    """Return the `adapt` section of a valid file, or None if it has none."""
    reader = Reader(_HERE)
    section = reader.pairs(root, "").get("adapt")
    return None if section is None else reader.struct(section, Adaptation, "adapt")


def read_overrides(text: str) -> dict[str, object]:
    """Parse settings in the form of `cluster.overrides`.

    Raises:
        ConfigError: If a setting is invalid.
    """
    with _in_one_line():
        node = compose(text.encode(errors="surrogatepass"), _HERE)
        found: dict[str, object] = Reader(_HERE).read(node, Settings, "")
    return found


_HERE = "here"


@contextmanager
def _in_one_line() -> Iterator[None]:
    """Remove file names and line numbers from errors, for input that is not in a file."""
    try:
        yield
    except MalformedDocument as error:
        # The parser's message for a control character has its position on a second line.
        raise ConfigError(error.problem.splitlines()[0]) from None
    except InvalidFile as error:
        # The key of the top level is empty, so those below it start with a dot.
        texts = (
            f"{one.key.removeprefix('.')}: {one.text}" if one.key else one.text
            for one in error.errors
        )
        raise ConfigError("; ".join(texts)) from None


def check_scenario(scenario: Scenario, on: str = "sim") -> None:
    """Validate a scenario that was built in memory.

    Raises:
        ConfigError: If the scenario is invalid.
    """
    check_backend(on)
    for problem in problems(scenario, on):
        raise ConfigError(f"{scenario.name}: {problem.key}: {problem.text}")


def check_backend(on: str) -> None:
    """Check that a backend name is known.

    Raises:
        ConfigError: If it is not.
    """
    if on not in ALL_BACKENDS:
        raise ConfigError(f"unknown backend {on!r}; expected one of {choices(on, ALL_BACKENDS)}")


def load_nodes(
    root: yaml.MappingNode,
    reader: Reader,
    name: str,
    on: str | None = None,
    *,
    program: str = "",
    found: AttachedCluster | None = None,
    like: Likeness | None = None,
    figures: tuple[Reference, ...] = (),
) -> Scenario:
    """Like `load_tree`, with the caller's reader, which can then report errors at their lines.

    `name` is the default name of the scenario.
    """
    if found is not None and found.cluster.definition.packets == "tcp":
        reader.product = found.cluster.definition  # It changes the default of `loss`.
    parser = _Parser(reader)
    scenario = parser.scenario(root, name)
    if scenario.command_lines and (remedy := missing_permission()):
        check_commands_allowed(scenario, remedy)
    if figures:
        figures = tuple(dict.fromkeys((*scenario.figures, *figures)))
        scenario = msgspec.structs.replace(scenario, figures=figures)
    if like is not None:
        scenario = like.adapted(scenario)
    elif reader.has_own_names and scenario.cluster.can_be_listed:
        scenario = with_real_names(scenario)
    if program:
        chosen = find_program(program, scenario.cluster)
        cluster = msgspec.structs.replace(scenario.cluster, program=chosen)
        scenario = msgspec.structs.replace(scenario, cluster=cluster)
    if not {"cluster.profile", "cluster.scale"} & reader.lines.keys() and names_programs(scenario):
        scenario = with_default_timings(scenario)
    with parser.errors.collect():
        for places in ("regions", "zones"):
            if getattr(scenario.cluster, places) and "cluster.nodes" in reader.lines:
                reader.fail_at("cluster.nodes", f"cannot be combined with {places}")
        if found is not None:
            scenario, missing = fitted(scenario, found, reader.lines)
            reader.report(iter(missing))
        if on:
            scenario = with_role_names(scenario)
            if scenario.drill or scenario.attached:
                scenario = with_fault_targets(scenario)
            is_open = found is None and like is None and "cluster.raft" not in reader.lines
            if is_open and scenario.cluster.product:
                scenario = with_assumed_servers(scenario, on)
            reader.report(parser.certain(problems(scenario, on)))
    parser.errors.raise_any()
    return scenario


def _read_parts(**readers: Callable[[], object]) -> dict[str, Any]:
    """Call every reader and return the values by name, or raise their combined errors."""
    return dict(zip(readers, read_each(readers.values(), lambda read: read()), strict=True))


class _Parser:
    """Builds the model from YAML nodes.

    Attributes:
        errors: The errors in the parts that `scenario` skipped.
    """

    def __init__(self, reader: Reader) -> None:
        self._reader = reader
        reader.read_policy = lambda node, key: self._own.policy(node, key)
        self._folder = reader.folder
        self.errors = Errors()
        self.cluster = ScenarioCluster()
        self._started: Counter[str] = Counter()
        self._ids: set[str] = set()
        self._has_duration = False
        self._is_complete = True
        self._is_network_outside = False
        self._knows_nodes = True
        """False if a skipped part may define nodes."""
        self._keys: dict[str, list[str]] = {"steps": [], "expect": []}
        """Dotted names of the steps and checks that were read."""

    @cached_property
    def _own(self) -> OwnNames:
        return OwnNames(self._reader)

    def _with_own[Kind](self, known: Mapping[str, Kind], word: str) -> Mapping[str, Kind]:
        """Return the steps or the checks among which to look for a name."""
        return known if word in known else self._own.extended(known, word)

    def scenario(self, root: yaml.MappingNode, name: str) -> Scenario:
        """Parse the valid parts of a scenario, and record errors for the rest."""
        found = self._reader.pairs(root, "")
        parts: dict[str, Any] = {"name": name}
        self._has_duration = "duration" in found
        if "modules" in found:
            self._own.load(found.pop("modules"), name)
            parts["figures"] = self._own.default_figures
            self._reader.lines.setdefault("figures", self._reader.lines["modules"])
        # The cluster comes first, because its product affects how steps are read.
        for key, node in sorted(found.items(), key=lambda pair: pair[0] != "cluster"):
            with self.errors.collect():
                parts[key] = self._section(found, key, node)
            if key not in parts:
                self._is_complete = False
                self._knows_nodes &= key in validate_form.TOP_KEYS and key != "cluster"
        parts.pop("adapt", None)  # It applies to the file, before that is loaded.
        parts = {key.replace("-", "_"): value for key, value in parts.items()}
        defaults = {"description": "", "cluster": ScenarioCluster(), "network": NetworkSpec()}
        scenario = Scenario(**{**defaults, "duration": 0.0, "steps": (), "expect": (), **parts})
        cluster = scenario.cluster
        if not (cluster.has_wan_pool and cluster.can_be_listed):
            return scenario
        has_profile = "profile" in self._reader.pairs(found["cluster"], "cluster")
        return scenario if has_profile else with_tested_pool(scenario)

    def certain(self, found: Problems) -> Problems:
        """Yield the validation errors that are not side effects of a skipped part."""
        for problem in found if self._knows_nodes else ():
            key, text = problem.key, problem.text
            if self._is_network_outside and key.startswith("network"):
                text = re.sub(r"""(?<!\w)['"].*['"]""", "(not quoted)", text)
            if self._is_complete:
                yield Problem(key, text)
            elif problem.is_local:
                if entry := _ENTRY_KEY.match(key):
                    key = self._keys[entry[1]][int(entry[2])] + key[entry.end() :]
                yield Problem(key, text)

    def _section(self, found: Mapping[str, yaml.Node], key: str, node: yaml.Node) -> object:
        if key not in validate_form.TOP_KEYS:
            self._reader.fail(
                node, key, f"unknown key; expected one of {validate_form.why_not_on_top(key, node)}"
            )
        if key == "cluster":
            cluster = self.cluster = read_cluster(self._reader, node)
            if not (cluster.program or cluster.programs):
                return cluster
            return with_files(cluster, self._reader)
        if key == "network":
            return self._network(found)
        if key == "figures":
            return self._own.figures(node)
        if key == "steps":
            return self._readable(node, key, self.step)
        if key == "expect":
            return self._readable(node, key, self._expectation)
        kinds = {"adapt": Adaptation, "name": str, "description": str, "duration": Duration}
        kinds |= {"skip-idle": bool, "exact-timing": bool, "settle": Duration, "drill": bool}
        return self._reader.read(node, kinds[key], key)

    def _readable[Entry: (TimedStep, Expectation)](
        self, node: yaml.Node, section: str, read: Callable[[yaml.Node, str], Entry]
    ) -> tuple[Entry, ...]:
        """Parse the valid steps or checks, and record errors for the rest."""
        entries = []
        for place, item in enumerate(self._reader.items(node, section)):
            key = f"{section}[{place}]"
            with self.errors.collect():
                entries.append(read(item, key))
                self._keys[section].append(key)
                continue
            self._is_complete = False
            self._knows_nodes &= re.search(r"\bstart\b", validate_form.flow(item)) is None
        return tuple(entries)

    def _network(self, found: Mapping[str, yaml.Node]) -> NetworkSpec:
        """Return the `network` section, given inline or as the name of a file."""
        node = found.get("network")
        if not isinstance(node, yaml.ScalarNode) or is_empty(node):
            network: NetworkSpec = self._read(found, "", "network", NetworkSpec, NetworkSpec())
            if network.loss == 0 and "network.loss" in self._reader.lines:
                # Ignore `burst` without loss, so that `sweep` can vary the loss alone.
                network = msgspec.structs.replace(network, burst=0.0)
            return network

        def read(name: str) -> NetworkSpec:
            return read_named(name, self._folder, self._reader)

        named: NetworkSpec = self._reader.quantity(node, "network", read)
        assert self._folder is not None
        self._is_network_outside = bool(outside([self._folder / node.value], self._reader.quotable))
        return named

    def _read(
        self, found: Mapping[str, yaml.Node], above: str, key: str, kind: object, default: object
    ) -> Any:  # noqa: ANN401 - a `kind`, or the default
        if key not in found:
            return default
        return self._reader.read(found[key], kind, f"{above}.{key}" if above else key)

    def _entry(self, node: yaml.Node, key: str) -> dict[str, yaml.Node]:
        """Return the keys of a step or check. A bare name becomes a key without a value."""
        if isinstance(node, yaml.ScalarNode) and not is_empty(node):
            nothing = yaml.ScalarNode("", "", node.start_mark, node.end_mark)
            return {node.value: nothing}
        return self._reader.pairs(node, key)

    def step(self, node: yaml.Node, key: str) -> TimedStep:
        """Parse one step; `key` is its dotted name."""
        found = self._entry(node, key)
        step = TimedStep(
            **_read_parts(
                args=partial(self._word, "step", found, STEPS, validate_form.STEP_KEYS, node, key),
                at=partial(self._read, found, key, "at", Duration, None),
                after=lambda: (
                    self._after(found["after"], f"{key}.after") if "after" in found else None
                ),
                timeout=partial(self._read, found, key, "timeout", Duration, STEP_TIMEOUT),
                id=partial(self._read, found, key, "id", str, ""),
                background=partial(self._read, found, key, "background", bool, False),
            )
        )
        self._ids.add(step.id)
        return step

    def _after(self, node: yaml.Node, key: str) -> float | Condition:
        """Parse a duration, a condition name, or a mapping with one condition."""
        is_word = isinstance(node, yaml.ScalarNode) and not is_empty(node)
        if is_word and is_duration(node.value):
            return float(self._reader.quantity(node, key, parse_duration))
        if is_word and node.value not in self._with_own(CHECKS, node.value):
            read = parse_or(parse_duration, f"or one of {choices(node.value, conditions())}")
            return float(self._reader.quantity(node, key, read))
        found = self._entry(node, key)
        condition = Condition(self._word("condition", found, CHECKS, (), node, key))
        if not is_condition(type(condition.args)):
            text = f"expected one of {', '.join(conditions())}, got {condition.word}"
            self._reader.fail(node, key, text)
        return condition

    def _word[Word: (StepKind, CheckKind)](
        self,
        kind: str,
        found: Mapping[str, yaml.Node],
        known: Mapping[str, type[Word]],
        others: tuple[str, ...],
        node: yaml.Node,
        key: str,
    ) -> Word:
        """Parse the single step or check that a mapping contains."""
        reader = self._reader
        words = [name for name in found if name not in others]
        if words:
            known = self._with_own(
                known, next((one for one in words if one not in known), words[0])
            )
        if len(words) != 1:
            reader.fail(node, key, validate_form.why_not_one(kind, found, known, others))
        word = words[0]
        where, key = found[word], f"{key}.{word}"
        if reason := validate_form.why_unknown(kind, word, known):
            reader.fail(where, key, reason)
        if reason := validate_form.why_misplaced(kind, word, found, known[word], others):
            reader.fail(where, key, reason)
        flag = plain_bool(where) if validate_form.accepts_true(known[word]) else None
        if flag is not None and not (known[word].SHORT and self._is_name(where.value)):
            if not flag:
                remedy = f"a {kind} cannot be negated or turned off, so remove it instead"
                reader.fail(where, key, f"expected true, got false; {remedy}")
            where = yaml.ScalarNode("", "", where.start_mark, where.end_mark)
        special = self._special_readers(known[word])
        args: Word = self._short_form(known[word], where, key) or reader.struct(
            where, known[word], key, special
        )
        self.note_started(args)
        if isinstance(args, StepKind) and self._folder is not None:
            args = args.in_directory(self._folder)
        is_over_tcp = reader.product is not None and reader.product.packets == "tcp"
        if isinstance(args, LossStep) and is_over_tcp and f"{key}.transport" not in reader.lines:
            args = msgspec.structs.replace(args, transport="both")
        is_endless = (
            isinstance(args, StepKind) and args.period and getattr(args, "times", 0) is None
        )
        if is_endless and not self._has_duration:
            return msgspec.structs.replace(args, times=RECURRENCES)
        return args

    def _special_readers(self, kind: type) -> dict[str, Callable[[yaml.Node, str], object]]:
        """Return the readers of those arguments of a step that depend on the rest of the file."""
        if not issubclass(kind, StepKind):
            return {}
        if "steps" in kind.__struct_fields__:
            return {"steps": self._steps, "wait": self._after}
        return {"target": self._new_nodes} if kind.ADDS_NODES else {}

    def _is_name(self, text: str) -> bool:
        """Return whether a node, a zone, a region or an earlier step has this name."""
        places = self.cluster.all_places if self.cluster.can_be_listed else {}
        return any(text in names for names in (self._ids, self._started, places, places.values()))

    def note_started(self, args: StepKind | CheckKind) -> None:
        """Remember the nodes that a step starts, so that their names are not given out again."""
        if isinstance(args, StepKind):
            self._started.update(args.new_nodes)

    def _short_form(self, kind: type, node: yaml.Node, key: str) -> Any:  # noqa: ANN401 - a `kind`
        """Parse `partition: [[a, b], [c]]`; return None for any other form."""
        items = node.value if isinstance(node, yaml.SequenceNode) else ()
        if kind is PartitionStep and any(isinstance(item, yaml.SequenceNode) for item in items):
            side, *others = self._reader.read(node, tuple[Targets, ...], key)
            return PartitionStep(side, others[0] if others else ALL_NODES, groups=tuple(others[1:]))
        if kind is PartitionStep and isinstance(node, yaml.MappingNode):
            keys = self._reader.pairs(node, key)
            if "groups" in keys and "side" not in keys:
                self._reader.fail(keys["groups"], f"{key}.groups", INCOMPLETE_GROUPS)
        return None

    def _new_nodes(self, node: yaml.Node, key: str) -> Targets:
        """Parse the target of `start`, which is the names of the nodes or their number."""
        is_plain = isinstance(node, yaml.ScalarNode) and not node.style
        if not (is_plain and re.fullmatch(r"[1-9][0-9]*", node.value)):
            names: Targets = self._reader.read(node, Targets, key)
            return names
        # Validation applies the backend's limit. `int` would reject thousands of digits.
        if self.cluster.size + len(self._started) + float(node.value) > MEMBERS_MAX:
            limits = f"{NODES_MAX} nodes, or {MEMBERS_MAX} on the model"
            text = f"expected at most {limits}, got {show(node)} more; put a name in quotes"
            self._reader.fail(node, key, text)
        return tuple(islice(self._unused_names, int(node.value)))

    @cached_property
    def _unused_names(self) -> Iterator[str]:
        """The names for a number of new nodes."""
        # A cluster that is too large to list is refused later.
        cluster = self.cluster if self.cluster.can_be_listed else ScenarioCluster()
        names = names_besides(common_prefix(cluster.node_regions), cluster.all_places)
        return (name for name in names if name not in self._started)

    def _steps(self, node: yaml.Node, key: str) -> tuple[TimedStep, ...]:
        """Parse a list of steps, or a single step."""
        nodes = enumerate(self._reader.items(node, key))
        return tuple(read_each(nodes, lambda one: self.step(one[1], f"{key}[{one[0]}]")))

    def _expectation(self, node: yaml.Node, key: str) -> Expectation:
        found = self._entry(node, key)
        return Expectation(
            **_read_parts(
                args=partial(
                    self._word, "check", found, CHECKS, validate_form.EXPECT_KEYS, node, key
                ),
                at=lambda: self._at(found["at"], f"{key}.at") if "at" in found else None,
                within=lambda: self._within(found["within"], key) if "within" in found else None,
                of=partial(self._read, found, key, "of", str, ""),
                always=partial(self._read, found, key, "always", bool, False),
                tolerate=partial(self._read, found, key, "tolerate", Duration, None),
            )
        )

    def _at(self, node: yaml.Node, key: str) -> float | None:
        """Parse a time; return None for `end`."""
        if isinstance(node, yaml.ScalarNode) and node.value == "end":
            return None
        return float(self._reader.quantity(node, key, parse_duration))

    def _within(self, node: yaml.Node, key: str) -> float | Literal["bound"]:
        if isinstance(node, yaml.ScalarNode) and node.value == "bound":
            return "bound"
        return float(self._reader.quantity(node, f"{key}.within", parse_duration))
