"""`Simulation`: a `Cluster` that is always simulated, and starts empty."""

from __future__ import annotations

import os
from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from typing import Unpack

from swimnomad.scripting.arguments import reject_unknown
from swimnomad.scripting.cluster import KEYWORDS, Cluster
from swimnomad.scripting.generated.options import ClusterOptions


class Simulation(Cluster):
    """A simulated cluster. The same calls with the same seed give the same events.

    It has the methods of `Cluster`, including one for every step of the scenario language. Time
    passes only in `run`, in `expect`, and in steps that wait, such as `leave`.

    Args:
        nodes: The number of nodes, or their names; the default is 5.
        seed: Random seed.
        name: Title of the report and of the saved scenario.
        network: The `network` section of a scenario file, or the name of a network file or of a
            built-in network.
        skip_idle: Whether to skip the time in which nothing can change.
        app: An async function that each node calls with its name, or `package.module:function`.
            In it, `join` gives a simulated member, and sockets, time and randomness are simulated.
        members: For an `app` with its own gossip protocol, a function that takes a node's name and
            returns the nodes that it lists as alive, or a dictionary with the status of each.
        cluster: The other keys of a scenario file's `cluster` section; see `ClusterOptions`.

    Raises:
        ConfigError: If an argument is invalid. So do the methods, which then change nothing.
    """

    def __init__(
        self,
        nodes: int | Sequence[str] | None = None,
        *,
        seed: int = 1,
        name: str = "simulation",
        network: Mapping[str, object] | str | os.PathLike[str] | None = None,
        skip_idle: bool = False,
        app: Callable[[str], Awaitable[object]] | str | None = None,
        members: Callable[[str], Iterable[object]] | str | None = None,
        **cluster: Unpack[ClusterOptions],
    ) -> None:
        reject_unknown("Simulation", cluster, KEYWORDS)
        cluster.setdefault("start", "empty")
        super().__init__(
            nodes,
            seed=seed,
            name=name,
            network=network,
            skip_idle=skip_idle,
            app=app,
            members=members,
            **cluster,
        )
