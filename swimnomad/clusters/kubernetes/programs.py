"""Works out from a pod's specification which product it runs, and with which settings.

Charts start a program through a shell script, with variables, and with files from ConfigMaps.
Values from Secrets stay unknown.
"""

import re
import shlex
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from itertools import dropwhile, pairwise
from pathlib import PurePosixPath
from typing import NamedTuple

from msgspec.structs import replace

from swimnomad.clusters.kubernetes.objects import Container, Mount, Pod, Variable, Volume
from swimnomad.products.configuration.command_line import ATTACHABLE, product_in, read_settings
from swimnomad.products.configuration.documents import ConfigDocument
from swimnomad.products.configuration.values import expanded
from swimnomad.products.product import Product
from swimnomad.products.program import Program

ConfigMaps = Mapping[str, Mapping[str, str]]
"""The data of each ConfigMap that could be read, by name."""
_SHELL_FLAG = re.compile(r"-[a-z]*c[a-z]*")
_ASSIGNMENT = re.compile(r"([A-Za-z_]\w*)=(.*)")
_REFERENCE = re.compile(r"\$\((\w+)\)")
_WRAPPER = re.compile(r"(?:.*/)?(?:exec|env|dumb-init|tini|(?:ba)?sh|entrypoint|[^/]*\.sh)")
"""The programs that run the rest of their command line."""
_USER_WRAPPERS = ("gosu", "su-exec")
"""The same, after the name of a user."""
_IMAGES_WITH_SHELL = re.compile(
    r"(?:^|/)(?:hashicorp|bitnami\w*)/(?:consul|nomad)(?:-enterprise)?$"
)
_VALUE_MAX = 10_000
"""Maximum length of a variable. Variables that refer to each other can grow exponentially."""


class PodProgram(NamedTuple):
    """The program in one container of a pod."""

    product: Product
    container: Container
    command: str
    """Its command line, with the variables that are known."""
    environment: Mapping[str, str]
    copies: Mapping[str, str]
    """The source of each file that a script copies before it starts the program."""

    @property
    def is_named(self) -> bool:
        """Whether its executable has the product's name. Otherwise only its flags suggest that."""
        return PurePosixPath(self.command.partition(" ")[0]).name in ATTACHABLE


def find_program(pod: Pod, namespace: str, config_maps: ConfigMaps) -> PodProgram | None:
    """Return the first known product that a pod runs, if any."""
    for container in pod.spec.containers:
        environment = _environment(pod, container, namespace, config_maps)
        commands = list(_commands(container, environment))
        for words in reversed(commands):
            line = " ".join(_without_wrappers(words))
            if product := product_in(line):
                return PodProgram(product, container, line, environment, _copies(commands))
    return None


def assume_program(
    product: Product, pod: Pod, namespace: str, config_maps: ConfigMaps
) -> PodProgram:
    """Return the program of a pod that runs a product according to the user.

    That is the last command of the container that has one of the product's ports, or of the first.
    """
    ports = {product.joining.port, product.hints.http_port}
    containers = pod.spec.containers
    container = max(containers, key=lambda container: container.declares_any(ports))
    environment = _environment(pod, container, namespace, config_maps)
    commands = list(_commands(container, environment))
    line = " ".join(_without_wrappers(commands[-1])) if commands else ""
    return PodProgram(product, container, line or product.name, environment, _copies(commands))


def _copies(commands: Sequence[list[str]]) -> dict[str, str]:
    copy_commands = (words for words in commands if words[0] == "cp" and len(words) > 2)
    return {target: source for *_, source, target in copy_commands}


def _without_wrappers(words: list[str]) -> list[str]:
    """Strip wrappers such as `exec env A=1 docker-entrypoint.sh` from a command line."""

    def precedes_program(word: str) -> bool:
        return bool(_WRAPPER.fullmatch(word) or _ASSIGNMENT.match(word))

    if "--" in words:
        words = words[words.index("--") + 1 :]
    words = list(dropwhile(precedes_program, words))
    if words and PurePosixPath(words[0]).name in _USER_WRAPPERS:
        return words[2:]
    return words


def config_maps_of(pod: Pod, container: Container) -> set[str]:
    """Return the names of the ConfigMaps from which a container gets files or variables."""
    mounted = {mount.name for mount in container.volume_mounts}
    volumes = (volume for volume in pod.spec.volumes if volume.name in mounted)
    values = (variable.value_from for variable in container.env)
    sources = [value.config_map_key_ref for value in values if value]
    sources += [variables.config_map_ref for variables in container.env_from]
    names = {source.name for volume in volumes for source in volume.config_maps}
    return names | {source.name for source in sources if source}


def _environment(
    pod: Pod, container: Container, namespace: str, config_maps: ConfigMaps
) -> dict[str, str]:
    fields = {
        "metadata.name": pod.metadata.name,
        "metadata.namespace": namespace,
        "spec.nodeName": pod.spec.node_name,
        "status.podIP": pod.status.pod_ip or "pending",  # The port that follows it is known.
        "status.hostIP": pod.status.host_ip,
    }
    environment = {"HOSTNAME": pod.metadata.name}
    for source in container.env_from:
        data = config_maps.get(source.config_map_ref.name, {}) if source.config_map_ref else {}
        environment |= {source.prefix + key: value for key, value in data.items()}

    def value_of(variable: Variable) -> str:
        if (source := variable.value_from) is None:
            return _with_references(variable.value, environment)
        if key := source.config_map_key_ref:
            return config_maps.get(key.name, {}).get(key.key, "")
        return fields.get(source.field_ref.field_path, "") if source.field_ref else ""

    for variable in container.env:
        environment[variable.name] = value_of(variable)[:_VALUE_MAX]
    return environment


def _with_references(text: str, environment: Mapping[str, str]) -> str:
    """Expand `$(NAME)`, as the kubelet does."""
    return _REFERENCE.sub(lambda match: environment.get(match[1]) or match[0], text)


def _commands(container: Container, environment: dict[str, str]) -> Iterator[list[str]]:
    """Yield the words of each command that a container runs. A script may add variables."""
    words = [_with_references(word, environment) for word in (*container.command, *container.args)]
    if script := _shell_script(words):
        yield from _script_commands(script, environment)
        return
    if not container.command:
        yield [*_entrypoint(container, environment), *words]
    # An entrypoint usually runs its arguments, unless they are flags.
    if words and not words[0].startswith("-"):
        yield words


def _entrypoint(container: Container, environment: Mapping[str, str]) -> list[str]:
    """Return what an image runs: a command that its product knows, or else its own name."""
    for product in ATTACHABLE.values():
        for pattern, command in product.layout.images.items() if product.layout else ():
            if re.search(f"(?:^|/){pattern}$", container.repository):
                return expanded(command, environment).split()
    return [PurePosixPath(container.repository).name]


def _shell_script(words: Sequence[str]) -> str:
    """Return the script in a command such as `sh -ec SCRIPT`; empty for any other command."""
    from_shell = dropwhile(lambda word: not word.endswith("sh"), words)
    return next((word for flag, word in pairwise(from_shell) if _SHELL_FLAG.fullmatch(flag)), "")


def _script_commands(script: str, environment: dict[str, str]) -> Iterator[list[str]]:
    for line in re.split(r"\n|&&|;\s", script.replace("\\\n", " ")):
        with suppress(ValueError):  # A quoted string continues on the next line.
            words = [expanded(word, environment) for word in shlex.split(line, comments=True)]
            words = [word for word in words if word and word != "export"]
            if len(words) == 1 and (assigned := _ASSIGNMENT.fullmatch(words[0])):
                environment[assigned[1]] = assigned[2][:_VALUE_MAX]
            elif words:
                yield words


async def read_pod_settings(
    pod: Pod, program: PodProgram, config_maps: ConfigMaps, notes: list[str]
) -> list[ConfigDocument]:
    """Return a program's configuration files, and then its command line."""
    files = _mounted_files(pod, program.container, config_maps)
    files |= {copy: files[source] for copy, source in program.copies.items() if source in files}

    async def read(path: str) -> dict[str, str]:
        if path in files:
            return {path: files[path]}
        inside = {
            name: files[name]
            for name in sorted(files)
            if PurePosixPath(name).parent == PurePosixPath(path)
        }
        if not inside:
            raise FileNotFoundError(path)
        return {name: text for name, text in inside.items() if name.endswith((".hcl", ".json"))}

    product = Program(product=program.product.name)
    documents = await read_settings(program.command, product, read, program.environment, notes)
    return [replace(document, is_remote=True) for document in documents]


def _mounted_files(pod: Pod, container: Container, config_maps: ConfigMaps) -> dict[str, str]:
    """Return the text of each file that comes from a ConfigMap, by its path in the container."""
    volumes, files = {volume.name: volume for volume in pod.spec.volumes}, {}
    for mount in container.volume_mounts:
        for source in volumes.get(mount.name, Volume(name="")).config_maps:
            data = config_maps.get(source.name, {})
            paths = {item.key: item.path for item in source.items} or {key: key for key in data}
            for key in paths.keys() & data.keys():
                path = PurePosixPath(paths[key])
                if path.is_relative_to(mount.sub_path):
                    files[str(mount.mount_path / path.relative_to(mount.sub_path))] = data[key]
    return files


def has_shell(container: Container) -> bool:
    """Return whether a container's command or probe, or its image's entrypoint, needs a shell."""
    probe = container.readiness_probe
    commands = (
        (*container.command, *container.args),
        probe.exec.command if probe and probe.exec else (),
    )
    return any(map(_shell_script, commands)) or bool(
        _IMAGES_WITH_SHELL.search(container.repository)
    )


def mount_of(mounts: Sequence[Mount], path: str) -> Mount | None:
    """Return the mount that contains a path, if any."""
    containing = (mount for mount in mounts if PurePosixPath(path).is_relative_to(mount.mount_path))
    return max(containing, key=lambda mount: len(mount.mount_path), default=None)
