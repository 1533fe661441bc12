"""Real agents that run inside your test process and start in about a second.

    from swimnomad.testing import running_cluster

    def test_my_tool_sees_a_dead_server() -> None:
        with running_cluster(3, scale=0.2) as cluster:
            cluster.kill("s2")
            cluster.wait_until(lambda: my_tool(cluster.http_url()) == {"s2": "failed"})

It is a `Cluster`, and `swimnomad.testing.plugin` provides it as a pytest fixture. The agents gossip
over real loopback sockets and serve the HTTP API. They use ephemeral ports, so tests can run in
parallel. With `on="sim"`, the nodes are simulated. `local_cluster` has bare agents for trio tests.

To read the code, start with `running.py`.
"""

from importlib import import_module
from typing import TYPE_CHECKING

from swimnomad.base.platforms import require_unix

__all__ = ["InProcessCluster", "RunningCluster", "local_cluster", "running_cluster"]

if TYPE_CHECKING:
    from swimnomad.testing.cluster import InProcessCluster, local_cluster
    from swimnomad.testing.running import RunningCluster, running_cluster
else:

    def __getattr__(name: str) -> object:
        # Imported on first use, because every pytest run loads this package for its plugin.
        if name not in __all__:
            raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
        require_unix("swimnomad.testing")
        module = "running" if name.lower().startswith("running") else "cluster"
        return getattr(import_module(f"{__name__}.{module}"), name)
