"""`Simulation`: a `Cluster` that is always simulated, and starts empty."""

import os
from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from typing import Unpack

from swimnomad.scripting.arguments import reject_unknown
from swimnomad.scripting.cluster import KEYWORDS, Cluster
from swimnomad.scripting.generated.options import ClusterOptions


class Simulation(Cluster):
    """A `Cluster` on `sim` with `start="empty"`, so it returns before the nodes have joined.

    Its arguments have the same meaning as those of `Cluster`.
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
