"""Controls a Docker engine. No other module runs the `docker` command.

The async functions raise `OperationError` if a command fails or times out. Except for reading logs,
they are shielded from cancellation, which would leave the engine in an unknown state.
"""

import io
import os
import re
import subprocess
import tarfile
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from functools import partial
from ipaddress import IPv4Address, IPv4Network, ip_network
from pathlib import Path, PurePosixPath
from tempfile import TemporaryFile
from urllib.parse import urlsplit

import msgspec
import trio

from swimnomad.base.children import until_input_closes
from swimnomad.base.texts import decode_chunks
from swimnomad.base.values import Value
from swimnomad.base.yaml_nodes import TEXT_BYTES_MAX
from swimnomad.clusters.docker.container import Container, parse_container
from swimnomad.errors import OperationError, UsageError
from swimnomad.live.runtime.nurseries import plain_nursery, run_shielded

QUERY_TIMEOUT = 30.0
"""Timeout in seconds for the commands that detect Docker and Compose."""
COMMAND_TIMEOUT = 300.0
_LINE_BYTES_MAX = 65_536
_SHORT_ID = re.compile(rb"(?<![\w-])[0-9a-f]{12}\b")
_PROJECT_LABEL = "com.docker.compose.project"
_CONFINED = ("--cap-drop=ALL", "--read-only", "--user=0", "--no-healthcheck", "--log-driver=none")
_RESOURCES = (
    # Listing, identifier and removal. Containers go before the networks and volumes that they use.
    (("ps", "--all", "--no-trunc"), "{{.ID}}", ("rm", "--force", "--volumes")),
    (("network", "ls"), "{{.ID}}", ("network", "rm")),
    (("volume", "ls"), "{{.Name}}", ("volume", "rm")),
)

# --- the engine -----------------------------------------------------------------------------------


def check_engine() -> None:
    """Raise `UsageError` with the remedy unless the engine answers."""
    try:
        answer = _query("docker", "version", "--format", "{{.Server.Version}}")
    except FileNotFoundError:
        raise UsageError("`docker` command not found: install Docker (Debian: docker.io)") from None
    except (OSError, subprocess.TimeoutExpired) as error:
        raise UsageError(f"`docker version` failed: {error}") from None
    if answer.returncode == 0:
        return
    why = error_line(answer.stderr)
    if "permission denied" in why.lower():
        raise UsageError(
            "permission denied for the Docker engine: run as root, or join the docker group"
        )
    raise UsageError(f"cannot connect to the Docker engine: start it first ({why})")


def engine_address(*, allow_remote: bool) -> str:
    """Return the address of the selected engine, without contacting it.

    Raises:
        UsageError: If it is on another machine, and that is not allowed.
    """
    address = os.environ.get("DOCKER_HOST", "")
    if not address or os.environ.get("DOCKER_CONTEXT"):
        with suppress(OSError, subprocess.TimeoutExpired):  # `check_engine` reports these.
            context = _query(
                "docker", "context", "inspect", "--format", "{{.Endpoints.docker.Host}}"
            )
            address = context.stdout.decode(errors="replace").strip()
    url = urlsplit(address if "://" in address else f"tcp://{address}")
    is_loopback = url.scheme == "tcp" and url.hostname in (None, "localhost", "127.0.0.1", "::1")
    if not (allow_remote or is_loopback or url.scheme in ("unix", "npipe")):
        raise UsageError(
            f"the Docker engine is on another machine ({url.hostname}); "
            "add --allow-remote-engine if that is intended"
        )
    return address


async def platform() -> tuple[str, str]:
    """Return the engine's operating system and architecture, such as `linux` and `x86_64`."""
    description = await _docker("info", "--format", "{{.OSType}} {{.Architecture}}")
    system, _, architecture = description.partition(" ")
    return system, architecture


def agent_image() -> str:
    """Return the name of the agent's image, which `docker-compose.yml` selects in the same way."""
    return os.environ.get("SWIMNOMAD_IMAGE") or "swimnomad"


def _find_compose() -> tuple[str, ...]:
    """Return the Compose command: Docker's plug-in if it is installed, or the standalone program.

    Raises:
        UsageError: If neither is installed, or the standalone program is older than version 2.
    """
    if _succeeds("docker", "compose", "version"):
        return ("docker", "compose")
    remedy = "install Compose 2 or later"
    try:
        answer = _query("docker-compose", "version", "--short")
    except OSError, subprocess.TimeoutExpired:
        answer = None
    if answer is None or answer.returncode != 0:
        raise UsageError(f"Docker Compose is missing: {remedy}")
    version = answer.stdout.decode(errors="replace").strip()
    if version.startswith("1."):
        raise UsageError(f"docker-compose {version} is too old: {remedy}")
    return ("docker-compose",)


class ContainerEngine(Value, frozen=True):
    """A running Docker engine, with the Compose command and agent image to use."""

    compose: tuple[str, ...]
    image: str

    @classmethod
    def find(cls) -> ContainerEngine:
        """Detect Docker, Compose and the agent image without starting or changing anything.

        Raises:
            UsageError: If one of them is missing. The message explains how to get it.
        """
        check_engine()
        compose = _find_compose()
        image = agent_image()
        if not _succeeds("docker", "image", "inspect", image):
            raise UsageError(
                f"image {image} not found: build it in the swimnomad source directory with "
                f"`docker build -t {image} .`, or without registry access with "
                f"`containers/build {image}`"
            )
        return cls(compose, image)

    async def run_compose(self, file: Path, project: str, *words: str) -> None:
        await run_command([*self.compose, "-f", str(file), "-p", project, *words])


# --- reading containers ---------------------------------------------------------------------------


async def inspect(*containers: str) -> list[Container]:
    """Return the state of these containers, without those that have been removed."""
    command = ["docker", "container", "inspect", *containers]
    output = await run_command(command, ignored_error=b"no such container")
    return list(map(parse_container, msgspec.json.decode(output)))


async def inspect_project(project: str) -> list[Container]:
    """Return the containers of a Compose project, except those of `docker compose run`."""
    previous_ids = None
    while True:
        ids = list(await service_containers(f"{_PROJECT_LABEL}={project}"))
        containers = await inspect(*ids) if ids else []
        # A container that was removed after the listing may have a replacement by now.
        if len(containers) == len(ids) or ids == previous_ids:
            return containers
        previous_ids = ids


async def running_in_project(project: str) -> set[str]:
    """Return the names of those containers that are running or paused."""
    rows = await _list_services([f"--filter=label={_PROJECT_LABEL}={project}"], ["{{.Names}}"])
    return {name for (name,) in rows}


async def service_containers(label_filter: str, labels: Sequence[str] = ()) -> dict[str, list[str]]:
    """Return the values of `labels` by ID, for all containers that match `NAME` or `NAME=VALUE`."""
    columns = ["{{.ID}}", *map(_label_column, labels)]
    rows = await _list_services(["--all", f"--filter=label={label_filter}"], columns)
    return {container_id: values for container_id, *values in rows}


async def _list_services(options: Sequence[str], columns: Sequence[str]) -> list[list[str]]:
    """Return the rows of `docker ps`, except for the containers of `docker compose run`."""
    # A filter cannot exclude a value, and podman-compose does not set this label at all.
    template = "\t".join([*columns, _label_column("com.docker.compose.oneoff")])
    listing = await run_command(["docker", "ps", *options, "--format", template])
    rows = (line.split("\t") for line in listing.decode(errors="replace").splitlines())
    return [cells[: len(columns)] for *cells, is_one_off in rows if is_one_off != "True"]


async def is_any_running(label_filter: str) -> bool:
    """Return whether a running container matches `NAME=VALUE`."""
    return bool(await _docker("ps", "--quiet", f"--filter=label={label_filter}"))


async def command_lines(container: Container) -> list[str]:
    """Return the command lines of a container's live processes, parents first."""
    rows = (await _docker("top", container.id, "-ww", "-o", "pid,args")).splitlines()[1:]
    lines = [row.split(None, 1)[-1] for row in rows]
    return [line for line in lines if not line.startswith("[")]  # An exiting one shows `[name]`.


async def read_files(container: Container, path: str) -> dict[str, str]:
    """Return the text of a file, or of the HCL and JSON files in a directory, by path."""
    source = PurePosixPath(container.directory, path)
    archive = await run_command(["docker", "cp", "--follow-link", f"{container.id}:{source}", "-"])
    texts = {}
    with tarfile.open(fileobj=io.BytesIO(archive)) as tar:
        for member in sorted(tar, key=lambda member: member.name):
            depth = member.name.count("/")
            is_wanted = depth == 0 or (depth == 1 and member.name.endswith((".hcl", ".json")))
            if is_wanted and member.isfile() and (file := tar.extractfile(member)):
                text = "".join(decode_chunks([file.read(TEXT_BYTES_MAX)]))
                texts[str(source.parent / member.name)] = text
    return texts


async def copy_file(container: str, source: str, target: Path) -> None:
    await _docker("cp", f"{container}:{source}", str(target))


async def read_log(
    container: str, on_line: Callable[[str], None], since: str, *, follow: bool = False
) -> None:
    """Pass the lines of a container's stdout and stderr, from a timestamp on, to `on_line`."""
    options = ["--follow"] if follow else []
    start = partial(
        trio.run_process,
        until_input_closes(["docker", "logs", *options, f"--since={since}", container]),
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        check=False,
        deliver_cancel=_close_input,
        start_new_session=True,
    )
    async with plain_nursery() as nursery:
        process, rest = await nursery.start(start), b""
        async for chunk in process.stdout:
            *lines, rest = (rest[:_LINE_BYTES_MAX] + chunk).split(b"\n")
            for line in lines:
                on_line(line.decode(errors="replace"))
        await _close_input(process)


async def _close_input(process: trio.Process) -> None:
    assert process.stdin is not None
    await process.stdin.aclose()


async def save_log(container: str, path: Path, since: str, names: Mapping[str, str]) -> None:
    """Write a container's log from `since`, if given, with `names` in place of short IDs."""
    options = [f"--since={since}"] if since else []
    encoded = {short_id.encode(): name.encode() for short_id, name in names.items()}
    with TemporaryFile() as raw, path.open("wb") as file:
        command = ["docker", "logs", *options, container]
        await trio.run_process(command, stdout=raw, stderr=subprocess.STDOUT, check=False)
        raw.seek(0)
        for line in raw:
            file.write(_SHORT_ID.sub(lambda match: encoded.get(match[0], match[0]), line))


async def count_free_below(network: str, address: str) -> int:
    """Count the free addresses of a network below `address`. Return 0 if `address` is in use."""
    (details,) = msgspec.json.decode(await _docker("network", "inspect", network))
    hosts = [entry["IPv4Address"].partition("/")[0] for entry in details["Containers"].values()]
    used, wanted = {IPv4Address(host) for host in hosts if host}, IPv4Address(address)
    for pool in details["IPAM"]["Config"] or ():
        subnet = ip_network(pool.get("IPRange") or pool["Subnet"], strict=False)
        if isinstance(subnet, IPv4Network) and wanted in subnet and wanted not in used:
            first = subnet[1]
            used.add(IPv4Address(pool.get("Gateway") or first))
            return int(wanted) - int(first) - sum(first <= host < wanted for host in used)
    return 0


# --- controlling containers -----------------------------------------------------------------------


async def start(container: str) -> None:
    await _docker("start", container)


async def restart(container: str) -> None:
    await _docker("restart", container)


async def kill(container: str) -> None:
    await _docker("kill", container)


async def send_signal(container: str, signal: str) -> None:
    await _docker("kill", "--signal", signal, container)


async def stop(containers: Sequence[str], timeout: float) -> None:
    """Stop containers gracefully, and kill them after `timeout` seconds."""
    await _docker("stop", "-t", f"{timeout:g}", *containers)


async def wait(container: str, timeout: float) -> None:
    """Wait until a container has stopped."""
    await run_command(["docker", "wait", container], timeout=timeout)


async def pause(container: str) -> None:
    await _docker("pause", container)


async def unpause(container: str) -> None:
    await _docker("unpause", container)


async def execute(container: str, command: Sequence[str]) -> bytes:
    """Run a command in a container, and return its output."""
    return await run_command(["docker", "exec", container, *command])


def start_python(
    image: str, source: str, network: str, label: str, *, is_net_admin: bool
) -> subprocess.Popen[bytes]:
    """Run Python code in a confined container, with pipes. It is removed when it exits."""
    options = [*_CONFINED, f"--network={network}", f"--label={label}", "--entrypoint=python3"]
    if is_net_admin:
        options.append("--cap-add=NET_ADMIN")
    command = ["docker", "run", "--rm", "--interactive", "--pull=never", *options, image]
    pipe = subprocess.PIPE
    # In a new session, Ctrl-C leaves the container running for the clean-up.
    return subprocess.Popen(
        [*command, "-ISc", source], stdin=pipe, stdout=pipe, stderr=pipe, start_new_session=True
    )


async def remove_container(container: str) -> None:
    await _docker("rm", "--force", container)


async def remove_volume(volume: str) -> None:
    await _docker("volume", "rm", volume)


async def label_values(label: str) -> set[str]:
    """Return the values that a label has on any container, network or volume."""
    values: set[str] = set()
    for listing, _, _ in _RESOURCES:
        options = "--filter", f"label={label}", "--format", _label_column(label)
        values.update((await _docker(*listing, *options)).split())
    return values


async def remove_labelled(label_filter: str) -> int:
    """Remove all containers, networks and volumes that match `NAME=VALUE`; return their count."""
    count = 0
    for listing, identifier, removal in _RESOURCES:
        options = "--filter", f"label={label_filter}", "--format", identifier
        if resources := (await _docker(*listing, *options)).split():
            await _docker(*removal, *resources)
            count += len(resources)
    return count


def _label_column(label: str) -> str:
    return '{{.Label "' + label + '"}}'


# --- images ---------------------------------------------------------------------------------------


async def has_image(image: str) -> bool:
    return bool(await _docker("images", "--quiet", image))


async def build_image(image: str, dockerfile: bytes) -> None:
    await run_command(["docker", "build", "--quiet", "--tag", image, "-"], dockerfile)


async def import_image(image: str, archive: bytes, instruction: str) -> None:
    """Make an image from a tar archive and one Dockerfile instruction."""
    await run_command(["docker", "import", "--change", instruction, "-", image], archive)


# --- commands -------------------------------------------------------------------------------------


async def _docker(*words: str) -> str:
    return (await run_command(["docker", *words])).decode(errors="replace").strip()


async def run_command(
    command: Sequence[str],
    stdin: bytes = b"",
    timeout: float = COMMAND_TIMEOUT,
    *,
    ignored_error: bytes = b"",
) -> bytes:
    """Run a command to its end, and return its output.

    A failure is ignored if every error message, in lower case, contains `ignored_error`.
    """
    return await run_shielded(partial(_run_to_end, command, stdin, timeout, ignored_error))


async def _run_to_end(
    command: Sequence[str], stdin: bytes, timeout: float, ignored_error: bytes
) -> bytes:
    shown = f"`{' '.join(command[:6])}`"
    run = partial(
        trio.run_process,
        command,
        stdin=stdin,
        capture_stdout=True,
        capture_stderr=True,
        check=False,
        start_new_session=True,  # Ctrl-C must reach only this process, which cleans up.
    )
    with trio.move_on_after(timeout):
        done = await run()
        errors = [line for line in done.stderr.lower().splitlines() if b"error" in line]
        is_ignored = ignored_error and errors and all(ignored_error in line for line in errors)
        if done.returncode == 0 or is_ignored:
            return bytes(done.stdout)
        raise OperationError(f"{shown} failed: {error_line(done.stderr)}", may_have_happened=True)
    raise OperationError(f"{shown} timed out after {timeout:g} s", may_have_happened=True)


def error_line(output: bytes) -> str:
    """Return the first line of output that mentions an error, or else the last line."""
    lines = [line.strip() for line in output.decode(errors="replace").splitlines() if line.strip()]
    errors = [line for line in lines if "error" in line.lower()]
    if errors:
        return errors[0]
    return lines[-1] if lines else "no error output"


def _query(*command: str) -> subprocess.CompletedProcess[bytes]:
    return subprocess.run(
        command, stdin=subprocess.DEVNULL, capture_output=True, timeout=QUERY_TIMEOUT, check=False
    )


def _succeeds(*command: str) -> bool:
    try:
        return _query(*command).returncode == 0
    except OSError, subprocess.TimeoutExpired:
        return False
