"""A node has a different gossip key than its peers, or only one side encrypts.

Both sides log that they cannot decrypt the other's messages. The node at fault is the one that all
those lines have in common.
"""

from collections.abc import Iterator

from swimnomad.products.logs.messages import MessageKind
from swimnomad.tools.diagnose.findings import Alternative, InferredFault
from swimnomad.tools.diagnose.reasoning.case import PoolCase
from swimnomad.tools.diagnose.reasoning.explanation import Explanation, Fit
from swimnomad.tools.diagnose.reasoning.rejections import outsiders
from swimnomad.tools.diagnose.reasoning.rule import Rule, SearchStage
from swimnomad.tools.diagnose.reasoning.wording import node_text, nodes_text


def search(case: PoolCase) -> Iterator[Explanation]:
    """Yield each node whose key differs."""
    errors = case.open(MessageKind.WRONG_KEY)
    for node, peers, events, is_corroborated in outsiders(case, errors, spares_seeds=True):
        is_plain = any("remote state is" in event.detail.lower() for event in events)
        reason = "only one side encrypts gossip" if is_plain else "their gossip keys differ"
        summary = (
            f"{node_text(case, node)} cannot exchange messages with {nodes_text(case, peers)}:"
            f" {reason}"
        )
        alternatives = []
        if len(peers) == 1:
            alternatives.append(Alternative("wrong-key", (peers[0],)))
        if node not in case.members and node not in case.writers:
            alternatives.append(Alternative("foreign-cluster", (node,)))
            if is_plain:
                alternatives.append(Alternative("stray-client", (node,)))
        fit = Fit.CERTAIN if is_corroborated else Fit.LIKELY
        fault = InferredFault(((events[0].time, events[-1].time),))
        yield Explanation("wrong-key", (node,), fit, summary, events, fault, alternatives)


RULE = Rule(
    cause="wrong-key",
    order=1,
    searches=((SearchStage.MESSAGES, search),),
    advice=(
        "On {node} and on a healthy peer, compare {keys}.",
        "A node that was down during a key rotation still has the old key.",
    ),
    is_probed=True,
    may_merge=True,
    check="compare the gossip key of {node} with that of a third node",
)
