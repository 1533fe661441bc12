"""The state of a container, as `docker inspect` reports it."""

from collections.abc import Mapping
from datetime import datetime
from typing import Any

from msgspec.structs import replace

from swimnomad.base.values import Value
from swimnomad.live.cluster.state import Condition

_CONDITIONS: Mapping[str, Condition] = {"running": "running", "paused": "paused"}


class Container(Value, frozen=True, kw_only=True):
    """A container at one moment."""

    id: str
    name: str
    """The name, which stays the same if Compose recreates the container."""
    hostname: str
    labels: Mapping[str, str]
    condition: Condition
    started_at: str
    exit_status: int
    is_restarting: bool
    """Whether it has exited, and its restart policy is about to start it again."""
    restarts_after_exit: bool
    """Whether its restart policy also applies to an exit with status 0."""
    image: str
    start_command: str
    """The command line of its first process."""
    arguments: tuple[str, ...]
    """The part of that command line after the entrypoint."""
    directory: str
    environment: Mapping[str, str]
    is_on_host_network: bool
    network_owner_id: str
    """The container whose network namespace it has joined; empty if it has not."""
    addresses: dict[str, str]
    """Its own IPv4 address on each network. A stopped container has none."""
    published: Mapping[str, str]
    """The `HOST:PORT` on the host for each published port, such as `4646/tcp`."""

    @property
    def short_id(self) -> str:
        """The start of the ID, which is also the default host name."""
        return self.id[:12]

    @property
    def process(self) -> str:
        """A mark that changes with each start."""
        return f"{self.id} {self.started_at}"

    def as_removed(self) -> Container:
        """Return its state after a removal, which the engine no longer reports."""
        return replace(self, condition="stopped", is_restarting=False, addresses={}, published={})

    def shares_network_of(self, owner: Container) -> bool:
        """Return whether it joins that container's own network namespace when it starts."""
        return self.network_owner_id in (owner.id, owner.name) and not owner.is_on_host_network

    def has_lost_network_of(self, owner: Container) -> bool:
        """Return whether it still uses the namespace from before that container restarted."""
        if self.condition == "stopped" or not self.shares_network_of(owner):
            return False
        return datetime.fromisoformat(self.started_at) < datetime.fromisoformat(owner.started_at)


def parse_container(details: Mapping[str, Any]) -> Container:
    """Convert one entry of `docker inspect`, in which an empty collection may be null."""
    config, host, state = details["Config"], details["HostConfig"], details["State"]
    networks = details["NetworkSettings"]["Networks"] or {}
    ports = details["NetworkSettings"].get("Ports") or {}
    variables = [variable.partition("=") for variable in config["Env"] or ()]
    mode, _, owner_id = host["NetworkMode"].partition(":")
    return Container(
        id=details["Id"],
        name=details["Name"].lstrip("/"),
        hostname=config["Hostname"],
        labels=config["Labels"] or {},
        condition=_CONDITIONS.get(state["Status"], "stopped"),
        started_at=state["StartedAt"],
        exit_status=state["ExitCode"],
        is_restarting=state["Status"] == "restarting",
        restarts_after_exit=host["RestartPolicy"]["Name"] in ("always", "unless-stopped"),
        image=config["Image"],
        start_command=" ".join([details["Path"], *details["Args"]]),
        arguments=tuple(config["Cmd"] or ()),
        directory=config["WorkingDir"] or "/",
        environment={name: value for name, _, value in variables},
        is_on_host_network=mode == "host",
        network_owner_id=owner_id if mode == "container" else "",
        addresses={name: net["IPAddress"] for name, net in networks.items() if net["IPAddress"]},
        published={
            port: f"{bindings[0]['HostIp']}:{bindings[0]['HostPort']}"
            for port, bindings in ports.items()
            if bindings
        },
    )
