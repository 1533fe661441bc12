"""What changes in a run with a ring: when the cluster is ready, and when an ingester is."""

from collections.abc import Sequence
from functools import cached_property

from swimnomad.features.ring.facts import ReplayAssumed, Ring
from swimnomad.features.ring.keys import RingKeys, has_ring, is_selected
from swimnomad.scenario.running.overseer import Overseer
from swimnomad.scenario.running.rollout_driver import RolloutDriver
from swimnomad.scenario.spec.capabilities import capabilities


class RingOverseer(Overseer):
    """Waits until the ingesters of a real program have joined their ring."""

    def awaited(self) -> str:
        cluster, ring = self._run.cluster, self._facts.of(Ring)
        if not (capabilities(self._backend.name).runs_programs and has_ring(cluster)):
            return ""
        running = self._facts.nodes.with_life("running")
        views = ring.sample.views if ring.sample else ()
        complete = (one for one in views if one.listed == running.bits and not one.joining)
        is_active = sum(view.observers for view in complete) == running.bits
        failures = ring.sample.failures if ring.sample else None
        is_serving = is_active and not any((failures or {}).values())
        return "" if is_serving else "all nodes to serve requests from a complete ring"


class RingRollout(RolloutDriver):
    """Lets ingesters replay their logs, and can wait for their `/ready`."""

    @cached_property
    def _healthy_since(self) -> dict[str, float]:
        return {}

    async def _replace(self, batch: tuple[str, ...]) -> None:
        self._healthy_since.clear()
        self._run.stream.emit(ReplayAssumed(batch, self._args.ready_after))
        await super()._replace(batch)

    async def _are_ready(self, batch: Sequence[str]) -> bool:
        if not await super()._are_ready(batch):
            return False
        now, since = self._backend.now, self._healthy_since
        wait = self._run.cluster.agent_values["min_ready_duration"]
        for name in (ingesters := self._probed(batch)):
            was_ready = now - since.get(name, now) >= wait  # It then stays ready.
            if self._facts.of(Ring).why_unready(name) and not (name in since and was_ready):
                since.pop(name, None)
            else:
                since.setdefault(name, now)
        return all(name in since and now - since[name] >= wait for name in ingesters)

    def _why_unready(self, batch: Sequence[str]) -> str:
        return next(filter(None, map(self._facts.of(Ring).why_unready, self._probed(batch))), "")

    def _probed(self, batch: Sequence[str]) -> list[str]:
        """Return the nodes of a batch whose readiness depends on the ring."""
        cluster, nodes = self._run.cluster, self._facts.nodes
        if self._args.ready != "ring" or not has_ring(cluster):
            return []
        return [
            name for name in batch if is_selected(cluster, cluster.of(RingKeys).ring, nodes, name)
        ]
