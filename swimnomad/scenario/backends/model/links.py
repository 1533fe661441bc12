"""Applies the link rules of a run to the model, each as one fault between two sets of members."""

import math
from collections.abc import Mapping

from swimnomad.base.faults import check_sides
from swimnomad.scenario.backends.model.nodes import NodeArrays
from swimnomad.scenario.steps.base.links import LinkRule
from swimnomad.sim.model.network import ModelFault, ModelNetwork


class ModelLinks:
    """The active rules of one run."""

    def __init__(self, network: ModelNetwork, nodes: NodeArrays) -> None:
        self._network, self._nodes = network, nodes
        self._active: dict[str, tuple[LinkRule, ModelFault]] = {}

    def set_rules(self, rules: Mapping[str, LinkRule]) -> None:
        """Replace the faults whose rules have changed or ended."""
        ended = [name for name, (rule, _) in self._active.items() if rules.get(name) is not rule]
        if ended:
            self._network.remove([self._active.pop(name)[1] for name in ended])
        for name, rule in rules.items():
            if name not in self._active:
                self._active[name] = rule, self._fault_of(rule)
                self._network.add(self._active[name][1])

    def _fault_of(self, rule: LinkRule) -> ModelFault:
        if rule.is_partition:
            check_sides(rule.targets, set(rule.peers))
        nodes, fault = self._nodes, rule.fault
        targets = ~nodes.none() if rule.for_all else nodes.mask_of(rule.targets)
        peers = ~nodes.none() if rule.with_all else nodes.mask_of(rule.peers)
        senders, receivers = (peers, targets) if rule.direction == "in" else (targets, peers)
        return ModelFault(
            senders,
            receivers,
            is_mutual=rule.direction == "both",
            until=rule.until if rule.is_stall else math.inf,
            transport="both" if rule.tcp_fault else fault.transport,
            loss=fault.loss,
            latency=fault.latency,
            is_blocked=(rule.tcp_fault or fault).blocked,
            is_cut=rule.blocks,
            is_held=bool(fault.held),
        )
